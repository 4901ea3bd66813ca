"""Lasting faults of one node, which need not interrupt the service. Except for the shortages, they survive a reboot."""

from abc import abstractmethod
from typing import ClassVar

from lab import Fencing, Lab, Layout
from services.service import Service

from .administrator import Problem
from .event import Event
from .evidence import Kind
from .situation import Situation

# The codes of the problems that can report each kind of ailment.
ABSENT = frozenset({"node-offline", "node-unclean", "node-unresponsive", "fencing-failed", "fencing-unconfirmed"})
UNREADY = frozenset({"node-not-ready", "agent-missing", "probe-failed", "operation-failed"})
DISK = frozenset({"disk-failed", "disk-low"}) | ABSENT
SHORTAGE = frozenset({"observer-failed", "operation-failed", "disk-failed"}) | ABSENT
NETWORK = frozenset({"link-down", "node-near-timeout", "daemon-warning", "condition-warning"}) | ABSENT
REPLICATION = frozenset({"condition-warning", "condition-critical", "operation-failed"})


class Ailment(Event):
    """A story has at most one."""

    kind = Kind.AILMENT
    weight = 0.4
    codes: ClassVar[frozenset[str]]
    # A part of the subject of its own notification, which must not be resolved while it lasts.
    alarm: ClassVar[str | None] = None
    # The repair cuts the node's power, for which it may be fenced.
    is_repaired_offline: ClassVar[bool] = False
    needs_systemd_hosts: ClassVar[bool] = False

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return role in situation.running and not situation.has_ailment and cls.applies(situation.layout, situation.service)

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return service.lab_type is Lab or not cls.needs_systemd_hosts

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.has_ailment = True

    def is_reported_by(self, problem: Problem) -> bool:
        return problem["code"] in self.codes and self.is_about_node(problem)

    def is_about_node(self, problem: Problem) -> bool:
        return self.node.name in f"{problem['subject']} {problem['text']}"

    def control(self, verb: str, *arguments: str) -> bool:
        self.node.lab.control(verb, str(self.node.number), *arguments)
        return True


class FullDisk(Ailment):
    codes = DISK
    needs_systemd_hosts = True

    def cause(self) -> None:
        self.node.run("fallocate -l 2G /var/fill || cat /dev/zero > /var/fill.rest || [ $(stat -fc %a /var) = 0 ]")

    def repair(self) -> bool:
        return self.on_node("rm -f /var/fill /var/fill.rest")


class ReadOnlyDisk(Ailment):
    codes = DISK
    needs_systemd_hosts = is_repaired_offline = True

    def cause(self) -> None:
        self.control("disk", "fail")
        self.node.run("! touch /var/written")

    def repair(self) -> bool:
        is_broken = self.node.broken_marker.exists()
        self.node.crash(lasting=True)
        self.control("disk", "replace")
        if not is_broken:
            self.node.power_on(wait=False)
        return True


class HangingDisk(Ailment):
    codes = DISK
    needs_systemd_hosts = may_isolate = True

    def cause(self) -> None:
        self.control("disk", "freeze")

    def repair(self) -> bool:
        return self.control("disk", "thaw")


class NoTasks(Ailment):
    codes = SHORTAGE
    needs_systemd_hosts = may_isolate = True

    def cause(self) -> None:
        self.control("tasks", "1")

    def repair(self) -> bool:
        return not self.node.is_on() or self.control("tasks", "max")


class Shortage(Ailment):
    """Lowers a resource limit of the cluster's daemons and of the processes that they have started."""

    codes = SHORTAGE
    needs_systemd_hosts = may_isolate = True
    exhausted: ClassVar[str]
    restored: ClassVar[str]

    @staticmethod
    def limit(option: str) -> str:
        return (
            "for pid in $(cat /sys/fs/cgroup/system.slice/{crm,corosync,pacemaker}.service/cgroup.procs 2> /dev/null); do"
            f" prlimit --pid $pid {option} && echo $pid; done; true"
        )

    def cause(self) -> None:
        if not self.node.run(self.limit(self.exhausted)):
            raise AssertionError(f"no process of {self.node} could be limited")

    def repair(self) -> bool:
        return self.on_node(self.limit(self.restored))


