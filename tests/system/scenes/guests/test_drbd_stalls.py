"""Disks below DRBD that stop answering without an error, while a client writes."""

import time

from lab import GUEST_DEADLINE, GuestLab, Host
from services.drbd_shop import DISK, SELECT, WIZARD, Shop
from services.steps import expect

VOLUME = "/dev/mapper/data"
MAP = f'modprobe dm-mod; dmsetup create data --table "0 $(blockdev --getsz {DISK}) linear {DISK} 0"; dmsetup mknodes'
SUSPEND = "dmsetup suspend --nolockfs --noflush data"
RESUME = "dmsetup resume --noudevsync data"
WRITE = "(while mariadb -e 'insert into shop.filler values (1)'; do sleep 0.1; done) < /dev/null > /dev/null 2>&1 &"


def wait_for_status(node: Host, pattern: str) -> None:
    node.wait_for(f"crm status | grep -E '{pattern}'", GUEST_DEADLINE)


def stall_secondary(shop: Shop) -> None:
    active, standby = shop.roles()
    standby.run(SUSPEND)
    wait_for_status(active, f"db-drbd.* on {standby}: the disk of r0 .*volume-stalled")
    wait_for_status(active, f"the disk of {standby} has stalled")
    shop.insert(active, "without-secondary")

    standby.run(RESUME)
    assert shop.roles()[0] == active


def stall_both(shop: Shop) -> None:
    active, standby = shop.roles()
    standby.run(SUSPEND)
    active.run(SUSPEND)
    # The last step of this fault: DRBD gives up on the peer.
    wait_for_status(standby, f"db-drbd.* on {active}: .*peer-unreachable")
    wait_for_status(standby, f"db on {active}: .* for 30 s .writes-stalled")

    standby.run(RESUME)
    active.run(RESUME)
    assert shop.roles()[0] == active


def stall_primary(shop: Shop) -> None:
    active, standby = shop.roles()
    shop.insert(active, "before-stall")
    active.run(SUSPEND)
    stalled = time.monotonic()

    standby.wait_for(SELECT, GUEST_DEADLINE)
    print(f"The database answered on {standby} after {time.monotonic() - stalled:.1f} s.")
    shop.require_rows(standby)
    standby.run("journalctl -u crm | grep 'the stop cannot end'")
    assert f"off {active}" in shop.lab.power_log()[0]


def test_only_a_stall_of_the_primary_alone_moves_the_database(guests: GuestLab) -> None:
    shop = Shop(guests)
    first = guests.hosts[0]
    shop.stack.run("both", MAP)
    shop.create_table(first)
    expect(first, f"crm -y {WIZARD.replace(DISK, VOLUME)} from=node1", "up and protected")

    active = shop.roles()[0]
    active.run("mariadb -e 'create table shop.filler (n int)'")
    active.run(WRITE)

    stall_secondary(shop)
    stall_both(shop)
    assert guests.power_log() == []
    stall_primary(shop)
