"""Plays a story with crm, and again with Pacemaker if that might have done better."""

import pickle
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab import Cluster, Crm, GuestLab, Lab, Pacemaker
from scenes.programs.offered import ON_DEBIAN_12

from .evidence import Evidence
from .laws import setbacks
from .player import Player
from .story import DEVICE_VARIATIONS, SLOW_DEVICES, Story

# As with a real agent, a status takes 3 s, and 'off' and 'on' take 6 s each. Like ipmitool, it logs out on SIGINT.
SLOW_OUTLET = "login=3 dark=3 confirmation=3; trap 'exit 130' INT"


@contextmanager
def staged(story: Story, manager: type[Cluster], logs: Path) -> Iterator[Player]:
    """Sets the story up on a new lab. Afterwards it keeps the timeline and the journals."""
    situation = story.beginning()
    service = situation.service if manager is Crm else situation.service.on_pacemaker()
    variations = [name for name in story.variations if name not in DEVICE_VARIATIONS]
    hosts = situation.layout.hosts
    logs.mkdir()

    with Lab(hosts, offered=ON_DEBIAN_12) if service.lab_type is Lab else GuestLab(hosts) as lab:
        if SLOW_DEVICES in story.variations:
            for host in lab.hosts:
                host.set_outlet(SLOW_OUTLET, layer=SLOW_DEVICES)

        cluster = manager(lab, situation.layout)
        player = Player(situation, cluster, service(cluster, variations), logs / "timeline")
        try:
            player.begin()
            yield player
        finally:
            messages = [f"{message.moment:.1f} {message.channel}: {message.subject}" for message in player.evidence.messages if message.id]
            player.administrator.note("\n".join(["=== power switch", *lab.power_log(), "=== notifications", *messages]))
            for node in filter(player.administrator.is_reachable, cluster.nodes):
                player.administrator.keep_journal(node, node.name)


def perform(story: Story, logs: Path) -> Evidence:
    with staged(story, Crm, logs / "crm") as player:
        for cue in story.cues:
            player.play(cue)
        player.test_protection()
        played = list(player.cues)
        last_setback = max(setbacks(player.evidence), default=None)

        player.repair()
        if not player.evidence.unrepaired:
            player.switch_over()
        player.administrator.read_incidents()

    evidence = player.evidence
    # For a look at the verdict, or for trying a changed law, without another lab.
    (logs / "evidence.pickle").write_bytes(pickle.dumps(evidence))

    if last_setback is not None:
        with staged(story, Pacemaker, logs / "pacemaker") as peer:
            for cue in played[: last_setback + 1]:
                peer.play(cue)
        evidence.pacemaker = peer.evidence
        (logs / "evidence.pickle").write_bytes(pickle.dumps(evidence))
    return evidence
