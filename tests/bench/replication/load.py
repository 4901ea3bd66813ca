"""sysbench's write load, through the service address."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from lab import VIP, Lab, wait_until


@dataclass(frozen=True)
class Load:
    rows: int
    # Transactions per second.
    rate: int
    # How long it runs before an event.
    seconds: int

    def command(self, *arguments: str) -> list[str]:
        login = [f"--mysql-host={VIP}", "--mysql-user=soak", "--mysql-db=soak"]
        return ["sysbench", "oltp_write_only", *login, f"--table-size={self.rows}", *arguments]

    def prepare(self, lab: Lab) -> None:
        lab.control("net", *self.command("prepare"))

    @contextmanager
    def running(self, lab: Lab) -> Iterator[None]:
        """Enters after the warm-up. sysbench exits when it loses its server."""
        log: Path = lab.directory / "sysbench.log"
        command = self.command("--threads=4", f"--rate={self.rate}", "--time=0", "--report-interval=1", "run")

        with log.open("w") as output, lab.spawn_client(command, stdout=output, stderr=subprocess.STDOUT) as process:

            def is_warm() -> bool:
                if process.poll() is not None:
                    raise AssertionError(f"sysbench has exited:\n{log.read_text()}")
                return log.read_text().count(" tps: ") >= self.seconds

            try:
                wait_until("sysbench has warmed up", is_warm, self.seconds + 60)
                yield
            finally:
                process.kill()
