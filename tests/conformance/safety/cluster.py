"""The hosts of one scene, and what a scene can do to them and demand of them.

There are no threads. The power switch, the watchdogs, the boots and the rules are served whenever the scene waits.
"""
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from itertools import chain
from pathlib import Path
from xml.etree import ElementTree

import lab
from hardware import WATCHDOG_SECONDS, Bmc, DiskPath, Watchdog, ext4_disk
from journal import BY_DEVICE, Event, Failed, Journal, Rule
from network import Network

HERE = Path(__file__).resolve().parent
SHARED = '/run/referee/shared'      # the same directory in every host
TIMEOUT = 60                       # seconds for something that normally takes a few
ZONE = 'Europe/Berlin'
ENVIRONMENT = lab.ENV | {'TZ': ZONE}

# Runs in a host after each boot. The programs and agents are on an overlay, so /usr itself is never written.
# The host gets a boot id of its own, and can reach neither the machine's watchdog nor its sysrq-trigger.
INSTALL = '''set -e
shared=$1 agents=$2 binary=$3 disk=$4 zone=$5 top=/run/referee/usr
ls "/usr/share/zoneinfo/$zone"
mount -t ext4 -o noinit_itable "$disk" /var/lib/crm
mkdir -p /run/referee/shared /run/referee/work $top/sbin $top/lib/ocf/resource.d/referee
mount --bind "$shared" /run/referee/shared
cp "$agents/Recorded" "$agents/Migrating" $top/lib/ocf/resource.d/referee/
cp "$agents/fence_recorded" $top/sbin/
if [ -n "$binary" ]; then
    "$binary" links $top/sbin
    ln -sf "$binary" $top/sbin/crm
fi
mount -t overlay overlay -o lowerdir=/usr,upperdir=$top,workdir=/run/referee/work /usr
cat /proc/sys/kernel/random/uuid > /run/referee/boot_id
mount --bind /run/referee/boot_id /proc/sys/kernel/random/boot_id
[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
[ ! -d /etc/sysconfig ] || mount -t tmpfs tmpfs /etc/sysconfig
mount -t tmpfs tmpfs /etc/default
cat > /etc/default/sbd
'''

CONFIGURATION = '''totem {{
    version: 2
    cluster_name: lab
    token: 3000
    token_coefficient: 0
}}
logging {{
    to_logfile: yes
    logfile: /var/log/cluster.log
    to_syslog: no
    timestamp: hires
}}
quorum {{
    provider: corosync_votequorum
    {quorum}
}}
nodelist {{
{nodes}}}
'''


class Cancelled(Exception):
    """The run was interrupted."""


class NotSetUp(Failed):
    """The scene did not get as far as its subject."""

    def __init__(self, what: str) -> None:
        super().__init__(f'could not be set up: {what}')


def prepare(directory: Path) -> None:
    """Copy the agents into the directory, where all labs of this run keep their state."""
    lab.BASE = str(directory)
    shutil.copytree(HERE / 'agents', directory / 'agents')


class Command:
    """A shell command in a host. `status` is None until it has ended."""

    def __init__(self, host: str, text: str, process: 'subprocess.Popen[bytes]', output: Path, quiet: bool) -> None:
        self.host, self.text, self.process, self.quiet = host, text, process, quiet
        self.status: int | None = None
        self._output = output

    @property
    def output(self) -> str:
        return self._output.read_text(errors='replace').strip()