class NoMemory(Shortage):
    """Allocations fail, as they do with vm.overcommit_memory=2."""

    exhausted, restored = "--data=4096:", "--data=unlimited:"


class NoDescriptors(Shortage):
    exhausted, restored = "--nofile=8:", "--nofile=1024:"


class NoCarrier(Ailment):
    codes = NETWORK
    needs_systemd_hosts = may_isolate = True

    def cause(self) -> None:
        self.control("unplug")

    def repair(self) -> bool:
        return self.control("plug")


class Firewall(Ailment):
    codes = NETWORK

    @abstractmethod
    def dropped(self) -> list[str]:
        """Returns nftables matches for the packets that do not reach the node."""

    def is_about_node(self, problem: Problem) -> bool:
        """Either end of a link may report it."""
        return True

    def from_peers(self) -> str:
        return f"ip saddr {{ {', '.join(node.address for node in self.service.nodes if node is not self.node)} }}"

    def cause(self) -> None:
        self.node.lab.drop_arriving(self.node, self.dropped())

    def repair(self) -> bool:
        self.node.lab.drop_arriving(self.node, [])
        return True


class LossyLink(Firewall):
    def dropped(self) -> list[str]:
        return [f"{self.from_peers()} numgen random mod 100 < 10"]


class BlackHole(Firewall):
    """The path from the peers has a smaller MTU than the interfaces, and does not report that."""

    def dropped(self) -> list[str]:
        return [f"{self.from_peers()} ip length > 1300"]


class LostWitness(Firewall):
    codes = frozenset({"quorum-device"})

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return layout.has_witness

    def dropped(self) -> list[str]:
        return [f"ip saddr {self.node.lab.hosts[-1].address}"]


class LostReplica(Firewall):
    codes = REPLICATION

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return service.replication_port is not None

    def dropped(self) -> list[str]:
        return [f"ip saddr != {self.node.lab.network}.1 tcp {end} {self.service.replication_port}" for end in ("sport", "dport")]


class BrokenReplica(Ailment):
    """Somebody has changed the schema on a replica, where the primary's rows then fail. A primary is left alone."""

    codes = REPLICATION
    weight = 1.5
    alarm = "replication has stopped"

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return service.is_database and service.lab_type is Lab

    def cause(self) -> None:
        self.on_node("mariadb -Ne 'SELECT @@read_only' | grep 1 && mariadb soak -e 'SET sql_log_bin=0; RENAME TABLE written TO kept'")

    def repair(self) -> bool:
        tables = self.administrator.attempt("mariadb soak -e 'SHOW TABLES'", self.node)
        if "kept" not in tables.stdout:
            return tables.status == 0
        return self.on_node("mariadb soak -e 'SET sql_log_bin=0; RENAME TABLE kept TO written; START SLAVE'")


class DelayedReplica(Ailment):
    """Somebody has delayed a replica as a precaution before a migration. A primary is left alone."""

    codes = REPLICATION | {"condition-notice", "protection-lost"}

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return service.is_database and service.lab_type is Lab

    def set_delay(self, seconds: int) -> bool:
        is_primary = "mariadb -Ne 'SELECT @@read_only' | grep 0"
        return self.on_node(f"{is_primary} || mariadb -e 'STOP SLAVE; CHANGE MASTER TO MASTER_DELAY={seconds}; START SLAVE'")

    def cause(self) -> None:
        self.set_delay(3600)

    def repair(self) -> bool:
        return self.set_delay(0)


class FenceDevice(Ailment):
    codes = frozenset({"node-not-fenceable", "fence-device-stopped", "operation-failed"})
    needs_systemd_hosts = True

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return layout.has_fencing and super().applies(layout, service)


