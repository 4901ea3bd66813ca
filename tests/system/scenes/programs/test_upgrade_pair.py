"""A package upgrade of a pair from the last release, while a client writes to its replicated database."""

import json
from itertools import pairwise

from lab import GAP, OLD, Crm, Host, Lab, Package
from services.mariadb import Mariadb

SERVER_PID = "pidof mariadbd"
DAEMON_PID = "systemctl show --value -p MainPID crm"


class LastRelease(Crm):
    def install(self, package: Package = OLD) -> None:
        super().install(package)


def on_all(hosts: Lab, command: str) -> list[str]:
    return [host.run(command) for host in hosts.hosts]


def upgrade(host: Host) -> None:
    daemon = host.run(DAEMON_PID)
    host.install()
    assert host.run(DAEMON_PID) != daemon
    host.wait_for("crm cluster health")


def test_no_service_restarts_and_the_next_failover_keeps_every_row(hosts: Lab) -> None:
    cluster = LastRelease(hosts)
    cluster.form()
    database = Mariadb(cluster)
    writer = database.start()

    primary = database.holder()
    assert primary
    [replica] = (host for host in hosts.hosts if host is not primary)
    primary.wait_for("crm cluster health")
    servers = on_all(hosts, SERVER_PID)
    writer.wait_until_served()
    writes_before = len(writer.times())

    upgrade(replica)
    upgrade(primary)
    writer.wait_until_served()

    assert on_all(hosts, SERVER_PID) == servers
    assert database.holder() is primary
    assert max(later - earlier for earlier, later in pairwise(writer.times()[writes_before - 1 :])) < GAP
    assert hosts.fenced() == []

    primary.crash(lasting=True)
    replica.wait_for("mariadb -Ne 'SELECT @@read_only' | grep -x 0")
    writer.wait_until_served()

    assert writer.lost() == []


def test_a_mixed_pair_fails_over_in_both_directions(hosts: Lab) -> None:
    cluster = LastRelease(hosts)
    cluster.form()
    database = Mariadb(cluster)
    writer = database.start()

    old = database.holder()
    assert old
    [new] = (host for host in hosts.hosts if host is not old)
    old.wait_for("crm cluster health")
    upgrade(new)

    old.run(f"crm -w node standby {old.name}; crm -w node online {old.name}")
    assert database.holder() is new
    new.wait_for("crm cluster health")

    new.crash(lasting=True)
    old.wait_for("mariadb -Ne 'SELECT @@read_only' | grep -x 0")
    writer.wait_until_served()


def test_the_outages_of_the_last_release_are_carried_over(hosts: Lab) -> None:
    LastRelease(hosts).form()
    first, second = hosts.hosts
    first.run("crm -w configure primitive nginx systemd:nginx op monitor interval=2s meta resource-stickiness=100")
    first.run(f"crm -w resource move nginx {second.name} || true; crm resource clear nginx")

    second.crash()
    first.wait_for("systemctl is-active nginx")
    second.wait_for_boot()
    first.wait_for("crm cluster health")

    def failover() -> tuple[str, int, int]:
        incident = json.loads(first.run("crm --json incident nginx"))
        [outage] = incident["outages"]
        return incident["id"], outage["at_least_ms"], outage["at_most_ms"]

    name, least, most = failover()
    upgrade(second)
    upgrade(first)
    name_after, least_after, most_after = failover()

    assert name_after == name
    assert least_after <= most and least <= most_after
    assert most_after < most + 2000
