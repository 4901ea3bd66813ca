"""The benchmarks: what is compared, how it is measured, and the goals."""
import contextlib
import os
import random
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from statistics import median
from typing import TypeVar

import cibs
import ipmi
import proxmox
from interruptions import disturbances, plan
from products import (
    INSTANT,
    Agents,
    Cluster,
    Crm,
    CrmForAddress,
    CrmOnCorosync,
    Fencing,
    Imported,
    Keepalived,
    Pacemaker,
    Stack,
    slow_bmcs,
)
from recovery import Crowded
from testbed import ENVIRONMENT, Failure, Host, Testbed, wait_for
from unserved import (
    FAULTS,
    TOLERANCE,
    CheckedCrm,
    CheckedKeepalived,
    CheckedPacemaker,
    unserved_seconds,
)

Samples = dict[str, list[float]]
S = TypeVar('S', bound=Stack)
IDLE_SECONDS = 8
# Milliseconds. With this token timeout Corosync tolerates the 3 s that crm tolerates by default.
COROSYNC_TOKEN = 3000
TENTH = ' version 3\n advert_int 0.1\n'
# Seconds for each request.
BMC_LATENCY = 2.5
SLOW_BMCS = Fencing(partial(slow_bmcs, BMC_LATENCY), busy_seconds=4 * BMC_LATENCY)


@dataclass
class Run:
    """What one invocation measures with."""

    crm: Path
    work: Path
    rounds: int
    without: list[str]
    corosync_token: int
    seed: int
    clusters: int

    def wants(self, kind: type[Stack]) -> bool:
        return not (issubclass(kind, Pacemaker) and 'pacemaker' in self.without or
                    kind in (Keepalived, CheckedKeepalived) and 'keepalived' in self.without or
                    kind is CrmOnCorosync and 'corosync-engine' in self.without)

    @contextlib.contextmanager
    def labs(self, stacks: Mapping[str, S], account: bool = False) -> Iterator[dict[str, S]]:
        """Starts each stack in a lab of its own. They all run until the block ends."""
        wanted = {name: stack for name, stack in stacks.items() if self.wants(type(stack))}
        for stack in wanted.values():
            require('nginx', *stack.programs)
        with contextlib.ExitStack() as cleanup:
            for name, stack in wanted.items():
                progress(f'starting {name}')
                testbed = Testbed()
                cleanup.callback(testbed.down, self.work)
                testbed.up(stack.size)
                stack.install(testbed, self.crm)
                for host in testbed.hosts:
                    host.install()
                    if account:
                        host.account()
                stack.form()
            yield wanted

    def alternate(self, trials: Mapping[str, Callable[[], float]]) -> Samples:
        """Every round runs each trial once, so that a slow minute of the machine affects all of them."""
        samples: Samples = {name: [] for name in trials}
        for number in range(1, self.rounds + 1):
            for name, trial in trials.items():
                samples[name].append(trial())
                progress(f'round {number} of {self.rounds}, {name}: {samples[name][-1]:.3f}')
        return samples


def progress(text: str) -> None:
    print(f'  {text}', file=sys.stderr, flush=True)


def require(*programs: str) -> None:
    for program in programs:
        if not shutil.which(program, path=ENVIRONMENT['PATH']):
            raise Failure(f'{program} is not installed; --help lists the packages')


def failover(fault: Callable[[Host], None], stack: Stack) -> float:
    """Seconds from a fault of the active host until another one serves the page."""
    testbed = stack.testbed
    stack.revive()
    stack.await_devices()
    # The fault must fall anywhere between two heartbeats.
    time.sleep(1 + random.random())
    victim = testbed.server()
    testbed.fenced.clear()
    begin = time.monotonic()
    fault(victim)
    wait_for('the failover', lambda: testbed.fetch() not in (None, victim.name), 120, 0.003)
    seconds = time.monotonic() - begin
    if stack.fences and set(testbed.fenced) != {victim.name}:
        raise Failure(f'{victim.name} failed, but the fenced hosts are {testbed.fenced}')
    return seconds


crash = partial(failover, Host.power_off)
hang = partial(failover, lambda host: host.set_paused(True))
cut_off = partial(failover, lambda host: host.set_cut(True))
# By the node that runs the service.
PAIR_EVENTS = {1: {'power loss of node1': crash}, 2: {'power loss of node2': crash, 'hang of node2': hang}}


