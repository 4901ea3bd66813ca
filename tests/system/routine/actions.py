"""The everyday actions. To add one, write a function with @action that leaves all nodes online."""

import time
from collections.abc import Callable

from lab import Crm, CrmOnCorosync, Host, on_each
from lab.client_link import PLUG, UNPLUG
from lab.updates import RECONFIGURE_NETWORK, REPLACE_LIBRARY, unattended_upgrade

from .soak import DATABASE, FILES, GROUPS, WEB, Soak

Action = Callable[[Soak], None]
ACTIONS: dict[str, Action] = {}
# Corosync owns the names of the nodes and of the cluster.
RING_ONLY = {"rename-node", "rename-cluster"}
# Seconds: half of the default check-timeout, and more than all of it.
SHORT_PAUSE = 5
LONG_PAUSE = 12


def action(function: Action) -> Action:
    ACTIONS[function.__name__.replace("_", "-")] = function
    return function


def available(cluster: Crm) -> list[str]:
    excluded = RING_ONLY if isinstance(cluster, CrmOnCorosync) else set()
    return [name for name in ACTIONS if name not in excluded]


@action
def reboot(soak: Soak) -> None:
    host = soak.target()
    soak.must_leave(host)
    soak.note(host, "reboot")
    host.reboot()
    soak.cluster.wait_for_member(host)
    soak.wait_until_served_without(host)


@action
def poweroff(soak: Soak) -> None:
    host = soak.target()
    soak.must_leave(host)
    soak.note(host, "poweroff")
    host.poweroff()
    soak.wait_until_served_without(host)
    host.power_on()
    soak.cluster.wait_for_member(host)


@action
def stop_unit(soak: Soak) -> None:
    host = soak.target()
    soak.must_leave(host)
    soak.run("systemctl stop crm", host)
    soak.wait_until_served_without(host)
    soak.run("systemctl start crm", host)
    soak.cluster.wait_for_member(host)


@action
def restart_unit(soak: Soak) -> None:
    host = soak.target()
    soak.run(soak.random.choice(["systemctl restart crm", "crm cluster restart"]), host)
    soak.cluster.wait_for_member(host)


@action
def reinstall(soak: Soak) -> None:
    host = soak.target()
    soak.run(f"apt-get -qy --no-install-recommends install --reinstall {soak.versions.path_on_hosts}", host)
    soak.cluster.wait_for_member(host)


@action
def upgrade(soak: Soak) -> None:
    soak.versions.advance()
    for host in soak.random.sample(soak.hosts, len(soak.hosts)):
        soak.run(f"apt-get -qy --no-install-recommends install {soak.versions.path_on_hosts}", host)
        soak.cluster.wait_for_member(host)
        # The daemon must be the new executable, not the deleted one.
        host.run("[ /proc/$(systemctl show -P MainPID crm)/exe -ef /usr/bin/crm ]")


def addresses_on(soak: Soak, host: Host) -> list[str]:
    return [group.address for group in GROUPS if soak.host_of(group) is host]


@action
def update_library(soak: Soak) -> None:
    host = soak.target()
    host.apt_install("needrestart")
    invocation = "systemctl show -P InvocationID systemd-networkd"
    before = host.run(invocation)
    addresses = addresses_on(soak, host)
    soak.run(REPLACE_LIBRARY, host)
    # On Debian 13, needrestart restarts the network too.
    if host.run(invocation) != before:
        soak.removed_addresses.update(addresses)


@action
def upgrade_unattended(soak: Soak) -> None:
    soak.versions.advance()
    for host in soak.random.sample(soak.hosts, len(soak.hosts)):
        host.apt_install("needrestart", "unattended-upgrades")
        soak.note(host, "unattended-upgrade")
        host.run(unattended_upgrade(soak.versions.path_on_hosts))
        soak.cluster.wait_for_member(host)


@action
def reconfigure_network(soak: Soak) -> None:
    host = soak.target()
    command = soak.random.choice(RECONFIGURE_NETWORK)
    soak.removed_addresses.update(addresses_on(soak, host))
    soak.run(command, host)
    host.wait_for("networkctl list eth0 | grep configured")


@action
def reload(soak: Soak) -> None:
    soak.run("systemctl reload nginx", soak.host_of(WEB))
    soak.run("mariadb-admin flush-logs flush-privileges", soak.host_of(DATABASE))


@action
def backup(soak: Soak) -> None:
    """The dump goes to a slow destination, and all writes wait for its lock."""
    dump = "mariadb-dump --all-databases --lock-all-tables"
    soak.run(f"set -o pipefail; {dump} | {{ sleep {LONG_PAUSE}; gzip > /root/dump.gz; }}", soak.host_of(DATABASE))


@action
def pause(soak: Soak) -> None:
    group = soak.any_group()
    signal = f"systemctl kill {group.unit} --signal"
    soak.run(f"{signal} STOP; sleep {SHORT_PAUSE}; {signal} CONT", soak.host_of(group))


