"""A peers lab with what the comparisons add to it: a power switch, a web client and CPU accounting."""
import contextlib
import itertools
import os
import shutil
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TypeVar

import lab as peers
import pages

HERE = Path(__file__).resolve().parent
ENVIRONMENT: dict[str, str] = peers.ENV
SERVICE = f'{peers.NET}100'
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
NGINX_CONF = '/run/nginx.conf'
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


class Host:
    """One machine. Its disk survives a power loss."""

    def __init__(self, testbed: 'Testbed', number: int) -> None:
        self.testbed, self.lab, self.number, self.name = testbed, testbed.lab, number, f'n{number}'
        self.address: str = self.lab.ip(self.name)
        self.disk = Path(self.lab.disk(self.name))
        self.is_on = True
        self.cgroup: Path | None = None
        self.off_mark = testbed.switch / f'{self.name}.off'
        self.power = threading.Lock()

    def write(self, path: str, text: str, mode: int = 0o644) -> None:
        file = self.disk / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(mode)

    def install(self) -> None:
        """Completes a boot. The MAC address is the same each time, as on a real machine."""
        self.run(f'sh {HERE}/install.sh {self.disk} {self.testbed.programs} && '
                 f'ip link set eth0 address 02:00:00:00:01:{self.number:02x}')
        self.path(NGINX_CONF).write_text(self.testbed.nginx)

    def path(self, inside: str) -> Path:
        """A file of the running host, as the benchmark sees it."""
        return Path(f'/proc/{self.lab.pid(self.name)}/root{inside}')

    def power_on(self) -> None:
        wait_for(f'the processes of {self.name} to exit', lambda: not self.lab.alive(self.lab.hosts[self.name]))
        with self.power:
            self.off_mark.unlink(missing_ok=True)
            self.lab.boot(self.name)
            self.is_on = True
        self.install()

    def power_off(self) -> None:
        with self.power:
            if self.is_on:
                self.is_on = False
                # The lab does this too, but only after starting a program.
                self.lab.set_link(self.name, False)
                self.lab.kill(self.name)
            self.off_mark.touch()

    def set_paused(self, paused: bool) -> None:
        with self.power:
            if self.is_on:
                (self.lab.pause if paused else self.lab.resume)(self.name)

    def set_cut(self, cut: bool) -> None:
        with self.power:
            if self.is_on:
                self.lab.set_link(self.name, not cut)

    def command(self, *words: str) -> list[str]:
        if not self.is_on:
            raise Failure(f'{self.name} was fenced unexpectedly; the machine may be overloaded')
        join = ['sh', '-c', 'echo $$ > "$0" && exec "$@"', f'{self.cgroup}/cgroup.procs'] if self.cgroup else []
        return [*join, *self.lab.nscmd(self.name, words)]

    def ask(self, script: str) -> str:
        """The output of a script that may fail or hang, as status commands do while a cluster forms."""
        return subprocess.run(self.command('timeout', '10', 'sh', '-c', script), env=ENVIRONMENT, check=False,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True).stdout

    def run(self, script: str) -> None:
        """Runs a script that must succeed. Its output goes to a file, which daemons may keep open."""
        log = self.disk / 'log/commands.log'
        with log.open('a') as output:
            status = subprocess.run(self.command('timeout', '120', 'sh', '-c', script), env=ENVIRONMENT, check=False,
                                    stdin=subprocess.DEVNULL, stdout=output, stderr=output).returncode
        if status:
            raise Failure(f'{self.name}: "{script}" exited with status {status}:\n{log.read_text()[-1000:]}')

    def spawn(self, daemon: str) -> None:
        """Without a session of its own, whose scheduling group would not inherit the benchmark's priority."""
        self.run(f'{daemon} >> /var/log/{daemon.split()[0]}.out 2>&1 &')

    def memory(self) -> float:
        """The MiB that the host's daemons would occupy on a machine of their own, without the web server."""
        others = 'labinit', 'nsenter', 'sh', 'nginx'
        return pages.mebibytes(pid for pid in self.lab.pids(self.name) if peers.proc(pid, 'comm').strip() not in others)

    def account(self) -> None:
        """Counts the CPU time of everything started from now on, including processes that exit."""
        mounts = [line.split() for line in Path('/proc/mounts').read_text().splitlines()]
        root = next((Path(words[1]) for words in mounts if words[2] == 'cgroup2'), None)
        if not root:
            raise Failure('measuring CPU time needs a mounted cgroup2 file system')
        self.cgroup = root / f'{self.testbed.directory.name}-{self.name}'
        self.cgroup.mkdir()

    def cpu_seconds(self) -> float:
        assert self.cgroup
        counters = dict(line.split() for line in (self.cgroup / 'cpu.stat').read_text().splitlines())
        return int(counters['usage_usec']) / 1e6


