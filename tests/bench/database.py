#!/usr/bin/env python3
"""Measure how long writes pause while MariaDB on DRBD is moved to the other node on purpose.

Two guests have the stack of docs/guide/mysql-drbd.md. It is moved back and forth by shell commands, then by crm, then
by Pacemaker, while a client inserts rows through the service address. The exit status is 0 if all moves succeeded and
no acknowledged row is missing. A missed goal is only reported.

Run it as root, with LABVM_CACHE naming the guests' image. Pacemaker must be part of it:

    LABVM_EXTRA_PKGS=corosync,pacemaker,pacemaker-cli-utils tests/guests/build-image
    cargo xtask bench database
"""

from __future__ import annotations

import argparse
import itertools
import os
import shlex
import shutil
import signal
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from environment import REPOSITORY, executable

# isort: split
from lab import enter_namespace

GUESTS = REPOSITORY / "tests/guests"
NODES = ("node1", "node2")
NET = "10.77"
SERVICE = f"{NET}.1.120"
DIRECTORY = "/srv/mysql"
SERVER = {"pid": "/run/mysqld/mysqld.pid", "socket": "/run/mysqld/mysqld.sock", "log": "/var/log/mysqld.log"}
# Seconds after which a step counts as hung.
LIMIT = 300.0
# The longest pause under crm, as a multiple of that by hand.
GOAL = 1.2

# Segmentation offload makes TCP crawl in user-mode Linux.
BOOT = f"""
for card in /sys/class/net/eth*; do ethtool -K "${{card##*/}}" gso off > /dev/null; done
mkdir -p /run/resource-agents
install -o mysql -m 640 /dev/null {SERVER["log"]}
"""

# Fencing is enabled, as the guide requires, but nothing here may need it.
FENCE_AGENT = """#!/bin/sh
case $(sed -n 's/^action=//p') in
metadata) echo '<resource-agent name="fence_never"><parameters/><actions><action name="off"/></actions></resource-agent>' ;;
monitor) ;;
*) exit 1 ;;
esac
"""


class Failure(Exception):
    """A step failed, so the run cannot continue."""


def say(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, flush=True)


def until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + LIMIT
    while not condition():
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting until {what}")
        time.sleep(0.1)


class Lab:
    """The guests."""

    def __init__(self, directory: Path) -> None:
        self.state, self.share = directory / "run", directory / "share"
        settings = {"RUN": str(self.state), "SHARE": str(self.share), "NET": NET, "NICS": "3", "INIT": "plain"}
        self.env = os.environ | {f"LABVM_{name}": value for name, value in settings.items()}

    def run(self, script: str, *words: str) -> str:
        done = subprocess.run([GUESTS / script, *words], env=self.env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, errors="replace", timeout=LIMIT, check=False)
        if done.returncode:
            raise Failure(f"{script} {' '.join(words)}: exit status {done.returncode}\n{done.stdout}")
        return done.stdout

    def on(self, node: str, script: str) -> str:
        return self.run("exec", node, f"set -e\n{script}")

    def on_both(self, script: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: self.on(node, script), NODES))

    def write(self, path: str, text: str, mode: str = "644") -> None:
        self.on_both(f"mkdir -p {Path(path).parent}; printf %s {shlex.quote(text)} > {path}; chmod {mode} {path}")

    def set_up(self, crm: Path) -> None:
        """Boots the guests, and leaves an empty database on a DRBD device that is down."""
        self.share.mkdir()
        shutil.copy(crm, self.share / "crm")
        shutil.copy(GUESTS / "guest_cluster/drbd.sh", self.share)
        self.run("up", str(len(NODES)))
        self.write("/usr/sbin/fence_never", FENCE_AGENT, "755")
        self.on_both(f"{BOOT}sh /share/drbd.sh prepare {NET}.2")
        self.on(NODES[0], "sh /share/drbd.sh fill")
        self.on_both("sh /share/drbd.sh down")

    def enter_network(self) -> None:
        """Moves the calling thread to where the clients are."""
        holder = (self.state / "holder.pid").read_text().split()[0]
        with open(f"/proc/{holder}/ns/net", "rb") as network:
            enter_namespace(network)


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

    def node(self) -> str:
        self._ask(0, b"\x03select @@hostname")
        _column, _end, row, _end = (self._receive() for _ in range(4))
        return row[1:].decode()


class Row(NamedTuple):
    """A row that a node has acknowledged."""

    number: int
    node: str
    moment: float


