"""The hosts that a scene plays on, a power switch, and the agents' journal."""
import contextlib
import itertools
import os
import re
import shutil
import signal
import subprocess
import threading
import time
import xml.etree.ElementTree as ET
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import lab
from stacks import STACKS

HERE = Path(__file__).resolve().parent
TOKEN = 4000
SECTIONS = {'cluster_property_set': 'crm_config', 'primitive': 'resources', 'group': 'resources', 'clone': 'resources', 'alert': 'alerts'}
SCENES: dict[str, tuple[Callable[['Stage'], None], int]] = {}

# In a host, before its daemons start. /usr is never written: the agents and crm's commands are on overlays in the host's /run.
INSTALL = '''set -e
agents=$1 shared=$2 binary=$3
cd /run
mkdir -p recorder referee/ocf/referee referee/sbin referee/ours referee/init
cd referee
for copy in ocf/referee/Recorder ocf/referee/Legacy init/script; do cp $agents/Recorder $copy; done
cp $agents/fence_referee $agents/alert_referee sbin
ln -s $shared ocf/referee/.shared
[ -z "$binary" ] || "$binary" links $PWD/ours
mount -t overlay overlay -o lowerdir=$PWD/ocf:/usr/lib/ocf/resource.d /usr/lib/ocf/resource.d
mount -t overlay overlay -o lowerdir=$PWD/ours:$PWD/sbin:/usr/sbin /usr/sbin
mount --bind $PWD/ocf/referee /usr/lib/ocf/resource.d/referee
mount --bind $PWD/init /etc/init.d
'''

# Spares Pacemaker its wait for a coordinator, and keeps the machine's load from throttling it.
FIRST_CIB = '''<cib validate-with="pacemaker-3.9" crm_feature_set="3.16.1" admin_epoch="0" epoch="1" num_updates="0">
<configuration><crm_config><cluster_property_set id="cib-bootstrap-options"><nvpair id="deadtime" name="dc-deadtime" value="1s"/>
<nvpair id="load" name="load-threshold" value="10000%"/>
<nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="false"/></cluster_property_set>
</crm_config><nodes/><resources/><constraints/></configuration><status/></cib>'''


def scene(hosts: int) -> Callable[[Callable[['Stage'], None]], None]:
    """Registers a function as a scene on so many hosts."""
    return lambda play: SCENES.update({play.__name__.replace('_', '-'): (play, hosts)})


class Stuck(Exception):
    """What a scene waited for did not happen."""


@dataclass
class Call:
    """One run of an agent. Times are seconds since the machine's boot."""
    file: Path
    began: float
    host: str
    resource: str
    action: str
    result: str = 'unfinished'
    ended: float = float('inf')
    notes: list[str] = field(default_factory=list)

    @property
    def env(self) -> dict[str, str]:
        return dict(pair.split('=', 1) for pair in self.file.read_text().split('\0') if pair)

    @property
    def is_routine(self) -> bool:
        """A monitor or probe that has found nothing remarkable. Their number and order are up to the cluster."""
        if self.action.startswith('monitor') or self.action == 'status':
            return self.result in ('0', '8', 'unfinished') and not self.notes
        return (self.action, self.result) == ('probe', '7') and not self.notes

    def __str__(self) -> str:
        return f'{self.host} {self.resource} {self.action} {self.result}'