@action
def switch_outage(soak: Soak) -> None:
    """All hosts lose their links to the web server's clients at once. That outage is real."""
    soak.has_lost_carrier = True
    soak.note(soak.hosts[0], "unplug the clients of all hosts")
    on_each(soak.hosts, lambda host: host.run(UNPLUG))
    time.sleep(LONG_PAUSE)
    on_each(soak.hosts, lambda host: host.run(PLUG))

    soak.wait_until("health is clean", lambda: soak.hosts[0].succeeds("crm cluster health --fail-on notice"))
    # Otherwise the next action would update that alarm.
    soak.wait_until("the end is notified", lambda: not any(subject.startswith("PROBLEM") for subject in soak.inbox.failures()[-1:]))


@action
def standby(soak: Soak) -> None:
    host = soak.target()
    soak.must_leave(host)
    soak.run(f"crm node standby {soak.node_names[host]}")
    soak.wait_until_served_without(host)
    soak.run(f"crm node online {soak.node_names[host]}")


@action
def maintenance(soak: Soak) -> None:
    node = soak.node_names[soak.target()]
    group = soak.any_group().name
    begin, end = soak.random.choice(
        [("maintenance on", "maintenance off"), (f"node maintenance {node}", f"node ready {node}"), (f"maintenance on {group}", f"maintenance off {group}")]
    )
    soak.run(f"crm {begin}")
    soak.settle()
    soak.run(f"crm {end}")


@action
def move(soak: Soak) -> None:
    group = soak.any_group()
    destination = soak.any_host(but=soak.host_of(group))
    soak.must_move(group)
    soak.run(f"crm resource move {group.name} {soak.node_names[destination]} --wait")
    assert soak.host_of(group) is destination, f"{group.unit} is not on {destination}"


@action
def cleanup(soak: Soak) -> None:
    soak.run(f"crm resource cleanup {any_scope(soak)}")


@action
def refresh(soak: Soak) -> None:
    soak.run(f"crm resource refresh {any_scope(soak)}")


@action
def load_unchanged(soak: Soak) -> None:
    method = soak.random.choice(["replace", "update", "push"])
    soak.run(f"crm configure save /root/saved.crm; crm configure load {method} /root/saved.crm")


def edit_and_revert(soak: Soak, script: str) -> None:
    """Applies the files as a sed script edits them, and returns to the original by some route."""
    soak.run(f"sed -E '{script}' {FILES} > /root/edited.crm; crm apply --prune --wait /root/edited.crm")
    soak.settle()
    soak.run(soak.random.choice([f"crm apply --prune --wait {FILES}", "crm -w configure undo"]))


@action
def rename_in_file(soak: Soak) -> None:
    group = soak.any_group()
    name = soak.random.choice([group.name, f"{group.name}-ip", group.unit])
    edit_and_revert(soak, rf"/^(primitive|group) /s/ {name}( |$)/ renamed\1/")


@action
def add_and_remove(soak: Soak) -> None:
    """The new member takes longer to stop than the default timeout allows."""
    slow = "primitive slow ocf:heartbeat:Delay params startdelay=0 mondelay=0 stopdelay=22 op stop timeout=100s"
    edit_and_revert(soak, rf"s/^group {soak.any_group().name}( [a-z-]+)+/{slow}\n& slow/")


@action
def roll(soak: Soak) -> None:
    for group in GROUPS:
        # A service may always land on the node that is drained next.
        soak.must_move(group, len(soak.hosts))
    soak.run("crm cluster roll -- touch /run/rolled")
    for host in soak.hosts:
        host.run("rm /run/rolled")


@action
def roll_reboot(soak: Soak) -> None:
    for group in GROUPS:
        soak.must_move(group, len(soak.hosts))
    boots = {host: host.boot_id() for host in soak.hosts}
    last = soak.any_host()
    soak.note(last, "crm cluster roll --reboot -- true")
    # This host reboots last, which may kill the command. Another node then ends its standby.
    result = last.attempt("crm cluster roll --reboot -- true", timeout=600)
    assert result.status not in range(1, 128), result.output
    for host, boot in boots.items():
        host.wait_for_boot(boot)
    last.wait_for("crm cluster health --fail-on notice")


@action
def rename_node(soak: Soak) -> None:
    host = soak.target()
    name = f"host{host.number}" if soak.node_names[host] == host.name else host.name
    soak.run(f"crm node rename {soak.node_names[host]} {name}")
    soak.node_names[host] = name
    assert host.run("crm_node --name") == name, f"{host} is not called {name}"
    # The fence device names the node, so an administrator would update the files too.
    soak.export()


@action
def rename_cluster(soak: Soak) -> None:
    name = f"web{soak.random.randrange(10**6)}"
    soak.run(f"crm cluster rename {name}")
    for host in soak.hosts:
        host.run(f"[ $(crm corosync get totem.cluster_name) = {name} ]")


@action
def rotate_key(soak: Soak) -> None:
    def keys() -> set[str]:
        return {host.run("sha256sum /etc/crm/authkey") for host in soak.hosts}

    old = keys()
    soak.run("crm cluster rotate-key")
    new = keys()
    assert len(new) == 1 and new != old, f"the keys were {old} and are {new}"


def any_scope(soak: Soak) -> str:
    group = soak.any_group()
    return soak.random.choice(["", group.name, group.unit, f"{group.unit} {soak.node_names[soak.target()]}"])
