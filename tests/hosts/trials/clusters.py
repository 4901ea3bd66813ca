"""The kinds of clusters of the trials, and how crm and Pacemaker form them."""

from abc import ABC, abstractmethod
from dataclasses import dataclass

from guest_lab import GUEST_TOKEN, GuestLab
from lab import TOKEN, Lab, corosync_conf


@dataclass(frozen=True)
class Layout:
    nodes: int
    has_fencing: bool = True
    has_witness: bool = False

    @property
    def hosts(self) -> int:
        return self.nodes + self.has_witness


LAYOUTS = {
    "pair": Layout(2),
    "witness": Layout(2, has_witness=True),
    "three": Layout(3),
    "tutorial": Layout(2, has_fencing=False),
}


class Manager(ABC):
    """A cluster resource manager on the first hosts of a lab. A witness is the last host."""

    def __init__(self, lab: Lab, layout: Layout) -> None:
        self.lab = lab
        self.layout = layout
        self.nodes = lab.hosts[: layout.nodes]

    @abstractmethod
    def start(self, conf: str) -> None:
        """Installs and starts the daemons, and enables them at boot."""

    def form(self) -> None:
        quorum = ""
        if self.layout.has_witness:
            witness = self.lab.hosts[-1]
            witness.install()
            witness.run("systemd-run crm qnetd -s off")
            quorum = f"device {{\nmodel: net\nvotes: 1\nnet {{\nhost: {witness.address}\ntls: off\n}}\n}}"
        self.start(corosync_conf(self.nodes, quorum))
        self.configure(f"rsc_defaults resource-stickiness=100\n{self.fencing()}")

    def fencing(self) -> str:
        """One device for each node. As in the README, a delay lets node1 win a split of a pair."""
        if not self.layout.has_fencing:
            return "property stonith-enabled=false no-quorum-policy=ignore\n"
        return "".join(
            f"primitive fence-{node} stonith:{self.lab.fence_agent} params port={node} pcmk_host_list={node}"
            f"{' pcmk_delay_base=5s' if self.layout.hosts == 2 and node.number == 1 else ''} op monitor interval=10s timeout=180s\n"
            for node in self.nodes
        )

    def configure(self, statements: str) -> None:
        self.nodes[0].run("crm -F configure load update -", statements)


class Crm(Manager):
    def start(self, conf: str) -> None:
        self.lab.install(hosts=self.nodes)
        if not self.layout.has_witness:
            self.lab.form_cluster(self.nodes)
            return
        for node in self.nodes:
            node.write("/etc/crm/cluster.conf", conf)
            node.write("/etc/crm/authkey", "0123456789abcdef" * 16, "400")
            node.run("systemctl enable --now crm")
        self.nodes[0].wait_for(f"[ $(crm_node --partition | wc -w) = {len(self.nodes)} ] && crm cluster wait_for_startup 120")


class Pacemaker(Manager):
    def start(self, conf: str) -> None:
        units = ["corosync", "pacemaker", *(["corosync-qdevice"] if self.layout.has_witness else [])]
        if isinstance(self.lab, GuestLab):
            # With real-time priority, Corosync can occupy a guest's only processor for minutes.
            conf = conf.replace(f"token: {TOKEN}", f"token: {GUEST_TOKEN}") + "system {\nsched_rr: no\n}\n"
        for node in self.nodes:
            node.install_stopped(*units, "pacemaker-cli-utils", *(["crmsh"] if node.number == 1 else []))
            node.write("/etc/corosync/corosync.conf", conf + "logging {\nto_syslog: yes\n}\n")
        for node in self.nodes:
            node.run(f"rm -f /etc/init.d/corosync-qdevice; systemctl enable --now {' '.join(units)}")
        self.nodes[0].wait_for(f"crm_mon -1 | grep -q 'Online: . {' '.join(map(str, self.nodes))}'")
