"""Clients that use a service continuously. Their times are on the monotonic clock."""

import subprocess
import sys
import time
from abc import ABC, abstractmethod
from itertools import pairwise
from pathlib import Path

from lab import Lab, wait_until
from routine.witnesses import Writer


class Probe:
    """Runs probe.py."""

    def __init__(self, lab: Lab, subject: str, address: str) -> None:
        self.file = lab.directory / f"{subject}-{address}.log"
        with self.file.open("w") as output:
            command = [sys.executable, str(Path(__file__).with_name("probe.py")), subject, address]
            self.process = lab.spawn_client(command, stdin=subprocess.DEVNULL, stdout=output)

    def times(self) -> list[float]:
        if self.process.poll() is not None:
            raise AssertionError(f"the probe that writes {self.file} has exited")
        return [float(line) for line in self.file.read_text().split("\n")[:-1]]

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


class Client(ABC):
    # Seconds without a reply that count as an outage.
    GAP = 5.0

    @abstractmethod
    def successes(self) -> list[float]:
        """Returns when requests have succeeded."""

    @abstractmethod
    def lost(self) -> list[float]:
        """Returns when each write was acknowledged that the service no longer has. The service must be up."""

    @abstractmethod
    def close(self) -> None: ...

    def is_served(self, seconds: float = 2 * GAP) -> bool:
        """Tells whether there was no outage in the last seconds."""
        now = time.monotonic()
        recent = [now - seconds, *(at for at in self.successes() if at > now - seconds), now]
        return len(recent) > 2 and all(later - earlier < self.GAP for earlier, later in pairwise(recent))

    def next_outage(self, since: float) -> float:
        """Returns when the requests first paused after a time, or else the present."""
        times = [since, *(at for at in self.successes() if at > since), time.monotonic()]
        return next((earlier for earlier, later in pairwise(times) if later - earlier >= SlowWriter.RETRY), times[-1])

    def wait_until_served(self, timeout: float = 180) -> None:
        # The next reply may be to a request that was sent earlier.
        count = len(self.successes()) + 2
        wait_until("the client is served", lambda: len(self.successes()) >= count, timeout)


class WebClient(Client):
    def __init__(self, lab: Lab, address: str) -> None:
        self.probe = Probe(lab, "page", address)

    def successes(self) -> list[float]:
        return self.probe.times()

    def lost(self) -> list[float]:
        return []

    def close(self) -> None:
        self.probe.close()


class SlowWriter(Writer):
    """Leaves processor time for the labs that run beside this one."""

    INTERVAL = 0.25
    RETRY = 2.0


class DatabaseClient(Client):
    """Inserts rows. The server needs Writer.SCHEMA, and the client program comes from the root of the systemd hosts."""

    def __init__(self, lab: Lab, address: str) -> None:
        self.writer = SlowWriter(lab, address)

    def successes(self) -> list[float]:
        return list(self.writer.successes)

    def lost(self) -> list[float]:
        acknowledged = list(zip(self.writer.acknowledged, self.writer.successes, strict=False))
        stored = self.writer.stored()
        return [at for row, at in acknowledged if row not in stored]

    def close(self) -> None:
        self.writer.close()
