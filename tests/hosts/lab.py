"""Debian hosts with systemd, for tests of the package. See README.md."""

import atexit
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar, Self, TypeVar

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parent.parent
HOSTS = str(HERE / "hosts")
VIP = "192.0.2.100"
# Seconds. A limit for operations that hang, not a measure of speed.
DEADLINE = 180.0
# Milliseconds. The default failure timeout is too short for a busy test machine.
TOKEN = 5000
# Releases up to 0.3 do not work with a smaller MTU.
OLD_MTU = 1500

T = TypeVar("T")


@dataclass(frozen=True)
class Package:
    """A .deb file that an environment variable names."""

    variable: str
    description: str

    def path(self) -> Path:
        """Returns the file. A test is skipped if it needs an optional package that is not set."""
        value = os.environ.get(self.variable)
        if value:
            return Path(value).resolve(strict=True)
        message = f"set {self.variable} to {self.description}"
        raise RuntimeError(message) if self == CURRENT else unittest.SkipTest(message)


CURRENT = Package("CRM_DEB", "the package that packaging/deb builds")
OLD = Package("CRM_OLD_DEB", "the package of an older release")
FOR_COROSYNC = Package("CRM_COROSYNC_DEB", "the package that packaging/deb --for-corosync builds")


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


def benchmark_package() -> str:
    """Returns the package in CRM_DEB, or else packages the executable that CRM names."""
    if os.environ.get(CURRENT.variable):
        return str(CURRENT.path())
    executable = REPOSITORY / os.environ.get("CRM", "")
    if executable.parent.parent != REPOSITORY / "target":
        raise ValueError('name a package in CRM_DEB, or run "cargo xtask bench NAME", which builds one')
    return str(REPOSITORY / subprocess.check_output([REPOSITORY / "packaging/deb", executable.parent.name], text=True).strip())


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


class Lab:
    """Hosts on a private network. Use it as a context manager, or call close()."""

    # Host K has the address .1K in this /24 network, and clients have .1.
    network: ClassVar[str] = "192.0.2"
    interface: ClassVar[str] = "eth0"
    # The names of a host's ports on the bridges, by its number.
    bridge_ports: ClassVar[str] = "node{}"
    # Seconds after which the administrator of a trial gives up on a command.
    command_limit: ClassVar[float] = 40
    fence_agent: ClassVar[str] = "fence_hosts"

    def __init__(self, count: int, release: int | None = None, mtu: int | None = None) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="crm-hosts.", dir=os.environ.get("HOSTS_LABS", "/var/tmp")))
        self.run_directory = self.directory / "run"
        # Every host has this directory as /storage, like a shared disk.
        self.storage = self.run_directory / "storage"
        self.hosts = [Host(self, number + 1) for number in range(count)]
        self.environment = os.environ | {
            "HOSTS_RUN": str(self.run_directory),
            "HOSTS_SHARE": str(self.directory / "share"),
            "HOSTS_TIMEOUT": str(int(DEADLINE) - 10),
        }
        if release:
            self.environment["HOSTS_RELEASE"] = str(release)
        if mtu:
            self.environment["HOSTS_MTU"] = str(mtu)
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        atexit.register(self.close)
        (self.directory / "share").mkdir()
        (self.directory / "share").chmod(0o755)
        try:
            self.control("build", timeout=3600)
            self.control("up", str(count))
        except BaseException:
            # The workers of a process pool run no exit handlers.
            self.close()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        if self.directory.exists():
            self.control("down")
            shutil.rmtree(self.directory)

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
        """Starts a program of this machine on the lab's network. Killing the returned process ends it."""
        return subprocess.Popen([HOSTS, "net", *argv], env=self.environment, **options)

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
        if not copy.exists():
            copy.parent.mkdir(exist_ok=True)
            shutil.copy(file, copy)
        return f"/share/{name}"

    def install(self, package: Package = CURRENT, hosts: Sequence[Host] = ()) -> None:
        """Installs crm on some hosts, by default on all."""
        for host in hosts or self.hosts:
            host.install(package)

    def form_cluster(self, hosts: Sequence[Host] = (), name: str = "web") -> None:
        """Runs 'cluster init' on the first host and 'cluster join' on the others."""
        first, *others = hosts or self.hosts
        first.run(f"crm cluster init name={name}; crm corosync set totem.token {TOKEN}; crm corosync reload")
        for host in others:
            host.run(join_command(first.run("crm cluster token 2>&1")))
        first.run("crm cluster wait_for_startup 120")

    def add_fencing(self, hosts: Sequence[Host] = ()) -> None:
        """Configures the power switch as the fence device 'power'."""
        hosts = hosts or self.hosts
        names = ",".join(host.name for host in hosts)
        hosts[0].run(f"crm configure primitive power stonith:{self.fence_agent} params pcmk_host_list={names} pcmk_delay_max=2s")

    def power_log(self) -> list[str]:
        """Returns the requests to the power switch, such as '12:00:00.000 off node1, asked by node2'. A reboot is 'off' and 'on'."""
        return (self.run_directory / "power.log").read_text().splitlines()

    def diagnostics(self, lines: int = 60) -> str:
        """Returns the power log, and the status and the end of the journal of every host."""
        parts = ["--- power switch", *self.power_log()]
        for host in self.hosts:
            command = f"timeout 10 crm status; systemctl list-jobs; journalctl -q --no-pager -o short-precise -n {lines}"
            parts += [f"--- {host}", host.attempt(command).output]
        return "\n".join(parts)