class WrongFencePassword(FenceDevice):
    def cause(self) -> None:
        self.node.set_outlet("required_password=changed")

    def repair(self) -> bool:
        device = "power" if self.service.cluster.layout.fencing is Fencing.SHARED else f"fence-{self.node}"
        return self.anywhere(f"crm resource param {device} set password changed")


class SlowFenceDevice(FenceDevice):
    """The device confirms each request 20 s after it has switched."""

    def cause(self) -> None:
        self.node.set_outlet("login=3.5 confirmation=20")

    def repair(self) -> bool:
        self.node.set_outlet("")
        return True


class MissingFile(Ailment):
    codes = UNREADY

    @staticmethod
    def path(service: type[Service]) -> str | None:
        return service.configuration_file

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return cls.path(service) is not None

    def cause(self) -> None:
        self.node.run(f"mv {self.path(type(self.service))} /root/missing")

    def repair(self) -> bool:
        return self.on_node(f"[ ! -e /root/missing ] || mv /root/missing {self.path(type(self.service))}")


class MissingPackage(MissingFile):
    @staticmethod
    def path(service: type[Service]) -> str | None:
        return service.program


class Typo(MissingFile):
    """The configuration has an option that the server rejects at its next start."""

    def cause(self) -> None:
        path = self.service.configuration_file
        mistake = "[mysqld]\\nmax_conections=200" if self.service.is_database else "worker_proceses 2;"
        self.node.run(f"cp {path} /root/missing; printf '{mistake}\\n' >> {path}")


class MissingUser(Ailment):
    codes = UNREADY

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return service.user is not None

    def cause(self) -> None:
        self.node.run(f"sed -i 's/^{self.service.user}:/missing:/' /etc/passwd; ! id {self.service.user}")

    def repair(self) -> bool:
        return self.on_node(f"sed -i 's/^missing:/{self.service.user}:/' /etc/passwd && {{ systemd-tmpfiles --create || true; }}")


class EnabledUnit(Ailment):
    """A package update has enabled the distribution's unit again."""

    codes = frozenset({"unit-enabled"})

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return bool(service.unit)

    def cause(self) -> None:
        self.node.run(f"systemctl enable {self.service.unit}")

    def repair(self) -> bool:
        return self.on_node(f"systemctl disable {self.service.unit}")


class Hold(Ailment):
    """A restriction that an administrator has forgotten to remove."""

    codes = frozenset({"service-unprotected", "node-maintenance"})
    weight = 1
    hold: ClassVar[str]
    release: ClassVar[str]

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        super().apply(situation, role)
        situation.held.add(role)

    def cause(self) -> None:
        self.on_node(self.hold.format(node=self.node, resource=self.service.resource))

    def repair(self) -> bool:
        return self.anywhere(self.release.format(node=self.node, resource=self.service.resource))


class ForgottenBan(Hold):
    hold, release = "crm_resource --ban -r {resource} -N {node}", "crm_resource --clear -r {resource} -N {node}"


class ForgottenMaintenance(Hold):
    hold, release = "crm_attribute -N {node} -n maintenance -v true", "crm_attribute -N {node} -n maintenance -D"


AILMENTS: dict[str, type[Ailment]] = {
    "full-disk": FullDisk,
    "read-only-disk": ReadOnlyDisk,
    "hanging-disk": HangingDisk,
    "no-memory": NoMemory,
    "no-tasks": NoTasks,
    "no-descriptors": NoDescriptors,
    "no-carrier": NoCarrier,
    "lossy-link": LossyLink,
    "black-hole": BlackHole,
    "wrong-fence-password": WrongFencePassword,
    "slow-fence-device": SlowFenceDevice,
    "lost-witness": LostWitness,
    "lost-replica": LostReplica,
    "broken-replica": BrokenReplica,
    "delayed-replica": DelayedReplica,
    "typo": Typo,
    "missing-package": MissingPackage,
    "missing-file": MissingFile,
    "missing-user": MissingUser,
    "enabled-unit": EnabledUnit,
    "forgotten-ban": ForgottenBan,
    "forgotten-maintenance": ForgottenMaintenance,
}
