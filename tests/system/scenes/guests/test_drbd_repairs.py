#!/usr/bin/env python3
"""Takes MariaDB on DRBD through its setup, planned work and every repair, on one pair of guests. See ../guests/README.md."""

import argparse
import sys
from collections.abc import Callable

from guest_lab import GUEST_DEADLINE, GuestLab
from lab import Host, wait_until
from stacks import report, require, wait_until_redundant
from trials.clusters import LAYOUTS, Crm
from trials.stacks import Drbd

DISK = GuestLab.disk
WIZARD = f"script run mysql-drbd id=db drbd_resource=r0 disk={DISK} network={GuestLab.replication_network}.0/24 ip={Drbd.address}"
BLANK = f"dd if=/dev/zero of={DISK} bs=1M count=$(($(blockdev --getsize64 {DISK}) >> 20)) conv=fsync"
BANNED = "cibadmin -Q -o constraints | grep drbd-fence-by-handler"
SCORE = "crm_attribute --lifetime reboot --name master-db-drbd --query --quiet"
DEFINITION = Drbd.configuration_file


def says(node: Host, command: str, words: str, status: int = 0) -> None:
    result = node.attempt(command)
    report(f"{node}# {command}\n{result.output}".strip())
    require(f"the exit status, and whether it has printed '{words}'", (result.status, words in result.output), (status, True))


class Pair:
    def __init__(self, lab: GuestLab) -> None:
        self.lab = lab
        self.stack = Drbd(lab, lab.hosts)
        self.rows: list[str] = []

    def roles(self) -> tuple[Host, Host]:
        """Returns the active node and the other one, once the database is protected and has the expected rows."""
        self.stack.settle()
        active = wait_until("a node has the address", self.stack.holder, GUEST_DEADLINE)
        standby = next(host for host in self.lab.hosts if host is not active)
        wait_until_redundant(standby)
        require("the rows", active.run("mariadb -Ne 'select * from shop.t'").split(), self.rows)
        return active, standby

    def insert(self, node: Host, row: str, *, is_kept: bool = True) -> None:
        node.run("mariadb", f"insert into shop.t values ('{row}')")
        self.rows += [row] if is_kept else []

    def link(self, verb: str, node: Host) -> None:
        self.lab.script("ctl", verb, str(node.number), "2")

    def switch_over(self) -> None:
        active, standby = self.roles()
        active.run(f"crm resource move db-stack {standby} --wait")
        require("the active node", self.roles()[0], standby)

    def boot(self, node: Host) -> None:
        node.power_on()
        node.wait_for("crm cluster wait_for_startup", GUEST_DEADLINE)

    def fail_over(self) -> None:
        """The other node must take over with all rows."""
        active, standby = self.roles()
        self.insert(active, "before-power-loss")
        active.run("sync")
        active.crash(lasting=True)

        rows = standby.wait_for("mariadb -Ne 'select * from shop.t'", GUEST_DEADLINE)
        require("the rows after the failover", rows.split(), self.rows)
        self.boot(active)

    def stay_down(self, active: Host, stale: Host) -> None:
        """The active node loses its power, and the copy that lacks rows must not replace it."""
        stale.wait_for(f"drbdadm dstate r0 | grep ^Outdated && ! {SCORE} && crm status | grep protection-lost", GUEST_DEADLINE)
        active.run("sync")
        active.crash(lasting=True)

        stale.wait_for("crm status | grep data-outdated", GUEST_DEADLINE)
        stale.run(f"crm cluster wait {GUEST_DEADLINE}; drbdadm role r0 | grep ^Secondary")


def setup(pair: Pair) -> None:
    first, second = pair.lab.hosts
    pair.stack.relax_timeouts()
    says(first, f"crm script verify mysql-drbd drbd_resource=nosuch ip={Drbd.address}", "DRBD has no resource nosuch on node2")
    first.run("mariadb -e 'create database shop; create table shop.t (name text)'")
    pair.insert(first, "local")
    second.run(f"mkfs.ext4 -qF {DISK}")
    says(first, f"crm -F {WIZARD} from=node1", "has data (ext4)", 1)
    command = f"{WIZARD} from=node1 erase=true"
    says(first, f"crm {command}", "not done without a confirmation", 1)
    second.run(f"blkid -p {DISK} | grep ext4")
    pair.link("cut", second)
    says(first, f"crm -y {command}", "The firewalls must allow TCP", 1)
    pair.insert(first, "still-local")
    pair.link("join", second)
    says(second, f"crm -y {command}", "up and protected")
    says(first, f"crm -y {command}", "has this stack already")
    pair.roles()[0].run("! mariadb -e 'show databases' | grep lost")


def planned_work(pair: Pair) -> None:
    active, standby = pair.roles()
    active.run("drbdadm pause-sync r0")
    standby.run("drbdadm detach r0")
    pair.insert(active, "during-resync")
    standby.run("drbdadm attach r0")
    active.wait_for("crm status | grep 'catching up'")
    # A roll begins with the other node.
    says(standby, "crm cluster roll --timeout=10 -- true", "of waiting, the copy of r0", 1)
    active.run("systemctl stop --no-block crm")
    active.wait_for("journalctl -u crm | grep 'waiting for up to.*catching up'")
    pair.insert(active, "during-stop")
    active.run("drbdadm resume-sync r0; systemctl stop crm; systemctl start crm")
    require("the active node", pair.roles()[0], standby)


