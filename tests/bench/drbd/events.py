"""The events that are measured. Nothing queries the guests during an outage, because that would prolong it."""

import json
import random
import re
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass

from lab import Host, Writer
from managers import Manager
from services.steps import peer
from shell import Shell

# Seconds. A server dies at a random point between two monitors.
MONITOR_INTERVAL = 20
# The kernel messages that mark a step of a failover.
KERNEL_STEPS = re.compile(r"role\(|conn\(|helper command|PingAck|EXT4-fs")


@dataclass(frozen=True)
class Outage:
    # The last row before it and the first after it, on the monotonic clock.
    began: float
    ended: float
    # Seconds from killing the server until the process of the next one was created.
    restart: float | None = None

    @property
    def seconds(self) -> float:
        return self.ended - self.began


def verify(client: Writer, node: Host) -> None:
    """Requires that the node serves, and that it has every acknowledged row."""
    if client.query("SELECT @@hostname") != [node.name]:
        raise AssertionError(f"{node} does not serve")
    if lost := client.lost():
        raise AssertionError(f"{len(lost)} acknowledged rows are missing on {node}")


def move(manager: Manager, client: Writer, active: Host) -> Outage:
    instance = client.wait_for_rows()
    manager.move(peer(active))
    outage = Outage(*client.wait_for_successor(instance))
    verify(client, peer(active))
    return outage


def killed_server(_manager: Manager, client: Writer, active: Host) -> Outage:
    with closing(Shell(active)) as shell:
        shell.run("pid_file=$(mariadb -Ne 'select @@pid_file') && server=$(< $pid_file)")
        time.sleep(random.uniform(0, MONITOR_INTERVAL))
        instance = client.wait_for_rows()
        killed = float(shell.run("read -r uptime _ < /proc/uptime && kill -KILL $server", "$uptime"))
        began, ended = client.wait_for_successor(instance)
        created, ticks = shell.run("read -ra stat < /proc/$(< $pid_file)/stat", "${stat[21]} $(getconf CLK_TCK)").split()
    verify(client, active)
    # Every sample is a first failure.
    active.run("crm_resource --wait; crm_resource --cleanup")
    return Outage(began, ended, int(created) / int(ticks) - killed)


def power_loss(_manager: Manager, client: Writer, active: Host) -> Outage:
    """The node stays off, because its boot would take processor time from the other."""
    instance = client.wait_for_rows()
    active.crash(lasting=True)
    outage = Outage(*client.wait_for_successor(instance))
    verify(client, peer(active))
    return outage


EVENTS: dict[str, Callable[[Manager, Writer, Host], Outage]] = {"move": move, "killed-server": killed_server, "power-loss": power_loss}


def journal(node: Host, outage: Outage) -> Iterator[tuple[float, str]]:
    """Yields what a node logged during an outage, with the seconds since its beginning."""
    with closing(Shell(node)) as shell:
        began = outage.began + shell.clock_offset()
    for line in node.journal(f"-o json --since @{began - 0.1:.3f} --until @{began + outage.seconds + 1:.3f}").splitlines():
        entry = json.loads(line)
        source, message = entry.get("SYSLOG_IDENTIFIER"), str(entry["MESSAGE"])
        # Every node logs the operations of all.
        is_foreign = message.startswith("operation:") and f" on {node}:" not in message
        if not is_foreign and (source != "kernel" or KERNEL_STEPS.search(message)):
            microseconds = entry.get("_SOURCE_REALTIME_TIMESTAMP", entry["__REALTIME_TIMESTAMP"])
            yield int(microseconds) / 1e6 - began, f"{node} {source}: {message}"


def timeline(nodes: list[Host], outage: Outage) -> str:
    steps = [(0.0, "client: last row"), (outage.seconds, "client: next row")]
    steps += [step for node in nodes if node.is_on() for step in journal(node, outage)]
    return "\n".join(f"{seconds:9.3f}  {text:.150}" for seconds, text in sorted(steps))
