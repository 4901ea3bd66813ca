"""Automatic updates on a pair that fences with SBD and softdog, and whose database stops more slowly than the watchdog expires."""

from lab import CURRENT, GUEST_DEADLINE, Crm, GuestLab, Host, on_each
from lab.updates import REPLACE_LIBRARY, unattended_upgrade
from routine.packages import Versions
from services.steps import add_watchdog, disable_units

DISK = GuestLab.shared_disk
# Seconds. The message wait is twice as long, and a restart of the daemon may take 1.5 times as long.
WATCHDOG_TIMEOUT = 20
# Seconds. By then the watchdog has reset a node whose daemon has not returned.
SLOW_STOP = 3 * WATCHDOG_TIMEOUT

CONFIGURATION = f"""\
op_defaults timeout=300s
primitive sbd stonith:fence_sbd params devices={DISK} power_timeout=90 pcmk_reboot_timeout=120s
primitive db systemd:mariadb op monitor interval=10s op start timeout=1000s op stop timeout=1000s
location home db 50: node1
"""


def prepare(lab: GuestLab) -> None:
    first = lab.hosts[0]
    cluster = Crm(lab)
    cluster.install()
    disable_units(lab)
    on_each(lab.hosts, lambda host: add_watchdog(host, f"SBD_DEVICE={DISK}"))
    on_each(lab.hosts, lambda host: host.apt_install("fence-agents", *(["needrestart", "unattended-upgrades"] if host is first else [])))
    first.write("/etc/systemd/system/mariadb.service.d/slow-stop.conf", f"[Service]\nExecStop=/bin/sleep {SLOW_STOP}\n")
    first.run(f"systemctl daemon-reload; crm sbd -d {DISK} -1 {WATCHDOG_TIMEOUT} -4 {2 * WATCHDOG_TIMEOUT} create")

    cluster.start()
    first.run("crm -w configure", CONFIGURATION)
    for host in lab.hosts:
        host.wait_for("journalctl -u crm | grep 'watchdog is armed'")


def invocation(host: Host, unit: str) -> str:
    return host.run(f"systemctl is-active {unit}; systemctl show -P InvocationID {unit}")


def test_updates_reset_no_node_and_restart_no_other_unit(guests: GuestLab) -> None:
    first, second = guests.hosts
    prepare(guests)
    boots = [host.boot_id() for host in guests.hosts]
    upgrade = unattended_upgrade(Versions(guests, CURRENT.path()).path_on_hosts)
    updates = [
        ("a replaced C library and needrestart", REPLACE_LIBRARY, []),
        ("an unattended upgrade of crm", upgrade, ["crm"]),
        ("a restart of the daemon together with the slow database", "systemctl restart crm mariadb", ["crm", "mariadb"]),
    ]
    for name, command, restarted in updates:
        before = {unit: invocation(first, unit) for unit in ("crm", "mariadb")}
        first.run(command)
        second.wait_for("crm cluster wait && crm cluster health", GUEST_DEADLINE)
        assert [unit for unit in before if invocation(first, unit) != before[unit]] == restarted, name
        assert [host.boot_id() for host in guests.hosts] == boots, name

    # The control: without it, a watchdog that was never armed again would pass.
    first.run("pkill -STOP --exact 'crm|crmd'")
    second.wait_for("systemctl is-active mariadb", GUEST_DEADLINE)
    assert boots[0] not in first.attempt("cat /proc/sys/kernel/random/boot_id").stdout
