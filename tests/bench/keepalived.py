#!/usr/bin/env python3
"""Measures the failover of keepalived and of the same pair after `crm import`, in one run.

usage: keepalived.py REFEREE CRM [ROUNDS]

REFEREE is `import/compare` of the conformance data, whose hosts are used. Each round powers the master off, and takes
the time until the address is on the other host. Needs root and keepalived."""
import importlib.machinery
import importlib.util
import random
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

CONF = """vrrp_instance VI_1 {{
    interface eth0
    virtual_router_id 51
    priority {priority}
    {timing}
    virtual_ipaddress {{
        10.77.0.100/24
    }}
}}
"""
IMPORT = 'crm import /etc/keepalived/keepalived.conf --apply'
# name, timing in keepalived.conf, the import command
CASES = [
    ('keepalived, defaults', '', None),
    ('keepalived, version 3, 0.1 s', 'version 3\n    advert_int 0.1', None),
    ('crm, defaults', '', IMPORT),
    ('crm, profile fast', '', IMPORT + ' --profile fast'),
]


def load(path: Path) -> Any:
    sys.dont_write_bytecode = True
    sys.path.insert(0, str(path.parent / '../../lab/peers'))
    loader = importlib.machinery.SourceFileLoader('referee', str(path))
    spec = importlib.util.spec_from_loader('referee', loader)
    assert spec
    module = sys.modules['referee'] = importlib.util.module_from_spec(spec)
    loader.exec_module(module)
    return module


def await_holder(stage: Any, host: str) -> None:
    end = time.monotonic() + 30
    while stage.lab.holders() != [host]:
        if time.monotonic() > end:
            raise SystemExit(f'{host} did not get the address')
        time.sleep(0.004)


def measure(referee: Any, crm: Path, timing: str, command: str | None, rounds: int) -> list[float]:
    with tempfile.TemporaryDirectory() as folder:
        for host, priority in ('n1', 150), ('n2', 100):
            Path(folder, f'{host}.conf').write_text(CONF.format(priority=priority, timing=timing))
        ours = referee.Commands(command, 'crm cluster start', 'crm cluster stop')
        stage = referee.Stage(referee.Scene(Path(folder)), ours if command else referee.KEEPALIVED, crm)
        times = []
        try:
            stage.build()
            stage.start(['n1', 'n2'], stage.commands)
            for _ in range(rounds):
                await_holder(stage, 'n1')
                # At any point between two advertisements.
                time.sleep(2 + random.random())
                begin = time.monotonic()
                stage.lab.kill('n1')
                await_holder(stage, 'n2')
                times.append(time.monotonic() - begin)
                stage.lab.wait_dead('n1')
                stage.do(referee.Step('', 'boot', ['n1'], 0))
        finally:
            stage.lab.down()
        return times


def main() -> int:
    if len(sys.argv) not in (3, 4):
        raise SystemExit(__doc__)
    referee, crm = load(Path(sys.argv[1]).resolve()), Path(sys.argv[2]).resolve()
    medians = []
    for name, timing, command in CASES:
        times = measure(referee, crm, timing, command, int(sys.argv[3]) if sys.argv[3:] else 10)
        medians.append(statistics.median(times))
        print(f'{name:30} {medians[-1]:.2f} s ({min(times):.2f} to {max(times):.2f})', flush=True)
    slow, quick, default, fast = medians
    print(f'defaults: {slow / default:.1f} times as fast (wanted: 3); fast: {quick / fast:.2f} (wanted: 1)')
    return 0 if slow >= 3 * default and fast <= quick else 1


if __name__ == '__main__':
    sys.exit(main())
