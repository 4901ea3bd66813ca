#!/usr/bin/env python3
"""Takes MariaDB on DRBD and a VIP with IPVS through a power loss, on one pair of guests. See ../guests/README.md."""

import argparse
import sys
import time
from contextlib import ExitStack, closing

from guest_lab import GUEST_DEADLINE, GuestLab
from lab import CURRENT, Host
from trials.clients import Client, Probe
from trials.clusters import LAYOUTS, Crm
from trials.stacks import CustomDrbd, CustomIpvs, Ipvs, Stack, outlasting_wait

BEGAN = time.monotonic()


def report(event: str) -> None:
    print(f"[{time.monotonic() - BEGAN:3.0f} s] {event}", flush=True)


def require(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise AssertionError(f"{what}: expected {expected}, found {found}")


def require_served_by(node: Host, clients: dict[Stack, Client]) -> None:
    for stack, client in clients.items():
        client.wait_until_served(GUEST_DEADLINE)
        require(f"the node with {stack.resource}", stack.holder(), node)
        require("acknowledged rows that are lost", len(client.lost()), 0)
        report(f"{node} serves {stack.resource}; {len(client.successes())} requests have succeeded")


def wait_until_redundant(node: Host) -> None:
    """Waits until the node could take over."""
    node.wait_for("grep 'cs:Connected ro:Secondary/Primary ds:UpToDate/UpToDate' /proc/drbd", GUEST_DEADLINE)
    node.wait_for("constraints=$(cibadmin -Q -o constraints) && ! grep drbd-fence-by-handler <<< $constraints")
    node.wait_for("crm_attribute --lifetime reboot --name master-db-drbd --query --quiet | grep -x 10000")
    node.run(f"crm cluster wait {GUEST_DEADLINE}")
    node.wait_for("crm cluster health")


def require_condition(node: Host, code: str) -> None:
    node.wait_for(f"crm --json status | grep '\"{code}\"'", GUEST_DEADLINE)
    node.run("! crm cluster health")
    report(f"{node} reports {code}")


def lose_real_server(director: Host, ipvs: Ipvs) -> None:
    dead = ipvs.real_servers[0]
    dead.run("ip link set eth0 down")
    director.wait_for(f"crm lvs | grep -E '[.]21:{ipvs.port} +down'", GUEST_DEADLINE)

    pages = ipvs.run("client", f"for i in $(seq 16); do curl -sS {ipvs.address}:{ipvs.port}; done").split()
    require("the servers that answer", set(pages), {"web2", "web3"})
    report(f"{director} has found the dead real server")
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
    require(f"the standby has waited ({output})", "catching up" in output, True)
    active.run("crm node online")
    wait_until_redundant(active)


def play(lab: GuestLab, cleanup: ExitStack) -> None:
    first, second = lab.hosts
    for host in lab.hosts:
        # As Debian's package leaves it. The guide has to deal with that.
        host.run("systemctl is-enabled mariadb; systemctl is-active mariadb")
    manager = Crm(lab, LAYOUTS["pair"])
    manager.form()
    report("the package is installed, and the cluster has formed")

    ipvs = CustomIpvs(lab, lab.hosts)
    drbd = CustomDrbd(lab, lab.hosts)
    clients: dict[Stack, Client] = {}
    for stack in (drbd, ipvs):
        clients[stack] = cleanup.enter_context(closing(stack.start(manager.configure)))
        report(f"the stack of {stack.page} is set up")
    conflicts = [cleanup.enter_context(closing(Probe(lab, "conflict", stack.address))) for stack in clients]
    wait_until_redundant(second if drbd.holder() is first else first)
    # Ends with a standby of the first node, which moves both stacks.
    drbd.follow("Try it")
    wait_until_redundant(first)
    require_served_by(second, clients)
    require("requests to the power switch", lab.power_log(), [])

    # It stays off, because a node that boots quickly could make up for a failover that does not work.
    second.crash(lasting=True)
    report(f"{second} has lost its power")
    require_served_by(first, clients)
    settings = first.run("mariadb earlier -Ne 'select @@log_bin_basename, @@sync_binlog'").split()
    require("the binary log of the database that was moved in", settings, ["/srv/database/data/mysql-bin", "1"])
    fencing = [f"{action} {second}, asked by {first}" for action in ("off", "on")]
    require("requests to the power switch", [line.split(maxsplit=1)[1] for line in lab.power_log()], fencing)

    second.power_on(wait=False)
    ipvs.follow("Look at it")
    lose_real_server(first, ipvs)
    second.wait_for_boot()
    require(f"mariadb.service is active on {second}", second.is_active("mariadb"), False)
    wait_until_redundant(second)
    report(f"{second} has rejoined and resynchronized")
    require_served_by(first, clients)

    # Another standby of the first node shows that the second has the rows that were written without it.
    ipvs.follow("Try it")
    require_served_by(second, clients)
    wait_until_redundant(first)
    lose_redundancy(second, first, ipvs)
    require_served_by(first, clients)
    require("further requests to the power switch", lab.power_log()[len(fencing) :], [])
    require("times at which two hosts had one address", [at for probe in conflicts for at in probe.times()], [])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.parse_args()
    try:
        CURRENT.path()
    except (RuntimeError, OSError) as error:
        parser.error(str(error))
    with GuestLab(2) as lab, ExitStack() as cleanup:
        report(lab.boot_report)
        try:
            play(lab, cleanup)
        except AssertionError:
            print(lab.diagnostics(150), file=sys.stderr)
            raise
    report("both stacks have failed over and moved back")
    return 0


if __name__ == "__main__":
    sys.exit(main())
