"""The everyday actions. To add one, write a function with @action that leaves all nodes online."""

from collections.abc import Callable

from lab import Host
from updates import RECONFIGURE_NETWORK, REPLACE_LIBRARY, unattended_upgrade

from .cluster import FILES, SERVICES, Cluster, Engine

Action = Callable[[Cluster], None]
ACTIONS: dict[str, Action] = {}
# Corosync owns the names of the nodes and of the cluster.
RING_ONLY = {"rename-node", "rename-cluster"}


def action(function: Action) -> Action:
    ACTIONS[function.__name__.replace("_", "-")] = function
    return function


def available(engine: Engine) -> list[str]:
    return [name for name in ACTIONS if engine is Engine.RING or name not in RING_ONLY]


@action
def reboot(cluster: Cluster) -> None:
    host = cluster.target()
    cluster.must_leave(host)
    cluster.note(host, "reboot")
    host.reboot()
    cluster.wait_for_member(host)
    cluster.wait_until_served_without(host)


@action
def poweroff(cluster: Cluster) -> None:
    host = cluster.target()
    cluster.must_leave(host)
    cluster.note(host, "poweroff")
    host.poweroff()
    cluster.wait_until_served_without(host)
    host.power_on()
    cluster.wait_for_member(host)


@action
def stop_unit(cluster: Cluster) -> None:
    host = cluster.target()
    cluster.must_leave(host)
    cluster.run("systemctl stop crm", host)
    cluster.wait_until_served_without(host)
    cluster.run("systemctl start crm", host)
    cluster.wait_for_member(host)


@action
def restart_unit(cluster: Cluster) -> None:
    host = cluster.target()
    cluster.run(cluster.random.choice(["systemctl restart crm", "crm cluster restart"]), host)
    cluster.wait_for_member(host)


@action
def reinstall(cluster: Cluster) -> None:
    host = cluster.target()
    cluster.run(f"apt-get -qy --no-install-recommends install --reinstall {cluster.versions.path_on_hosts}", host)
    cluster.wait_for_member(host)


@action
def upgrade(cluster: Cluster) -> None:
    cluster.versions.advance()
    for host in cluster.random.sample(cluster.hosts, len(cluster.hosts)):
        cluster.run(f"apt-get -qy --no-install-recommends install {cluster.versions.path_on_hosts}", host)
        cluster.wait_for_member(host)
        # The daemon must be the new executable, not the deleted one.
        host.run("[ /proc/$(systemctl show -P MainPID crm)/exe -ef /usr/bin/crm ]")


def addresses_on(cluster: Cluster, host: Host) -> list[str]:
    return [service.address for service in SERVICES if cluster.host_of(service) is host]


@action
def update_library(cluster: Cluster) -> None:
    host = cluster.target()
    host.apt_install("needrestart")
    invocation = "systemctl show -P InvocationID systemd-networkd"
    before, addresses = host.run(invocation), addresses_on(cluster, host)
    cluster.run(REPLACE_LIBRARY, host)
    # On Debian 13, needrestart restarts the network too.
    if host.run(invocation) != before:
        cluster.removed_addresses.update(addresses)


@action
def upgrade_unattended(cluster: Cluster) -> None:
    cluster.versions.advance()
    for host in cluster.random.sample(cluster.hosts, len(cluster.hosts)):
        host.apt_install("needrestart", "unattended-upgrades")
        cluster.note(host, "unattended-upgrade")
        host.run(unattended_upgrade(cluster.versions.path_on_hosts))
        cluster.wait_for_member(host)


@action
def reconfigure_network(cluster: Cluster) -> None:
    host, command = cluster.target(), cluster.random.choice(RECONFIGURE_NETWORK)
    cluster.removed_addresses.update(addresses_on(cluster, host))
    cluster.run(command, host)
    host.wait_for("networkctl list eth0 | grep configured")


@action
def standby(cluster: Cluster) -> None:
    host = cluster.target()
    cluster.must_leave(host)
    cluster.run(f"crm node standby {cluster.node_names[host]}")
    cluster.wait_until_served_without(host)
    cluster.run(f"crm node online {cluster.node_names[host]}")


@action
def maintenance(cluster: Cluster) -> None:
    node, group = cluster.node_names[cluster.target()], cluster.any_service().group
    begin, end = cluster.random.choice(
        [("maintenance on", "maintenance off"), (f"node maintenance {node}", f"node ready {node}"), (f"maintenance on {group}", f"maintenance off {group}")]
    )
    cluster.run(f"crm {begin}")
    cluster.settle()
    cluster.run(f"crm {end}")


