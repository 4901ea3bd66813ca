"""Hypervisors and BMCs for Debian's fence agents. They answer on the lab's network, and switch its hosts."""

import base64
import json
import ssl
import subprocess
import threading
import uuid
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from socketserver import StreamRequestHandler
from typing import Any
from urllib.parse import parse_qs, urlsplit

from .machines import Host, Lab, wait_until
from .server import serve

USER = "fence"
# It needs quoting in a URL, a form, a shell and curl's configuration.
PASSWORD = 'a"b\\c&d%e$f'

# A container has no SMBIOS. Of the other classes, only the network interfaces are needed.
SMBIOS_UNIT = """[Unit]
Before=crm.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=mkdir -p /run/class/net /run/class/dmi/id
ExecStart=cp /etc/product_uuid /run/class/dmi/id
ExecStart=mount --bind /sys/class/net /run/class/net
ExecStart=mount --rbind /run/class /sys/class
[Install]
WantedBy=multi-user.target
"""


class Machine:
    """A host of the lab, or without one a machine that belongs to somebody else."""

    def __init__(self, name: str, host: Host | None = None) -> None:
        self.name = name
        self.host = host
        self.uuid = uuid.uuid4()
        # A locked machine ignores requests to switch.
        self.is_locked = False
        self.power_cuts = 0
        self.has_power = True
        self.switching = threading.Lock()

        if host:
            host.write("/etc/product_uuid", f"{self.uuid}\n")
            host.write("/etc/systemd/system/smbios.service", SMBIOS_UNIT)
            host.run("systemctl -q enable --now smbios")

    def is_on(self) -> bool:
        with self.switching:
            return self.host.is_on() if self.host else self.has_power

    def switch(self, *, on: bool) -> None:
        if self.is_locked or self.is_on() == on:
            return
        with self.switching:
            self.power_cuts += not on
            self.has_power = on
            if self.host:
                power = self.host.lab.run_directory / "power"
                request = f"platform-{uuid.uuid4()}"
                (power / "requests").write_text(f"{request} {'on' if on else 'off'} {self.host}\n")
                wait_until("the power switch has acted", (power / request).exists)


def new_address(lab: Lab) -> str:
    """Gives the lab's client side another address."""
    count = lab.control("net", "ip", "-4", "-oneline", "address", "show", "br0").stdout.count("\n")
    address = f"{lab.network}.{200 + count}"
    lab.control("net", "ip", "address", "add", f"{address}/24", "dev", "br0")
    return address


def new_directory(lab: Lab, address: str) -> Path:
    directory = lab.directory / address
    directory.mkdir()
    return directory


def write_program(path: Path, lab: Lab, address: str, answer: Callable[[list[str]], str]) -> None:
    """Writes a program that prints what `answer` returns for its arguments."""

    def respond(connection: StreamRequestHandler) -> None:
        connection.wfile.write(answer(connection.rfile.readline().decode().split()).encode())

    port = serve(lab, (address, 0), respond)
    path.write_text(f'#!/bin/bash\nexec 3<> /dev/tcp/{address}/{port}\necho "$*" >&3\ncat <&3\n')
    path.chmod(0o755)


def await_port(lab: Lab, address: str, port: int) -> None:
    wait_until(f"{address}:{port} is open", lambda: lab.control("net", "ss", "-Hltun", "src", f"{address}:{port}").stdout)


def ipmi(lab: Lab, machine: Machine, *, has_guid: bool = True) -> str:
    """Starts OpenIPMI's ipmi_sim as the machine's BMC, and returns its address."""
    address = new_address(lab)
    directory = new_directory(lab, address)

    def chassis(words: list[str]) -> str:
        if words[:2] == ["set", "power"]:
            machine.switch(on=words[2] == "1")
        return f"power:{int(machine.is_on())}\n" if words[:2] == ["get", "power"] else ""

    write_program(directory / "chassis", lab, address, chassis)
    # IPMI sends the least significant byte first.
    guid = machine.uuid.bytes[::-1] if has_guid else bytes(16)
    (directory / "lan").write_text(
        f'name "bmc"\nset_working_mc 0x20\nstartlan 1\naddr {address} 623\npriv_limit admin\nguid {guid.hex()}\nendlan\n'
        f"chassis_control \"{directory}/chassis\"\nuser 2 true \"{USER}\" \"{PASSWORD}\" operator 10\n"
    )
    (directory / "commands").write_text("mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02\nmc_enable 0x20\n")

    lab.spawn_client(["ipmi_sim", "-n", "-c", f"{directory}/lan", "-f", f"{directory}/commands", "-s", str(directory)], stdin=subprocess.DEVNULL)
    await_port(lab, address, 623)
    return address


