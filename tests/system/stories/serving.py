"""Faults of a service whose node lives, and similar events that must move nothing."""

import time
from typing import ClassVar

from lab import Lab
from lab.client_link import CLIENT_LINK, PLUG, UNPLUG
from services.service import CHECKED, OWN_LINK

from .ailments import Ailment
from .event import Event
from .evidence import Kind
from .situation import Situation

# Seconds: half of the default check-timeout.
SHORT_PAUSE = 5
# The weight of the faults that only a checked web server can have, so that they are drawn as often as the others.
WEB_WEIGHT = 10


class ServingEvent(Event):
    """It happens on the node that has the service's address. A reboot ends its effects there."""

    has_node = False
    strikes_active_node = True
    needs_backend: ClassVar[bool] = False
    needs_own_link: ClassVar[bool] = False

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        has_backend = CHECKED in situation.variations and not situation.service.is_database
        if cls.needs_backend and not has_backend:
            return False
        if cls.needs_own_link and OWN_LINK not in situation.variations:
            return False
        return situation.service.lab_type is Lab and situation.can_serve() and situation.is_asked()

    def set_backend(self, *, is_working: bool) -> None:
        if self.service.backend:
            self.service.backend.is_working = is_working


class ServingFault(ServingEvent, Ailment):
    """The rule for a service that cannot serve has to act. It remembers that for 10 minutes, so a story has at most one."""

    kind = Kind.FAILURE
    weight = 4
    codes = frozenset({"condition-critical", "node-avoided", "operation-failed"})
    # A restart does not end it, so the service must leave a node that has it.
    needs_move: ClassVar[bool] = True

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return not situation.has_ailment and super().is_possible(situation, role)


class HungProcess(ServingFault):
    needs_move = False

    def cause(self) -> None:
        self.on_node(f"kill -STOP $({self.service.list_processes()})")

    def repair(self) -> bool:
        return self.on_node(f"{self.service.list_processes()} | xargs -r kill -CONT")


class StuckWorkers(HungProcess):
    weight = WEB_WEIGHT
    needs_backend = True

    def cause(self) -> None:
        self.on_node(f"kill -STOP $({self.service.list_processes()} | tail -n +2)")


class ClosedListener(ServingFault):
    """The server is reloaded with another port."""

    weight = WEB_WEIGHT
    needs_backend = True

    def cause(self) -> None:
        site = self.service.site_file
        edit = f"sed 's/listen [^;]*/listen 8099/' {site} > /run/site && mount --bind /run/site {site}"
        self.on_node(f"{edit} && {self.service.reload_command()}")

    def repair(self) -> bool:
        site = self.service.site_file
        return self.on_node(f"! mountpoint -q {site} || {{ umount {site} && {self.service.reload_command()}; }}")


class LostBackend(ServingFault):
    """Only this node cannot reach it."""

    weight = WEB_WEIGHT
    needs_backend = True

    def cause(self) -> None:
        assert self.service.backend
        rule = f"type filter hook output priority 0; tcp dport {self.service.backend.port} drop;"
        self.on_node(f"nft 'add table ip backend; add chain ip backend output {{ {rule} }}'")

    def repair(self) -> bool:
        return self.on_node("nft 'add table ip backend; delete table ip backend'")


class DeadBackend(ServingFault):
    """No node can reach it, until it returns by itself."""

    weight = WEB_WEIGHT
    needs_backend = True
    needs_move = False
    # Seconds: enough for the check to fail four times, of which three follow a start.
    DURATION = 120

    def cause(self) -> None:
        self.set_backend(is_working=False)
        end = time.monotonic() + self.DURATION
        while time.monotonic() < end:
            time.sleep(10)
            self.administrator.is_protected()
            self.administrator.health()
        self.set_backend(is_working=True)


class CrashLoop(ServingFault):
    """The server is killed every 8 s while this node has the clients, as for lack of memory."""

    def cause(self) -> None:
        has_address = f"ip -o address | grep -qF ' {self.service.address}/'"
        script = f"while :; do {has_address} && {self.service.list_processes()} | xargs -r kill -KILL; sleep 8; done"
        self.on_node(f"cat > /run/crashes <<'END'\n{script}\nEND\nsystemd-run --collect --unit crashes sh /run/crashes")

    def repair(self) -> bool:
        return self.on_node("! systemctl -q is-active crashes || systemctl stop crashes")


class NoClientLink(ServingFault):
    needs_own_link = True

    def cause(self) -> None:
        self.on_node(UNPLUG)

    def repair(self) -> bool:
        return self.on_node(PLUG)


class Harmless(ServingEvent):
    kind = Kind.ROUTINE
    weight = 2
    is_harmless = True


class Reload(Harmless):
    def cause(self) -> None:
        self.on_node(self.service.reload_command())


class ShortPause(Harmless):
    """A process that hangs already is left alone."""

    def cause(self) -> None:
        if self.client.is_served():
            self.on_node(f"ids=$({self.service.list_processes()}); kill -STOP $ids; sleep {SHORT_PAUSE}; kill -CONT $ids")


class BackendRestart(Harmless):
    needs_backend = True

    def cause(self) -> None:
        self.set_backend(is_working=False)
        time.sleep(SHORT_PAUSE)
        self.set_backend(is_working=True)


class SwitchOutage(Harmless):
    """All nodes lose their links to the clients, and get them back. The cluster's link is not on that switch."""

    kind = Kind.FAILURE
    weight = 4
    needs_own_link = True
    # Seconds.
    DURATION = 40

    def cause(self) -> None:
        has_carrier = f"ip link show {CLIENT_LINK} | grep -q LOWER_UP"
        nodes = [node for node in self.service.nodes if self.administrator.attempt(has_carrier, node).status == 0]
        self.administrator.attempt_on_each(UNPLUG, nodes)
        time.sleep(self.DURATION)
        self.administrator.is_protected()
        self.administrator.attempt_on_each(PLUG, nodes)


SERVING: dict[str, type[Event]] = {
    "hung-process": HungProcess,
    "stuck-workers": StuckWorkers,
    "closed-listener": ClosedListener,
    "lost-backend": LostBackend,
    "dead-backend": DeadBackend,
    "crash-loop": CrashLoop,
    "no-client-link": NoClientLink,
    "reload": Reload,
    "short-pause": ShortPause,
    "backend-restart": BackendRestart,
    "switch-outage": SwitchOutage,
}
