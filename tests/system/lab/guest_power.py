"""Gives guests the fence device of the containers. A relay in the guest passes each call to fence_hosts on this machine."""

import os
import subprocess
import threading
import time
from datetime import datetime
from itertools import takewhile
from socketserver import StreamRequestHandler

from .machines import Lab
from .packages import REPOSITORY
from .server import serve

AGENT = REPOSITORY / "tests/hosts/fence_hosts"


class PowerSwitch:
    def __init__(self, lab: Lab, address: tuple[str, int]) -> None:
        self.hosts = {host.name: host for host in lab.hosts}
        self.log = lab.run_directory / "power.log"
        self.log.touch()
        # When each request 'off' was complete, on the monotonic clock.
        self.cuts: list[float] = []

        self.directory = lab.run_directory / "power"
        self.directory.mkdir()

        os.mkfifo(self.directory / "requests")
        self.requests = os.open(self.directory / "requests", os.O_RDWR)
        self.thread = threading.Thread(target=self.follow_requests, daemon=True)
        self.thread.start()
        serve(lab, address, self.run_agent)

    def run_agent(self, connection: StreamRequestHandler) -> None:
        """Reads the agent's input up to an empty line. Replies with its exit status, and then its output."""
        lines = list(takewhile(bytes.strip, connection.rfile))
        if b"action=status\n" in lines:
            self.publish_states()

        environment = os.environ | {"FENCE_POWER": str(self.directory), "FENCE_CALLER": f"node{connection.client_address[0][-1]}"}
        done = subprocess.run(["timeout", "120", AGENT], input=b"".join(lines), capture_output=True, env=environment, check=False)
        connection.wfile.write(b"%d\n" % done.returncode + done.stdout + done.stderr)

    def publish_states(self) -> None:
        for host in self.hosts.values():
            marker = self.directory / f"{host}.off"
            if host.is_on():
                marker.unlink(missing_ok=True)
            else:
                marker.touch()

    def follow_requests(self) -> None:
        with open(self.requests) as requests:
            for request, action, node in map(str.split, takewhile(str.strip, requests)):
                caller = self.hosts[request.partition("-")[0]]
                # A real agent would have died with its node.
                if caller.is_on():
                    self.switch(action, node, caller.name)
                (self.directory / request).touch()

    def switch(self, action: str, node: str, caller: str) -> None:
        now = datetime.now().astimezone().time().isoformat("milliseconds")
        with self.log.open("a") as log:
            print(f"{now} {action} {node}, asked by {caller}", file=log)

        host = self.hosts[node]
        if action == "off":
            host.crash()
            self.cuts.append(time.monotonic())
        elif not host.broken_marker.exists() and not host.is_on():
            host.power_on(wait=False)

    def close(self) -> None:
        if self.thread.is_alive():
            os.write(self.requests, b"\n")
            self.thread.join()
