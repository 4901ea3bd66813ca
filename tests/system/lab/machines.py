"""A lab and its hosts. By default they are the containers of tests/hosts."""

import atexit
import ctypes
import os
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, ClassVar, Self, TypeVar

from .packages import CURRENT, REPOSITORY, Package

HOSTS = str(REPOSITORY / "tests/hosts/hosts")
VIP = "192.0.2.100"
# Seconds. A limit for operations that hang, not a measure of speed.
DEADLINE = 180.0
# Milliseconds. The default failure timeout is too short for a busy test machine.
TOKEN = 5000

T = TypeVar("T")


@dataclass(frozen=True)
class Result:
    """The outcome of a command."""

    status: int
    stdout: str
    stderr: str

    @property
    def output(self) -> str:
        return self.stdout + self.stderr


def wait_until(what: str, condition: Callable[[], T | None], timeout: float = DEADLINE) -> T:
    """Polls until the condition returns a true value, and returns that value."""
    deadline = time.monotonic() + timeout
    pause = 0.05
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {timeout:.0f} s waiting until {what}")
        time.sleep(pause)
        pause = min(pause * 1.5, 0.5)
    return value


def tools_root() -> str:
    """Returns the root of the systemd hosts, which has programs that this machine may lack. Builds it if it is missing."""
    subprocess.run([HOSTS, "build"], check=True)
    return subprocess.check_output([HOSTS, "root"], text=True).strip()


class Host:
    """One machine of a lab."""

    def __init__(self, lab: "Lab", number: int) -> None:
        self.lab = lab
        self.number = number
        self.name = f"node{number}"
        self.address = f"{lab.network}.1{number}"
        self.outlet_layers: dict[str, str] = {}

    def __repr__(self) -> str:
        return self.name

    def attempt(self, command: str, stdin: str = "", timeout: float = DEADLINE) -> Result:
        """Runs a bash command as root, whatever its exit status."""
        return self.lab.control("exec", str(self.number), command, stdin=stdin, timeout=timeout, check=False)

    def run(self, command: str, stdin: str = "", timeout: float = DEADLINE) -> str:
        """Runs a bash command with 'set -e', requires success, and returns its stripped standard output."""
        result = self.attempt(f"set -e; {command}", stdin, timeout)
        if result.status != 0:
            raise AssertionError(f"{self}: '{command}' exited with {result.status}:\n{result.output}")
        return result.stdout.strip()

    def inspect(self, command: str) -> str:
        """Returns a command's output for a report, also if the host hangs."""
        try:
            return self.attempt(command, timeout=40).output
        except AssertionError as error:
            return str(error)

    def succeeds(self, command: str) -> bool:
        return self.attempt(command).status == 0

    def wait_for(self, command: str, timeout: float = DEADLINE) -> str:
        """Repeats a command until it succeeds, and returns its stripped standard output."""
        last = Result(1, "", "")

        def succeeded() -> bool:
            nonlocal last
            last = self.attempt(command)
            return last.status == 0

        try:
            wait_until(f"'{command}' succeeds on {self}", succeeded, timeout)
        except AssertionError as error:
            raise AssertionError(f"{error}; its last output:\n{last.output}") from None
        return last.stdout.strip()

    def write(self, path: str, text: str, mode: str = "644") -> None:
        self.run(f"install -D -m {mode} <(cat) '{path}'", text)

    def apt_install(self, *packages: str) -> str:
        """Installs files, or packages that the root offers."""
        return self.run(f"apt-get -qy --no-install-recommends --reinstall --allow-downgrades install {' '.join(packages)}")

    def install_stopped(self, *packages: str) -> None:
        """Installs without starting the daemons. Corosync and Pacemaker would run Debian's sample cluster."""
        self.write("/usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101\n", "755")
        self.apt_install(*packages)
        self.run("rm /usr/sbin/policy-rc.d")

    def install(self, package: Package = CURRENT) -> str:
        """Installs, reinstalls, upgrades or downgrades crm."""
        return self.apt_install(self.lab.share(package.path()))

    def is_active(self, unit: str) -> bool:
        return self.succeeds(f"systemctl -q is-active {unit}")

    def journal(self, options: str = "") -> str:
        """Returns the journal of all boots, for example with the options '-u crm -o json'."""
        return self.run(f"journalctl --sync; journalctl -q --no-pager -o short-precise {options}")

    def boot_id(self) -> str:
        return self.run("cat /proc/sys/kernel/random/boot_id")

    def wait_for_boot(self, previous: str = "") -> None:
        """Waits until systemd has finished a boot whose ID is not the previous one."""
        self.lab.control("wait", str(self.number), previous)

    def reboot(self) -> None:
        """Reboots in an orderly way, and waits until the host has booted."""
        boot = self.boot_id()
        # The shutdown may kill the command, so its status means nothing.
        self.attempt("systemctl reboot")
        self.wait_for_boot(boot)

    def poweroff(self) -> None:
        """Shuts down in an orderly way, and waits until the host is off, or was reset by fencing."""
        fenced = self.lab.power_log()
        self.attempt("systemctl poweroff")
        wait_until(f"{self} is off", lambda: not self.is_on() or self.lab.power_log() != fenced)

    def crash(self, *, lasting: bool = False) -> None:
        """Cuts the power. After a lasting loss, fencing succeeds, but only power_on() boots the host."""
        if lasting:
            self.broken_marker.touch()
        self.lab.control("off", str(self.number))

    @property
    def broken_marker(self) -> Path:
        """While this file exists, the lab's power switch must not boot the host."""
        return self.lab.run_directory / "power" / f"{self}.broken"

    def power_on(self, *, wait: bool = True) -> None:
        self.broken_marker.unlink(missing_ok=True)
        self.lab.control("on", str(self.number))
        if wait:
            self.wait_for_boot()

    def set_outlet(self, settings: str, layer: str = "") -> None:
        """Changes how the fence device behaves for this host. fence_hosts lists the settings. Those of other layers remain."""
        self.outlet_layers[layer] = settings
        (self.lab.run_directory / "power" / f"{self}.conf").write_text("\n".join(self.outlet_layers.values()))

    def pause(self) -> None:
        """Hangs the host until it is reset or resumed."""
        self.lab.control("pause", str(self.number))

    def resume(self) -> None:
        self.lab.control("resume", str(self.number))

    def is_on(self) -> bool:
        return self.lab.control("is-on", str(self.number), check=False).status == 0

    def disconnect(self) -> None:
        self.lab.control("cut", str(self.number))

    def connect(self) -> None:
        self.lab.control("join", str(self.number))


