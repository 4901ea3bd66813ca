"""The three ways to run MariaDB on DRBD: by hand, under crm and under Pacemaker."""

import secrets
from abc import ABC, abstractmethod
from typing import ClassVar

from drbd_by_hand import ADDRESS, DIRECTORY, SOCKET, STACK, create_database, on_all
from guest_lab import GUEST_DEADLINE, GuestLab, on_each
from lab import Host, join_command, wait_until
from shell import Shell

FENCING = f"primitive power stonith:{GuestLab.fence_agent} params pcmk_host_list=node1,node2"
IS_REPLICATED = "grep 'cs:Connected .* ds:UpToDate/UpToDate' /proc/drbd"


class Manager(ABC):
    name: ClassVar[str]

    def __init__(self, lab: GuestLab) -> None:
        self.lab = lab
        self.nodes = lab.hosts

    @abstractmethod
    def start(self) -> None:
        """Builds the stack on new guests, and starts it."""

    @abstractmethod
    def move(self, target: Host) -> None:
        """Moves the stack, or has it moved. DRBD stays connected."""

    def settle(self, active: Host) -> None:
        """Waits until nothing is left to do, and the other node could take over."""
        active.wait_for(IS_REPLICATED, GUEST_DEADLINE)

    def active(self) -> Host:
        has_address = f"ip -o address | grep -F ' {ADDRESS}/'"
        return wait_until("a node has the address", lambda: next((node for node in self.nodes if node.succeeds(has_address)), None), GUEST_DEADLINE)

    def peer(self, node: Host) -> Host:
        return next(other for other in self.nodes if other is not node)


class ByHand(Manager):
    """The least that a move takes: a shell is already open on each node, and starts no program in order to wait."""

    name = "by hand"
    # `read` times out on the shell's own input, which is silent until the command has answered.
    TAKE = (
        f"drbdadm primary r0 && mount -t ext4 /dev/drbd0 {DIRECTORY} && "
        f"ip address add {ADDRESS}/24 dev eth1 && {{ arping -qU -c 1 -I eth1 {ADDRESS} & }} && "
        f"{{ mariadbd --defaults-file=/etc/mysql/my.cnf --user=mysql --datadir={DIRECTORY} < /dev/null & }} && "
        f"until [ -S {SOCKET} ] || ! kill -0 $!; do read -rt 0.02 || :; done && kill -0 $!"
    )
    GIVE = f"kill $! && wait $! && ip address del {ADDRESS}/24 dev eth1 && umount {DIRECTORY} && drbdadm secondary r0"

    def start(self) -> None:
        create_database(self.nodes)
        on_all(self.nodes, "install -d -o mysql /run/mysqld")
        self.shells = {node: Shell(node) for node in self.nodes}
        self.lab.processes += [shell.process for shell in self.shells.values()]
        self.shells[self.nodes[0]].run(self.TAKE)

    def move(self, target: Host) -> None:
        self.shells[self.peer(target)].run(self.GIVE)
        self.shells[target].run(self.TAKE)


class Cluster(Manager):
    """crm and Pacemaker get the same commands."""

    def move(self, target: Host) -> None:
        target.run(f"crm_resource --move --resource db-stack --node {target}")

    def settle(self, active: Host) -> None:
        super().settle(active)
        active.run("crm_resource --clear --resource db-stack")
        active.wait_for("constraints=$(cibadmin -Q -o constraints) && ! grep drbd-fence-by-handler <<< $constraints")
        active.wait_for(f"crm_attribute --node {self.peer(active)} --lifetime reboot --name master-db-drbd --query --quiet | grep -x 10000")
        active.run(f"crm_resource --wait --timeout {GUEST_DEADLINE}s")


class Crm(Cluster):
    name = "crm"

    def start(self) -> None:
        first, second = self.nodes
        self.lab.install()
        second.run(join_command(first.run(f"crm cluster init name=shop address={first.address} 2>&1")))
        first.run(f"crm cluster wait_for_startup {GUEST_DEADLINE}; crm configure {FENCING}")
        self.build_stack()

    def build_stack(self) -> None:
        network = f"{self.lab.replication_network}.0/24"
        self.nodes[0].run(f"crm -F script run mysql-drbd id=db drbd_resource=r0 disk={self.lab.disk} ip={ADDRESS} network={network}")


class Pacemaker(Cluster):
    name = "Pacemaker"
    # With real-time priority, Corosync can occupy a guest's only processor for minutes.
    COROSYNC = (
        "totem {\nversion: 2\ncluster_name: shop\ncrypto_cipher: aes256\ncrypto_hash: sha256\n}\nsystem {\nsched_rr: no\n}\n"
        "logging {\nto_syslog: yes\n}\nquorum {\nprovider: corosync_votequorum\ntwo_node: 1\n}\nnodelist {\n"
        + "".join(f"node {{\nname: node{n}\nnodeid: {n}\nring0_addr: {GuestLab.network}.1{n}\n}}\n" for n in (1, 2))
        + "}\n"
    )

    def start(self) -> None:
        first = self.nodes[0]
        on_each(self.nodes, lambda node: node.install_stopped("corosync", "pacemaker", "pacemaker-cli-utils", *(["crmsh"] if node is first else [])))
        create_database(self.nodes)
        on_all(self.nodes, "drbdadm down r0; cat > /etc/corosync/corosync.conf", self.COROSYNC)
        on_all(self.nodes, "umask 077; cat > /etc/corosync/authkey", secrets.token_hex(128))
        on_all(self.nodes, "systemctl enable --now corosync pacemaker")
        first.wait_for("crm_mon -1 | grep 'Online: . node1 node2'", GUEST_DEADLINE)
        first.run("crm -F configure load update -", FENCING + STACK)
