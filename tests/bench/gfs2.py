#!/usr/bin/env python3
"""Measure how long writes to GFS2 pause when one of three nodes fails.

Sets up GFS2 on shared LVM in the guest lab, as docs/guide/cluster-fs.md describes, under crm with either engine, or
under Corosync and Pacemaker. All nodes append synced lines to one file, and this process records their acknowledgements.
After each crash or partition the victim rejoins. With --stops, nodes are first stopped cleanly and started again, in turn.
The exit status is 0 if every victim was fenced exactly once, no other node was fenced, no acknowledged line is missing
and fsck.gfs2 is clean.

Run it as root, with LABVM_CACHE naming the lab's image:

    cargo xtask bench gfs2 --stack crm --crashes 10 --partitions 10
    cargo xtask bench gfs2 --stack crm-on-corosync --crashes 2 --partitions 2 --stops 3
    cargo xtask bench gfs2 --stack pacemaker --crashes 3 --partitions 0

Pacemaker needs an image of its own, built with LABVM_EXTRA_PKGS=corosync,pacemaker,pacemaker-cli-utils.
"""

from __future__ import annotations

import argparse
import ctypes
import itertools
import json
import os
import random
import re
import shlex
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path

from environment import executable

GUESTS = Path(__file__).absolute().parent.parent / "guests"
NODES = ("node1", "node2", "node3")
NET = "10.77"
SWITCH = (f"{NET}.0.1", 7788)
DEVICE = "/dev/store/data"
MOUNT = "/srv/shared"
CLONE_NEWNET = 0x40000000
# Seconds after which a step counts as hung.
LIMIT = 600.0
# DLM's default. For this many seconds after a node has joined, DLM postpones fencing and therefore recovery.
POST_JOIN_DELAY = 30.0

# The guests have neither udev nor tmpfiles, and segmentation offload makes TCP crawl in user-mode Linux.
BOOT = """
for card in /sys/class/net/eth*; do ethtool -K "${card##*/}" gso off > /dev/null; done
modprobe -a gfs2 dm-mod
mkdir -p /run/lvm /run/resource-agents
ln -sfn . /dev/misc
"""

# With real-time priority, Corosync can occupy a guest's only processor for minutes after a membership change.
COROSYNC_ONLY = (
    "system {\nsched_rr: no\n}\n"
    "logging {\nto_logfile: yes\nlogfile: /var/log/corosync/corosync.log\ntimestamp: hires\n}\n"
)

LVM_CONF = """
activation { udev_sync = 0 udev_rules = 0 monitoring = 0 }
devices { obtain_device_list_from_udev = 0 }
global { use_lvmlockd = 1 }
"""

FORMAT = f"""
vgcreate --shared store /dev/lab/shared
lvcreate --activate sy --extents 100%FREE --name data store
mkfs.gfs2 -O -p lock_dlm -t web:data -j {len(NODES)} {DEVICE}
"""

FENCE_AGENT = f"""#!/bin/bash
action=reboot port=
while IFS='=' read -r name value; do
    case $name in action) action=$value ;; port | nodename) port=$value ;; esac
done
case $action in
metadata | meta-data)
    echo '<?xml version="1.0" ?>
<resource-agent name="fence_guest" shortdesc="Power switch of the guest lab">
<longdesc>Switches guests off.</longdesc>
<parameters>
<parameter name="action"><content type="string" default="reboot"/><shortdesc lang="en">Action</shortdesc></parameter>
<parameter name="port"><content type="string"/><shortdesc lang="en">Guest</shortdesc></parameter>
</parameters>
<actions><action name="off"/><action name="reboot"/><action name="monitor"/><action name="metadata"/></actions>
</resource-agent>' ;;
off | reboot)
    exec 3<> /dev/tcp/{SWITCH[0]}/{SWITCH[1]} && echo "$port" >&3 && read -r answer <&3 && [ "$answer" = ok ] ;;
monitor) ;;
*) exit 1 ;;
esac
"""

