"""Plays one trial on a lab, and collects the evidence."""

import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from itertools import pairwise

from inbox import Inbox
from lab import Host, Lab, wait_until

from .administrator import Administrator
from .ailments import AILMENTS, Ailment
from .clients import Client, Probe
from .clusters import Crm, Manager
from .failures import FAILURES, Failure, Standby
from .laws import Evidence
from .plan import SERVICES, Plan
from .service import Service

# Seconds between health checks.
POLL = 5.0
# Seconds within which a notification is retried.
RETRY = 90.0
PLANNED = {"standby", "reboot"}


def holds_within(seconds: float, condition: Callable[[], bool]) -> bool:
    """Polls a condition. The last attempt begins when the time is up."""
    deadline = time.monotonic() + seconds
    while True:
        is_last = time.monotonic() >= deadline
        if condition():
            return True
        if is_last:
            return False
        time.sleep(max(0, min(POLL, deadline - time.monotonic())))


class Trial:
    def __init__(self, plan: Plan, manager: Manager, service: Service) -> None:
        self.plan = plan
        self.manager = manager
        self.service = service
        # Pacemaker has no health check and gives no advice.
        self.is_ours = isinstance(manager, Crm)
        self.administrator = Administrator(manager.nodes)
        self.evidence = Evidence(plan.ailment != "none", service.checking_interval, refusals=self.administrator.refusals)

    def play(self, *, repair: bool = True) -> Evidence:
        """Raises AssertionError if the trial could not be played."""
        with ExitStack() as stack:
            self.manager.form()
            self.client = stack.enter_context(closing(self.service.start(self.manager.configure)))
            conflicts = stack.enter_context(closing(Probe(self.service.lab, "conflict", self.service.address)))
            self.prepare()
            inbox = stack.enter_context(closing(Inbox(self.service.lab))) if self.is_ours and self.service.lab_type is Lab else None
            if inbox:
                inbox.subscribe(self.manager.nodes)
            self.ail()
            self.fail()
            if repair:
                self.evidence.unrepaired = self.repair() or self.switch_over()
                if not self.ailment.is_repaired_offline:
                    self.count_resets()
            if inbox:
                self.read(inbox)
            self.evidence.successes = self.client.successes()
            self.evidence.conflicts = conflicts.times()
        return self.evidence

    def prepare(self) -> None:
        self.client.wait_until_served()
        self.manager.nodes[0].run("crm_resource --wait")
        if self.service.replication_port:
            # A new replica is eligible once its monitor has seen it catch up.
            time.sleep(self.service.checking_interval)
        if not holds_within(self.service.failover_limit, self.is_well) or self.resets():
            raise AssertionError("the new cluster is not healthy")
        active = self.active()
        nodes = {"active": active, "standby": next(node for node in self.manager.nodes if node is not active)}
        self.ailment = AILMENTS[self.plan.ailment](nodes[self.plan.ailing], self.service, self.administrator)
        self.failure = FAILURES[self.plan.failure](nodes[self.plan.failing], self.service, self.administrator)

    def accept_split_brain(self, cause: Ailment | Failure) -> None:
        if cause.may_isolate and not self.manager.layout.has_fencing:
            self.evidence.split_brain_since = min(self.evidence.split_brain_since, time.monotonic())

    def ail(self) -> None:
        self.administrator.note(f"=== ailment of {self.ailment.node}: {self.plan.ailment}")
        self.ailing_since = time.monotonic()
        self.accept_split_brain(self.ailment)
        self.ailment.begin()
        self.administrator.avoid(self.ailment.node)
        time.sleep(self.service.checking_interval)
        self.evidence.is_reported = not self.check_health()
        self.evidence.resets_before = self.resets()

    def fail(self) -> None:
        self.administrator.note(f"=== failure of {self.failure.node}: {self.plan.failure}")
        began = time.monotonic()
        self.accept_split_brain(self.failure)
        self.failure.cause()
        self.evidence.is_failure_refused = self.failure.is_refused
        # Long enough for a failure to be detected and fenced, and thus to show its effect on a service elsewhere.
        earliest = time.monotonic() + 5 * Client.GAP

        def has_recovered() -> bool:
            if not self.client.is_served():
                self.check_health()
                return False
            return time.monotonic() > earliest and self.failure.is_complete() and self.client.is_served()

        self.evidence.has_survived = holds_within(self.service.failover_limit, has_recovered) or self.client.is_served()
        served = [began, *(at for at in self.client.successes() if at > began)]
        is_interrupted = any(later - earlier > Client.GAP for earlier, later in pairwise(served))
        self.has_unplanned_outage = not self.evidence.has_survived or (is_interrupted and self.plan.failure not in PLANNED)
        # Pacemaker is held to the promise of the service that it is compared with.
        if SERVICES[self.plan.service].is_asynchronous:
            since = self.ailing_since if self.evidence.has_ailment else began
            self.evidence.accepted_loss = (since - 1, self.client.next_outage(began))
        self.look_for_lost_rows()
        self.count_resets()

    def repair(self) -> str | None:
        """Repairs the ailment first, because a failed node may take days. Returns what remains wrong."""
        self.administrator.note(f"=== repair; the service has {'' if self.evidence.has_survived else 'not '}survived")
        pending = [self.failure.repair] if self.ailment.repair() else [self.failure.repair, self.ailment.repair]
        if self.is_ours and not self.evidence.has_survived:
            self.administrator.follow_advice(is_outage=True)

        def is_repaired() -> bool:
            for node in self.manager.nodes:
                if not node.is_on():
                    node.power_on(wait=False)
            pending[:] = [repair for repair in pending if not repair()]
            if not pending and self.is_well():
                return True
            if self.is_ours:
                self.administrator.follow_advice(is_outage=False)
            else:
                self.administrator.attempt("crm_resource --cleanup")
            return False

        def stays_repaired() -> bool:
            """A cleanup hides a fault until the next monitor."""
            if not is_repaired():
                return False
            time.sleep(self.service.checking_interval)
            return is_repaired()

        is_done = holds_within(1.5 * self.service.failover_limit, stays_repaired)
        self.look_for_lost_rows()
        if is_done:
            return None
        return "a problem remains after the repair" if self.client.is_served() else "the outage continues after the repair"

    def switch_over(self) -> str | None:
        """Shows that the repair is real: another node can serve, and has all rows."""
        self.administrator.note("=== switchover")
        standby = Standby(self.active(), self.service, self.administrator)
        standby.cause()
        has_moved = holds_within(self.service.failover_limit, lambda: self.service.holder() not in (None, standby.node) and self.client.is_served())
        self.look_for_lost_rows()
        return None if has_moved else "a switchover fails after the repair"

    def read(self, inbox: Inbox) -> None:
        if self.has_unplanned_outage:
            self.evidence.is_untold = not holds_within(RETRY, lambda: bool(inbox.failures() and inbox.subjects("mail")))
        self.administrator.note("\n".join(["=== notifications", *inbox.subjects("incident", "outage", "protection")]))

    def active(self) -> Host:
        return wait_until("a node has the service address", self.service.holder)

    def is_well(self) -> bool:
        nodes = self.manager.nodes
        if not self.client.is_served(Client.GAP):
            return False
        if self.is_ours:
            return all(self.administrator.is_all_clear(node=node) for node in nodes)
        return self.administrator.attempt(f"crm_mon -1 | grep 'Online: . {' '.join(map(str, nodes))}' && crm_resource --wait").status == 0

    def check_health(self) -> bool:
        began = time.monotonic()
        is_all_clear = self.is_ours and self.administrator.is_all_clear(self.ailment.severity)
        if is_all_clear:
            self.evidence.all_clears.append((began, time.monotonic()))
        return is_all_clear

    def look_for_lost_rows(self) -> None:
        """A service that is down cannot be asked, and breaks another law."""

        def is_settled() -> bool:
            try:
                if self.client.is_served(Client.GAP):
                    self.evidence.lost.update(self.client.lost())
            except AssertionError as error:
                self.administrator.note(str(error))
                return False
            return True

        if not holds_within(3 * Client.GAP, is_settled):
            raise AssertionError("the service accepts rows, but they cannot be read")
        self.administrator.note(f"lost rows: {len(self.evidence.lost)}")

    def resets(self) -> list[str]:
        requests = (line.replace(",", "").split()[1:3] for line in self.service.lab.power_log())
        return [request[1] for request in requests if request[:1] in (["off"], ["reboot"])]

    def count_resets(self) -> None:
        self.evidence.resets_after = self.resets()[len(self.evidence.resets_before) :]
