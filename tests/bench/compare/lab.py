"""Hosts in namespaces, their network, their power switch, and a client.

The calling process must already have its own network and PID namespaces: the bridges are created in its network
namespace, and its exit kills every host."""
import contextlib
import fcntl
import itertools
import os
import shutil
import signal
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TypeVar

HERE = Path(__file__).resolve().parent
ENVIRONMENT = {'PATH': '/run/bin:/usr/sbin:/usr/bin:/sbin:/bin', 'HOME': '/run', 'LANG': 'C.UTF-8'}
# Keep in step with host.sh.
PRIVATE = ('etc/corosync', 'etc/crm', 'etc/keepalived', 'var/lib/corosync', 'var/lib/crm', 'var/lib/nginx',
           'var/lib/pacemaker', 'var/log')
NGINX = """pid /run/nginx.pid;
error_log /var/log/nginx/error.log;
events {}
http {
    access_log off;
    server {
        listen 80;
        return 200 $hostname;
    }
}
"""
NGINX_CONF = '/etc/bench-nginx.conf'
SIOCSIFFLAGS = 0x8914
T = TypeVar('T')


class Failure(Exception):
    """A measurement cannot continue."""


def wait_for(what: str, condition: Callable[[], T | None], seconds: float = 180, pause: float = 0.1) -> T:
    """Returns the first true result of `condition`."""
    end = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > end:
            raise Failure(f'timeout after {seconds:.0f} s waiting for {what}')
        time.sleep(pause)
    return result


def ip(*commands: str, inside: int | None = None) -> None:
    enter = ['nsenter', '-t', str(inside), '-n'] if inside else []
    subprocess.run([*enter, 'ip', '-batch', '-'], input='\n'.join(commands), text=True, check=True)


class Host:
    """One machine. Its disk survives a power loss."""

    def __init__(self, lab: 'Lab', number: int) -> None:
        self.lab, self.number, self.name = lab, number, f'n{number}'
        self.address = f'{lab.network}.{number}'
        self.port = f'{lab.bridge}p{number}'
        self.disk = lab.directory / self.name
        self.pid = 0
        self.holder: subprocess.Popen[bytes] | None = None
        self.cgroup: Path | None = None
        for directory in PRIVATE:
            (self.disk / directory).mkdir(parents=True)
            (self.disk / 'overlay' / directory).mkdir(parents=True)
        self.write(f'overlay{NGINX_CONF}', NGINX)
        self.write('overlay/usr/sbin/fence_bench', (HERE / 'fence_bench').read_text(), 0o755)

    def write(self, path: str, text: str, mode: int = 0o644) -> None:
        file = self.disk / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(mode)

    def path(self, inside: str) -> Path:
        """A file of the running host, as the benchmark sees it."""
        return Path(f'/proc/{self.pid}/root{inside}')

    def boot(self) -> None:
        if self.holder:
            self.holder.wait()
            subprocess.run(['ip', 'link', 'del', self.port], check=False, capture_output=True)
        unshare = ['unshare', '-m', '-n', '-p', '-i', '-u', '--kill-child', '--mount-proc']
        with (self.disk / 'boot.log').open('w') as log:
            holder = self.holder = subprocess.Popen([*unshare, 'sh', HERE / 'host.sh', self.name, self.disk],
                                                    env=ENVIRONMENT, stdin=subprocess.DEVNULL, stderr=log)

        def first_process() -> int:
            if holder.poll() is not None:
                raise Failure(f'{self.name} does not boot: {(self.disk / "boot.log").read_text()}')
            children = Path(f'/proc/{holder.pid}/task/{holder.pid}/children').read_text().split()
            return next((int(pid) for pid in children if Path(f'/proc/{pid}/root/run/ready').exists()), 0)

        self.pid = wait_for(f'{self.name} to boot', first_process, 30, 0.005)
        mac = f'02:00:00:00:01:{self.number:02x}'
        ip(f'link add {self.port} type veth peer name eth0 address {mac} netns {self.pid}',
           f'link set {self.port} master {self.lab.bridge} up')
        ip(f'addr add {self.address}/24 brd + dev eth0', 'link set eth0 up', inside=self.pid)
        (self.lab.switch / f'{self.name}.off').unlink(missing_ok=True)

    def power_off(self) -> None:
        """The link goes down first: otherwise the dying host's kernel would report its closed ports to the others."""
        pid, self.pid = self.pid, 0
        if pid:
            with socket.socket() as control:
                fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack('16sH22x', self.port.encode(), 0))
            os.kill(pid, signal.SIGKILL)
            (self.lab.switch / f'{self.name}.off').touch()

    def command(self, *words: str) -> list[str]:
        if not self.pid:
            raise Failure(f'{self.name} was fenced unexpectedly; the machine may be overloaded')
        join = ['sh', '-c', 'echo $$ > "$0" && exec "$@"', f'{self.cgroup}/cgroup.procs'] if self.cgroup else []
        return [*join, 'nsenter', '-t', str(self.pid), '-m', '-n', '-p', '-i', '-u', *words]

    def ask(self, script: str) -> str:
        """The output of a script that may fail or hang, as status commands do while a cluster forms."""
        return subprocess.run(self.command('timeout', '10', 'sh', '-c', script), env=ENVIRONMENT, check=False,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True).stdout

    def run(self, script: str) -> None:
        """Runs a script that must succeed. Its output goes to a file, which daemons may keep open."""
        log = self.disk / 'var/log/commands.log'
        with log.open('a') as output:
            status = subprocess.run(self.command('timeout', '120', 'sh', '-c', script), env=ENVIRONMENT, check=False,
                                    stdin=subprocess.DEVNULL, stdout=output, stderr=output).returncode
        if status:
            raise Failure(f'{self.name}: "{script}" exited with status {status}:\n{log.read_text()[-1000:]}')

    def spawn(self, daemon: str) -> None:
        """Without a session of its own, whose scheduling group would not inherit the benchmark's priority."""
        self.run(f'{daemon} >> /var/log/{daemon.split()[0]}.out 2>&1 &')

    def memory(self) -> float:
        """The PSS of the host's processes in MiB, without PID 1 and the web server."""
        kib = 0
        for process in self.path('/proc').glob('[0-9]*'):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if process.name != '1' and (process / 'comm').read_text() != 'nginx\n':
                    lines = (process / 'smaps_rollup').read_text().splitlines()
                    kib += sum(int(line.split()[1]) for line in lines if line.startswith('Pss:'))
        return kib / 1024

    def account(self) -> None:
        """Counts the CPU time of everything started from now on, including processes that exit."""
        mounts = [line.split() for line in Path('/proc/mounts').read_text().splitlines()]
        root = next((Path(words[1]) for words in mounts if words[2] == 'cgroup2'), None)
        if not root:
            raise Failure('measuring CPU time needs a mounted cgroup2 file system')
        self.cgroup = root / f'{self.lab.directory.parent.name}-{self.port}'
        self.cgroup.mkdir()

    def cpu_seconds(self) -> float:
        assert self.cgroup
        counters = dict(line.split() for line in (self.cgroup / 'cpu.stat').read_text().splitlines())
        return int(counters['usage_usec']) / 1e6

    def remove(self) -> None:
        self.power_off()
        while self.holder and self.holder.poll() is None:
            # An interrupted command leaves an orphan, and its host cannot exit until that is reaped.
            with contextlib.suppress(ChildProcessError):
                os.waitpid(-1, 0)
        if self.cgroup:
            for group, _, _ in os.walk(self.cgroup, topdown=False):
                os.rmdir(group)


