"""The benchmarks: what is compared, how it is measured, and the goals."""
import contextlib
import random
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import cibs
from lab import ENVIRONMENT, Failure, Lab, wait_for
from stacks import (
    Agents,
    Crm,
    CrmForAddress,
    CrmOnCorosync,
    Imported,
    Keepalived,
    Pacemaker,
    Stack,
)

Samples = dict[str, list[float]]
IDLE_SECONDS = 8
TENTH = ' version 3\n advert_int 0.1\n'


@dataclass
class Run:
    """What one invocation measures with."""

    crm: Path
    work: Path
    rounds: int
    without: list[str]

    def wants(self, kind: type[Stack]) -> bool:
        return not (kind is Pacemaker and 'pacemaker' in self.without or
                    kind is Keepalived and 'keepalived' in self.without or
                    kind is CrmOnCorosync and 'corosync-engine' in self.without)

    @contextlib.contextmanager
    def labs(self, stacks: Mapping[str, Stack], account: bool = False) -> Iterator[dict[str, Stack]]:
        """Starts each stack in a lab of its own. They all run until the block ends."""
        wanted = {name: stack for name, stack in stacks.items() if self.wants(type(stack))}
        for stack in wanted.values():
            require('nginx', *stack.programs)
        with contextlib.ExitStack() as cleanup:
            for name, stack in wanted.items():
                progress(f'starting {name}')
                lab = Lab(self.work, stack.size)
                cleanup.callback(lab.close)
                stack.install(lab, self.crm)
                for host in lab.hosts:
                    if account:
                        host.account()
                    host.boot()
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


def crash(stack: Stack) -> float:
    """Seconds from the power loss of the active host until another one serves the page."""
    lab = stack.lab
    for host in lab.hosts:
        if not host.pid:
            host.boot()
            stack.start(host)
    stack.settle()
    # The crash must fall anywhere between two heartbeats.
    time.sleep(1 + random.random())
    victim = lab.server()
    lab.fenced.clear()
    begin = time.monotonic()
    victim.power_off()
    wait_for('the failover', lambda: lab.fetch() not in (None, victim.name), 120, 0.003)
    seconds = time.monotonic() - begin
    if stack.fences and set(lab.fenced) != {victim.name}:
        raise Failure(f'{victim.name} crashed, but the fenced hosts are {lab.fenced}')
    return seconds


def move(stack: Stack) -> float:
    """Milliseconds between the last page from the old host and the first from the new one."""
    lab = stack.lab
    stack.settle()
    # A client ignores a gratuitous ARP within a second of the previous one.
    time.sleep(1.1)
    source = lab.server()
    target = lab.hosts[source.number % stack.size]
    with lab.client() as answers:
        wait_for('the web page', lambda: answers)
        stack.move(source, target)
        wait_for('the move', lambda: answers[-1][1] == target.name)
    last = max(moment for moment, name in answers if name == source.name)
    return 1000 * (min(moment for moment, name in answers if name == target.name) - last)


def each(trial: Callable[[Stack], float], stacks: Mapping[str, Stack]) -> Callable[[Run], Samples]:
    def measure(run: Run) -> Samples:
        with run.labs(stacks) as running:
            return run.alternate({name: partial(trial, stack) for name, stack in running.items()})
    return measure


