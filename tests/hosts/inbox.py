"""Receives the notifications of a cluster on systemd hosts."""

import json
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from lab import Host, Lab

SMTP, HTTP = "2525", "8025"


class Inbox:
    """Runs sink.py."""

    def __init__(self, lab: Lab) -> None:
        self.address = f"{lab.network}.1"
        self.file = lab.directory / "inbox.log"
        with self.file.open("w") as output:
            command = [sys.executable, str(Path(__file__).with_name("sink.py")), self.address, SMTP, HTTP]
            self.process = lab.spawn_client(command, stdin=subprocess.DEVNULL, stdout=output)

    def subscribe(self, nodes: Sequence[Host]) -> None:
        relay = f'#!/bin/sh\nexec curl -sS --crlf smtp://{self.address}:{SMTP} --mail-from root --mail-rcpt "$2" -T -\n'
        for node in nodes:
            node.write("/usr/sbin/sendmail", relay, "755")
        nodes[0].run(f"crm cluster notify add admin@example.com http://{self.address}:{HTTP}/hook")

    def subjects(self, *channels: str) -> list[str]:
        """A channel is 'mail', or the kind of a webhook's event."""
        if self.process.poll() is not None:
            raise AssertionError(f"the sink that writes {self.file} has exited")
        return [subject for channel, subject, _ in map(json.loads, self.file.read_text().split("\n")[:-1]) if channel in channels]

    def failures(self) -> list[str]:
        return self.subjects("incident", "outage")

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
