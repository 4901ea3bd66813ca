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
    assert ", protected" not in status
    old.run("crm -F repair reseed db node1")

    writer = Writer(lab, VIP)
    writer.wait_until_served()
    old.wait_for("crm cluster health")
    old.run("crm -w node standby")
    writer.wait_until_served()
    assert database.holder() is new
    assert writer.lost() == []
