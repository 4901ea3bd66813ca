#!/usr/bin/env python3
"""Cuts the power of a semi-synchronous MariaDB primary again and again, under writes. See README.md."""

import argparse
import itertools
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing

from lab import VIP, Host, Lab, wait_until
from routine.witnesses import Writer
from trials.clusters import LAYOUTS, Crm
from trials.services import Mariadb

WRITERS = 3
# Each writer has this many row numbers.
RANGE = 100_000_000


class BusyWriter(Writer):
    """Several of these nearly always have a commit under way."""

    INTERVAL = 0.002

    def __init__(self, lab: Lab, first: int) -> None:
        self.first = first
        super().__init__(lab, VIP)

    def write(self) -> None:
        self.rows = itertools.count(self.first)
        super().write()


def wait_until_protected(lab: Lab) -> None:
    for host in lab.hosts:
        host.wait_for("crm cluster health")


def check_rows(lab: Lab, writers: Sequence[Writer]) -> int:
    """Requires every acknowledged row on both servers, and no row on the replica alone. Returns their number."""
    acknowledged = {row for writer in writers for row in list(writer.acknowledged)}
    position = writers[0].query("SELECT @@gtid_binlog_pos").strip()
    for host in lab.hosts:
        host.wait_for(f"mariadb -Ne \"SELECT NOT @@read_only OR MASTER_GTID_WAIT('{position}', 5) = 0\" | grep -x 1")
        stored = set(map(int, host.run("mariadb -Ne 'SELECT id FROM soak.written'").split()))
        if lost := acknowledged - stored:
            raise AssertionError(f"{host} lacks {len(lost)} acknowledged rows, such as {min(lost)}")
        if extra := stored - writers[0].stored():
            raise AssertionError(f"only {host} has the rows {sorted(extra)}")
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
        writer.wait_for_a_row()
    served = time.monotonic() - began
    if lasting:
        primary.power_on()
    wait_until_protected(service.lab)
    protected = time.monotonic() - began
    rows = check_rows(service.lab, writers)
    log = "truncated" if truncations(primary) > before else "complete"
    return f"{primary}: served after {served:.0f} s, protected after {protected:.0f} s, binary log {log}, all {rows} rows on both"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--losses", type=int, default=10)
    losses = parser.parse_args().losses
    with Lab(2) as lab, ExitStack() as stack:
        try:
            manager, service = Crm(lab, LAYOUTS["pair"]), Mariadb(lab, lab.hosts)
            manager.form()
            service.start(manager.configure).close()
            writers = [stack.enter_context(closing(BusyWriter(lab, (number + 1) * RANGE))) for number in range(WRITERS)]
            for writer in writers:
                writer.wait_for_a_row()
            wait_until_protected(lab)
            for number in range(1, losses + 1):
                print(f"{number:2} {lose_power(service, writers, lasting=number % 3 != 0)}", flush=True)
        except AssertionError:
            logs = (host.attempt("tail -n 40 /var/log/mysql/error.log").output for host in lab.hosts)
            print(lab.diagnostics(), *logs, sep="\n", file=sys.stderr)
            raise


if __name__ == "__main__":
    main()
