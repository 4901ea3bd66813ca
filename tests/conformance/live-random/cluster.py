"""Plays scenes, one after the other, on a cluster that keeps running."""
import re
from pathlib import Path

import rest
from hosts import Hosts
from recording import Play, Scene
from stage import Call, Stuck

# Longer than crm's pauses between an abort and the next plan.
LULL = 0.6
# How often hosts are started to get their node states in order.
MOST_STARTS = 20
VARIABLES = re.compile('OCF_(?:RESKEY_(?:CRM_)?|(?=RESOURCE_|CHECK_LEVEL))(.*)')


def describe(kind: str, call: Call) -> str:
    found = ((VARIABLES.fullmatch(name), ','.join(value.split())) for name, value in call.env.items())
    variables = sorted(f'{name[1]}={value}' for name, value in found if name and (value or 'notify_' not in name[1]))
    return ' '.join([kind, call.resource, call.host, call.action, call.result, '|', *variables])


class Acts:
    """What a scene can do. `seen` collects the observations of the current step."""

    def __init__(self, hosts: Hosts, scene: Scene) -> None:
        self.hosts, self.scene = hosts, scene
        self.seen: list[str] = []

    def configure(self) -> None:
        self.hosts.admin('cibadmin --modify --xml-pipe', text=f'<configuration>{"".join(self.scene.configuration)}</configuration>')

    def run(self, command: str) -> None:
        self.seen.append(f'exit {" ".join(command.split()[:2])} {self.hosts.run(command).returncode}')

    def hook(self, host: str, resource: str, action: str, commands: str) -> None:
        """The next such call runs these shell commands first. The host may be `any`."""
        self.hosts.hook(resource, action, commands, host, once=True)

    def disarm(self) -> None:
        self.hosts.disarm()

    def damage(self, host: str, resource: str, status: str) -> None:
        """Monitors and probes return this status until the service changes its role.

        The host may be `active` or `promoted`: the first on which the service is so, if there is one."""
        def matches(node: str) -> bool:
            file = self.hosts.services(node) / resource
            return node == host or (file.exists() and (host == 'active' or (host == 'promoted' and file.read_text() == '8\n')))

        for node in list(filter(matches, self.hosts.nodes))[:1]:
            self.hosts.damage(node, resource, int(status))

    def hold(self, host: str, resource: str, action: str) -> None:
        """The next such call waits for `release`."""
        (self.hosts.shared / 'gates/go').unlink(missing_ok=True)
        self.hook(host, resource, action, 'gate go')

    def lull(self) -> None:
        """Waits until the cluster has done all that it can while a call is held."""
        self.hosts.stays(lambda: rest.is_asleep(self.hosts.pids, with_agents=True), LULL)

    def release(self) -> None:
        self.hosts.open('go')

    def settle(self, seconds: str) -> None:
        """Waits until the cluster has been at rest for so long, which lets failures expire."""
        self.hosts.settle(float(seconds))


class Cluster:
    """`binary` is crm, or empty for Pacemaker. The hosts start with the first scene, and are replaced if one spoils them."""

    def __init__(self, binary: str, patience: float, keep: Path | None = None) -> None:
        self.binary, self.patience, self.keep = binary, patience, keep
        self.hosts: Hosts | None = None
        self.cost = 0.0     # the processor time of the last play, in seconds

    def close(self) -> None:
        if self.hosts:
            self.hosts.down(None)
        self.hosts = None

    def open(self) -> Hosts:
        for _ in range(MOST_STARTS):
            if self.hosts:
                return self.hosts
            self.hosts = Hosts(self.binary, self.patience)
            self.hosts.up()
            if not self.hosts.is_sorted():
                self.close()
        raise Stuck('the node states are never in the order of the nodes')

    def play(self, scene: Scene, jitter: bool = False) -> Play:
        """A play that cannot be completed ends with a line `stuck WHY`."""
        play: Play = []
        try:
            hosts = self.open()
            before = rest.processor_time(hosts.pids)
            if jitter:
                (hosts.shared / 'jitter').touch()
            self.perform(hosts, scene, play)
        except Stuck as stuck:
            self.close()
            return [*play, [f'stuck {stuck}']]
        try:
            is_clean = hosts.reset()
        except Stuck:
            is_clean = False
        self.cost = rest.processor_time(hosts.pids) - before
        if not is_clean:
            self.close()
        return play

    def perform(self, hosts: Hosts, scene: Scene, play: Play) -> None:
        logs = {path: path.stat().st_size for path in Path(hosts.lab.dir).glob('nodes/*/log/**/*.log') if path.stem in ('crm', 'pacemaker')}
        try:
            for step in scene.steps:
                acts, earlier = Acts(hosts, scene), len(hosts.journal.calls)
                hosts.step_began = hosts.journal.events
                for name, *arguments in step:
                    getattr(acts, name)(*arguments)
                play.append(acts.seen + observe(hosts, earlier))
            play.append(final_status(hosts))
        finally:
            if self.keep:
                folder = self.keep / scene.name / ('crm' if self.binary else 'pacemaker')
                folder.mkdir(parents=True, exist_ok=True)
                (folder / 'calls').write_text(''.join(f'{call.began} {call}\n' for call in hosts.journal.calls.values()))
                for path, offset in logs.items():
                    with path.open('rb') as log:
                        log.seek(offset)
                        (folder / f'{path.relative_to(hosts.lab.dir).parts[1]}.log').write_bytes(log.read())


def observe(hosts: Hosts, earlier: int) -> list[str]:
    """Waits for rest. Returns the calls after the `earlier` ones, the monitors that keep running, and the transient attributes."""
    since = hosts.settle()
    calls = sorted(list(hosts.journal.calls.values())[earlier:], key=lambda call: (call.resource, call.host))
    monitors = {describe('monitor', call) for call in calls
                if rest.is_recurring(call) and call.began >= since and call.result != 'unfinished'}
    attributes = [f'attribute {node} {name} {"TIME" if name.startswith("last-failure-") else value}'
                  for node, name, value in hosts.transient()[1]]
    return [*(describe('call', call) for call in calls if not rest.is_recurring(call)), *sorted(monitors), *attributes]


def final_status(hosts: Hosts) -> list[str]:
    """Roles and failed actions, as crm_mon reports them."""
    status, lines = hosts.status(), []
    for found in status.iterfind('resources//resource'):
        flags = [flag for flag in ('failed', 'blocked', 'orphaned', 'managed', 'failure_ignored') if found.get(flag) == 'true']
        nodes = sorted(node.get('name', '') for node in found.iterfind('node'))
        lines.append(' '.join(['role', found.get('id', ''), found.get('role', ''), *nodes, *flags]))
    for found in status.iterfind('nodes/node'):
        flags = [flag for flag in ('online', 'standby', 'maintenance') if found.get(flag) == 'true']
        lines.append(' '.join(['node', found.get('name', ''), *flags]))
    lines += ['failure {op_key} {node} {exitcode} {status}'.format(**found.attrib) for found in status.iterfind('failures/failure')]
    return sorted(lines)