def move(stack: Stack) -> float:
    """Milliseconds between the last page from the old host and the first from the new one."""
    testbed = stack.testbed
    stack.settle()
    # A client ignores a gratuitous ARP within a second of the previous one.
    time.sleep(1.1)
    source = testbed.server()
    target = testbed.hosts[source.number % stack.size]
    with testbed.client() as answers:
        wait_for('the web page', lambda: answers)
        stack.move(source, target)
        wait_for('the move', lambda: answers[-1][1] == target.name)
    last = max(moment for moment, name in answers if name == source.name)
    return 1000 * (min(moment for moment, name in answers if name == target.name) - last)


def move_all(stack: Keepalived) -> float:
    """The same after a fault of the master, all of whose addresses must arrive."""
    stack.settle()
    # keepalived repeats its announcements after 5 s, and the client would ignore the next ones for a second.
    time.sleep(5.5)
    outage = move(stack)
    wait_for('all addresses to move',
             lambda: [stack.count(host) for host in stack.testbed.hosts] == [0, stack.addresses], 30)
    return outage


def each(trial: Callable[[S], float], stacks: Mapping[str, S]) -> Callable[[Run], Samples]:
    def measure(run: Run) -> Samples:
        with run.labs(stacks) as running:
            return run.alternate({name: partial(trial, stack) for name, stack in running.items()})
    return measure


def equally_tolerant(trial: Callable[[Stack], float], more: Mapping[str, Stack]) -> Callable[[Run], Samples]:
    return lambda run: each(trial, {'crm': Crm(3), **more, 'Pacemaker': Pacemaker(3, token=run.corosync_token)})(run)


def in_pair(trial: Callable[[Stack], float], run: Run, fencing: Fencing = INSTANT) -> Samples:
    stacks: dict[str, Stack] = {}
    for node in (1, 2):
        stacks[f'crm, node{node}'] = Crm(2, pair_home=node, fencing=fencing)
        stacks[f'Pacemaker, node{node}'] = Pacemaker(2, token=run.corosync_token, pair_home=node, fencing=fencing)
    return each(trial, stacks)(run)


def with_real_agent(run: Run, fencing: Fencing, products: Mapping[str, Cluster]) -> Samples:
    """Timeouts and the devices' delays outweigh the machine's speed, so the clusters run one after the other."""
    samples: Samples = {}
    for node, events in PAIR_EVENTS.items():
        for name, product in products.items():
            if not run.wants(type(product)):
                continue
            stack = replace(product, pair_home=node, fencing=fencing)
            with run.labs({name: stack}):
                samples |= run.alternate({f'{name}, {event}': partial(trial, stack) for event, trial in events.items()})
    return samples


def pair_ipmi(run: Run) -> Samples:
    require(*ipmi.PROGRAMS)
    return with_real_agent(run, Fencing(ipmi.install, busy_seconds=4 * ipmi.LATENCY), {
        'crm': Crm(2, fence_action=None),
        'Pacemaker': Pacemaker(2, token=run.corosync_token, fence_action=None),
        'Pacemaker (off)': Pacemaker(2, token=run.corosync_token, fence_action='off')})


def pair_proxmox(run: Run) -> Samples:
    require('fence_pve', 'openssl')
    fencing = Fencing(proxmox.install, busy_seconds=2, delay=proxmox.DELAY, operations=proxmox.OPERATIONS)
    return with_real_agent(run, fencing, {
        'crm': Crm(2, token=proxmox.TOKEN, fence_action=None),
        'Pacemaker': Pacemaker(2, fence_action=None),
        'Pacemaker (10 s)': Pacemaker(2, token=proxmox.TOKEN, fence_action=None)})


def interruptions(run: Run) -> Samples:
    """What each interruption has caused. Both products get the same ones, divided among several clusters each."""
    count = min(run.clusters, run.rounds)
    products: dict[str, Callable[[], Cluster]] = {
        'crm': lambda: Crm(3, recorded=True),
        'Pacemaker': lambda: Pacemaker(3, token=run.corosync_token, recorded=True)}
    shares = {f'{name} {number + 1}': (name, plan(run.seed, run.rounds, 3)[number::count])
              for name in products for number in range(count)}
    progress(f'seed {run.seed}')
    samples: Samples = {}
    cancelled = threading.Event()
    with run.labs({label: products[name]() for label, (name, _) in shares.items()}) as running, \
            ThreadPoolExecutor(len(shares)) as pool:
        def play(label: str) -> list[dict[str, int]]:
            results = []
            for interruption in shares[label][1]:
                if cancelled.is_set():
                    break
                results.append(disturbances(running[label], interruption))
                caused = ', '.join(f'{number} {what}' for what, number in results[-1].items())
                progress(f'{label}, {interruption}: {caused}')
            return results

        try:
            for label, results in zip(running, pool.map(play, running)):
                for result in results:
                    for what, number in result.items():
                        samples.setdefault(f'{shares[label][0]}, {what}', []).append(number)
        finally:
            cancelled.set()
    return samples


