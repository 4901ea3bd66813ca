"""A node that has quorum only through the witness keeps its services when its daemon is replaced."""

import pytest
from lab import LAYOUTS, Crm, Lab

NGINX = "primitive nginx systemd:nginx op monitor interval=10s\n"


@pytest.mark.long
def test_a_new_daemon_waits_for_a_slow_witness() -> None:
    with Lab(3) as lab:
        cluster = Crm(lab, LAYOUTS["witness"])
        cluster.form()
        survivor, peer, witness = lab.hosts
        cluster.configure(NGINX)
        peer.run("crm cluster stop")
        survivor.wait_for("systemctl is-active nginx")
        survivor.run("crm cluster wait")
        server = survivor.run("cat /run/nginx.pid")

        witness.run("systemctl kill --signal=STOP witness")
        survivor.run("systemctl restart crm")
        survivor.wait_for("crm status | grep no-quorum")
        witness.run("systemctl kill --signal=CONT witness")

        survivor.wait_for("crm status | grep 'with quorum'")
        survivor.run("crm cluster wait")
        assert survivor.run("cat /run/nginx.pid") == server
