"""Clients that run on a lab's network until they or the lab are closed. Their times are on the monotonic clock."""

import http.client
import json
import select
import socket
import struct
import subprocess
import threading
import time
from abc import ABC, abstractmethod
from contextlib import closing, suppress
from itertools import pairwise

from .machines import Lab, wait_until

# Seconds between requests.
INTERVAL = 0.25
# Seconds without a reply that count as an outage.
GAP = 5.0
ETHERTYPE_ARP = 0x0806


class Watcher(ABC):
    def __init__(self, lab: Lab, address: str) -> None:
        self.lab = lab
        self.address = address
        self.seen: list[float] = []
        self.closing = threading.Event()
        self.thread = threading.Thread(target=self.watch, daemon=True)
        lab.inside(self.thread.start)
        lab.cleanup.callback(self.close)

    @abstractmethod
    def watch(self) -> None:
        """Appends to `seen` until `closing` is set."""

    def times(self) -> list[float]:
        if not (self.thread.is_alive() or self.closing.is_set()):
            raise AssertionError(f"the client of {self.address} has crashed")
        return list(self.seen)

    def close(self) -> None:
        self.closing.set()
        self.thread.join()


class Conflicts(Watcher):
    """Sees when two hosts answer one ARP request for an address, and when it moves to another host."""

    def __init__(self, lab: Lab, address: str) -> None:
        self.owner: bytes | None = None
        self.moves: list[float] = []
        super().__init__(lab, address)

    def watch(self) -> None:
        interface = json.loads(subprocess.check_output(["ip", "-json", "route", "get", self.address]))[0]["dev"]
        wanted = socket.inet_aton(self.address)

        with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETHERTYPE_ARP)) as link:
            link.bind((interface, ETHERTYPE_ARP))
            # An ARP probe (RFC 5227) has no sender address, so its replies update no neighbor table and help no failover.
            request = struct.pack("!HHBBH6s4x6x4s", 1, 0x0800, 6, 4, 1, link.getsockname()[4], wanted)

            while not self.closing.wait(INTERVAL):
                owners = set()
                while select.select([link], [], [], 0)[0]:
                    operation, owner, sender, target = struct.unpack_from("!6xH6s4s6x4s", link.recv(100))
                    if (operation, sender, target) == (2, wanted, bytes(4)):
                        owners.add(owner)
                if len(owners) > 1:
                    self.seen.append(time.monotonic())
                elif owners:
                    self.note_owner(owners.pop())
                link.sendto(request, (interface, ETHERTYPE_ARP, 0, 0, b"\xff" * 6))

    def note_owner(self, owner: bytes) -> None:
        if self.owner not in (None, owner):
            self.moves.append(time.monotonic())
        self.owner = owner


class Client(Watcher):
    """Sees when a request succeeds."""

    def lost(self) -> list[float]:
        """Returns when each write was acknowledged that the service no longer has. The service must be up."""
        return []

    def is_served(self, seconds: float = GAP) -> bool:
        """Tells whether there was no outage in the last seconds."""
        now = time.monotonic()
        recent = [now - seconds, *(moment for moment in self.times() if moment > now - seconds), now]
        return len(recent) > 2 and all(later - earlier < GAP for earlier, later in pairwise(recent))

    def wait_until_served(self) -> None:
        # The next reply may be to a request that was sent earlier.
        count = len(self.times()) + 2
        wait_until(f"the client of {self.address} is served", lambda: len(self.times()) >= count, self.lab.deadline)


class WebClient(Client):
    """The address may have a port."""

    def watch(self) -> None:
        while not self.closing.wait(INTERVAL):
            with suppress(OSError, http.client.HTTPException), closing(http.client.HTTPConnection(self.address, timeout=2)) as server:
                server.request("GET", "/")
                if server.getresponse().status == http.client.OK:
                    self.seen.append(time.monotonic())
