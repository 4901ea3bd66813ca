"""What must hold after every action. Each function returns the faults that it finds in its evidence."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from lab import Result, Writer

# What a command says if it expects an outage, or cannot rule one out.
OUTAGE_WARNING = re.compile(r"would stay down|would not start again|may not be able to continue|not known whether|as before the change")


@dataclass(frozen=True)
class Event:
    """A unit or an address started or stopped, according to systemd or the kernel."""

    subject: str
    place: str
    started: bool


def running(events: Iterable[Event]) -> dict[str, set[str]]:
    """Returns where each subject runs after the events."""
    places: dict[str, set[str]] = defaultdict(set)
    for event in events:
        (places[event.subject].add if event.started else places[event.subject].discard)(event.place)
    return places


def fencing(power_log: Sequence[str]) -> list[str]:
    return [f"fenced: {line}" for line in power_log]


def ran_twice(events: Iterable[Event]) -> list[str]:
    """The events of each subject must be in the order in which they happened."""
    faults = []
    places: dict[str, set[str]] = defaultdict(set)
    for event in events:
        others = places[event.subject]
        others.discard(event.place)
        if event.started:
            faults += [f"ran twice: {event.subject} started on {event.place} while it ran on {other}" for other in sorted(others)]
            others.add(event.place)
    return faults


def restarts(events: Sequence[Event], moves: Mapping[str, int]) -> list[str]:
    """No subject starts or stops more often than the action has to move it, or stops only to start in the same place."""
    counts = Counter((event.subject, event.started) for event in events)
    faults = [
        f"needless restart: {subject} {'started' if started else 'stopped'} {count} times, but had to move {moves.get(subject, 0)} times"
        for (subject, started), count in counts.items()
        if count > moves.get(subject, 0)
    ]
    previous: dict[str, Event] = {}
    for event in events:
        if event.started and previous.get(event.subject) == Event(event.subject, event.place, started=False):
            faults.append(f"needless restart: {event.subject} restarted on {event.place}")
        previous[event.subject] = event
    return faults


def lost_rows(writer: Writer) -> list[str]:
    lost = writer.lost()
    return [f"lost {len(lost)} acknowledged rows"] if lost else []


def false_warnings(outputs: Iterable[str]) -> list[str]:
    """Takes the outputs of commands that have left every service a node."""
    lines = (line for output in outputs for line in output.splitlines())
    return [f"false warning: {line}" for line in lines if OUTAGE_WARNING.search(line)]


def drift(result: Result) -> list[str]:
    """Takes the result of applying the unchanged files, which also prints how the configuration has changed."""
    unchanged = result.status == 0 and result.stdout.startswith("No changes")
    return [] if unchanged else [f"the unchanged files changed something: {result.output.strip()}"]


def health(result: Result) -> list[str]:
    """Takes the result of 'crm cluster health --fail-on notice'."""
    return [f"health exited with {result.status}: {result.output.strip()}"] if result.status else []
