"""The ways to run a replicated pair: by hand, under crm and under Pacemaker."""

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import ClassVar

from lab import DEFAULT_TOKEN, INSTANT_OUTLET, VIP, Host, Lab, cluster, wait_until
from services.mariadb import DebianMariadb, Mariadb

# MariaDB's default sizes, and the durability that ocf:crm:mysql enforces.
SETTINGS = "innodb_buffer_pool_size=128M\ninnodb_log_file_size=96M\nsync_binlog=1\nlog_slave_updates=1\n"
GTID_SETTINGS = f"{SETTINGS}gtid_strict_mode=1\n"

# It gets the primary and the replica.
Event = Callable[[Host, Host], object]


class Pair(ABC):
    name: ClassVar[str]
    # Whether a power loss must keep every acknowledged row.
    is_synchronous: ClassVar[bool] = False
    manager: ClassVar[type[cluster.Cluster]] = cluster.Crm

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        # Both products then tolerate an interruption of 3 s.
        self.cluster = self.manager(lab, token=DEFAULT_TOKEN)
        self.service = Mariadb(self.cluster)
        self.service.settings = GTID_SETTINGS

    @abstractmethod
    def start(self) -> None:
        """Starts both servers on new hosts."""

    @abstractmethod
    def events(self) -> dict[str, Event]:
        """Returns the ways in which the replica can take over."""

    def roles(self) -> tuple[Host, Host]:
        """Returns the primary and the replica."""
        primary = wait_until("a node has the address", self.service.holder)
        return primary, next(host for host in self.lab.hosts if host is not primary)

    def settle(self) -> None:
        """Undoes the last event, and waits until the replica could take over."""
        primary, replica = self.roles()
        last_row = primary.run("mariadb -Ne 'select max(id) from soak.written'")
        replica.wait_for(f"mariadb -Ne 'select id from soak.written where id = {last_row}' | grep .")


class ByHand(Pair):
    """One command line on each node, as over SSH. It checks nothing but the replica's position."""

    name = "by hand"

    def events(self) -> dict[str, Event]:
        return {"move": self.move}

    def start(self) -> None:
        primary, replica = self.lab.hosts
        for host in self.lab.hosts:
            self.service.prepare(host)
            host.run("systemctl start mariadb")

        self.follow(replica, primary)
        primary.run(f"ip address add {VIP}/24 dev eth0")

    @staticmethod
    def follow(replica: Host, primary: Host) -> None:
        source = f"master_host='{primary}', master_user='repl', master_password='SECRET', master_use_gtid=slave_pos"
        replica.run("mariadb", f"set global read_only=1; set global gtid_slave_pos=@@gtid_current_pos; change master to {source}; start replica")

    def move(self, primary: Host, replica: Host) -> None:
        position = primary.run(f"ip address del {VIP}/24 dev eth0; mariadb -N", "set global read_only=1; select @@gtid_binlog_pos")
        replica.run(
            f"mariadb; ip address add {VIP}/24 dev eth0; /usr/libexec/heartbeat/send_arp -i 2 -r 1 -p /run/arp.pid eth0 {VIP} auto - -",
            f"do master_gtid_wait('{position}'); stop replica; reset replica all; set global read_only=0",
        )
        self.follow(primary, replica)


class Managed(Pair):
    """crm and Pacemaker get the same resources, and a fence device that answers at once."""

    def start(self) -> None:
        for host in self.lab.hosts:
            host.set_outlet(INSTANT_OUTLET)

        self.cluster.install()
        self.cluster.start()
        self.cluster.configure(
            "rsc_defaults resource-stickiness=100\n"
            "primitive power stonith:fence_hosts params pcmk_host_list=node1,node2 pcmk_status_query=true\n"
        )
        self.service.start().close()

    def events(self) -> dict[str, Event]:
        return {
            "move": lambda primary, replica: primary.run(f"crm_resource --move --promoted --resource db-clone --node {replica}"),
            "standby": lambda primary, _: primary.run(f"crm_standby --node {primary} --update on"),
            "power-loss": lambda primary, _: primary.crash(lasting=True),
        }

    def settle(self) -> None:
        primary, replica = self.roles()
        primary.run(f"crm_resource --wait; crm_standby --node {replica} --update off; crm_resource --wait")
        super().settle()

        replica.wait_for(f"crm_attribute --node {replica} --lifetime reboot --name master-db --query --quiet | grep '^[0-9]'")
        primary.run("crm_resource --clear --resource db-clone; crm_resource --wait")


class Crm(Managed):
    name = "crm"

    def start(self) -> None:
        self.service.agent = f"ocf:crm:mysql params semi_sync={str(self.is_synchronous).lower()}"
        super().start()

    def events(self) -> dict[str, Event]:
        # A roll takes its own node last, so there is one switchover.
        return super().events() | {"roll": lambda primary, _: primary.run("crm cluster roll -- true")}

    def settle(self) -> None:
        super().settle()
        self.lab.hosts[0].wait_for("status=$(crm --json status) && ! grep condition-warning <<< $status")


class SemiSynchronousCrm(Crm):
    name = "crm, semi_sync"
    is_synchronous = True


class Pacemaker(Managed):
    name = "Pacemaker"
    manager = cluster.Pacemaker

    def start(self) -> None:
        self.service.agent = DebianMariadb.agent
        self.service.settings = SETTINGS
        super().start()
