"""Plays trials side by side, and compares their verdicts with the list of known failures."""

import multiprocessing
import os
import signal
import tempfile
import time
from collections import Counter
from collections.abc import Generator, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path

from lab import Lab

from .clusters import LAYOUTS, Crm, Manager, Pacemaker
from .laws import Evidence, judge
from .plan import SERVICES, Plan
from .service import Service
from .trial import Trial

KNOWN = Path(__file__).with_name("known-failures")


def known_failures() -> dict[str, set[str]]:
    """Returns the laws that each listed trial is known to break."""
    lines = (line.split("#")[0].split() for line in KNOWN.read_text().splitlines())
    return {words[0]: set(words[1:]) for words in lines if words}


def play_with(plan: Plan, manager_type: type[Manager], service: type[Service], logs: Path, *, repair: bool = True) -> Evidence:
    layout = LAYOUTS[plan.layout]
    with service.lab_type(layout.hosts) as lab:
        manager = manager_type(lab, layout)
        trial = Trial(plan, manager, service(lab, manager.nodes))
        try:
            return trial.play(repair=repair)
        finally:
            logs.mkdir(parents=True)
            (logs / "timeline").write_text("\n".join([*trial.administrator.log, "--- power switch", *lab.power_log(), ""]))
            # Before the repair, a node may hang.
            for node in manager.nodes if repair else []:
                (logs / f"{node}.journal").write_text(trial.administrator.attempt("journalctl --no-pager -o short-precise", node).output)


def play(plan: Plan, logs: Path) -> tuple[dict[str, str], str]:
    """Returns the broken laws with their reasons, and a summary."""
    began = time.monotonic()
    service = SERVICES[plan.service]
    evidence = play_with(plan, Crm, service, logs / "crm")
    facts = ["reported" if evidence.is_reported else "not reported", "survived" if evidence.has_survived else "outage"]
    if not evidence.has_recovered_safely():
        # Rows may be lost only during the repair, so Pacemaker then has to go through that too.
        evidence.pacemaker = play_with(plan, Pacemaker, service.on_pacemaker(), logs / "pacemaker", repair="safe" in judge(evidence))
        facts.append(f"Pacemaker {'recovered' if evidence.pacemaker.has_recovered_safely() else 'failed'}")
    return judge(evidence), f"{', '.join(facts)}, {time.monotonic() - began:.0f} s"


def attempt(logs: Path, plan: Plan) -> tuple[str, dict[str, str], str]:
    try:
        return str(plan), *play(plan, logs / str(plan).replace("/", ","))
    except AssertionError as error:
        return str(plan), {"error": str(error)}, "could not be played"
    except KeyboardInterrupt:
        raise SystemExit(1) from None


def attempt_all(plans: Sequence[Plan], lanes: int, guest_lanes: int, logs: Path) -> Generator[tuple[str, dict[str, str], str], None, None]:
    """Guests need whole processors, so their trials come last."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    in_guests = [plan for plan in plans if SERVICES[plan.service].lab_type is not Lab]
    for group, workers in ([plan for plan in plans if plan not in in_guests], lanes), (in_guests, guest_lanes):
        # Only the pool interrupts its workers: a second signal would keep them from taking their labs down.
        with multiprocessing.Pool(workers, initializer=os.setpgrp) as pool:
            yield from pool.imap_unordered(partial(attempt, logs), group)
            pool.close()
            pool.join()


def run(plans: Sequence[Plan], lanes: int, guest_lanes: int) -> bool:
    """Fails if a trial cannot be played, or breaks a law that is not listed for it."""
    known = known_failures()
    logs = Path(tempfile.mkdtemp(prefix="crm-soak.", dir="/var/tmp"))
    print(f"{len(plans)} trials; each takes a few minutes. Their logs are in {logs}", flush=True)
    totals = Counter[str]()
    with closing(attempt_all(plans, lanes, guest_lanes, logs)) as results:
        for number, (name, broken, summary) in enumerate(results, 1):
            listed = known.get(name, set())
            verdict = "FAILED" if broken.keys() - listed else "known" if broken else "ok"
            totals[verdict] += 1
            lines = [f"{law}: {reason}" for law, reason in broken.items()]
            if "error" not in broken:
                lines += [f"{law}: held this time; if the fault is fixed, remove it from {KNOWN.name}" for law in sorted(listed - broken.keys())]
            print(f"{number}/{len(plans)} {verdict} {name} ({summary})", *lines, sep="\n    ", flush=True)
    print(f"{totals['known']} known failures\n{totals['ok']} passed, {totals['FAILED']} failed")
    return not totals["FAILED"]
