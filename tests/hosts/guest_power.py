"""The power switch behind fence_guest. Usage, in the lab's network and with its LABVM_RUN: guest_power.py ADDRESS PORT

When its standard input closes, it takes the lab down, so that a test that is killed leaves no guests behind.
"""

import os
import socketserver
import subprocess
import sys
import threading
from datetime import datetime
from pathlib import Path

GUESTS = Path(__file__).resolve().parent.parent / "guests"
RUN = Path(os.environ["LABVM_RUN"])


def succeeds(script: str, *arguments: str) -> bool:
    return subprocess.run([GUESTS / script, *arguments], stdin=subprocess.DEVNULL, check=False).returncode == 0


class Request(socketserver.StreamRequestHandler):
    # Seconds. The guest that asks may lose its power.
    timeout = 30

    def handle(self) -> None:
        match self.rfile.readline().decode().split():
            case ["status", node] if (RUN / node).is_dir():
                reply = "ok on" if succeeds("ctl", "is-on", node) else "ok off"
            case ["on" | "off" as action, node] if (RUN / node).is_dir():
                reply = "ok" if self.switch(action, node) else "failed"
            case _:
                reply = "failed"
        self.wfile.write(f"{reply}\n".encode())

    def switch(self, action: str, node: str) -> bool:
        now = datetime.now().astimezone().time().isoformat("milliseconds")
        with (RUN / "power.log").open("a") as log:
            print(f"{now} {action} {node}, asked by node{self.client_address[0][-1]}", file=log)
        if action == "off":
            return succeeds("ctl", "off", node)
        return (RUN / "power" / f"{node}.broken").exists() or succeeds("ctl", "on", node, "--nowait")


if __name__ == "__main__":
    with socketserver.TCPServer((sys.argv[1], int(sys.argv[2])), Request) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        sys.stdin.read()
        server.shutdown()
    succeeds("down")
