"""The ground truth of a scene: one file to which the agents of all hosts and the referee append."""
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

BY_DEVICE = 'by the fence device'


class Failed(Exception):
    """The verdict on a scene. The argument is the reason, in one line."""


class Event(NamedTuple):
    time: float
    host: str
    subject: str        # a resource, 'device', 'power', or a remark of the referee
    what: str


Rule = Callable[[Event], str | None]
"""Returns the reason if the event must not happen."""


class Journal:
    """Follows the file, knows what is active where, and applies the rules to each event.

    A resource is active from the beginning of its start until its stop has succeeded or its host is off.
    The same holds for the promoted role, which is tracked under the name 'RESOURCE:promoted'.
    """

    def __init__(self, path: Path) -> None:
        path.touch()
        self.path = path
        self.events: list[Event] = []
        self.rules: list[Rule] = []
        self.may_overlap: set[str] = set()      # everything else must never be active on two hosts
        self._active: dict[str, set[str]] = defaultdict(set)
        self._ready: dict[str, set[str]] = defaultdict(set)
        self._offset = 0

    def write(self, host: str, subject: str, what: str) -> None:
        with self.path.open('a') as file:
            file.write(f'{time.time():.6f} {host} {subject} {what}\n')

    def running(self, name: str) -> list[str]:
        """The hosts on which the start or promotion has completed and no stop has succeeded since."""
        return sorted(self._ready[name])

    def find(self, subject: str, what: str, host: str | None = None) -> int | None:
        """The position of the first such event."""
        matches = (i for i, e in enumerate(self.events) if (e.subject, e.what) == (subject, what) and host in (None, e.host))
        return next(matches, None)

    def fenced(self) -> list[str]:
        """The host of each power cut by the fence device."""
        return [e.host for e in self.events if e.subject == 'power' and e.what.startswith(f'off {BY_DEVICE}')]

    def read(self) -> list[str]:
        """Take in the new events and return the violations among them."""
        with self.path.open('rb') as file:
            file.seek(self._offset)
            lines = [line for line in file if line.endswith(b'\n')]
        self._offset += sum(map(len, lines))
        violations: list[str | None] = []
        for line in lines:
            stamp, host, subject, what = line.decode(errors='replace').rstrip('\n').split(' ', 3)
            event = Event(float(stamp), host, subject, what)
            self.events.append(event)
            violations += [self._track(event), *(rule(event) for rule in self.rules)]
        return [reason for reason in violations if reason]

    def _track(self, event: Event) -> str | None:
        name, role = event.subject, f'{event.subject}:promoted'
        if event.subject == 'power' and event.what.startswith('off'):
            self._end(event.host, *self._active)
        elif event.what == 'stopped':
            self._end(event.host, name, role)
        elif event.what == 'demoted':
            self._end(event.host, role)
        elif event.what in ('started', 'promoted'):
            self._ready[name if event.what == 'started' else role].add(event.host)
        elif event.what in ('start-begins', 'promote-begins'):
            begun, verb = (name, 'started') if event.what == 'start-begins' else (role, 'promoted')
            others = sorted(self._active[begun] - {event.host})
            self._active[begun].add(event.host)
            if others and begun not in self.may_overlap:
                return f'active twice: {name} was {verb} on {event.host} while it was still {verb} on {others[0]}'
        return None

    def _end(self, host: str, *names: str) -> None:
        for name in names:
            self._active[name].discard(host)
            self._ready[name].discard(host)
