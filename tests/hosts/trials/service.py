"""What a trial needs to know about a service."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import ClassVar

from lab import Host, Lab

from .clients import Client


class Service(ABC):
    lab_type: ClassVar[type[Lab]] = Lab
    # The address that clients use.
    address: ClassVar[str]
    # The resource that an administrator would ban from a node.
    resource: ClassVar[str]
    # What a node needs to run the service. None excludes the ailments and failures that would use it.
    program: ClassVar[str | None] = None
    configuration_file: ClassVar[str | None] = None
    user: ClassVar[str | None] = None
    replication_port: ClassVar[int | None] = None
    # A script that restarts the program, which would hide from the cluster that it was killed.
    wrapper: ClassVar[str | None] = None
    # The distribution's unit, which must not run beside the cluster.
    unit: ClassVar[str | None] = None
    # Asynchronous replication accepts the loss of rows that have not reached a replica.
    is_asynchronous: ClassVar[bool] = False
    # Seconds in which the service's monitors must notice a fault, and in which a failover must be complete.
    checking_interval: ClassVar[float] = 15
    failover_limit: ClassVar[float] = 75

    def __init__(self, lab: Lab, nodes: Sequence[Host]) -> None:
        self.lab = lab
        self.nodes = nodes

    @abstractmethod
    def start(self, configure: Callable[[str], None]) -> Client:
        """Sets the service up on a cluster that has its fencing, and returns a running client.

        The argument loads statements of 'crm configure', also into Pacemaker.
        """

    @classmethod
    @abstractmethod
    def on_pacemaker(cls) -> "type[Service]":
        """Returns the same service for Pacemaker."""

    def holder(self) -> Host | None:
        """Returns a node that has the address. No node may hang."""
        return next((node for node in self.nodes if node.succeeds(f"ip -o address | grep -F ' {self.address}/'")), None)
