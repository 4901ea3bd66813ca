"""The wizard mysql-drbd on nodes and disks that have data. No node may be fenced."""

import pytest
from lab import GuestLab
from services.drbd_shop import BLANK, DISK, WIZARD, Shop
from services.steps import expect

SETTINGS = "/etc/mysql/mariadb.conf.d/99-test.cnf"
BINARY_LOG = "log_bin = /var/log/mysql/mysql-bin.log"


def wizard(shop: Shop, values: str, words: str, status: int = 0) -> None:
    expect(shop.lab.hosts[0], f"crm -y {WIZARD} {values}", words, status)


def configure(shop: Shop, prompt: str, line: str = "") -> None:
    shop.stack.run(prompt, f"printf '%s\\n' '[mysqld]' '{BINARY_LOG}' '{line}' > {SETTINGS}")


def remove(shop: Shop) -> None:
    shop.stack.follow("Remove the stack")
    assert shop.stack.holder() is None
    shop.stack.run("node1", "! crm configure show | grep -w db")
    assert shop.stack.run("both", "sed -n /cs:/p /proc/drbd").strip() == ""


def set_up(lab: GuestLab) -> Shop:
    """Moves a database in with its binary log, onto disks that differ."""
    shop = Shop(lab)
    first, second = lab.hosts
    shop.stack.run("both", "install -d -o mysql /var/log/mysql")
    configure(shop, "both", "innodb_log_group_home_dir = /var/lib/mysql")
    first.run("systemctl restart mariadb")
    shop.create_table(first)
    second.run(f"dd if=/dev/urandom of={DISK} bs=1M seek=110 count=8 conv=fsync")

    wizard(shop, "from=node1 erase=true", "innodb_log_group_home_dir=/var/lib/mysql is outside the volume", 1)
    position = first.run("mariadb -Ne 'select @@gtid_binlog_pos'")

    configure(shop, "both")
    wizard(shop, "from=node1 erase=true", "start the first synchronization")
    active = shop.stack.active()
    assert active.run("mariadb -Ne 'select @@gtid_binlog_pos'") == position
    active.run("mariadb -e 'show binlog events' | grep 'create database shop'")

    active.run("drbdadm verify r0")
    active.wait_for("dmesg | grep -E 'Online verify +done'")
    active.run("grep -w oos:0 /proc/drbd")
    shop.insert(active, "clustered")
    return shop


def require_no_fencing(shop: Shop) -> None:
    assert shop.lab.power_log() == []


@pytest.fixture
def shop(shared):
    with shared.scene(set_up, check=require_no_fencing) as shop:
        yield shop


def test_existing_stack(shop: Shop) -> None:
    wizard(shop, "from=node1 erase=true", "has this stack already")
    wizard(shop, "directory=/srv/other", 'db-fs has directory="/srv/mysql"', 1)
    wizard(shop, "drbd_port=7800", "with other values", 1)


def test_later_option(shop: Shop) -> None:
    active = shop.stack.active()
    process = active.run("pidof mariadbd")

    configure(shop, active.name, "relay_log = /var/log/mysql/relay")
    active.wait_for("crm cluster health 2>&1 | grep relay_log=/var/log/mysql/relay")
    active.wait_for("crm status | grep 'not protected.*db-stack'")

    configure(shop, active.name)
    active.wait_for("crm cluster health")
    assert active.run("pidof mariadbd") == process


def test_repeated_setup(shop: Shop) -> None:
    remove(shop)
    # As a reinstallation of the package does.
    shop.stack.run("node1", "touch /var/lib/mysql/debian-10.11.flag")
    shop.stack.run("both", "sed -i 's/protocol C;/& max-buffers 4000;/' /etc/drbd.d/r0.res")

    wizard(shop, "from=node1 erase=true", "The database on the volume (shop) is kept")
    shop.require_rows(shop.stack.active())
    shop.stack.run("both", "grep max-buffers /etc/drbd.d/r0.res")


def test_surviving_disks(shop: Shop) -> None:
    remove(shop)
    shop.stack.run("both", "rm /etc/drbd.d/r0.res")

    wizard(shop, "", "with a database: shop); add data=keep", 1)
    wizard(shop, "data=keep", "up and protected")
    shop.require_rows(shop.stack.active())


def test_one_surviving_disk(shop: Shop) -> None:
    remove(shop)
    shop.stack.run("both", "rm /etc/drbd.d/r0.res")
    shop.stack.run("node1", BLANK)

    wizard(shop, "data=keep", "of node1 is overwritten with the copy of node2")
    shop.require_rows(shop.stack.active())


def test_replacement(shop: Shop) -> None:
    """It comes last, because the others need the table."""
    remove(shop)
    # An interrupted wizard leaves DRBD attached.
    shop.stack.run("both", "drbdadm up r0")

    wizard(shop, "from=none data=replace", "(shop) is REPLACED")
    active = shop.stack.active()
    assert active.run("mariadb -N", "show databases like 'shop'") == ""
    active.run("ls /srv/mysql/data.before-*/shop/t.ibd /srv/mysql/data/mysql-bin.index")
