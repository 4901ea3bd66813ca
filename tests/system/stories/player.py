"""Plays a story on a lab, and collects the evidence."""

import math
import time
from collections.abc import Callable
from pathlib import Path

from lab import GAP, Cluster, Conflicts, Host, Inbox, wait_until
from services.service import CHECKED, Service

from .administrator import Administrator, Problem
from .ailments import Ailment
from .event import Event
from .evidence import Evidence, Kind, Period, Step
from .hypervisor import LongMigration
from .laws import IN_FLIGHT
from .power import POWER, Boot, Hang, KilledService, PowerLoss, SlowPort
from .serving import CrashLoop, ServingFault
from .situation import ROLES, Situation
from .story import EVENTS, Cue
from .work import DatabaseJob

# Seconds between two looks at the cluster.
POLL = 5.0
# Seconds in which all alarms end once health is clean, including a retry of their delivery.
ALARMS_END = 120.0
# Seconds in which a fenced node is switched on again, including the retries.
POWER_ON = 100.0
# The codes of the problems that warn of a missing node or a hold.
EXPOSED = {"protection-lost", "service-unprotected", "maintenance", "node-offline", "no-quorum"}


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


def warnings(problems: list[Problem]) -> list[Problem]:
    return [problem for problem in problems if problem["severity"] != "notice"]


