"""Replicas that lack data although their GTID position is current."""

from collections.abc import Iterator

import pytest
from lab import VIP, Crm, Lab, Writer, wait_until
from offered import ON_DEBIAN_12
from services.mariadb import AsynchronousMariadb


@pytest.fixture
def lab() -> Iterator[Lab]:
    with Lab(2, release=12, offered=ON_DEBIAN_12) as lab:
        yield lab


def test_the_empty_server_protects_nothing_until_it_is_reseeded(lab: Lab) -> None:
    cluster = Crm(lab)
    cluster.form()
    database = AsynchronousMariadb(cluster)
    for node in cluster.nodes:
        node.apt_install("mariadb-backup")
        database.prepare(node)

    # With equal scores, the first node would be promoted.
    new, old = cluster.nodes
    new.run("mariadbd --user=mysql --bootstrap --skip-log-bin", "DROP DATABASE soak;\n")
    database.configure()
    assert wait_until("a server is promoted", database.holder) is old

    status = old.wait_for("status=$(crm status); grep -q 'crm repair reseed db node1' <<< $status && echo \"$status\"")
    assert "up, protected" not in status
    old.run("crm -F repair reseed db node1")

    writer = Writer(lab, VIP)
    writer.wait_until_served()
    old.wait_for("crm cluster health")
    old.run("crm -w node standby")
    writer.wait_until_served()
    assert database.holder() is new
    assert writer.lost() == []


def test_a_replica_protects_nothing_after_a_reset_of_the_binary_log(lab: Lab) -> None:
    cluster = Crm(lab)
    cluster.form()
    database = AsynchronousMariadb(cluster)
    writer = database.start()
    primary = wait_until("a server is promoted", database.holder)
    [replica] = [node for node in cluster.nodes if node is not primary]
    replica.wait_for("grep -E '^node. .*-[0-9]{2,}' /run/resource-agents/*history*")
    writer.close()

    primary.run("mariadb -e 'RESET MASTER'")
    primary.wait_for("crm status | grep 'binary log was reset'")

    # Once the new log is longer than the old one, replication resumes and skips its beginning.
    count = len(writer.rows) + 20
    primary.run("mariadb", "".join(f"INSERT INTO soak.written VALUES (-{number});" for number in range(count)))
    replica.run("crm -w node standby; crm -w node online")
    primary.wait_for("crm status | grep 'binary log was reset'")
    assert "up, protected" not in primary.run("crm status")

    for node in cluster.nodes:
        node.apt_install("mariadb-backup")
    primary.run(f"crm -F repair reseed db {replica}")
    primary.wait_for("crm cluster health")
    assert replica.run("mariadb -Ne 'SELECT COUNT(*) FROM soak.written WHERE id <= 0'") == str(count)