def on_each(hosts: Sequence[Host], action: Callable[[Host], T]) -> list[T]:
    """Acts on all hosts at the same time."""
    with ThreadPoolExecutor(len(hosts)) as pool:
        return list(pool.map(action, hosts))


class Lab:
    """Hosts on a private network. Use it as a context manager, or call close()."""

    # Host K has the address .1K in this /24 network, and clients have .1.
    network: ClassVar[str] = "192.0.2"
    interface: ClassVar[str] = "eth0"
    # The names of a host's ports on the bridges, by its number.
    bridge_ports: ClassVar[str] = "node{}"
    host_type: ClassVar[type[Host]] = Host
    deadline: ClassVar[float] = DEADLINE
    token: ClassVar[int] = TOKEN
    # The labs of this process that are up, for the report of a failed test.
    running: ClassVar[list["Lab"]] = []

    def __init__(self, count: int, release: int | None = None, mtu: int | None = None, offered: str = "") -> None:
        """`offered` names further packages for 'apt install', which builds another root."""
        self.directory = Path(tempfile.mkdtemp(prefix="crm-lab.", dir="/var/tmp"))
        self.run_directory = self.directory / "run"
        # Every container has this directory as /storage, like a shared disk.
        self.storage = self.run_directory / "storage"
        self.hosts = [self.host_type(self, number + 1) for number in range(count)]
        self.sharing = threading.Lock()

        chosen = {"HOSTS_RELEASE": release, "HOSTS_MTU": mtu, "HOSTS_OFFERED": offered}
        self.environment = os.environ | {name: str(value) for name, value in chosen.items() if value}

        # What ends with the lab, in reverse order.
        self.cleanup = ExitStack()
        self.cleanup.callback(shutil.rmtree, self.directory)
        atexit.register(self.close)
        if threading.current_thread() is threading.main_thread():
            signal.signal(signal.SIGTERM, signal.default_int_handler)

        (self.directory / "share").mkdir()
        (self.directory / "share").chmod(0o755)
        try:
            self.boot()
        except BaseException:
            self.close()
            raise
        Lab.running.append(self)
        self.cleanup.callback(Lab.running.remove, self)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def boot(self) -> None:
        self.environment |= {
            "HOSTS_RUN": str(self.run_directory),
            "HOSTS_SHARE": str(self.directory / "share"),
            "HOSTS_TIMEOUT": str(int(DEADLINE) - 10),
        }
        self.control("build", timeout=3600)
        self.run_at_end(HOSTS, "down")
        self.control("up", str(len(self.hosts)))

    def run_at_end(self, *argv: str) -> None:
        """Runs a program when the lab is closed, or when this process is killed: both close the pipe on which it waits."""
        script = 'read -r _; "$@" && rm -rf "${0:?}"/*'
        command = ["sh", "-c", script, str(self.directory), *argv]
        waiting = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, env=self.environment, start_new_session=True)
        self.cleanup.callback(waiting.communicate)

    def close(self) -> None:
        self.cleanup.close()

    def control(self, *arguments: str, stdin: str = "", timeout: float = DEADLINE, check: bool = True) -> Result:
        """Runs the script 'hosts' on this lab."""
        # Files, because a daemon that the command starts would keep a pipe open.
        with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
            try:
                status: int | None = subprocess.run(
                    [HOSTS, *arguments], input=stdin.encode(), stdout=out, stderr=err, env=self.environment, timeout=timeout, check=False
                ).returncode
            except subprocess.TimeoutExpired:
                status = None
            out.seek(0)
            err.seek(0)
            stdout, stderr = (file.read().decode(errors="replace") for file in (out, err))
        if status is None or (check and status != 0):
            outcome = f"timed out after {timeout:.0f} s" if status is None else f"exited with {status}"
            raise AssertionError(f"'hosts {' '.join(arguments)}' {outcome}:\n{stdout}{stderr}")
        return Result(status, stdout, stderr)

    def client(self, command: str) -> Result:
        """Runs a shell command of this machine on the lab's network, at 192.0.2.1."""
        return self.control("net", "sh", "-c", command, check=False)

    def spawn_client(self, argv: Sequence[str], **options: Any) -> "subprocess.Popen[bytes]":
        """Starts a program of this machine on the lab's network. It ends when it is killed, or with the lab."""
        process = subprocess.Popen(self.in_network(argv), env=self.environment, **options)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process

    def in_network(self, argv: Sequence[str]) -> list[str]:
        return [HOSTS, "net", *argv]

    @cached_property
    def namespace(self) -> int:
        """A descriptor of the lab's network namespace."""
        with self.spawn_client(["sh", "-c", "echo $$; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as inside:
            assert inside.stdout
            descriptor = os.open(f"/proc/{int(inside.stdout.readline())}/ns/net", os.O_RDONLY)
        self.cleanup.callback(os.close, descriptor)
        return descriptor

    def inside(self, function: Callable[[], T]) -> T:
        """Calls a function on the lab's network. The sockets and threads that it creates stay there."""
        namespace = self.namespace

        def enter_and_call() -> T:
            if ctypes.CDLL(None, use_errno=True).setns(namespace, 0):
                raise OSError(ctypes.get_errno(), "cannot enter the lab's network")
            return function()

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(enter_and_call).result()

    def drop_arriving(self, host: Host, matches: Sequence[str]) -> None:
        """Replaces the nftables matches for packets that the bridges do not forward to a host."""
        rules = "".join(f'oifname "{self.bridge_ports.format(host.number)}" {match} drop\n' for match in matches)
        table = f"table bridge {host}"
        script = f"add {table}\ndelete {table}\n{table} {{\nchain arriving {{\ntype filter hook forward priority 0\n{rules}}}\n}}\n"
        self.control("net", "chroot", tools_root(), "nft", script)

    def share(self, file: Path) -> str:
        """Makes a file readable on all hosts, and returns its path there."""
        # Two releases' packages may have the same file name.
        name = f"{file.stat().st_ino}/{file.name}"
        copy = self.directory / "share" / name
        with self.sharing:
            if not copy.exists():
                copy.parent.mkdir(exist_ok=True)
                shutil.copy(file, copy)
        return f"/share/{name}"

    def install(self, package: Package = CURRENT, hosts: Sequence[Host] = ()) -> None:
        """Installs crm on some hosts, by default on all."""
        on_each(hosts or self.hosts, lambda host: host.install(package))

    def power_log(self) -> list[str]:
        """Returns the requests to the power switch, such as '12:00:00.000 off node1, asked by node2'. A reboot is 'off' and 'on'."""
        return (self.run_directory / "power.log").read_text().splitlines()

    def fenced(self) -> list[str]:
        """Returns the name of a node for each time that it was switched off."""
        return self.switched("off")

    def switched(self, action: str) -> list[str]:
        """Returns the name of a node for each request 'off' or 'on'."""
        requests = (line.replace(",", "").split()[1:3] for line in self.power_log())
        return [request[1] for request in requests if request[:1] == [action]]

    def diagnostics(self, lines: int = 60) -> str:
        """Returns the power log, and the status and the end of the journal of every host."""
        parts = ["--- power switch", *self.power_log()]
        for host in self.hosts:
            command = f"timeout 10 crm status; systemctl list-jobs; journalctl -q --no-pager -o short-precise -n {lines}"
            parts += [f"--- {host}", host.inspect(command)]
        return "\n".join(parts)
