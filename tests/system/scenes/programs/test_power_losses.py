"""Cuts the power of a semi-synchronous MariaDB primary again and again, under writes."""

import os
import time
from collections.abc import Sequence

import pytest
from lab import LAYOUTS, VIP, Crm, Host, Lab, Writer, wait_until
from lab.writer import ORDINARY
from services.mariadb import Mariadb

LOSSES = int(os.environ.get("CRM_ROUNDS", "10"))
# Together they nearly always have a commit under way.
WRITERS = 3
BUSY = ORDINARY._replace(between_rows=0.002)


def wait_until_protected(lab: Lab) -> None:
    for host in lab.hosts:
        host.wait_for("crm cluster health")


def check_rows(lab: Lab, writers: Sequence[Writer]) -> int:
    """Requires every acknowledged row on both servers, and no row on the replica alone. Returns their number."""
    acknowledged = {row.number for writer in writers for row in list(writer.rows)}
    [position] = writers[0].query("SELECT @@gtid_binlog_pos")

    for host in lab.hosts:
        host.wait_for(f"mariadb -Ne \"SELECT NOT @@read_only OR MASTER_GTID_WAIT('{position}', 5) = 0\" | grep -x 1")
        stored = set(map(int, host.run("mariadb -Ne 'SELECT id FROM soak.written'").split()))
        lost = acknowledged - stored
        assert not lost, f"{host} lacks {len(lost)} acknowledged rows, such as {min(lost)}"

        served = set(map(int, writers[0].query("SELECT id FROM soak.written")))
        extra = stored - served
        assert not extra, f"only {host} has the rows {sorted(extra)}"
    return len(acknowledged)


def truncations(host: Host) -> int:
    return int(host.attempt("grep -c 'Successfully truncated binlog' /var/log/mysql/error.log").stdout)


def lose_power(service: Mariadb, writers: Sequence[Writer], *, lasting: bool) -> str:
    """A lasting loss ends after the failover. After another one, the host boots while it is being fenced."""
    primary = wait_until("a node has the address", service.holder)
    before = truncations(primary)

    primary.crash(lasting=lasting)
    began = time.monotonic()
    for writer in writers:
        writer.wait_until_served()
    served = time.monotonic() - began

    if lasting:
        primary.power_on()
    wait_until_protected(service.lab)
    protected = time.monotonic() - began

    rows = check_rows(service.lab, writers)
    log = "truncated" if truncations(primary) > before else "complete"
    return f"{primary}: served after {served:.0f} s, protected after {protected:.0f} s, binary log {log}, all {rows} rows on both"


@pytest.mark.timeout(600 + 300 * LOSSES)
def test_both_servers_keep_every_row(hosts: Lab) -> None:
    cluster = Crm(hosts, LAYOUTS["pair"])
    cluster.form()
    service = Mariadb(cluster)

    try:
        service.start().close()
        writers = [Writer(hosts, VIP, pace=BUSY) for _ in range(WRITERS)]
        for writer in writers:
            writer.wait_until_served()
        wait_until_protected(hosts)

        for number in range(1, LOSSES + 1):
            summary = lose_power(service, writers, lasting=number % 3 != 0)
            print(f"{number:2} {summary}")
    except AssertionError:
        for node in cluster.nodes:
            print(node.inspect("tail -n 40 /var/log/mysql/error.log"))
        raise
