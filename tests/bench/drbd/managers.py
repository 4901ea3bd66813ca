"""The three ways to run MariaDB on DRBD: by hand, under crm and under Pacemaker."""

from abc import ABC, abstractmethod
from typing import ClassVar

from lab import (
    DEFAULT_TOKEN,
    GUEST_DEADLINE,
    Crm,
    GuestLab,
    Host,
    Pacemaker,
    wait_until,
)
from services.drbd_by_hand import (
    ADDRESS,
    DIRECTORY,
    SOCKET,
    STACK,
    create_database,
    on_all,
)
from services.drbd_shop import WIZARD
from services.stacks import NOT_BANNED, SCORE
from services.steps import form_for_benchmark, peer
from shell import Shell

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
        for shell in self.shells.values():
            self.lab.cleanup.callback(shell.close)
        self.shells[self.nodes[0]].run(self.TAKE)

    def move(self, target: Host) -> None:
        self.shells[peer(target)].run(self.GIVE)
        self.shells[target].run(self.TAKE)


class Clustered(Manager):
    """crm and Pacemaker get the same commands."""

    def move(self, target: Host) -> None:
        target.run(f"crm_resource --move --resource db-stack --node {target}")

    def settle(self, active: Host) -> None:
        super().settle(active)
        active.run("crm_resource --clear --resource db-stack")
        active.wait_for(NOT_BANNED)
        active.wait_for(f"{SCORE} --node {peer(active)} | grep -x 10000")
        active.run(f"crm_resource --wait --timeout {GUEST_DEADLINE}s")


class UnderCrm(Clustered):
    name = "crm"

    def start(self) -> None:
        form_for_benchmark(Crm(self.lab, token=DEFAULT_TOKEN))
        self.nodes[0].run(f"crm -F {WIZARD}")


class UnderPacemaker(Clustered):
    name = "Pacemaker"

    def start(self) -> None:
        create_database(self.nodes)
        on_all(self.nodes, "drbdadm down r0")

        cluster = Pacemaker(self.lab, token=DEFAULT_TOKEN)
        form_for_benchmark(cluster)
        cluster.configure(STACK)