def new_disk(pair: Pair) -> None:
    active, standby = pair.roles()
    standby.run(f"drbdadm detach r0; {BLANK}")
    pair.insert(active, "one-disk")
    active.wait_for("crm status | grep 'crm repair rebuild r0'")
    says(active, f"crm -F repair rebuild r0 {active}", "may be the only good one", 1)
    says(active, "crm -y repair rebuild r0", f"on {standby} is up to date")
    pair.fail_over()


def differing_copies(pair: Pair) -> None:
    active, standby = pair.roles()
    active.run("drbdsetup show r0 | grep verify-alg || drbdadm net-options --verify-alg=crc32c r0")
    standby.run(f"dd if=/dev/urandom of={DISK} bs=4k seek=20000 count=16 oflag=direct")
    active.run("drbdadm verify r0")
    active.wait_for("grep cs:Connected /proc/drbd && crm status | grep copies-differ", GUEST_DEADLINE)
    says(active, "crm status", "differs from the primary's")
    says(active, "crm metrics | grep ^crm_drbd", "crm_drbd_out_of_sync_bytes")
    standby.wait_for(f"{SCORE} | grep -x 10")

    active.run("drbdadm pause-sync r0")
    says(active, "crm -y repair rebuild r0", "drbdadm resume-sync r0", 1)
    active.run("drbdadm resume-sync r0")
    pair.fail_over()


def new_volume(pair: Pair) -> None:
    active, standby = pair.roles()
    server = active.run("pidof mariadbd")
    volumes = r"volume 0 { device minor 0; \1 meta-disk internal; } volume 1 { device minor 1; disk /dev/loop7; meta-disk internal; }"
    for node in (active, standby):
        node.run(f"cp {DEFINITION} /root; modprobe loop; truncate -s 8M /run/volume; losetup /dev/loop7 /run/volume")
        node.run(f"sed -Ei '/^ *device /d; s|(disk \"[^;]*;)|{volumes}|' {DEFINITION}; drbdadm create-md --force r0/1; drbdadm adjust r0")

    active.wait_for("crm status | grep 'clear-bitmap r0/1'")
    standby.wait_for(f"! {SCORE}")
    active.run("drbdadm new-current-uuid --clear-bitmap r0/1")
    pair.roles()
    require("the server's process", active.run("pidof mariadbd"), server)

    active.run("crm --wait resource stop db-drbd-clone")
    for node in (active, standby):
        node.run(f"mv /root/r0.res {DEFINITION}; losetup -d /dev/loop7")
    active.run("crm --wait resource start db-drbd-clone")


def changed_port(pair: Pair) -> None:
    active, standby = pair.roles()
    standby.run(f"sed -i s/:7789/:7790/ {DEFINITION}")
    active.wait_for("! crm cluster health && crm status | grep definition-differs")

    standby.run(f"sed -i s/:7790/:7789/ {DEFINITION}")
    active.wait_for("! crm status | grep -e definition-differs -e r0.res")


def without_handlers(pair: Pair) -> None:
    active, standby = pair.roles()
    active.run("drbdsetup disk-options 0 --fencing=dont-care")
    pair.link("cut", standby)
    pair.insert(active, "no-handler")
    active.run(f"! {BANNED}")

    pair.stay_down(active, standby)
    pair.link("join", standby)
    pair.boot(active)


def late_answer(pair: Pair) -> None:
    """The copy that is to be erased becomes the only one while the question is open."""
    active, standby = pair.roles()
    answer = "until grep -qs Continue /run/terminal; do sleep 1; done; drbdadm detach r0; echo y"
    says(active, f"({answer}) | script -qefc 'crm repair rebuild r0 {standby}' /run/terminal", "the state has changed", 1)
    active.run("drbdadm attach r0")


def new_node(pair: Pair) -> None:
    active, standby = pair.roles()
    standby.run(f"crm cluster stop; rm /etc/drbd.d/r0.res; rmdir /srv/mysql || true; {BLANK}; systemctl enable --now mariadb; crm cluster start")
    active.wait_for(f"crm status | grep 'crm repair rebuild r0 {standby}'", GUEST_DEADLINE)
    standby.run("echo 'global { usage-count no; }' > /etc/drbd.d/global_common.conf")
    other_name = standby.run(f"realpath {DISK}").strip()
    says(active, f"crm -y repair rebuild db {standby} disk={other_name}", f"on {standby} is up to date")
    standby.run("grep 'ping-timeout 100' /etc/drbd.d/global_common.conf")
    pair.switch_over()


