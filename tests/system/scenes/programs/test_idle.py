"""Measures what an idle pair with a service check costs, beside a pair with Pacemaker and no check during the same minutes."""

import time
from dataclasses import astuple, dataclass
from pathlib import Path
from typing import Self

import pytest
from lab import VIP, Cluster, Crm, Host, Lab, Pacemaker
from services.web import Application

# The first readiness checks and predictions have ended by then.
SETTLING_SECONDS = 120
MEASURED_SECONDS = 360
SECONDS_OF_DAY = 24 * 3600
MAX_MEGABYTES_A_DAY = 30
SECTOR_BYTES = 512


@dataclass
class Usage:
    megabytes: float
    journal_lines: float
    processes: float
    cpu_seconds: float

    @classmethod
    def of(cls, host: Host) -> Self:
        """Reads the counters of a host. Threads count as processes."""
        device = host.run("findmnt -no MAJ:MIN /var").strip()
        sectors = int(Path(f"/sys/dev/block/{device}/stat").read_text().split()[6])
        lines = int(host.run("journalctl --quiet | wc -l"))
        last_pid = int(host.run("echo $$"))
        microseconds = int(host.run("awk '/^usage_usec/ { print $2 }' /sys/fs/cgroup/system.slice/cpu.stat"))
        microseconds += int(host.run("awk '/^usage_usec/ { print $2 }' /sys/fs/cgroup/init.scope/cpu.stat"))
        return cls(sectors * SECTOR_BYTES / 1e6, lines, last_pid, microseconds / 1e6)

    def daily_since(self, before: Self) -> Self:
        pairs = zip(astuple(self), astuple(before), strict=True)
        return type(self)(*((now - then) * SECONDS_OF_DAY / MEASURED_SECONDS for now, then in pairs))

    def __str__(self) -> str:
        return (
            f"{self.megabytes:.0f} MB written, {self.journal_lines:.0f} journal lines, {self.processes:.0f} processes, "
            f"{100 * self.cpu_seconds / SECONDS_OF_DAY:.2f} % of a core"
        )


def serve(cluster: Cluster) -> dict[str, Host]:
    """Starts an application with a unit about which systemd warns whenever it is loaded. Returns the nodes by role."""
    cluster.form()
    for node in cluster.nodes:
        node.write("/etc/systemd/system/shop.service.d/log.conf", "[Service]\nStandardOutput=syslog\n")

    service = Application(cluster)
    client = service.start()
    client.wait_until_served()
    client.close()

    active = service.holder()
    return {"active" if node is active else "standby": node for node in cluster.nodes}


@pytest.mark.timeout(1800)
def test_an_idle_node_is_quiet(hosts: Lab) -> None:
    with Lab(2) as other_hosts:
        products = {"crm": serve(Crm(hosts)), "Pacemaker": serve(Pacemaker(other_hosts))}
        nodes = {(product, role): node for product, roles in products.items() for role, node in roles.items()}

        active = products["crm"]["active"]
        active.run(f"crm resource meta web set check http://{VIP}/")
        # Without an answer to its check, the service would only be "running".
        active.wait_for("crm status | grep '^Services up'")

        time.sleep(SETTLING_SECONDS)
        # journald would otherwise write the lines of the setup up to five minutes later.
        for node in nodes.values():
            node.run("journalctl --sync; sync -f /var")

        before = {name: Usage.of(node) for name, node in nodes.items()}
        time.sleep(MEASURED_SECONDS)
        daily = {name: Usage.of(node).daily_since(before[name]) for name, node in nodes.items()}

    for (product, role), usage in daily.items():
        print(f"{product}, {role}, in a day: {usage}")

    for role, node in products["crm"].items():
        assert daily["crm", role].journal_lines == 0, node.journal("--lines 20")
        assert daily["crm", role].megabytes <= MAX_MEGABYTES_A_DAY
        assert daily["crm", role].cpu_seconds < daily["Pacemaker", role].cpu_seconds
