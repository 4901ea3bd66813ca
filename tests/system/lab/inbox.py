"""A mail server and a webhook, which receive a cluster's notifications until the lab is closed."""

import email
import http.client
import json
import time
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import takewhile
from socketserver import StreamRequestHandler

from .machines import Host, Lab
from .server import serve


@dataclass(frozen=True)
class Message:
    # When it arrived, on the monotonic clock.
    moment: float
    # 'mail', or the kind of a webhook's event.
    channel: str
    subject: str
    body: str = ""
    # Only for webhooks.
    id: str = ""
    is_resolved: bool = False
    # The event with all its fields.
    json: str = ""


class Inbox:
    def __init__(self, lab: Lab) -> None:
        self.messages: list[Message] = []
        address = f"{lab.network}.1"
        self.mail_server = f"smtp://{address}:{serve(lab, (address, 0), self.receive_mail)}"
        self.webhook = f"http://{address}:{serve(lab, (address, 0), self.receive_post)}/hook"

    def subscribe(self, nodes: Sequence[Host]) -> None:
        relay = f'#!/bin/sh\nexec curl -sS --crlf {self.mail_server} --mail-from root --mail-rcpt "$2" -T -\n'
        for node in nodes:
            node.write("/usr/sbin/sendmail", relay, "755")
        nodes[0].run(f"crm cluster notify add admin@example.com {self.webhook}")

    def subjects(self, *channels: str) -> list[str]:
        return [message.subject for message in self.messages if message.channel in channels]

    def failures(self) -> list[str]:
        return self.subjects("incident", "outage")

    def receive_mail(self, connection: StreamRequestHandler) -> None:
        connection.wfile.write(b"220 inbox\r\n")
        for command in connection.rfile:
            if command.startswith(b"DATA"):
                connection.wfile.write(b"354 continue\r\n")
                text = b"".join(takewhile(lambda line: line != b".\r\n", connection.rfile))
                subject = str(email.message_from_bytes(text)["Subject"])
                self.messages.append(Message(time.monotonic(), "mail", subject, text.decode(errors="replace")))
            connection.wfile.write(b"221 bye\r\n" if command.startswith(b"QUIT") else b"250 ok\r\n")

    def receive_post(self, connection: StreamRequestHandler) -> None:
        if not connection.rfile.readline():
            return
        length = int(http.client.parse_headers(connection.rfile)["Content-Length"])
        for event in json.loads(connection.rfile.read(length))["events"]:
            message = Message(time.monotonic(), event["kind"], event["subject"], event["body"], event["id"], event["resolved"], json.dumps(event))
            self.messages.append(message)
        connection.wfile.write(b"HTTP/1.0 204 No Content\r\n\r\n")
