"""A cluster with MariaDB and nginx, and the checks that follow each action on it."""

import random
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from lab import (
    CURRENT,
    FOR_COROSYNC,
    OLD,
    Crm,
    CrmOnCorosync,
    Host,
    Inbox,
    Writer,
    on_each,
    wait_until,
)
from lab.client_link import CLIENT_LINK, add_client_link
from lab.writer import ORDINARY

from . import checks
from .packages import Versions
from .witnesses import Addresses, Units


@dataclass(frozen=True)
class Group:
    """A resource group of a virtual IP address and a systemd unit."""

    name: str
    address: str
    unit: str
    # The scheme of the unit's check.
    protocol: str
    # Further parameters of the address.
    link: str


DATABASE = Group("db", "192.0.2.100", "mariadb", "mysql", "cidr_netmask=24")
WEB = Group("web", "192.0.2.101", "nginx", "http", f"cidr_netmask=32 nic={CLIENT_LINK}")
GROUPS = (DATABASE, WEB)
PACE = ORDINARY._replace(between_rows=0.05)

# The timeouts exceed those of the units. Stickiness keeps a service where it is when a node returns.
CONFIGURATION = "rsc_defaults resource-stickiness=1000\n" + "".join(
    f"primitive {group.name}-ip ocf:crm:IPaddr2 params ip={group.address} {group.link} restore=true"
    " op monitor interval=10s timeout=60s op start timeout=60s op stop timeout=60s\n"
    f"primitive {group.unit} systemd:{group.unit} meta check={group.protocol}://{group.address}"
    " op monitor interval=10s timeout=100s op start timeout=1000s op stop timeout=1000s\n"
    f"group {group.name} {group.name}-ip {group.unit}\n"
    for group in GROUPS
)

MARIADB_CONF = """[mariadbd]
datadir = /storage/mysql
bind-address = 0.0.0.0
skip-name-resolve
innodb_log_file_size = 4M
innodb_buffer_pool_size = 16M
"""

# On shared storage, as if every host had a clone of a repository.
FILES = "/storage/cluster.crm"
QUERY = "cibadmin --query --scope configuration"
APPLY = f"{QUERY} > /run/before.xml && crm apply --prune {FILES} && {QUERY} | diff /run/before.xml -"


class Fault(AssertionError):
    """A check failed after an action."""