def hung_secondary(pair: Pair) -> None:
    """DRBD misses the peer before the ring does, so its handler runs before the fencing."""
    active, standby = pair.roles()
    pair.lab.script("ctl", "pause", str(standby.number))
    active.wait_for("crm status | grep io-suspended")
    active.run("! crm status | grep 'db-stack.*up, protected'")
    pair.insert(active, "alone")
    active.run("! dmesg | grep 'helper broken'")
    standby.wait_for("crm cluster wait_for_startup", GUEST_DEADLINE)


def interrupt_accept(node: Host) -> None:
    """Kills the command during its maintenance. The task waits for a lock until then, and is killed too."""
    node.run("systemd-run --unit=task-lock flock /run/crm/task.lock sleep infinity")
    node.wait_for("! flock --nonblock /run/crm/task.lock true")
    node.run("systemd-run --unit=accept crm -y repair accept r0")
    task = node.wait_for("journalctl -u accept | grep 'INFO.*mark the copy' > /dev/null && pgrep -f 'host-tas[k]'")

    node.run(f"systemctl kill --signal=KILL accept; kill {task}; systemctl stop task-lock")
    node.run("crm configure show db-drbd-clone | grep maintenance")


def lose_newer_copy(pair: Pair, *, returns: bool) -> tuple[Host, Host]:
    """Ends in a split brain, and returns the former primary and the survivor."""
    active, standby = pair.roles()
    pair.link("cut", standby)
    pair.insert(active, "unreplicated", is_kept=returns)
    standby.wait_for(f"{BANNED} && crm status | grep 'Outdated, disconnected since'")
    standby.run("crm configure history | grep drbd-fence-by-handler")
    says(standby, "crm -F repair accept r0", "no loss has to be accepted", 1)
    active.crash(lasting=True)
    standby.wait_for(f"crm status | grep 'crm repair accept r0 {standby}'", GUEST_DEADLINE)
    says(standby, "crm why db", "crm repair accept r0")
    says(standby, "crm repair accept r0", "is LOST", 1)
    if returns:
        interrupt_accept(standby)
    says(standby, "crm -y repair accept r0", "is accepted")
    standby.run(f"crm configure show drbd-fence-by-handler-r0-db-drbd-clone | grep 'ne {standby}'")
    pair.insert(standby, "accepted", is_kept=not returns)
    pair.link("join", standby)
    active.power_on()
    standby.wait_for("crm status | grep 'crm repair split-brain r0'", GUEST_DEADLINE)
    pair.stack.settle()
    return active, standby


def survivor_wins(pair: Pair) -> None:
    former, survivor = lose_newer_copy(pair, returns=False)
    pair.stay_down(survivor, former)
    pair.boot(survivor)
    survivor.wait_for("mariadb-admin ping", GUEST_DEADLINE)

    says(former, "crm -y repair split-brain r0", f"What {former} has written")
    pair.fail_over()


def former_primary_wins(pair: Pair) -> None:
    former, survivor = lose_newer_copy(pair, returns=True)
    says(former, f"crm -y repair split-brain r0 {survivor}", "SERVES THE CLIENTS")
    pair.fail_over()


def lost_definition(pair: Pair) -> None:
    active, standby = pair.roles()
    active.run("mv /etc/drbd.d/r0.res /root")
    standby.wait_for("! crm cluster health && crm status | grep no-definition")

    standby.run("sync")
    standby.crash(lasting=True)
    pair.insert(active, "no-definition")
    active.run(BANNED)

    active.run("mv /root/r0.res /etc/drbd.d")
    pair.boot(standby)


def linbit_agent(pair: Pair) -> None:
    """With monitors once an hour, only the events can tell the cluster."""
    edit = "s/ocf:crm:drbd/ocf:linbit:drbd/; /role=/s/interval=\\([23]0\\)s/interval=36\\1s/g"
    node = pair.roles()[0]
    node.run("crm --wait resource stop db-drbd-clone")
    node.run(f"crm -F configure filter \"sed '{edit}'\" db-drbd; crm configure show db-drbd | grep 3630s")
    node.run("crm --wait resource start db-drbd-clone")
    active, standby = pair.roles()
    standby.run("drbdadm detach r0")
    active.wait_for("crm status | grep disk-failed")
    standby.wait_for(f"{SCORE} | grep -x 10")
    says(active, "crm -y repair rebuild r0", f"on {standby} is up to date")


SCENES: list[Callable[[Pair], None]] = [
    lost_definition,
    changed_port,
    hung_secondary,
    without_handlers,
    planned_work,
    new_disk,
    differing_copies,
    new_volume,
    late_answer,
    new_node,
    survivor_wins,
    former_primary_wins,
    linbit_agent,
]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=[scene.__name__ for scene in SCENES], help="the scenes that follow the setup")
    only = parser.parse_args().only
    with GuestLab(2) as lab:
        try:
            Crm(lab, LAYOUTS["pair"]).form()
            pair = Pair(lab)
            for scene in [setup, *(scene for scene in SCENES if not only or scene.__name__ in only)]:
                scene(pair)
                pair.roles()
                report(f"{scene.__name__} has passed")
        except AssertionError:
            print(lab.diagnostics(150), file=sys.stderr)
            raise
    return 0


if __name__ == "__main__":
    sys.exit(main())
