"""Sources of evidence that do not depend on crm: systemd and the kernel."""

import itertools
import re
import subprocess
from collections.abc import Collection

from lab import Host, Lab, wait_until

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
            lab.spawn_client(command, stdin=subprocess.DEVNULL, stdout=output)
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
