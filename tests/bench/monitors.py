#!/usr/bin/env python3
"""Prints the CPU time that crm itself needs for a recurring monitor of its agents mysql and drbd.

The agents are called as the executor calls them: one process that stays for all runs. Other programs that they start
are not counted, and they must start none of ours. mysql watches a real MariaDB, alone and as a promotable clone. drbd
gets its state from a script in drbdsetup's place.

Usage: cargo xtask bench monitors      (needs root and mariadb-server)
"""
import contextlib
import itertools
import os
import socket
import statistics
import subprocess
import sys
import time
from pathlib import Path

from environment import executable

# isort: split
import parallel
from lab import Lab

RUNS = 100
# Long enough for the processor to fall idle and its caches to cool, as between real monitors.
PAUSE = 0.05
# The argument with which this program runs on its host, followed by a directory there.
ON_HOST = "--on-host"


def sh(command: str) -> None:
    subprocess.run(command, shell=True, check=True, stdout=subprocess.DEVNULL)


class Monitors:
    """Stands in for the daemon, on a host of the lab."""

    def __init__(self, work: Path) -> None:
        self.crm, self.work, self.proc = executable(), work, Path("/proc")
        (work / "updates").mkdir(parents=True)
        for command in "crm_master", "attrd_updater":
            self.script(command, f"touch {work}/called")
        self.updates = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self.updates.bind(str(work / "updates/socket"))

    def script(self, name: str, text: str) -> None:
        (self.work / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.work / name).chmod(0o755)

    def environment(self, resource: str, **parameters: object) -> dict[str, str]:
        parameters = {"CRM_meta_interval": 10000, "CRM_meta_timeout": 60000, **parameters}
        return {
            "PATH": f"{self.work}:/usr/sbin:/usr/bin:/sbin:/bin",
            "CRM_RUN_DIR": str(self.work),
            "HA_SBIN_DIR": str(self.work),
            "OCF_RESOURCE_INSTANCE": resource,
            **{f"OCF_RESKEY_{name}": str(value) for name, value in parameters.items()},
        }

    def measure(self, title: str, agent: str, variables: dict[str, str], expected: int) -> None:
        ours, theirs = socket.socketpair()
        with theirs:
            command = [str(self.crm), "agent", "crm", agent, "monitor", "--stay"]
            process = subprocess.Popen(command, env=variables, stdin=theirs.fileno())
        used = []
        for _ in range(RUNS + 1):
            answer = ours.recv(1)
            assert list(answer) == [expected], f"{title}: the monitor has answered {list(answer)}"
            time.sleep(PAUSE)
            used.append(int((self.proc / str(process.pid) / "schedstat").read_text().split()[0]) / 1e6)
            with contextlib.suppress(BlockingIOError):
                while self.updates.recv(8192):
                    pass
            ours.send(b"\0")
        ours.close()
        process.wait()
        assert not (self.work / "called").exists(), f"{title}: the monitor has started a command of ours"
        runs = sorted(after - before for before, after in itertools.pairwise(used))
        print(f"{title}: median {statistics.median(runs):.2f} ms, 90th percentile {runs[RUNS * 9 // 10]:.2f} ms; "
              f"the first run, with the start of the process, {used[0]:.2f} ms", flush=True)

    def database(self) -> None:
        work = self.work
        sh(f"install -d -o mysql -g mysql {work}/db")
        (work / "my.cnf").write_text("[mysqld]\nskip-networking\nlog-bin=log\n")
        sh(f"mariadb-install-db --defaults-file={work}/my.cnf --user=mysql --datadir={work}/db/data 2>&1")
        places = {"config": "my.cnf", "datadir": "db/data", "log": "db/log", "pid": "db/pid", "socket": "db/socket"}
        parameters = {name: work / place for name, place in places.items()}
        single = self.environment("mysql", **parameters)
        subprocess.run([self.crm, "agent", "crm", "mysql", "start"], env=single, check=True)
        self.measure("mysql", "mysql", single, 0)
        clone = {"CRM_meta_promotable": "true", "CRM_meta_master_max": 1, "CRM_meta_promoted_max": 1,
                 "CRM_meta_notify": "true", "replication_user": "root", "semi_sync": "false"}
        (work / "promotion-scores").write_text("mysql 200\n")
        self.measure("mysql, promoted", "mysql", self.environment("mysql", **parameters, **clone), 8)
        subprocess.run([self.crm, "agent", "crm", "mysql", "stop"], env=single, check=True)

    def device(self) -> None:
        self.script("drbdsetup", r"printf '_cstate=Connected\n_role=Secondary\n_peer=Primary\n_disk=UpToDate\n_pdsk=UpToDate\n'")
        self.script("drbdadm", "")
        (self.work / "drbd.conf").touch()
        (self.work / "promotion-scores").write_text("drbd 10000\n")
        # A /proc with the module's file in it.
        self.proc = self.work / "proc"
        sh(f"mkdir {self.proc} && mount --bind /proc {self.proc} && mount -t tmpfs none /proc && ln -s {self.proc}/* /proc")
        Path("/proc/drbd").write_text("version: 8.4.11 (api:1)\n")
        self.measure("drbd", "drbd", self.environment("drbd", drbd_resource="r0", drbdconf=self.work / "drbd.conf"), 0)


def main() -> int:
    if sys.argv[1:2] == [ON_HOST]:
        monitors = Monitors(Path(sys.argv[2]))
        monitors.database()
        monitors.device()
        return 0
    if sys.argv[1:] or os.geteuid():
        sys.exit(__doc__)
    executable()
    parallel.accept_interrupts()
    lab = Lab(f"monitors-{os.getpid()}")
    try:
        lab.up(1)
        return subprocess.call(lab.nscmd("n1", [sys.executable, Path(__file__).resolve(), ON_HOST, "/tmp/monitors"]))
    finally:
        parallel.ignore_interrupts()
        lab.down()


if __name__ == "__main__":
    sys.exit(main())
