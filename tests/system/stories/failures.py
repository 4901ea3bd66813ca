"""The events that a cluster exists to survive. The node may already be off or hang, because of its ailment."""

from abc import ABC, abstractmethod
from pathlib import PurePath
from typing import ClassVar

from lab import Host

from .administrator import Administrator
from .service import Service


class Failure(ABC):
    # As for an ailment.
    may_isolate: ClassVar[bool] = False

    def __init__(self, node: Host, service: Service, administrator: Administrator) -> None:
        self.node = node
        self.service = service
        self.administrator = administrator
        # The cluster has refused the command that is the failure.
        self.is_refused = False

    @abstractmethod
    def cause(self) -> None: ...

    def is_complete(self) -> bool:
        """Until then, a client may be served only because the failure has not reached the service yet."""
        return True

    def repair(self) -> bool:
        """Returns false if it must be tried again. The trial powers all nodes on."""
        return True


class PowerLoss(Failure):
    def cause(self) -> None:
        self.administrator.avoid(self.node)
        self.node.crash(lasting=True)


class Hang(Failure):
    may_isolate = True

    def cause(self) -> None:
        self.administrator.avoid(self.node)
        if self.node.is_on():
            self.node.pause()

    def repair(self) -> bool:
        if self.node.is_on():
            self.node.resume()
        return True


class Reboot(Failure):
    BOOT_ID = "cat /proc/sys/kernel/random/boot_id"

    def cause(self) -> None:
        self.administrator.avoid(self.node)
        self.boot = self.administrator.attempt(self.BOOT_ID, self.node).stdout
        self.administrator.attempt("systemctl reboot", self.node)

    def is_complete(self) -> bool:
        return self.administrator.attempt(self.BOOT_ID, self.node).stdout != self.boot


class Standby(Failure):
    def cause(self) -> None:
        self.is_refused = self.administrator.attempt(f"crm_standby -N {self.node} -v on").status != 0

    def is_complete(self) -> bool:
        return self.administrator.attempt("crm_resource --wait --timeout 5s").status == 0

    def repair(self) -> bool:
        return self.administrator.attempt(f"crm_standby -N {self.node} -D").status == 0


class KilledService(Failure):
    def cause(self) -> None:
        assert self.service.program
        for name in filter(None, (self.service.wrapper, PurePath(self.service.program).name)):
            self.administrator.attempt(f"pkill -KILL -x {name}", self.node)


FAILURES: dict[str, type[Failure]] = {
    "power-loss": PowerLoss,
    "hang": Hang,
    "reboot": Reboot,
    "standby": Standby,
    "killed-service": KilledService,
}
