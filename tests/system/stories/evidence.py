"""What was observed in a story, and what the product has claimed. Times are seconds on the monotonic clock."""

import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum, auto
from itertools import pairwise
from typing import NamedTuple

from lab import GAP, Message


class Period(NamedTuple):
    began: float
    ended: float

    def has(self, moment: float) -> bool:
        return self.began <= moment <= self.ended


NEVER = Period(math.inf, math.inf)


class Kind(Enum):
    # A lasting fault. The player waits for a monitor, and the service need not survive it.
    AILMENT = auto()
    # Its outage must be notified.
    FAILURE = auto()
    # Its outage need not be.
    PLANNED = auto()
    # A node boots or comes online.
    RETURN = auto()
    # It need not interrupt the service, so the player waits only briefly.
    ROUTINE = auto()


@dataclass
class Step:
    """An event, and the time until the cluster has settled."""

    name: str
    kind: Kind
    began: float
    ended: float = math.inf

    # Before the event.
    was_served: bool = True
    # A power loss followed directly on the status "protected".
    tests_protection: bool = False
    # Health had a problem that concerns the ailment, a missing node or a hold.
    was_warned: bool = False

    # After it.
    is_served: bool = True
    can_serve: bool = True
    is_stop_wanted: bool = False
    # A node ran both before and after the event.
    has_coordinator: bool = True
    returned_at: float | None = None
    # When the rows were acknowledged that were first missed in this step.
    lost: set[float] = field(default_factory=set)
    # The nodes that were switched off, and those of them that the cluster has not switched on again.
    resets: list[str] = field(default_factory=list)
    left_off: list[str] = field(default_factory=list)
    # The nodes for which one reset in this step is right: they had no power, were silent, or returned before their fencing.
    dead: set[str] = field(default_factory=set)
    may_cost_reset: bool = False

    # How often the address has gone to another node, and how often it may. None sets no limit.
    moves: int = 0
    allowed_moves: int | None = None
    # A harmless event has ended the server's main process.
    is_restarted: bool = False
    # The service has a fault, and a node could serve without it: any node, or only another than the present one.
    must_serve: bool = False
    must_move: bool = False
    # The server ran before a fault, and runs nowhere after it.
    is_left_stopped: bool = False


class ReportedOutage(NamedTuple):
    """From 'crm incident'. The certain period is empty if the bounds overlap."""

    possible: Period
    certain: Period
    is_unknown: bool = False


class CopyReport(NamedTuple):
    """What happened while a copy of a node ran."""

    node: str
    # The copy has had the service's address, or a listening server.
    has_served: bool
    # Where health has reported it.
    is_known_to_copy: bool
    is_known_to_original: bool


@dataclass
class Evidence:
    checking_interval: float
    is_asynchronous: bool = False
    has_check: bool = False
    steps: list[Step] = field(default_factory=list)

    # When the client was served, and when two hosts answered for its address.
    successes: list[float] = field(default_factory=list)
    conflicts: list[float] = field(default_factory=list)
    copies: list[CopyReport] = field(default_factory=list)

    # What the configuration or the administrator has accepted: a split brain, and the loss of the rows of some periods.
    split_brain_since: float = math.inf
    accepted_losses: list[Period] = field(default_factory=list)

    # When commands ran that reported no problem, that called all services up, and that succeeded with -w.
    all_clears: list[Period] = field(default_factory=list)
    ups: list[Period] = field(default_factory=list)
    waits: list[Period] = field(default_factory=list)
    # When a standby or a move with -w has failed.
    failed_relocations: list[Period] = field(default_factory=list)
    # When a repair has said that it loses nothing.
    lossless_repairs: list[float] = field(default_factory=list)
    false_alarms: list[str] = field(default_factory=list)

    messages: list[Message] = field(default_factory=list)
    # When health ran, with the codes of its warnings and critical problems.
    warnings: list[tuple[float, set[str]]] = field(default_factory=list)
    # The last messages of the alarms that were still open after the repair.
    unended: list[str] = field(default_factory=list)
    # The subject of the ailment's own alarm, and how long the ailment has lasted.
    alarm: str | None = None
    ailing: Period = NEVER

    # None if no node could be asked.
    outages: list[ReportedOutage] | None = None
    double_runs: list[ReportedOutage] = field(default_factory=list)

    refusals: list[str] = field(default_factory=list)
    # What was still wrong when the administrator gave up.
    unrepaired: str | None = None

    # The same story with Pacemaker, if that was played.
    pacemaker: "Evidence | None" = None

    def is_served_in(self, began: float, ended: float) -> bool:
        return any(began <= moment <= ended for moment in self.successes)

    def gaps(self) -> Iterator[Period]:
        """Yields the client's outages."""
        story = Period(self.steps[0].began, self.steps[-1].ended)
        moments = [story.began, *filter(story.has, self.successes), story.ended]
        return (Period(earlier, later) for earlier, later in pairwise(moments) if later - earlier > GAP)

    def open_alarms(self, moment: float) -> list[Message]:
        """Returns the last message of each alarm that a receiver of the webhook has open."""
        last = {message.id: message for message in self.messages if message.id and message.moment <= moment}
        return [message for message in last.values() if not message.is_resolved]

    def step_at(self, moment: float) -> Step:
        return next((step for step in reversed(self.steps) if step.began <= moment), self.steps[0])
