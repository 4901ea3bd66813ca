"""Measure how long writes to MariaDB on DRBD pause in a planned move, after a killed server and after a power loss.

Shell commands, crm and Pacemaker each run the stack on a new pair of guests, while a client inserts rows. The exit
status is 0 if no acknowledged row is missing and no healthy node was fenced. A missed goal is only reported.

Run it as root. It measures the package in CRM_DEB, or else packages the executable target/PROFILE/crm that CRM names.
"""

import argparse
import os
import statistics
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "system"))

from events import EVENTS, Outage, timeline
from lab import CURRENT, GuestLab, Writer
from lab.packages import benchmark_package
from lab.writer import EAGER
from managers import ByHand, Manager, UnderCrm, UnderPacemaker
from services.drbd_by_hand import ADDRESS, on_all

MANAGERS: dict[str, type[Manager]] = {"pacemaker": UnderPacemaker, "hand": ByHand, "crm": UnderCrm}
RESTART = "killed-server, until the new process"
# Seconds, by event and manager.
Results = dict[tuple[str, str], list[float]]


def sample(manager: Manager, client: Writer, event: str) -> Outage:
    lab = manager.lab
    for node in manager.nodes:
        if not node.is_on():
            node.power_on()
    manager.settle(manager.active())
    on_all(manager.nodes, "sync")

    active = manager.active()
    earlier = len(lab.fenced())
    outage = EVENTS[event](manager, client, active)
    fenced = set(lab.fenced()[earlier:])
    # A node that the device reports as off needs no request to power it off.
    if fenced - ({active.name} if event == "power-loss" else set()):
        raise AssertionError(f"{event} of {active} under {manager.name}: fenced nodes: {fenced}")
    return outage


def measure(manager: Manager, events: list[str], samples: int) -> Iterator[tuple[str, float]]:
    manager.start()
    manager.active().wait_for("mariadb-admin status")
    manager.active().run("mariadb", Writer.SCHEMA)

    with closing(Writer(manager.lab, ADDRESS, pace=EAGER)) as client:
        # The first move reads the programs from the disk, and does not count.
        sample(manager, client, "move")
        for event in events:
            timelines = {}
            for _ in range(samples):
                outage = sample(manager, client, event)
                print(f"{manager.name}, {event}: {outage.seconds:.2f} s at a load of {os.getloadavg()[0]:.1f}", flush=True)
                yield event, outage.seconds
                if outage.restart is not None:
                    yield RESTART, outage.restart
                if isinstance(manager, UnderCrm):
                    timelines[outage.seconds] = timeline(manager.nodes, outage)
            if timelines:
                print(f"The median {event}:\n{timelines[statistics.median_high(timelines)]}", flush=True)


def report(results: Results) -> None:
    medians = {key: statistics.median(values) for key, values in results.items()}
    print("\n| event | of | median | range | samples |\n| --- | --- | --- | --- | --- |")
    for (event, name), values in sorted(results.items(), key=lambda item: item[0][0]):
        print(f"| {event} | {name} | {medians[event, name]:.2f} s | {min(values):.2f} to {max(values):.2f} | {len(values)} |")
    print()
    if (ours := medians.get(("move", UnderCrm.name))) and (by_hand := medians.get(("move", ByHand.name))):
        print(f"A move takes {ours / by_hand:.2f} times as long as by hand; the goal is 1.5.")
    if restart := medians.get((RESTART, UnderCrm.name)):
        print(f"A killed server is started again after {restart * 1000:.0f} ms; the goal is 100.")
    if (ours := medians.get(("power-loss", UnderCrm.name))) and (theirs := medians.get(("power-loss", UnderPacemaker.name))):
        print(f"A failover is {theirs / ours:.1f} times as fast as Pacemaker's; the goal is 5.")


def main() -> int:
    parser = argparse.ArgumentParser(prog="drbd", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--samples", type=int, default=5, metavar="N", help="of each event (%(default)s)")
    parser.add_argument("--event", action="append", choices=EVENTS, help="measure only this; can be repeated")
    parser.add_argument("--without", action="append", choices=MANAGERS, default=[], help="leave this out; can be repeated")
    options = parser.parse_args()
    if options.samples < 1:
        parser.error("--samples must be at least 1")
    try:
        os.environ[CURRENT.variable] = benchmark_package()
    except (ValueError, OSError, subprocess.CalledProcessError) as error:
        parser.error(str(error))
    results: Results = {}
    for name, manager in MANAGERS.items():
        events = [event for event in options.event or EVENTS if event == "move" or manager is not ByHand]
        if name in options.without or not events:
            continue
        with GuestLab(2) as lab:
            print(lab.boot_report, flush=True)
            try:
                for event, seconds in measure(manager(lab), events, options.samples):
                    results.setdefault((event, manager.name), []).append(seconds)
            except AssertionError as error:
                print(f"{lab.diagnostics()}\nerror: {error}", file=sys.stderr)
                return 1
    report(results)
    return 0


if __name__ == "__main__":
    sys.exit(main())