def libvirt(lab: Lab, machines: Sequence[Machine], public_key: str) -> str:
    """Starts an ssh server for root, on which virsh uses libvirt's test driver. Returns its address."""
    address = new_address(lab)
    home = new_directory(lab, address)

    def domains(words: list[str]) -> str:
        for machine in machines:
            if words in (["start", str(machine.uuid)], ["destroy", str(machine.uuid)]):
                machine.switch(on=words[0] == "start")
        definitions = "".join(
            f"<domain type='test' xmlns:test='http://libvirt.org/schemas/domain/test/1.0'><name>{machine.name}</name>"
            f"<uuid>{machine.uuid}</uuid><memory>8192</memory><os><type>hvm</type></os>"
            f"<test:runstate>{1 if machine.is_on() else 5}</test:runstate></domain>"
            for machine in machines
        )
        return f"<node>{definitions}</node>"

    # The test driver forgets its changes, so every call gets the machines' current states.
    write_program(home / "domains", lab, address, domains)
    (home / "virsh").write_text(
        f'#!/bin/sh\n{home}/domains "$@" > {home}/$$.xml\ncase $1 in start | destroy) exit ;; esac\n'
        f'exec /usr/bin/virsh -c test://{home}/$$.xml "$@"\n'
    )
    (home / "session").write_text(f'#!/bin/sh\nPATH={home}:$PATH exec bash -c "$SSH_ORIGINAL_COMMAND"\n')
    for program in ("virsh", "session"):
        (home / program).chmod(0o755)

    (home / ".ssh").mkdir()
    (home / ".ssh/authorized_keys").write_text(f"{public_key}\n")
    (home / "passwd").write_text(f"root:x:0:0:root:{home}:/bin/bash\n")
    subprocess.run(["dropbearkey", "-t", "ed25519", "-f", home / "host-key"], check=True, capture_output=True)

    # In the server's own mount namespace, root has this home.
    server = f"dropbear -F -E -s -r {home}/host-key -p {address}:22 -P {home}/pid -c {home}/session"
    lab.spawn_client(["unshare", "-m", "sh", "-c", f"mount --bind {home}/passwd /etc/passwd && exec {server}"], stderr=subprocess.DEVNULL)
    await_port(lab, address, 22)
    return address


@dataclass(frozen=True)
class Request:
    method: str
    # The parts between the slashes.
    path: list[str]
    query: dict[str, list[str]]
    headers: Message
    body: str

    def has_password(self) -> bool:
        return self.headers.get("Authorization", "") == "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()


# The HTTP status, and the content for JSON.
Reply = tuple[int, Any]


def serve_https(lab: Lab, port: int, answer: Callable[[Request], Reply]) -> str:
    """Starts a server with a self-signed certificate, and returns its address."""
    address = new_address(lab)
    directory = new_directory(lab, address)
    options = f"-x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mock -addext subjectAltName=IP:{address}"
    subprocess.run(["openssl", "req", *options.split(), "-keyout", "key", "-out", "certificate"], cwd=directory, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "certificate", directory / "key")

    class Handler(BaseHTTPRequestHandler):
        def respond(self) -> None:
            url = urlsplit(self.path)
            body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
            status, content = answer(Request(self.command, url.path.strip("/").split("/"), parse_qs(url.query), self.headers, body))

            encoded = json.dumps(content).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(encoded)))
            self.end_headers()
            self.wfile.write(encoded)

        do_GET = do_POST = do_DELETE = respond

        def log_message(self, *_: object) -> None:
            pass

    def converse(connection: StreamRequestHandler) -> None:
        with suppress(OSError), context.wrap_socket(connection.request.dup(), server_side=True) as secure:
            server: HTTPServer = connection.server  # type: ignore[assignment]
            Handler(secure, connection.client_address, server)

    serve(lab, (address, port), converse)
    return address


def certificate(lab: Lab, address: str) -> str:
    """Returns the certificate of the HTTPS server at an address."""
    return (lab.directory / address / "certificate").read_text()