# Prints each line once it is synced, and exits when /run/stop-writer appears.
WRITER = f"""
import fcntl, itertools, os, sys, time
log = os.open('{MOUNT}/log', os.O_WRONLY | os.O_APPEND | os.O_CREAT)
for number in itertools.count():
    if os.path.exists('/run/stop-writer'):
        break
    line = f'{{sys.argv[1]}}-{{number}}\\n'.encode()
    fcntl.lockf(log, fcntl.LOCK_EX)
    os.write(log, line)
    os.fsync(log)
    fcntl.lockf(log, fcntl.LOCK_UN)
    os.write(1, line)
    time.sleep(0.1)
"""
LINE = re.compile(r"node\d\.\d+-\d+")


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


def in_parallel(action: Callable[[str], object], nodes: Iterable[str] = NODES) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(action, nodes))


def address(node: str) -> str:
    return f"{NET}.1.{11 + NODES.index(node)}"


def corosync_conf(token: int | None) -> str:
    """The sections that corosync.conf and cluster.conf have in common."""
    timeout = "" if token is None else f"token: {token}\n"
    members = "".join(
        f"node {{\nname: {node}\nnodeid: {number}\nring0_addr: {address(node)}\n}}\n"
        for number, node in enumerate(NODES, 1)
    )
    return (
        f"totem {{\nversion: 2\ncluster_name: web\ncrypto_cipher: none\ncrypto_hash: none\n{timeout}}}\n"
        f"quorum {{\nprovider: corosync_votequorum\n}}\nnodelist {{\n{members}}}\n"
    )


class Lab:
    """The guests, and the power switch that their fence agent calls."""

    def __init__(self, directory: Path) -> None:
        self.state = directory / "run"
        self.share = directory / "share"
        self.share.mkdir()
        self.env = os.environ | {
            "LABVM_RUN": str(self.state),
            "LABVM_SHARE": str(self.share),
            "LABVM_NET": NET,
            "LABVM_NICS": "2",
            "LABVM_INIT": "plain",
            "LABVM_MEM": "768",
            "LABVM_SHARED_MB": "512",
        }
        # The time and the target of every fencing request.
        self.fencings: list[tuple[float, str]] = []

    def run(self, script: str, *words: str) -> str:
        try:
            done = subprocess.run(
                [str(GUESTS / script), *words],
                env=self.env,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                errors="replace",
                timeout=LIMIT,
                check=False,
            )
        except subprocess.TimeoutExpired as error:
            raise Failure(f"{script} {' '.join(words)}: timed out") from error
        if done.returncode != 0:
            raise Failure(f"{script} {' '.join(words)}: exit status {done.returncode}\n{done.stdout}")
        return done.stdout

    def on(self, node: str, script: str) -> str:
        return self.run("exec", node, f"set -e\n{script}")

    def wait(self, node: str, condition: str) -> None:
        """Wait inside the guest, because every new connection costs it several processes. So would `sleep`."""
        self.on(node, f"coproc {{ read -r; }}; until {condition}; do read -rt 1 -u $COPROC || true; done")

    def write(self, node: str, path: str, text: str, mode: str = "644") -> None:
        self.on(node, f"printf %s {shlex.quote(text)} > {path}; chmod {mode} {path}")

    def start(self) -> None:
        self.run("up", str(len(NODES)))
        for node in NODES:
            self._pass_on_priority(node)
        with ThreadPoolExecutor(1) as pool:
            listener = pool.submit(self._listen).result()
        threading.Thread(target=self._serve, args=(listener,), daemon=True).start()

    def power_on(self, node: str) -> None:
        self.run("up", "-n", node.removeprefix("node"), "--nowait")
        self._pass_on_priority(node)
        until(f"{node} has booted", lambda: self._answers(node))

    def _answers(self, node: str) -> bool:
        try:
            self.on(node, "true")
        except Failure:
            return False
        return True

    def _pass_on_priority(self, node: str) -> None:
        """Give a guest our nice value. It is a session of its own, and with autogroups, nice only acts within one."""
        pid = (self.state / node / "pid").read_text().split()[0]
        group = Path(f"/proc/{pid}/autogroup")
        if os.nice(0) != 0 and group.exists():
            group.write_text(str(os.nice(0)))

    def _listen(self) -> socket.socket:
        """Move the calling thread into the lab's network namespace, and open the switch's socket there."""
        holder = (self.state / "holder.pid").read_text().split()[0]
        with open(f"/proc/{holder}/ns/net", "rb") as network:
            if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), CLONE_NEWNET) != 0:
                raise Failure(f"cannot enter the lab's network: {os.strerror(ctypes.get_errno())}")
        return socket.create_server(SWITCH)

    def _serve(self, listener: socket.socket) -> None:
        """Switch guests off. They stay off even after a reboot request, so that booting does not slow the recovery."""
        while True:
            connection, _ = listener.accept()
            with connection:
                try:
                    connection.settimeout(10)
                    node = connection.makefile().readline(64).strip()
                    if node in NODES:
                        self.run("ctl", "off", node)
                        self.fencings.append((time.monotonic(), node))
                        connection.sendall(b"ok\n")
                except (OSError, Failure) as error:
                    say(f"power switch: {error}")