class Soak:
    """Sets up a cluster on new hosts, and judges actions on it. They declare each move that they make necessary."""

    def __init__(self, cluster: Crm, *, from_old: bool = False) -> None:
        self.cluster = cluster
        self.lab = cluster.lab
        self.hosts = cluster.nodes
        self.node_names = {host: host.name for host in self.hosts}

        self.random = random.Random(0)
        self.moves = Counter[str]()
        # Those that the current action itself takes off their interface. The units behind them must still not restart.
        self.removed_addresses = set[str]()
        # An action has taken the carriers away. If that is repeated, its alarm ends only half an hour later.
        self.has_lost_carrier = False
        # What the current action has run, for the progress report.
        self.commands: list[str] = []
        self.outputs: list[str] = []

        package = FOR_COROSYNC if isinstance(cluster, CrmOnCorosync) else CURRENT
        self.versions = Versions(self.lab, package.path())
        self.units = Units(self.lab)
        self.addresses = Addresses(self.lab, [group.address for group in GROUPS])
        self.set_up(self.lab.share(OLD.path()) if from_old else self.versions.path_on_hosts)
        self.writer = Writer(self.lab, DATABASE.address, pace=PACE)
        self.settle()

        self.inbox = Inbox(self.lab)
        self.inbox.subscribe(self.hosts)
        self.export()

        # The events that have been judged. Later ones count against the next action.
        self.checked = self.events()

    def set_up(self, package: str) -> None:
        first = self.hosts[0]
        for host in self.hosts:
            add_client_link(host, WEB.address)
            host.write("/etc/mysql/mariadb.conf.d/90-soak.cnf", MARIADB_CONF)
            for group in GROUPS:
                self.units.watch(host, group.unit)
        on_each(self.hosts, lambda host: host.apt_install(package))
        first.run("mariadb-install-db --user=mysql --skip-test-db")

        self.cluster.start()
        self.cluster.add_fencing()
        first.run("crm configure load update -", CONFIGURATION)

        self.wait_until_idle()
        wait_until("the database starts", lambda: checks.running(self.units.events())[DATABASE.unit])
        self.host_of(DATABASE).run("mariadb", Writer.SCHEMA)

    def export(self) -> None:
        self.hosts[0].run(f"crm apply --export > {FILES}")

    def run(self, command: str, host: Host | None = None) -> str:
        """Runs a command that must succeed, by default on a random host."""
        host = host or self.any_host()
        self.note(host, command)

        result = host.attempt(f"set -e; {command}")
        if result.status != 0:
            raise AssertionError(f"{host}: '{command}' exited with {result.status}:\n{result.output}")
        self.outputs.append(result.output)
        return result.stdout.strip()

    def note(self, host: Host, command: str) -> None:
        self.commands.append(f"{host}# {command}")

    def any_host(self, but: Host | None = None) -> Host:
        return self.random.choice([host for host in self.hosts if host is not but])

    def any_group(self) -> Group:
        return self.random.choice(GROUPS)

    def target(self) -> Host:
        """Draws the host to act on: mostly one that runs a service."""
        return self.random.choice([self.host_of(DATABASE), self.host_of(DATABASE), self.host_of(WEB), self.any_host()])

    def host_of(self, group: Group) -> Host:
        places = checks.running(self.units.events())[group.unit]
        if len(places) != 1:
            raise Fault(f"{group.unit} runs on {sorted(places)}")
        return next(host for host in self.hosts if host.name in places)

    def must_move(self, group: Group, times: int = 1) -> None:
        self.moves.update({group.unit: times, group.address: times})

    def must_leave(self, host: Host) -> None:
        for group in GROUPS:
            if self.host_of(group) is host:
                self.must_move(group)

    def wait_until(self, what: str, condition: Callable[[], bool]) -> None:
        """Waits for a condition, but gives up as soon as a node is fenced."""
        wait_until(what, lambda: self.lab.power_log() or condition())
        if faults := checks.fencing(self.lab.power_log()):
            raise Fault("\n".join(faults))

    def wait_until_served_without(self, host: Host) -> None:
        def moved() -> bool:
            places = checks.running(self.units.events())
            return all(places[group.unit] - {host.name} for group in GROUPS)

        self.wait_until(f"the services run without {host}", moved)
        self.wait_until_served()

    def wait_until_served(self) -> None:
        self.writer.wait_until_served()
        self.wait_until("nginx answers", lambda: self.lab.client(f"curl -sf --noproxy '*' -m 2 http://{WEB.address}").status == 0)

    def wait_until_idle(self) -> None:
        self.hosts[0].run("crm cluster wait 120")

    def settle(self) -> None:
        self.wait_until_idle()
        self.wait_until_served()

    def events(self) -> tuple[list[checks.Event], list[checks.Event]]:
        return self.units.events(), self.addresses.events()

    def perform(self, action: Callable[["Soak"], None], seed: str) -> None:
        """Runs an action, and raises Fault unless it succeeds and all checks pass."""
        self.random.seed(seed)
        self.moves.clear()
        self.removed_addresses.clear()
        self.commands.clear()
        self.outputs.clear()

        faults = []
        try:
            action(self)
            self.settle()
            faults += checks.health(self.any_host().attempt("crm cluster health --fail-on notice"))
            faults += checks.drift(self.any_host().attempt(APPLY))
            faults += checks.lost_rows(self.writer)
        except (AssertionError, OSError) as error:
            faults.append(str(error))

        earlier_units, earlier_addresses = self.checked
        self.checked = self.events()
        units, addresses = self.checked
        faults += checks.fencing(self.lab.power_log())
        faults += [f"false alarm: {subject}" for subject in self.inbox.failures() if not (self.has_lost_carrier and "no carrier" in subject)]
        faults += checks.false_warnings(self.outputs)
        faults += checks.ran_twice(units + addresses)
        by_cluster = [event for event in addresses[len(earlier_addresses) :] if event.subject not in self.removed_addresses]
        faults += checks.restarts(units[len(earlier_units) :] + by_cluster, self.moves)
        if faults:
            raise Fault("\n".join(dict.fromkeys(faults)))
