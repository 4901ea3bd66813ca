"""Replicated MariaDB behind an address. Its timeouts are short, so that a hang is recovered within a story."""

from typing import ClassVar

from lab import VIP, Host, Writer, on_each, wait_until

from .service import CHECKED, OWN_LINK, Service

ACCOUNTS = "CREATE USER repl IDENTIFIED BY 'SECRET', repl@localhost IDENTIFIED BY 'SECRET'; GRANT ALL ON *.* TO repl, repl@localhost"
# What each variation adds to my.cnf, and to the agent's parameters.
VARIATIONS = {
    "port": ("port=3307", "replication_port=3307"),
    "paths": ("datadir=/var/data", "datadir=/var/data"),
    "logs": ("log_bin=/var/log/mysql/mysql-bin.log\nrelay_log=/var/log/mysql/relay\nlog_error=/var/log/mysql/error.log", ""),
    "tuned": ("binlog_format=ROW\nmax_connections=40\nwait_timeout=60\nslave_parallel_threads=2", ""),
}


class Mariadb(Service):
    """The replication of docs/guide/mysql-replication.md, semi-synchronous."""

    resource = "db-clone"
    server = "db"
    possible_variations: ClassVar[tuple[str, ...]] = (*VARIATIONS, CHECKED, OWN_LINK)
    is_database = True
    is_asked_by_agent: ClassVar[bool] = True
    program = "/usr/sbin/mariadbd"
    process = "mariadbd"
    configuration_file = "/etc/mysql/my.cnf"
    user = "mysql"
    unit = "mariadb"
    replication_port: int = 3306
    # One monitor of the primary, and two of the replica.
    checking_interval = 35
    failover_limit = 100
    agent = "ocf:crm:mysql params"
    settings = "log_slave_updates=1\ngtid_strict_mode=1\n"

    def start(self) -> Writer:
        if "port" in self.variations:
            self.replication_port = 3307
        on_each(self.nodes, self.prepare)
        self.configure()

        wait_until("a server is promoted", self.holder)
        writer = Writer(self.lab, VIP, self.replication_port)
        for node in self.nodes:
            node.wait_for("mariadb -Ne 'SELECT id FROM soak.written LIMIT 1' | grep .")
        return writer

    def configure(self) -> None:
        parameters = " ".join(VARIATIONS[name][1] for name in self.variations if name in VARIATIONS)
        operations = " ".join(f"op {name} timeout=30s" for name in ("stop", "promote", "demote", "notify"))
        check = self.check(f"mysql://{VIP}:{self.replication_port}")
        self.cluster.configure(
            f"primitive db {self.agent} {parameters} config={self.configuration_file} replication_user=repl replication_passwd=SECRET"
            f" op start timeout=60s {operations}"
            " op monitor interval=10s timeout=20s role=Promoted op monitor interval=11s timeout=20s role=Unpromoted\n"
            f"clone db-clone db meta promotable=true notify=true {check}\n{self.prepare_address()}"
            "colocation vip-on-primary inf: vip db-clone:Promoted\n"
            "order vip-after Mandatory: db-clone:promote vip:start\n"
        )

    def prepare(self, node: Host) -> None:
        """Leaves a stopped server with its accounts, its configuration and the writer's table."""
        node.write("/etc/mysql/mariadb.conf.d/80-small.cnf", "[mysqld]\ninnodb_log_file_size=4M\ninnodb_buffer_pool_size=16M\n")
        # Debian's agent logs there, and does not create it.
        node.run("install -d -o mysql /var/log/mysql")
        node.run("mariadbd --user=mysql --bootstrap", f"FLUSH PRIVILEGES; {ACCOUNTS}; {Writer.SCHEMA}; ".replace("; ", ";\n"))
        if "paths" in self.variations:
            node.run("cp -a /var/lib/mysql /var/data")

        varied = "".join(f"{VARIATIONS[name][0]}\n" for name in self.variations if name in VARIATIONS)
        node.write(
            "/etc/mysql/mariadb.conf.d/90-cluster.cnf",
            f"[mysqld]\nbind-address=0.0.0.0\nskip-name-resolve\nserver_id={node.number}\nlog_bin=binlog\n{self.settings}{varied}",
        )

    def reload_command(self) -> str:
        """As logrotate does."""
        return "mariadb-admin --local flush-error-log flush-engine-log flush-general-log flush-slow-log"

    @classmethod
    def on_pacemaker(cls) -> type[Service]:
        return DebianMariadb


class AsynchronousMariadb(Mariadb):
    """The same without the agent's default."""

    is_asynchronous = True
    agent = "ocf:crm:mysql params semi_sync=false"


class DebianMariadb(AsynchronousMariadb):
    """The same with the agent of Debian's package resource-agents."""

    agent = "ocf:heartbeat:mysql params pid=/run/mysqld/mysqld.pid socket=/run/mysqld/mysqld.sock"
    settings = ""
    # The agent's wrapper would hide crashes from the cluster, so this service gets no faults that need a check.
    possible_variations = tuple(VARIATIONS)
    is_asked_by_agent = False
    wrapper = "mysqld_safe"
