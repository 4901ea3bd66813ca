"""On the Corosync engine, the status follows the vote of corosync-qdevice."""

import pytest
from lab import LAYOUTS, CrmOnCorosync, Lab


@pytest.mark.long
def test_a_witness_that_does_not_vote_is_reported() -> None:
    with Lab(3) as lab:
        CrmOnCorosync(lab, LAYOUTS["witness"]).form()
        first, second, witness = lab.hosts
        first.run("crm -w configure primitive nginx systemd:nginx op monitor interval=10s")
        first.wait_for("crm cluster health")

        for host, unit, report in [(witness, "witness", "does not vote"), (second, "corosync-qdevice", "is not running")]:
            host.run(f"systemctl stop {unit}")
            first.wait_for(f"crm status | grep 'corosync-qdevice {report}'")
            first.wait_for("crm status | grep 'not protected'" if host is witness else "! crm cluster health")

            host.run(f"systemctl start {unit}")
            first.wait_for("crm cluster health")

        assert lab.fenced() == []
