#!/usr/bin/env python3
"""Crash, return and switchback in the pair of most tutorials, with Debian's database agents, on crm and on Pacemaker."""

import os
import subprocess
import unittest
from abc import ABC, abstractmethod
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing
from typing import ClassVar

from lab import HOSTS, VIP, Host, Lab, wait_until
from trials.clusters import LAYOUTS, Crm, Manager, Pacemaker
from trials.services import ADDRESS, DebianMariadb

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
    def set_up(self, manager: Manager) -> None: ...


class Mysql(Database):
    write = "mariadb soak -e 'CREATE TABLE IF NOT EXISTS t (id INT); INSERT INTO t VALUES ({row})'"
    read = "mariadb soak -Ne 'SELECT id FROM t'"

    def set_up(self, manager: Manager) -> None:
        with closing(DebianMariadb(manager.lab, manager.nodes).start(manager.configure)):
            pass


class Redis(Database):
    write = "redis-cli -e rpush t {row}"
    read = "redis-cli -e lrange t 0 -1"

    def set_up(self, manager: Manager) -> None:
        for node in manager.nodes:
            node.install_stopped("redis-server")
            node.run("systemctl disable redis-server; printf 'bind 0.0.0.0\\nprotected-mode no\\n' >> /etc/redis/redis.conf")
        manager.configure(promotable("ocf:heartbeat:redis"))


class Pgsql(Database):
    programs, home = "/usr/lib/postgresql/15/bin", "/var/lib/postgresql"
    copy = f"rm -rf {home}/data; runuser -u postgres -- pg_basebackup -c fast -D {home}/data -h"
    write = "psql -U postgres -c 'CREATE TABLE IF NOT EXISTS t (id INT); INSERT INTO t VALUES ({row})'"
    read = "psql -U postgres -Atc 'SELECT id FROM t'"
    is_recorded = "crm_attribute -N {node} -n db-data-status -Gq | grep LATEST"
    rejoin = f"{copy} {VIP}; rm {home}/tmp/PGSQL.lock; crm_resource --cleanup"

    def set_up(self, manager: Manager) -> None:
        first, second = manager.nodes
        for node in manager.nodes:
            node.run("mkdir -p /etc/postgresql-common/createcluster.d")
            node.write("/etc/postgresql-common/createcluster.d/none.conf", "create_main_cluster = false\n")
            node.install_stopped("postgresql")
            if isinstance(manager, Pacemaker):
                # crm_attribute of Pacemaker 2.1.5 takes this value for options, and the agent never starts.
                node.run("sed -i s/-INFINITY/-1000000/ /usr/lib/ocf/resource.d/heartbeat/pgsql")
        data, run = f"{self.home}/data", f"runuser -u postgres -- {self.programs}"
        first.run(
            f"{run}/initdb -A trust {data}; echo 'host replication all samenet trust' >> {data}/pg_hba.conf\n"
            f"echo \"listen_addresses = '*'\" >> {data}/postgresql.conf; {run}/pg_ctl -D {data} -l /dev/null start"
        )
        second.run(f"{self.copy} {first.address}")
        first.run(f"{run}/pg_ctl -D {data} stop")
        manager.configure(promotable(
            f"ocf:heartbeat:pgsql params pgctl={self.programs}/pg_ctl pgdata={data} tmpdir={self.home}/tmp rep_mode=async"
            f" node_list='{first} {second}' master_ip={VIP} restore_command=false"
        ))


def play(database: Database, manager_type: type[Manager]) -> tuple[bool, list[str]]:
    """Returns whether the survivor was recorded as the primary, and the rows after the switchback."""

    def await_replica(node: Host, row: int) -> None:
        node.wait_for(f"{database.read} | grep -x {row} && [ $(crm_attribute -l reboot -n master-db -Gq) -gt 0 ]")

    with Lab(2) as lab:
        manager = manager_type(lab, LAYOUTS["tutorial"])
        try:
            manager.form()
            database.set_up(manager)
            primary = wait_until("a node is promoted", lambda: next((node for node in lab.hosts if node.succeeds(HAS_ADDRESS)), None))
            survivor = next(node for node in lab.hosts if node is not primary)
            primary.run(database.write.format(row=1))
            await_replica(survivor, 1)

            primary.run("sync")
            primary.crash()
            survivor.wait_for(HAS_ADDRESS)
            survivor.run(database.write.format(row=2))
            is_recorded = survivor.succeeds(database.is_recorded.format(node=survivor))

            primary.power_on()
            survivor.wait_for("crm_mon -1 | grep 'Online: . node1 node2' && crm_resource --wait")
            primary.run(database.rejoin)
            await_replica(primary, 2)

            survivor.run(f"crm_attribute -N {survivor} -n standby -v on")
            primary.wait_for(HAS_ADDRESS)
            primary.run(database.write.format(row=3))
            return is_recorded, primary.run(database.read).split()
        except AssertionError as error:
            raise AssertionError(f"with {manager_type.__name__}: {error}\n{lab.diagnostics()}") from None


class TutorialPair(unittest.TestCase):
    def compare(self, database: Database) -> None:
        with ProcessPoolExecutor(2) as labs:
            ours, theirs = labs.submit(play, database, Crm), labs.submit(play, database, Pacemaker)
        self.assertEqual([ours.result(), theirs.result()], [(True, ["1", "2", "3"])] * 2)

    def test_mysql(self) -> None:
        self.compare(Mysql())

    def test_pgsql(self) -> None:
        self.compare(Pgsql())

    def test_redis(self) -> None:
        self.compare(Redis())


if __name__ == "__main__":
    os.environ["HOSTS_OFFERED"] = "postgresql redis-server"
    subprocess.run([HOSTS, "build"], check=True)
    unittest.main(verbosity=2)
