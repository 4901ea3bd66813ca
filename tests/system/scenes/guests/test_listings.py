"""Two configurations from a course, as Pacemaker 1.1 printed them. They must load unchanged, serve and move.

They share no guests: the shell agents of both together can exceed the listings' timeouts of 20 s.
"""

from pathlib import Path

import pytest
from lab import Cluster, GuestLab, Writer
from services.drbd_by_hand import LISTEN, create_resource, on_all
from services.nfs import start_nfs_server
from services.stacks import Drbd
from services.steps import (
    evacuate,
    form_pair,
    locate,
    require_no_failures,
    wait_for_output,
)

NETWORK = "172.16.100"


def set_up(lab: GuestLab) -> Cluster:
    """Provides the network and the init scripts that the listings expect."""
    cluster = form_pair(lab)
    # Four probes at once can exceed their timeouts on the one processor of a guest.
    cluster.configure("property node-action-limit=1\n")

    lab.control("net", "ip", "address", "add", f"{NETWORK}.1/24", "dev", "br0")
    for host, number in zip(lab.hosts, (21, 22, 6), strict=False):
        host.run(f"ip address add {NETWORK}.{number}/24 dev eth0")

    for node in cluster.nodes:
        for name, debian_name in ("httpd", "apache2"), ("mysqld", "mariadb"):
            node.write(f"/etc/init.d/{name}", f"#!/bin/sh\nexec /etc/init.d/{debian_name} $1\n", "755")
    return cluster


@pytest.fixture
def three_guests():
    with GuestLab(3) as lab:
        yield lab


def load(cluster: Cluster, name: str) -> None:
    file = cluster.lab.share(Path(__file__).with_name(name))
    cluster.nodes[0].run(f"crm configure load --compat update {file}")
    require_no_failures(cluster.nodes[0])


def test_apache_on_nfs(three_guests: GuestLab) -> None:
    cluster = set_up(three_guests)
    request = f"curl -sm9 {NETWORK}.13"
    start_nfs_server(cluster.lab.hosts[2])

    load(cluster, "listing-web.crm")
    wait_for_output(cluster.lab, request, "from NFS")

    evacuate(cluster, "webserver")
    wait_for_output(cluster.lab, request, "from NFS")


def test_mysql_on_drbd(guests: GuestLab) -> None:
    cluster = set_up(guests)
    on_all(cluster.nodes, f"{LISTEN}; echo datadir=/mydata/mysql >> /etc/mysql/mariadb.conf.d/90-cluster.cnf")
    on_all(cluster.nodes, "mkdir /mydata; echo '#!/bin/sh' > /etc/mysql/debian-start")
    Drbd(cluster).relax_timeouts()
    fill = "mkfs.ext4 -qF /dev/drbd1; mount /dev/drbd1 /mydata; cp -a /var/lib/mysql /mydata; umount /mydata"
    create_resource(cluster.nodes, "mydata", "device /dev/drbd1;", fill)
    on_all(cluster.nodes, "drbdadm down mydata")

    load(cluster, "listing-mysql.crm")
    locate(cluster, "myserver").run("mariadb", Writer.SCHEMA)
    writer = Writer(cluster.lab, f"{NETWORK}.18")
    writer.wait_until_served()

    evacuate(cluster, "myserver")
    writer.wait_until_served()
    assert writer.lost() == []