class Client:
    """Inserts numbered rows through the service address."""

    numbers = itertools.count(1)

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.rows: list[Row] = []
        self.done = threading.Event()
        self.thread = threading.Thread(target=self._write, daemon=True)
        self.thread.start()

    def _write(self) -> None:
        self.lab.enter_network()
        while not self.done.wait(0.005):
            with suppress(OSError), socket.create_connection((SERVICE, 3306), timeout=0.03) as server:
                # An address that has left answers nothing. This must be shorter than any move.
                server.settimeout(0.5)
                session = Session(server)
                node = session.node()
                for number in self.numbers:
                    session.insert(number)
                    self.rows.append(Row(number, node, time.monotonic()))
                    if self.done.wait(0.02):
                        break

    def wait_for_rows(self, node: str) -> None:
        before = len(self.rows)
        until(f"{node} writes rows", lambda: sum(row.node == node for row in self.rows[before:]) >= 20)

    def last_pause(self) -> float:
        """Seconds between the last row on one node and the first on the other."""
        changes = [new.moment - old.moment for old, new in itertools.pairwise(self.rows[:]) if old.node != new.node]
        return changes[-1]

    def verify(self, node: str) -> None:
        """Stops writing, and checks that `node` has every row."""
        self.done.set()
        self.thread.join()
        stored = set(self.lab.on(node, "mariadb -Ne 'select thing from shop.sold'").split())
        if lost := [row.number for row in self.rows if str(row.number) not in stored]:
            raise Failure(f"{len(lost)} acknowledged rows are missing on {node}, the first of them {lost[0]}")


class Mover(ABC):
    """What runs the stack."""

    name: str

    def __init__(self, lab: Lab) -> None:
        self.lab = lab

    @abstractmethod
    def start(self) -> None:
        """Brings up DRBD, and runs the stack on the first node."""

    @abstractmethod
    def move(self, source: str, target: str) -> None:
        """Moves the stack, or has it moved. DRBD stays connected."""

    @abstractmethod
    def settle(self, node: str) -> None:
        """Waits until nothing is left to do."""

    @abstractmethod
    def stop(self, node: str) -> None:
        """Stops the stack, which runs on `node`, then DRBD and any daemons."""


class ByHand(Mover):
    """The least that a move takes: a shell is already open on each node, and starts no program in order to wait."""

    name = "by hand"
    # `read` times out on the shell's own input, which is silent until the command has answered.
    TAKE = (f"drbdadm primary r0 && mount -t ext4 /dev/drbd0 {DIRECTORY} && "
            f"{{ mariadbd --defaults-file=/etc/mysql/my.cnf --user=mysql --datadir={DIRECTORY} "
            f"--pid-file={SERVER['pid']} --socket={SERVER['socket']} --log-error={SERVER['log']} < /dev/null & }} && "
            f"until [ -S {SERVER['socket']} ] || ! kill -0 $!; do read -rt 0.02 || :; done && kill -0 $! && "
            f"ip address add {SERVICE}/24 dev eth1 && arping -qU -c 1 -I eth1 {SERVICE}")
    GIVE = (f"ip address del {SERVICE}/24 dev eth1 && kill $! && wait $! && umount {DIRECTORY} && "
            "drbdadm secondary r0")

    def start(self) -> None:
        self.lab.on_both("drbdadm up r0; until drbdadm dstate r0 | grep -q UpToDate/UpToDate; do sleep 0.5; done")
        self.shells = {
            node: subprocess.Popen([GUESTS / "exec", "-i", node, "bash"], text=True, bufsize=1, stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE, env=self.lab.env | {"LABVM_TIMEOUT": str(LIMIT)})
            for node in NODES}
        self._type(NODES[1], "true")
        self._type(NODES[0], self.TAKE)

    def _type(self, node: str, commands: str) -> None:
        shell = self.shells[node]
        assert shell.stdin and shell.stdout
        shell.stdin.write(f"{{ {commands}; }} >> /var/log/by-hand.log 2>&1; echo $?\n")
        if shell.stdout.readline() != "0\n":
            raise Failure(f"{node}: {commands}\n{self.lab.on(node, 'tail /var/log/by-hand.log')}")

    def move(self, source: str, target: str) -> None:
        self._type(source, self.GIVE)
        self._type(target, self.TAKE)

    def settle(self, node: str) -> None:
        """The commands have returned."""

    def stop(self, node: str) -> None:
        self._type(node, self.GIVE)
        for shell in self.shells.values():
            shell.communicate()
        self.lab.on_both("drbdadm down r0")


