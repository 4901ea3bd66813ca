"""Our agents must behave like the programs that they replace, and the distribution's NFS agents must work in our cluster."""

import re

import pytest
from lab import Cluster, GuestLab, Host
from lab.guide import adapt
from services.drbd_by_hand import create_resource, on_all
from services.stacks import Drbd
from services.steps import (
    form_pair,
    locate,
    peer,
    recover_from,
    require_no_failures,
    wait_for_output,
)

ENVIRONMENT = "PATH=/opt/tools:$PATH HA_SBIN_DIR=/opt/tools OCF_ROOT=/usr/lib/ocf OCF_RESOURCE_INSTANCE=r HA_LOGFILE=/var/log/agent.log"
COMMON_PARAMETERS = "CRM_meta_timeout=120000 CRM_meta_interval=10000 crm_feature_set=3.16.2"
CRM_MASTER = r"""#!/bin/sh
all=$*
case $all in
*-v\ *) echo "${all##*-v }" > /run/score ;;
*-D*) echo none > /run/score ;;
esac
"""

SCHEDULERS = ["rr", "wrr", "lc", "wlc", "sed", "nq", "sh", "dh", "lblc", "lblcr", "mh", "ovf", "fo"]
# Each service as in ldirectord.cf, and as rules for ipvsadm.
VIRTUAL_SERVICES = {
    "virtual=192.0.2.100:53\n\tprotocol=udp\n\tops=yes": "-A -u 192.0.2.100:53 -s wrr -o",
    "virtual=192.0.2.100:54\n\tprotocol=sctp": "-A --sctp-service 192.0.2.100:54 -s wrr",
    "virtual=192.0.2.101:0\n\tpersistent=60\n\tnetmask=255.255.255.0": "-A -t 192.0.2.101:0 -s wrr -p 60 -M 255.255.255.0",
    "virtual=7\n\tprotocol=fwm\n\tpersistent=30": "-A -f 7 -s wrr -p 30",
    "virtual6=[2001:db8::1]:80\n\treal6=[2001:db8::2]:8080 masq 3\n\tchecktype=on": (
        "-A -t [2001:db8::1]:80 -s wrr\n-a -t [2001:db8::1]:80 -r [2001:db8::2]:8080 -m -w 3"
    ),
    **{f"virtual=192.0.2.100:{port}\n\tscheduler={name}": f"-A -t 192.0.2.100:{port} -s {name}" for port, name in enumerate(SCHEDULERS, 8000)},
}

# Debian's asks systemd, which does not notice that the kernel's threads have ended.
NFS_INIT_SCRIPT = """#!/bin/sh
case $1 in
start) rpc.nfsd 4 && { pgrep -x rpc.mountd > /dev/null || rpc.mountd; } ;;
stop) rpc.nfsd 0 ;;
status) grep -q '[1-9]' /proc/fs/nfsd/threads || exit 3 ;;
*) exit 2 ;;
esac
"""
NFS_CLIENTS = f"{GuestLab.network}.0/24"
NFS = f"""primitive nfs ocf:heartbeat:nfsserver params nfsv4_only=true op monitor interval=30s
primitive export ocf:heartbeat:exportfs params clientspec={NFS_CLIENTS} fsid=1 directory=/srv/export options=rw op monitor interval=30s
group files nfs export
"""


@pytest.fixture
def cluster(shared):
    with shared.scene(form_pair) as cluster:
        yield cluster


def parameter_names(node: Host, agent: str) -> set[str]:
    return set(re.findall(r'<parameter name="([^"]*)', node.run(f"{ENVIRONMENT} {agent} meta-data")))


def transcript(node: Host, agent: str, parameters: str, state: str, steps: list[str]) -> list[str]:
    """Runs actions, and commands that begin with '!'. Returns each action's exit status with the output of `state`."""
    variables = " ".join(f"OCF_RESKEY_{pair}" for pair in f"{COMMON_PARAMETERS} {parameters}".split())
    node.write("/opt/tools/crm_master", CRM_MASTER, "755")
    node.run("mkdir -p /run/resource-agents; echo none > /run/score")

    lines = []
    for step in steps:
        if step.startswith("!"):
            node.run(step[1:])
        else:
            call = f"{ENVIRONMENT} {variables} {agent} {step} < /dev/null &>> /var/log/agent.log"
            lines.append(node.attempt(f"action={step}; {call}; echo $action: $?, $({state})").stdout.strip())
    return lines