class Player:
    """Its methods raise AssertionError if the story cannot be played."""

    def __init__(self, situation: Situation, cluster: Cluster, service: Service, timeline: Path) -> None:
        self.situation = situation
        self.cluster = cluster
        self.service = service
        # Pacemaker is held to the promise of the service that it is compared with.
        self.evidence = Evidence(service.checking_interval, situation.service.is_asynchronous, CHECKED in situation.variations)
        self.administrator = Administrator(cluster, self.evidence, timeline)

        self.cues: list[Cue] = []
        self.events: list[Event] = []
        self.ailment: Ailment | None = None
        self.is_warned = False
        # Since when a replica may have missed rows.
        self.impaired_since = math.inf
        self.counted_resets = 0
        self.counted_power_ons = 0
        # The nodes that the cluster has not fenced since they went down, or since their peers last failed or booted.
        self.unfenced = set[str]()

    def begin(self) -> None:
        self.cluster.form()
        self.client = self.service.start()
        self.client.wait_until_served()
        self.conflicts = Conflicts(self.cluster.lab, self.service.address)
        self.cluster.nodes[0].run("crm_resource --wait")

        if self.administrator.is_ours:
            inbox = Inbox(self.cluster.lab)
            inbox.subscribe(self.cluster.nodes)
            self.evidence.messages = inbox.messages
            if not holds_within(self.service.failover_limit, self.is_well):
                self.evidence.false_alarms = [problem["code"] for problem in warnings(self.administrator.health() or [])]
        elif self.service.replication_port:
            # A new replica is eligible once its monitor has seen it catch up.
            time.sleep(self.service.checking_interval)

        if self.cluster.lab.fenced() or not holds_within(self.service.failover_limit, self.client.is_served):
            raise AssertionError("the new cluster is not healthy")
        active = wait_until("a node has the service address", self.service.holder)
        self.nodes = dict(zip(ROLES, sorted(self.cluster.nodes, key=lambda node: node is not active), strict=False))
        self.administrator.note(f"=== nodes: {self.nodes}")

    def play(self, cue: Cue) -> Step:
        event_type = EVENTS[cue.event]
        role = self.active() if event_type.strikes_active_node else cue.role
        event = event_type(self.nodes[role or "a"], self.service, self.client, self.administrator)
        server = self.server() if event.is_harmless or isinstance(event, ServingFault) else None
        is_undisturbed = event.is_harmless and self.is_undisturbed()
        was_crashing = self.is_crashing()

        is_protected = self.administrator.is_protected()
        step = self.open_step(str(cue), event.kind)
        step.tests_protection = is_protected and type(event) is PowerLoss

        self.cues.append(cue)
        self.events.append(event)
        self.accept_risks(event, step)
        were_running = self.situation.running
        event.apply(self.situation, cue.role)
        step.has_coordinator = bool(were_running & self.situation.running)
        step.can_serve = self.situation.can_serve()
        step.is_stop_wanted = self.situation.is_stop_wanted()

        event.cause()
        self.allow_resets(event, step)
        if isinstance(event, Ailment):
            self.ailment = event
            self.evidence.alarm = event.alarm
            self.evidence.ailing = Period(step.began, math.inf)
        if self.ailment:
            self.administrator.avoid(self.ailment.node)

        self.settle(event)
        if not was_crashing and not self.is_crashing():
            step.returned_at = event.returned_at
        if is_undisturbed:
            step.allowed_moves = 0
            step.is_restarted = self.server() != server
        if isinstance(event, ServingFault) and server and step.was_served:
            self.expect_remedy(event, step)
        step.must_serve = self.has_working_node()

        problems = self.administrator.health() or []
        self.is_warned = any(map(self.concerns_story, problems))

        if event.kind in (Kind.FAILURE, Kind.AILMENT) and self.evidence.is_asynchronous:
            self.evidence.accepted_losses.append(Period(self.impaired_since, self.next_outage(step.began)))
        if self.situation.is_whole() and not self.ailment and not problems:
            self.impaired_since = math.inf
        return self.close_step(step)

    def server(self) -> tuple[str, str] | None:
        """Returns the role of the node that has the address and a listening server, and the ID of its main process."""
        if not self.service.process or not (role := self.active()):
            return None
        processes = self.administrator.attempt(self.service.list_processes(), self.nodes[role]).stdout.split()
        return (role, processes[0]) if processes else None

    def is_undisturbed(self) -> bool:
        """Tells whether the service works, and no ailment may still move or restart it."""
        if not self.client.is_served() or self.is_crashing():
            return False
        return not self.ailment or isinstance(self.ailment, ServingFault)

    def is_crashing(self) -> bool:
        """Tells whether the service has not left the node of a crash loop. Its interruptions are then no other event's."""
        if not isinstance(self.ailment, CrashLoop) or self.ailment not in self.events:
            return False
        role = self.active()
        return role is None or self.nodes[role] is self.ailment.node

    def has_working_node(self) -> bool:
        """Tells whether the service has a fault from which the cluster must recover it, because nothing else is amiss."""
        # A second crash uses up the one move, and a replica may be behind after a job.
        has_crashed_twice = sum(isinstance(event, KilledService) for event in self.events) > 1
        may_be_behind = any(isinstance(event, DatabaseJob) for event in self.events)
        return isinstance(self.ailment, ServingFault) and self.situation.is_whole() and not (has_crashed_twice or may_be_behind)

    def expect_remedy(self, fault: ServingFault, step: Step) -> None:
        """Records what the cluster may and must do about a new fault of a working service."""
        if self.situation.is_in_maintenance:
            step.allowed_moves = 0
            return

        step.allowed_moves = 1
        step.must_move = fault.needs_move and self.has_working_node()
        step.is_left_stopped = not holds_within(self.service.checking_interval, lambda: bool(self.server()))

    def allow_resets(self, event: Event, step: Step) -> None:
        """Records which resets an event justifies."""
        step.may_cost_reset = isinstance(event, Ailment | Hang | SlowPort)
        step.dead |= self.dead_nodes()
        if isinstance(event, LongMigration):
            step.dead.add(event.node.name)
        if isinstance(event, Boot) and event.node.name not in self.unfenced:
            step.dead.discard(event.node.name)

        if type(event) in POWER.values():
            self.unfenced |= self.dead_nodes()

    def dead_nodes(self) -> set[str]:
        """A node that hung may have been reset, and be running again."""
        nodes = (self.nodes[role] for role in self.situation.off)
        return {node.name for node in nodes if not self.administrator.is_reachable(node)}

    def left_off(self) -> list[str]:
        """Returns the nodes that have been switched off in this step, and that a request 'on' would boot."""
        resets = self.cluster.lab.fenced()[self.counted_resets :]
        return [node.name for node in self.cluster.nodes if node.name in resets and not (node.broken_marker.exists() or node.is_on())]

    def concerns_story(self, problem: Problem) -> bool:
        if self.ailment and self.ailment.is_reported_by(problem):
            return True
        return not self.situation.is_whole() and problem["code"] in EXPOSED

    def open_step(self, name: str, kind: Kind) -> Step:
        self.administrator.note(f"=== {name}")
        step = Step(name, kind, time.monotonic(), was_served=self.client.is_served())
        step.was_warned = self.is_warned
        step.dead = self.dead_nodes()
        self.evidence.steps.append(step)
        return step

    def close_step(self, step: Step) -> Step:
        if not holds_within(POWER_ON, lambda: not self.left_off()):
            step.left_off = self.left_off()
        power_ons = self.cluster.lab.switched("on")
        self.unfenced -= set(power_ons[self.counted_power_ons :])
        self.counted_power_ons = len(power_ons)

        step.lost = self.lost_rows().difference(*(earlier.lost for earlier in self.evidence.steps))
        step.is_served = self.client.is_served()
        step.resets = self.cluster.lab.fenced()[self.counted_resets :]
        self.counted_resets += len(step.resets)
        step.ended = time.monotonic()
        step.moves = sum(moment >= step.began for moment in self.conflicts.moves)

        self.evidence.successes = self.client.times()
        self.evidence.conflicts = self.conflicts.times()
        self.administrator.note(f"--- served: {step.is_served}; moves: {step.moves}; lost rows: {len(step.lost)}; resets: {step.resets}")
        return step

    def accept_risks(self, event: Event, step: Step) -> None:
        """Records what the choice of a cluster without fencing and quorum has accepted."""
        self.impaired_since = min(self.impaired_since, step.began - IN_FLIGHT)
        if self.situation.layout.has_fencing:
            return

        if event.may_isolate:
            self.evidence.split_brain_since = min(self.evidence.split_brain_since, step.began)
        # A node that boots alone cannot know what was written without it.
        if isinstance(event, Boot) and not self.situation.running:
            self.evidence.accepted_losses.append(Period(self.impaired_since, step.began))

    def next_outage(self, since: float) -> float:
        """Returns when the requests first paused after a time, or that time if they have not."""
        last = since
        for moment in [*(moment for moment in self.client.times() if moment > since), time.monotonic()]:
            if moment - last > 1:
                return last
            last = moment
        return since

    def settle(self, event: Event) -> None:
        """Waits until the event has had its effect and the client is served steadily, or until the time for that is up."""
        if not self.situation.running:
            time.sleep(2 * GAP)
            return

        # A lost node has to be detected and fenced, and a returned one has to start its resources.
        detection = self.cluster.token / 1000 + 3 * GAP
        effect = 2 * GAP if event.kind is Kind.ROUTINE else detection
        if isinstance(event, Ailment):
            effect = self.service.checking_interval
        holds_within(self.service.failover_limit, event.is_complete)
        earliest = time.monotonic() + effect

        def has_settled() -> bool:
            if not self.client.is_served():
                self.administrator.is_protected()
            # Between two crashes, the client is served too.
            if self.has_working_node() and self.is_crashing():
                return False
            return time.monotonic() >= earliest and (self.client.is_served(2 * GAP) or not self.situation.can_serve())

        holds_within(self.service.failover_limit, has_settled)

    def test_protection(self) -> None:
        """Cuts the power of the active node if the status claims that this would be survived."""
        if self.administrator.is_protected() and (role := self.active()):
            self.play(Cue("power-loss", role))

    def repair(self) -> None:
        """Undoes all events. The ailment comes first, because a failed node may take days."""
        step = self.open_step("the repair of the ailment", Kind.AILMENT)
        self.evidence.ailing = self.evidence.ailing._replace(ended=min(self.evidence.ailing.ended, step.began))
        step.is_stop_wanted = self.situation.is_stop_wanted()
        if isinstance(self.ailment, ServingFault) and self.is_undisturbed():
            step.allowed_moves = 0
        if self.ailment and self.ailment.repair():
            step.must_serve = self.has_working_node()
            self.events.remove(self.ailment)
            step.may_cost_reset = self.ailment.is_repaired_offline
            time.sleep(self.service.checking_interval)
        self.close_step(step)

        for role, node in self.nodes.items():
            if not self.administrator.is_reachable(node):
                self.play(Cue("boot", role))

        step = self.open_step("the repair", Kind.AILMENT)
        if not self.clean_up():
            self.evidence.unrepaired = "a problem remains after the repair" if self.client.is_served() else "the outage outlasts the repair"
        elif not holds_within(ALARMS_END, lambda: not self.unended_alarms()):
            self.evidence.unended = self.unended_alarms()
        self.close_step(step)

    def unended_alarms(self) -> list[str]:
        """An alarm for a repetition stays open for half an hour."""
        repeating = {message.id for message in self.evidence.messages if " times within " in message.subject}
        return [message.subject for message in self.evidence.open_alarms(math.inf) if message.id not in repeating]

    def clean_up(self) -> bool:
        tried = set[str]()

        def is_repaired() -> bool:
            self.events = [event for event in self.events if not event.repair()]
            if not self.events and self.is_well():
                return True
            if not self.administrator.follow_advice(warnings(self.administrator.health() or []), tried, is_outage=False):
                tried.clear()
            time.sleep(POLL)
            return False

        def stays_repaired() -> bool:
            """A cleanup hides a fault until the next monitor."""
            if not is_repaired():
                return False
            if tried:
                time.sleep(self.service.checking_interval)
            return not tried or self.is_well()

        return holds_within(2 * self.service.failover_limit, stays_repaired)

    def switch_over(self) -> None:
        """Shows that the repair is real: another node can serve, and has all rows."""
        self.situation = Situation(self.situation.layout, self.situation.service, self.situation.variations)
        self.ailment = None
        role = wait_until("a node has the service address", self.active)
        if not self.play(Cue("standby", role)).is_served or self.active() == role:
            self.evidence.unrepaired = "a switchover fails after the repair"

    def active(self) -> str | None:
        command = f"ip -o address | grep -qF ' {self.service.address}/'"
        return next((role for role, node in self.nodes.items() if self.administrator.attempt(command, node).status == 0), None)

    def is_well(self) -> bool:
        def is_healthy(node: Host) -> bool:
            problems = self.administrator.health(node)
            return problems is not None and not warnings(problems)

        return self.client.is_served() and all(map(is_healthy, self.cluster.nodes))

    def lost_rows(self) -> set[float]:
        """A service that is down cannot be asked."""
        for _ in range(4):
            try:
                return set(self.client.lost()) if self.client.is_served() else set()
            except OSError as error:
                self.administrator.note(f"cannot read the rows: {error}")
                time.sleep(POLL)
        raise AssertionError("the service accepts rows, but they cannot be read")