def unserved(run: Run) -> Samples:
    """Each sample has new hosts, so that its fault is the first. The products mostly wait, and so run side by side."""
    samples: Samples = {}
    for fault in list(FAULTS) * run.rounds:
        stacks = {'crm': CheckedCrm(2), DEFAULTS: CheckedCrm(2, has_defaults=True),
                  'keepalived': CheckedKeepalived(2), 'Pacemaker': CheckedPacemaker(2)}
        with run.labs(stacks) as running, ThreadPoolExecutor(len(running)) as pool:
            for name, seconds in zip(running, pool.map(partial(unserved_seconds, fault), running.values())):
                samples.setdefault(f'{name}, {fault}', []).append(seconds)
                progress(f'{name}, {fault}: {seconds:.2f} at a load of {os.getloadavg()[0]:.1f}')
    return samples


def recovery(agents: str) -> Callable[[Run], Samples]:
    def measure(run: Run) -> Samples:
        stack = Crowded(3, agents=agents)
        with run.labs({'crm': stack}):
            return run.alternate({'crm': stack.recover, ALONE: stack.agents_alone})
    return measure


def idle(run: Run) -> Samples:
    """Percent of a core per host. All stacks are measured during the same seconds."""
    stacks = {'crm': CrmForAddress(2, profile='calm', check=True),
              'crm, imported': Imported(2, check=True, profile='calm'),
              'keepalived': Keepalived(2, check=True)}
    with run.labs(stacks, account=True) as running:
        def used() -> dict[str, float]:
            return {name: sum(host.cpu_seconds() for host in stack.testbed.hosts) / stack.size
                    for name, stack in running.items()}

        samples: Samples = {name: [] for name in running}
        time.sleep(6)  # Repeated gratuitous ARPs and the first monitors.
        for number in range(1, run.rounds + 1):
            before, begin = used(), time.monotonic()
            time.sleep(IDLE_SECONDS)
            for name, seconds in used().items():
                samples[name].append(100 * (seconds - before[name]) / (time.monotonic() - begin))
            progress(f'round {number} of {run.rounds}')
        return samples


def memory(run: Run) -> Samples:
    """MiB of each host."""
    stacks = {'crm': Crm(2, pair_home=1), 'Pacemaker': Pacemaker(2, pair_home=1), 'keepalived': Keepalived(2, check=True)}
    with run.labs(stacks) as running:
        samples: Samples = {name: [] for name in running}
        for _ in range(run.rounds):
            time.sleep(2)
            for name, stack in running.items():
                samples[name] += [host.memory() for host in stack.testbed.hosts]
        return samples


def cost(*command: str | Path) -> tuple[float, float]:
    """CPU seconds and peak MiB of a command. A small parent runs it, since a child inherits its parent's peak."""
    script = ('import os, sys; _, status, used = os.wait4(os.spawnvp(os.P_NOWAIT, sys.argv[1], sys.argv[1:]), 0); '
              'print(status, used.ru_utime + used.ru_stime, used.ru_maxrss, file=sys.stderr)')
    errors = subprocess.run([sys.executable, '-c', script, *command], env=ENVIRONMENT, check=True, text=True,
                            stdout=subprocess.DEVNULL, stderr=subprocess.PIPE).stderr
    status, seconds, kib = errors.split()[-3:]
    if status != '0':
        raise Failure(f'{command[0]} failed: {errors[-1000:]}')
    return float(seconds), int(kib) / 1024


def scheduler(run: Run) -> Samples:
    """CPU seconds to plan the recovery from the loss of a node."""
    path = run.work / 'symmetric.xml'
    cibs.symmetric(32, 1000).write(path)
    arguments = 'crm_simulate', '-x', str(path), '-R', '-f', 'node2'
    trials = {'crm': lambda: cost(run.crm, *arguments)[0]}
    if run.wants(Pacemaker):
        require('crm_simulate')
        trials['Pacemaker'] = lambda: cost(*arguments)[0]
    return run.alternate(trials)


