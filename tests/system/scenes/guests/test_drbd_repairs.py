"""Every 'crm repair' of MariaDB on DRBD. The repaired copy must then take over with all rows, and end up protected."""

import pytest
from lab import GUEST_DEADLINE, GuestLab, Host
from services.drbd_shop import BLANK, DISK, WIZARD, Shop
from services.stacks import BANNED, SCORE
from services.steps import expect


def set_up(lab: GuestLab) -> Shop:
    shop = Shop(lab)
    shop.create_table(lab.hosts[0])
    expect(lab.hosts[0], f"crm -y {WIZARD} from=node1", "up and protected")
    return shop


@pytest.fixture
def shop(shared):
    with shared.scene(set_up, check=Shop.roles) as shop:
        yield shop


def test_new_node(shop: Shop) -> None:
    active, standby = shop.roles()
    standby.run(f"crm cluster stop; rm /etc/drbd.d/r0.res; rmdir /srv/mysql || true; {BLANK}; systemctl enable --now mariadb; crm cluster start")
    active.wait_for(f"crm status | grep 'crm repair rebuild r0 {standby}'", GUEST_DEADLINE)
    standby.run("echo 'global { usage-count no; }' > /etc/drbd.d/global_common.conf")
    other_name = standby.run(f"realpath {DISK}")
    expect(active, f"crm -y repair rebuild db {standby} disk={other_name}", f"on {standby} is up to date")
    standby.run("grep 'ping-timeout 100' /etc/drbd.d/global_common.conf")
    shop.switch_over()


def test_new_disk(shop: Shop) -> None:
    active, standby = shop.roles()
    standby.run(f"drbdadm detach r0; {BLANK}")
    shop.insert(active, "one-disk")
    active.wait_for("crm status | grep 'crm repair rebuild r0'")
    expect(active, f"crm -F repair rebuild r0 {active}", "may be the only good one", 1)
    expect(active, "crm -y repair rebuild r0", f"on {standby} is up to date")
    shop.fail_over()


def test_differing_copies(shop: Shop) -> None:
    active, standby = shop.roles()
    active.run("drbdsetup show r0 | grep verify-alg || drbdadm net-options --verify-alg=crc32c r0")
    standby.run(f"dd if=/dev/urandom of={DISK} bs=4k seek=20000 count=16 oflag=direct")
    active.run("drbdadm verify r0")
    active.wait_for("grep cs:Connected /proc/drbd && crm status | grep copies-differ", GUEST_DEADLINE)
    expect(active, "crm status", "differs from the primary's")
    expect(active, "crm metrics | grep ^crm_drbd", "crm_drbd_out_of_sync_bytes")
    standby.wait_for(f"{SCORE} | grep -x 10")

    active.run("drbdadm pause-sync r0")
    expect(active, "crm -y repair rebuild r0", "drbdadm resume-sync r0", 1)
    active.run("drbdadm resume-sync r0")
    shop.fail_over()


def test_late_answer(shop: Shop) -> None:
    """The copy that is to be erased becomes the only one while the question is open."""
    active, standby = shop.roles()
    answer = "until grep -qs Continue /run/terminal; do sleep 1; done; drbdadm detach r0; echo y"
    expect(active, f"({answer}) | script -qefc 'crm repair rebuild r0 {standby}' /run/terminal", "the state has changed", 1)
    active.run("drbdadm attach r0")


def interrupt_accept(node: Host) -> None:
    """Kills the command during its maintenance. The task waits for a lock until then, and is killed too."""
    node.run("systemd-run --unit=task-lock flock /run/crm/task.lock sleep infinity")
    node.wait_for("! flock --nonblock /run/crm/task.lock true")
    node.run("systemd-run --unit=accept crm -y repair accept r0")
    task = node.wait_for("journalctl -u accept | grep 'INFO.*mark the copy' > /dev/null && pgrep -f 'host-tas[k]'")

    node.run(f"systemctl kill --signal=KILL accept; kill {task}; systemctl stop task-lock")
    node.run("crm configure show db-drbd-clone | grep maintenance")


def lose_newer_copy(shop: Shop, *, returns: bool) -> tuple[Host, Host]:
    """Ends in a split brain, and returns the former primary and the survivor."""
    active, standby = shop.roles()
    shop.lab.cut_replication(standby)
    shop.insert(active, "unreplicated", is_kept=returns)
    standby.wait_for(f"{BANNED} && crm status | grep 'outdated, disconnected since'")
    standby.run("crm configure history | grep drbd-fence-by-handler")
    expect(standby, "crm -F repair accept r0", "no loss has to be accepted", 1)

    active.crash(lasting=True)
    standby.wait_for(f"crm status | grep 'crm repair accept r0 {standby}'", GUEST_DEADLINE)
    expect(standby, "crm why db", "crm repair accept r0")
    expect(standby, "crm repair accept r0", "is LOST", 1)

    if returns:
        # DRBD itself then refuses the promotion, so the repair has to force it.
        standby.run("drbdadm outdate r0")
        interrupt_accept(standby)
    expect(standby, "crm -y repair accept r0", "is accepted")
    standby.run(f"crm configure show drbd-fence-by-handler-r0-db-drbd-clone | grep 'ne {standby}'")
    shop.insert(standby, "accepted", is_kept=not returns)

    shop.lab.restore_replication(standby)
    active.power_on()
    standby.wait_for("crm status | grep 'crm repair split-brain r0'", GUEST_DEADLINE)
    shop.stack.settle()
    return active, standby


def test_survivor_wins(shop: Shop) -> None:
    former, survivor = lose_newer_copy(shop, returns=False)
    shop.stay_down(survivor, former)
    shop.boot(survivor)
    survivor.wait_for("mariadb-admin ping", GUEST_DEADLINE)

    expect(former, "crm -y repair split-brain r0", f"What {former} has written")
    shop.fail_over()


def test_former_primary_wins(shop: Shop) -> None:
    former, survivor = lose_newer_copy(shop, returns=True)
    expect(former, f"crm -y repair split-brain r0 {survivor}", "SERVES THE CLIENTS")
    shop.fail_over()