class Stack(ABC):
    """A cluster manager with its membership layer."""

    # Shell commands: start a node, stop it, wait until the cluster is idle, unmount on all nodes, and print the log.
    start: str
    stop: str
    settle: str
    unmount: str
    log: str

    def __init__(self, lab: Lab, token: int | None) -> None:
        self.lab = lab
        self.token = token

    @abstractmethod
    def set_up(self) -> None:
        """Create the cluster and the file system, and have it mounted."""

    def coordinator(self) -> str:
        status = self.lab.on(NODES[0], "crm_mon -1")
        found = re.search(r"Current DC: (node\d)", status)
        if not found:
            raise Failure(f"there is no coordinator:\n{status}")
        return found[1]


class Crm(Stack):
    start = "crm cluster start < /dev/null > /var/log/start.log 2>&1"
    stop = "crm cluster stop"
    settle = "crm cluster wait 500"
    unmount = "crm resource stop shared-clone"
    log = "crm history log"

    def set_up(self) -> None:
        lab, first = self.lab, NODES[0]
        in_parallel(lambda node: lab.on(node, "cp /share/crm /usr/local/sbin/crm; crm links /usr/sbin"))
        self._form()
        lab.on(
            first,
            f"""
            crm configure primitive fence stonith:fence_guest params pcmk_host_list={",".join(NODES)}
            crm configure property stonith-enabled=true
            crm script run dlm lvm=true
            {self.settle}
            {FORMAT}
            crm script run cluster-fs device={DEVICE} directory={MOUNT} vg=store
            """,
        )

    def _form(self) -> None:
        lab, first = self.lab, NODES[0]
        lab.on(first, f"crm cluster init name=web address={address(first)}")
        for node in NODES[1:]:
            invitation = lab.on(first, "crm cluster token")
            join = re.search(r"crm cluster join \S+ --token \S+", invitation)
            if not join:
                raise Failure(f"no join command in:\n{invitation}")
            lab.on(node, join[0])
        for node in NODES:
            if self.token is not None:
                lab.on(node, f"crm corosync set totem.token {self.token}")
            lab.on(node, r"printf 'system {\n    corosync_api: yes\n}\n' >> /etc/crm/cluster.conf")
        for node in NODES:
            lab.on(node, f"crm cluster restart; {self.settle}")


class CrmOnCorosync(Crm):
    start = (
        "pgrep -x corosync > /dev/null || /opt/corosync/usr/sbin/corosync < /dev/null > /var/log/corosync/start.log 2>&1\n"
        f"until grep -q @votequorum /proc/net/unix; do sleep 0.2; done; {Crm.start}"
    )
    log = f"{Crm.log}; cat /var/log/corosync/corosync.log"

    def _form(self) -> None:
        lab, conf, key = self.lab, corosync_conf(self.token), os.urandom(128).hex()
        for node in NODES:
            lab.on(node, "test -d /opt/corosync || { echo 'the image has no Corosync; build it again'; false; }")
            lab.on(node, "mkdir -p /etc/crm /etc/corosync /var/lib/corosync /var/log/corosync")
            lab.write(node, "/etc/corosync/corosync.conf", conf + COROSYNC_ONLY)
            lab.write(node, "/etc/crm/cluster.conf", conf + "system {\nengine: corosync\n}\n")
            lab.write(node, "/etc/crm/authkey", key, "400")
        in_parallel(lambda node: lab.on(node, self.start))
        lab.wait(NODES[0], f"crm_mon -1 | grep -q 'Online: . {' '.join(NODES)} '")


