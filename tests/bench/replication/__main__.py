"""Measure how long writes to replicated MariaDB pause in a move, a standby, a roll and a power loss, under sysbench.

Shell commands, crm and Pacemaker each run a new pair of systemd hosts for every sample. The exit status is 0 if no
healthy node was fenced, and no row is missing that the setup promises to keep. A missed goal is only reported.

Run it as root. It measures the package in CRM_DEB, or else packages the executable target/PROFILE/crm that CRM names.
"""

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "system"))

from lab import CURRENT, VIP, Lab, Writer
from lab.packages import benchmark_package
from lab.writer import EAGER
from load import Load
from pairs import ByHand, Crm, Pacemaker, Pair, SemiSynchronousCrm

PAIRS: dict[str, type[Pair]] = {"hand": ByHand, "crm": Crm, "semi-sync": SemiSynchronousCrm, "pacemaker": Pacemaker}
PLANNED = ["move", "standby", "roll"]
# An asynchronous primary may return from a power loss as diverged, so that comes last.
EVENTS = [*PLANNED, "power-loss"]
# Seconds, by event and pair.
Results = dict[tuple[str, str], list[float]]


def sample(pair: Pair, client: Writer, load: Load, event: str, *, show_log: bool) -> float:
    """Returns the longest pause between two acknowledged rows."""
    client.wait_for_rows()
    pair.settle()
    primary, replica = pair.roles()

    with load.running(pair.lab):
        instance = client.wait_for_rows()
        first = len(client.rows) - 1
        began = time.time()
        pair.events()[event](primary, replica)
        client.wait_for_successor(instance)
    pause: float = max(later.moment - earlier.moment for earlier, later in pairwise(client.rows[first:]))

    if show_log:
        print(replica.journal(f"-u crm -u pacemaker --since @{began:.3f}"))

    fenced = set(pair.lab.fenced())
    # A node that the device reports as off needs no request to power it off.
    if fenced - (set() if event in PLANNED else {primary.name}):
        raise AssertionError(f"{event} of {primary} under {pair.name}: fenced nodes: {fenced}")
    if (event in PLANNED or pair.is_synchronous) and (lost := client.lost()):
        raise AssertionError(f"{event} of {primary} under {pair.name}: {len(lost)} acknowledged rows are lost")
    return pause


def measure(pair: Pair, load: Load, events: list[str], *, show_log: bool) -> Iterator[tuple[str, float]]:
    pair.start()
    load.prepare(pair.lab)
    client = Writer(pair.lab, VIP, pace=EAGER)

    for event in events:
        if event in pair.events():
            seconds = sample(pair, client, load, event, show_log=show_log)
            print(f"{pair.name}, {event}: {seconds:.2f} s at a load of {os.getloadavg()[0]:.1f}", flush=True)
            yield event, seconds


def report(results: Results) -> None:
    medians = {key: statistics.median(values) for key, values in results.items()}

    print("\n| event | of | median | range | samples |\n| --- | --- | --- | --- | --- |")
    for (event, name), values in sorted(results.items(), key=lambda item: EVENTS.index(item[0][0])):
        print(f"| {event} | {name} | {medians[event, name]:.2f} s | {min(values):.2f} to {max(values):.2f} | {len(values)} |")
    print()

    for event in PLANNED:
        if (ours := medians.get((event, SemiSynchronousCrm.name))) and (by_hand := medians.get(("move", ByHand.name))):
            print(f"A {event} takes {ours / by_hand:.2f} times as long as a move by hand; the goal is 1.5.")
    if (ours := medians.get(("power-loss", SemiSynchronousCrm.name))) and (theirs := medians.get(("power-loss", Pacemaker.name))):
        print(f"A failover is {theirs / ours:.1f} times as fast as Pacemaker's; the goal is 5.")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="replication", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--samples", type=int, default=3, metavar="N", help="of each event (%(default)s)")
    parser.add_argument("--event", action="append", choices=EVENTS, help="measure only this; can be repeated")
    parser.add_argument("--only", action="append", choices=PAIRS, help="run only this setup; can be repeated")
    parser.add_argument("--rows", type=int, default=100_000, metavar="N", help="in sysbench's table (%(default)s)")
    parser.add_argument("--rate", type=int, default=200, metavar="N", help="transactions per second (%(default)s)")
    parser.add_argument("--seconds", type=int, default=10, metavar="N", help="of load before each event (%(default)s)")
    parser.add_argument("--log", action="store_true", help="print the cluster's log of each event")
    options = parser.parse_args()

    if min(options.samples, options.rows, options.rate, options.seconds) < 1:
        parser.error("--samples, --rows, --rate and --seconds must be at least 1")
    if not shutil.which("sysbench"):
        parser.error("sysbench is missing; run 'apt-get install sysbench'")
    try:
        os.environ[CURRENT.variable] = benchmark_package()
    except (ValueError, OSError, subprocess.CalledProcessError) as error:
        parser.error(str(error))
    return options


def main() -> int:
    options = parse_options()
    load = Load(options.rows, options.rate, options.seconds)
    events = [event for event in EVENTS if event in (options.event or EVENTS)]
    results: Results = {}
    status = 0

    for name in list(options.only or PAIRS) * options.samples:
        with Lab(2) as lab:
            pair = PAIRS[name](lab)
            try:
                for event, seconds in measure(pair, load, events, show_log=options.log):
                    results.setdefault((event, pair.name), []).append(seconds)
            except AssertionError as error:
                print(f"{lab.diagnostics()}\nerror: {pair.name}: {error}", file=sys.stderr)
                status = 1

    report(results)
    return status


if __name__ == "__main__":
    sys.exit(main())
