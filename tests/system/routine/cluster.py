"""A cluster with MariaDB and nginx, and the checks that follow each action on it."""

import random
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from enum import Enum

from inbox import Inbox
from lab import CURRENT, FOR_COROSYNC, OLD, Host, Lab, corosync_conf, wait_until

from . import checks
from .packages import Versions
from .witnesses import Addresses, Units, Writer


class Engine(Enum):
    RING = "ring"
    COROSYNC = "corosync"


@dataclass(frozen=True)
class Service:
    """A group of a virtual IP address and a systemd unit."""

    group: str
    address: str
    unit: str


DATABASE = Service("db", "192.0.2.100", "mariadb")
WEB = Service("web", "192.0.2.101", "nginx")
SERVICES = (DATABASE, WEB)

# The timeouts exceed those of the units. Stickiness keeps a service where it is when a node returns.
CONFIGURATION = "rsc_defaults resource-stickiness=1000\n" + "".join(
    f"primitive {s.group}-ip ocf:crm:IPaddr2 params ip={s.address} cidr_netmask=24 restore=true"
    " op monitor interval=10s timeout=60s op start timeout=60s op stop timeout=60s\n"
    f"primitive {s.unit} systemd:{s.unit} op monitor interval=10s timeout=100s op start timeout=1000s op stop timeout=1000s\n"
    f"group {s.group} {s.group}-ip {s.unit}\n"
    for s in SERVICES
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


class Cluster:
    """The system under test. Actions use its methods, and declare each move that they make necessary."""

    def __init__(self, lab: Lab, engine: Engine = Engine.RING, *, from_old: bool = False) -> None:
        self.lab = lab
        self.hosts = lab.hosts
        self.engine = engine
        self.node_names = {host: host.name for host in self.hosts}
        self.random = random.Random(0)
        self.moves = Counter[str]()
        # Those that the current action itself takes off their interface. The units behind them must still not restart.
        self.removed_addresses = set[str]()
        # What the current action has run, for the progress report.
        self.commands: list[str] = []
        self.versions = Versions(lab, (CURRENT if engine is Engine.RING else FOR_COROSYNC).path())
        with ExitStack() as stack:
            self.units = Units(lab)
            self.addresses = Addresses(lab, [service.address for service in SERVICES])
            stack.callback(self.addresses.close)
            self.set_up(lab.share(OLD.path()) if from_old else self.versions.path_on_hosts)
            self.writer = Writer(lab, DATABASE.address)
            stack.callback(self.writer.close)
            self.settle()
            # An older release cannot export; the upgrade that comes first then does.
            self.is_exported = False
            self.inbox = Inbox(lab)
            stack.callback(self.inbox.close)
            if not from_old:
                self.inbox.subscribe(self.hosts)
                self.export()
            # The events that have been judged. Later ones count against the next action.
            self.checked = self.events()
            self.close = stack.pop_all().close

    def set_up(self, package: str) -> None:
        first = self.hosts[0]
        for host in self.hosts:
            host.write("/etc/mysql/mariadb.conf.d/90-soak.cnf", MARIADB_CONF)
            for service in SERVICES:
                self.units.watch(host, service.unit)
            host.apt_install(package)
        first.run("mariadb-install-db --user=mysql --skip-test-db")
        if self.engine is Engine.RING:
            self.lab.form_cluster()
        else:
            self.form_on_corosync()
        self.lab.add_fencing()
        first.run("cat > /root/services.crm; crm configure load update /root/services.crm", CONFIGURATION)
        self.wait_until_idle()
        wait_until("the database starts", lambda: checks.running(self.units.events())[DATABASE.unit])
        self.host_of(DATABASE).run("mariadb", Writer.SCHEMA)

    def form_on_corosync(self) -> None:
        conf = corosync_conf(self.hosts)
        self.hosts[0].run("head -c 256 /dev/urandom > /storage/authkey")
        for host in self.hosts:
            host.write("/etc/corosync/corosync.conf", conf + "logging {\nto_syslog: yes\n}\n")
            host.write("/etc/crm/cluster.conf", conf + "system {\nengine: corosync\n}\n")
            host.run("install -m 400 /storage/authkey /etc/crm/authkey; systemctl enable corosync crm; systemctl restart corosync")
        for host in self.hosts:
            host.run("systemctl start crm")
        self.wait_for_member(self.hosts[0])

    def export(self) -> None:
        self.hosts[0].run(f"crm apply --export > {FILES}")
        self.is_exported = True

    def run(self, command: str, host: Host | None = None) -> str:
        """Runs a command that must succeed, by default on a random host."""
        host = host or self.any_host()
        self.note(host, command)
        return host.run(command)

    def note(self, host: Host, command: str) -> None:
        self.commands.append(f"{host}# {command}")

    def any_host(self, but: Host | None = None) -> Host:
        return self.random.choice([host for host in self.hosts if host is not but])

    def any_service(self) -> Service:
        return self.random.choice(SERVICES)

    def target(self) -> Host:
        """Draws the host to act on: mostly one that runs a service."""
        return self.random.choice([self.host_of(DATABASE), self.host_of(DATABASE), self.host_of(WEB), self.any_host()])

    def host_of(self, service: Service) -> Host:
        places = checks.running(self.units.events())[service.unit]
        if len(places) != 1:
            raise Fault(f"{service.unit} runs on {sorted(places)}")
        return next(host for host in self.hosts if host.name in places)

    def must_move(self, service: Service, times: int = 1) -> None:
        self.moves.update({service.unit: times, service.address: times})

    def must_leave(self, host: Host) -> None:
        for service in SERVICES:
            if self.host_of(service) is host:
                self.must_move(service)

    def wait_until(self, what: str, condition: Callable[[], bool]) -> None:
        """Waits for a condition, but gives up as soon as a node is fenced."""
        wait_until(what, lambda: self.lab.power_log() or condition())
        if faults := checks.fencing(self.lab.power_log()):
            raise Fault("\n".join(faults))

    def wait_until_served_without(self, host: Host) -> None:
        def moved() -> bool:
            places = checks.running(self.units.events())
            return all(places[service.unit] - {host.name} for service in SERVICES)

        self.wait_until(f"the services run without {host}", moved)
        self.wait_until_served()

    def wait_until_served(self) -> None:
        self.writer.wait_for_a_row()
        self.wait_until("nginx answers", lambda: self.lab.client(f"curl -sf --noproxy '*' -m 2 http://{WEB.address}").status == 0)

    def wait_for_member(self, host: Host) -> None:
        # A node that has not met the others yet is idle too.
        host.wait_for(f"[ $(crm_node --partition | wc -w) = {len(self.hosts)} ] && [ $(crm_node --quorum) = 1 ]")
        host.run("crm cluster wait_for_startup 120")

    def wait_until_idle(self) -> None:
        self.hosts[0].run("crm cluster wait 120")

    def settle(self) -> None:
        self.wait_until_idle()
        self.wait_until_served()

    def events(self) -> tuple[list[checks.Event], list[checks.Event]]:
        return self.units.events(), self.addresses.events()

    def perform(self, action: Callable[["Cluster"], None], seed: str) -> None:
        """Runs an action, and raises Fault unless it succeeds and all checks pass."""
        self.random.seed(seed)
        self.moves.clear()
        self.removed_addresses.clear()
        self.commands.clear()
        before = self.checked
        faults = []
        try:
            action(self)
            self.settle()
            faults += checks.health(self.any_host().attempt("crm cluster health --fail-on notice"))
            if not self.is_exported:
                self.export()
            faults += checks.drift(self.any_host().attempt(APPLY))
            faults += checks.lost_rows(set(self.writer.acknowledged), self.writer.stored())
        except AssertionError as error:
            faults.append(str(error))
        self.checked = units, addresses = self.events()
        faults += checks.fencing(self.lab.power_log())
        faults += [f"false alarm: {subject}" for subject in self.inbox.failures()]
        faults += checks.ran_twice(units + addresses)
        by_cluster = [event for event in addresses[len(before[1]) :] if event.subject not in self.removed_addresses]
        faults += checks.restarts(units[len(before[0]) :] + by_cluster, self.moves)
        if faults:
            raise Fault("\n".join(dict.fromkeys(faults)))