class Pacemaker(Stack):
    start = "corosync < /dev/null > /var/log/start.log 2>&1; setsid pacemakerd < /dev/null > /dev/null 2>&1 &"
    stop = "for name in pacemakerd corosync; do killall --wait $name; done"
    settle = "crm_resource --wait --timeout 500s"
    unmount = "crm_resource --resource shared-clone --meta --set-parameter target-role --parameter-value Stopped"
    log = "cat /var/log/corosync/corosync.log /var/log/pacemaker/pacemaker.log"

    def set_up(self) -> None:
        lab, first = self.lab, NODES[0]
        for node in NODES:
            lab.on(node, "command -v pacemakerd || { echo 'the image has no Pacemaker; see --help'; false; }")
            lab.write(node, "/etc/corosync/corosync.conf", corosync_conf(self.token) + COROSYNC_ONLY)
        in_parallel(lambda node: lab.on(node, self.start))
        lab.wait(first, "crm_mon -1 | grep -q 'Current DC: node'")
        hosts = self._pairs("fence", pcmk_host_list=",".join(NODES))
        self._create("resources", f'<primitive id="fence" class="stonith" type="fence_guest">{hosts}</primitive>')
        lab.on(first, "crm_attribute --name no-quorum-policy --update freeze")
        self._clone("dlm", "pacemaker", "controld", None)
        self._clone("lvmlockd", "heartbeat", "lvmlockd", "dlm")
        lab.on(first, f"{self.settle}\n{FORMAT}")
        volume = {"vgname": "store", "vg_access_mode": "lvmlockd", "activation_mode": "shared"}
        self._clone("shared-vg", "heartbeat", "LVM-activate", "lvmlockd", **volume)
        mount = {"device": DEVICE, "directory": MOUNT, "fstype": "gfs2", "options": "noatime"}
        self._clone("shared", "heartbeat", "Filesystem", "shared-vg", **mount)

    @staticmethod
    def _pairs(owner: str, tag: str = "instance_attributes", /, **values: str) -> str:
        pairs = "".join(f'<nvpair id="{owner}-{key}" name="{key}" value="{value}"/>' for key, value in values.items())
        return f'<{tag} id="{owner}-{tag}">{pairs}</{tag}>'

    def _create(self, section: str, xml: str) -> None:
        self.lab.on(NODES[0], f"cibadmin --create --scope {section} --xml-text {shlex.quote(xml)}")

    def _clone(self, name: str, provider: str, agent: str, after: str | None, /, **parameters: str) -> None:
        """Add a clone and its constraints in one step, equivalent to what crm's wizards create."""
        monitor = "20s" if agent == "Filesystem" else "30s"
        operations = "".join(
            f'<op id="{name}-{action}" name="{action}" interval="{interval}" timeout="120s"/>'
            for action, interval in (("start", "0"), ("stop", "0"), ("monitor", monitor))
        )
        clone = (
            f'<clone id="{name}-clone">{self._pairs(f"{name}-clone", "meta_attributes", interleave="true")}'
            f'<primitive id="{name}" class="ocf" provider="{provider}" type="{agent}">'
            f"{self._pairs(name, **parameters)}<operations>{operations}</operations></primitive></clone>"
        )
        constraints = ""
        if after:
            constraints = (
                f'<rsc_order id="{name}-after" first="{after}-clone" then="{name}-clone"/>'
                f'<rsc_colocation id="{name}-with" rsc="{name}-clone" with-rsc="{after}-clone" score="INFINITY"/>'
            )
        xml = f"<configuration><resources>{clone}</resources><constraints>{constraints}</constraints></configuration>"
        self.lab.on(NODES[0], f"cibadmin --modify --allow-create --scope configuration --xml-text {shlex.quote(xml)}")


