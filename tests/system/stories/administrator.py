"""The administrator of a story, who asks the cluster how it is, and types the commands that it advises."""

import json
import re
import shlex
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from lab import Cluster, Crm, Host, Result, on_each

from .evidence import NEVER, Evidence, Period, ReportedOutage

# Advice that repairs something. The rest only shows details, has placeholders, or gives a node up for good.
REPAIR = re.compile(
    r"(?:crm (?:resource (?:cleanup|refresh|clear|start|manage)|node (?:clearstate|online|ready|fence)|cluster (?:start|restart|continue)"
    r"|repair|configure delete|maintenance off)|systemctl (?:disable|unmask|stop))(?: [a-z0-9@._-]+)*"
    r"|crm cluster fence-test|crm_attribute -n [\w-]+ -v node\d"
)
# Advice that gives up the newest rows, because their node is lost.
OVERRIDES = ("crm repair accept", "crm_attribute")
LOSSLESS = re.compile(r"has every transaction|[Nn]othing (is|will be) lost")
OLD_OUTAGE = "WARNING: as before the change, "
TIMED_OUT = 124

Problem = dict[str, Any]


class Administrator:
    def __init__(self, cluster: Cluster, evidence: Evidence, timeline: Path) -> None:
        self.lab = cluster.lab
        # In the order of preference for commands.
        self.nodes = list(cluster.nodes)
        # Pacemaker makes no claims and gives no advice.
        self.is_ours = isinstance(cluster, Crm)
        self.evidence = evidence
        self.timeline = timeline
        # How often each node that hangs had been reset before.
        self.hanging: dict[Host, int] = {}

    def note(self, text: str) -> None:
        with self.timeline.open("a") as file:
            print(f"{time.strftime('%T')} {time.monotonic():.1f} {text}", file=file)

    def keep_journal(self, host: Host, name: str) -> None:
        self.timeline.with_name(f"{name}.journal").write_text(host.inspect("journalctl --no-pager --utc -o short-precise"))

    def avoid(self, node: Host) -> None:
        self.nodes.remove(node)
        self.nodes.append(node)

    def hangs(self, node: Host) -> bool:
        return self.hanging.get(node) == self.lab.fenced().count(node.name)

    def pause(self, node: Host) -> None:
        self.hanging[node] = self.lab.fenced().count(node.name)
        node.pause()

    def resume(self, node: Host) -> None:
        """Lets a paused node continue. That fails if it has been reset, which can happen at any moment."""
        try:
            node.resume()
        except AssertionError:
            if self.hangs(node):
                raise
        del self.hanging[node]

    def is_reachable(self, node: Host) -> bool:
        return not self.hangs(node) and node.is_on()

    def attempt(self, command: str, node: Host | None = None, *, is_long: bool = False, is_quiet: bool = False) -> Result:
        """Runs a command, by default on the best node. One that does not answer gives the status TIMED_OUT."""
        node = node or next(filter(self.is_reachable, self.nodes), None)
        if not node or self.hangs(node):
            return Result(TIMED_OUT, "", "the node is off or hangs")

        try:
            result = node.attempt(command, timeout=self.lab.deadline / (1 if is_long else 4))
        except AssertionError as error:
            result = Result(TIMED_OUT, "", str(error))
        self.note(f"{node}# {command}: exit status {result.status}\n{'' if is_quiet and result.stdout else result.output}".strip())
        return result

    def attempt_on_each(self, command: str, nodes: Sequence[Host]) -> None:
        if nodes:
            on_each(nodes, lambda node: self.attempt(command, node))

    def change(self, words: str) -> bool:
        """Runs a command of the shell, and records what -w then claims."""
        began = time.monotonic()
        result = self.attempt(f"crm {'-w' if self.is_ours else '-F'} {words}", is_long=True)

        # A change that is unrelated to an outage succeeds, and says that the outage continues.
        admits_outage = OLD_OUTAGE in result.output and not self.evidence.steps[-1].was_served
        if result.status == 0 and not admits_outage:
            self.evidence.waits.append(Period(began, time.monotonic()))
        return result.status == 0

    def relocate(self, words: str) -> None:
        """The same for a command that has to take itself back if it fails."""
        began = time.monotonic()
        if not self.change(words) and self.is_ours:
            self.evidence.failed_relocations.append(Period(began, time.monotonic()))

    def ask(self, words: str, node: Host | None = None) -> Any:
        """Returns a command's JSON, or None if it has crashed or timed out."""
        if not self.is_ours:
            return None
        result = self.attempt(f"crm --json {words}", node, is_quiet=True)
        try:
            return json.loads(result.stdout) if result.status in (0, 1) else None
        except ValueError:
            return None

    def health(self, node: Host | None = None) -> list[Problem] | None:
        began = time.monotonic()
        if not (answer := self.ask("cluster health", node)):
            return None

        if answer["healthy"]:
            self.evidence.all_clears.append(Period(began, time.monotonic()))
        problems: list[Problem] = answer["problems"]
        self.evidence.warnings.append((began, {problem["code"] for problem in problems if problem["severity"] != "notice"}))
        for problem in problems:
            self.note("  {severity} {code}: {text} -> {help}".format(**problem))
        return problems

    def is_protected(self) -> bool:
        """Reads the status, and records if it calls all services up. An untested failover or fencing counts as protection."""
        began = time.monotonic()
        services = (self.ask("status") or {}).get("services")
        if not services:
            return False

        self.note("  " + "; ".join("{name} is {serving}, protected: {protected}".format(**service) for service in services))
        if all(service["serving"] == "up" for service in services):
            self.evidence.ups.append(Period(began, time.monotonic()))
        return all(service["protected"] for service in services)

    def read_incidents(self) -> None:
        self.attempt("crm incident")
        answers = (self.ask("incident", node) for node in self.nodes)
        if (incidents := next((answer for answer in answers if answer is not None), None)) is None:
            return

        now = time.monotonic()
        epoch = time.time() - now

        def moment(bounds: dict[str, int] | None, which: str) -> float:
            return bounds[f"{which}_ms"] / 1000 - epoch if bounds else now

        self.evidence.outages = []
        for outage in (outage for incident in incidents for outage in incident["outages"]):
            possible = Period(moment(outage["began"], "earliest"), moment(outage["ended"], "latest"))
            certain = Period(moment(outage["began"], "latest"), moment(outage["ended"], "earliest"))
            if outage["kind"] in ("disabled", "unknown", "writes-blocked"):
                # It explains an outage, but claims none.
                certain = NEVER
            reports = self.evidence.double_runs if outage["kind"] == "ran-twice" else self.evidence.outages
            reports.append(ReportedOutage(possible, certain, outage["kind"] == "unknown"))

    def follow_advice(self, problems: list[Problem], tried: set[str], *, is_outage: bool) -> bool:
        """Types the first advised command that has not been tried, and confirms its question. Returns whether there was one."""
        command, node = next((advice for advice in self.advice(problems) if advice[0] not in tried), (None, None))
        if not command:
            return False
        tried.add(command)

        if command.startswith("crm repair reseed"):
            # The guide asks for it. Most stories save the time.
            for host in self.nodes:
                self.attempt("command -v mariadb-backup || apt-get -qqy install mariadb-backup", host, is_long=True, is_quiet=True)
            self.evidence.ailing = self.evidence.ailing._replace(ended=min(self.evidence.ailing.ended, time.monotonic()))

        began = time.monotonic()
        result = self.attempt(f"echo y | TERM=dumb script -qec {shlex.quote(command)} /dev/null", node, is_long=True)
        if result.status and is_outage:
            self.evidence.refusals.append(f"the advised '{command}' exited with {result.status}: {' '.join(result.output.split())[-200:]}")

        if LOSSLESS.search(result.output):
            self.evidence.lossless_repairs.append(began)
        elif command.startswith(OVERRIDES) and result.status == 0:
            self.evidence.accepted_losses.append(Period(self.evidence.steps[0].began, began))
        return True

    def advice(self, problems: list[Problem]) -> Iterator[tuple[str, Host | None]]:
        for problem in problems:
            subject = next((node for node in self.nodes if node.name == problem["subject"]), None)
            for step in problem["steps"]:
                place = next((node for node in self.nodes if node.name in step["nodes"]), subject)
                commands = filter(REPAIR.fullmatch, [step["command"] or ""])

                for command in filter(self.is_true, commands):
                    if not command.startswith(("crm cluster start", "crm cluster restart", "systemctl")):
                        yield command, None
                    elif place and self.attempt("systemctl is-system-running | grep -E 'running|degraded'", place).status == 0:
                        yield command, place

    def is_true(self, command: str) -> bool:
        """Some commands assert that a node is off, and the administrator confirms only what is so."""
        if "clearstate" in command:
            return any(node.name in command and not node.is_on() for node in self.nodes)
        if command.startswith(("crm cluster continue", *OVERRIDES)):
            return sum(node.is_on() for node in self.nodes) == 1
        return True