def corosync_conf(hosts: Sequence[Host], quorum: str = "") -> str:
    """Returns a configuration that both Corosync and crm read."""
    nodes = "".join(f"node {{\nname: {h.name}\nnodeid: {h.number}\nring0_addr: {h.address}\n}}\n" for h in hosts)
    quorum = quorum or f"two_node: {int(len(hosts) == 2)}"
    return (
        f"totem {{\nversion: 2\ncluster_name: web\ntoken: {TOKEN}\n}}\nnodelist {{\n{nodes}}}\n"
        f"quorum {{\nprovider: corosync_votequorum\n{quorum}\n}}\n"
    )


def join_command(output: str) -> str:
    """Finds the command that 'cluster init' or 'cluster token' prints."""
    for line in output.splitlines():
        if "crm cluster join " in line and "--token" in line:
            return line[line.index("crm cluster join ") :]
    raise AssertionError(f"no join command in:\n{output}")


class LabTest(unittest.TestCase):
    """Tests that share one lab. They run in alphabetical order; a failure prints the journals."""

    host_count: ClassVar[int] = 2
    # The Debian release; None follows HOSTS_RELEASE.
    release: ClassVar[int | None] = None
    # None follows HOSTS_MTU.
    mtu: ClassVar[int | None] = None
    lab: ClassVar[Lab]
    hosts: ClassVar[list[Host]]

    @classmethod
    def prepare(cls) -> None:
        """Sets up the booted hosts: by default as a cluster with fencing. Override it for anything else."""
        cls.lab.install()
        cls.lab.form_cluster()
        cls.lab.add_fencing()

    @classmethod
    def setUpClass(cls) -> None:
        cls.lab = Lab(cls.host_count, cls.release, cls.mtu)
        cls.addClassCleanup(cls.lab.close)
        cls.hosts = cls.lab.hosts
        try:
            cls.prepare()
        except AssertionError:
            print(cls.lab.diagnostics(), file=sys.stderr)
            raise

    def run(self, result: unittest.TestResult | None = None) -> unittest.TestResult | None:
        result = result or self.defaultTestResult()
        before = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > before:
            print(f"\n=== after {self.id()}\n{self.lab.diagnostics()}", file=sys.stderr)
        return result

    def assert_nobody_fenced(self) -> None:
        self.assertEqual(self.lab.power_log(), [], "the power switch was used")
