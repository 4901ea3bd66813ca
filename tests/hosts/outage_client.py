"""A database client that reconnects within milliseconds, so that its own delays do not count as an outage."""

import ctypes
import itertools
import socket
import struct
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from lab import DEADLINE, Host, wait_until

SCHEMA = "create database shop; create table shop.sold (thing int primary key); create user client; grant all on shop.* to client; flush tables"


class Session:
    """A connection to MariaDB as the user `client`, who has no password."""

    def __init__(self, server: socket.socket) -> None:
        self.server = server
        self._receive()
        # The flags select the protocol 4.1 and its authentication.
        self._require_ok(self._ask(1, struct.pack("<I28x", 0x8200) + b"client\0\0"))

    def _read(self, length: int) -> bytes:
        data = b""
        while len(data) < length:
            if not (more := self.server.recv(length - len(data))):
                raise ConnectionError("the server has closed the connection")
            data += more
        return data

    def _receive(self) -> bytes:
        return self._read(int.from_bytes(self._read(4)[:3], "little"))

    def _ask(self, sequence: int, content: bytes) -> bytes:
        self.server.sendall(struct.pack("<I", len(content) | sequence << 24) + content)
        return self._receive()

    @staticmethod
    def _require_ok(answer: bytes) -> None:
        if not answer.startswith(b"\0"):
            raise ConnectionError(f"the server has refused the request: {answer!r}")

    def insert(self, number: int) -> None:
        self._require_ok(self._ask(0, b"\x03insert into shop.sold values (%d)" % number))

    def instance(self) -> str:
        """Identifies the server process: the upper bits of uuid_short() are the second in which it started."""
        self._ask(0, b"\x03select concat(@@hostname, uuid_short() >> 24)")
        _column, _end, row, _end = (self._receive() for _ in range(4))
        return row[1:].decode()


class Row(NamedTuple):
    """A row that a server has acknowledged."""

    number: int
    instance: str
    # On the monotonic clock.
    moment: float


class Client:
    """Inserts numbered rows through the service address."""

    def __init__(self, address: str, network: Path, deadline: float = DEADLINE) -> None:
        """`network` is the file of the lab's network namespace."""
        self.address = address
        self.network = network
        self.deadline = deadline
        self.rows: list[Row] = []
        self.done = threading.Event()
        self.thread = threading.Thread(target=self._write, daemon=True)
        self.thread.start()

    def _enter_network(self) -> None:
        with self.network.open("rb") as network:
            if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), 0):
                raise OSError(ctypes.get_errno(), "cannot enter the lab's network")

    def _write(self) -> None:
        self._enter_network()
        numbers = itertools.count(1)
        while not self.done.wait(0.01):
            with suppress(OSError), socket.create_connection((self.address, 3306), timeout=0.03) as server:
                # An address that has left answers nothing. This must be shorter than any outage.
                server.settimeout(0.5)
                session = Session(server)
                instance = session.instance()
                for number in numbers:
                    session.insert(number)
                    self.rows.append(Row(number, instance, time.monotonic()))
                    if self.done.wait(0.02):
                        break

    def wait_for_rows(self, other_than: str = "") -> str:
        """Waits until a server acknowledges rows steadily, and returns its instance."""
        before = len(self.rows)
        wait_until("the database accepts rows", lambda: sum(row.instance != other_than for row in self.rows[before:]) >= 20, self.deadline)
        return self.rows[-1].instance

    def wait_for_successor(self, instance: str) -> tuple[float, float]:
        """Returns the times of the last row of a server, and of the first row of the one that serves after it."""
        successor = self.wait_for_rows(other_than=instance)
        last = max(row.moment for row in self.rows if row.instance == instance)
        return last, min(row.moment for row in self.rows if row.instance == successor)

    def verify(self, node: Host) -> None:
        """Requires that the node serves, and that it has every acknowledged row."""
        acknowledged = {row.number for row in self.rows}
        if lost := acknowledged - set(map(int, node.run("mariadb -Ne 'select thing from shop.sold'").split())):
            raise AssertionError(f"{len(lost)} acknowledged rows are missing on {node}, the first of them {min(lost)}")

    def close(self) -> None:
        self.done.set()
        self.thread.join()
