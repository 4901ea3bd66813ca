"""The client that writes numbered rows to MariaDB, and knows which were acknowledged."""

import itertools
import socket
import struct
import time
from contextlib import suppress
from typing import NamedTuple

from .clients import Client
from .machines import Lab, wait_until

END_PACKET = b"\xfe"
ERROR_PACKET = b"\xff"


class Session:
    """A connection to MariaDB as the user `soak`, who has no password."""

    def __init__(self, server: socket.socket) -> None:
        self.server = server
        self._receive()
        # The flags select the protocol 4.1 and its authentication.
        self._ask(1, struct.pack("<I28x", 0x8200) + b"soak\0\0")

    def _read(self, length: int) -> bytes:
        data = b""
        while len(data) < length:
            if not (more := self.server.recv(length - len(data))):
                raise ConnectionError("the server has closed the connection")
            data += more
        return data

    def _receive(self) -> bytes:
        packet = self._read(int.from_bytes(self._read(4)[:3], "little"))
        if packet.startswith(ERROR_PACKET):
            raise ConnectionError(f"the server has refused the request: {packet!r}")
        return packet

    def _ask(self, sequence: int, content: bytes) -> bytes:
        self.server.sendall(struct.pack("<I", len(content) | sequence << 24) + content)
        return self._receive()

    def query(self, statement: str) -> list[str]:
        """Runs a statement that returns nothing, or one column of values below 251 bytes."""
        if self._ask(0, b"\x03" + statement.encode()).startswith(b"\0"):
            return []

        # The description of the column comes first.
        while not self._receive().startswith(END_PACKET):
            pass
        values = []
        while not (row := self._receive()).startswith(END_PACKET):
            values.append(row[1:].decode())
        return values


class Row(NamedTuple):
    """A row that a server has acknowledged."""

    number: int
    # The host name, a space, and the second in which the server process started.
    instance: str
    moment: float


class Pace(NamedTuple):
    """In seconds."""

    between_rows: float
    between_connections: float
    connect_timeout: float
    # An address that has left answers nothing.
    reply_timeout: float


ORDINARY = Pace(between_rows=0.2, between_connections=0.3, connect_timeout=1, reply_timeout=3)
# For benchmarks, in which the client's own delays must not count as an outage.
EAGER = Pace(between_rows=0.02, between_connections=0.01, connect_timeout=0.03, reply_timeout=0.5)


class Writer(Client):
    SCHEMA = "CREATE DATABASE soak; CREATE TABLE soak.written (id INT PRIMARY KEY); CREATE USER soak; GRANT ALL ON soak.* TO soak"
    # Shared, so that several writers can use one table.
    numbers = itertools.count(1)

    def __init__(self, lab: Lab, address: str, port: int = 3306, pace: Pace = ORDINARY) -> None:
        self.port = port
        self.pace = pace
        self.rows: list[Row] = []
        super().__init__(lab, address)

    def watch(self) -> None:
        while not self.closing.wait(self.pace.between_connections):
            with suppress(OSError), socket.create_connection((self.address, self.port), self.pace.connect_timeout) as server:
                server.settimeout(self.pace.reply_timeout)
                self.write(Session(server))

    def write(self, session: Session) -> None:
        [instance] = session.query("SELECT CONCAT(@@hostname, ' ', UUID_SHORT() >> 24)")
        for number in self.numbers:
            session.query(f"INSERT INTO soak.written VALUES ({number})")
            row = Row(number, instance, time.monotonic())
            self.rows.append(row)
            self.seen.append(row.moment)
            if self.closing.wait(self.pace.between_rows):
                return

    def query(self, statement: str) -> list[str]:
        """Uses a connection of its own. Raises OSError if the service does not answer."""
        with self.lab.inside(lambda: socket.create_connection((self.address, self.port), 20)) as server:
            return Session(server).query(statement)

    def lost(self) -> list[float]:
        acknowledged = list(self.rows)
        stored = set(map(int, self.query("SELECT id FROM soak.written")))
        return [row.moment for row in acknowledged if row.number not in stored]

    def wait_for_rows(self, other_than: str = "") -> str:
        """Waits until a server acknowledges rows steadily, and returns its instance."""
        before = len(self.rows)
        wait_until("the database accepts rows", lambda: sum(row.instance != other_than for row in self.rows[before:]) >= 20, self.lab.deadline)
        return self.rows[-1].instance

    def wait_for_successor(self, instance: str) -> tuple[float, float]:
        """Returns the times of the last row of a server, and of the first row of the one that serves after it."""
        successor = self.wait_for_rows(other_than=instance)
        last = max(row.moment for row in self.rows if row.instance == instance)
        return last, min(row.moment for row in self.rows if row.instance == successor)
