"""A story's setup, and what its events have done to it. This is known without a lab."""

from dataclasses import dataclass, field

from lab import Layout
from services.service import CHECKED, Service

# The names of the nodes in a story. The first serves when it begins.
ROLES = "abc"


@dataclass
class Situation:
    layout: Layout
    service: type[Service]
    variations: tuple[str, ...] = ()

    off: set[str] = field(default_factory=set)
    # The part of them that the administrator has switched off.
    shut_down: set[str] = field(default_factory=set)
    standby: set[str] = field(default_factory=set)
    # By a forgotten ban or maintenance.
    held: set[str] = field(default_factory=set)
    is_stopped: bool = False
    is_in_maintenance: bool = False
    has_ailment: bool = False

    @property
    def roles(self) -> set[str]:
        return set(ROLES[: self.layout.nodes])

    @property
    def running(self) -> set[str]:
        return self.roles - self.off

    @property
    def candidates(self) -> set[str]:
        return self.running - self.standby

    def is_asked(self) -> bool:
        """Tells whether a check or a monitor makes requests."""
        return CHECKED in self.variations or self.service.is_asked_by_agent

    def is_stop_wanted(self) -> bool:
        return self.is_stopped or self.roles == self.standby | self.shut_down | self.held

    def can_serve(self) -> bool:
        return bool(self.candidates) and not self.is_stopped

    def is_whole(self) -> bool:
        """Tells whether nothing is amiss, apart from an ailment."""
        return not (self.off or self.standby or self.is_stopped or self.is_in_maintenance)
