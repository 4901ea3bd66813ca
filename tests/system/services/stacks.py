"""The services that need a kernel of their own. The commands of their guides set them up in guests."""

import subprocess
import sys
from functools import cached_property
from typing import ClassVar

from lab import (
    GUEST_DEADLINE,
    Client,
    GuestLab,
    Host,
    Lab,
    WebClient,
    Writer,
    wait_until,
)
from lab.guide import REPLACEMENTS, Guide

from .drbd_by_hand import ADDRESS, STACK, create_database
from .service import Service

# Succeeds while DRBD's handler or the daemon bans a node from promotion.
BANNED = "cibadmin -Q -o constraints | grep drbd-fence-by-handler"
NOT_BANNED = "constraints=$(cibadmin -Q -o constraints) && ! grep drbd-fence-by-handler <<< $constraints"
SCORE = "crm_attribute --lifetime reboot --name master-db-drbd --query --quiet"


def wait_until_redundant(node: Host) -> None:
    """Waits until the node could take over the database on DRBD."""
    node.wait_for("grep 'cs:Connected ro:Secondary/Primary ds:UpToDate/UpToDate' /proc/drbd", GUEST_DEADLINE)
    node.wait_for(NOT_BANNED)
    node.wait_for(f"{SCORE} | grep -x 10000")
    node.run(f"crm cluster wait {GUEST_DEADLINE}")
    node.wait_for("crm cluster health")


class Stack(Service):
    lab_type = GuestLab
    lab: GuestLab
    page: ClassVar[str]
    # Regular expressions in the guide, and what takes their place.
    replacements: ClassVar[dict[str, str]] = REPLACEMENTS

    @cached_property
    def guide(self) -> Guide:
        return Guide(self.cluster, self.page, self.replacements)

    def follow(self, *titles: str) -> None:
        self.guide.follow(*titles)

    def run(self, prompt: str, command: str) -> str:
        return self.guide.run(prompt, command)

    def settle(self) -> None:
        self.guide.settle()

    def active(self) -> Host:
        return wait_until(f"a node has {self.address}", self.holder, GUEST_DEADLINE)


class Drbd(Stack):
    page = "mysql-drbd.md"
    address = ADDRESS
    resource = "db-stack"
    server = "db"
    address_resource = "db-ip"
    is_database = True
    process = "mariadbd"
    program = "/usr/sbin/mariadbd"
    configuration_file = "/etc/drbd.d/r0.res"
    user = "mysql"
    replication_port = 7789
    unit = "mariadb"
    # DRBD gives up its peer after 20 s, and the readiness checks run every 30 s.
    checking_interval = 60
    failover_limit = 240

    def start(self) -> Writer:
        self.relax_timeouts()
        self.follow("The short way")
        return self.connect()

    def connect(self) -> Writer:
        active = self.active()
        active.wait_for("mariadb-admin ping", GUEST_DEADLINE)
        active.run("mariadb", f"{Writer.SCHEMA}; FLUSH TABLES")
        return Writer(self.lab, self.address)

    def relax_timeouts(self) -> None:
        # A guest on a busy machine does not always answer within the default of 0.5 s.
        # Each connection would wait for a whole ping-timeout unless socket-check-timeout is set.
        self.run("both", r"sed -i 's/^\s*net {/& ping-timeout 100; socket-check-timeout 10;/' /etc/drbd.d/global_common.conf")

    @classmethod
    def on_pacemaker(cls) -> type[Service]:
        return DrbdByHand


class CustomDrbd(Drbd):
    """Moves in a server that has Debian's binary log and another data directory. The package's unused one still exists."""

    replacements = REPLACEMENTS | {"run mysql-drbd": "run mysql-drbd from=node1 directory=/srv/database"}

    def start(self) -> Writer:
        self.run(
            "both",
            "install -d -o mysql /var/log/mysql\n"
            "sed -i 's/^#log_bin/log_bin/; s/^#skip-name-resolve/skip-name-resolve/' /etc/mysql/mariadb.conf.d/50-server.cnf\n"
            "printf '[mysqld]\\ndatadir = /data/mysql\\n' > /etc/mysql/mariadb.conf.d/90-data.cnf",
        )
        self.run("node1", "systemctl stop mariadb; mkdir -p /data; cp -a /var/lib/mysql /data; systemctl start mariadb")
        self.run("node1", "mariadb -e 'create database earlier'")
        return super().start()


