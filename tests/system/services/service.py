"""What a test needs to know about a service."""

from abc import ABC, abstractmethod
from collections.abc import Collection
from typing import ClassVar

from lab import VIP, Client, Cluster, Host, Lab
from lab.client_link import CLIENT_LINK, add_client_link

from .backend import Backend

ADDRESS = f"primitive vip ocf:heartbeat:IPaddr2 params ip={VIP} cidr_netmask=24 op monitor interval=10s timeout=20s\n"
# The variation in which the service has a check. A web server then needs a backend for its page.
CHECKED = "checked"
# The variation in which the address is on an interface that the cluster does not use.
OWN_LINK = "own-link"


class Service(ABC):
    lab_type: ClassVar[type[Lab]] = Lab
    # The address that clients use.
    address: ClassVar[str] = VIP
    # The resource that an administrator would ban from a node.
    resource: ClassVar[str]
    # The primitives of the server and of its address.
    server: ClassVar[str]
    address_resource: ClassVar[str] = "vip"
    # The ordinary ways in which a site's setup may differ from the guide's.
    possible_variations: ClassVar[tuple[str, ...]] = ()
    is_database: ClassVar[bool] = False
    # Its agent's monitor makes a request, so the cluster notices a hang without a check.
    is_asked_by_agent: ClassVar[bool] = False
    # What a node needs to run the service. None excludes the ailments and failures that would use it.
    program: ClassVar[str | None] = None
    process: ClassVar[str | None] = None
    configuration_file: ClassVar[str | None] = None
    # The file that names a web server's port.
    site_file: ClassVar[str | None] = None
    user: ClassVar[str | None] = None
    replication_port: int | None = None
    # A script that restarts the program, which would hide from the cluster that it was killed.
    wrapper: ClassVar[str | None] = None
    # The distribution's unit, which must not run beside the cluster.
    unit: ClassVar[str | None] = None
    # Asynchronous replication accepts the loss of rows that have not reached a replica.
    is_asynchronous: ClassVar[bool] = False
    # Seconds in which the service's monitors must notice a fault, and in which a failover must be complete.
    checking_interval: ClassVar[float] = 15
    failover_limit: ClassVar[float] = 75

    def __init__(self, cluster: Cluster, variations: Collection[str] = ()) -> None:
        self.cluster = cluster
        self.lab = cluster.lab
        self.nodes = cluster.nodes
        self.variations = variations
        self.backend: Backend | None = None

    @abstractmethod
    def start(self) -> Client:
        """Sets the service up on a cluster that has its fencing, and returns a running client."""

    def prepare_address(self) -> str:
        """Returns the primitive of the address."""
        if OWN_LINK not in self.variations:
            return ADDRESS

        for node in self.nodes:
            add_client_link(node, VIP)
        return ADDRESS.replace("cidr_netmask=24", f"cidr_netmask=32 nic={CLIENT_LINK}")

    def check(self, url: str) -> str:
        """Returns the meta attribute for the check, if the service is to have one."""
        return f"check={url}" if CHECKED in self.variations else ""

    def list_processes(self) -> str:
        """Returns a command that prints the IDs of the listening server's processes, the oldest first."""
        return f"""ss -Hltnp | grep -oP '"{self.process}",pid=\\K[0-9]+' | sort -nu"""

    def reload_command(self) -> str:
        return f"{self.list_processes()} | head -n 1 | xargs -r kill -HUP"

    @classmethod
    def on_pacemaker(cls) -> "type[Service]":
        """Returns the same service for Pacemaker."""
        return cls

    def is_held_by(self, node: Host) -> bool:
        return node.succeeds(f"ip -o address | grep -F ' {self.address}/'")

    def holder(self) -> Host | None:
        """Returns a node that has the address. No node may hang."""
        return next((node for node in self.nodes if self.is_held_by(node)), None)
