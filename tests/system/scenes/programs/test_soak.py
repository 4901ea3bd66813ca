"""A sequence of everyday actions on one cluster, drawn from --seed. CRM_ROUNDS overrides their number."""

import os
import random
import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from lab import Crm, CrmOnCorosync, Lab
from routine.actions import ACTIONS, available
from routine.soak import Soak


@dataclass(frozen=True)
class Case:
    cluster_type: type[Crm]
    hosts: int
    actions: int
    # The cluster is set up with CRM_OLD_DEB, and an upgrade comes first.
    from_old: bool = False


CASES = {
    "three": Case(Crm, hosts=3, actions=100, from_old=True),
    "pair": Case(Crm, hosts=2, actions=30, from_old=True),
    "corosync": Case(CrmOnCorosync, hosts=3, actions=60),
}


@pytest.fixture
def lab(case: Case) -> Iterator[Lab]:
    with Lab(case.hosts) as lab:
        yield lab


def save_logs(lab: Lab, directory: Path) -> None:
    for file in [*lab.storage.glob("*.log"), *lab.directory.glob("*.log")]:
        shutil.copy(file, directory)
    for host in lab.hosts:
        (directory / f"{host}.journal").write_text(host.inspect("journalctl --no-pager -o short-precise"))
        (directory / f"{host}.log").write_text(host.inspect("cat /var/log/crm/*.log /var/lib/crm/roll.log"))


def play(soak: Soak, seed: int, names: list[str]) -> None:
    for step, name in enumerate(names, 1):
        began = time.monotonic()
        try:
            soak.perform(ACTIONS[name], f"{seed}/{step}")
        finally:
            print(f"{step}/{len(names)} {name}: {'; '.join(soak.commands)} ({time.monotonic() - began:.1f} s)")
    print(f"{len(soak.writer.rows)} rows were written, and none is lost")


# There may be any number of actions, and each has its own deadlines.
@pytest.mark.timeout(0)
@pytest.mark.parametrize("case", CASES.values(), ids=list(CASES))
def test_soak(case: Case, lab: Lab, request: pytest.FixtureRequest, tmp_path: Path) -> None:
    cluster = case.cluster_type(lab)
    seed = request.config.getoption("seed")
    count = int(os.environ.get("CRM_ROUNDS", case.actions))
    names = random.Random(seed).choices(available(cluster), k=count)
    if case.from_old:
        names.insert(0, "upgrade")

    try:
        play(Soak(cluster, from_old=case.from_old), seed, names)
    except AssertionError:
        print(f"To replay: CRM_ROUNDS={count} pytest 'tests/system/{request.node.nodeid}' --seed={seed}")
        save_logs(lab, tmp_path)
        print(f"The logs are in {tmp_path}")
        raise