def pairs(owner: str, tag: str, values: dict[str, str]) -> str:
    entries = "".join(f'<nvpair id="{owner}-{name}" name="{name}" value="{value}"/>' for name, value in values.items())
    return f'<{tag} id="{owner}-{tag}">{entries}</{tag}>'


def primitive(name: str, agent: str, monitors: dict[int, str], **parameters: str) -> str:
    """`monitors` maps intervals to roles. The timeouts allow for shell agents in slow guests."""
    provider, kind = agent.split(":")
    operations = [f'id="{name}-{action}" name="{action}" interval="0"' for action in ("start", "stop")]
    operations += [f'id="{name}-{seconds}" name="monitor" interval="{seconds}s" role="{role}"'
                   for seconds, role in monitors.items()]
    listed = "".join(f'<op {operation} timeout="240s"/>' for operation in operations)
    return (f'<primitive id="{name}" class="ocf" provider="{provider}" type="{kind}">'
            f'{pairs(name, "instance_attributes", parameters)}<operations>{listed}</operations></primitive>')


class Cluster(Mover):
    """What crm and Pacemaker have in common: the configuration and the commands."""

    # The providers of the agent drbd, and of the others.
    providers: tuple[str, str]
    # Precedes Pacemaker's commands.
    prefix = ""
    conf = (
        "totem {\nversion: 2\ncluster_name: shop\ncrypto_cipher: aes256\ncrypto_hash: sha256\n}\n"
        "logging {\nto_logfile: yes\nlogfile: /var/log/cluster.log\ntimestamp: hires\n}\n"
        "quorum {\nprovider: corosync_votequorum\ntwo_node: 1\n}\nnodelist {\n"
        + "".join(f"node {{\nname: node{n}\nnodeid: {n}\nring0_addr: {NET}.1.1{n}\n}}\n" for n in (1, 2))
        + "}\n"
    )

    @abstractmethod
    def start_daemons(self) -> None:
        """On both nodes."""

    @abstractmethod
    def stop_daemons(self) -> None:
        """On both nodes."""

    def configuration(self) -> str:
        drbd, other = self.providers
        hosts = pairs("fence", "instance_attributes", {"pcmk_host_list": " ".join(NODES)})
        clone = {"promotable": "true", "promoted-max": "1", "clone-max": "2", "notify": "true"}
        started = {20: "Started"}
        return (
            f'<configuration><resources><primitive id="fence" class="stonith" type="fence_never">{hosts}</primitive>'
            f'<clone id="db-drbd-clone">{pairs("db-drbd-clone", "meta_attributes", clone)}'
            + primitive("db-drbd", f"{drbd}:drbd", {20: "Promoted", 30: "Unpromoted"}, drbd_resource="r0")
            + '</clone><group id="db-stack">'
            + primitive("db-fs", f"{other}:Filesystem", started, device="/dev/drbd0", directory=DIRECTORY, fstype="ext4")
            + primitive("db", f"{other}:mysql", started, datadir=DIRECTORY, config="/etc/mysql/my.cnf", **SERVER)
            + primitive("db-ip", f"{other}:IPaddr2", {10: "Started"}, ip=SERVICE, cidr_netmask="24")
            + '</group></resources><constraints>'
            '<rsc_colocation id="db-on-primary" score="INFINITY" rsc="db-stack" with-rsc="db-drbd-clone" '
            'with-rsc-role="Promoted"/><rsc_order id="db-after-promotion" first="db-drbd-clone" first-action="promote" '
            'then="db-stack" then-action="start"/>'
            f'<rsc_location id="cli-prefer-db-stack" rsc="db-stack" node="{NODES[0]}" score="INFINITY"/></constraints>'
            f'<op_defaults>{pairs("op", "meta_attributes", {"timeout": "240s"})}</op_defaults></configuration>'
        )

    def _run(self, node: str, command: str) -> None:
        self.lab.on(node, self.prefix + command)

    def settle(self, node: str) -> None:
        self._run(node, f"crm_resource --wait --timeout {LIMIT:.0f}s")

    def start(self) -> None:
        self.start_daemons()
        status = f"{self.prefix}crm_mon -1 2>&1"
        self.lab.on(NODES[0], f"until {status} | grep -q 'Online: . node1 node2'; do sleep 2; done")
        xml = shlex.quote(self.configuration())
        self._run(NODES[0], f"cibadmin --modify --allow-create --scope configuration --xml-text {xml}")

    def move(self, source: str, target: str) -> None:
        self._run(target, f"crm_resource --move --resource db-stack --node {target}")

    def stop(self, node: str) -> None:
        self._run(node, "crm_attribute --name stop-all-resources --update true")
        self.settle(node)
        self.stop_daemons()


