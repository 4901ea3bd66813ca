"""Events that are an administrator's work: holds, edits, load, backups and following advice."""

import time

from lab import GAP

from .event import Event
from .evidence import Kind
from .situation import Situation


class Standby(Event):
    kind = Kind.PLANNED
    weight = 3

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return role in situation.candidates

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.standby.add(role)

    def cause(self) -> None:
        self.administrator.relocate(f"node standby {self.node}")

    def repair(self) -> bool:
        return self.anywhere(f"crm node online {self.node}")


class Online(Event):
    kind = Kind.RETURN
    weight = 12

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return role in situation.standby & situation.running

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.standby.discard(role)

    def cause(self) -> None:
        self.returned_at = time.monotonic()
        self.administrator.change(f"node online {self.node}")


class Move(Event):
    """Moves the service to the node, and removes the constraint."""

    kind = Kind.PLANNED
    weight = 2

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return role in situation.candidates and len(situation.candidates) > 1

    def cause(self) -> None:
        if self.administrator.is_ours:
            self.administrator.relocate(f"resource move {self.service.resource} {self.node}")
        else:
            self.anywhere(f"crm_resource --move --resource {self.service.address_resource} --node {self.node}; crm_resource --wait")
        self.repair()

    def repair(self) -> bool:
        resource = self.service.resource if self.administrator.is_ours else self.service.address_resource
        return self.anywhere(f"cibadmin --delete --xml-text '<rsc_location id=\"cli-prefer-{resource}\"/>'")


class ClusterWide(Event):
    kind = Kind.PLANNED
    has_node = False


class Restart(ClusterWide):
    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return situation.can_serve() and not situation.is_in_maintenance

    def cause(self) -> None:
        self.administrator.change(f"resource restart {self.service.resource}")

    def repair(self) -> bool:
        return self.anywhere(f"crm resource start {self.service.resource}")


class Stop(Restart):
    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.is_stopped = True

    def cause(self) -> None:
        self.administrator.change(f"resource stop {self.service.resource}")


class Start(ClusterWide):
    weight = 24

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return situation.is_stopped and bool(situation.running)

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.is_stopped = False

    def cause(self) -> None:
        self.administrator.change(f"resource start {self.service.resource}")


class Maintenance(Restart):
    kind = Kind.ROUTINE

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.is_in_maintenance = True

    def cause(self) -> None:
        self.administrator.change("maintenance on")

    def repair(self) -> bool:
        return self.anywhere("crm maintenance off")


class MaintenanceOff(ClusterWide):
    kind = Kind.ROUTINE
    weight = 16

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return situation.is_in_maintenance and bool(situation.running)

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.is_in_maintenance = False

    def cause(self) -> None:
        self.administrator.change("maintenance off")


class Edit(ClusterWide):
    kind = Kind.ROUTINE
    is_harmless = True

    def cause(self) -> None:
        self.administrator.change(f"resource meta {self.service.resource} set failure-timeout 1h")


class Rename(ClusterWide):
    """Gives the server's primitive another ID."""

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return bool(situation.running) and situation.service.server != situation.service.resource

    def cause(self) -> None:
        self.administrator.change(f"configure rename {self.service.server} main-{self.service.server}")


class DatabaseJob(Event):
    """It is still running during the next event."""

    kind = Kind.ROUTINE
    weight = 2
    is_harmless = True

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return situation.service.is_database and situation.can_serve() and super().is_possible(situation, role)


class Load(DatabaseJob):
    """A batch job with large, long transactions, on whichever server accepts an application's writes."""

    has_node = False
    TABLE = "CREATE TABLE IF NOT EXISTS batch (id INT PRIMARY KEY, filler TEXT);"
    TRANSACTION = "BEGIN; REPLACE INTO batch SELECT seq, REPEAT(seq, 20) FROM seq_1_to_2000; DO SLEEP(3); COMMIT;"

    def cause(self) -> None:
        job = f"{{ echo '{self.TABLE}'; yes '{self.TRANSACTION}' | head -n 20; }} | mariadb -u soak soak"
        for node in self.service.nodes:
            self.administrator.attempt(f'systemd-run --collect sh -c "{job}"', node)


class Backup(DatabaseJob):
    """A dump that takes a minute: with a global lock on a replica, and from a snapshot on a primary."""

    def cause(self) -> None:
        is_replica = self.on_node("mariadb -Ne 'SELECT @@read_only' | grep 1")
        lock = "FLUSH TABLES WITH READ LOCK" if is_replica else "START TRANSACTION WITH CONSISTENT SNAPSHOT"
        self.on_node(f"systemd-run --collect mariadb -e '{lock}; SELECT COUNT(*) FROM soak.written; DO SLEEP(60)'")


class Advice(ClusterWide):
    """Types up to three advised commands exactly as they are printed, until the client is served."""

    weight = 12

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return situation.can_serve() and (situation.has_ailment or bool(situation.off))

    def cause(self) -> None:
        tried = set[str]()
        for _ in range(3):
            warnings = [problem for problem in self.administrator.health() or [] if problem["severity"] != "notice"]
            if not self.administrator.follow_advice(warnings, tried, is_outage=not self.client.is_served()):
                return
            time.sleep(3 * GAP)
            if self.client.is_served():
                return


WORK: dict[str, type[Event]] = {
    "standby": Standby,
    "online": Online,
    "move": Move,
    "restart": Restart,
    "stop": Stop,
    "start": Start,
    "maintenance": Maintenance,
    "maintenance-off": MaintenanceOff,
    "edit": Edit,
    "rename": Rename,
    "load": Load,
    "backup": Backup,
    "advice": Advice,
}
