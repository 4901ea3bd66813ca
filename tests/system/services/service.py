"""What a test needs to know about a service."""

from abc import ABC, abstractmethod
from collections.abc import Collection
from typing import ClassVar

from lab import VIP, Client, Cluster, Host, Lab

ADDRESS = f"primitive vip ocf:heartbeat:IPaddr2 params ip={VIP} cidr_netmask=24 op monitor interval=10s timeout=20s\n"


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
    # What a node needs to run the service. None excludes the ailments and failures that would use it.
    program: ClassVar[str | None] = None
    process: ClassVar[str | None] = None
    configuration_file: ClassVar[str | None] = None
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

    @abstractmethod
    def start(self) -> Client:
        """Sets the service up on a cluster that has its fencing, and returns a running client."""

    @classmethod
    def on_pacemaker(cls) -> "type[Service]":
        """Returns the same service for Pacemaker."""
        return cls

    def is_held_by(self, node: Host) -> bool:
        return node.succeeds(f"ip -o address | grep -F ' {self.address}/'")

    def holder(self) -> Host | None:
        """Returns a node that has the address. No node may hang."""
        return next((node for node in self.nodes if self.is_held_by(node)), None)
