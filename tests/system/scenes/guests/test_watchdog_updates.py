#!/usr/bin/env python3
"""Applies automatic updates to a pair of guests that fence with SBD and the kernel's watchdog. See ../guests/README.md."""

import argparse
import sys
import time

from guest_lab import GUEST_DEADLINE, GuestLab, on_each
from lab import CURRENT, Host
from routine.packages import Versions
from stacks import report, require
from updates import REPLACE_LIBRARY, unattended_upgrade

DISK = "/dev/lab/shared"
# Seconds. The message wait is twice as long, and a restart of the daemon may take 1.5 times as long.
WATCHDOG_TIMEOUT = 20
# Seconds. By then the watchdog has reset a node whose daemon has not returned.
SLOW_STOP = 3 * WATCHDOG_TIMEOUT

# User-mode Linux has a watchdog of its own, and only ends if softdog makes it panic.
LOAD_WATCHDOG = f"""modprobe softdog soft_panic=1
    device=$(ls /dev/watchdog[0-9] | tail -n 1)
    printf 'SBD_DEVICE={DISK}\\nSBD_WATCHDOG_DEV=%s\\n' $device > /etc/default/sbd"""
CONFIGURATION = f"""\
primitive sbd stonith:fence_sbd params devices={DISK} power_timeout=90 pcmk_reboot_timeout=120s
primitive db systemd:mariadb op monitor interval=10s op start timeout=1000s op stop timeout=1000s
location home db 50: node1
"""


def prepare(lab: GuestLab) -> None:
    first = lab.hosts[0]
    lab.install()
    on_each(lab.hosts, lambda host: host.run(f"systemctl disable --now mariadb nginx; {LOAD_WATCHDOG}"))
    on_each(lab.hosts, lambda host: host.apt_install("fence-agents", *(["needrestart", "unattended-upgrades"] if host is first else [])))
    first.write("/etc/systemd/system/mariadb.service.d/slow-stop.conf", f"[Service]\nExecStop=/bin/sleep {SLOW_STOP}\n")
    first.run(f"systemctl daemon-reload; crm sbd -d {DISK} -1 {WATCHDOG_TIMEOUT} -4 {2 * WATCHDOG_TIMEOUT} create")
    lab.form_cluster()
    first.run("crm -w configure", CONFIGURATION)
    for host in lab.hosts:
        host.wait_for("journalctl -u crm | grep 'watchdog is armed'")


def invocation(host: Host, unit: str) -> str:
    return host.run(f"systemctl is-active {unit}; systemctl show -P InvocationID {unit}")


def play(lab: GuestLab) -> None:
    first, second = lab.hosts
    prepare(lab)
    boots = [host.boot_id() for host in lab.hosts]
    upgrade = unattended_upgrade(Versions(lab, CURRENT.path()).path_on_hosts)
    updates = [
        ("a replaced C library and needrestart", REPLACE_LIBRARY, []),
        ("an unattended upgrade of crm", upgrade, ["crm"]),
        ("a restart of the daemon together with the slow database", "systemctl restart crm mariadb", ["crm", "mariadb"]),
    ]
    for name, command, restarted in updates:
        before = {unit: invocation(first, unit) for unit in ("crm", "mariadb")}
        first.run(command)
        second.wait_for("crm cluster wait && crm cluster health", GUEST_DEADLINE)
        require("the restarted units", [unit for unit in before if invocation(first, unit) != before[unit]], restarted)
        require("the boots", [host.boot_id() for host in lab.hosts], boots)
        report(f"nobody was reset by {name}")

    # The control: without it, a watchdog that was never armed again would pass.
    began = time.monotonic()
    first.run("pkill -STOP --exact crm")
    second.wait_for("systemctl is-active mariadb", GUEST_DEADLINE)
    require("the node with the frozen daemon still runs", first.attempt("cat /proc/sys/kernel/random/boot_id").stdout.strip() == boots[0], False)
    report(f"the watchdog has reset a frozen daemon's node, and the database moved after {time.monotonic() - began:.0f} s")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.parse_args()
    try:
        CURRENT.path()
    except (RuntimeError, OSError) as error:
        parser.error(str(error))
    with GuestLab(2) as lab:
        report(lab.boot_report)
        try:
            play(lab)
        except AssertionError:
            print(lab.diagnostics(150), file=sys.stderr)
            raise
    return 0


if __name__ == "__main__":
    sys.exit(main())