def compare(node: Host, original: str, parameters: str, state: str, steps: list[str]) -> list[str]:
    ours = f"crm agent crm {original.partition('/')[2]}"
    theirs = f"/usr/lib/ocf/resource.d/{original}"
    assert set() < parameter_names(node, theirs) <= parameter_names(node, ours)

    lines = transcript(node, ours, parameters, state, steps)
    assert lines == transcript(node, theirs, parameters, state, steps)
    return lines


def test_drbd(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    Drbd(cluster).relax_timeouts()
    create_resource(cluster.nodes)
    node.run("drbdadm down r0")

    parameters = """drbd_resource=r0 wfc_timeout=60 CRM_meta_notify=true CRM_meta_clone_max=2 CRM_meta_clone_node_max=1
        CRM_meta_master_max=1 CRM_meta_master_node_max=1 CRM_meta_promoted_max=1 CRM_meta_promotable=true
        CRM_meta_notify_start_uname=node1"""
    # Scores are compared while the device is connected. The original also gives one to a device that is down.
    state = "grep -o 'ro:[A-Za-z]*' /proc/drbd && [ $action != start ] && cat /run/score"
    steps = ["monitor", "start", "!drbdsetup wait-sync 0", "start", "monitor", "promote", "promote", "monitor"]
    steps += ["demote", "demote", "monitor", "promote", "stop", "stop", "monitor", "validate-all"]
    assert "monitor: 8, ro:Primary 10000" in compare(node, "linbit/drbd", parameters, state, steps)


def test_mysql(cluster: Cluster) -> None:
    parameters = "binary=/usr/sbin/mariadbd config=/etc/mysql/my.cnf log=/var/log/db.log pid=/run/mysqld/mysqld.pid socket=/run/mysqld/mysqld.sock"
    steps = ["monitor", "start", "start", "monitor", "!killall -w -9 mariadbd", "monitor", "stop", "start", "stop", "stop", "monitor", "validate-all"]
    assert "monitor: 0, 42" in compare(cluster.nodes[0], "heartbeat/mysql", parameters, "mariadb -Ne 'select 42'", steps)


def test_ipvs_programs_the_kernel_like_ipvsadm(cluster: Cluster) -> None:
    table = "ipvsadm --save -n | sort"
    rules = adapt("\n".join(VIRTUAL_SERVICES.values()))
    expected = cluster.nodes[1].run(f"ipvsadm --restore; {table}; ipvsadm --clear", f"{rules}\n")
    assert len(expected.splitlines()) == len(rules.splitlines())

    on_all(cluster.nodes, "cat > /etc/lvs.cf", adapt("\n".join(VIRTUAL_SERVICES)) + "\n")
    cluster.configure("primitive lvs ocf:crm:ipvs configfile=/etc/lvs.cf\n")
    wait_for_output(locate(cluster, "lvs"), table, expected)


def test_nfsserver_and_exportfs(cluster: Cluster) -> None:
    def require_served_by(server: Host | None) -> None:
        require_no_failures(cluster.nodes[0])
        for node in cluster.nodes:
            for check in "grep '[1-9]' /proc/fs/nfsd/threads", "exportfs | grep /srv/export":
                node.wait_for(check if node is server else f"! {check}")

    on_all(cluster.nodes, "cat > /etc/init.d/nfs-kernel-server; systemctl start proc-fs-nfsd.mount rpcbind", NFS_INIT_SCRIPT)
    # The root is an overlay, which cannot be exported.
    on_all(cluster.nodes, "touch /var/lib/nfs/etab; mkdir -p /srv/export; mount -t tmpfs none /srv/export")

    cluster.configure(NFS)
    active = locate(cluster, "export")
    require_served_by(active)

    for resource, fault in ("nfs", "rpc.nfsd 0"), ("export", f"exportfs -u {NFS_CLIENTS}:/srv/export"):
        recover_from(active, fault, resource)
        require_served_by(active)

    active.run(f"crm resource move files {peer(active)}")
    require_served_by(peer(active))
    peer(active).run("crm node standby")
    require_served_by(active)

    peer(active).run("crm resource stop files; crm node online")
    require_served_by(None)
