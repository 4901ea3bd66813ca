"""Cluster hosts in namespaces on one machine. See README.md."""
import ctypes
import fcntl
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import time
from contextlib import suppress
from pathlib import Path

HERE = Path(__file__).resolve().parent
BASE = os.environ.get('LAB_STATE', '/var/tmp/peerlab')
ENV = {'PATH': '/usr/sbin:/usr/bin:/sbin:/bin', 'HOME': '/run/home', 'LANG': 'C.UTF-8', 'TERM': 'dumb', 'USER': 'root',
       'LOGNAME': 'root'}
NET = '10.77.0.'
CLIENT = NET + '250'
BOOT_TIMEOUT = 60
QUIET = {'stdin': subprocess.DEVNULL, 'stdout': subprocess.DEVNULL, 'stderr': subprocess.DEVNULL}
LIBC = ctypes.CDLL(None, use_errno=True)
SIOCGIFFLAGS, SIOCSIFFLAGS, IFF_UP = 0x8913, 0x8914, 1
IFREQ = struct.Struct('16sH22x')


def proc(pid, name):
    """The content of /proc/PID/NAME, or '' if the process has exited."""
    try:
        return Path(f'/proc/{pid}/{name}').read_text(errors='replace')
    except OSError:
        return ''


def proc_link(pid, name):
    """The target of the link /proc/PID/NAME, or '' if the process has exited."""
    try:
        return os.readlink(f'/proc/{pid}/{name}')
    except OSError:
        return ''


def start_time(pid):
    """Distinguishes a process from a later one with the same ID. None if it has exited."""
    fields = proc(pid, 'stat').rpartition(')')[2].split()
    return int(fields[19]) if fields and fields[0] not in 'ZX' else None


def send_signal(pid, number):
    """Signal a process that may exit at any moment."""
    with suppress(ProcessLookupError):
        os.kill(pid, number)


def enter_namespace(file):
    """Move the calling thread into the namespace that the open file stands for."""
    if LIBC.setns(file.fileno(), 0):
        raise OSError(ctypes.get_errno(), f'cannot enter {file.name}')


def wait_for(condition, timeout):
    """Poll until the condition is true or the timeout has passed, and return its last value."""
    end = time.monotonic() + timeout
    while not (value := condition()) and time.monotonic() < end:
        time.sleep(0.005)
    return value


