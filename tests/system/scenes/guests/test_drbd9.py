#!/usr/bin/env python3
"""Takes MariaDB on DRBD 9 through a move, a link loss, a power loss and a new disk, under writes. See ../guests/README.md."""

import argparse
import json
import os
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from guest_lab import GUEST_DEADLINE, GuestLab, on_each
from lab import CURRENT, Host, wait_until
from routine.witnesses import Writer
from stacks import report, require
from trials.clients import DatabaseClient, Probe
from trials.clusters import LAYOUTS, Crm

ADDRESS = f"{GuestLab.network}.120"
REPLICATION_NIC = "2"


def build_stack(lab: GuestLab) -> None:
    diskless = "".join(f" diskless={node}" for node in lab.hosts[2:])
    lab.hosts[0].run(f"crm -F script run mysql-drbd id=db disk={lab.disk} ip={ADDRESS} network={lab.replication_network}.0/24{diskless}")


def set_up(lab: GuestLab, layout: str) -> None:
    # The first boot has loaded Debian's module.
    on_each(lab.hosts, lambda node: node.run(r"modprobe --remove drbd; modprobe drbd; grep '^9\.' /sys/module/drbd/version"))
    # An emulated guest on a busy machine does not always answer within the default of 0.5 s.
    on_each(lab.hosts, lambda node: node.run(r"sed -i 's/^\s*net {/& ping-timeout 50; socket-check-timeout 10;/' /etc/drbd.d/global_common.conf"))
    Crm(lab, LAYOUTS[layout]).form()
    build_stack(lab)
    holder(lab).run("mariadb", f"{Writer.SCHEMA}; FLUSH TABLES")
    on_each(lab.hosts, lambda node: node.run("sync"))
    report(f"the stack runs on DRBD {lab.hosts[0].run('cat /sys/module/drbd/version')}")


def holder(lab: GuestLab) -> Host:
    has_address = f"ip -o address | grep -F ' {ADDRESS}/'"
    return wait_until("a node has the address", lambda: next((node for node in lab.hosts if node.succeeds(has_address)), None), GUEST_DEADLINE)


def peer_disks(node: Host) -> dict[str, str]:
    """Returns the disk states of the connected peers, according to the kernel."""
    resources = json.loads(node.attempt("drbdsetup status --json").stdout or "[]")
    connections = (connection for resource in resources for connection in resource["connections"])
    return {peer["name"]: peer["peer_devices"][0]["peer-disk-state"] for peer in connections if peer["connection-state"] == "Connected"}


class Scenes:
    """Each scene begins and ends with a protected service. The first two nodes have disks."""

    def __init__(self, lab: GuestLab, client: DatabaseClient) -> None:
        self.lab = lab
        self.client = client
        self.active = holder(lab)
        self.standby = next(node for node in lab.hosts[:2] if node is not self.active)
        self.fenced: list[str] = []

    def require_served(self, event: str) -> None:
        self.client.wait_until_served(GUEST_DEADLINE)
        require(f"{event}: the active node", holder(self.lab), self.active)
        require(f"{event}: acknowledged rows that are lost", len(self.client.lost()), 0)
        require(f"{event}: fenced nodes", [line.split()[2].rstrip(",") for line in self.lab.power_log() if " off " in line], self.fenced)
        report(f"{event}: {self.active} has all {len(self.client.successes())} rows")

    def require_takeover(self, event: str) -> None:
        self.active, self.standby = self.standby, self.active
        self.active.wait_for(f"ip -o address | grep -F ' {ADDRESS}/'", GUEST_DEADLINE)
        self.require_served(event)

    def require_protected(self) -> None:
        expected = {self.standby.name: "UpToDate"} | {node.name: "Diskless" for node in self.lab.hosts[2:]}
        wait_until(f"the peers of {self.active} are {expected}", lambda: peer_disks(self.active) == expected, GUEST_DEADLINE)
        wait_until(f"{self.standby} is connected to all", lambda: len(peer_disks(self.standby)) == len(expected), GUEST_DEADLINE)
        self.active.wait_for("constraints=$(cibadmin -Q -o constraints) && ! grep drbd-fence-by-handler <<< $constraints")
        self.active.run(f"crm cluster wait {GUEST_DEADLINE}")
        self.active.wait_for("crm cluster health")
        self.require_served("protected")

    @contextmanager
    def without_replication_link(self, node: Host) -> Iterator[None]:
        self.lab.script("ctl", "cut", node.name, REPLICATION_NIC)
        wait_until(f"{node} has lost its peers", lambda: not peer_disks(node))
        yield
        self.active.wait_for("crm status | grep protection-lost")
        self.lab.script("ctl", "join", node.name, REPLICATION_NIC)

    @contextmanager
    def without_power(self, node: Host) -> Iterator[None]:
        earlier = len(self.lab.power_log())
        node.crash(lasting=True)
        self.fenced.append(node.name)
        wait_until(f"{node} is fenced", lambda: any(f" on {node}," in line for line in self.lab.power_log()[earlier:]))
        yield
        node.power_on()

    def move(self) -> None:
        self.active.run(f"crm resource move db-stack {self.standby}")
        self.require_takeover("move")
        self.active.run("crm resource clear db-stack")

    def standby_loses_link(self) -> None:
        with self.without_replication_link(self.standby):
            self.require_served("link loss of the standby")

    def primary_loses_link(self) -> None:
        """The standby and the diskless node have DRBD's quorum."""
        with self.without_replication_link(self.active):
            self.require_takeover("link loss of the primary")
        # The server has failed on I/O errors.
        self.active.run("crm resource cleanup")

    def primary_loses_power(self) -> None:
        with self.without_power(self.active):
            self.require_takeover("power loss of the primary")

    def diskless_loses_power(self) -> None:
        with self.without_power(self.lab.hosts[2]):
            self.require_served("power loss of the diskless node")

    def rebuild(self) -> None:
        """The standby gets a blank disk."""
        self.standby.run(f"drbdadm detach db; blkdiscard --force --zeroout {self.lab.disk}")
        self.active.wait_for("crm --json status | grep disk-failed")
        self.active.run(f"crm -F repair rebuild db-drbd {self.standby}")
        self.require_served("rebuild")

    def play(self) -> None:
        with_quorum = [self.primary_loses_link, self.diskless_loses_power] if self.lab.hosts[2:] else []
        self.require_protected()
        # Each takeover shows that the standby has caught up with the rows of the previous scene.
        for scene in (self.standby_loses_link, self.primary_loses_power, *with_quorum, self.rebuild, self.move):
            scene()
            self.require_protected()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=["pair", "three"], help="two nodes, or two with a diskless third")
    options = parser.parse_args()
    modules = Path(os.environ.get("CRM_DRBD9_MODULES", ""))
    if not (modules / "drbd.ko").is_file():
        parser.error("set CRM_DRBD9_MODULES to a directory with drbd.ko and the other modules of DRBD 9")
    try:
        CURRENT.path()
    except (RuntimeError, OSError) as error:
        parser.error(str(error))
    for layout in [options.only] if options.only else ["pair", "three"]:
        with GuestLab(LAYOUTS[layout].hosts, modules) as lab:
            report(lab.boot_report)
            try:
                set_up(lab, layout)
                with closing(DatabaseClient(lab, ADDRESS)) as client, closing(Probe(lab, "conflict", ADDRESS)) as conflicts:
                    Scenes(lab, client).play()
                    require("times at which two hosts had the address", conflicts.times(), [])
            except AssertionError:
                print(lab.diagnostics(150), file=sys.stderr)
                raise
    return 0


if __name__ == "__main__":
    sys.exit(main())