def import_time(run: Run) -> Samples:
    """CPU seconds to translate the files of two hosts."""
    def trial(path: Path) -> float:
        return cost(run.crm, 'import', f'n1={path}', f'n2={path}')[0]

    trials = {}
    for name, count in INSTANCES.items():
        path = run.work / f'keepalived-{count}.conf'
        path.write_text('vrrp_script web {\n script /bin/true\n weight -20\n}\n' + ''.join(
            f'vrrp_instance V{n} {{\n interface eth{n // 250}\n virtual_router_id {n % 250 + 1}\n'
            f' virtual_ipaddress {{\n  10.{n // 250}.0.{n % 250 + 1}/24\n }}\n track_script {{\n  web\n }}\n}}\n'
            for n in range(count)))
        trials[name] = partial(trial, path)
    return run.alternate(trials)


def growth(clusters: Mapping[str, Callable[[], cibs.Cib]], index: int) -> Callable[[Run], Samples]:
    """CPU seconds (0) or MiB (1) to plan the recovery from the loss of a member, in clusters of several sizes."""
    def measure(run: Run) -> Samples:
        def trial(path: Path) -> float:
            return cost(run.crm, 'crm_simulate', '-x', path, '-R', '-f', 'node2')[index]

        trials = {}
        for name, generate in clusters.items():
            path = run.work / f'{name}.xml'
            if not path.exists():
                generate().write(path)
            trials[name] = partial(trial, path)
        return run.alternate(trials)
    return measure


@dataclass
class Goal:
    """A bound on the summary of `subject`: divided by that of `reference`, or absolute if there is none."""

    subject: str
    reference: str | None
    limit: float


@dataclass
class Row:
    """One benchmark. Less is better in all of them."""

    name: str
    title: str
    unit: str
    rounds: int
    measure: Callable[[Run], Samples]
    goals: list[Goal]
    # Counts are added up.
    summary: Callable[[list[float]], float] = median


