"""The hosts that a scene plays on: two members of a cluster, a remote host, a power switch and the agents' journal."""
import contextlib
import os
import shlex
import shutil
import signal
import subprocess
import threading
import time
import xml.etree.ElementTree as ET
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import lab
from stacks import STACKS

HERE = Path(__file__).resolve().parent
MEMBERS = ['n1', 'n2']
REMOTE = 'r1'                   # the node's name; its host calls itself `far`, and is n3 to the lab
REMOTE_ADINSTALL = '10.77.0.13'
KEY_BYTES = 4096                # as crmsh and Pacemaker's manual make it
TOKEN = 5000

# In a host, before its daemons start. /usr is never written: the agents and crm's commands are on overlays in the host's /run.
INSTALL = '''set -e
agents=$1 shared=$2 remoted=$3 binary=$4
cd /run
mkdir -p recorder referee/ocf/referee referee/ocf/heartbeat referee/sbin referee/theirs referee/ours
cd referee
cp $agents/Recorder $agents/Box ocf/referee
cp $agents/Box ocf/heartbeat/podman
cp $agents/fence_referee sbin
ln -s $shared ocf/referee/.shared
ln -s $remoted sbin/pacemaker-remoted
[ -z "$binary" ] || "$binary" links $PWD/ours
mount -t overlay overlay -o lowerdir=$PWD/ocf:/usr/lib/ocf/resource.d /usr/lib/ocf/resource.d
mount -t overlay overlay -o lowerdir=$PWD/sbin:/usr/sbin theirs
mount -t overlay overlay -o lowerdir=$PWD/ours:$PWD/sbin:/usr/sbin /usr/sbin
'''

# Spares Pacemaker its 20 seconds of waiting for a coordinator. Without crm_feature_set it would not heed fail counts.
FIRST_CIB = '''<cib validate-with="pacemaker-3.9" crm_feature_set="3.16.1" admin_epoch="0" epoch="1" num_updates="0">
<configuration><crm_config><cluster_property_set id="cib-bootstrap-options"><nvpair id="deadtime" name="dc-deadtime" value="2s"/>
<nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="false"/></cluster_property_set>
</crm_config><nodes/><resources/><constraints/></configuration><status/></cib>'''


def debians_remoted() -> Path:
    """The package pacemaker-remote cannot be installed beside pacemaker, so it is unpacked among the lab's files, once."""
    home = Path(lab.BASE) / 'pacemaker-remote'
    program = home / 'usr/sbin/pacemaker-remoted'
    if not program.exists():
        home.mkdir(parents=True, exist_ok=True)
        subprocess.run('apt-get download pacemaker-remote && dpkg -x pacemaker-remote_*.deb .', shell=True, cwd=home, check=True)
    return program


class Stuck(Exception):
    """What a scene waited for did not happen."""


class Call(NamedTuple):
    """A line of the journal."""
    host: str
    resource: str
    action: str
    result: str

    def __str__(self) -> str:
        return ' '.join(self)


class Members:
    """The lab as a stack is to see it: without the remote host."""

    def __init__(self, lab: Any) -> None:
        self.lab = lab

    def nodes(self, up_only: bool = False) -> list[str]:
        return [node for node in self.lab.nodes(up_only) if node in MEMBERS]

    def __getattr__(self, name: str) -> Any:
        return getattr(self.lab, name)


