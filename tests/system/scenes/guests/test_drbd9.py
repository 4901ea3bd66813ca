"""MariaDB on DRBD 9 under writes, on two nodes and with a diskless third. These guests always run in QEMU.

Debian does not package DRBD 9. CRM_DRBD9_MODULES names a directory with LINBIT's drbd.ko, drbd_transport_tcp.ko and
handshake.ko, built for the `kernel` in $LABVM_CACHE/image/version. The tested version is 9.2.12.
"""

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from lab import GUEST_DEADLINE, Conflicts, Crm, GuestLab, Host, Layout, wait_until
from services.stacks import NOT_BANNED, Drbd
from services.steps import lose_power, peer

MODULES = os.environ.get("CRM_DRBD9_MODULES", "")
pytestmark = pytest.mark.skipif(not MODULES, reason="set CRM_DRBD9_MODULES to a directory with the modules of DRBD 9")


def build_stack(lab: GuestLab) -> Drbd:
    stack = Drbd(Crm(lab, Layout(len(lab.hosts))))
    # The first boot has loaded Debian's module.
    stack.run("both", r"modprobe --remove drbd; modprobe drbd; grep '^9\.' /sys/module/drbd/version")
    stack.relax_timeouts()
    stack.cluster.form()

    diskless = "".join(f" diskless={node}" for node in lab.hosts[2:])
    lab.hosts[0].run(f"crm -F script run mysql-drbd id=db disk={lab.disk} ip={Drbd.address} network={lab.replication_network}.0/24{diskless}")
    return stack


def peer_disks(node: Host) -> dict[str, str]:
    """Returns the disk states of the connected peers, according to the kernel."""
    resources = json.loads(node.attempt("drbdsetup status --json").stdout or "[]")
    connections = (connection for resource in resources for connection in resource["connections"])
    return {peer["name"]: peer["peer_devices"][0]["peer-disk-state"] for peer in connections if peer["connection-state"] == "Connected"}


class Scenes:
    """Each scene begins and ends with a protected service. The first two nodes have disks."""

    def __init__(self, lab: GuestLab) -> None:
        self.lab = lab
        self.stack = build_stack(lab)
        self.client = self.stack.connect()
        self.conflicts = Conflicts(lab, Drbd.address)
        self.stack.run("both", "sync")

        self.active = self.stack.active()
        self.standby = peer(self.active)
        self.fenced: list[str] = []

    def require_served(self) -> None:
        self.client.wait_until_served()
        assert self.stack.active() == self.active
        assert self.client.lost() == []
        assert self.lab.fenced() == self.fenced
        assert self.conflicts.times() == []

    def require_takeover(self) -> None:
        self.active, self.standby = self.standby, self.active
        self.active.wait_for(f"ip -o address | grep -F ' {Drbd.address}/'", GUEST_DEADLINE)
        self.require_served()

    def require_protected(self) -> None:
        expected = {self.standby.name: "UpToDate"} | {node.name: "Diskless" for node in self.lab.hosts[2:]}
        wait_until(f"the peers of {self.active} are {expected}", lambda: peer_disks(self.active) == expected, GUEST_DEADLINE)
        wait_until(f"{self.standby} is connected to all", lambda: len(peer_disks(self.standby)) == len(expected), GUEST_DEADLINE)
        self.active.wait_for(NOT_BANNED)
        self.active.run(f"crm cluster wait {GUEST_DEADLINE}")
        self.active.wait_for("crm cluster health")
        self.require_served()

    @contextmanager
    def without_replication_link(self, node: Host) -> Iterator[None]:
        self.lab.cut_replication(node)
        wait_until(f"{node} has lost its peers", lambda: not peer_disks(node))
        yield
        self.active.wait_for("crm status | grep protection-lost")
        self.lab.restore_replication(node)

    @contextmanager
    def without_power(self, node: Host) -> Iterator[None]:
        lose_power(node)
        self.fenced.append(node.name)
        yield
        node.power_on()

    def move(self) -> None:
        self.active.run(f"crm resource move db-stack {self.standby}")
        self.require_takeover()
        self.active.run("crm resource clear db-stack")

    def standby_loses_link(self) -> None:
        with self.without_replication_link(self.standby):
            self.require_served()

    def primary_loses_link(self) -> None:
        """The standby and the diskless node have DRBD's quorum."""
        with self.without_replication_link(self.active):
            self.require_takeover()
        # The server has failed on I/O errors.
        self.active.run("crm resource cleanup")

    def primary_loses_power(self) -> None:
        with self.without_power(self.active):
            self.require_takeover()

    def diskless_loses_power(self) -> None:
        with self.without_power(self.lab.hosts[2]):
            self.require_served()

    def rebuild(self) -> None:
        """The standby gets a blank disk."""
        self.standby.run(f"drbdadm detach db; blkdiscard --force --zeroout {self.lab.disk}")
        self.active.wait_for("crm --json status | grep disk-failed")
        self.active.run(f"crm -F repair rebuild db-drbd {self.standby}")
        self.require_served()


# In this order, each takeover shows that the standby has caught up with the rows of the previous scene.
PAIR = [Scenes.standby_loses_link, Scenes.primary_loses_power, Scenes.rebuild, Scenes.move]
THREE = [*PAIR[:2], Scenes.primary_loses_link, Scenes.diskless_loses_power, *PAIR[2:]]


def play(shared, scene, count: int) -> None:
    with shared.scene(Scenes, count, modules=Path(MODULES)) as scenes:
        scenes.require_protected()
        scene(scenes)
        scenes.require_protected()


@pytest.mark.parametrize("scene", PAIR)
def test_pair(shared, scene) -> None:
    play(shared, scene, 2)


@pytest.mark.parametrize("scene", THREE)
def test_three(shared, scene) -> None:
    play(shared, scene, 3)
