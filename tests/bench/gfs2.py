#!/usr/bin/env python3
"""Measure how long writes to GFS2 pause when one of three nodes fails.

Sets up GFS2 on shared LVM in the guest lab, as docs/guide/cluster-fs.md describes, under crm with either engine, or
under Corosync and Pacemaker. All nodes append synced lines to one file, and this process records their acknowledgements.
After each crash or partition the victim rejoins. With --stops, nodes are first stopped cleanly and started again, in turn.
The exit status is 0 if every victim was fenced exactly once, no other node was fenced, no acknowledged line is missing
and fsck.gfs2 is clean.

Run it as root. It measures the package in CRM_DEB (CRM_COROSYNC_DEB for crm-on-corosync), or else packages the executable
target/PROFILE/crm that CRM names:

    cargo xtask bench gfs2 --stack crm --crashes 10 --partitions 10
    cargo xtask bench gfs2 --stack crm-on-corosync --crashes 2 --partitions 2 --stops 3
    cargo xtask bench gfs2 --stack pacemaker --crashes 3 --partitions 0
"""

import argparse
import itertools
import json
import os
import random
import shutil
import signal
import statistics
import subprocess
import sys
import time
from collections import Counter
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from environment import executable

# First, because `environment` has added a directory with another module named `lab`.
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "system"))

from lab import (
    CURRENT,
    DEFAULT_TOKEN,
    FOR_COROSYNC,
    REPOSITORY,
    Cluster,
    Crm,
    CrmOnCorosync,
    GuestLab,
    Host,
    Pacemaker,
    on_each,
)
from lab.packages import benchmark_package
from services.cluster_fs import (
    LINE,
    MOUNT,
    PREPARE,
    Appender,
    wait_for_dlm_recovery,
    wait_for_mount,
    wait_inside,
)
from services.drbd_by_hand import on_all
from services.steps import disable_units, form_for_benchmark, provoke_fencing

STACKS: dict[str, type[Cluster]] = {"crm": Crm, "crm-on-corosync": CrmOnCorosync, "pacemaker": Pacemaker}
FAULTS = {"crash": Host.crash, "partition": Host.disconnect}
NODE_COUNT = 3
DEVICE = "/dev/store/data"
SETTLE = "crm_resource --wait --timeout 500s"
# DLM's default. For this many seconds after a node has joined, DLM postpones fencing and therefore recovery.
POST_JOIN_DELAY = 30.0

FORMAT = f"""vgcreate --shared store {GuestLab.shared_disk}
    lvcreate --activate sy --extents 100%FREE --name data store
    mkfs.gfs2 -O -p lock_dlm -t web:data -j {NODE_COUNT} {DEVICE}"""


def say(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, flush=True)


def clone(name: str, definition: str, after: str = "", interval: str = "30s") -> str:
    """Returns statements for Pacemaker that are equivalent to what crm's wizards create."""
    operations = f"op start timeout=120s op stop timeout=120s op monitor interval={interval} timeout=120s"
    statements = f"primitive {name} {definition} {operations}\nclone {name}-clone {name} meta interleave=true\n"
    if after:
        statements += f"order {name}-after Mandatory: {after}-clone {name}-clone\n"
        statements += f"colocation {name}-with inf: {name}-clone {after}-clone\n"
    return statements


def set_up_pacemaker(cluster: Cluster) -> None:
    form_for_benchmark(cluster)
    locking = clone("dlm", "ocf:pacemaker:controld") + clone("lvmlockd", "ocf:heartbeat:lvmlockd", "dlm")
    cluster.configure(f"property no-quorum-policy=freeze\n{locking}")
    cluster.nodes[0].run(f"{SETTLE}; {FORMAT}")

    volume = "ocf:heartbeat:LVM-activate params vgname=store vg_access_mode=lvmlockd activation_mode=shared"
    mount = f"ocf:heartbeat:Filesystem params device={DEVICE} directory={MOUNT} fstype=gfs2 options=noatime"
    cluster.configure(clone("shared-vg", volume, "lvmlockd") + clone("shared", mount, "shared-vg", "20s"))


