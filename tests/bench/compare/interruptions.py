"""Interruptions that are shorter than the failure timeout, and what a cluster does about them."""
import random
import time
from collections.abc import Callable
from dataclasses import dataclass

from products import Cluster

SHORTEST, LONGEST = 0.2, 3.0
# Seconds after an interruption in which a cluster may still act on it: longer than Corosync's consensus timeout.
AFTERMATH = 5


@dataclass
class Interruption:
    """A pause of one host, the loss of its link, or an outage of the whole switch."""

    kind: str
    host: str
    seconds: float

    def __str__(self) -> str:
        return f'{self.kind}{"" if self.kind == "switch" else f" of {self.host}"} for {self.seconds:.2f} s'


def plan(seed: int, count: int, size: int) -> list[Interruption]:
    draw = random.Random(seed)
    return [Interruption(draw.choice(['pause', 'link', 'switch']), f'n{draw.randint(1, size)}',
                         draw.uniform(SHORTEST, LONGEST)) for _ in range(count)]


def disturbances(cluster: Cluster, interruption: Interruption) -> dict[str, int]:
    """Plays an interruption, and counts the fencings, stops and moves that follow. Fenced hosts then boot again."""
    testbed = cluster.testbed
    host = testbed.host(interruption.host)
    faults: dict[str, Callable[[bool], None]] = {
        'pause': host.set_paused, 'link': host.set_cut, 'switch': lambda down: testbed.lab.set_link('switch', not down)}
    before = journal(cluster)
    testbed.fenced.clear()
    # Timed from before the fault takes effect, which for a pause is not immediate.
    end = time.monotonic() + interruption.seconds
    faults[interruption.kind](True)
    time.sleep(max(0, end - time.monotonic()))
    faults[interruption.kind](False)
    time.sleep(AFTERMATH)
    cluster.settle()
    homes = {resource: node for node, resource, action in before if action == 'start'}
    calls = journal(cluster)[len(before):]
    counts = {'fencings': len(set(testbed.fenced)),
              'stops': sum(action == 'stop' for _, _, action in calls),
              'moves': len({resource for node, resource, action in calls if action == 'start' and node != homes[resource]})}
    cluster.revive()
    return counts


def journal(cluster: Cluster) -> list[list[str]]:
    """The host, resource and action of every start and stop so far."""
    return [line.split() for line in cluster.journal.read_text().splitlines()]
