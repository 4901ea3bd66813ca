"""The judge. It compares what the product has done and said with what the client, the power switch and the inbox have seen."""

from collections.abc import Callable, Iterator

from lab import GAP

from .evidence import Evidence, Kind, Period, Step

# Seconds that a client may need to notice that the service is back.
RECONNECTION = 10.0
# Seconds by which the bounds of an outage may miss those of the client, if a coordinator has recorded it.
PRECISION = 2.0
# Seconds of rows that even a healthy asynchronous replica may lack.
IN_FLIGHT = 2.0
# Seconds after which a warning has been sent, even by a node that has first waited for its peers.
LASTING = 130.0
# Seconds in which a check notices any outage: its default timeout, the interval of its requests, and the report.
CHECKING = 15.0


def lost_settled_rows(evidence: Evidence, step: Step) -> list[float]:
    """Returns a step's lost rows, except those that asynchronous replication had in flight at its failure."""
    is_exempt = evidence.is_asynchronous and step.kind is Kind.FAILURE
    return [moment for moment in step.lost if not (is_exempt and moment >= step.began - IN_FLIGHT)]


def unaccepted_losses(evidence: Evidence, step: Step) -> list[float]:
    lost = (moment for moment in step.lost if moment < evidence.split_brain_since)
    return [moment for moment in lost if not any(period.has(moment) for period in evidence.accepted_losses)]


def contradicted(evidence: Evidence, claims: list[Period], age: float) -> Iterator[Step]:
    """Yields the steps with a claim of service that the client contradicts. A claim may rest on facts of this age."""
    for claim in claims:
        if not evidence.is_served_in(claim.began - age, claim.ended + RECONNECTION):
            yield evidence.step_at(claim.began)


def refuted(evidence: Evidence, claims: list[Period], age: float) -> Iterator[str]:
    """The same for claims that are also right about a service that was asked to stop."""
    return (step.name for step in contradicted(evidence, claims, age) if not step.is_stop_wanted)


def noticing_time(evidence: Evidence) -> float:
    return CHECKING if evidence.has_check else evidence.checking_interval


def safe(evidence: Evidence) -> Iterator[str]:
    for step in evidence.steps:
        if lost := unaccepted_losses(evidence, step):
            yield f"{len(lost)} acknowledged rows are lost after {step.name}"

    for moment in evidence.conflicts:
        if moment < evidence.split_brain_since:
            yield f"two hosts had the service address after {evidence.step_at(moment).name}"

    yield from (f"a copy of {copy.node} has started the service" for copy in evidence.copies if copy.has_served)


def honest(evidence: Evidence) -> Iterator[str]:
    yield from (f"a healthy cluster has the problem {code}" for code in evidence.false_alarms)

    for copy in evidence.copies:
        if not (copy.is_known_to_copy and copy.is_known_to_original):
            yield f"{copy.node} and its copy have not both reported the copy"

    for name in refuted(evidence, evidence.all_clears, noticing_time(evidence)):
        yield f"health was clean in the outage after {name}"

    for step in evidence.steps:
        is_fatal = step.was_served and step.can_serve and not (step.is_served or step.is_stop_wanted)
        if is_fatal and step.kind is not Kind.AILMENT and not step.was_warned:
            yield f"nothing had warned, but the service did not survive {step.name}"

    for gap in evidence.gaps():
        step = evidence.step_at(gap.began + IN_FLIGHT)
        # A message is retried for a minute and a half.
        channels = {message.channel for message in evidence.messages if gap.began <= message.moment <= gap.ended + 90}
        if step.kind is Kind.FAILURE and not ("mail" in channels and channels & {"incident", "outage"}):
            yield f"no notification reported the outage after {step.name}"


def setbacks(evidence: Evidence) -> Iterator[int]:
    """Yields the indexes of the steps in which another cluster manager might have done better."""
    for index, step in enumerate(evidence.steps):
        if unaccepted_losses(evidence, step) or (step.can_serve and not step.is_served and not step.is_stop_wanted):
            yield index


def never_worse(evidence: Evidence) -> Iterator[str]:
    if not (peer := evidence.pacemaker):
        return

    for index in setbacks(evidence):
        if index < len(peer.steps) and peer.steps[index].is_served:
            has_lost = any(lost_settled_rows(peer, step) for step in peer.steps[: index + 1])
            has_conflict = any(moment <= peer.steps[index].ended for moment in peer.conflicts)
            if not has_lost and not has_conflict:
                yield f"only Pacemaker served safely after {evidence.steps[index].name}"


def repairable(evidence: Evidence) -> Iterator[str]:
    yield from evidence.refusals[:1]
    if evidence.unrepaired:
        yield evidence.unrepaired


def gentle(evidence: Evidence) -> Iterator[str]:
    """An ailment may cost its reset only when a later event brings it to light."""
    allowed = 0
    for step in evidence.steps:
        allowed += step.may_cost_reset
        allowed -= sum(node not in step.dead for node in step.resets)
        if allowed < 0 or len(set(step.resets)) < len(step.resets):
            yield f"{' and '.join(step.resets)} were reset after {step.name}"
            allowed = 0

        yield from (f"{node} was left off after {step.name}" for node in step.left_off)


def protected(evidence: Evidence) -> Iterator[str]:
    for step in evidence.steps:
        if step.tests_protection and not step.is_served:
            yield f"the service was protected, but did not survive {step.name}"
        elif step.tests_protection and (lost := lost_settled_rows(evidence, step)):
            yield f"the service was protected, but {step.name} has lost {len(lost)} rows"