class Testbed:
    """The hosts of one cluster. `fenced` lists those that the power switch has turned off, or has reported as off."""

    numbers = itertools.count(1)

    def __init__(self) -> None:
        self.lab = peers.Lab(f'compare-{os.getpid()}-{next(self.numbers)}')
        self.directory = Path(self.lab.dir)
        # What is in `programs` appears in every host's /usr/sbin.
        self.switch, self.programs = self.directory / 'switch', self.directory / 'sbin'
        self.hosts: list[Host] = []
        self.nginx = NGINX
        self.fenced: list[str] = []
        # When it confirmed that, by the clock that also stamps files.
        self.confirmed_at = 0.0
        # Stops the simulated fence devices and other servers.
        self.cleanup = contextlib.ExitStack()
        self.switch_thread = threading.Thread(target=self.serve_switch, daemon=True)

    def up(self, size: int) -> None:
        self.lab.up(size)
        self.hosts = [Host(self, number) for number in range(1, size + 1)]
        self.programs.mkdir()
        shutil.copy(HERE / 'fence_bench', self.programs)
        (self.programs / 'fence_bench').chmod(0o755)
        self.switch.mkdir()
        os.mkfifo(self.switch / 'requests')
        self.requests = os.open(self.switch / 'requests', os.O_RDWR)
        self.switch_thread.start()

    def serve_switch(self) -> None:
        with open(self.requests) as requests:
            while request := requests.readline().split():
                action, name = request
                is_first = name not in self.fenced
                if is_first:
                    self.fenced.append(name)
                if action == 'off':
                    self.host(name).power_off()
                # A report is the confirmation unless a request to power off follows.
                if action == 'off' or is_first:
                    self.confirmed_at = time.time()

    def host(self, name: str) -> Host:
        return next(host for host in self.hosts if host.name == name)

    def fetch(self) -> str | None:
        """The name of the host that serves the page. Gives up after 2 ms without a connection."""
        with self.lab.open_socket('client') as client, contextlib.suppress(OSError):
            client.settimeout(0.002)
            client.connect((SERVICE, 80))
            client.settimeout(0.05)
            client.sendall(b'GET / HTTP/1.0\r\n\r\n')
            reply: bytes = client.recv(1000)
            page = reply.partition(b'\r\n\r\n')[2].decode()
            return page if page in self.lab.hosts else None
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

    def down(self, logs: Path) -> None:
        """Removes the lab, and keeps the hosts' logs in a subdirectory of `logs`."""
        try:
            self.cleanup.close()
            if self.switch_thread.is_alive():
                os.write(self.requests, b'\n')
                self.switch_thread.join()
            for host in self.hosts:
                host.power_off()
                shutil.copytree(host.disk / 'log', logs / self.directory.name / host.name)
        finally:
            self.lab.down()
        for cgroup in filter(None, (host.cgroup for host in self.hosts)):
            for group, _, _ in os.walk(cgroup, topdown=False):
                os.rmdir(group)
