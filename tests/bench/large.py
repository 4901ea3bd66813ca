#!/usr/bin/env python3
"""Runs real daemons with many resources in 'crm lab': the start, random faults and a rolling restart.

All nodes share this machine's processors, so the times are upper bounds. Each daemon holds the whole status, which
grows with nodes x resources; the default size needs 8 GiB of memory. The exit status is 0 if no invariant of
'crm lab chaos' is violated and the rolling restart leaves every resource where it was."""
import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from environment import executable

GROUP = 4
NAME = f'large-{os.getpid()}'


def configuration(resources: int) -> str:
    """One promotable clone; four fifths of the other resources are in groups. Each is probed on every node."""
    names = [f'r{number}' for number in range(1, resources)]
    groups = [names[first:first + GROUP] for first in range(0, len(names) * 4 // 5, GROUP)]
    return '\n'.join([
        'primitive power stonith:fence_ipmilan',
        *(f'primitive {name} ocf:crm:Dummy op monitor interval=30s' for name in names),
        *(f'group g{number} {" ".join(group)}' for number, group in enumerate(groups)),
        'primitive db ocf:crm:Stateful op monitor interval=30s role=Promoted op monitor interval=31s role=Unpromoted',
        'clone db-clone db meta promotable=true',
        'colocation g0-with-db inf: g0 db-clone:Promoted',
        'order db-before-g0 db-clone:promote g0:start',
        'rsc_defaults resource-stickiness=100',
        ''])


def lab(*arguments: str, capture: bool = False) -> str:
    command = [str(executable()), 'lab', f'--name={NAME}', *arguments]
    result = subprocess.run(command, stdout=subprocess.PIPE if capture else None, text=True, check=False)
    if result.returncode != 0:
        sys.exit(f'error: crm lab {" ".join(arguments)} exited with {result.returncode}')
    return result.stdout


def nodes() -> list[dict[str, Any]]:
    return list(json.loads(lab('status', '--json', capture=True))['nodes'])


def placement() -> set[tuple[str, str, str]]:
    return {(name, role, node['name']) for node in nodes() for role in ('started', 'promoted') for name in node[role]}


def expect_running(resources: int) -> None:
    running = {name for name, _, _ in placement()}
    if len(running) != resources:
        sys.exit(f'error: {len(running)} of {resources} resources are running')


def timed(what: str, *commands: list[str]) -> None:
    print(f'{what} ...', flush=True)
    start = time.monotonic()
    for command in commands:
        lab(*command, capture=True)
    print(f'{what}: {time.monotonic() - start:.0f} s', flush=True)


def observers() -> None:
    """Prints the processor time of the coordinator's periodic duties, and their share of the pauses that the daemon makes."""
    first = nodes()[0]['name']
    while 'protection-unknown' in (status := lab('exec', first, '--', 'crm', '--json', 'status', capture=True)):
        print('waiting for the prediction ...', flush=True)
        time.sleep(20)
    coordinator = json.loads(status)['coordinator']
    for duty in 'readiness', 'watch':
        command = f"echo '{json.dumps({'node': coordinator})}' | crm observe {duty}"
        cpu_ms = json.loads(lab('exec', coordinator, '--', 'sh', '-c', command, capture=True))['cpu_ms']
        period_ms = max(30_000, 200 * cpu_ms)
        print(f'{duty}: {cpu_ms} ms every {period_ms // 1000} s, or {cpu_ms / period_ms:.2%} of a core', flush=True)


def run(options: argparse.Namespace, file: Path) -> None:
    file.write_text(configuration(options.resources))
    timed('formation, probes and starts', ['load', str(file), f'--nodes={options.nodes}', f'--token={options.token}'])
    expect_running(options.resources)
    observers()
    if not options.minutes:
        return

    seed = [] if options.seed is None else [f'--seed={options.seed}']
    lab('chaos', f'--minutes={options.minutes}', *seed)

    before = placement()
    timed('rolling restart', ['upgrade', str(executable())])
    if moved := sorted(before ^ placement()):
        sys.exit(f'error: the rolling restart changed these roles: {moved}')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--nodes', type=int, default=32)
    parser.add_argument('--resources', type=int, default=1000)
    parser.add_argument('--minutes', type=int, default=15, help='of random faults; with 0, only the start is measured')
    parser.add_argument('--token', type=int, default=10000, help='the failure timeout in milliseconds')
    parser.add_argument('--seed', type=int)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        try:
            run(options, Path(directory) / 'large.crm')
        finally:
            lab('down')


if __name__ == '__main__':
    main()
