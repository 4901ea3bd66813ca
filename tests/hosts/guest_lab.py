"""A lab of virtual machines with Debian's kernel and systemd. See ../guests/README.md."""

import atexit
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypeVar

from lab import (
    CURRENT,
    DEADLINE,
    HERE,
    Host,
    Lab,
    Package,
    Result,
    join_command,
    tools_root,
)

GUESTS = HERE.parent / "guests"
# As in the image's /etc/hosts. Labs do not collide, because each has its own network namespace.
NET = "10.77"
SWITCH = (f"{NET}.0.1", "7788")
# Seconds. An emulated guest on a busy machine is many times slower than a container.
GUEST_DEADLINE = 600
# Milliseconds.
GUEST_TOKEN = 30000

T = TypeVar("T")


def on_each(hosts: Sequence[Host], action: Callable[[Host], T]) -> list[T]:
    """Acts on all hosts at the same time."""
    with ThreadPoolExecutor() as pool:
        return list(pool.map(action, hosts))


class Guest(Host):
    lab: "GuestLab"

    def apt_install(self, *packages: str) -> str:
        """Installs files, or packages that the root of the systemd hosts offers, such as Pacemaker."""
        self.write("/etc/apt/sources.list", f"deb [trusted=yes] file:{self.lab.share_repository()} ./\n")
        self.run("rm -f /etc/apt/sources.list.d/*; apt-get -qq update")
        return super().apt_install(*packages)


