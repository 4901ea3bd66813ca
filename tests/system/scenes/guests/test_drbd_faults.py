"""Faults and planned work on MariaDB on DRBD. Each scene must end with a protected database that has all rows."""

import pytest
from lab import GUEST_DEADLINE, GuestLab
from lab.guide import commands
from services.drbd_shop import DISK, WIZARD, Shop
from services.stacks import BANNED, SCORE, Drbd
from services.steps import expect

DEFINITION = Drbd.configuration_file


def set_up(lab: GuestLab) -> Shop:
    """The wizard moves a database in, after refusals and a failed attempt."""
    shop = Shop(lab)
    first, second = lab.hosts
    expect(first, f"crm script verify mysql-drbd drbd_resource=nosuch ip={Drbd.address}", "DRBD has no resource nosuch on node2")

    shop.create_table(first)
    second.run(f"mkfs.ext4 -qF {DISK}")
    expect(first, f"crm -F {WIZARD} from=node1", "has data (ext4)", 1)
    command = f"{WIZARD} from=node1 erase=true"
    expect(first, f"crm {command}", "not done without a confirmation", 1)
    second.run(f"blkid -p {DISK} | grep ext4")

    lab.cut_replication(second)
    expect(first, f"crm -y {command}", "The firewalls must allow TCP", 1)
    shop.insert(first, "still-local")

    lab.restore_replication(second)
    expect(second, f"crm -y {command}", "up and protected")
    expect(first, f"crm -y {command}", "has this stack already")
    shop.roles()[0].run("! mariadb -e 'show databases' | grep lost")
    return shop


@pytest.fixture
def shop(shared):
    with shared.scene(set_up, check=Shop.roles) as shop:
        yield shop


def test_monitor_account(shop: Shop) -> None:
    active, _ = shop.roles()
    active.run("crm configure show db | grep test_user=crm_monitor")
    password = active.run("crm resource secret db show test_passwd")
    grants = active.run(f"mariadb -u crm_monitor -p{password} -Ne 'show grants'")
    assert grants.startswith("GRANT PROCESS ON *.* TO")
    assert password not in active.run("cibadmin -Q; journalctl")


def test_standby_with_a_shell_in_the_volume(shop: Shop) -> None:
    """The shell is hung up instead of being waited for, and the promotion needs no fence handler."""
    active, standby = shop.roles()
    active.write("/run/shell", "cd /srv/mysql/data; trap '' TERM; trap 'touch /run/hung-up; exit' HUP; touch /run/opened; read line")
    active.run("(sleep infinity | script -qc 'exec bash /run/shell' /dev/null) < /dev/null > /dev/null 2>&1 &")
    active.wait_for("test -e /run/opened")
    standby.run("dmesg --clear")

    active.run("crm -w node standby; test -e /run/hung-up")
    standby.run("! dmesg | grep fence-peer")
    active.run("crm node online")
    assert shop.roles()[0] == standby


def test_volume_fills_up(shop: Shop) -> None:
    active, _ = shop.roles()
    active.run("fallocate -l $(($(df --output=avail /srv/mysql | tail -n 1) - 5000))K /srv/mysql/ballast")
    active.wait_for("! crm cluster health && crm status | grep disk-low")
    active.run("rm /srv/mysql/ballast")


def test_damaged_file_system(shop: Shop) -> None:
    active, _ = shop.roles()
    active.run("echo test > /sys/fs/ext4/drbd0/trigger_fs_error")
    active.wait_for("crm status | grep 'db-fs.*read-only'")
    active.wait_for("crm --json cluster health | grep fsck-needed", GUEST_DEADLINE)

    shop.stack.settle()
    active = shop.stack.active()
    for command in commands(Drbd.page, "Check the file system", {}):
        active.run(command.text)
    active.run("crm resource cleanup")


def test_lost_link_needs_no_script(shop: Shop) -> None:
    active, standby = shop.roles()
    shop.lab.cut_replication(standby)
    shop.insert(active, "without-link")

    active.run("crm history log | grep 'crm drbd-ban-peer'; dmesg | grep 'fence-peer helper returned 7'")
    standby.run(BANNED)
    shop.lab.restore_replication(standby)


def test_lost_definition(shop: Shop) -> None:
    active, standby = shop.roles()
    active.run("mv /etc/drbd.d/r0.res /root")
    standby.wait_for("! crm cluster health && crm status | grep no-definition")

    standby.run("sync")
    standby.crash(lasting=True)
    shop.insert(active, "no-definition")
    active.run(BANNED)

    active.run("mv /root/r0.res /etc/drbd.d")
    shop.boot(standby)


