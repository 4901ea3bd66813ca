"""Lasting faults of one node, which need not interrupt the service. Except for the shortages, they survive a reboot."""

from abc import ABC, abstractmethod
from typing import ClassVar

from lab import Host, Lab

from .administrator import Administrator
from .clusters import Layout
from .service import Service


class Ailment(ABC):
    # The least severity at which a problem counts as a report of this ailment.
    severity: ClassVar[str] = "warning"
    # The node may stop answering its peers while its service runs, which only fencing can make safe.
    may_isolate: ClassVar[bool] = False
    # The repair cuts the node's power, for which it may be fenced.
    is_repaired_offline: ClassVar[bool] = False
    needs_systemd_hosts: ClassVar[bool] = False

    def __init__(self, node: Host, service: Service, administrator: Administrator) -> None:
        self.node = node
        self.service = service
        self.administrator = administrator

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return service.lab_type is Lab or not cls.needs_systemd_hosts

    @abstractmethod
    def begin(self) -> None: ...

    @abstractmethod
    def repair(self) -> bool:
        """Returns false if it must be tried again, for example because the node is off."""

    def on_node(self, command: str) -> bool:
        return self.administrator.attempt(command, self.node).status == 0

    def control(self, verb: str, *arguments: str) -> bool:
        self.node.lab.control(verb, str(self.node.number), *arguments)
        return True


class Healthy(Ailment):
    def begin(self) -> None:
        pass

    def repair(self) -> bool:
        return True


class FullDisk(Ailment):
    needs_systemd_hosts = True

    def begin(self) -> None:
        self.node.run("fallocate -l 2G /var/fill || cat /dev/zero > /var/fill.rest || [ $(stat -fc %a /var) = 0 ]")

    def repair(self) -> bool:
        return self.on_node("rm -f /var/fill /var/fill.rest")


class ReadOnlyDisk(Ailment):
    needs_systemd_hosts = is_repaired_offline = True

    def begin(self) -> None:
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
    needs_systemd_hosts = may_isolate = True

    def begin(self) -> None:
        self.control("disk", "freeze")

    def repair(self) -> bool:
        return self.control("disk", "thaw")


class NoTasks(Ailment):
    needs_systemd_hosts = may_isolate = True

    def begin(self) -> None:
        self.control("tasks", "1")

    def repair(self) -> bool:
        return not self.node.is_on() or self.control("tasks", "max")


class Shortage(Ailment):
    """Lowers a resource limit of the cluster's daemons and of the processes that they have started."""

    needs_systemd_hosts = may_isolate = True
    exhausted: ClassVar[str]
    restored: ClassVar[str]

    @staticmethod
    def limit(option: str) -> str:
        return (
            "for pid in $(cat /sys/fs/cgroup/system.slice/{crm,corosync,pacemaker}.service/cgroup.procs 2> /dev/null); do"
            f" prlimit --pid $pid {option} && echo $pid; done; true"
        )

    def begin(self) -> None:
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
    needs_systemd_hosts = may_isolate = True

    def begin(self) -> None:
        self.control("unplug")

    def repair(self) -> bool:
        return self.control("plug")


class Firewall(Ailment):
    @abstractmethod
    def dropped(self) -> list[str]:
        """Returns nftables matches for the packets that do not reach the node."""

    def from_peers(self) -> str:
        return f"ip saddr {{ {', '.join(node.address for node in self.service.nodes if node is not self.node)} }}"

    def begin(self) -> None:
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
    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return layout.has_witness

    def dropped(self) -> list[str]:
        return [f"ip saddr {self.node.lab.hosts[-1].address}"]


class LostReplica(Firewall):
    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return service.replication_port is not None

    def dropped(self) -> list[str]:
        return [f"ip saddr != {self.node.lab.network}.1 tcp {end} {self.service.replication_port}" for end in ("sport", "dport")]


class FenceDevice(Ailment):
    needs_systemd_hosts = True

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return layout.has_fencing and super().applies(layout, service)

    def set_outlet(self, settings: str) -> None:
        (self.node.lab.run_directory / "power" / f"{self.node}.conf").write_text(settings)


class WrongFencePassword(FenceDevice):
    def begin(self) -> None:
        self.set_outlet("required_password=changed")

    def repair(self) -> bool:
        return self.administrator.repair(f"crm resource param fence-{self.node} set password changed")


class SlowFenceDevice(FenceDevice):
    """The node has booted before the device confirms its reset."""

    def begin(self) -> None:
        self.set_outlet("login=3.5 confirmation=20")

    def repair(self) -> bool:
        self.set_outlet("")
        return True


class MissingFile(Ailment):
    @staticmethod
    def path(service: type[Service]) -> str | None:
        return service.configuration_file

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return cls.path(service) is not None

    def begin(self) -> None:
        self.node.run(f"mv {self.path(type(self.service))} /root/missing")

    def repair(self) -> bool:
        return self.on_node(f"[ ! -e /root/missing ] || mv /root/missing {self.path(type(self.service))}")


class MissingPackage(MissingFile):
    @staticmethod
    def path(service: type[Service]) -> str | None:
        return service.program


class MissingUser(Ailment):
    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return service.user is not None

    def begin(self) -> None:
        self.node.run(f"sed -i 's/^{self.service.user}:/missing:/' /etc/passwd; ! id {self.service.user}")

    def repair(self) -> bool:
        return self.on_node(f"sed -i 's/^missing:/{self.service.user}:/' /etc/passwd && {{ systemd-tmpfiles --create || true; }}")


class EnabledUnit(Ailment):
    """A package update has enabled the distribution's unit again."""

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        return service.unit is not None

    def begin(self) -> None:
        self.node.run(f"systemctl enable {self.service.unit}")

    def repair(self) -> bool:
        return self.on_node(f"systemctl disable {self.service.unit}")


class Hold(Ailment):
    """A restriction that an administrator has forgotten to remove."""

    severity = "notice"
    hold: ClassVar[str]
    release: ClassVar[str]

    @classmethod
    def applies(cls, layout: Layout, service: type[Service]) -> bool:
        # Without fencing there is always a notice, so the exit status could not show another.
        return layout.has_fencing

    def begin(self) -> None:
        self.node.run(self.hold.format(node=self.node, resource=self.service.resource))

    def repair(self) -> bool:
        return self.administrator.repair(self.release.format(node=self.node, resource=self.service.resource))


class ForgottenBan(Hold):
    hold, release = "crm_resource --ban -r {resource} -N {node}", "crm_resource --clear -r {resource} -N {node}"


class ForgottenMaintenance(Hold):
    hold, release = "crm_attribute -N {node} -n maintenance -v true", "crm_attribute -N {node} -n maintenance -D"


AILMENTS: dict[str, type[Ailment]] = {
    "none": Healthy,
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
    "missing-package": MissingPackage,
    "missing-file": MissingFile,
    "missing-user": MissingUser,
    "enabled-unit": EnabledUnit,
    "forgotten-ban": ForgottenBan,
    "forgotten-maintenance": ForgottenMaintenance,
}
