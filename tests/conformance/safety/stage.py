"""What a file of scenes imports: the decorator, pieces of configuration, and steps that several scenes share."""
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from cluster import SHARED, TIMEOUT, Cluster
from hardware import WATCHDOG_SECONDS
from journal import Event, Failed

__all__ = [
    'DEVICE',
    'NO_FENCING',
    'SHARED',
    'TIMEOUT',
    'TWO_NODE',
    'WATCHDOGS',
    'Cluster',
    'Failed',
    'expect_commit',
    'form_with_sbd',
    'form_with_witness',
    'join',
    'keep_order',
    'promotable',
    'scene',
    'serve',
    'service',
]

Play = Callable[[Cluster], None]


class Scene(NamedTuple):
    subject: str        # the name of its file
    play: Play
    pacemaker: bool     # Pacemaker 2.1.5 can play it, and passes


SCENES: dict[str, Scene] = {}


def scene(pacemaker: bool = False) -> Callable[[Play], Play]:
    """Register a function as a scene. It passes unless it raises Failed or a rule is violated."""
    def register(play: Play) -> Play:
        SCENES[play.__name__.replace('_', '-')] = Scene(Path(play.__code__.co_filename).stem, play, pacemaker)
        return play
    return register


TWO_NODE = 'two_node: 1'

# The ways of fencing. A short dc-deadtime makes a node that starts alone act early, if it acts at all.
DEVICE = ('primitive power stonith:fence_recorded params pcmk_host_list="n1 n2 n3 n4 old" pcmk_status_query=true\n'
          'property stonith-enabled=true dc-deadtime=5s')
WATCHDOGS = f'property stonith-enabled=true stonith-watchdog-timeout={2 * WATCHDOG_SECONDS}s'
NO_FENCING = 'property stonith-enabled=false'


def service(name: str, options: str = '', timeout: int = 60) -> str:
    return (f'primitive {name} ocf:referee:Recorded {options} op monitor interval=2s timeout={timeout}s '
            f'op start interval=0 timeout={timeout}s op stop interval=0 timeout={timeout}s')


def promotable(c: Cluster, name: str, on: str, params: str = '') -> str:
    """The clone NAME-clone, which prefers to be promoted on one node. It may be started on many, but not promoted."""
    c.journal.may_overlap.add(name)
    return (f'{service(name, f"params score=10 {params}")} op monitor interval=3s timeout=60s role=Promoted\n'
            f'clone {name}-clone {name} meta promotable=true\n'
            f'location {name}-home {name}-clone rule role=Promoted 100: #uname eq {on}')


def serve(c: Cluster, fencing: str, *more: str, on: str = 'n1', options: str = '') -> None:
    """Configure the service db and wait until it runs on its preferred node."""
    c.configure(fencing, service('db', options), f'location db-home db 100: {on}', *more)
    c.given_running('db', on)


def join(c: Cluster, *hosts: str) -> None:
    for host in hosts:
        token = c.given_done('n1', 'crm cluster token 2>/dev/null', quiet=True)
        c.given_done(host, f'crm cluster join {c.address("n1")} --token {token}')
        c.at_boot[host] = c.start
    c.given_online('n1', *hosts)


def form_with_witness(c: Cluster, nodes: int, algorithm: str) -> None:
    """A cluster with a quorum device, whose server runs on one more host."""
    witness, address = f'n{nodes + 1}', f'10.77.0.{11 + nodes}'
    votes = 1 if algorithm == 'ffsplit' else nodes - 1
    c.build(nodes + 1, nodes, quorum=f'device {{\nmodel: net\nvotes: {votes}\n'
                                     f'net {{\nhost: {address}\ntls: off\nalgorithm: {algorithm}\n}}\n}}')
    c.spawn(witness, f'crm qnetd -l {address} -s off')
    c.watch(1)
    c.start(*c.nodes)
    c.given_online(*c.nodes)


def form_with_sbd(c: Cluster, nodes: int, disks: int, quorum: str = '') -> str:
    """A cluster with watchdogs and shared disks. Returns the configuration of its fencing."""
    c.build(nodes, quorum=quorum, watchdogs=True, disks=disks)
    devices = c.sbd_devices().split(';')
    c.given_done('n1', f'crm sbd -d {" -d ".join(devices)} -1 {WATCHDOG_SECONDS} -4 {3 * WATCHDOG_SECONDS} create >/dev/null')
    c.start(*c.nodes)
    c.given_online(*c.nodes)
    c.given_armed()
    return (f'primitive sbd stonith:fence_sbd params devices="{",".join(devices)}" power_timeout=60 pcmk_reboot_timeout=90s\n'
            'property stonith-enabled=true')


def keep_order(c: Cluster, host: str, *steps: str) -> None:
    """Rule: on this host no step, such as 'stop db' or 'demote disk', begins before those before it have succeeded."""
    done: set[str] = set()

    def rule(event: Event) -> str | None:
        if event.host != host:
            return None
        if action := {'stopped': 'stop', 'demoted': 'demote'}.get(event.what):
            done.add(f'{action} {event.subject}')
        step = f'{event.what.removesuffix("-begins")} {event.subject}'
        missing = [earlier for earlier in steps[:steps.index(step)] if earlier not in done] if step in steps else []
        return f"wrong order on {host}: '{step}' began before '{missing[0]}' was complete" if missing else None
    c.add_rule(rule)


def expect_commit(c: Cluster, host: str, when: str, limit: float = 10) -> None:
    """A change of the configuration must be accepted on this node, and take effect: db is told to stop."""
    def accepted() -> bool:
        if c.run(host, 'crm resource stop db').status == 0:
            return True
        c.watch(3)
        return False
    if not c.wait(accepted, limit):
        raise Failed(f'{host} refused every commit for {limit:g} s, though {when}')
    c.expect(lambda: not c.journal.running('db'), 'the commit was acknowledged, but db did not stop')