STACKS: dict[str, Callable[[Lab, int | None], Stack]] = {
    "crm": Crm,
    "crm-on-corosync": CrmOnCorosync,
    "pacemaker": Pacemaker,
}


class Writer:
    """Runs WRITER in a guest, and records outside it which lines were acknowledged and when."""

    def __init__(self, lab: Lab, node: str, serial: int) -> None:
        self.node = node
        self.lines: list[str] = []
        self.times: list[float] = []
        self.process = subprocess.Popen(
            [str(GUESTS / "exec"), node, "python3", "-c", WRITER, f"{node}.{serial}"],
            env=lab.env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            errors="replace",
            start_new_session=True,
        )
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self) -> None:
        for text in self.process.stdout or ():
            line = text.strip()
            if LINE.fullmatch(line):
                self.times.append(time.monotonic())
                self.lines.append(line)
            else:
                say(f"writer on {self.node}: {line}")

    def wait_for_progress(self) -> None:
        """Wait for more writes than could have been in flight."""
        wanted = len(self.lines) + 5
        until(f"{self.node} writes", lambda: len(self.lines) >= wanted or not self.reader.is_alive())
        if len(self.lines) < wanted:
            raise Failure(f"the writer on {self.node} has exited")

    def longest_gap(self, since: float) -> tuple[float, float]:
        """Return the start and the end of the longest gap between acknowledgements that ended after `since`."""
        gaps = (gap for gap in itertools.pairwise(self.times[:]) if gap[1] > since)
        return max(gaps, key=lambda gap: gap[1] - gap[0])

    def close(self) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.reader.join()


@dataclass
class Fault:
    """One fault. Times are in seconds, and those of writes are for the slower of the two survivors."""

    kind: str
    victim: str
    coordinator: bool
    load: float
    # From the fault until the switch had cut the power, and until writes resumed.
    fenced_after: float
    resumed_after: float
    # The longest time between two acknowledgements.
    pause: float
    # All nodes that were fenced between this fault and the next.
    fenced: list[str]