class Crm(Cluster):
    name = "crm"
    providers = ("crm", "crm")
    prefix = "crm "

    def start_daemons(self) -> None:
        self.lab.write("/etc/crm/cluster.conf", self.conf)
        self.lab.write("/etc/crm/authkey", os.urandom(128).hex(), "400")
        self.lab.on_both("install /share/crm /usr/local/sbin; sync\n"
                         "setsid crm crmd < /dev/null > /var/log/start.log 2>&1 & echo $! > /run/supervisor.pid")

    def stop_daemons(self) -> None:
        self.lab.on_both("read -r pid < /run/supervisor.pid; kill $pid; while [ -e /proc/$pid/exe ]; do sleep 1; done")


class Pacemaker(Cluster):
    name = "Pacemaker"
    providers = ("linbit", "heartbeat")

    def start_daemons(self) -> None:
        # With real-time priority, Corosync can occupy a guest's only processor for minutes.
        self.lab.write("/etc/corosync/corosync.conf", self.conf + "system {\nsched_rr: no\n}\n")
        self.lab.write("/etc/corosync/authkey", os.urandom(128).hex(), "400")
        self.lab.on_both("corosync < /dev/null > /var/log/start.log 2>&1\n"
                         "setsid pacemakerd < /dev/null > /dev/null 2>&1 &")

    def stop_daemons(self) -> None:
        """It comes last, and ends with the guests."""


def timed_move(mover: Mover, client: Client, source: str, target: str) -> float:
    """Nothing asks the cluster during the move, because that would take processor time from it."""
    client.wait_for_rows(source)
    mover.settle(source)
    mover.move(source, target)
    client.wait_for_rows(target)
    return client.last_pause()


def measure(mover: Mover, moves: int) -> list[float]:
    """The pause of each move. One more comes first and does not count: it reads the programs from the disk."""
    mover.start()
    client, pauses = Client(mover.lab), []
    source, target = NODES
    try:
        for number in range(moves + 1):
            pauses.append(timed_move(mover, client, source, target))
            say(f"{mover.name}, {f'move {number}' if number else 'warm-up'}, to {target}: {pauses[-1]:.2f} s")
            source, target = target, source
        client.verify(source)
    finally:
        client.done.set()
    mover.stop(source)
    return pauses[1:]


def report(results: dict[str, list[float]]) -> None:
    print("\n| moved by | median | range | moves | times by hand |\n| --- | --- | --- | --- | --- |")
    ratios = {name: statistics.median(pauses) / statistics.median(results[ByHand.name])
              for name, pauses in results.items()}
    for name, pauses in results.items():
        print(f"| {name} | {statistics.median(pauses):.2f} s | {min(pauses):.2f} to {max(pauses):.2f} | "
              f"{len(pauses)} | {ratios[name]:.2f} |")
    verdict = "met" if ratios[Crm.name] <= GOAL else "missed"
    print(f"\nThe goal of {GOAL} times is {verdict}. Load average: {os.getloadavg()[1]:.1f}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--moves", type=int, default=6, metavar="N", help="by each of the three (%(default)s)")
    parser.add_argument("--without", choices=["pacemaker"], help="leave this out")
    options = parser.parse_args()
    if options.moves < 1:
        parser.error("--moves must be at least 1")
    crm = executable()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # The guests' disks are in this directory, so it should not be in memory as /tmp often is.
    with tempfile.TemporaryDirectory(prefix="database-", dir=os.environ.get("TMPDIR", "/var/tmp")) as directory:
        lab = Lab(Path(directory))
        try:
            lab.set_up(crm)
            movers: list[Mover] = [ByHand(lab), Crm(lab)]
            if not options.without:
                if not lab.on(NODES[0], "command -v pacemakerd || :"):
                    raise Failure("the image has no Pacemaker; build it as --help shows, or add --without pacemaker")
                movers.append(Pacemaker(lab))
            report({mover.name: measure(mover, options.moves) for mover in movers})
        except (Failure, subprocess.TimeoutExpired) as error:
            print(f"error: {error}", file=sys.stderr)
            return 1
        except KeyboardInterrupt:
            return 130
        finally:
            lab.run("down")
    return 0


if __name__ == "__main__":
    sys.exit(main())
