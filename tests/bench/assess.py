#!/usr/bin/env python3
"""Compares the cost of one failure in 'crm assess' with one run of crm_simulate.

Usage: cargo xtask bench assess [CIB]

Without a CIB, the cluster has 16 nodes and 500 resources, in groups of five. The goal is a ratio of at most 0.5.
"""

import json
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from environment import executable

NODES, RESOURCES, GROUP, ROUNDS = 16, 500, 5, 3


def configuration() -> str:
    def primitive(number: int) -> str:
        return (
            f'<primitive id="r{number}" class="ocf" provider="pacemaker" type="Dummy"><operations>'
            f'<op id="r{number}-m" name="monitor" interval="10s"/></operations></primitive>'
        )

    def group(first: int) -> str:
        return f'<group id="g{first}">{"".join(primitive(first + at) for at in range(GROUP))}</group>'

    nodes = "".join(f'<node id="{n}" uname="node{n}"/>' for n in range(1, NODES + 1))
    groups = "".join(group(first) for first in range(0, RESOURCES, GROUP))
    return (
        '<cib validate-with="pacemaker-3.8" crm_feature_set="3.16.2" admin_epoch="0" epoch="1" num_updates="0" '
        f'have-quorum="1"><configuration><crm_config/><nodes>{nodes}</nodes><resources>'
        f'<primitive id="power" class="stonith" type="fence_dummy"/>{groups}</resources><constraints/><rsc_defaults>'
        '<meta_attributes id="d"><nvpair id="s" name="resource-stickiness" value="100"/></meta_attributes>'
        "</rsc_defaults></configuration><status/></cib>"
    )


def measure(command: list[str], statuses: tuple[int, ...] = (0,)) -> tuple[float, float, str]:
    """The processor time, the elapsed time and the output of a command."""
    before, begin = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    elapsed, after = time.monotonic() - begin, resource.getrusage(resource.RUSAGE_CHILDREN)
    if result.returncode not in statuses or not result.stdout:
        sys.exit(f"{' '.join(command)} exited with {result.returncode}")
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, elapsed, result.stdout


def main() -> None:
    if len(sys.argv) > 2:
        sys.exit(__doc__)
    crm = executable()
    with tempfile.TemporaryDirectory() as directory:
        simulate, cib = Path(directory, "crm_simulate"), Path(directory, "cib.xml")
        simulate.symlink_to(crm)
        if len(sys.argv) == 2:
            cib = Path(sys.argv[1])
        else:
            cold = Path(directory, "cold.xml")
            cold.write_text(configuration())
            up = [word for n in range(1, NODES + 1) for word in ("-u", f"node{n}")]
            measure([str(simulate), "-x", str(cold), "-S", "-O", str(cib), *up])
        failures, runs = [], []
        for _ in range(ROUNDS):
            cpu, elapsed, output = measure([str(crm), "--json", "assess", "--cib", str(cib)], (0, 1))
            report = json.loads(output)
            failures.append((cpu / report["simulated"], elapsed / report["simulated"]))
            node = report["scenarios"][0]["faults"][0]["node"]
            runs += [measure([str(simulate), "-x", str(cib), "-S", "-f", node])[:2] for _ in range(5)]
    print(f"{report['simulated']} failures; medians of {ROUNDS} rounds")
    for at, name in enumerate(["processor time", "elapsed time"]):
        ours, theirs = (statistics.median(times[at] for times in series) for series in (failures, runs))
        print(f"{name}: {ours * 1e3:.1f} ms a failure, crm_simulate -S {theirs * 1e3:.1f} ms, ratio {ours / theirs:.2f}")


if __name__ == "__main__":
    main()
