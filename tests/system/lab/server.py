"""TCP servers on a lab's network."""

import threading
from collections.abc import Callable
from contextlib import suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer

from .machines import Lab


def serve(lab: Lab, address: tuple[str, int], answer: Callable[[StreamRequestHandler], None]) -> int:
    """Answers each connection until the lab is closed. Returns the port."""

    class Handler(StreamRequestHandler):
        # Seconds. The host that asks may lose its power.
        timeout = 30

        def handle(self) -> None:
            with suppress(OSError):
                answer(self)

    server = lab.inside(lambda: ThreadingTCPServer(address, Handler))
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    lab.cleanup.callback(server.server_close)
    lab.cleanup.callback(server.shutdown)
    return server.server_address[1]