class Lab:
    """The hosts n1, n2, ..., and the network namespaces 'switch' and 'client'.

    A lab reaps all children of its process, so labs that run in parallel need a process each.
    """

    def __init__(self, name):
        self.dir = os.path.join(BASE, name)
        self.hosts = {}
        self.token = None
        self._networks = {}

    # ---- processes --------------------------------------------------------------------------------------------------

    @staticmethod
    def alive(record):
        return bool(record.get('start')) and start_time(record['pid']) == record['start']

    def pid(self, name):
        record = self.hosts.get(name) or self._networks.get(name, {})
        if not self.alive(record):
            raise RuntimeError(f'{name} is not up')
        return record['pid']

    def pids(self, host):
        namespace = os.readlink(f'/proc/{self.pid(host)}/ns/pid')
        return [int(pid) for pid in os.listdir('/proc') if pid.isdigit() and proc_link(pid, 'ns/pid') == namespace]

    def mem(self, host):
        """The RSS and PSS in KiB of the host's programs, by name."""
        usage = {}
        for pid in self.pids(host):
            name = proc(pid, 'comm').strip()
            sizes = dict(re.findall(r'^(\w+):\s+(\d+) kB', proc(pid, 'smaps_rollup'), re.MULTILINE))
            if sizes and name not in ('labinit', 'nsenter', 'sh'):
                rss, pss = usage.get(name, (0, 0))
                usage[name] = (rss + int(sizes['Rss']), pss + int(sizes['Pss']))
        return usage

    def ns(self, name, *command, check=True, **options):
        """Run a command in a network namespace only."""
        return subprocess.run(['nsenter', '-t', str(self.pid(name)), '-n', '--', *command], check=check, **options)

    def nscmd(self, name, command):
        """The command line that runs a command in a host."""
        namespaces = ['-n'] if name in self._networks else ['-m', '-u', '-i', '-n', '-p']
        return ['nsenter', '-t', str(self.pid(name)), *namespaces, '--', *command]

    def exec(self, host, *command, check=True, timeout=120, input=None):
        """Run a command in a host, and capture its output. A single argument may be a shell command."""
        if len(command) == 1 and re.search(r'[\s;|&$]', command[0]):
            command = ('sh', '-c', command[0])
        return subprocess.run(self.nscmd(host, command), check=check, text=True, env=ENV, timeout=timeout, input=input,
                              cwd='/', stdin=subprocess.DEVNULL if input is None else None, capture_output=True)

    def spawn(self, host, *command, log='/dev/null', env=None):
        """Start a daemon in a host. Its parent is outside, and it dies with the host."""
        wrapped = ['setsid', '--', 'sh', '-c', f'exec "$@" >>{log} 2>&1 </dev/null', 'sh', *command]
        return subprocess.Popen(self.nscmd(host, wrapped), env=ENV | (env or {}), start_new_session=True, cwd='/', **QUIET)

    # ---- hosts ------------------------------------------------------------------------------------------------------

    def nodes(self, up_only=False):
        return [name for name, record in self.hosts.items() if not up_only or self.alive(record)]

    def ip(self, host):
        return self.hosts[host]['ip']

    def disk(self, host, path=''):
        return f'{self.dir}/nodes/{host}/{path}'

    def up(self, count, token=None):
        """Boot the hosts. `token` is the timeout that a stack writes into their configuration."""
        self.token = token
        shutil.rmtree(self.dir, ignore_errors=True)
        os.makedirs(f'{self.dir}/bin')
        subprocess.run(['gcc', '-o', f'{self.dir}/bin/labinit', HERE / 'labinit.c'], check=True)
        shutil.copy(HERE / 'hostinit.sh', f'{self.dir}/bin')
        self._add_network('switch')
        self._add_bridge('br0')
        self._add_network('client')
        self._plug('client', CLIENT)
        self.hosts = {f'n{number}': {'id': number, 'ip': f'{NET}{10 + number}'} for number in range(1, count + 1)}
        Path(self.dir, 'hosts').write_text(''.join(f'{self.ip(host)} {host}\n' for host in self.hosts))
        for host in self.hosts:
            self.boot(host)

    def boot(self, host):
        """Power a host on, with the disk that it had."""
        record = self.hosts[host]
        if self.alive(record):
            raise RuntimeError(f'{host} is already up')
        os.makedirs(self.disk(host), exist_ok=True)
        log = Path(self.dir, f'{host}.init.log')
        with log.open('a') as output:
            outer = subprocess.Popen(
                ['unshare', '--net', '--mount', '--ipc', '--uts', '--pid', '--fork', '--kill-child=SIGKILL', '--',
                 f'{self.dir}/bin/hostinit.sh', host, self.disk(host), f'{self.dir}/bin'],
                env=ENV, start_new_session=True, stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd='/')
        record['outer'] = {'pid': outer.pid, 'start': start_time(outer.pid)}

        def init():
            if outer.poll() is not None:
                raise RuntimeError(f'{host}: {log.read_text()}')
            children = proc(outer.pid, f'task/{outer.pid}/children').split()
            return next((int(pid) for pid in children if proc(pid, 'comm').strip() == 'labinit'), None)

        if not (pid := wait_for(init, BOOT_TIMEOUT)):
            raise RuntimeError(f'{host} did not boot within {BOOT_TIMEOUT} s')
        record.update(pid=pid, start=start_time(pid))
        self._plug(host, record['ip'])

    def kill(self, host):
        """Crash a host. Its port goes down first, so that its peers see no connection close."""
        pid = self.pid(host)
        self._switch('set', self._port(host), 'down')
        send_signal(pid, signal.SIGKILL)

    def pause(self, host):
        """Stop all processes of a host, including those that they create meanwhile."""
        stopped = set()
        while running := set(self.pids(host)) - stopped:
            for pid in running:
                send_signal(pid, signal.SIGSTOP)
            stopped |= running

    def resume(self, host):
        for pid in self.pids(host):
            send_signal(pid, signal.SIGCONT)

    def wait_dead(self, host):
        wait_for(lambda: not self.alive(self.hosts[host]), 20)
        self._unplug(host)
        with suppress(ChildProcessError):
            os.waitpid(-1, os.WNOHANG)

    def down(self):
        """Kill everything that the lab has started, and remove its files."""
        inner = [*self.hosts.values(), *self._networks.values()]
        for records in inner, [record['outer'] for record in inner if 'outer' in record]:
            for record in filter(self.alive, records):
                send_signal(record['pid'], signal.SIGKILL)
            wait_for(lambda records=records: not any(map(self.alive, records)), 15)
        with suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG) != (0, 0):
                pass
        shutil.rmtree(self.dir, ignore_errors=True)
        self.hosts, self._networks = {}, {}

    # ---- the network ------------------------------------------------------------------------------------------------

    def partition(self, groups):
        """Split the network, as in 'n1,n2|n3'. Hosts that are not named stay where they are."""
        for number, group in enumerate(groups.split('|')):
            bridge = f'br{number}'
            if self._switch('show', bridge, check=False, capture_output=True).returncode:
                self._add_bridge(bridge)
            for name in filter(None, map(str.strip, group.split(','))):
                self._switch('set', self._port(name), 'master', bridge)

    def heal(self):
        self.partition(','.join([*self.nodes(up_only=True), 'client']))

    def open_socket(self, name):
        """A TCP socket of this process in the network namespace of a host, the client or the switch."""
        with open('/proc/thread-self/ns/net', 'rb') as own, open(f'/proc/{self.pid(name)}/ns/net', 'rb') as other:
            enter_namespace(other)
            try:
                return socket.socket()
            finally:
                enter_namespace(own)

    def set_link(self, name, up):
        """Set the port of a host up or down, or with 'switch' the whole bridge. No program is started, so it is prompt."""
        interface = b'br0' if name == 'switch' else self._port(name).encode()
        with self.open_socket('switch') as control:
            _, flags = IFREQ.unpack(fcntl.ioctl(control, SIOCGIFFLAGS, IFREQ.pack(interface, 0)))
            fcntl.ioctl(control, SIOCSIFFLAGS, IFREQ.pack(interface, flags | IFF_UP if up else flags & ~IFF_UP))

    def _add_network(self, name):
        holder = subprocess.Popen(['unshare', '--net', '--', 'sleep', 'infinity'], start_new_session=True, **QUIET)
        self._networks[name] = {'pid': holder.pid, 'start': start_time(holder.pid)}
        # Until unshare has executed sleep, the process may still be in the machine's own namespace.
        if not wait_for(lambda: proc(holder.pid, 'comm').strip() == 'sleep', BOOT_TIMEOUT):
            raise RuntimeError(f'cannot create the network namespace of {name}')
        self.ns(name, 'ip', 'link', 'set', 'lo', 'up')

    def _switch(self, *words, **options):
        return self.ns('switch', 'ip', 'link', *words, **options)

    def _add_bridge(self, name):
        self._switch('add', name, 'type', 'bridge', 'stp_state', '0', 'forward_delay', '0', 'mcast_snooping', '0')
        self._switch('set', name, 'up')

    def _port(self, name):
        return 'pc' if name == 'client' else f'p{self.hosts[name]["id"]}'

    def _unplug(self, name):
        self._switch('del', self._port(name), check=False, stderr=subprocess.DEVNULL)

    def _plug(self, name, address):
        self._unplug(name)
        self._switch('add', self._port(name), 'type', 'veth', 'peer', 'name', 'eth0', 'netns', str(self.pid(name)))
        self._switch('set', self._port(name), 'master', 'br0', 'up')
        self.ns(name, 'ip', 'addr', 'add', f'{address}/24', 'brd', '+', 'dev', 'eth0')
        self.ns(name, 'ip', 'link', 'set', 'eth0', 'up')
