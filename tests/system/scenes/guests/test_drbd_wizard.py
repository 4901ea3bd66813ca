#!/usr/bin/env python3
"""Runs the wizard mysql-drbd on nodes and disks that have data, on one pair of guests. See ../guests/README.md."""

import argparse
import sys

from guest_lab import GUEST_DEADLINE, GuestLab
from lab import Host, wait_until
from stacks import report, require
from trials.clusters import LAYOUTS, Crm
from trials.stacks import Drbd

DISK = GuestLab.disk
WIZARD = f"crm -y script run mysql-drbd id=db drbd_resource=r0 disk={DISK} network={GuestLab.replication_network}.0/24 ip={Drbd.address}"
SETTINGS = "/etc/mysql/mariadb.conf.d/99-test.cnf"
BINARY_LOG = "log_bin = /var/log/mysql/mysql-bin.log"


class Pair:
    def __init__(self, lab: GuestLab) -> None:
        self.first, self.second = lab.hosts
        self.stack = Drbd(lab, lab.hosts)

    def wizard(self, values: str, words: str, status: int = 0) -> None:
        result = self.first.attempt(f"{WIZARD} {values}")
        report(f"the wizard with '{values}':\n{result.output}".strip())
        require(f"the exit status, and whether it has printed '{words}'", (result.status, words in result.output), (status, True))

    def active(self) -> Host:
        return wait_until("a node has the address", self.stack.holder, GUEST_DEADLINE)

    def configure(self, prompt: str, line: str = "") -> None:
        self.stack.run(prompt, f"printf '%s\\n' '[mysqld]' '{BINARY_LOG}' '{line}' > {SETTINGS}")

    def require_rows(self, *rows: str) -> None:
        require("the rows", self.active().run("mariadb -Ne 'select * from shop.t'").split(), list(rows))

    def remove(self) -> None:
        self.stack.follow("Remove the stack")
        require("the node with the address", self.stack.holder(), None)
        require("what is left", self.first.attempt("crm configure show | grep -w db").stdout, "")
        require("DRBD's devices", self.stack.run("both", "sed -n /cs:/p /proc/drbd").strip(), "")


def first_setup(pair: Pair) -> None:
    pair.stack.relax_timeouts()
    pair.stack.run("both", "install -d -o mysql /var/log/mysql")
    pair.configure("both", "innodb_log_group_home_dir = /var/lib/mysql")
    pair.first.run("systemctl restart mariadb")
    pair.first.run("mariadb", "create database shop; create table shop.t (name text); insert into shop.t values ('local')")
    pair.second.run(f"dd if=/dev/urandom of={DISK} bs=1M seek=110 count=8 conv=fsync")

    pair.wizard("from=node1 erase=true", "innodb_log_group_home_dir=/var/lib/mysql is outside the volume", 1)
    position = pair.first.run("mariadb -Ne 'select @@gtid_binlog_pos'")

    pair.configure("both")
    pair.wizard("from=node1 erase=true", "start the first synchronization")
    active = pair.active()
    require("the GTID position", active.run("mariadb -Ne 'select @@gtid_binlog_pos'"), position)
    active.run("mariadb -e 'show binlog events' | grep 'create database shop'")
    active.run("drbdadm verify r0")
    active.wait_for("dmesg | grep -E 'Online verify +done'")
    active.run("grep -w oos:0 /proc/drbd")
    active.run("mariadb", "insert into shop.t values ('clustered')")


def existing_stack(pair: Pair) -> None:
    pair.wizard("from=node1 erase=true", "has this stack already")
    pair.wizard("directory=/srv/other", 'db-fs has directory="/srv/mysql"', 1)
    pair.wizard("drbd_port=7800", "with other values", 1)


def later_option(pair: Pair) -> None:
    active = pair.active()
    process = active.run("pidof mariadbd")

    pair.configure(active.name, "relay_log = /var/log/mysql/relay")
    report(active.wait_for("crm cluster health 2>&1 | grep relay_log=/var/log/mysql/relay"))
    report(active.wait_for("crm status | grep 'not protected.*db-stack'"))

    pair.configure(active.name)
    active.wait_for("crm cluster health")
    require("the server's process", active.run("pidof mariadbd"), process)


def repeated_setup(pair: Pair) -> None:
    pair.remove()
    # As a reinstallation of the package does.
    pair.first.run("touch /var/lib/mysql/debian-10.11.flag")
    pair.stack.run("both", "sed -i 's/protocol C;/& max-buffers 4000;/' /etc/drbd.d/r0.res")

    pair.wizard("from=node1 erase=true", "The database on the volume (shop) is kept")
    pair.require_rows("local", "clustered")
    pair.stack.run("both", "grep max-buffers /etc/drbd.d/r0.res")


def surviving_disks(pair: Pair) -> None:
    pair.remove()
    pair.stack.run("both", "rm /etc/drbd.d/r0.res")

    pair.wizard("", "with a database: shop); add data=keep", 1)
    pair.wizard("data=keep", "up and protected")
    pair.require_rows("local", "clustered")


def one_surviving_disk(pair: Pair) -> None:
    pair.remove()
    pair.stack.run("both", "rm /etc/drbd.d/r0.res")
    pair.first.run(f"dd if=/dev/zero of={DISK} bs=1M count=$(($(blockdev --getsize64 {DISK}) >> 20)) conv=fsync")

    pair.wizard("data=keep", "of node1 is overwritten with the copy of node2")
    pair.require_rows("local", "clustered")


def replacement(pair: Pair) -> None:
    pair.remove()
    # An interrupted wizard leaves DRBD attached.
    pair.stack.run("both", "drbdadm up r0")

    pair.wizard("from=none data=replace", "(shop) is REPLACED")
    active = pair.active()
    require("the old schema", active.run("mariadb -N", "show databases like 'shop'").strip(), "")
    active.run("ls /srv/mysql/data.before-*/shop/t.ibd /srv/mysql/data/mysql-bin.index")


SCENES = (first_setup, existing_stack, later_option, repeated_setup, surviving_disks, one_surviving_disk, replacement)


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    with GuestLab(2) as lab:
        try:
            Crm(lab, LAYOUTS["pair"]).form()
            pair = Pair(lab)
            for scene in SCENES:
                scene(pair)
                report(f"{scene.__name__} has passed")
            require("requests to the power switch", lab.power_log(), [])
        except AssertionError:
            print(lab.diagnostics(), file=sys.stderr)
            raise


if __name__ == "__main__":
    main()