class Trial:
    def __init__(self, lab: Lab, stack: Stack) -> None:
        self.lab = lab
        self.stack = stack
        self.writers: list[Writer] = []
        self.current: dict[str, Writer] = {}
        self.faults: list[Fault] = []
        self.last_join = 0.0

    def set_up(self) -> None:
        def prepare(node: str) -> None:
            self.lab.on(node, BOOT)
            self.lab.write(node, "/etc/lvm/lvmlocal.conf", LVM_CONF)
            self.lab.write(node, "/usr/sbin/fence_guest", FENCE_AGENT, "755")

        self.lab.start()
        in_parallel(prepare)
        self.stack.set_up()
        self.last_join = time.monotonic()
        in_parallel(self._wait_for_mount)
        self.lab.on(NODES[0], self.stack.settle)
        in_parallel(lambda node: self.lab.on(node, "sync"))
        if self.lab.fencings:
            raise Failure(f"fenced during the setup: {[node for _, node in self.lab.fencings]}")

    def _wait_for_mount(self, node: str) -> None:
        self.lab.wait(node, f"[[ $(< /proc/mounts) == *' {MOUNT} '* ]]")

    def start_writer(self, node: str) -> None:
        writer = Writer(self.lab, node, len(self.writers))
        self.writers.append(writer)
        self.current[node] = writer
        writer.wait_for_progress()

    def _wait_out_join(self) -> None:
        """Let post_join_delay pass. The random part keeps the faults out of step with DLM's one-second timer."""
        time.sleep(max(0.0, self.last_join + POST_JOIN_DELAY + 1 - time.monotonic()) + random.random())

    def stop_and_start(self, node: str) -> None:
        """Stop one node cleanly while the others write, and let it rejoin. No node may be fenced."""
        lab, before = self.lab, len(self.lab.fencings)
        lab.on(node, "touch /run/stop-writer")
        until(f"the writer on {node} exits", lambda: not self.current[node].reader.is_alive())
        start = time.monotonic()
        with ThreadPoolExecutor(1) as pool:
            stopping = pool.submit(lab.on, node, f"rm /run/stop-writer; {self.stack.stop}")
            until(f"{node} has stopped", lambda: stopping.done() or len(lab.fencings) > before)
            if len(lab.fencings) > before:
                say(f"fenced during the clean stop of {node}: {[name for _, name in lab.fencings[before:]]}")
            stopping.result()
        say(f"clean stop of {node} in {time.monotonic() - start:5.2f} s, load {os.getloadavg()[0]:4.1f}")
        for other in NODES:
            if other != node:
                self.current[other].wait_for_progress()
        self._start(node)
        if len(lab.fencings) > before:
            raise Failure(f"fenced after a clean stop of {node}: {[name for _, name in lab.fencings[before:]]}")

    def inject(self, kind: str, hit_coordinator: bool) -> None:
        """Fail one node under writes, measure the recovery, and let the node rejoin."""
        lab = self.lab
        coordinator = self.stack.coordinator()
        hits = Counter(fault.victim for fault in self.faults)
        others = (node for node in NODES if node != coordinator)
        victim = coordinator if hit_coordinator else min(others, key=lambda node: hits[node])
        survivors = [self.current[node] for node in NODES if node != victim]
        self._wait_out_join()
        before = sum(len(fault.fenced) for fault in self.faults)
        if len(lab.fencings) > before:
            raise Failure(f"fenced without a fault: {[node for _, node in lab.fencings[before:]]}")

        load = os.getloadavg()[0]
        start = time.monotonic()
        lab.run("ctl", *(("off", victim) if kind == "crash" else ("cut", victim, "1")))
        until("a node is fenced", lambda: len(lab.fencings) > before)
        for writer in survivors:
            writer.wait_for_progress()
        # Survivors can write before DLM has noticed the failure, so progress alone does not prove recovery.
        lab.wait(survivors[0].node, "! dlm_tool ls | grep -q 'new change\\|member 3 '")
        for writer in survivors:
            writer.wait_for_progress()
        gaps = [writer.longest_gap(start) for writer in survivors]
        fault = Fault(
            kind=kind,
            victim=victim,
            coordinator=victim == coordinator,
            load=load,
            fenced_after=lab.fencings[before][0] - start,
            resumed_after=max(end for _, end in gaps) - start,
            pause=max(end - begin for begin, end in gaps),
            fenced=[],
        )
        self.faults.append(fault)
        try:
            self._rejoin(victim)
        finally:
            fault.fenced = [node for _, node in lab.fencings[before:]]
            say(
                f"{len(self.faults):2} {kind:9} {victim}{'*' if fault.coordinator else ' '} "
                f"fenced after {fault.fenced_after:5.2f} s, resumed after {fault.resumed_after:5.2f} s, "
                f"pause {fault.pause:5.2f} s, load {load:4.1f}, fenced: {' '.join(fault.fenced)}"
            )

    def _rejoin(self, node: str) -> None:
        self.current[node].close()
        self.lab.run("ctl", "join", node, "1")
        self.lab.power_on(node)
        self.lab.on(node, BOOT)
        self._start(node)

    def _start(self, node: str) -> None:
        self.lab.on(node, self.stack.start)
        self.lab.wait(node, "[ -d /sys/kernel/config/dlm/cluster/comms/1 ]")
        self.last_join = time.monotonic()
        self._wait_for_mount(node)
        self.lab.on(node, self.stack.settle)
        self.start_writer(node)

    def verify(self) -> list[str]:
        """Stop the writers, check the file and the file system, and return the problems."""
        lab, first = self.lab, NODES[0]
        in_parallel(lambda node: lab.on(node, "touch /run/stop-writer"))
        until("the writers exit", lambda: not any(writer.reader.is_alive() for writer in self.writers))
        acknowledged = [line for writer in self.writers for line in writer.lines]
        stored = Counter(lab.on(first, f"cat {MOUNT}/log").splitlines())
        counts = {
            "missing": sum(line not in stored for line in acknowledged),
            "duplicated": sum(count > 1 for count in stored.values()),
            "malformed": sum(not LINE.fullmatch(line) for line in stored),
        }
        say(f"{len(acknowledged)} lines acknowledged, " + ", ".join(f"{n} {what}" for what, n in counts.items()))
        problems = [f"{n} lines are {what}" for what, n in counts.items() if n]
        lab.on(first, f"{self.stack.unmount}; {self.stack.settle}")
        in_parallel(lambda node: lab.on(node, f"! grep ' {MOUNT} ' /proc/mounts"))
        try:
            lab.on(first, f"fsck.gfs2 -n {DEVICE}")
            say("fsck.gfs2 is clean")
        except Failure as error:
            problems.append(str(error))
        fenced, victims = [node for _, node in lab.fencings], [fault.victim for fault in self.faults]
        if fenced != victims:
            problems.append(f"the victims were {victims}, but these nodes were fenced: {fenced}")
        return problems

    def save(self, directory: Path) -> None:
        """Save the figures, the consoles, and the logs of the guests that are still on."""
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "faults.json").write_text(json.dumps([asdict(fault) for fault in self.faults], indent=1))
        for node in NODES:
            try:
                shutil.copy(self.lab.state / node / "console.log", directory / f"{node}.console")
                log = self.lab.on(node, f"set +e; {self.stack.log}; dlm_tool dump; dmesg")
                (directory / f"{node}.log").write_text(log)
            except (OSError, Failure):
                say(f"no log from {node}")

    def summarize(self) -> None:
        for kind in ("crash", "partition"):
            times = [fault.resumed_after for fault in self.faults if fault.kind == kind]
            if times:
                say(
                    f"{kind}: writes resumed after a median of {statistics.median(times):.2f} s "
                    f"({min(times):.2f} to {max(times):.2f} s, n={len(times)})"
                )


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--stack", choices=STACKS, default="crm")
    parser.add_argument("--crashes", type=int, default=10, metavar="N", help="default: 10")
    parser.add_argument("--partitions", type=int, default=10, metavar="N", help="default: 10")
    parser.add_argument("--stops", type=int, default=0, metavar="N", help="clean stops; default: 0")
    parser.add_argument("--token", type=int, metavar="MS", help="set totem.token instead of using the stack's default")
    parser.add_argument("--output", type=Path, metavar="DIRECTORY", help="save faults.json and the guests' logs there")
    parser.add_argument("--hold", action="store_true", help="at the end, keep the guests up until interrupted")
    options = parser.parse_args()
    if min(options.crashes, options.partitions, options.stops) < 0:
        parser.error("the number of faults cannot be negative")
    return options