class DrbdByHand(Drbd):
    wrapper = "mysqld_safe"

    def start(self) -> Writer:
        self.relax_timeouts()
        create_database(self.nodes)
        self.run("both", "drbdadm down r0; sync")
        self.cluster.configure(STACK)
        return self.connect()


class RealServer:
    """A web server that responds with its name. It runs in a network namespace on this machine, and ends with the lab."""

    def __init__(self, lab: Lab, number: int, port: int = 80) -> None:
        self.lab = lab
        name = f"web{number}"
        root = lab.directory / name
        root.mkdir()
        (root / "index.html").write_text(f"{name}\n")
        server = ["unshare", "--net", sys.executable, "-um", "http.server", "--protocol", "HTTP/1.1", "--directory", str(root), str(port)]
        self.process = lab.spawn_client(server, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        # Until it prints its greeting, the process may still be in this machine's own network.
        if not (self.process.stdout and self.process.stdout.readline()):
            raise AssertionError(f"{name} has not started")
        mtu = lab.environment["LABVM_MTU"]
        lab.control("net", *f"ip link add {name} mtu {mtu} up master br1 type veth peer name eth0 mtu {mtu} netns {self.process.pid}".split())
        self.run(f"ip link set lo up; ip link set eth0 up; ip address add {lab.network}.2{number}/24 dev eth0")

    def run(self, command: str) -> str:
        return self.lab.control("net", "nsenter", "--net", f"--target={self.process.pid}", "sh", "-ec", command).output


class Ipvs(Stack):
    page = "lvs.md"
    address = f"{GuestLab.network}.100"
    port = 80
    resource = server = address_resource = "lvs-ip"
    checking_interval = 20
    failover_limit = 180

    def start(self) -> Client:
        self.set_up()
        return WebClient(self.lab, f"{self.address}:{self.port}")

    def set_up(self) -> None:
        self.real_servers = [RealServer(self.lab, number, self.port) for number in (1, 2, 3)]
        self.guide.web = [server.run for server in self.real_servers]

        # The directors' nginx is the fallback server. Without a page it returns an error, so the client does not count as served.
        self.run("both", "rm /var/www/html/index.*")
        self.set_up_directors()
        self.follow("The real servers")

    def set_up_directors(self) -> None:
        self.follow("The short way")

    @classmethod
    def on_pacemaker(cls) -> type[Service]:
        return StaticIpvs


class CustomIpvs(Ipvs):
    """Uses a port that does not imply a protocol for the health checks."""

    port = 8080
    replacements = REPLACEMENTS | {r"(?<=[:=])80\b": str(port), r"curl -s [\d.]+": rf"\g<0>:{port}"}


class StaticIpvs(Ipvs):
    """Each director loads a fixed table at boot, and only the address moves. No story lets a real server fail."""

    def set_up_directors(self) -> None:
        rules = [f"-A -t {self.address}:80 -s rr", *(f"-a -t {self.address}:80 -r {self.lab.network}.2{n} -g" for n in (1, 2, 3))]
        steps = "".join(f"ExecStart=ipvsadm {rule}\n" for rule in rules)
        for node in self.nodes:
            node.write("/etc/systemd/system/table.service", f"[Service]\nType=oneshot\n{steps}[Install]\nWantedBy=multi-user.target\n")
            node.run("systemctl enable --now table")
        self.cluster.configure(f"op_defaults timeout=240s\nprimitive {self.resource} ocf:heartbeat:IPaddr2 params ip={self.address} op monitor interval=10s\n")