def set_up_crm(cluster: Cluster) -> None:
    # All stacks then detect a crash by the token timeout.
    form_for_benchmark(cluster, "pcmk_status_query=false")
    if not isinstance(cluster, CrmOnCorosync):
        on_all(cluster.nodes, "cat >> /etc/crm/cluster.conf", "system {\n    corosync_api: yes\n}\n")
        for node in cluster.nodes:
            node.run(f"crm cluster restart; {SETTLE}")

    cluster.nodes[0].run(f"crm script run dlm lvm=true; {SETTLE}; {FORMAT}")
    cluster.nodes[0].run(f"crm script run cluster-fs device={DEVICE} directory={MOUNT} vg=store")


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
    def __init__(self, lab: GuestLab, cluster: Cluster) -> None:
        self.lab = lab
        self.cluster = cluster
        self.nodes = cluster.nodes
        self.is_pacemaker = isinstance(cluster, Pacemaker)
        self.writers: list[Appender] = []
        self.current: dict[Host, Appender] = {}
        self.faults: list[Fault] = []
        self.last_join = 0.0

    def set_up(self) -> None:
        disable_units(self.lab)
        on_all(self.nodes, f"{PREPARE}; cat >> /etc/lvm/lvmlocal.conf", "global { use_lvmlockd = 1 }\n")
        if self.is_pacemaker:
            set_up_pacemaker(self.cluster)
        else:
            set_up_crm(self.cluster)

        on_each(self.nodes, wait_for_mount)
        on_all(self.nodes, "sync")
        for node in self.nodes:
            self.resume_writing(node)
        self.require_only_victims_fenced()

    def require_only_victims_fenced(self) -> None:
        victims = [fault.victim for fault in self.faults]
        if self.lab.fenced() != victims:
            raise AssertionError(f"the victims were {victims}, but these nodes were fenced: {self.lab.fenced()}")

    def resume_writing(self, node: Host) -> None:
        wait_inside(node, "[ -d /sys/kernel/config/dlm/cluster/comms/1 ]")
        self.last_join = time.monotonic()
        wait_for_mount(node)
        node.run(SETTLE)

        self.current[node] = Appender(node)
        self.writers.append(self.current[node])

    def other_writers(self, node: Host) -> list[Appender]:
        return [writer for writer in self.current.values() if writer.node is not node]

    def stop_and_start(self, node: Host) -> None:
        """Stop one node cleanly while the others write, and let it rejoin. No node may be fenced."""
        self.current[node].stop()
        start = time.monotonic()
        node.run("systemctl stop pacemaker corosync" if self.is_pacemaker else "crm cluster stop")
        say(f"clean stop of {node} in {time.monotonic() - start:5.2f} s, load {os.getloadavg()[0]:4.1f}")
        for writer in self.other_writers(node):
            writer.wait_for_progress()

        node.run("systemctl start pacemaker" if self.is_pacemaker else "crm cluster start")
        self.resume_writing(node)
        self.require_only_victims_fenced()

    def choose_victim(self, hit_coordinator: bool) -> Host:
        coordinator = self.nodes[0].run("crm_mon -1 | grep -o 'Current DC: node.'").split()[-1]
        candidates = (node for node in self.nodes if (node.name == coordinator) == hit_coordinator)
        hits = Counter(fault.victim for fault in self.faults)
        return min(candidates, key=lambda node: hits[node.name])

    def wait_for_recovery(self, survivors: list[Appender]) -> None:
        for writer in survivors:
            writer.wait_for_progress()
        # Survivors can write before DLM has noticed the failure, so progress alone does not prove recovery.
        wait_for_dlm_recovery(survivors[0].node, len(survivors))
        for writer in survivors:
            writer.wait_for_progress()

    def inject(self, kind: str, hit_coordinator: bool) -> None:
        """Fail one node under writes, measure the recovery, and let the node rejoin."""
        victim = self.choose_victim(hit_coordinator)
        survivors = self.other_writers(victim)
        # The random part keeps the faults out of step with DLM's one-second timer.
        time.sleep(max(0.0, self.last_join + POST_JOIN_DELAY + 1 - time.monotonic()) + random.random())
        self.require_only_victims_fenced()

        earlier = len(self.faults)
        load = os.getloadavg()[0]
        start = time.monotonic()
        provoke_fencing(victim, FAULTS[kind])
        self.wait_for_recovery(survivors)

        gaps = [writer.longest_gap(start) for writer in survivors]
        fault = Fault(
            kind=kind,
            victim=victim.name,
            coordinator=hit_coordinator,
            load=load,
            fenced_after=self.lab.power_switch.cuts[earlier] - start,
            resumed_after=max(end for _, end in gaps) - start,
            pause=max(end - begin for begin, end in gaps),
            fenced=[],
        )
        self.faults.append(fault)

        try:
            victim.connect()
            victim.power_on()
            self.resume_writing(victim)
        finally:
            fault.fenced = self.lab.fenced()[earlier:]
            say(
                f"{len(self.faults):2} {kind:9} {victim}{'*' if fault.coordinator else ' '} "
                f"fenced after {fault.fenced_after:5.2f} s, resumed after {fault.resumed_after:5.2f} s, "
                f"pause {fault.pause:5.2f} s, load {load:4.1f}, fenced: {' '.join(fault.fenced)}"
            )

    def verify(self) -> None:
        """Stop the writers, and check the file and the file system."""
        first = self.nodes[0]
        for writer in self.current.values():
            writer.stop()

        acknowledged = [line for writer in self.writers for line in writer.lines]
        stored = Counter(first.run(f"cat {MOUNT}/log").splitlines())
        counts = {
            "missing": sum(line not in stored for line in acknowledged),
            "duplicated": sum(count > 1 for count in stored.values()),
            "malformed": sum(not LINE.fullmatch(line) for line in stored),
        }
        say(f"{len(acknowledged)} lines acknowledged, " + ", ".join(f"{n} {what}" for what, n in counts.items()))

        first.run(f"crm resource stop shared-clone; {SETTLE}")
        on_all(self.nodes, f"! grep ' {MOUNT} ' /proc/mounts")
        first.run(f"fsck.gfs2 -n {DEVICE}")
        say("fsck.gfs2 is clean")

        self.require_only_victims_fenced()
        if any(counts.values()):
            raise AssertionError(f"the file has wrong lines: {counts}")

    def save(self, directory: Path) -> None:
        """Save the figures, the consoles, and the logs of the guests that are still on."""
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "faults.json").write_text(json.dumps([asdict(fault) for fault in self.faults], indent=1))
        for node in self.nodes:
            shutil.copy(self.lab.run_directory / node.name / "console.log", directory / f"{node}.console")
            (directory / f"{node}.log").write_text(node.inspect("journalctl --no-pager -o short-precise; dlm_tool dump"))

    def summarize(self) -> None:
        for kind in FAULTS:
            times = [fault.resumed_after for fault in self.faults if fault.kind == kind]
            if times:
                say(
                    f"{kind}: writes resumed after a median of {statistics.median(times):.2f} s "
                    f"({min(times):.2f} to {max(times):.2f} s, n={len(times)})"
                )


