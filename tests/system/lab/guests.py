"""The same lab on the virtual machines of tests/guests, which have Debian's kernel."""

import shlex
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from .guest_power import PowerSwitch
from .machines import DEADLINE, Host, Lab, Result, on_each, tools_root
from .packages import CURRENT, REPOSITORY, Package

GUESTS = REPOSITORY / "tests/guests"
# As in the image's /etc/hosts. Labs do not collide, because each has its own network namespace.
NET = "10.77"
SWITCH = (f"{NET}.0.1", 7788)
# Seconds. An emulated guest on a busy machine is many times slower than a container.
GUEST_DEADLINE = 600


class Guest(Host):
    lab: "GuestLab"

    def apt_install(self, *packages: str) -> str:
        """Installs files, or packages that the root of the systemd hosts offers, such as Pacemaker."""
        self.write("/etc/apt/sources.list", f"deb [trusted=yes] file:{self.lab.share_repository()} ./\n")
        self.run("rm -f /etc/apt/sources.list.d/*; apt-get -qq update")
        return super().apt_install(*packages)

    def install(self, package: Package = CURRENT) -> str:
        return self.run(f"dpkg --install {self.lab.share(package.path())}")


class GuestLab(Lab):
    """Guests with a disk and a second network for replication. They have no /storage."""

    network = f"{NET}.1"
    replication_network = f"{NET}.2"
    interface = "eth1"
    bridge_ports = "t{}n*"
    host_type = Guest
    deadline = GUEST_DEADLINE
    token = 30000
    disk = "/dev/lab/data"
    shared_disk = "/dev/lab/shared"

    def __init__(self, count: int, modules: Path | None = None, **settings: str) -> None:
        """The kernel modules in the given directory take precedence over Debian's. The settings are those of common.sh."""
        self.modules = sorted(modules.glob("*.ko")) if modules else []
        self.settings = settings | ({"LABVM_BACKEND": "qemu"} if modules else {})
        super().__init__(count)

    def boot(self) -> None:
        self.environment |= {
            "LABVM_RUN": str(self.run_directory),
            "LABVM_SHARE": str(self.directory / "share"),
            "LABVM_INIT": "systemd",
            "LABVM_NET": NET,
            "LABVM_NICS": "3",
            "LABVM_MTU": self.environment.get("HOSTS_MTU", "1450"),
            "LABVM_MEM": "768",
            "LABVM_DATA_MB": "128",
            "LABVM_BOOT_TIMEOUT": str(GUEST_DEADLINE),
            "LABVM_CONNECT_TIMEOUT": "20",
            **self.settings,
        }
        self.script("build-image", timeout=3600)
        self.run_at_end(str(GUESTS / "down"))
        # Names the backend, and the reason for a fallback.
        self.boot_report = self.script("up", str(len(self.hosts)), timeout=2 * GUEST_DEADLINE).output.strip()
        self.is_emulated = 'LABVM_BACKEND="qemu"' in (self.run_directory / "settings").read_text()

        self.power_switch = PowerSwitch(self, SWITCH)
        self.cleanup.callback(self.power_switch.close)
        on_each(self.hosts, self.personalize)

    def personalize(self, host: Host) -> None:
        host.wait_for_boot()
        relay = (GUESTS / "fence_guest.sh").read_text().replace("@SWITCH@", "/".join(map(str, SWITCH)))
        host.write("/usr/sbin/fence_hosts", relay, "755")
        if files := " ".join(self.share(module) for module in self.modules):
            host.run(f"install -D -m 644 -t /lib/modules/$(uname -r)/updates {files}; depmod")
        host.run("ln -sf /usr/share/zoneinfo/Europe/Berlin /etc/localtime; sync")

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
        return ["setpriv", "--pdeathsig=KILL", str(GUESTS / "ctl"), "net", *argv]

    def cut_replication(self, host: Host) -> None:
        self.script("ctl", "cut", host.name, "2")

    def restore_replication(self, host: Host) -> None:
        self.script("ctl", "join", host.name, "2")

    def share_repository(self) -> str:
        """Returns the path of the package repository in the guests."""
        copy = self.directory / "share/debs"
        with self.sharing:
            if not copy.exists():
                shutil.copytree(Path(tools_root(), "srv/debs"), copy)
        return "/share/debs"

    def diagnostics(self, lines: int = 60) -> str:
        """Adds the consoles, which remain when a guest does not answer."""
        parts = []
        for host in self.hosts:
            console = (self.run_directory / host.name / "console.log").read_text(errors="replace")
            parts += [f"--- console of {host}", *console.splitlines()[-20:]]
            parts += [f"--- DRBD and IPVS on {host}", host.inspect("drbdsetup events2 --now all; ipvsadm -ln")]
        return "\n".join([*parts, super().diagnostics(lines)])
