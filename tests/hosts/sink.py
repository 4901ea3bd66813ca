"""A mail server and a webhook receiver on the lab's network. Usage: sink.py ADDRESS SMTP-PORT HTTP-PORT

Prints a line of JSON for each message.
"""

import email
import json
import sys
import threading
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from itertools import takewhile
from socketserver import StreamRequestHandler, ThreadingTCPServer


def record(channel: str, subject: str, body: str) -> None:
    print(json.dumps([channel, subject, body]) + "\n", end="", flush=True)


class Mail(StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(b"220 sink\r\n")
        for command in self.rfile:
            if command.startswith(b"DATA"):
                self.wfile.write(b"354 continue\r\n")
                text = b"".join(takewhile(lambda line: line != b".\r\n", self.rfile))
                record("mail", str(email.message_from_bytes(text)["Subject"]), text.decode(errors="replace"))
            self.wfile.write(b"221 bye\r\n" if command.startswith(b"QUIT") else b"250 ok\r\n")


class Webhook(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        for event in json.loads(self.rfile.read(int(self.headers["Content-Length"])))["events"]:
            record(event["kind"], event["subject"], json.dumps(event))
        self.send_response_only(HTTPStatus.NO_CONTENT)
        self.end_headers()


if __name__ == "__main__":
    threading.Thread(target=ThreadingTCPServer((sys.argv[1], int(sys.argv[2])), Mail).serve_forever, daemon=True).start()
    ThreadingTCPServer((sys.argv[1], int(sys.argv[3])), Webhook).serve_forever()