SMALL, LARGE = '250 remote nodes, 2,500 resources', '1,000 remote nodes, 10,000 resources'
SCALES = {SMALL: partial(cibs.scaled_out, 5, 250, 2500), LARGE: partial(cibs.scaled_out, 5, 1000, 10000)}
HALF, FULL = '16 nodes, 500 resources', '32 nodes, 1,000 resources'
SIZES = {HALF: partial(cibs.symmetric, 16, 500), FULL: partial(cibs.symmetric, 32, 1000)}
FEW, MANY = '250 instances', '2,000 instances'
INSTANCES = {FEW: 250, MANY: 2000}
FAST, VRRP_FAST = 'crm, profile: fast', 'keepalived, advert_int 0.1'
LONG_TOKEN = 'crm, token: 30000'
ALONE = 'its agents alone'
DEFAULTS = 'crm (defaults)'
FAST_ADDRESS = f'{FAST}, address only'
ROWS = [
    Row('pair-ipmi', 'Failure to service restored, two nodes with fence_ipmilan and 1 s for each IPMI command', 's', 3,
        pair_ipmi,
        [Goal(f'crm, {event}', f'Pacemaker, {event}', limit) for event, limit in
         (('power loss of node1', 1 / 5), ('power loss of node2', 1 / 5), ('hang of node2', 1 / 2))]),
    Row('pair-proxmox', 'Failure to service restored, two guests with fence_pve and a mock of Proxmox VE', 's', 3,
        pair_proxmox,
        [Goal(f'crm, {event}', f'Pacemaker, {event}', 1 / 2) for events in PAIR_EVENTS.values() for event in events]),
    Row('power-loss', 'Power loss to service restored, at the same tolerance', 's', 5,
        equally_tolerant(crash, {LONG_TOKEN: Crm(3, token=30000)}),
        [Goal('crm', 'Pacemaker', 1 / 10), Goal(LONG_TOKEN, 'Pacemaker', 1 / 10)]),
    Row('pair', 'Power loss to service restored, two nodes with a fencing delay of 10 s for node1', 's', 3,
        partial(in_pair, crash), [Goal(f'crm, node{node}', f'Pacemaker, node{node}', 1 / 10) for node in (1, 2)]),
    Row('pair-bmc', 'Power loss to service restored, the same two nodes with BMCs that take 2.5 s', 's', 3,
        partial(in_pair, crash, fencing=SLOW_BMCS), [Goal(f'crm, node{node}', None, BMC_LATENCY + 1) for node in (1, 2)]),
    Row('pair-hang', 'Hung node to service restored, two nodes with a fencing delay of 10 s for node1', 's', 3,
        partial(in_pair, hang), []),
    Row('hang', 'Hung node to service restored, at the same tolerance', 's', 5, equally_tolerant(hang, {}),
        [Goal('crm', 'Pacemaker', 1 / 2)]),
    Row('cut-off', 'Cut-off node to service restored, at the same tolerance', 's', 5, equally_tolerant(cut_off, {}),
        [Goal('crm', 'Pacemaker', 1 / 2)]),
    # The limit of 'crm' is its check-timeout, 1 s, and 0.1 s to stop and start nginx.
    Row('unserved', 'Time without a page after a fault of the service on a host that lives', 's', 3, unserved,
        [Goal(f'{name}, {fault}', None, limit)
         for name, limit in (('crm', TOLERANCE + 2.1), (DEFAULTS, 15)) for fault in FAULTS]),
    Row('interruptions', 'Disturbances by random interruptions of up to 3 s', 'in total', 200, interruptions,
        [Goal(f'crm, {what}', None, 0) for what in ('fencings', 'stops', 'moves')], sum),
    Row('crash-3', 'Power loss to service restored, default timeouts, 3 nodes', 's', 3,
        each(crash, {'crm': Crm(3), 'crm on Corosync': CrmOnCorosync(3), 'Pacemaker': Pacemaker(3)}),
        [Goal('crm', 'Pacemaker', 1 / 12)]),
    # Pacemaker starts first: its 16 nodes keep a small machine busy while they join.
    Row('crash-16', 'Power loss to service restored, default timeouts, 16 nodes', 's', 3,
        each(crash, {'Pacemaker': Pacemaker(16), 'crm': Crm(16)}), [Goal('crm', 'Pacemaker', 1 / 12)]),
    Row('fast', 'Crash to service restored, shortest timeouts; only crm fences', 's', 5,
        each(crash, {FAST: Crm(3, profile='fast'), FAST_ADDRESS: CrmForAddress(3, profile='fast'),
                     VRRP_FAST: Keepalived(2, timing=TENTH)}),
        [Goal(FAST, VRRP_FAST, 1), Goal(FAST_ADDRESS, VRRP_FAST, 1)]),
    Row('import', 'Crash of the master of a keepalived pair, before and after crm import', 's', 3,
        each(crash, {'crm': Imported(2), 'keepalived': Keepalived(2), FAST: Imported(2, profile='fast'),
                     VRRP_FAST: Keepalived(2, timing=TENTH)}),
        [Goal('crm', 'keepalived', 1 / 3), Goal(FAST, VRRP_FAST, 1)]),
    Row('addresses', 'Outage while 500 addresses leave a master that has lost a tracked link', 'ms', 5,
        each(move_all, {'crm': Imported(2, addresses=500), 'keepalived': Keepalived(2, addresses=500),
                        VRRP_FAST: Keepalived(2, timing=TENTH, addresses=500)}),
        [Goal('crm', 'keepalived', 1), Goal('crm', VRRP_FAST, 1)]),
    # Eight times the input.
    Row('import-time', 'CPU time of crm import for a keepalived pair', 's', 3, import_time, [Goal(MANY, FEW, 10)]),
    Row('move', 'Outage during a planned move of an address and nginx', 'ms', 7,
        each(move, {'crm': Crm(3), ALONE: Agents(3)}), [Goal('crm', ALONE, 1.2)]),
    Row('recovery', 'Confirmed fencing until 333 of 1,000 resources run again, built-in agent', 's', 5,
        recovery('crm'), [Goal('crm', ALONE, 1.3)]),
    Row('recovery-shell', 'Confirmed fencing until 333 of 1,000 resources run again, shell agent', 's', 3,
        recovery('heartbeat'), [Goal('crm', ALONE, 1.3)]),
    Row('scheduler', 'Scheduler CPU time, 32 nodes and 1,000 resources', 's', 3, scheduler,
        [Goal('crm', 'Pacemaker', 1 / 200)]),
    # Four times nodes × resources, and an exponent of at most 1.15.
    Row('scheduler-growth', 'Scheduler CPU time by size', 's', 5, growth(SIZES, 0), [Goal(FULL, HALF, 4.9)]),
    # Four times the probes and 16 times nodes × resources.
    Row('scale-time', 'Scheduler CPU time, 5 members with remote nodes', 's', 3, growth(SCALES, 0), [Goal(LARGE, SMALL, 6)]),
    Row('scale-memory', 'Scheduler peak memory, 5 members with remote nodes', 'MiB', 1, growth(SCALES, 1),
        [Goal(LARGE, SMALL, 6)]),
    Row('idle', 'Idle CPU per node, profile: calm, one check a second', '% of a core', 3, idle,
        [Goal('crm', 'keepalived', 2)]),
    Row('memory', 'Memory per node, with no pages shared between hosts', 'MiB', 2, memory, [Goal('crm', None, 12)]),
]
