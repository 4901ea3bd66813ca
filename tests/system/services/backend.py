"""What a web server needs for each page, on the clients' machine."""

from itertools import takewhile
from socketserver import StreamRequestHandler

from lab import Lab
from lab.server import serve


class Backend:
    def __init__(self, lab: Lab) -> None:
        self.is_working = True
        self.address = f"{lab.network}.1"
        self.port = serve(lab, (self.address, 0), self.answer)

    def answer(self, connection: StreamRequestHandler) -> None:
        request = list(takewhile(bytes.strip, connection.rfile))
        if request and self.is_working:
            connection.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")
