"""A client on the lab's network. Usage: probe.py page|conflict ADDRESS

Prints the monotonic time whenever the address serves a web page, or whenever two hosts answer one ARP request for it.
"""

import http.client
import json
import select
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterator

# Seconds between requests.
INTERVAL = 0.25
ETHERTYPE_ARP = 0x0806


def pages(address: str) -> Iterator[bool]:
    while True:
        connection = http.client.HTTPConnection(address, timeout=2)
        try:
            connection.request("GET", "/")
            yield connection.getresponse().status == http.client.OK
        except (OSError, http.client.HTTPException):
            yield False
        connection.close()
        time.sleep(INTERVAL)


def conflicts(address: str) -> Iterator[bool]:
    interface = json.loads(subprocess.check_output(["ip", "-json", "route", "get", address]))[0]["dev"]
    link = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETHERTYPE_ARP))
    link.bind((interface, ETHERTYPE_ARP))
    wanted = socket.inet_aton(address)
    # An ARP probe (RFC 5227) has no sender address, so its replies update no neighbor table and help no failover.
    request = struct.pack("!HHBBH6s4x6x4s", 1, 0x0800, 6, 4, 1, link.getsockname()[4], wanted)
    while True:
        link.sendto(request, (interface, ETHERTYPE_ARP, 0, 0, b"\xff" * 6))
        time.sleep(INTERVAL)
        owners = set()
        while select.select([link], [], [], 0)[0]:
            operation, owner, sender, target = struct.unpack_from("!6xH6s4s6x4s", link.recv(100))
            if (operation, sender, target) == (2, wanted, bytes(4)):
                owners.add(owner)
        yield len(owners) > 1


if __name__ == "__main__":
    for is_seen in {"page": pages, "conflict": conflicts}[sys.argv[1]](sys.argv[2]):
        if is_seen:
            print(time.monotonic(), flush=True)
