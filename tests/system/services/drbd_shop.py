"""A table on DRBD whose rows mark the steps of a scene, which can thus tell which copy has survived a repair."""

from lab import GUEST_DEADLINE, LAYOUTS, Crm, GuestLab, Host

from .stacks import BANNED, Drbd, wait_until_redundant
from .steps import peer

DISK = GuestLab.disk
WIZARD = f"script run mysql-drbd id=db drbd_resource=r0 disk={DISK} network={GuestLab.replication_network}.0/24 ip={Drbd.address}"
BLANK = f"dd if=/dev/zero of={DISK} bs=1M count=$(($(blockdev --getsize64 {DISK}) >> 20)) conv=fsync"
SELECT = "mariadb -Ne 'select * from shop.t'"


class Shop:
    """Forms the cluster. The scene runs the wizard."""

    def __init__(self, lab: GuestLab) -> None:
        self.lab = lab
        cluster = Crm(lab, LAYOUTS["pair"])
        cluster.form()
        self.stack = Drbd(cluster)
        self.stack.relax_timeouts()

        self.rows: list[str] = []

    def roles(self) -> tuple[Host, Host]:
        """Returns the active node and the other one, once the database is protected and has the expected rows."""
        self.stack.settle()
        active = self.stack.active()
        standby = peer(active)
        wait_until_redundant(standby)
        self.require_rows(active)
        return active, standby

    def require_rows(self, node: Host) -> None:
        rows = node.run(SELECT).split()
        assert rows == self.rows, f"{node} has {rows} instead of {self.rows}"

    def create_table(self, node: Host) -> None:
        node.run("mariadb -e 'create database shop; create table shop.t (name text)'")
        self.insert(node, "local")

    def insert(self, node: Host, row: str, *, is_kept: bool = True) -> None:
        node.run("mariadb", f"insert into shop.t values ('{row}')")
        self.rows += [row] if is_kept else []

    def switch_over(self) -> None:
        active, standby = self.roles()
        active.run(f"crm resource move db-stack {standby} --wait")
        assert self.roles()[0] == standby

    def boot(self, node: Host) -> None:
        node.power_on()
        node.wait_for("crm cluster wait_for_startup", GUEST_DEADLINE)

    def fail_over(self) -> None:
        """The other node must take over with all rows."""
        active, standby = self.roles()
        self.insert(active, "before-power-loss")
        active.run("sync")
        active.crash(lasting=True)

        standby.wait_for(SELECT, GUEST_DEADLINE)
        self.require_rows(standby)
        self.boot(active)

    def stay_down(self, active: Host, stale: Host) -> None:
        """The active node loses its power, and the copy that lacks rows must not replace it."""
        stale.wait_for(f"{BANNED} && crm status | grep protection-lost", GUEST_DEADLINE)
        active.run("sync")
        active.crash(lasting=True)

        stale.wait_for("crm status | grep data-outdated", GUEST_DEADLINE)
        stale.run(f"crm cluster wait {GUEST_DEADLINE}; drbdadm role r0 | grep ^Secondary")
