"""Crash, return and switchback in the pair of most tutorials, with Debian's database agents, on crm and on Pacemaker."""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import ClassVar

import pytest
from lab import LAYOUTS, VIP, Cluster, Crm, Host, Lab, Pacemaker, wait_until
from offered import ON_DEBIAN_12
from services.mariadb import DebianMariadb
from services.service import ADDRESS

HAS_ADDRESS = f"ip -o address | grep -F ' {VIP}/'"


def promotable(agent: str) -> str:
    timeouts = " ".join(f"op {name} timeout=120s" for name in ("start", "stop", "promote", "demote", "notify"))
    return (
        f"primitive db {agent} {timeouts} op monitor interval=5s timeout=60s role=Promoted op monitor interval=6s timeout=60s role=Unpromoted\n"
        f"clone db-clone db meta promotable=true notify=true\n{ADDRESS}"
        "colocation vip-on-primary inf: vip db-clone:Promoted\norder vip-after Mandatory: db-clone:promote vip:start\n"
    )


class Database(ABC):
    # Commands that add a row, print all rows, and succeed if the agent's record names a node as the primary.
    write: ClassVar[str]
    read: ClassVar[str]
    is_recorded: ClassVar[str] = "crm_attribute -t crm_config -n db_REPL_INFO -Gq | grep ^{node}"
    # What an administrator has to run on a former primary.
    rejoin: ClassVar[str] = "true"

    @abstractmethod
    def set_up(self, cluster: Cluster) -> None: ...

    def wait_for_replica(self, node: Host, row: int) -> None:
        node.wait_for(f"{self.read} | grep -x {row} && [ $(crm_attribute -l reboot -n master-db -Gq) -gt 0 ]")


class Mysql(Database):
    write = "mariadb soak -e 'CREATE TABLE IF NOT EXISTS t (id INT); INSERT INTO t VALUES ({row})'"
    read = "mariadb soak -Ne 'SELECT id FROM t'"

    def set_up(self, cluster: Cluster) -> None:
        writer = DebianMariadb(cluster).start()
        writer.close()


class Redis(Database):
    write = "redis-cli -e rpush t {row}"
    read = "redis-cli -e lrange t 0 -1"

    def set_up(self, cluster: Cluster) -> None:
        for node in cluster.nodes:
            node.install_stopped("redis-server")
            node.run("systemctl disable redis-server; printf 'bind 0.0.0.0\\nprotected-mode no\\n' >> /etc/redis/redis.conf")
        cluster.configure(promotable("ocf:heartbeat:redis"))


class Pgsql(Database):
    programs = "/usr/lib/postgresql/15/bin"
    home = "/var/lib/postgresql"
    copy = f"rm -rf {home}/data; runuser -u postgres -- pg_basebackup -c fast -D {home}/data -h"
    write = "psql -U postgres -c 'CREATE TABLE IF NOT EXISTS t (id INT); INSERT INTO t VALUES ({row})'"
    read = "psql -U postgres -Atc 'SELECT id FROM t'"
    is_recorded = "crm_attribute -N {node} -n db-data-status -Gq | grep LATEST"
    rejoin = f"{copy} {VIP}; rm {home}/tmp/PGSQL.lock; crm_resource --cleanup"

    def set_up(self, cluster: Cluster) -> None:
        first, second = cluster.nodes
        for node in cluster.nodes:
            node.run("mkdir -p /etc/postgresql-common/createcluster.d")
            node.write("/etc/postgresql-common/createcluster.d/none.conf", "create_main_cluster = false\n")
            node.install_stopped("postgresql")
            if isinstance(cluster, Pacemaker):
                # crm_attribute of Pacemaker 2.1.5 takes this value for options, and the agent never starts.
                node.run("sed -i s/-INFINITY/-1000000/ /usr/lib/ocf/resource.d/heartbeat/pgsql")

        data = f"{self.home}/data"
        run = f"runuser -u postgres -- {self.programs}"
        first.run(
            f"{run}/initdb -A trust {data}; echo 'host replication all samenet trust' >> {data}/pg_hba.conf\n"
            f"echo \"listen_addresses = '*'\" >> {data}/postgresql.conf; {run}/pg_ctl -D {data} -l /dev/null start"
        )
        second.run(f"{self.copy} {first.address}")
        first.run(f"{run}/pg_ctl -D {data} stop")
        cluster.configure(promotable(
            f"ocf:heartbeat:pgsql params pgctl={self.programs}/pg_ctl pgdata={data} tmpdir={self.home}/tmp rep_mode=async"
            f" node_list='{first} {second}' master_ip={VIP} restore_command=false"
        ))


@pytest.fixture
def lab() -> Iterator[Lab]:
    with Lab(2, release=12, offered=ON_DEBIAN_12) as lab:
        yield lab


@pytest.mark.parametrize("cluster_type", [Crm, Pacemaker])
@pytest.mark.parametrize("database", [Mysql(), Pgsql(), Redis()], ids=["mysql", "pgsql", "redis"])
def test_a_switchback_keeps_every_row(lab: Lab, database: Database, cluster_type: type[Cluster]) -> None:
    cluster = cluster_type(lab, LAYOUTS["tutorial"])
    cluster.form()
    database.set_up(cluster)

    primary = wait_until("a node is promoted", lambda: next((node for node in lab.hosts if node.succeeds(HAS_ADDRESS)), None))
    survivor = next(node for node in lab.hosts if node is not primary)
    primary.run(database.write.format(row=1))
    database.wait_for_replica(survivor, 1)

    primary.run("sync")
    primary.crash()
    survivor.wait_for(HAS_ADDRESS)
    survivor.run(database.write.format(row=2))
    survivor.run(database.is_recorded.format(node=survivor))

    primary.power_on()
    survivor.wait_for("crm_mon -1 | grep 'Online: . node1 node2' && crm_resource --wait")
    primary.run(database.rejoin)
    database.wait_for_replica(primary, 2)

    survivor.run(f"crm_attribute -N {survivor} -n standby -v on")
    primary.wait_for(HAS_ADDRESS)
    primary.run(database.write.format(row=3))
    assert primary.run(database.read).split() == ["1", "2", "3"]
