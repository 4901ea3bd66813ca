"""A shell that stays open in a guest. Starting one would take processor time from what is measured."""

import subprocess
import time

from lab import GUEST_DEADLINE, Host
from lab.guests import GUESTS


class Shell:
    def __init__(self, node: Host) -> None:
        self.node = node
        command = [str(GUESTS / "exec"), "-i", node.name, "bash"]
        environment = node.lab.environment | {"LABVM_TIMEOUT": str(GUEST_DEADLINE)}
        self.process = subprocess.Popen(command, text=True, bufsize=1, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment)
        self.run(":")

    def run(self, commands: str, result: str = "") -> str:
        """Requires success, and returns the expansion of `result`, such as '$EPOCHREALTIME'."""
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(f"{{ {commands}; }} >> /run/shell.log 2>&1; echo $? {result}\n")
        status, _, value = str(self.process.stdout.readline()).strip().partition(" ")
        if status != "0":
            raise AssertionError(f"{self.node}: '{commands}' failed:\n{self.node.attempt('tail /run/shell.log').output}")
        return value

    def clock_offset(self) -> float:
        """Returns the guest's time of day minus this machine's monotonic time, from the fastest of several round trips."""
        samples = []
        for _ in range(10):
            sent = time.monotonic()
            there = float(self.run(":", "$EPOCHREALTIME"))
            trip = time.monotonic() - sent
            samples.append((trip, there - sent - trip / 2))
        return min(samples)[1]

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()