def measure(trial: Trial, crashes: int, partitions: int, stops: int) -> list[str]:
    trial.set_up()
    for node in NODES:
        trial.start_writer(node)
    say("all nodes are writing; * marks the coordinator")
    for node in itertools.islice(itertools.cycle(NODES), stops):
        trial.stop_and_start(node)
    for number in range(max(crashes, partitions)):
        for kind, count in (("crash", crashes), ("partition", partitions)):
            if number < count:
                # As with a random victim, one fault in three hits the coordinator.
                trial.inject(kind, hit_coordinator=number % len(NODES) == 1)
    return trial.verify()


def main() -> int:
    options = arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # The guests' disks are in this directory, so it should not be in memory as /tmp often is.
    with tempfile.TemporaryDirectory(prefix="gfs2-", dir=os.environ.get("TMPDIR", "/var/tmp")) as directory:
        lab = Lab(Path(directory))
        if options.stack != "pacemaker":
            shutil.copy(executable(), lab.share / "crm")
        trial = Trial(lab, STACKS[options.stack](lab, options.token))
        say(f"{options.stack} with LABVM_RUN={lab.state}")
        problems = ["interrupted"]
        try:
            try:
                problems = measure(trial, options.crashes, options.partitions, options.stops)
            except Failure as error:
                problems = [str(error)]
            trial.summarize()
            for problem in problems:
                say(f"FAILED: {problem}")
            if options.output:
                trial.save(options.output)
            if options.hold:
                say("holding the guests")
                signal.pause()
        except KeyboardInterrupt:
            say("interrupted")
        finally:
            for writer in trial.writers:
                writer.close()
            lab.run("down")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
