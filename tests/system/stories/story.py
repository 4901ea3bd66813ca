"""A story's text, such as 'pair/mariadb+port/full-disk@b,power-loss@a,advice', and how a seed draws one."""

import random
import re
from dataclasses import dataclass, replace
from itertools import islice
from typing import NamedTuple, Self

from lab import LAYOUTS, Fencing, Lab
from services.mariadb import AsynchronousMariadb, DebianMariadb, Mariadb
from services.service import CHECKED, OWN_LINK, Service
from services.stacks import Drbd, Ipvs
from services.web import Application, Nginx, OwnAgent

from .ailments import AILMENTS
from .event import Event
from .hypervisor import HYPERVISOR
from .power import POWER
from .serving import SERVING
from .situation import Situation
from .work import WORK

EVENTS: dict[str, type[Event]] = {**POWER, **HYPERVISOR, **WORK, **AILMENTS, **SERVING}
# With how often each is drawn. Guests need a whole processor.
SERVICES: dict[str, tuple[type[Service], float]] = {
    "nginx": (Nginx, 3),
    "application": (Application, 2),
    "own-agent": (OwnAgent, 2),
    "mariadb": (Mariadb, 5),
    "async-mariadb": (AsynchronousMariadb, 3),
    "debian-mariadb": (DebianMariadb, 1),
    "drbd": (Drbd, 0.6),
    "ipvs": (Ipvs, 0.3),
}
LAYOUT_WEIGHTS = {"pair": 5, "witness": 2, "tutorial": 2, "three": 1}
# The variation with one fence device for all nodes, instead of one for each.
ONE_DEVICE = "one-device"
# The variation in which every request to a fence device takes seconds.
SLOW_DEVICES = "slow-devices"
DEVICE_VARIATIONS = (ONE_DEVICE, SLOW_DEVICES)
# The share of the stories that have a variation, where it is not a third.
VARIATION_SHARES = {CHECKED: 2 / 3, OWN_LINK: 1 / 2}
# The most stories that are drawn in search of those that match a pattern.
MAX_DRAWS = 20_000


class Cue(NamedTuple):
    event: str
    role: str = ""

    def __str__(self) -> str:
        return f"{self.event}@{self.role}" if self.role else self.event


def possible_cues(situation: Situation) -> dict[Cue, float]:
    """Returns what can happen next, with weights."""
    cues: dict[Cue, float] = {}
    for name, event in EVENTS.items():
        roles = [role for role in (sorted(situation.roles) if event.has_node else [""]) if event.is_possible(situation, role)]
        cues |= {Cue(name, role): event.weight / len(roles) for role in roles}
    return cues


@dataclass(frozen=True)
class Story:
    layout: str
    service: str
    variations: tuple[str, ...] = ()
    cues: tuple[Cue, ...] = ()

    def __str__(self) -> str:
        return f"{self.layout}/{'+'.join([self.service, *self.variations])}/{','.join(map(str, self.cues))}"

    def beginning(self) -> Situation:
        layout = LAYOUTS[self.layout]
        if ONE_DEVICE in self.variations:
            layout = replace(layout, fencing=Fencing.SHARED)
        return Situation(layout, SERVICES[self.service][0], self.variations)

    def possible_variations(self) -> tuple[str, ...]:
        devices = DEVICE_VARIATIONS if LAYOUTS[self.layout].has_fencing else ()
        return SERVICES[self.service][0].possible_variations + devices

    @classmethod
    def parse(cls, text: str) -> Self:
        """Raises ValueError for a story that cannot be played."""

        def require(word: str, choices: list[str]) -> None:
            if word not in choices:
                raise ValueError(f"'{word}' is not possible at its place in '{text}'; the choices are {', '.join(choices)}")

        if text.count("/") != 2:
            raise ValueError(f"'{text}' does not have the form CLUSTER/SERVICE+VARIATION/EVENT@NODE,EVENT")
        layout, setup, events = text.split("/")
        service, *variations = setup.split("+")
        story = cls(layout, service, tuple(variations), tuple(Cue(*word.split("@", 1)) for word in events.split(",")))

        require(service, list(SERVICES))
        require(layout, list(layouts(service)))
        for variation in variations:
            require(variation, list(story.possible_variations()))

        situation = story.beginning()
        for cue in story.cues:
            require(cue.event, list(EVENTS))
            forms = [str(possible) for possible in possible_cues(situation) if possible.event == cue.event]
            if not forms:
                raise ValueError(f"'{cue.event}' is not possible in '{text}': it does not fit the cluster, the service or the events before it")
            require(str(cue), forms)
            EVENTS[cue.event].apply(situation, cue.role)
        return story


def layouts(service: str) -> dict[str, int]:
    return LAYOUT_WEIGHTS if SERVICES[service][0].lab_type is Lab else {"pair": 1}


def draw_one(chance: random.Random) -> Story:
    [service] = chance.choices(list(SERVICES), [weight for _, weight in SERVICES.values()])
    [layout] = chance.choices(list(layouts(service)), list(layouts(service).values()))
    story = Story(layout, service)
    story = replace(story, variations=tuple(name for name in story.possible_variations() if chance.random() < VARIATION_SHARES.get(name, 1 / 3)))

    situation = story.beginning()
    cues: list[Cue] = []
    for _ in range(chance.randint(3, 6)):
        choices = {cue: weight for cue, weight in possible_cues(situation).items() if [cue] != cues[-1:]}
        [cue] = chance.choices(list(choices), list(choices.values()))
        EVENTS[cue.event].apply(situation, cue.role)
        cues.append(cue)
    return replace(story, cues=tuple(cues))


def draw(seed: int, count: int, pattern: str = "") -> list[Story]:
    stories = (draw_one(random.Random(f"{seed}/{number}")) for number in range(MAX_DRAWS))
    return list(islice((story for story in stories if re.search(pattern, str(story))), count))
