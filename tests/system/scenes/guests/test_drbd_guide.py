"""The setup by hand of mysql-drbd.md, under writes. After each scene, the other node must serve with every acknowledged row."""

import pytest
from lab import GuestLab, Host
from services.stacks import BANNED, Drbd, wait_until_redundant
from services.steps import (
    evacuate,
    form_pair,
    lose_power,
    peer,
    rejoin,
    wait_for_output,
)

WRITE_ASTRAY = """drbdadm disconnect r0; drbdsetup disk-options 0 --fencing=dont-care; drbdadm primary --force r0
    mount /dev/drbd0 /mnt; touch /mnt/astray; umount /mnt; drbdadm secondary r0"""


class Database:
    def __init__(self, lab: GuestLab) -> None:
        self.lab = lab
        self.stack = Drbd(form_pair(lab, unused="nginx"))
        self.stack.relax_timeouts()
        self.stack.follow("The disk", "The cluster", "Try it")
        self.writer = self.stack.connect()
        self.stack.run("both", "sync")

    def require_served_by(self, node: Host) -> None:
        self.writer.wait_until_served()
        assert self.stack.holder() is node
        assert self.writer.lost() == []

    def roles(self) -> tuple[Host, Host]:
        active = self.stack.active()
        wait_until_redundant(peer(active))
        self.require_served_by(active)
        return active, peer(active)

    def switch_over(self) -> None:
        _, standby = self.roles()
        evacuate(self.stack.cluster, "db")
        self.require_served_by(standby)


@pytest.fixture
def database(shared):
    with shared.scene(Database) as database:
        yield database


def test_power_loss(database: Database) -> None:
    active, standby = database.roles()
    lose_power(active)
    database.require_served_by(standby)
    standby.wait_for(BANNED)

    rejoin(active)
    database.switch_over()


def test_a_stale_copy_is_not_promoted_after_a_refresh(database: Database) -> None:
    active, standby = database.roles()
    database.lab.cut_replication(active)
    active.wait_for(BANNED)
    database.require_served_by(active)

    active.run("crm node standby")
    database.stack.settle()
    wait_for_output(standby, "drbdadm cstate r0", "WFConnection")
    standby.run("crm resource refresh db-drbd")
    database.stack.settle()
    assert standby.run("drbdadm role r0") == "Secondary/Unknown"

    database.lab.restore_replication(active)
    active.run("crm node online")
    database.switch_over()


def test_a_split_brain_that_an_administrator_forces(database: Database) -> None:
    active, standby = database.roles()
    active.run("crm -w maintenance on")
    standby.run(WRITE_ASTRAY)
    database.require_served_by(active)

    standby.run("drbdadm adjust r0")
    active.wait_for("dmesg | grep 'Split-Brain detected'")
    active.run("crm maintenance off")
    active.wait_for("crm status | grep 'crm repair split-brain r0'")

    active.run("crm -y repair split-brain r0")
    database.switch_over()
    standby.run("mountpoint /srv/mysql; test ! -e /srv/mysql/astray")
