"""A cluster on the hosts of a lab: crm, crm on Corosync, or Pacemaker."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum

from .guests import GuestLab
from .machines import Host, Lab, on_each
from .packages import CURRENT, FOR_COROSYNC, Package

KEY = "0123456789abcdef" * 16
# Milliseconds: the default of crm and of Corosync.
DEFAULT_TOKEN = 3000
# For Host.set_outlet.
INSTANT_OUTLET = "login=0 dark=0 confirmation=0"
# The agent is not in crm's table, so the parameter declares that its "off" means a power loss.
BMC = "stonith:fence_hosts params pcmk_status_query=true"


class Fencing(Enum):
    # As in many tutorials, quorum is then ignored too.
    NONE = "none"
    # The device 'power'.
    SHARED = "shared"
    # The devices 'fence-NODE'.
    PER_NODE = "per-node"


@dataclass(frozen=True)
class Layout:
    nodes: int
    fencing: Fencing = Fencing.PER_NODE
    has_witness: bool = False
    # The hosts after the nodes, for Crm.join_remote. The shared fence device covers them.
    remotes: int = 0

    @property
    def hosts(self) -> int:
        return self.nodes + self.remotes + self.has_witness

    @property
    def has_fencing(self) -> bool:
        return self.fencing is not Fencing.NONE


LAYOUTS = {
    "pair": Layout(2),
    "witness": Layout(2, has_witness=True),
    "three": Layout(3),
    "tutorial": Layout(2, Fencing.NONE),
}


def corosync_conf(hosts: Sequence[Host], quorum: str = "", token: int | None = None, totem: str = "") -> str:
    """Returns a configuration that both Corosync and crm read."""
    nodes = "".join(f"node {{\nname: {host}\nnodeid: {host.number}\nring0_addr: {host.address}\n}}\n" for host in hosts)
    quorum = quorum or f"two_node: {int(len(hosts) == 2)}"
    return (
        f"totem {{\nversion: 2\ncluster_name: web\ntoken: {token or hosts[0].lab.token}\n{totem}}}\nnodelist {{\n{nodes}}}\n"
        f"quorum {{\nprovider: corosync_votequorum\n{quorum}\n}}\n"
    )


def join_command(output: str) -> str:
    """Finds the command that 'cluster init' or 'cluster token' prints."""
    for line in output.splitlines():
        if "crm cluster join " in line and "--token" in line:
            return line[line.index("crm cluster join ") :]
    raise AssertionError(f"no join command in:\n{output}")


class Cluster(ABC):
    """Its nodes are the first hosts of the lab, and a witness is the last. By default all are nodes, and share a fence device."""

    def __init__(self, lab: Lab, layout: Layout | None = None, *, token: int | None = None) -> None:
        self.lab = lab
        self.layout = layout or Layout(len(lab.hosts), Fencing.SHARED)
        self.nodes = lab.hosts[: self.layout.nodes]
        self.token = token or lab.token

    @abstractmethod
    def install(self) -> None: ...

    @abstractmethod
    def start(self) -> None:
        """Starts the daemons, enables them at boot, and waits until all nodes are members."""

    def form(self) -> None:
        """Takes all steps from new hosts to a cluster that is ready for services, which stay where they are when a node returns."""
        self.install()
        if self.layout.has_witness:
            self.start_witness()
        self.start()
        self.add_fencing()

        timeouts = "op_defaults timeout=300s\n" if isinstance(self.lab, GuestLab) else ""
        self.configure(f"rsc_defaults resource-stickiness=100\n{timeouts}")

    def start_witness(self) -> None:
        witness = self.lab.hosts[-1]
        witness.install()
        witness.write("/etc/systemd/system/witness.service", "[Service]\nExecStart=crm qnetd -s off\n[Install]\nWantedBy=multi-user.target\n")
        witness.run("systemctl enable --now witness")

    def add_fencing(self) -> None:
        match self.layout.fencing:
            case Fencing.NONE:
                self.configure("property stonith-enabled=false no-quorum-policy=ignore\n")
            case Fencing.SHARED:
                covered = self.lab.hosts[: self.layout.nodes + self.layout.remotes]
                names = ",".join(host.name for host in covered)
                self.configure(f"primitive power {BMC} pcmk_host_list={names} pcmk_delay_max=2s\n")
            case Fencing.PER_NODE:
                self.configure("".join(map(self.fence_device, self.nodes)))

    def fence_device(self, node: Host) -> str:
        """As in the README, a delay lets node1 win a split of a pair."""
        delay = " pcmk_delay_base=5s" if self.layout.hosts == 2 and node.number == 1 else ""
        return f"primitive fence-{node} {BMC} port={node} pcmk_host_list={node}{delay} op monitor interval=10s timeout=180s\n"

    def configure(self, statements: str) -> None:
        self.nodes[0].run("crm -F configure load update -", statements)

    def conf(self, totem: str = "") -> str:
        device = f"device {{\nmodel: net\nvotes: 1\nnet {{\nhost: {self.lab.hosts[-1].address}\ntls: off\n}}\n}}"
        return corosync_conf(self.nodes, device if self.layout.has_witness else "", self.token, totem)

    def corosync_packages(self) -> list[str]:
        return ["corosync", "corosync-qdevice"] if self.layout.has_witness else ["corosync"]

    def start_corosync(self, node: Host) -> None:
        # It encrypts, as crm does.
        conf = self.conf("crypto_cipher: aes256\ncrypto_hash: sha256\n") + "logging {\nto_syslog: yes\n}\n"
        if isinstance(self.lab, GuestLab):
            # With real-time priority, Corosync can occupy a guest's only processor for minutes.
            conf += "system {\nsched_rr: no\n}\n"
        node.write("/etc/corosync/corosync.conf", conf)
        node.write("/etc/corosync/authkey", KEY, "400")

        units = " ".join(self.corosync_packages())
        node.run(f"rm -f /etc/init.d/corosync-qdevice; systemctl enable {units}; systemctl restart {units}")


class Crm(Cluster):
    def install(self, package: Package = CURRENT) -> None:
        self.lab.install(package, self.nodes)

    def start(self) -> None:
        if self.layout.has_witness:
            self.start_from(self.conf())
            return

        first, *others = self.nodes
        # A guest has several networks.
        address = f"address={first.address}" if isinstance(self.lab, GuestLab) else ""
        first.run(f"crm cluster init name=web {address}; crm corosync set totem.token {self.token}; crm corosync reload")
        for node in others:
            node.run(join_command(first.run("crm cluster token 2>&1")))
        self.wait_for_member(first)

    def start_from(self, conf: str) -> None:
        for node in self.nodes:
            node.write("/etc/crm/cluster.conf", conf)
            node.write("/etc/crm/authkey", KEY, "400")
            node.run("systemctl enable --now crm")
        self.wait_for_member(self.nodes[0])

    def join_remote(self, host: Host) -> None:
        invitation = self.nodes[0].run("crm cluster token --remote 2>&1")
        host.run(join_command(invitation))

    def wait_for_member(self, node: Host) -> None:
        # A node that has not met the others yet is idle too.
        node.wait_for(f"[ $(crm_node --partition | wc -w) = {len(self.nodes)} ] && [ $(crm_node --quorum) = 1 ]", self.lab.deadline)
        node.run(f"crm cluster wait_for_startup {self.lab.deadline:.0f}")


class CrmOnCorosync(Crm):
    def install(self, package: Package = FOR_COROSYNC) -> None:
        file = self.lab.share(package.path())
        on_each(self.nodes, lambda node: node.install_stopped(file, *self.corosync_packages()))

    def start(self) -> None:
        on_each(self.nodes, self.start_corosync)
        self.start_from(self.conf() + "system {\nengine: corosync\n}\n")


class Pacemaker(Cluster):
    def install(self) -> None:
        on_each(self.nodes, lambda node: node.install_stopped(*self.corosync_packages(), "pacemaker", "pacemaker-cli-utils", "crmsh"))

    def start(self) -> None:
        on_each(self.nodes, self.start_corosync)
        on_each(self.nodes, lambda node: node.run("systemctl enable --now pacemaker"))
        self.nodes[0].wait_for(f"crm_mon -1 | grep 'Online: . {' '.join(map(str, self.nodes))}'", self.lab.deadline)