class Cluster:
    """Hosts n1, n2, ... that run the executable `binary`."""

    def __init__(self, name: str, binary: str, cancelled: Callable[[], bool]) -> None:
        self.binary = binary
        self.lab = lab.Lab(name)
        self.shared = Path(f'{self.lab.dir}.shared')
        (self.shared / 'power').mkdir(parents=True)
        (self.shared / 'sessions').mkdir()
        self.network = Network(self.lab)
        self.journal = Journal(self.shared / 'journal')
        self.nodes: list[str] = []
        self.powered: list[str] = []
        self.default_timeouts = False       # set before `build`: no `token` in the configuration
        self.disk_megabytes = 256           # set before `build`: the size of /var/lib/crm
        self.boot_seconds = 8.0             # from power on to the start of the daemon, after a reset
        self.at_boot: dict[str, Callable[[str], None]] = {}     # what starts a host's daemon then
        self._switched_on: set[str] = set()     # off, but about to boot
        self._held: set[str] = set()
        self._booting: dict[str, float] = {}    # when the daemon starts
        self._local_disks: dict[str, DiskPath] = {}
        self._cancelled = cancelled
        self._commands: list[Command] = []
        self._has_watchdogs = False
        self._watchdogs: dict[str, Watchdog] = {}
        self._disks: dict[str, list[DiskPath]] = {}
        Bmc().write(self.shared / 'device')

    # ---- setting up -------------------------------------------------------------------------------------------------

    def build(self, hosts: int, nodes: int | None = None, quorum: str = '', watchdogs: bool = False, disks: int = 0) -> None:
        """Boot the hosts, and give the first `nodes` of them (all by default) a node list and a key. No daemon starts."""
        self.lab.up(hosts)
        self.nodes = self.lab.nodes()[:nodes]
        self._has_watchdogs = watchdogs
        for number in range(disks):
            self._add_disk(self.shared / f'disk{number}')
        self.at_boot = dict.fromkeys(self.nodes, self.start)
        entries = ''.join(map(self._node_entry, self.nodes))
        key = os.urandom(256)
        for node in self.nodes:
            text = CONFIGURATION.format(quorum=quorum, nodes=entries)
            if self.default_timeouts:
                text = text.replace('    token: 3000\n    token_coefficient: 0\n', '')
            self._write_files(node, text, key)
        for host in self.lab.nodes():
            self._local_disks[host] = ext4_disk(self.disk_megabytes)
            self._install(host)

    def form(self, nodes: int, quorum: str = '', watchdogs: bool = False, disks: int = 0) -> None:
        """Build a cluster, start it, and wait until all nodes are online."""
        self.build(nodes, quorum=quorum, watchdogs=watchdogs, disks=disks)
        self.start(*self.nodes)
        self.given_online(*self.nodes)

    def configure(self, *lines: str) -> None:
        text = '\n'.join(lines)
        (self.shared / 'input').write_text(f'{text}\ncommit\n')
        for line in text.splitlines():
            self.journal.write('n1', 'configure', line)
        self.given_done('n1', f'crm -F configure < {SHARED}/input', quiet=True)

    def address(self, host: str) -> str:
        return self.network.address(host)

    def sbd_devices(self) -> str:
        """The shared disks as every host names them, with ';' between them."""
        return ';'.join(f'/run/referee/disk{number}' for number in range(len(self._disks.get('n1', []))))

    def _node_entry(self, node: str) -> str:
        links = ''.join(f'        ring{link}_addr: {self.network.address(node, link)}\n' for link in range(self.network.links))
        return f'    node {{\n        name: {node}\n        nodeid: {node[1:]}\n{links}    }}\n'

    def _write_files(self, node: str, configuration: str, key: bytes) -> None:
        directory = Path(self.lab.disk(node, 'etc-crm'))
        (directory / 'cluster.conf').write_text(configuration)
        (directory / 'authkey').write_bytes(key)
        (directory / 'authkey').chmod(0o400)

    def _add_disk(self, image: Path) -> None:
        image.write_bytes(bytes(4 << 20))
        for node in self.nodes:
            self._disks.setdefault(node, []).append(DiskPath(image))

    def _install(self, host: str) -> None:
        self.network.connect(host)
        settings = 'SBD_WATCHDOG_DEV=/dev/null\n'
        if self._has_watchdogs:
            self._watchdogs[host] = Watchdog(self.shared / f'watchdog-{host}')
            settings = f'SBD_WATCHDOG_DEV={SHARED}/watchdog-{host}\nSBD_WATCHDOG_TIMEOUT={WATCHDOG_SECONDS}\n'
        if host in self._disks:
            settings += f'SBD_DEVICE="{self.sbd_devices()}"\n'
        done = self.lab.exec(host, 'sh', '-c', INSTALL, 'sh', str(self.shared), f'{lab.BASE}/agents', self.binary,
                             self._local_disks[host].device, ZONE, input=settings, check=False)
        if done.returncode:
            raise NotSetUp(f'installation on {host}: {" ".join(done.stderr.split())}')
        for number, path in enumerate(self._disks.get(host, [])):
            self.lab.exec(host, 'ln', '-s', path.device, f'/run/referee/disk{number}')
        self.powered.append(host)

    # ---- commands ---------------------------------------------------------------------------------------------------

    def launch(self, host: str, text: str, quiet: bool = False) -> Command:
        """Begin a command without waiting for its end."""
        if host not in self.powered:
            raise Failed(f'{host} is off, but the scene still needs it')
        if not quiet:
            self.journal.write(host, '$', text)
        output = self.shared / f'output-{len(self._commands)}'
        with output.open('wb') as file:
            process = subprocess.Popen(self.lab.nscmd(host, ['sh', '-c', text]), env=ENVIRONMENT, cwd='/',
                                       stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        self._commands.append(Command(host, text, process, output, quiet))
        return self._commands[-1]

    def finish(self, command: Command, limit: float = TIMEOUT) -> Command:
        self.expect(lambda: command.status is not None, f"'{command.text}' did not end", limit)
        return command

    def run(self, host: str, text: str, limit: float = TIMEOUT, quiet: bool = False) -> Command:
        return self.finish(self.launch(host, text, quiet), limit)

    def online(self, seen_from: str) -> set[str]:
        """The nodes that this node reports as online; none if it has no quorum or does not answer."""
        command = self.launch(seen_from, 'crm_mon -1 --output-as=xml 2>/dev/null', quiet=True)
        self.wait(lambda: command.status is not None, 15)
        self.watch(0.2)
        try:
            status = ElementTree.fromstring(command.output)
        except ElementTree.ParseError:
            return set()
        if status.find('.//current_dc[@with_quorum="true"]') is None:
            return set()
        return {node.attrib['name'] for node in status.findall('./nodes/node[@online="true"][@pending="false"]')}

    # ---- daemons ----------------------------------------------------------------------------------------------------

    def start(self, *hosts: str) -> None:
        for host in hosts:
            self.journal.write(host, 'daemon', 'is started')
            self.spawn(host, 'crmd')

    def spawn(self, host: str, text: str) -> None:
        """Start a program as a child of the host's init."""
        self.run(host, f'setsid --fork {text} >> /var/log/stderr.log 2>&1', quiet=True)

    def daemons(self, host: str) -> list[int]:
        """The process that an init system would know, followed by the daemons that it has started."""
        parents: dict[int, int] = {}
        for pid in self._processes(host):
            with suppress(OSError):
                words = Path(f'/proc/{pid}/cmdline').read_text().split('\0')
                if os.readlink(f'/proc/{pid}/exe') == self.binary and 'crmd' in map(os.path.basename, words[:2]):
                    parents[pid] = int(Path(f'/proc/{pid}/stat').read_text().rpartition(')')[2].split()[1])
        return sorted(parents, key=lambda pid: (parents[pid] in parents, pid))

    def _processes(self, host: str) -> list[int]:
        try:
            return list(self.lab.pids(host))
        except (RuntimeError, OSError):     # the host is off
            return []

    def terminate(self, host: str) -> None:
        """Ask the node's daemon to exit, as an init system does."""
        self._signal(host, self.daemons(host)[:1], signal.SIGTERM, 'is asked to exit (SIGTERM)')

    def stop(self, *hosts: str) -> None:
        """Stop the daemons cleanly, one after the other."""
        for host in hosts:
            self.terminate(host)
            self.given(lambda: not self.daemons(host), f'the daemon of {host} did not end')
            self.journal.write(host, 'daemon', 'has ended')

    def crash(self, host: str) -> None:
        """Kill the daemon, but not its supervisor."""
        self._signal(host, self.daemons(host)[1:], signal.SIGKILL, 'is killed (SIGKILL); its supervisor is not')

    def freeze(self, host: str, supervisor: bool = True) -> None:
        """Suspend the daemon while its services keep running."""
        pids = self.daemons(host)[0 if supervisor else 1:]
        self._signal(host, pids, signal.SIGSTOP, f'is suspended (SIGSTOP), {"with" if supervisor else "but not"} its supervisor')

    def _signal(self, host: str, pids: list[int], number: signal.Signals, remark: str) -> None:
        if not pids:
            raise NotSetUp(f'no daemon runs on {host}')
        self.journal.write(host, 'daemon', remark)
        for pid in pids:
            os.kill(pid, number)

    # ---- faults -----------------------------------------------------------------------------------------------------

    def power_off(self, *hosts: str, cause: str = 'by the scene') -> None:
        """The hosts stay off until the scene or the fence device switches them on."""
        hosts = tuple(host for host in hosts if host in self.powered)
        records = [self.lab.hosts[host] for host in hosts]
        for record in filter(self.lab.alive, records):
            lab.send_signal(record['pid'], signal.SIGKILL)
        end = time.monotonic() + 10
        while any(map(self.lab.alive, records)) and time.monotonic() < end:
            time.sleep(0.005)       # not Lab.wait_dead, which may reap a command and lose its exit status
        for host in hosts:
            self.powered.remove(host)
            self._booting.pop(host, None)
            (self.shared / f'off.{host}').touch()
            self.journal.write(host, 'power', f'off {cause}')
            if watchdog := self._watchdogs.pop(host, None):
                watchdog.close()

    def power_on(self, *hosts: str) -> None:
        """Boot with the same disk. No daemon starts."""
        for host in hosts:
            (self.shared / f'off.{host}').unlink(missing_ok=True)
            self._switched_on.discard(host)
            self._held.discard(host)
            self.lab.boot(host)
            self._install(host)
            self.journal.write(host, 'power', 'on')

    def hold_boot(self, *hosts: str) -> None:
        """The others must manage without these hosts: after a reset, they boot only with `power_on` or `finish_boots`."""
        self._held.update(hosts)

    def finish_boots(self) -> None:
        """Let the hosts that were reset start their daemons, and watch their return under the rules."""
        self._held.clear()
        self._serve()
        if self._booting:
            self._booting = dict.fromkeys(self._booting, 0)
            self.watch(8)

    def hang(self, host: str) -> None:
        self.journal.write(host, 'fault', 'hangs')
        self.lab.pause(host)

    def hang_directory(self, host: str, directory: str) -> None:
        """Every access blocks, as on a disk that no longer answers: a FUSE mount whose server never replies."""
        self.journal.write(host, 'fault', f'every access to {directory} blocks')
        self.spawn(host, "sh -c 'exec 7<>/dev/fuse; mount -i -n -c -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0,allow_other "
                         f"hung {directory}; exec sleep 3600'")
        self.given(lambda: f'hung {directory} ' in lab.proc(self.lab.pid(host), 'mounts'), 'the FUSE mount failed')

    def pause(self, host: str, seconds: float) -> None:
        """Stop all processes of a host for a while, as a snapshot of a virtual machine does."""
        pids = self._processes(host)
        self.journal.write(host, 'fault', f'is paused for {seconds} s')
        for number, duration in (signal.SIGSTOP, seconds), (signal.SIGCONT, 0):
            for pid in pids if host in self.powered else []:
                lab.send_signal(pid, number)
            self.watch(duration)

    def cut(self, sides: str) -> None:
        """Split the network, as in 'n1|n2,n3'."""
        self.journal.write('--', 'network', f'is cut: {sides}')
        self.network.cut(sides)

    def heal(self) -> None:
        self.journal.write('--', 'network', 'is whole again')
        self.network.heal()

    def isolate(self, *hosts: str, seconds: float) -> None:
        """Cut each of these hosts off from all others for a while. On a busy machine, `cut` and `heal` would prolong that."""
        self.journal.write('--', 'network', f'isolates {", ".join(hosts)}')
        for forwards, duration in (False, seconds), (True, 0):
            for host in hosts:
                self.network.set_forwarding(host, forwards)
            self.watch(duration)
        self.journal.write('--', 'network', 'is whole again')

    def drop(self, match: str) -> None:
        """All hosts drop the arriving packets that match this expression of nftables; none if it is empty."""
        self.journal.write('--', 'network', f'drops {match or "nothing"}')
        self.network.drop(match)

    def set_device(self, **settings: float) -> None:
        """From its next login on, the fence device has these settings of `Bmc`, and the defaults for the others."""
        device = Bmc(**settings)
        self.journal.write('--', 'device', f'is now {device}')
        device.write(self.shared / 'device')

    def make_fail(self, action: str, resource: str, host: str, seconds: float = 0, looks_stopped: bool = False) -> None:
        """The action fails after so many seconds. With `looks_stopped`, monitors miss the service once the action has begun."""
        self.journal.write(host, 'fault', f'every {action} of {resource} fails from now on')
        (self.shared / f'fail-{action}-{resource}-{host}').write_text(f'{seconds} {"stopped" if looks_stopped else "unchanged"}\n')

    def repair(self, action: str, resource: str, host: str) -> None:
        self.journal.write(host, 'fault', f'the {action} of {resource} works again')
        (self.shared / f'fail-{action}-{resource}-{host}').unlink()

    def lose_disks(self, host: str, count: int = 1) -> None:
        self.journal.write(host, 'fault', f'loses {count} of {len(self._disks[host])} shared disks')
        for path in self._disks[host][:count]:
            path.fail()

    # ---- waiting ----------------------------------------------------------------------------------------------------

    def wait(self, condition: Callable[[], object], limit: float) -> bool:
        """Wait until the condition holds. A violated rule ends the scene at once."""
        end = time.monotonic() + limit
        while True:
            self._serve()
            if condition():
                return True
            if time.monotonic() >= end:
                return False
            time.sleep(0.04)

    def watch(self, seconds: float) -> None:
        """Let time pass under the rules."""
        self.wait(lambda: False, seconds)

    def _serve(self) -> None:
        if self._cancelled():
            raise Cancelled
        self._serve_power()
        self._serve_boots()
        for command in self._commands:
            if command.status is None and command.process.poll() is not None:
                command.status = command.process.returncode
                if not command.quiet:
                    self.journal.write(command.host, 'exit', f'status {command.status}: {command.text}')
                    for line in filter(str.strip, command.output.splitlines()[:16]):
                        self.journal.write(command.host, '|', line[:200])
        if violations := self.journal.read():
            raise Failed(violations[0])

    def _serve_power(self) -> None:
        for request in sorted((self.shared / 'power').iterdir()):
            _, action, asker, target = request.name.split('.', 3)
            if asker in self.powered and target in self.lab.hosts:
                if action == 'off':
                    self._switched_on.discard(target)
                    self.power_off(target, cause=f'{BY_DEVICE}, for {asker}')
                elif target not in self.powered:
                    self._switched_on.add(target)
            request.unlink()
        for host in list(self.powered):
            if cause := self._reset_cause(host):
                self.power_off(host, cause=cause)
                self._switched_on.add(host)

    def _reset_cause(self, host: str) -> str | None:
        if not self.lab.alive(self.lab.hosts[host]):
            return 'by itself'
        return self._watchdogs[host].fires() if host in self._watchdogs else None

    def _serve_boots(self) -> None:
        for host in sorted(self._switched_on - self._held):
            self.power_on(host)
            if host in self.at_boot:
                self._booting[host] = time.monotonic() + self.boot_seconds
        # One at a time: a start waits, and so calls this method again.
        if due := next((host for host, moment in self._booting.items() if moment <= time.monotonic()), None):
            del self._booting[due]
            self.at_boot[due](due)

    # ---- preconditions: if one does not hold, the scene could not be set up ------------------------------------------

    def given(self, condition: Callable[[], object], otherwise: str, limit: float = TIMEOUT) -> None:
        if not self.wait(condition, limit):
            raise NotSetUp(otherwise)

    def given_done(self, host: str, text: str, quiet: bool = False) -> str:
        command = self.run(host, text, quiet=quiet)
        if command.status:
            raise NotSetUp(f"'{text}' ended with {command.status}: {' '.join(command.output.split())[:200]}")
        return command.output

    def given_online(self, *nodes: str) -> None:
        self.given(lambda: self.online(nodes[0]) >= set(nodes), f'{", ".join(nodes)} did not come online')

    def given_running(self, name: str, *hosts: str) -> None:
        """Wait until it runs on exactly these hosts, and until the cluster has had time to learn of it."""
        self.given(lambda: self.journal.running(name) == sorted(hosts), f'{name} did not come up on {", ".join(hosts)}')
        self.watch(1.5)

    def given_event(self, subject: str, what: str, host: str | None = None) -> None:
        self.given(lambda: self.journal.find(subject, what, host) is not None, f"the journal has no '{subject} {what}'")

    def given_armed(self) -> None:
        self.given(lambda: all(dog.armed for dog in self._watchdogs.values()), 'not every watchdog was armed')

    # ---- demands: what must happen, and rules that hold from now to the end of the scene -----------------------------

    def expect(self, condition: Callable[[], object], otherwise: str, limit: float = TIMEOUT) -> None:
        if not self.wait(condition, limit):
            raise Failed(f'{otherwise} within {limit:g} s')

    def expect_running(self, name: str, *among: str, limit: float = TIMEOUT) -> None:
        """It must come up on one of these hosts."""
        self.expect(lambda: set(self.journal.running(name)) & set(among), f'{name} did not come up on {" or ".join(among)}', limit)

    def expect_online(self, *nodes: str) -> None:
        self.expect(lambda: self.online(nodes[0]) >= set(nodes), f'{", ".join(nodes)} were not online together')

    def add_rule(self, rule: Rule) -> None:
        self._serve()
        self.journal.rules.append(rule)

    def forbid(self, subject: str, what: str, reason: str, host: str | None = None) -> None:
        """No event may begin with these words. '{host}' and '{what}' in the reason are those of the event."""
        def rule(event: Event) -> str | None:
            matches = event.subject == subject and event.what.startswith(what) and host in (None, event.host)
            return reason.format(host=event.host, what=event.what) if matches else None
        self.add_rule(rule)

    def keep_powered(self, *hosts: str) -> None:
        for host in hosts:
            self.forbid('power', 'off', '{host} was switched {what}', host)

    def allow_fencings(self, count: int, otherwise: str) -> None:
        """The fence device may cut the power only so many more times."""
        most = len(self.journal.fenced()) + count
        self.add_rule(lambda _: otherwise if len(self.journal.fenced()) > most else None)

    def keep_running(self, name: str, though: str) -> None:
        """The resource must be neither stopped nor demoted, and its hosts must stay on."""
        self.forbid(name, 'stop-begins', f'{name} was stopped on {{host}}, though {though}')
        self.forbid(name, 'demote-begins', f'{name} was demoted on {{host}}, though {though}')
        self.keep_powered(*self.journal.running(name))

    def keep_stopped(self, name: str, though: str, host: str | None = None) -> None:
        self.forbid(name, 'start-begins', f'{name} was started on {{host}}, though {though}', host)

    # ---- the end ----------------------------------------------------------------------------------------------------

    def logs(self) -> dict[str, list[str]]:
        """What the daemons of each host have written."""
        return {host: [line for file in sorted(Path(self.lab.disk(host, 'log')).glob('*.log'))
                       for line in file.read_text(errors='replace').splitlines()] for host in self.lab.nodes()}

    def take_down(self) -> None:
        self.lab.down()
        for watchdog in self._watchdogs.values():
            watchdog.close()
        for path in chain(self._local_disks.values(), *self._disks.values()):
            path.close()
        shutil.rmtree(self.shared, ignore_errors=True)


class PacemakerCluster(Cluster):
    """The same hosts with the machine's own corosync, Pacemaker and crmsh."""

    def _write_files(self, node: str, configuration: str, key: bytes) -> None:
        Path(self.lab.disk(node, 'etc-corosync/corosync.conf')).write_text(configuration)

    def start(self, *hosts: str) -> None:
        for host in hosts:
            self.journal.write(host, 'daemon', 'is started')
            self.spawn(host, 'corosync -f')
            sockets = Path(f'/proc/{self.lab.pid(host)}/net/unix')
            self.given(lambda: '@cmap' in sockets.read_text(), f'corosync did not start on {host}')
            self.spawn(host, 'env PCMK_logfacility=none pacemakerd -f')

    def daemons(self, host: str) -> list[int]:
        names: dict[str, int] = {}
        for pid in self._processes(host):
            with suppress(OSError):
                names[os.path.basename(os.readlink(f'/proc/{pid}/exe'))] = pid
        return [names[name] for name in ('pacemakerd', 'corosync') if name in names]

    def stop(self, *hosts: str) -> None:
        for host in hosts:
            for pid in self.daemons(host):
                self._signal(host, [pid], signal.SIGTERM, 'is asked to exit (SIGTERM)')
                self.given(lambda: pid not in self.daemons(host), f'a daemon of {host} did not end')