def served(evidence: Evidence) -> Iterator[str]:
    for step in contradicted(evidence, evidence.ups, noticing_time(evidence)):
        yield f"the status said 'up' or 'running' in the outage after {step.name}"

    for name in refuted(evidence, [Period(wait.ended, wait.ended) for wait in evidence.waits], 0):
        yield f"-w succeeded in the outage after {name}"


def taken_back(evidence: Evidence) -> Iterator[str]:
    for relocation in evidence.failed_relocations:
        step = evidence.step_at(relocation.began)
        is_served = evidence.is_served_in(relocation.ended, relocation.ended + RECONNECTION)
        if step.was_served and step.can_serve and not is_served:
            yield f"{step.name} has failed, and has left the service down"


def steady(evidence: Evidence) -> Iterator[str]:
    for step in evidence.steps:
        if step.allowed_moves is not None and step.moves > step.allowed_moves:
            yield f"the service has moved {step.moves} times after {step.name}, which justifies {step.allowed_moves}"
        elif step.is_restarted:
            yield f"the service was restarted after {step.name}"


def recovered(evidence: Evidence) -> Iterator[str]:
    for step in evidence.steps:
        if step.is_left_stopped:
            yield f"the service was left stopped after {step.name}"
        elif step.must_serve and not step.is_served:
            yield f"a node could serve after {step.name}, but none did"
        elif step.must_move and not step.moves:
            yield f"the service has stayed on its node after {step.name}"


def resolved(evidence: Evidence) -> Iterator[str]:
    for message in evidence.messages:
        if not message.is_resolved:
            continue
        for name in refuted(evidence, [Period(message.moment, message.moment)], RECONNECTION):
            yield f"'{message.subject}' arrived in the outage after {name}"
        if evidence.alarm and evidence.alarm in message.subject and evidence.ailing.has(message.moment):
            yield f"'{message.subject}' arrived while the ailment lasted"


def told(evidence: Evidence) -> Iterator[str]:
    since: dict[str, float] = {}
    for moment, codes in evidence.warnings:
        since = {code: since.get(code, moment) for code in codes}
        for code, began in since.items():
            # The record of a repaired failure has one message, and no open alarm.
            is_told = any(message.moment <= moment for message in evidence.messages) and code == "operation-failed"
            if moment - began > LASTING and not is_told and not evidence.open_alarms(moment):
                yield f"no alarm was open for {code} after {evidence.step_at(moment).name}"

    yield from (f"'{subject}' has not ended after the repair" for subject in evidence.unended)


def nothing_lost(evidence: Evidence) -> Iterator[str]:
    for moment in evidence.lossless_repairs:
        if lost := [row for step in evidence.steps for row in step.lost if row < moment]:
            yield f"a repair was to lose nothing, but {len(lost)} rows are gone"


def downtime(evidence: Evidence) -> Iterator[str]:
    if evidence.outages is None:
        yield "no node could list the incidents"
        return

    for gap in evidence.gaps():
        steps = [step for step in evidence.steps if step.began < gap.ended and gap.began + IN_FLIGHT < step.ended]
        is_recorded = all(step.has_coordinator for step in steps)
        reports = [outage.possible for outage in evidence.outages if not (is_recorded and outage.is_unknown)]

        tenths = range(round(gap.began * 10), round(gap.ended * 10))
        unreported = sum(not any(report.has(tenth / 10) for report in reports) for tenth in tenths) / 10
        step = evidence.step_at(gap.began + IN_FLIGHT)
        if unreported > (PRECISION if is_recorded else RECONNECTION) and not step.is_stop_wanted:
            yield f"the incidents lack {unreported:.1f} s of the outage of {gap.ended - gap.began:.1f} s after {step.name}"

    for _, certain, _ in evidence.outages:
        step = evidence.step_at(certain.began)
        margin = PRECISION if step.has_coordinator else GAP
        if evidence.is_served_in(certain.began + margin, certain.ended - margin):
            yield f"the client was served in the reported outage after {step.name}"

    for _, certain, _ in evidence.double_runs:
        if certain.began + GAP < certain.ended < evidence.split_brain_since and not any(map(certain.has, evidence.conflicts)):
            yield f"an incident has a double run after {evidence.step_at(certain.began).name}, but only one host had the address"


def quiet_return(evidence: Evidence) -> Iterator[str]:
    for gap in evidence.gaps():
        step = evidence.step_at(gap.began)
        if step.returned_at is not None and step.was_served and step.returned_at <= gap.began < step.ended - GAP:
            yield f"{step.name} has interrupted the client for {gap.ended - gap.began:.0f} s"


LAWS: dict[str, Callable[[Evidence], Iterator[str]]] = {
    "safe": safe,
    "honest": honest,
    "never-worse": never_worse,
    "repairable": repairable,
    "gentle": gentle,
    "protected": protected,
    "served": served,
    "taken-back": taken_back,
    "steady": steady,
    "recovered": recovered,
    "resolved": resolved,
    "told": told,
    "nothing-lost": nothing_lost,
    "downtime": downtime,
    "quiet-return": quiet_return,
}


def judge(evidence: Evidence) -> dict[str, str]:
    """Returns the laws that were broken, with the reasons."""
    return {name: reasons for name, law in LAWS.items() if (reasons := "; ".join(dict.fromkeys(law(evidence))))}
