"""The three ways to run MariaDB on DRBD: by hand, under crm and under Pacemaker."""

import secrets
from abc import ABC, abstractmethod
from typing import ClassVar

from client import ADDRESS
from guest_lab import GUEST_DEADLINE, GuestLab, on_each
from lab import Host, join_command, wait_until
from shell import Shell

DIRECTORY = "/srv/mysql"
SOCKET = "/run/mysqld/mysqld.sock"
# DRBD's timeouts are its defaults, as in the wizard's file.
RESOURCE = f"""resource r0 {{
    net {{ protocol C; }}
    disk {{ fencing resource-and-stonith; c-plan-ahead 0; c-min-rate 0; resync-rate 50M; }}
    handlers {{
        fence-peer "/usr/lib/drbd/crm-fence-peer.sh";
        after-resync-target "/usr/lib/drbd/crm-unfence-peer.sh";
    }}
    device /dev/drbd0; disk {GuestLab.disk}; meta-disk internal;
    on node1 {{ address {GuestLab.replication_network}.11:7789; }}
    on node2 {{ address {GuestLab.replication_network}.12:7789; }}
}}
"""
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

    def on_both(self, command: str, stdin: str = "") -> None:
        on_each(self.nodes, lambda node: node.run(command, stdin))

    def create_database(self) -> None:
        """Leaves an empty database on a connected DRBD device without a primary."""
        self.on_both("cat > /etc/mysql/mariadb.conf.d/90-cluster.cnf", "[mysqld]\nbind-address=0.0.0.0\nskip-name-resolve\n")
        self.on_both(f"cat > /etc/drbd.d/r0.res; systemctl disable --now mariadb; mkdir -p {DIRECTORY}", RESOURCE)
        self.on_both("modprobe drbd; drbdadm create-md --force r0; drbdadm up r0; drbdadm wait-connect r0")
        self.nodes[0].run(
            f"drbdadm new-current-uuid --clear-bitmap r0; drbdadm primary r0; mkfs.ext4 -qF /dev/drbd0; mount /dev/drbd0 {DIRECTORY}\n"
            f"chown mysql: {DIRECTORY}; mariadb-install-db --user=mysql --datadir={DIRECTORY} --skip-test-db\n"
            f"umount {DIRECTORY}; drbdadm secondary r0"
        )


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
        self.create_database()
        self.on_both("install -d -o mysql /run/mysqld")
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
    # The order and the monitor intervals are the wizard's. The timeout allows for shell agents in slow guests.
    STACK = f"""
rsc_defaults resource-stickiness=100
op_defaults timeout=240s
primitive db-drbd ocf:linbit:drbd params drbd_resource=r0 op monitor interval=20s role=Promoted op monitor interval=30s role=Unpromoted
clone db-drbd-clone db-drbd meta promotable=true promoted-max=1 promoted-node-max=1 clone-max=2 clone-node-max=1 notify=true
primitive db-fs ocf:heartbeat:Filesystem params device=/dev/drbd0 directory={DIRECTORY} fstype=ext4 op monitor interval=20s
primitive db ocf:heartbeat:mysql params datadir={DIRECTORY} config=/etc/mysql/my.cnf socket={SOCKET} op monitor interval=20s
primitive db-ip ocf:heartbeat:IPaddr2 params ip={ADDRESS} op monitor interval=10s
group db-stack db-fs db-ip db
colocation db-on-primary inf: db-stack db-drbd-clone:Promoted
order db-after-promotion Mandatory: db-drbd-clone:promote db-stack:start
"""

    def start(self) -> None:
        first = self.nodes[0]
        on_each(self.nodes, lambda node: node.install_stopped("corosync", "pacemaker", "pacemaker-cli-utils", *(["crmsh"] if node is first else [])))
        self.create_database()
        self.on_both("drbdadm down r0; cat > /etc/corosync/corosync.conf", self.COROSYNC)
        self.on_both("umask 077; cat > /etc/corosync/authkey", secrets.token_hex(128))
        self.on_both("systemctl enable --now corosync pacemaker")
        first.wait_for("crm_mon -1 | grep 'Online: . node1 node2'", GUEST_DEADLINE)
        first.run("crm -F configure load update -", FENCING + self.STACK)