class Lab:
    """Hosts on one bridge, on which the benchmark itself is the client."""

    numbers = itertools.count(1)

    def __init__(self, work: Path, size: int) -> None:
        number = next(self.numbers)
        self.bridge, self.network = f'lab{number}', f'10.95.{number}'
        self.service = f'{self.network}.100'
        self.directory = work / self.bridge
        self.switch = self.directory / 'switch'
        self.switch.mkdir(parents=True)
        self.fenced: list[str] = []
        ip(f'link add {self.bridge} address 02:00:00:00:00:01 type bridge mcast_snooping 0',
           f'addr add {self.network}.250/24 dev {self.bridge}', f'link set {self.bridge} up')
        self.hosts = [Host(self, n) for n in range(1, size + 1)]
        names = '127.0.0.1 localhost\n' + ''.join(f'{host.address} {host.name}\n' for host in self.hosts)
        for host in self.hosts:
            host.write('overlay/etc/hosts', names)
        os.mkfifo(self.switch / 'requests')
        self.requests = os.open(self.switch / 'requests', os.O_RDWR)
        threading.Thread(target=self.serve_switch, daemon=True).start()

    def serve_switch(self) -> None:
        with open(self.requests) as requests:
            while name := requests.readline().strip():
                self.fenced.append(name)
                self.host(name).power_off()

    def host(self, name: str) -> Host:
        return next(host for host in self.hosts if host.name == name)

    def fetch(self) -> str | None:
        """The name of the host that serves the page. Gives up after 2 ms without a connection."""
        with socket.socket() as client, contextlib.suppress(OSError):
            client.settimeout(0.002)
            client.connect((self.service, 80))
            client.settimeout(0.05)
            client.sendall(b'GET / HTTP/1.0\r\n\r\n')
            return client.recv(1000).partition(b'\r\n\r\n')[2].decode() or None
        return None

    def server(self) -> Host:
        return self.host(wait_for('the web page', self.fetch, 120, 0.001))

    @contextlib.contextmanager
    def client(self) -> Iterator[list[tuple[float, str]]]:
        """Fetches the page continuously, and lists when and by whom it was served."""
        answers: list[tuple[float, str]] = []
        done = threading.Event()

        def fetch() -> None:
            while not done.wait(0.001):
                if name := self.fetch():
                    answers.append((time.monotonic(), name))

        thread = threading.Thread(target=fetch)
        thread.start()
        try:
            yield answers
        finally:
            done.set()
            thread.join()

    def close(self) -> None:
        os.write(self.requests, b'\n')
        for host in self.hosts:
            host.remove()
        ip(f'link del {self.bridge}')
        for copy in self.directory.glob('**/bin'):
            shutil.rmtree(copy)
