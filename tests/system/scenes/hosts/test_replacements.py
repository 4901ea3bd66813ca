"""The status stays true while a machine or a witness is replaced, and beside what an old server has left behind."""

import pytest
from lab import LAYOUTS, Crm, Lab, join_command

NGINX = "primitive nginx systemd:nginx op monitor interval=10s\n"


@pytest.mark.long
def test_a_dead_witness_is_removed_without_an_outage() -> None:
    with Lab(3) as lab:
        cluster = Crm(lab, LAYOUTS["witness"])
        cluster.form()
        first, second, witness = lab.hosts
        cluster.configure(f"{NGINX}location home nginx 50: {first}\n")
        first.wait_for("systemctl is-active nginx")
        server = first.run("cat /run/nginx.pid")

        witness.crash(lasting=True)
        first.wait_for("crm status | grep 'not protected'")
        for node in cluster.nodes:
            node.write("/etc/crm/cluster.conf", Crm(lab, LAYOUTS["pair"]).conf())
        first.run("crm status | grep 'not protected'")
        first.run("! crm cluster restart 2> /root/refusal && grep 'crm maintenance on' /root/refusal")

        first.run("crm -w maintenance on")
        for node in cluster.nodes:
            node.run("crm cluster restart")
        first.run("crm -w maintenance off")
        first.wait_for("crm status | grep 'running, failover untested'")
        assert first.run("cat /run/nginx.pid") == server
        assert lab.fenced() == []

        first.crash(lasting=True)
        second.wait_for("systemctl is-active nginx")


@pytest.mark.long
def test_a_new_installation_is_untested_and_its_stray_address_is_reported() -> None:
    with Lab(2) as lab:
        cluster = Crm(lab)
        cluster.form()
        first, second = lab.hosts
        address = f"{lab.network}.100"
        cluster.configure(f"primitive vip ocf:crm:IPaddr2 params ip={address} op monitor interval=10s\n")
        for node in (first, second, first):
            first.run(f"crm -w resource move vip {node}; crm -w resource clear vip")
        first.wait_for("crm status | grep 'running, fencing untested'")

        second.run("systemctl stop crm; rm -r /var/lib/crm /etc/crm/*; install -d /var/lib/crm")
        second.run(join_command(first.run("crm cluster token 2>&1")))
        first.wait_for("crm status | grep 'running, failover untested'")

        second.run(f"ip address add {address}/24 dev eth0")
        first.wait_for("{ crm cluster health 2>&1 || true; } | grep resource-multiple-active")