def proxmox(lab: Lab, machines: Sequence[Machine]) -> str:
    """Starts the API of a Proxmox VE host whose VM IDs begin at 100, and returns its address."""
    guests = {str(number): machine for number, machine in enumerate(machines, 100)}

    def summary(number: str) -> dict[str, Any]:
        status = "running" if guests[number].is_on() else "stopped"
        return {"vmid": int(number), "name": guests[number].name, "status": status, "type": "qemu", "node": "pve"}

    def answer(request: Request) -> Reply:
        data: Any = None
        match request.method, request.path[2:]:
            case "POST", ["access", "ticket"] if parse_qs(request.body) == {"username": [USER], "password": [PASSWORD]}:
                data = {"ticket": "PVE:fence::a+b/c==", "CSRFPreventionToken": "token"}
            case _ if "PVEAuthCookie=PVE:fence::a+b/c==" not in request.headers.get("Cookie", ""):
                return 401, {"data": None}
            case "GET", ["nodes"]:
                data = [{"node": "pve"}]
            case "GET", ["cluster", "resources"] | ["nodes", "pve", "qemu"]:
                data = [summary(number) for number in guests]
            case "GET", ["nodes", "pve", "qemu", number, "config"] if number in guests:
                data = {"smbios1": f"base64=1,uuid={guests[number].uuid}"}
            case "GET", ["nodes", "pve", "qemu", number, "status", "current"] if number in guests:
                data = summary(number)
            case "POST", ["nodes", "pve", "qemu", number, "status", "start" | "stop" as action] if number in guests:
                # It is an asynchronous task.
                threading.Thread(target=guests[number].switch, kwargs={"on": action == "start"}, daemon=True).start()
                data = "UPID:pve"
            case _:
                return 501, {"data": None}
        return 200, {"data": data}

    return serve_https(lab, 8006, answer)


def vsphere(lab: Lab, machines: Sequence[Machine]) -> str:
    """Starts the REST API of a vCenter, and returns its address."""
    guests = {f"vm-{number}": machine for number, machine in enumerate(machines, 1)}

    def answer(request: Request) -> Reply:
        value: Any = None
        match request.method, request.path[1:]:
            case "POST", ["com", "vmware", "cis", "session"] if request.has_password():
                value = "session"
            case _ if request.headers.get("vmware-api-session-id") != "session":
                return 401, {"value": {"messages": [{"default_message": "Authentication required."}]}}
            case "DELETE", ["com", "vmware", "cis", "session"]:
                pass
            case "GET", ["vcenter", "vm"]:
                value = [
                    {"vm": key, "name": guest.name, "power_state": "POWERED_ON" if guest.is_on() else "POWERED_OFF"}
                    for key, guest in guests.items()
                    if guest.name in request.query.get("filter.names", [guest.name])
                ]
            case "GET", ["vcenter", "vm", key] if key in guests:
                # The guest sees the first three fields in the other byte order.
                value = {"identity": {"bios_uuid": str(uuid.UUID(bytes=guests[key].uuid.bytes_le))}}
            case "POST", ["vcenter", "vm", key, "power", "start" | "stop" as action] if key in guests:
                guests[key].switch(on=action == "start")
            case _:
                return 404, {"value": {"messages": [{"default_message": "Not found."}]}}
        return 200, {"value": value}

    return serve_https(lab, 443, answer)


def redfish(lab: Lab, machines: Sequence[Machine]) -> str:
    """Starts a BMC with these systems, and returns its address."""
    systems = {str(number): machine for number, machine in enumerate(machines, 1)}
    collection = "/redfish/v1/Systems"

    def answer(request: Request) -> Reply:
        match request.method, request.path[2:]:
            case "GET", []:
                return 200, {"Systems": {"@odata.id": collection}}
            case _ if not request.has_password():
                return 401, {"error": {}}
            case "GET", ["Systems"]:
                return 200, {"Members": [{"@odata.id": f"{collection}/{key}"} for key in systems]}
            case "GET", ["Systems", key] if key in systems:
                return 200, {
                    "SerialNumber": systems[key].name,
                    "UUID": str(systems[key].uuid),
                    "PowerState": "On" if systems[key].is_on() else "Off",
                    "Actions": {"#ComputerSystem.Reset": {"target": f"{collection}/{key}/Reset"}},
                }
            case "POST", ["Systems", key, "Reset"] if key in systems:
                systems[key].switch(on=json.loads(request.body)["ResetType"] == "On")
                return 200, {}
            case _:
                return 404, {"error": {}}

    return serve_https(lab, 443, answer)
