"""MariaDB on DRBD without the wizard and with the distribution's agents, for comparisons with Pacemaker."""

from collections.abc import Sequence

from lab import GuestLab, Host, on_each

ADDRESS = f"{GuestLab.network}.120"
DIRECTORY = "/srv/mysql"
SOCKET = "/run/mysqld/mysqld.sock"
# DRBD's timeouts are its defaults, as in the wizard's file.
SETTINGS = """device /dev/drbd0;
    net { protocol C; }
    disk { fencing resource-and-stonith; c-plan-ahead 0; c-min-rate 0; resync-rate 50M; }
    handlers {
        fence-peer "/usr/lib/drbd/crm-fence-peer.sh";
        after-resync-target "/usr/lib/drbd/crm-unfence-peer.sh";
    }"""
LISTEN = r"printf '[mysqld]\nbind-address=0.0.0.0\nskip-name-resolve\n' > /etc/mysql/mariadb.conf.d/90-cluster.cnf"
# The order and the monitor intervals are the wizard's. The timeout allows for shell agents in slow guests.
STACK = f"""
rsc_defaults resource-stickiness=100
op_defaults timeout=240s
primitive db-drbd ocf:linbit:drbd params drbd_resource=r0 op monitor interval=20s role=Promoted op monitor interval=30s role=Unpromoted
clone db-drbd-clone db-drbd meta promotable=true promoted-max=1 promoted-node-max=1 clone-max=2 clone-node-max=1 notify=true
primitive db-fs ocf:heartbeat:Filesystem params device=/dev/drbd0 directory={DIRECTORY} fstype=ext4 op monitor interval=20s
primitive db ocf:heartbeat:mysql params datadir={DIRECTORY} config=/etc/mysql/my.cnf socket={SOCKET} op monitor interval=20s
primitive db-ip ocf:heartbeat:IPaddr2 params ip={ADDRESS} op monitor interval=10s
group db-stack db-fs db-ip db
colocation db-on-primary inf: db-stack db-drbd-clone:Promoted
order db-after-promotion Mandatory: db-drbd-clone:promote db-stack:start
"""


def on_all(nodes: Sequence[Host], command: str, stdin: str = "") -> None:
    on_each(nodes, lambda node: node.run(command, stdin))


def create_resource(nodes: Sequence[Host], name: str = "r0", settings: str = "device /dev/drbd0;", fill: str = "true") -> None:
    """Runs `fill` while the first node is the primary, and leaves the resource connected without a primary."""
    peers = "".join(f"on {node} {{ address {GuestLab.replication_network}.1{node.number}:7789; }}\n" for node in nodes)
    definition = f"resource {name} {{\n{settings}\ndisk {GuestLab.disk}; meta-disk internal;\n{peers}}}\n"
    on_all(nodes, f"cat > /etc/drbd.d/{name}.res", definition)

    on_all(nodes, f"modprobe drbd; drbdadm create-md --force {name}; drbdadm up {name}; drbdadm wait-connect {name}")
    nodes[0].run(f"drbdadm new-current-uuid --clear-bitmap {name}; drbdadm primary {name}; {fill}; drbdadm secondary {name}")


def create_database(nodes: Sequence[Host]) -> None:
    """Leaves an empty database on a connected DRBD device without a primary."""
    on_all(nodes, f"{LISTEN}; systemctl disable --now mariadb; mkdir -p {DIRECTORY}")
    fill = f"""mkfs.ext4 -qF /dev/drbd0; mount /dev/drbd0 {DIRECTORY}; chown mysql: {DIRECTORY}
        mariadb-install-db --user=mysql --datadir={DIRECTORY} --skip-test-db
        umount {DIRECTORY}"""
    create_resource(nodes, "r0", SETTINGS, fill)