def test_changed_port(shop: Shop) -> None:
    active, standby = shop.roles()
    standby.run(f"sed -i s/:7789/:7790/ {DEFINITION}")
    active.wait_for("! crm cluster health && crm status | grep definition-differs")

    standby.run(f"sed -i s/:7790/:7789/ {DEFINITION}")
    active.wait_for("! crm status | grep -e definition-differs -e r0.res")


def test_hung_secondary(shop: Shop) -> None:
    """DRBD misses the peer before the ring does, so its handler runs before the fencing."""
    active, standby = shop.roles()
    # Without its resource file, an earlier scene's handler has failed.
    active.run("dmesg --clear")
    standby.pause()
    active.wait_for("crm status | grep io-suspended")
    active.run("! crm status | grep -E 'up, (protected|fencing untested):.*db-stack'")
    shop.insert(active, "alone")
    active.run("! dmesg | grep 'helper broken'")
    standby.wait_for("crm cluster wait_for_startup", GUEST_DEADLINE)


def test_without_handlers(shop: Shop) -> None:
    active, standby = shop.roles()
    active.run("drbdsetup disk-options 0 --fencing=dont-care")
    active.wait_for("crm status | grep 'neither fencing nor quorum'")
    shop.lab.cut_replication(standby)
    shop.insert(active, "no-handler")
    active.wait_for(f"{BANNED}.crmd")

    shop.stay_down(active, standby)
    shop.lab.restore_replication(standby)
    shop.boot(active)


def test_planned_work(shop: Shop) -> None:
    active, standby = shop.roles()
    active.run("drbdadm pause-sync r0")
    standby.run("drbdadm detach r0")
    shop.insert(active, "during-resync")
    standby.run("drbdadm attach r0")
    active.wait_for("crm status | grep 'catching up'")
    # A roll begins with the other node.
    expect(standby, "crm cluster roll --timeout=10 -- true", "of waiting, the copy of r0", 1)
    active.run("systemctl stop --no-block crm")
    active.wait_for("journalctl -u crm | grep 'waiting for up to.*catching up'")
    shop.insert(active, "during-stop")
    active.run("drbdadm resume-sync r0; systemctl stop crm; systemctl start crm")
    assert shop.roles()[0] == standby


def test_new_volume(shop: Shop) -> None:
    active, standby = shop.roles()
    server = active.run("pidof mariadbd")
    volumes = r"volume 0 { device minor 0; \1 meta-disk internal; } volume 1 { device minor 1; disk /dev/loop7; meta-disk internal; }"
    for node in (active, standby):
        node.run(f"cp {DEFINITION} /root; modprobe loop; truncate -s 8M /run/volume; losetup /dev/loop7 /run/volume")
        node.run(f"sed -Ei '/^ *device /d; s|(disk \"[^;]*;)|{volumes}|' {DEFINITION}; drbdadm create-md --force r0/1; drbdadm adjust r0")

    active.wait_for("crm status | grep 'clear-bitmap r0/1'")
    standby.wait_for(f"! {SCORE}")
    active.run("drbdadm new-current-uuid --clear-bitmap r0/1")
    shop.roles()
    assert active.run("pidof mariadbd") == server

    active.run("crm --wait resource stop db-drbd-clone")
    for node in (active, standby):
        node.run(f"mv /root/r0.res {DEFINITION}; losetup -d /dev/loop7")
    active.run("crm --wait resource start db-drbd-clone")


def test_linbit_agent(shop: Shop) -> None:
    """With monitors once an hour, only the events can tell the cluster. It comes last, because the agent stays."""
    edit = "s/ocf:crm:drbd/ocf:linbit:drbd/; /role=/s/interval=\\([23]0\\)s/interval=36\\1s/g"
    node = shop.roles()[0]
    node.run("crm --wait resource stop db-drbd-clone")
    node.run(f"crm -F configure filter \"sed '{edit}'\" db-drbd; crm configure show db-drbd | grep 3630s")
    node.run("crm --wait resource start db-drbd-clone")
    active, standby = shop.roles()
    standby.run("drbdadm detach r0")
    active.wait_for("crm status | grep disk-failed")
    standby.wait_for(f"{SCORE} | grep -x 10")
    expect(active, "crm -y repair rebuild r0", f"on {standby} is up to date")
