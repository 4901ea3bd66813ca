"""Events in which a hypervisor migrates or copies a node."""

import time
from typing import ClassVar

from lab import Host, Lab, booted_copy, wait_until

from .event import Event
from .evidence import CopyReport, Kind
from .power import HAS_BOOTED
from .situation import Situation


class Migration(Event):
    """A live migration pauses the node. Unless it is reset meanwhile, the same boot continues, and its clocks jump by the pause."""

    weight = 2
    # Seconds by which the pause is longer than the failure timeout.
    excess: ClassVar[float]

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return situation.service.lab_type is Lab and role in situation.running

    @property
    def failure_timeout(self) -> float:
        return self.service.cluster.token / 1000

    def cause(self) -> None:
        self.administrator.avoid(self.node)
        if not self.administrator.is_reachable(self.node):
            return

        began = time.monotonic()
        self.administrator.pause(self.node)
        time.sleep(self.failure_timeout + self.excess)
        self.administrator.resume(self.node)
        pause = time.monotonic() - began

        self.administrator.note(f"{self.node} was paused for at most {pause:.1f} s")
        if pause >= self.failure_timeout and not self.may_isolate:
            raise AssertionError(f"this machine is too busy for a pause below the failure timeout: it took {pause:.1f} s")

    def is_complete(self) -> bool:
        return self.on_node(HAS_BOOTED)


class ShortMigration(Migration):
    """The peers suspect the node, but must keep it."""

    kind = Kind.ROUTINE
    is_harmless = True
    excess = -3.5


class LongMigration(Migration):
    """The node is fenced at once, or continues during the fencing delay or a slow device's login."""

    kind = Kind.FAILURE
    may_isolate = True
    excess = 2


class LockedMigration(LongMigration):
    """As in Proxmox VE, the device refuses to power the node off until the migration has ended."""

    # Enough for the fencing delay, and for all attempts of the device.
    excess = 12
    LOCK = 'case $action in off | reboot) sleep $login; echo "the machine is locked" >&2; exit 1 ;; esac'

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        return situation.layout.has_fencing and super().is_possible(situation, role)

    def cause(self) -> None:
        self.node.set_outlet(self.LOCK, layer="migration")
        super().cause()
        self.node.set_outlet("", layer="migration")


class Copy(Event):
    """A clone boots beside the node, and is powered off again. Only a peer that hears both can tell them apart, so nothing may ail."""

    kind = Kind.RETURN
    weight = 3
    # Seconds after its boot: more than a node waits for its peers, and then needs to fence them and start the service.
    LIFETIME = 45

    @classmethod
    def is_possible(cls, situation: Situation, role: str) -> bool:
        has_peer = role in situation.running and len(situation.running) > 1
        return situation.service.lab_type is Lab and has_peer and not situation.has_ailment

    def cause(self) -> None:
        has_peer = "[ $(crm_node --partition | wc -w) -gt 1 ]"
        wait_until(f"{self.node} has a peer", lambda: self.on_node(has_peer), self.service.failover_limit)

        self.returned_at = time.monotonic()
        with booted_copy(self.node) as copy:
            has_served = self.watch(copy)
            report = CopyReport(self.node.name, has_served, self.is_reported_on(copy), self.is_reported_on(self.node))
            self.administrator.keep_journal(copy, f"copy-{self.returned_at:.0f}")
        self.administrator.evidence.copies.append(report)

    def watch(self, copy: Host) -> bool:
        """Returns whether the copy has had the service's address, or a listening server. A mere check may run the server's program too."""
        traces = (f" {self.service.address}/", f'"{self.service.process}"')
        end = time.monotonic() + self.LIFETIME
        found = set[str]()
        while time.monotonic() < end:
            lines = copy.run("ip -o address; ss --listening --tcp --numeric --processes").splitlines()
            found.update(line for line in lines if any(trace in line for trace in traces))
            time.sleep(0.5)

        self.administrator.note(f"the copy has had: {sorted(found)}")
        return bool(found)

    def is_reported_on(self, host: Host) -> bool:
        problems = (self.administrator.ask("cluster health", host) or {}).get("problems", [])
        self.administrator.note(f"  {[problem['code'] for problem in problems]}")
        return any(problem["code"] == "node-duplicated" for problem in problems)


HYPERVISOR: dict[str, type[Event]] = {
    "short-migration": ShortMigration,
    "long-migration": LongMigration,
    "locked-migration": LockedMigration,
    "copy": Copy,
}