@action
def move(cluster: Cluster) -> None:
    service = cluster.any_service()
    destination = cluster.any_host(but=cluster.host_of(service))
    cluster.must_move(service)
    cluster.run(f"crm resource move {service.group} {cluster.node_names[destination]} --wait")
    assert cluster.host_of(service) is destination, f"{service.unit} is not on {destination}"


@action
def cleanup(cluster: Cluster) -> None:
    cluster.run(f"crm resource cleanup {any_scope(cluster)}")


@action
def refresh(cluster: Cluster) -> None:
    cluster.run(f"crm resource refresh {any_scope(cluster)}")


@action
def load_unchanged(cluster: Cluster) -> None:
    method = cluster.random.choice(["replace", "update", "push"])
    cluster.run(f"crm configure save /root/saved.crm; crm configure load {method} /root/saved.crm")


def edit_and_revert(cluster: Cluster, script: str) -> None:
    """Applies the files as a sed script edits them, and returns to the original by some route."""
    cluster.run(f"sed -E '{script}' {FILES} > /root/edited.crm; crm apply --prune --wait /root/edited.crm")
    cluster.settle()
    cluster.run(cluster.random.choice([f"crm apply --prune --wait {FILES}", "crm -w configure undo"]))


@action
def rename_in_file(cluster: Cluster) -> None:
    service = cluster.any_service()
    name = cluster.random.choice([service.group, f"{service.group}-ip", service.unit])
    edit_and_revert(cluster, rf"/^(primitive|group) /s/ {name}( |$)/ renamed\1/")


@action
def add_and_remove(cluster: Cluster) -> None:
    """The new member takes longer to stop than the default timeout allows."""
    slow = "primitive slow ocf:heartbeat:Delay params startdelay=0 mondelay=0 stopdelay=22 op stop timeout=100s"
    edit_and_revert(cluster, rf"s/^group {cluster.any_service().group}( [a-z-]+)+/{slow}\n& slow/")


@action
def roll(cluster: Cluster) -> None:
    for service in SERVICES:
        # A service may always land on the node that is drained next.
        cluster.must_move(service, len(cluster.hosts))
    cluster.run("crm cluster roll -- touch /run/rolled")
    for host in cluster.hosts:
        host.run("rm /run/rolled")


@action
def roll_reboot(cluster: Cluster) -> None:
    for service in SERVICES:
        cluster.must_move(service, len(cluster.hosts))
    boots = {host: host.boot_id() for host in cluster.hosts}
    last = cluster.any_host()
    cluster.note(last, "crm cluster roll --reboot -- true")
    # This host reboots last, which may kill the command. Another node then ends its standby.
    result = last.attempt("crm cluster roll --reboot -- true", timeout=600)
    assert result.status not in range(1, 128), result.output
    for host, boot in boots.items():
        host.wait_for_boot(boot)
    last.wait_for("crm cluster health --fail-on notice")


@action
def rename_node(cluster: Cluster) -> None:
    host = cluster.target()
    name = f"host{host.number}" if cluster.node_names[host] == host.name else host.name
    cluster.run(f"crm node rename {cluster.node_names[host]} {name}")
    cluster.node_names[host] = name
    assert host.run("crm_node --name") == name, f"{host} is not called {name}"
    # The fence device names the node, so an administrator would update the files too.
    cluster.export()


@action
def rename_cluster(cluster: Cluster) -> None:
    name = f"web{cluster.random.randrange(10**6)}"
    cluster.run(f"crm cluster rename {name}")
    for host in cluster.hosts:
        host.run(f"[ $(crm corosync get totem.cluster_name) = {name} ]")


@action
def rotate_key(cluster: Cluster) -> None:
    def keys() -> set[str]:
        return {host.run("sha256sum /etc/crm/authkey") for host in cluster.hosts}

    old = keys()
    cluster.run("crm cluster rotate-key")
    new = keys()
    assert len(new) == 1 and new != old, f"the keys were {old} and are {new}"


def any_scope(cluster: Cluster) -> str:
    service = cluster.any_service()
    return cluster.random.choice(["", service.group, service.unit, f"{service.unit} {cluster.node_names[cluster.target()]}"])