class Stage:
    """`binary` is our executable, or empty for Corosync and Pacemaker. `patience` is the limit of each wait, in seconds."""

    def __init__(self, binary: str, hosts: int, patience: float) -> None:
        self.binary, self.patience = binary, patience
        self.nodes = [f'n{number + 1}' for number in range(hosts)]
        self.lab = lab.Lab(f'live-{os.getpid()}')
        self.daemons: Any = None
        self.shared = Path(self.lab.dir) / 'shared'
        self.answers: list[str] = []
        self.seen = 0                   # calls that were already reported
        self.stopped: set[str] = set()  # hosts that are on, without daemons
        self.power = threading.RLock()
        self.over = threading.Event()
        self.switch = threading.Thread(target=self.serve_switch)

    # ---- hosts ------------------------------------------------------------------------------------------------------

    def up(self) -> None:
        self.lab.up(len(self.nodes), token=TOKEN)
        for name in ('off', 'env', 'hooks', 'gates'):
            (self.shared / name).mkdir(parents=True)
        (self.shared / 'journal').touch()
        for path in self.shared.iterdir():
            path.chmod(0o777)           # Pacemaker runs alert agents as hacluster
        shutil.copy(HERE / 'agents/common.sh', self.shared)
        self.switch.start()
        self.daemons = STACKS['crm' if self.binary else 'peers'](self.lab)
        self.daemons.prepare()
        for node in self.nodes:
            self.install(node)
            if not self.binary:
                first = Path(self.lab.disk(node, 'var-lib-pacemaker/cib/cib.xml'))
                first.write_text(FIRST_CIB)
                shutil.chown(first, 'hacluster', 'haclient')
        for node in self.nodes:
            self.daemons.start(node)
        self.until('the cluster forms', lambda: bool(self.daemons.settled()), max(self.patience, 120))
        if self.binary:
            self.admin('crm_attribute -n stonith-enabled -v false')

    def down(self, keep: Path | None) -> None:
        self.over.set()
        if self.switch.is_alive():
            self.switch.join()
        if keep and self.shared.exists():
            keep.mkdir(parents=True, exist_ok=True)
            with contextlib.suppress(Stuck):
                (keep / 'cib.xml').write_text(self.admin('cibadmin --query'))
            (keep / 'calls').write_text(''.join(f'{call.began} {call.ended} {call} {call.notes} {call.env}\n' for call in self.calls()))
            (keep / 'answers').write_text(''.join(f'{line}\n' for line in self.answers))
            for host in self.lab.nodes():
                shutil.copytree(self.lab.disk(host, 'log'), keep / host, dirs_exist_ok=True)
        self.lab.down()

    def install(self, node: str) -> None:
        self.lab.exec(node, 'sh', '-c', INSTALL, 'sh', str(HERE / 'agents'), str(self.shared), self.binary)

    def is_on(self, node: str) -> bool:
        return node in self.lab.nodes(True)

    def crash(self, node: str) -> None:
        with self.power:
            if self.is_on(node):
                self.lab.kill(node)
            while self.is_on(node):
                time.sleep(0.01)

    def leave(self, node: str) -> None:
        """A clean stop of the cluster's daemons."""
        def running(name: str) -> list[int]:
            return sorted(pid for pid in self.lab.pids(node) if lab.proc(pid, 'comm').strip() == name and lab.proc(pid, 'cmdline'))

        self.stopped.add(node)
        for name in ['crmd'] if self.binary else ['pacemakerd', 'corosync']:
            for pid in running(name)[:1]:
                lab.send_signal(pid, signal.SIGTERM)
            self.until(f'{node} has left', lambda: not running(name))

    def join(self, *nodes: str) -> None:
        for node in nodes:
            if not self.is_on(node):
                with self.power:
                    self.lab.boot(node)
                self.install(node)
            self.daemons.start(node)
            self.stopped.discard(node)
        self.until('the nodes have joined', lambda: all(self.node(node).startswith('online') for node in nodes), max(self.patience, 120))

    def serve_switch(self) -> None:
        while not self.over.wait(0.1):
            for request in (self.shared / 'off').iterdir():
                self.crash(request.name)
                request.unlink()

    # ---- commands ---------------------------------------------------------------------------------------------------

    def run(self, command: str, node: str = '', text: str | None = None) -> subprocess.CompletedProcess[str]:
        """Commands run on the last node that runs, since scenes let n1 fail."""
        try:
            node = node or [name for name in self.lab.nodes(True) if name not in self.stopped][-1]
            done: subprocess.CompletedProcess[str] = self.lab.exec(
                node, 'timeout', '-sKILL', str(self.patience), 'bash', '-c', command, check=False, input=text, timeout=None)
        except (RuntimeError, IndexError) as off:
            raise Stuck(f'the host is off at `{command}`') from off
        return done

    def admin(self, command: str, node: str = '', text: str | None = None) -> str:
        done = self.run(command, node, text)
        if done.returncode:
            raise Stuck(f'`{command}` exits with {done.returncode}: {done.stderr.strip()}')
        return done.stdout

    def load(self, *pieces: str) -> None:
        """Merges pieces (see config.py) into the configuration, in one change."""
        new = ET.Element('configuration')
        for piece in ET.fromstring(f'<all>{"".join(pieces)}</all>'):
            name = SECTIONS.get(piece.tag, 'constraints')
            section = new.find(name)
            (ET.SubElement(new, name) if section is None else section).append(piece)
        self.admin('cibadmin --modify --xml-pipe', text=ET.tostring(new, encoding='unicode'))

    def given(self, *pieces: str) -> None:
        """Loads pieces, and lets the cluster settle without telling how."""
        self.load(*pieces)
        self.rest()
        self.forget()

    def hook(self, resource: str, action: str, commands: str, on: str = 'any', once: bool = False) -> None:
        """Makes the agent run shell commands before an action. agents/common.sh has their means."""
        new = self.shared / 'hooks/.new'
        new.write_text(commands + '\n')
        new.rename(self.shared / 'hooks' / (f'{on}.{resource}.{action}' + '.once' * once))

    def fail(self, resource: str, action: str, status: int = 1, on: str = 'any', once: bool = True) -> None:
        self.hook(resource, action, f'echo ocf-exit-reason:told to fail >&2; finish {status}', on, once)

    def damage(self, node: str, resource: str, status: int = 1) -> None:
        """From now until it is restarted, the service's monitors end with this status."""
        folder = Path(f'/proc/{self.lab.pid(node)}/root/run/recorder')
        (folder / '.new').write_text(f'{status}\n')
        (folder / '.new').rename(folder / resource)

    def open(self, gate: str) -> None:
        (self.shared / 'gates' / gate).touch()

    # ---- the cluster's status --------------------------------------------------------------------------------------

    def xml(self, command: str) -> ET.Element:
        try:
            return ET.fromstring(self.run(command).stdout)
        except ET.ParseError:
            return ET.Element('nothing')

    def status(self) -> ET.Element:
        return self.xml('crm_mon -1 --inactive --output-as=xml')

    def node(self, name: str) -> str:
        found = self.status().find(f'nodes/node[@name="{name}"]')
        if found is None:
            return 'unknown'
        if found.get('pending') == 'true':
            return 'pending'
        flags = [flag for flag in ('standby', 'maintenance', 'unclean') if found.get(flag) == 'true']
        return ' '.join(['online' if found.get('online') == 'true' else 'offline', *flags])

    def attribute(self, node: str, name: str) -> str:
        """A transient attribute as the CIB has it."""
        found = self.xml('cibadmin --query').find(f'status/node_state[@uname="{node}"]/transient_attributes//nvpair[@name="{name}"]')
        return 'none' if found is None else found.get('value', 'none')

    # ---- waiting ----------------------------------------------------------------------------------------------------

    def within(self, seconds: float, done: Callable[[], object]) -> bool:
        end = time.monotonic() + seconds
        while not done():
            if time.monotonic() > end:
                return False
            time.sleep(0.3)
        return True

    def until(self, what: str, done: Callable[[], object], limit: float | None = None) -> None:
        if not self.within(limit or self.patience, done):
            raise Stuck(f'timed out waiting until {what}')

    def wait(self, *patterns: str, times: int = 1) -> None:
        """Waits for calls that were not reported yet."""
        for pattern in patterns:
            self.until(f'the journal has `{pattern}`', lambda: len(self.news(pattern)) >= times)

    def rest(self) -> None:
        """Waits until the coordinator is idle twice in a row, and agents have only monitored in between."""
        def look() -> int | None:
            idle = 'S_IDLE' in self.run('crmadmin -t 3000 -S "$(crmadmin -t 3000 -D | sed "s/.* //")"').stdout
            return sum(not call.action.startswith(('monitor', 'status')) for call in self.calls()) if idle else None

        def quiet() -> bool:
            before = look()
            time.sleep(0.6)
            return before is not None and before == look()

        self.until('the cluster is at rest', quiet)

    # ---- answers ----------------------------------------------------------------------------------------------------

    def calls(self) -> list[Call]:
        calls: dict[str, Call] = {}
        for line in (self.shared / 'journal').read_text().split('\n')[:-1]:
            id_, at, kind, *words = line.split(' ')
            if kind == 'begin':
                calls[id_] = Call(self.shared / 'env' / id_, float(at), words[0], words[1], words[2])
            elif kind == 'end':
                calls[id_].result, calls[id_].ended = words[0], float(at)
            else:
                calls[id_].notes.append(' '.join(words))
        return list(calls.values())

    def news(self, pattern: str = '') -> list[Call]:
        return [call for call in self.calls()[self.seen:] if re.search(pattern, str(call))]

    def forget(self) -> None:
        self.seen = len(self.calls())

    def say(self, what: str, answer: object = '') -> None:
        self.answers.append(f'{what}: {answer}'.rstrip())

    def tell(self, what: str, *awaited: str, by: str = 'resource', env: str = '', only: str = '', rest: bool = True) -> None:
        """Waits for some calls and for rest, and answers with what agents have done since the last time.

        Calls are in order within each `by`: `resource`, `host`, both or neither. `env` selects variables to show, `only` calls.
        A monitor that fails several times in a row is told once."""
        self.wait(*awaited)
        if rest:
            self.rest()
        news = self.news()
        self.seen += len(news)
        news = [call for call in news if not call.is_routine and call.resource != 'alert' and re.search(only, str(call))]
        news.sort(key=lambda call: [getattr(call, key) for key in by.split()])
        self.say(what, '' if news else 'nothing')
        for _, same in itertools.groupby(news, lambda call: str(call) if re.match('monitor|status|off', call.action) else id(call)):
            call = next(same)
            self.answers.append('  ' + ' '.join([str(call), *variables(call, env), *(f'({note})' for note in call.notes)]))

    def step(self, command: str, *awaited: str, **how: Any) -> None:
        """Runs a command, and tells what follows from it."""
        self.admin(command)
        self.tell(command, *awaited, **how)

    def tell_state(self, counts: bool = True) -> None:
        """Roles and failed actions as crm_mon has them, and the fail counts."""
        status, lines = self.status(), []
        for found in status.iterfind('resources//resource'):
            flags = [flag for flag in ('failed', 'blocked', 'orphaned', 'failure_ignored') if found.get(flag) == 'true']
            nodes = sorted(node.get('name', '') for node in found.iterfind('node'))
            if found.get('id') != 'power':
                lines.append(' '.join([found.get('id', ''), found.get('role', ''), *nodes, *flags]))
        failures = ['failure {op_key} on {node}: {exitcode}, {status}'.format(**found.attrib) for found in status.iterfind('failures/failure')]
        for node in self.xml('cibadmin --query').iterfind('status/node_state'):
            failures += [f'{pair.get("name")} on {node.get("uname")}' + f': {pair.get("value")}' * counts
                         for pair in node.iterfind('.//nvpair') if pair.get('name', '').startswith('fail-count') and pair.get('value')]
        self.say('state')
        self.answers += [f'  {line}' for line in sorted(lines) + sorted(failures)]

    def tell_alerts(self, what: str, env: str, hosts: bool = True) -> None:
        """The distinct alerts since the last answer, except those for cancelled monitors."""
        self.rest()
        self.say(what)
        news = [call for call in self.news(' alert ') if call.env.get('CRM_alert_desc') != 'Cancelled']
        self.answers += sorted({'  ' + ' '.join([call.host] * hosts + variables(call, env)) for call in news})
        self.forget()

    def ask(self, commands: str, node: str = '') -> None:
        """Answers with the exit status and the standard output of each line."""
        for command in map(str.strip, commands.strip().splitlines()):
            done = self.run(command, node)
            self.say(f'{node}$ {command}', f'exit {done.returncode}')
            self.answers += [f'  {line}'.rstrip() for line in done.stdout.splitlines()]


def variables(call: Call, pattern: str) -> list[str]:
    """The variables that match and are not blank, without their prefixes."""
    return [re.sub('^(OCF_RESKEY_(CRM_meta_(notify_)?)?|CRM_alert_)', '', name) + '=' + (','.join(sorted(value.split())) if name.endswith('_uname') else value)
            for name, value in sorted(call.env.items()) if value.strip() and re.search(pattern, name)] if pattern else []
