"""MariaDB on DRBD and a VIP with IPVS, set up by the commands of their guides on one pair of guests.

The settings differ from the guides': a database that is moved in with Debian's binary log, another mount point, and port 8080.
"""

from lab import GUEST_DEADLINE, LAYOUTS, Client, Conflicts, Crm, GuestLab, Host
from lab.guide import outlasting_wait
from services.stacks import CustomDrbd, CustomIpvs, Ipvs, Stack, wait_until_redundant


def require_served_by(node: Host, clients: dict[Stack, Client]) -> None:
    for stack, client in clients.items():
        client.wait_until_served()
        assert stack.holder() == node
        assert client.lost() == []


def require_condition(node: Host, code: str) -> None:
    node.wait_for(f"crm --json status | grep '\"{code}\"'", GUEST_DEADLINE)
    node.run("! crm cluster health")


def lose_real_server(director: Host, ipvs: Ipvs) -> None:
    dead = ipvs.real_servers[0]
    dead.run("ip link set eth0 down")
    director.wait_for(f"crm lvs | grep -E '[.]21:{ipvs.port} +down'", GUEST_DEADLINE)

    pages = ipvs.run("client", f"for i in $(seq 16); do curl -sS {ipvs.address}:{ipvs.port}; done").split()
    assert set(pages) == {"web2", "web3"}
    dead.run("ip link set eth0 up")


def lose_redundancy(active: Host, standby: Host, ipvs: Ipvs) -> None:
    """Each fault has to be reported, and to end without a cleanup."""
    standby.run("drbdadm detach r0")
    for server in ipvs.real_servers:
        server.run("ip link set eth0 down")
    require_condition(active, "disk-failed")
    active.wait_for("crm status | grep 'no up-to-date copy.*protection-lost'")
    require_condition(standby, "no-real-server")

    for server in ipvs.real_servers:
        server.run("ip link set eth0 up")
    active.run("drbdadm pause-sync r0")
    standby.run("drbdadm attach r0")
    require_condition(active, "resync")
    active.wait_for(f"crm status | grep -E 'r0 +{standby} +Secondary +Inconsistent, catching up .[0-9]+% done'")
    active.run(f"crm metrics | grep '^crm_drbd_resync_ratio.*{standby}'; crm why db | grep Inconsistent")

    # The standby may begin only after the resynchronization, which continues once the command has said that it waits.
    standby_command = outlasting_wait("crm -w node standby")
    output = active.run(f"set -o pipefail; {{ {standby_command}; }} 2>&1 | {{ read -r line; echo $line; drbdadm resume-sync r0; cat; }}")
    assert "catching up" in output
    active.run("crm node online")
    wait_until_redundant(active)


def test_both_stacks_survive_a_standby_and_a_power_loss(guests: GuestLab) -> None:
    """Only the failed node is fenced, no acknowledged row is lost, and no two hosts answer ARP for one address."""
    first, second = guests.hosts
    for host in guests.hosts:
        # As Debian's package leaves it. The guide has to deal with that.
        host.run("systemctl is-enabled mariadb; systemctl is-active mariadb")
    cluster = Crm(guests, LAYOUTS["pair"])
    cluster.form()

    ipvs = CustomIpvs(cluster)
    drbd = CustomDrbd(cluster)
    clients: dict[Stack, Client] = {stack: stack.start() for stack in (drbd, ipvs)}
    conflicts = [Conflicts(guests, stack.address) for stack in clients]
    wait_until_redundant(second if drbd.holder() is first else first)

    # Ends with a standby of the first node, which moves both stacks.
    drbd.follow("Try it")
    wait_until_redundant(first)
    require_served_by(second, clients)
    assert guests.power_log() == []

    # It stays off, because a node that boots quickly could make up for a failover that does not work.
    second.crash(lasting=True)
    require_served_by(first, clients)
    settings = first.run("mariadb earlier -Ne 'select @@log_bin_basename, @@sync_binlog'").split()
    assert settings == ["/srv/database/data/mysql-bin", "1"]
    fencing = [f"{action} {second}, asked by {first}" for action in ("off", "on")]
    assert [line.split(maxsplit=1)[1] for line in guests.power_log()] == fencing

    second.power_on(wait=False)
    ipvs.follow("Look at it")
    lose_real_server(first, ipvs)
    second.wait_for_boot()
    assert not second.is_active("mariadb")
    wait_until_redundant(second)
    require_served_by(first, clients)

    # Another standby of the first node shows that the second has the rows that were written without it.
    ipvs.follow("Try it")
    require_served_by(second, clients)
    wait_until_redundant(first)

    lose_redundancy(second, first, ipvs)
    require_served_by(first, clients)
    assert guests.power_log()[len(fencing) :] == []
    assert [at for probe in conflicts for at in probe.times()] == []
