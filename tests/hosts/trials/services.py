"""The services of the trials on systemd hosts. Their timeouts are short, so that a hang is recovered within the trial."""

from collections.abc import Callable

from lab import VIP, wait_until
from routine.witnesses import Writer

from .clients import Client, DatabaseClient, WebClient
from .service import Service

ADDRESS = f"primitive vip ocf:heartbeat:IPaddr2 params ip={VIP} cidr_netmask=24 op monitor interval=10s timeout=20s\n"


class Nginx(Service):
    """The README's service."""

    address = VIP
    resource = "web"
    program = "/usr/sbin/nginx"
    configuration_file = "/etc/nginx/nginx.conf"
    user = "www-data"
    unit = "nginx"

    def start(self, configure: Callable[[str], None]) -> Client:
        configure(
            f"{ADDRESS}primitive nginx systemd:nginx op monitor interval=10s timeout=20s op start timeout=30s op stop timeout=30s\n"
            "group web vip nginx\n"
        )
        return WebClient(self.lab, VIP)

    @classmethod
    def on_pacemaker(cls) -> type[Service]:
        return cls


class Mariadb(Service):
    """The replication of docs/guide/mysql-replication.md, semi-synchronous."""

    address = VIP
    resource = "db-clone"
    program = "/usr/sbin/mariadbd"
    configuration_file = "/etc/mysql/my.cnf"
    user = "mysql"
    unit = "mariadb"
    replication_port = 3306
    # One monitor of the primary, and two of the replica.
    checking_interval = 35
    failover_limit = 100
    agent = "ocf:crm:mysql params semi_sync=true"
    settings = "log_slave_updates=1\ngtid_strict_mode=1\n"

    def start(self, configure: Callable[[str], None]) -> Client:
        accounts = "CREATE USER repl IDENTIFIED BY 'SECRET', repl@localhost IDENTIFIED BY 'SECRET'; GRANT ALL ON *.* TO repl, repl@localhost"
        for node in self.nodes:
            node.write("/etc/mysql/mariadb.conf.d/80-small.cnf", "[mysqld]\ninnodb_log_file_size=4M\ninnodb_buffer_pool_size=16M\n")
            # Debian's agent logs there, and does not create it.
            node.run("install -d -o mysql /var/log/mysql")
            node.run("mariadbd --user=mysql --bootstrap", f"FLUSH PRIVILEGES; {accounts}; {Writer.SCHEMA}; ".replace("; ", ";\n"))
            node.write(
                "/etc/mysql/mariadb.conf.d/90-cluster.cnf",
                f"[mysqld]\nbind-address=0.0.0.0\nskip-name-resolve\nserver_id={node.number}\nlog_bin=binlog\n{self.settings}",
            )
        operations = " ".join(f"op {name} timeout=30s" for name in ("stop", "promote", "demote", "notify"))
        configure(
            f"primitive db {self.agent} config={self.configuration_file} replication_user=repl replication_passwd=SECRET"
            f" op start timeout=60s {operations}"
            " op monitor interval=10s timeout=20s role=Promoted op monitor interval=11s timeout=20s role=Unpromoted\n"
            f"clone db-clone db meta promotable=true notify=true\n{ADDRESS}"
            "colocation vip-on-primary inf: vip db-clone:Promoted\n"
            "order vip-after Mandatory: db-clone:promote vip:start\n"
        )
        wait_until("a server is promoted", self.holder)
        client = DatabaseClient(self.lab, VIP)
        for node in self.nodes:
            node.wait_for("mariadb -Ne 'SELECT id FROM soak.written LIMIT 1' | grep .")
        return client

    @classmethod
    def on_pacemaker(cls) -> type[Service]:
        return DebianMariadb


class DebianMariadb(Mariadb):
    """The same with the agent of Debian's package resource-agents."""

    is_asynchronous = True
    agent = "ocf:heartbeat:mysql params pid=/run/mysqld/mysqld.pid socket=/run/mysqld/mysqld.sock"
    settings = ""
    wrapper = "mysqld_safe"