class GuestLab(Lab):
    """Guests with a disk and a second network for replication. They have no /storage."""

    network = f"{NET}.1"
    replication_network = f"{NET}.2"
    interface = "eth1"
    bridge_ports = "t{}n*"
    command_limit = 120
    fence_agent = "fence_guest"
    disk = "/dev/lab/data"

    def __init__(self, count: int, modules: Path | None = None) -> None:
        """The kernel modules in the given directory take precedence over Debian's. They need QEMU."""
        self.modules = sorted(modules.glob("*.ko")) if modules else []
        self.sharing = threading.Lock()
        self.directory = Path(tempfile.mkdtemp(prefix="crm-guests.", dir=os.environ.get("HOSTS_LABS", "/var/tmp")))
        self.run_directory = self.directory / "run"
        self.hosts = [Guest(self, number + 1) for number in range(count)]
        self.processes: list[subprocess.Popen[Any]] = []
        self.switch: subprocess.Popen[bytes] | None = None
        self.environment = os.environ | {
            "LABVM_RUN": str(self.run_directory),
            "LABVM_SHARE": str(self.directory / "share"),
            "LABVM_INIT": "systemd",
            "LABVM_NET": NET,
            "LABVM_NICS": "3",
            "LABVM_MTU": os.environ.get("HOSTS_MTU", "1450"),
            "LABVM_MEM": "768",
            "LABVM_DATA_MB": "128",
            "LABVM_BOOT_TIMEOUT": str(GUEST_DEADLINE),
            "LABVM_CONNECT_TIMEOUT": "20",
        }
        if modules:
            self.environment["LABVM_BACKEND"] = "qemu"
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        atexit.register(self.close)
        try:
            self.boot()
        except BaseException:
            # The soak's worker processes run no exit handlers.
            self.close()
            raise

    def boot(self) -> None:
        (self.directory / "share").mkdir()
        (self.directory / "share").chmod(0o755)
        self.script("build-image", timeout=3600)
        # Names the backend, and the reason for a fallback.
        self.boot_report = self.script("up", str(len(self.hosts)), timeout=2 * GUEST_DEADLINE).output.strip()
        (self.run_directory / "power").mkdir()
        (self.run_directory / "power.log").touch()
        switch = self.in_network([sys.executable, str(HERE / "guest_power.py"), *SWITCH])
        self.switch = subprocess.Popen(switch, stdin=subprocess.PIPE, env=self.environment, start_new_session=True)
        on_each(self.hosts, self.personalize)
        if files := " ".join(self.share(module) for module in self.modules):
            on_each(self.hosts, lambda host: host.run(f"install -D -m 644 -t /lib/modules/$(uname -r)/updates {files}; depmod; sync"))

    def personalize(self, host: Host) -> None:
        host.wait_for_boot()
        agent = (GUESTS / "fence_guest.sh").read_text().replace("@SWITCH@", "/".join(SWITCH))
        host.write(f"/usr/sbin/{self.fence_agent}", agent, "755")
        host.run("ln -sf /usr/share/zoneinfo/Europe/Berlin /etc/localtime; sync")

    def close(self) -> None:
        if not self.directory.exists():
            return
        for process in self.processes:
            process.kill()
            process.wait()
        if self.switch:
            self.switch.communicate()
        self.script("down")
        shutil.rmtree(self.directory)

    def script(self, name: str, *arguments: str, stdin: str = "", timeout: float = DEADLINE, check: bool = True) -> Result:
        """Runs a script of tests/guests on this lab."""
        described = " ".join([name, *arguments])
        command = [str(GUESTS / name), *arguments]
        try:
            done = subprocess.run(command, input=stdin, capture_output=True, errors="replace", env=self.environment, timeout=timeout, check=False)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"'{described}' timed out after {timeout:.0f} s") from None
        if check and done.returncode != 0:
            raise AssertionError(f"'{described}' exited with {done.returncode}:\n{done.stdout}{done.stderr}")
        return Result(done.returncode, done.stdout, done.stderr)

    def control(self, *arguments: str, stdin: str = "", timeout: float = DEADLINE, check: bool = True) -> Result:
        """Translates a command of the script 'hosts'."""
        timeout = GUEST_DEADLINE if timeout == DEADLINE else timeout
        match arguments:
            case ["exec", number, command]:
                # The guest's agent has one output stream, so standard error follows a NUL.
                wrapped = f'(eval {shlex.quote(command)}) 2> /run/stderr.$$; status=$?; mapfile lines < /run/stderr.$$; printf "\\0:"'
                wrapped += '; printf %s "${lines[@]}"; exit $status'
                result = self.script("exec", "-i", number, wrapped, stdin=stdin, timeout=timeout, check=check)
                stdout, _, stderr = result.stdout.partition("\0:")
                return Result(result.status, stdout, stderr + result.stderr)
            case ["wait", number, previous]:
                is_new = f"[ $(< /proc/sys/kernel/random/boot_id) != '{previous}' ]"
                is_up = "systemctl is-system-running --wait | grep -E 'running|degraded'"
                return Result(0, self.hosts[int(number) - 1].wait_for(f"{is_new} && {is_up}", timeout), "")
            case ["on", _]:
                arguments += ("--nowait",)
            case ["cut" | "join", _]:
                arguments += (self.interface.removeprefix("eth"),)
        return self.script("ctl", *arguments, stdin=stdin, timeout=timeout, check=check)

    def in_network(self, argv: Sequence[str]) -> list[str]:
        return [str(GUESTS / "ctl"), "net", *argv]

    def spawn_client(self, argv: Sequence[str], **options: Any) -> "subprocess.Popen[bytes]":
        process = subprocess.Popen(["setpriv", "--pdeathsig=KILL", *self.in_network(argv)], env=self.environment, **options)
        self.processes.append(process)
        return process

    def share_repository(self) -> str:
        """Returns the path of the package repository in the guests."""
        copy = self.directory / "share/debs"
        with self.sharing:
            if not copy.exists():
                shutil.copytree(Path(tools_root(), "srv/debs"), copy)
        return "/share/debs"

    def install(self, package: Package = CURRENT, hosts: Sequence[Host] = ()) -> None:
        file = self.share(package.path())
        on_each(hosts or self.hosts, lambda host: host.run(f"dpkg --install {file}"))

    def form_cluster(self, hosts: Sequence[Host] = (), name: str = "web") -> None:
        first, *others = hosts or self.hosts
        first.run(f"crm cluster init name={name} address={first.address}; crm corosync set totem.token {GUEST_TOKEN}; crm corosync reload")
        for host in others:
            host.run(join_command(first.run("crm cluster token 2>&1")))
        first.run(f"crm cluster wait_for_startup {GUEST_DEADLINE}; crm configure op_defaults timeout=300s")

    def diagnostics(self, lines: int = 60) -> str:
        """Adds the consoles, which remain when a guest does not answer."""
        parts = []
        for host in self.hosts:
            console = (self.run_directory / host.name / "console.log").read_text(errors="replace")
            parts += [f"--- console of {host}", *console.splitlines()[-20:]]
            parts += [f"--- DRBD and IPVS on {host}", host.attempt("drbdsetup events2 --now all; ipvsadm -ln").output]
        return "\n".join([*parts, super().diagnostics(lines)])
