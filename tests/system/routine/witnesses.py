"""Sources of evidence that do not depend on crm: systemd, the kernel and a database client."""

import itertools
import re
import select
import subprocess
import threading
import time
from collections.abc import Collection
from typing import IO

from lab import Host, Lab, tools_root, wait_until

from .checks import Event


class Units:
    """Has systemd append to one shared file before a unit's processes start, and after they are gone."""

    def __init__(self, lab: Lab) -> None:
        self.file = lab.storage / "units.log"
        self.file.touch()

    @staticmethod
    def watch(host: Host, unit: str) -> None:
        record = "+/bin/sh -c 'echo %N %H {} >> /storage/units.log'"
        host.write(
            f"/etc/systemd/system/{unit}.service.d/record.conf",
            f"[Service]\nExecStartPre={record.format('start')}\nExecStopPost={record.format('stop')}\n",
        )

    def events(self) -> list[Event]:
        return [Event(unit, host, verb == "start") for unit, host, verb in map(str.split, self.file.read_text().splitlines())]


class Addresses:
    """Receives the address changes of all hosts on one netlink socket, and therefore in their true order."""

    CHANGE = re.compile(r"^\[nsid (\d+)\](Deleted )?\d+: \S+\s+inet ([\d.]+)/", re.MULTILINE)

    def __init__(self, lab: Lab, addresses: Collection[str]) -> None:
        self.lab = lab
        self.addresses = addresses
        self.file = lab.directory / "addresses.log"
        self.markers = itertools.count(1)
        with self.file.open("w") as output:
            command = ["ip", "-4", "-oneline", "monitor", "address", "all-nsid"]
            self.monitor = lab.spawn_client(command, stdin=subprocess.DEVNULL, stdout=output)
        self.events()

    def events(self) -> list[Event]:
        """Returns all changes until now. A change of our own marks the end of the socket's queue."""
        label = f"lo:{next(self.markers)}m"

        def marked() -> bool:
            self.lab.client(f"ip address add 127.0.1.1/32 dev lo label {label}; ip address delete 127.0.1.1/32 dev lo")
            return label in self.file.read_text()

        wait_until("the address monitor is up to date", marked)
        events, last = [], dict[tuple[str, str], Event]()
        for nsid, deleted, address in self.CHANGE.findall(self.file.read_text()):
            event = Event(address, f"network namespace {nsid}", not deleted)
            # The kernel also announces an address that is present when it becomes the primary one of its subnet.
            if address in self.addresses and last.get((nsid, address)) != event:
                events.append(event)
            last[nsid, address] = event
        return events

    def close(self) -> None:
        self.monitor.kill()
        self.monitor.wait()


class Writer:
    """Inserts numbered rows through the virtual IP address, and remembers those that the server acknowledged."""

    SCHEMA = "CREATE DATABASE soak; CREATE TABLE soak.written (id INT PRIMARY KEY); CREATE USER soak; GRANT ALL ON soak.* TO soak"
    # Seconds between rows, between connections, and until a silent connection is given up.
    INTERVAL = 0.05
    RETRY = 0.3
    TIMEOUT = 5

    def __init__(self, lab: Lab, address: str) -> None:
        self.lab = lab
        self.client = ["chroot", tools_root(), "mariadb", "--no-defaults", f"--host={address}", "--user=soak", "--skip-ssl"]
        self.client += ["--connect-timeout=2", "--skip-reconnect", "--batch", "--skip-column-names", "--unbuffered", "soak"]
        self.acknowledged: list[int] = []
        # When each of them was acknowledged, on the monotonic clock.
        self.successes: list[float] = []
        self.rows = itertools.count(1)
        self.closing = threading.Event()
        self.thread = threading.Thread(target=self.write, daemon=True)
        self.thread.start()

    def write(self) -> None:
        while not self.closing.wait(self.RETRY):
            pipe = subprocess.PIPE
            with self.lab.spawn_client(self.client, bufsize=0, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL) as client:
                assert client.stdin and client.stdout
                while not self.closing.wait(self.INTERVAL) and self.insert(client.stdin, client.stdout):
                    pass
                client.kill()

    def insert(self, statements: IO[bytes], replies: IO[bytes]) -> bool:
        row = next(self.rows)
        try:
            statements.write(f"INSERT INTO written VALUES ({row}) RETURNING id;\n".encode())
        except BrokenPipeError:
            return False
        # The client prints a result once it is complete, which is after the commit.
        if not select.select([replies], [], [], self.TIMEOUT)[0] or replies.readline() != b"%d\n" % row:
            return False
        self.successes.append(time.monotonic())
        self.acknowledged.append(row)
        return True

    def wait_for_a_row(self) -> None:
        # The next acknowledgement may be of a row that was sent earlier.
        count = len(self.acknowledged) + 2
        wait_until("the database accepts rows", lambda: len(self.acknowledged) >= count)

    def query(self, statement: str) -> str:
        return self.lab.control("net", *self.client, stdin=statement).stdout

    def stored(self) -> set[int]:
        return set(map(int, self.query("SELECT id FROM written").split()))

    def close(self) -> None:
        self.closing.set()
        self.thread.join()
