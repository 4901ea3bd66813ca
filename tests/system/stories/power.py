"""Events in which nodes and processes fail, leave and return."""

import time
from contextlib import suppress

from lab import wait_until
from lab.machines import tools_root

from .event import Event
from .evidence import Kind
from .situation import Situation

BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
HAS_BOOTED = "systemctl is-system-running | grep -E 'running|degraded'"


class PowerLoss(Event):
    """It lasts until a later event boots the node."""

    kind = Kind.FAILURE
    weight = 4

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.off.add(role)

    def cause(self) -> None:
        self.administrator.hanging.pop(self.node, None)
        self.node.crash(lasting=True)


class Blackout(Event):
    """A witness is elsewhere, and keeps its power."""

    kind = Kind.FAILURE
    weight = 2
    has_node = False

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.off = situation.roles

    def cause(self) -> None:
        self.administrator.hanging.clear()
        for node in self.service.nodes:
            node.crash(lasting=True)


class Hang(Event):
    """A reset ends it. Without fencing, the node continues at its 'boot'."""

    kind = Kind.FAILURE
    weight = 2
    may_isolate = True

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        if not situation.layout.has_fencing or situation.running == {role}:
            situation.off.add(role)

    def cause(self) -> None:
        self.administrator.avoid(self.node)
        if self.node.is_on():
            self.administrator.pause(self.node)

    def is_complete(self) -> bool:
        if not self.service.cluster.layout.has_fencing:
            return True
        if not self.returned_at and self.on_node(HAS_BOOTED):
            self.returned_at = time.monotonic()
        return self.returned_at is not None


class KilledService(Event):
    kind = Kind.FAILURE
    weight = 2

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return situation.service.process is not None and role in situation.candidates

    def cause(self) -> None:
        for name in filter(None, (self.service.wrapper, self.service.process)):
            self.on_node(f"pkill -KILL -x {name}")


class Shutdown(PowerLoss):
    """As with a UPS, the power fails in the end even if the shutdown hangs."""

    kind = Kind.PLANNED
    weight = 3

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.off.add(role)
        situation.shut_down.add(role)

    def cause(self) -> None:
        self.node.broken_marker.touch()
        self.on_node("systemctl poweroff")
        with suppress(AssertionError):
            wait_until("the node is off", lambda: not self.node.is_on(), self.service.failover_limit)
        super().cause()


class Reboot(Event):
    kind = Kind.PLANNED
    weight = 2

    def cause(self) -> None:
        self.administrator.avoid(self.node)
        self.boot = self.administrator.attempt(BOOT_ID, self.node).stdout.strip()
        self.on_node("systemctl reboot")

    def is_complete(self) -> bool:
        if not self.returned_at and self.on_node(f"[ $({BOOT_ID}) != '{self.boot}' ]"):
            self.returned_at = time.monotonic()
        return self.returned_at is not None and self.on_node(HAS_BOOTED)


class Boot(Event):
    kind = Kind.RETURN
    weight = 16

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return role in situation.off

    @classmethod
    def apply(cls, situation: Situation, role: str) -> None:
        situation.off.discard(role)
        situation.shut_down.discard(role)

    def cause(self) -> None:
        self.administrator.avoid(self.node)
        self.administrator.hanging.pop(self.node, None)
        self.returned_at = time.monotonic()
        if self.node.is_on():
            self.node.resume()
        else:
            self.node.power_on(wait=False)

    def is_complete(self) -> bool:
        return self.on_node(HAS_BOOTED)


class SlowPort(Boot):
    """The node's switch port has a carrier, but forwards nothing at first, as with the spanning tree protocol."""

    weight = 6
    # Seconds after the boot: more than the failure timeout, and less than a booting node waits for its peers.
    DELAY = 10

    def cause(self) -> None:
        port = self.node.lab.bridge_ports.format(self.node.number)
        rules = f'type filter hook forward priority 0\niifname "{port}" drop\noifname "{port}" drop'
        self.nft(f"table bridge learning {{\nchain ports {{\n{rules}\n}}\n}}\n")

        super().cause()
        with suppress(AssertionError):
            wait_until("the node has booted", self.is_complete, self.service.failover_limit)
        time.sleep(self.DELAY)
        self.nft("delete table bridge learning")

    def nft(self, script: str) -> None:
        self.node.lab.control("net", "chroot", tools_root(), "nft", script)


POWER: dict[str, type[Event]] = {
    "power-loss": PowerLoss,
    "blackout": Blackout,
    "hang": Hang,
    "killed-service": KilledService,
    "shutdown": Shutdown,
    "reboot": Reboot,
    "boot": Boot,
    "slow-port": SlowPort,
}
