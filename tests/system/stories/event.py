"""What every event of a story has."""

from abc import ABC, abstractmethod
from typing import ClassVar

from lab import Client, Host
from services.service import Service

from .administrator import Administrator
from .evidence import Kind
from .situation import Situation


class Event(ABC):
    kind: ClassVar[Kind]
    # How often it is drawn, relative to the others that are possible.
    weight: ClassVar[float] = 1
    # Its name in a story is followed by a node, as in 'hang@a'.
    has_node: ClassVar[bool] = True
    # The node may stop answering its peers while its service runs, which only fencing can make safe.
    may_isolate: ClassVar[bool] = False
    # Its node is the one that has the service's address when it begins.
    strikes_active_node: ClassVar[bool] = False
    # It must neither move nor restart a working service.
    is_harmless: ClassVar[bool] = False

    def __init__(self, node: Host, service: Service, client: Client, administrator: Administrator) -> None:
        self.node = node
        self.service = service
        self.client = client
        self.administrator = administrator
        self.returned_at: float | None = None

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return role in situation.running if cls.has_node else bool(situation.running)

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        """Records its lasting effect, if it has one."""
        return

    @abstractmethod
    def cause(self) -> None:
        """Because of earlier events, the node may be off or hang."""

    def is_complete(self) -> bool:
        """Until then, a client may be served only because the event has not reached the service yet."""
        return True

    def repair(self) -> bool:
        """Undoes it at the end of the story. Returns false if that must be tried again, for example because the node is off."""
        return True

    def on_node(self, command: str) -> bool:
        return self.administrator.attempt(command, self.node).status == 0

    def anywhere(self, command: str) -> bool:
        return self.administrator.attempt(command).status == 0
