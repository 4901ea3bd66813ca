"""The wizards add only the cluster's resources, in a shadow CIB, to what an administrator has already set up."""

import pytest
from lab import Cluster, GuestLab, Host
from services.drbd_by_hand import DIRECTORY, create_database, on_all
from services.stacks import Drbd, Ipvs
from services.steps import (
    form_pair,
    locate,
    lose_power,
    peer,
    recover_from,
    rejoin,
    require_no_failures,
    wait_for_output,
)

REAL_SERVER = f"""sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
    ip address add {Ipvs.address}/32 dev lo
    hostname > /var/www/html/index.html; sed -i /::/d /etc/nginx/sites-available/default; systemctl start nginx"""
LDIRECTORD_CF = f"""checktimeout=5
checkinterval=2
autoreload=no
quiescent=no
virtual={Ipvs.address}:80
        real={GuestLab.network}.11:80 gate
        real={GuestLab.network}.12:80 gate
        service=http
        request="index.html"
        receive="node"
        scheduler=rr
        protocol=tcp
        checktype=negotiate
"""


@pytest.fixture
def cluster(shared):
    with shared.scene(form_pair) as cluster:
        yield cluster


def run_wizard(cluster: Cluster, arguments: str) -> None:
    """Guests are slow, so the timeouts become ten times as long before the first operation."""
    commands = rf"""cib new slow force
        script run {arguments}
        configure filter "sed -E 's/(timeout=[0-9]+)s/\10s/g'"
        cib commit slow
        cib use
        cib delete slow
    """
    cluster.nodes[0].run("crm", commands)
    require_no_failures(cluster.nodes[0])
    on_all(cluster.nodes, "sync")


def test_a_drbd_resource_with_a_database(cluster: Cluster) -> None:
    stack = Drbd(cluster)
    stack.relax_timeouts()
    create_database(cluster.nodes)
    stack.run("both", "drbdadm down r0")

    run_wizard(cluster, f"mysql-drbd drbd_resource=r0 ip={stack.address} directory={DIRECTORY}")
    active = locate(cluster, "mysql")
    writer = stack.connect()
    writer.wait_until_served()

    recover_from(active, "sync; kill -KILL $(pidof mariadbd)", "mysql")
    writer.wait_until_served()
    assert locate(cluster, "mysql") is active

    lose_power(active)
    writer.wait_until_served()
    assert writer.lost() == []

    writer.close()
    peer(active).run("crm -w configure delete --force mysql mysql-fs mysql-ip mysql-drbd")
    rejoin(active)


def test_an_ldirectord_file_whose_real_servers_are_the_directors(cluster: Cluster) -> None:
    def require_servers(*nodes: Host) -> None:
        wait_for_output(cluster.lab, f"for i in 1 2 3 4; do curl -sm5 {Ipvs.address}; done | sort -u", " ".join(map(str, nodes)))

    on_all(cluster.nodes, f"mkdir -p /etc/ha.d; cat > /etc/ha.d/ldirectord.cf; {REAL_SERVER}", LDIRECTORD_CF)
    run_wizard(cluster, f"vip-ipvs ip={Ipvs.address} nic=eth1")
    active = locate(cluster, "lvs-ip")
    backup = peer(active)
    require_servers(*cluster.nodes)

    backup.run("systemctl stop nginx")
    require_servers(active)
    backup.run("systemctl start nginx")
    require_servers(*cluster.nodes)

    active.run(f"crm lvs out {backup.address}")
    require_servers(active)
    active.run(f"crm metrics | grep '^crm_lvs_server_state.*server=.{backup.address}:80.,state=.out.. 1$'")
    active.run(f"crm lvs in {backup.address}")
    require_servers(*cluster.nodes)

    recover_from(active, "kill -KILL $(cat /run/crm/lvs/lvs-director.pid)", "lvs-director")
    require_servers(*cluster.nodes)

    lose_power(active)
    require_servers(backup)