class Stage:
    """`binary` is our executable, or empty for Corosync and Pacemaker. `patience` is the limit of each wait, in seconds."""

    def __init__(self, binary: str, remoted: Path, patience: float) -> None:
        self.binary, self.remoted_program, self.patience = binary, remoted, patience
        self.lab = lab.Lab(f'remote-{os.getpid()}')
        self.daemons: Any = None
        self.shared = Path(self.lab.dir) / 'shared'
        self.key = os.urandom(KEY_BYTES)
        self.answers: list[str] = []
        self.seen = 0               # lines of the journal that were already reported
        self.children: list[subprocess.Popen[bytes]] = []
        self.power = threading.RLock()
        self.over = threading.Event()
        self.switch = threading.Thread(target=self.serve_switch)

    # ---- hosts ------------------------------------------------------------------------------------------------------

    def up(self) -> None:
        self.lab.up(3, token=TOKEN)
        (self.shared / 'off').mkdir(parents=True)
        (self.shared / 'journal').touch()
        self.switch.start()
        self.daemons = STACKS['crm' if self.binary else 'peers'](Members(self.lab))
        self.daemons.prepare()
        for node in [*MEMBERS, REMOTE]:
            self.give_key(node, self.key)
            self.install(node)
        for node in MEMBERS:
            if not self.binary:
                first = Path(self.lab.disk(node, 'var-lib-pacemaker/cib/cib.xml'))
                first.write_text(FIRST_CIB)
                shutil.chown(first, 'hacluster', 'haclient')
            self.daemons.start(node)
        self.start_remoted()
        self.until('the cluster forms', lambda: bool(self.daemons.settled(want=MEMBERS)), max(self.patience, 120))
        self.forget()

    def down(self, keep: Path | None) -> None:
        self.over.set()
        if self.switch.is_alive():
            self.switch.join()
        if keep and self.shared.exists():
            with contextlib.suppress(Stuck):
                (self.shared / 'cib.xml').write_text(self.run(self.member(), 'cibadmin --query').stdout)
            shutil.copytree(self.shared, keep, dirs_exist_ok=True)
            for host in self.lab.nodes():
                shutil.copytree(self.lab.disk(host, 'log'), keep / host, dirs_exist_ok=True)
        self.lab.down()

    @staticmethod
    def host(node: str) -> str:
        return 'n3' if node == REMOTE else node

    def install(self, node: str) -> None:
        binary = self.binary if node in MEMBERS else ''
        self.lab.exec(self.host(node), 'sh', '-c', INSTALL, 'sh', str(HERE / 'agents'), str(self.shared), str(self.remoted_program), binary)
        if node == REMOTE:
            self.must(node, 'hostname far')

    def give_key(self, node: str, key: bytes) -> None:
        path = Path(self.lab.disk(self.host(node), 'etc-pacemaker/authkey'))
        path.write_bytes(key)
        path.chmod(0o640)
        shutil.chown(path, 'root', 'haclient')

    def start_remoted(self, patient: bool = False) -> None:
        env = {'PCMK_logfile': '/var/log/pacemaker/pacemaker.log', 'PCMK_logfacility': 'none'}
        if patient:
            env['LD_PRELOAD'] = f'{self.lab.dir}/patient.so'
            subprocess.run(['gcc', '-shared', '-fPIC', '-o', env['LD_PRELOAD'], HERE / 'patient.c'], check=True)
        self.children.append(self.lab.spawn(self.host(REMOTE), 'pacemaker-remoted', env=env))
        self.until('pacemaker-remoted listens', lambda: bool(self.run(REMOTE, 'ss -Hltn sport = 3121').stdout), max(self.patience, 120))

    def remoted(self) -> list[int]:
        """The processes of pacemaker-remoted on the remote host."""
        found = []
        with self.power:
            pids = self.lab.pids(self.host(REMOTE)) if self.is_on(REMOTE) else []
        for pid in pids:
            try:
                if b'pacemaker-remoted' in Path(f'/proc/{pid}/cmdline').read_bytes():
                    found.append(pid)
            except OSError:
                pass
        return found

    def signal_remoted(self, how: signal.Signals) -> None:
        for pid in self.remoted():
            lab.send_signal(pid, how)

    def end_remoted(self, how: signal.Signals) -> None:
        self.signal_remoted(how)
        self.until('pacemaker-remoted ends', lambda: not self.remoted())

    def is_on(self, node: str) -> bool:
        return self.host(node) in self.lab.nodes(True)

    def crash(self, node: str) -> None:
        with self.power:
            if self.is_on(node):
                self.lab.kill(self.host(node))
            while self.is_on(node):
                time.sleep(0.01)

    def power_on_remote(self) -> None:
        with self.power:
            self.crash(REMOTE)
            self.lab.boot(self.host(REMOTE))
        self.install(REMOTE)
        self.start_remoted()

    def cut_off(self, node: str) -> None:
        self.lab.partition('|' + self.host(node))

    def serve_switch(self) -> None:
        while not self.over.wait(0.05):
            for request in (self.shared / 'off').iterdir():
                if request.name in [*MEMBERS, REMOTE]:
                    self.crash(request.name)
                with (self.shared / 'journal').open('a') as journal:
                    journal.write(f'switch {request.name} off done\n')
                request.unlink()

    # ---- commands ---------------------------------------------------------------------------------------------------

    def run(self, node: str, command: str, text: str | None = None) -> subprocess.CompletedProcess[str]:
        try:
            done: subprocess.CompletedProcess[str] = self.lab.exec(
                self.host(node), 'timeout', '-sKILL', str(self.patience), *shlex.split(command), check=False, input=text, timeout=None)
        except RuntimeError as off:
            raise Stuck(f'{node} is off at `{command}`') from off
        return done

    def must(self, node: str, command: str, text: str | None = None) -> str:
        done = self.run(node, command, text)
        if done.returncode:
            raise Stuck(f'`{command}` on {node} exits with {done.returncode}: {done.stderr.strip()}')
        return done.stdout

    def member(self) -> str:
        """The member that an administrator uses: n2, since scenes let n1 hold the connection and fail."""
        return 'n2' if self.is_on('n2') else 'n1'

    def admin(self, command: str, text: str | None = None) -> str:
        return self.must(self.member(), command, text)

    def write(self, node: str, name: str, text: str = '') -> None:
        """Make a file among those of Recorder."""
        self.must(node, f'sh -c "cat >/run/recorder/.new && mv /run/recorder/.new /run/recorder/{name}"', text + '\n')

    # ---- the cluster's status --------------------------------------------------------------------------------------

    def xml(self, command: str) -> ET.Element:
        try:
            return ET.fromstring(self.run(self.member(), command).stdout)
        except ET.ParseError:
            return ET.Element('nothing')

    def cib(self) -> ET.Element:
        return self.xml('cibadmin --query')

    def status(self) -> ET.Element:
        return self.xml('crm_mon -1 --inactive --output-as=xml')

    def node(self, name: str) -> str:
        found = self.status().find(f'nodes/node[@name="{name}"]')
        if found is None:
            return 'unknown'
        flags = [flag for flag in ('standby', 'maintenance', 'unclean') if found.get(flag) == 'true']
        return ' '.join(['online' if found.get('online') == 'true' else 'offline', *flags])

    def places(self, resource: str) -> str:
        """Such as `Started on r1`, or `Promoted on r1, Unpromoted on n1`."""
        found = [f'{instance.get("role")} on {node.get("name")}' + (' FAILED' if instance.get('failed') == 'true' else '')
                 for instance in self.status().iterfind(f'resources//resource[@id="{resource}"]') for node in instance.iterfind('node')]
        return ', '.join(sorted(found)) or 'Stopped'

    def attribute(self, node: str, name: str) -> str:
        """A transient attribute as the CIB has it."""
        found = self.cib().find(f'status/node_state[@uname="{node}"]/transient_attributes//nvpair[@name="{name}"]')
        return 'none' if found is None else found.get('value', '')

    # ---- waiting ----------------------------------------------------------------------------------------------------

    def until(self, what: str, done: Callable[[], bool], limit: float | None = None) -> None:
        end = time.monotonic() + (limit or self.patience)
        while not done():
            if time.monotonic() > end:
                raise Stuck(f'timed out waiting until {what}')
            time.sleep(0.4)

    def await_places(self, resource: str, places: str) -> None:
        self.until(f'{resource} is {places}', lambda: self.places(resource) == places)

    def await_call(self, call: str, times: int = 1) -> None:
        """Wait for lines of the journal that were not reported yet."""
        self.until(f'the journal has `{call}`', lambda: [str(new) for new in self.news()].count(call) >= times)

    def rest(self) -> None:
        """Wait until the coordinator has nothing to do and the CIB no longer changes."""
        def version() -> list[str | None]:
            cib = self.cib()
            return [cib.get('epoch'), cib.get('num_updates')]

        def quiet() -> bool:
            before = version()
            time.sleep(0.5)
            coordinator = self.daemons.dc(self.member())
            idle = coordinator and 'S_IDLE' in self.run(self.member(), f'crmadmin -S {coordinator}').stdout
            return bool(idle) and before == version()

        self.until('the cluster is at rest', quiet)

    # ---- answers ----------------------------------------------------------------------------------------------------

    def journal(self) -> list[Call]:
        return [Call(*line.split()) for line in (self.shared / 'journal').read_text().split('\n')[:-1]]

    def news(self) -> list[Call]:
        return self.journal()[self.seen:]

    def forget(self) -> None:
        self.seen = len(self.journal())

    def say(self, what: str, answer: object) -> None:
        self.answers.append(f'{what}: {answer}'.rstrip())

    def tell(self, what: str, only: Callable[[Call], bool] = lambda _: True) -> None:
        """Answer with what agents and the switch did since the last time, in order.

        Left out: monitors and probes that found nothing wrong, whose number and order are up to the cluster, and
        what the switch does for the second time."""
        news = self.news()
        self.seen += len(news)
        lines: list[str] = []
        for call in news:
            routine = (call.action, call.result) in (('monitor', '0'), ('monitor', '8'), ('probe', '7'))
            again = call.host == 'switch' and str(call) in lines
            if not routine and not again and only(call):
                lines.append(str(call))
        self.say(what, '' if lines else 'nothing')
        self.answers += [f'  {line}' for line in lines]

    def tell_state(self, node: str, *resources: str) -> None:
        self.say(f'node {node}', self.node(node))
        for resource in resources:
            self.say(resource, self.places(resource))

    def tell_command(self, node: str, command: str) -> None:
        done = self.run(node, command)
        self.say(f'{node}$ {command}', f'exit {done.returncode}')
        self.answers += [f'  {line}'.rstrip() for line in done.stdout.splitlines()]
