"""The configurations of docs/examples must serve, and survive a power loss. A third guest is the NFS server and the iSCSI initiator."""

import pytest
from lab import REPOSITORY, Cluster, GuestLab, Writer
from lab.guide import adapt
from services.drbd_by_hand import LISTEN, create_resource, on_all
from services.nfs import start_nfs_server
from services.stacks import Drbd, RealServer
from services.steps import (
    evacuate,
    form_pair,
    idle_status,
    locate,
    lose_power,
    peer,
    rejoin,
    require_no_failures,
    wait_for_output,
)

NETWORK = GuestLab.network
WRITE_SITE = "cat > /etc/nginx/sites-available/default"
PHP_SITE = """server {
    listen 80;
    root /var/www/html;
    location ~ php$ { include fastcgi.conf; fastcgi_pass unix:/run/php/php8.2-fpm.sock; }
}"""
PROXY_SITE = f"""upstream web {{ server {NETWORK}.22; server {NETWORK}.23; }}
server {{ listen 81; location / {{ proxy_pass http://web; }} }}"""
START_O2CB = f"""modprobe -a ocfs2 ocfs2_stack_o2cb ocfs2_dlmfs; mkdir -p /dlm /srv/shared /etc/ocfs2
    mountpoint -q /sys/kernel/config || mount -t configfs none /sys/kernel/config
    mount -t ocfs2_dlmfs none /dlm; rm -f /etc/ocfs2/cluster.conf
    o2cb add-cluster lab; o2cb add-node --ip {NETWORK}.11 lab node1; o2cb add-node --ip {NETWORK}.12 lab node2
    o2cb register-cluster lab; echo 31 > /sys/kernel/config/cluster/lab/heartbeat/dead_threshold"""
DUAL_PRIMARY = """device /dev/drbd0;
    net { allow-two-primaries; ping-int 2; }
    disk { fencing resource-and-stonith; }
    handlers { fence-peer "/usr/lib/drbd/crm-fence-peer.sh"; }"""


def set_up(lab: GuestLab) -> Cluster:
    cluster = form_pair(lab)
    Drbd(cluster).relax_timeouts()
    return cluster


def remove_previous_example(cluster: Cluster) -> None:
    """Each scene ends with one node off."""
    for node in cluster.nodes:
        if not node.is_on():
            resources = {resource.attrib["id"] for resource in idle_status(peer(node)).iter("resource")} - {"power"}
            peer(node).run(f"crm -w configure delete --force {' '.join(resources)}")
            rejoin(node)


@pytest.fixture
def cluster(shared):
    with shared.scene(set_up, 3, LABVM_DATA_MB="256") as cluster:
        remove_previous_example(cluster)
        yield cluster


def load(cluster: Cluster, *names: str) -> None:
    on_all(cluster.nodes, "sync")
    statements = "".join((REPOSITORY / "docs/examples" / name).read_text() for name in names)
    cluster.nodes[0].run("crm configure", f"{adapt(statements)}commit\n")
    require_no_failures(cluster.nodes[0])


def test_nginx_php_and_mariadb_on_nfs(cluster: Cluster) -> None:
    def visit(row: int, total: int) -> None:
        wait_for_output(cluster.lab, f"curl -sm9 {NETWORK}.100/visit.php?id={row}", str(total))

    start_nfs_server(cluster.lab.hosts[2])
    on_all(cluster.nodes, f"{LISTEN}; {WRITE_SITE}", PHP_SITE)
    load(cluster, "mysql-nfs.crm", "lnmp-nfs.crm")
    locate(cluster, "db").run("mariadb", f"{Writer.SCHEMA}; FLUSH TABLES")
    visit(1, total=1)

    active = evacuate(cluster, "db")
    visit(2, total=3)

    lose_power(active)
    visit(4, total=7)


def test_proxies(cluster: Cluster) -> None:
    def require_balancing() -> None:
        for address, servers in (f"{NETWORK}.100", "web1 web2"), (f"{NETWORK}.101:81", "web2 web3"):
            wait_for_output(cluster.lab, f"curl -sm9 {address} {address} | sort", servers)

    for number in 1, 2, 3:
        RealServer(cluster.lab, number)
    on_all(cluster.nodes, "cat >> /etc/haproxy/haproxy.cfg", f"listen web\nbind :80\nserver a {NETWORK}.21:80\nserver b {NETWORK}.22:80\n")
    on_all(cluster.nodes, WRITE_SITE, PROXY_SITE)
    load(cluster, "proxies.crm")
    require_balancing()

    active = evacuate(cluster, "nginx-ip")
    require_balancing()

    lose_power(active)
    require_balancing()


def test_an_iscsi_session_survives(cluster: Cluster) -> None:
    create_resource(cluster.nodes)
    on_all(cluster.nodes, "drbdadm down r0; tgtd < /dev/null > /dev/null 2>&1")
    load(cluster, "iscsi.crm")
    active = locate(cluster, "portal")

    initiator = cluster.lab.hosts[2]
    initiator.write("/etc/iscsi/initiatorname.iscsi", "InitiatorName=iqn.2026-01.net.example:client\n")
    initiator.run(f"modprobe -a iscsi_tcp sd_mod; systemctl start iscsid; iscsiadm -m discovery -t sendtargets -p {NETWORK}.100 --login")
    initiator.wait_for("test -b /dev/sda")
    initiator.run("echo kept | dd of=/dev/sda bs=4k conv=sync oflag=direct")

    lose_power(active)
    wait_for_output(initiator, "dd if=/dev/sda bs=4k count=1 iflag=direct status=none | head -n 1", "kept")
    initiator.run("iscsiadm -m node --logout")


def test_dual_primary(cluster: Cluster) -> None:
    first, second = cluster.nodes
    on_all(cluster.nodes, START_O2CB)
    create_resource(cluster.nodes, "r0", DUAL_PRIMARY, "mkfs.ocfs2 -q -N 2 -b 4k -J size=8M /dev/drbd0")
    on_all(cluster.nodes, "drbdadm down r0")

    load(cluster, "dual-primary.crm")
    for node in cluster.nodes:
        node.wait_for("mountpoint /srv/shared")
        node.run("hostname >> /srv/shared/names; sync")
    assert first.run("cat /srv/shared/names").split() == ["node1", "node2"]

    lose_power(second)
    first.run("echo alone >> /srv/shared/names; sync")
    assert first.run("cat /srv/shared/names").split() == ["node1", "node2", "alone"]
