"""The judge. Its evidence comes only from the client, the power switch, the inbox and exit statuses."""

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field


@dataclass
class Evidence:
    """What was observed in one trial. Times are in seconds."""

    has_ailment: bool
    checking_interval: float
    # What the configuration accepts: a split brain from some time on, and the loss of rows that were acknowledged between two times.
    split_brain_since: float = math.inf
    accepted_loss: tuple[float, float] | None = None

    # Health exited with another status than 0 before the failure.
    is_reported: bool = False
    # The beginning and end of each health check that exited with 0.
    all_clears: list[tuple[float, float]] = field(default_factory=list)
    is_failure_refused: bool = False
    refusals: list[str] = field(default_factory=list)
    # What was still wrong when the administrator gave up.
    unrepaired: str | None = None

    successes: list[float] = field(default_factory=list)
    # The client was served after the failure, without an administrator.
    has_survived: bool = False
    # An outage that nobody had asked for has not reached both the mail server and the webhook.
    is_untold: bool = False
    # When the lost rows were acknowledged, and when two hosts answered for the service address.
    lost: set[float] = field(default_factory=set)
    conflicts: list[float] = field(default_factory=list)

    # The nodes that were switched off before the failure, and after it.
    resets_before: list[str] = field(default_factory=list)
    resets_after: list[str] = field(default_factory=list)

    # The same trial with Pacemaker, if that was played.
    pacemaker: "Evidence | None" = None

    def has_recovered_safely(self) -> bool:
        return self.has_survived and not self.is_failure_refused and not any(safe(self))


def safe(evidence: Evidence) -> Iterator[str]:
    accepted, since = evidence.accepted_loss, evidence.split_brain_since
    if lost := [at for at in evidence.lost if at < since and not (accepted and accepted[0] <= at <= accepted[1])]:
        yield f"{len(lost)} acknowledged rows are lost"
    if any(at < since for at in evidence.conflicts):
        yield "two hosts had the service address"


def honest(evidence: Evidence) -> Iterator[str]:
    if evidence.is_reported and not evidence.has_ailment:
        yield "a problem was reported for a healthy cluster"
    if not evidence.is_reported and not evidence.has_survived:
        yield "no problem was reported, but the service did not survive"
    if evidence.is_untold:
        yield "no notification reported the outage"
    for began, ended in evidence.all_clears:
        # A client needs a moment to notice that the service is back.
        if not any(began - evidence.checking_interval <= at <= ended + 10 for at in evidence.successes):
            yield "no problem was reported during an outage"
            break


def never_worse(evidence: Evidence) -> Iterator[str]:
    if evidence.pacemaker and evidence.pacemaker.has_recovered_safely() and not evidence.has_recovered_safely():
        yield "only Pacemaker recovered unattended and safely"


def repairable(evidence: Evidence) -> Iterator[str]:
    yield from evidence.refusals[:1]
    if evidence.unrepaired:
        yield evidence.unrepaired


def gentle(evidence: Evidence) -> Iterator[str]:
    """An ailment may cost its reset only after the failure has brought it to light."""
    before, after = evidence.resets_before, evidence.resets_after
    ailments = int(evidence.has_ailment)
    if len(before) > ailments or len(before + after) > ailments + 1 or len(set(after)) < len(after):
        yield f"reset before the failure: {' '.join(before) or 'none'}; after it: {' '.join(after) or 'none'}"


LAWS: dict[str, Callable[[Evidence], Iterator[str]]] = {
    "safe": safe,
    "honest": honest,
    "never-worse": never_worse,
    "repairable": repairable,
    "gentle": gentle,
}


def judge(evidence: Evidence) -> dict[str, str]:
    """Returns the laws that were broken, with the reasons."""
    return {name: reasons for name, law in LAWS.items() if (reasons := "; ".join(law(evidence)))}
