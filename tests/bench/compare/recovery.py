"""Many resources that must be started elsewhere when their node has been fenced."""
import os
import subprocess
import sys
import time
from dataclasses import dataclass

from products import Crm
from testbed import ENVIRONMENT, HERE, Failure, Host, wait_for

RESOURCES = 1000
SHARE = RESOURCES // 3
# The default of the executor: see `LrmConfig::default`.
PARALLEL = max(32, 8 * len(os.sched_getaffinity(0)))
COMMANDS = {'crm': ['/usr/sbin/crm', 'agent', 'crm', 'Dummy'],
            'heartbeat': ['/usr/lib/ocf/resource.d/heartbeat/Dummy']}


def started(host: Host, prefix: str) -> dict[str, float]:
    """When each running resource with this prefix was started, by its agent's state file."""
    files = host.path('/run/resource-agents').glob(f'Dummy-{prefix}*.state')
    return {file.name: file.stat().st_mtime for file in files}


@dataclass
class Crowded(Crm):
    """Independent resources with the agent Dummy of `agents`: crm's own, or the shell script of resource-agents."""

    agents: str = 'crm'

    def resources(self) -> str:
        lines = [f'primitive r{number} ocf:{self.agents}:Dummy op monitor interval=10s timeout=20s\n'
                 for number in range(RESOURCES)]
        return super().resources() + ''.join(lines)

    def victim(self) -> Host:
        """Distributes the resources evenly, and returns a host that runs exactly a third of them."""
        self.revive()
        for stickiness in 0, 100:
            self.testbed.hosts[0].run(f'crm configure rsc_defaults resource-stickiness={stickiness}')
            self.settle()
        counts = [len(started(host, 'r')) for host in self.testbed.hosts]
        if sum(counts) != RESOURCES or SHARE not in counts:
            raise Failure(f'the hosts run {counts} resources; one of them should run {SHARE} of {RESOURCES}')
        return self.testbed.hosts[counts.index(SHARE)]

    def recover(self) -> float:
        """Seconds from the power switch's confirmation until the last resource of the fenced host runs again."""
        testbed, victim = self.testbed, self.victim()
        lost = started(victim, 'r').keys()
        self.survivors = [host for host in testbed.hosts if host is not victim]
        testbed.fenced.clear()
        victim.power_off()

        def recovered() -> list[dict[str, float]] | None:
            # Counting first is cheaper, and leaves the processors to the agents.
            if sum(len(os.listdir(host.path('/run/resource-agents'))) for host in self.survivors) < RESOURCES:
                return None
            found = [{name: moment for name, moment in started(host, 'r').items() if name in lost}
                     for host in self.survivors]
            return found if sum(map(len, found)) >= SHARE else None

        found = wait_for('the recovery', recovered, pause=0.25)
        self.settle()
        if testbed.fenced != [victim.name]:
            raise Failure(f'{victim.name} failed, but the fenced hosts are {testbed.fenced}')
        self.shares = [len(moments) for moments in found]
        return max(moment for moments in found for moment in moments.values()) - testbed.confirmed_at

    def agents_alone(self) -> float:
        """Seconds for as many starts as in the last recovery, on the same hosts, while the cluster runs no monitors."""
        self.set_maintenance(True)
        environment = ENVIRONMENT | {'OCF_ROOT': '/usr/lib/ocf'}
        starters = [
            subprocess.Popen(host.command(sys.executable, str(HERE / 'starter.py'), str(share), str(PARALLEL),
                                          *COMMANDS[self.agents], 'start'),
                             env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
            for host, share in zip(self.survivors, self.shares)]
        for starter in starters:
            assert starter.stdout
            starter.stdout.readline()
        begin = time.time()
        for starter in starters:
            assert starter.stdin
            starter.stdin.close()
        statuses = [starter.wait() for starter in starters]
        moments = []
        for host in self.survivors:
            for name, moment in started(host, 'alone').items():
                host.path(f'/run/resource-agents/{name}').unlink()
                moments.append(moment)
        if any(statuses) or len(moments) != SHARE:
            raise Failure(f'only {len(moments)} of {SHARE} agents have started their resource')
        self.set_maintenance(False)
        return max(moments) - begin

    def set_maintenance(self, on: bool) -> None:
        self.survivors[0].run(f'crm configure property maintenance-mode={str(on).lower()}')
        self.settle()