def idle(run: Run) -> Samples:
    """Percent of a core per host. All stacks are measured during the same seconds."""
    stacks = {'crm': CrmForAddress(2, profile='calm', check=True),
              'crm, imported': Imported(2, check=True, profile='calm'),
              'keepalived': Keepalived(2, check=True)}
    with run.labs(stacks, account=True) as running:
        def used() -> dict[str, float]:
            return {name: sum(host.cpu_seconds() for host in stack.lab.hosts) / stack.size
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
    stacks = {'crm': Crm(3), 'crm, executable not shared': Crm(3, unshared=True), 'Pacemaker': Pacemaker(3),
              'keepalived': Keepalived(2, check=True)}
    with run.labs(stacks) as running:
        samples: Samples = {name: [] for name in running}
        for _ in range(run.rounds):
            time.sleep(2)
            for name, stack in running.items():
                samples[name] += [host.memory() for host in stack.lab.hosts]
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


def scale_out(index: int) -> Callable[[Run], Samples]:
    """CPU seconds (0) or MiB (1) to plan the recovery from the loss of a member that holds remote connections."""
    def measure(run: Run) -> Samples:
        def trial(path: Path) -> float:
            return cost(run.crm, 'crm_simulate', '-x', path, '-R', '-f', 'node2')[index]

        trials = {}
        for name, remotes in SCALES.items():
            path = run.work / f'remotes-{remotes}.xml'
            if not path.exists():
                cibs.scaled_out(5, remotes, 10 * remotes).write(path)
            trials[name] = partial(trial, path)
        return run.alternate(trials)
    return measure


@dataclass
class Goal:
    """A bound on the median of `subject`: divided by that of `reference`, or absolute if there is none."""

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


SMALL, LARGE = '250 remote nodes, 2,500 resources', '1,000 remote nodes, 10,000 resources'
SCALES = {SMALL: 250, LARGE: 1000}
FAST, VRRP_FAST = 'crm, profile: fast', 'keepalived, advert_int 0.1'
FAST_ADDRESS = f'{FAST}, address only'
ROWS = [
    Row('crash-3', 'Crash to service restored, 3 nodes, with fencing', 's', 3,
        each(crash, {'crm': Crm(3), 'crm on Corosync': CrmOnCorosync(3), 'Pacemaker': Pacemaker(3)}),
        [Goal('crm', 'Pacemaker', 1 / 12)]),
    # Pacemaker starts first: its 16 nodes keep a small machine busy while they join.
    Row('crash-16', 'Crash to service restored, 16 nodes, with fencing', 's', 2,
        each(crash, {'Pacemaker': Pacemaker(16), 'crm': Crm(16)}), [Goal('crm', 'Pacemaker', 1 / 12)]),
    Row('fast', 'Crash to service restored, shortest timeouts; only crm fences', 's', 5,
        each(crash, {FAST: Crm(3, profile='fast'), FAST_ADDRESS: CrmForAddress(3, profile='fast'),
                     VRRP_FAST: Keepalived(2, timing=TENTH)}),
        [Goal(FAST, VRRP_FAST, 1), Goal(FAST_ADDRESS, VRRP_FAST, 1)]),
    Row('import', 'Crash of the master of a keepalived pair, before and after crm import', 's', 3,
        each(crash, {'crm': Imported(2), 'keepalived': Keepalived(2), FAST: Imported(2, profile='fast'),
                     VRRP_FAST: Keepalived(2, timing=TENTH)}),
        [Goal('crm', 'keepalived', 1 / 3), Goal(FAST, VRRP_FAST, 1)]),
    Row('move', 'Outage during a planned move of an address and nginx', 'ms', 7,
        each(move, {'crm': Crm(3), 'its agents alone': Agents(3)}), [Goal('crm', 'its agents alone', 1.2)]),
    Row('scheduler', 'Scheduler CPU time, 32 nodes and 1,000 resources', 's', 2, scheduler,
        [Goal('crm', 'Pacemaker', 1 / 200)]),
    # Four times the probes and 16 times nodes × resources.
    Row('scale-time', 'Scheduler CPU time, 5 members with remote nodes', 's', 3, scale_out(0), [Goal(LARGE, SMALL, 6)]),
    Row('scale-memory', 'Scheduler peak memory, 5 members with remote nodes', 'MiB', 1, scale_out(1),
        [Goal(LARGE, SMALL, 6)]),
    Row('idle', 'Idle CPU per node, profile: calm, one check a second', '% of a core', 3, idle,
        [Goal('crm', 'keepalived', 2)]),
    Row('memory', 'Memory per node (PSS)', 'MiB', 2, memory, [Goal('crm', None, 10)]),
]
