"""The setups of cluster-fs.md, with the real dlm_controld on our Corosync API. A node fails while both write to one file."""

from collections.abc import Callable

import pytest
from lab import GuestLab, Host
from lab.guide import Guide
from services.cluster_fs import (
    MOUNT,
    PREPARE,
    Appender,
    wait_for_dlm_recovery,
    wait_for_mount,
)
from services.stacks import Drbd
from services.steps import (
    form_pair,
    idle_status,
    peer,
    provoke_fencing,
    require_no_failures,
)


@pytest.fixture
def guests():
    with GuestLab(2, LABVM_DATA_MB="256", LABVM_SHARED_MB="400") as lab:
        yield lab


def follow_guide(lab: GuestLab, title: str) -> None:
    cluster = form_pair(lab)
    Drbd(cluster).relax_timeouts()
    guide = Guide(cluster, "cluster-fs.md")
    guide.run("both", PREPARE)
    guide.run("node1", "crm resource param power set pcmk_delay_max 30")

    guide.follow("Enable the API", title)
    require_no_failures(lab.hosts[0])


def fail_under_writes(survivor: Appender, fault: Callable[[Host], None]) -> None:
    """The other node must be fenced once, and the survivor must resume with every acknowledged line."""
    lab = survivor.node.lab
    victim = Appender(peer(survivor.node))
    earlier = lab.fenced()

    provoke_fencing(victim.node, fault)
    # Only when DLM has recovered is it certain that its fence agent has run.
    wait_for_dlm_recovery(survivor.node, 1)
    survivor.wait_for_progress()
    assert lab.fenced() == [*earlier, victim.node.name]

    acknowledged = {*victim.lines, *survivor.lines}
    assert acknowledged <= set(survivor.node.run(f"cat {MOUNT}/log").splitlines())


def check_file_system(survivor: Appender, fsck: str) -> None:
    survivor.stop()
    survivor.node.run("crm resource stop shared-clone")
    require_no_failures(survivor.node)
    survivor.node.run(f"! grep {MOUNT} /proc/mounts && {fsck}")


def test_gfs2_on_lvm(guests: GuestLab) -> None:
    first, second = guests.hosts
    follow_guide(guests, "GFS2 on shared LVM")
    assert "dlm:ls:data" in second.run("exec 2>&1; ! crm -F cluster restart && ! crm unit-stop --check")

    survivor = Appender(first)
    fail_under_writes(survivor, Host.crash)

    second.power_on()
    wait_for_mount(second)
    idle_status(first)
    fail_under_writes(survivor, Host.disconnect)

    check_file_system(survivor, "fsck.gfs2 -n /dev/store/data")


def test_ocfs2_on_drbd(guests: GuestLab) -> None:
    follow_guide(guests, "OCFS2 on dual-primary DRBD")

    survivor = Appender(guests.hosts[0])
    fail_under_writes(survivor, Host.crash)
    check_file_system(survivor, "fsck.ocfs2 -fn /dev/drbd0")