def provide_package(stack: str) -> None:
    if stack == "crm":
        os.environ[CURRENT.variable] = benchmark_package()
    elif stack == "crm-on-corosync" and not os.environ.get(FOR_COROSYNC.variable):
        built = subprocess.check_output([REPOSITORY / "packaging/deb", "--for-corosync", executable().parent.name], text=True)
        os.environ[FOR_COROSYNC.variable] = str(REPOSITORY / built.strip())


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--stack", choices=STACKS, default="crm")
    parser.add_argument("--crashes", type=int, default=10, metavar="N", help="default: 10")
    parser.add_argument("--partitions", type=int, default=10, metavar="N", help="default: 10")
    parser.add_argument("--stops", type=int, default=0, metavar="N", help="clean stops; default: 0")
    parser.add_argument("--token", type=int, default=DEFAULT_TOKEN, metavar="MS", help="totem.token; default: %(default)s")
    parser.add_argument("--output", type=Path, metavar="DIRECTORY", help="save faults.json and the guests' logs there")
    parser.add_argument("--hold", action="store_true", help="at the end, keep the guests up until interrupted")
    options = parser.parse_args()
    if min(options.crashes, options.partitions, options.stops) < 0:
        parser.error("the number of faults cannot be negative")

    try:
        provide_package(options.stack)
    except (ValueError, OSError, subprocess.CalledProcessError) as error:
        parser.error(str(error))
    return options


def measure(trial: Trial, crashes: int, partitions: int, stops: int) -> None:
    trial.set_up()
    say("all nodes are writing; * marks the coordinator")
    for node in itertools.islice(itertools.cycle(trial.nodes), stops):
        trial.stop_and_start(node)

    for number in range(max(crashes, partitions)):
        for kind, count in (("crash", crashes), ("partition", partitions)):
            if number < count:
                # As with a random victim, one fault in three hits the coordinator.
                trial.inject(kind, hit_coordinator=number % NODE_COUNT == 1)
    trial.verify()


def main() -> int:
    options = arguments()
    status = 1
    with suppress(KeyboardInterrupt), GuestLab(NODE_COUNT, LABVM_SHARED_MB="512", LABVM_MTU="1500") as lab:
        trial = Trial(lab, STACKS[options.stack](lab, token=options.token))
        say(f"{options.stack} with LABVM_RUN={lab.run_directory}")
        try:
            measure(trial, options.crashes, options.partitions, options.stops)
            status = 0
        except AssertionError as error:
            print(lab.diagnostics(), file=sys.stderr)
            say(f"FAILED: {error}")

        trial.summarize()
        if options.output:
            trial.save(options.output)
        if options.hold:
            say("holding the guests")
            signal.pause()
    return status


if __name__ == "__main__":
    sys.exit(main())
