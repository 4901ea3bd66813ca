"""The administrator of a trial, who asks the cluster how it is, and types the commands that it advises."""

import json
import re
import time
from collections.abc import Iterator, Sequence

from lab import Host, Result

# Advice that repairs something. The rest only shows details, or gives a node up for good.
REPAIR = re.compile(
    r"'(crm (?:resource (?:cleanup|refresh|clear|start|manage)|node (?:clearstate|online|ready|fence)|cluster (?:start|restart))(?: [\w-]+)*"
    r"|crm configure delete crm-conflict[\w-]*|crm maintenance off|crm repair split-brain \w+|systemctl (?:disable|unmask|stop) [^']+)'"
)
TIMED_OUT = 124


class Administrator:
    def __init__(self, nodes: Sequence[Host]) -> None:
        # In the order of preference for commands.
        self.nodes = list(nodes)
        self.began = time.monotonic()
        self.log: list[str] = []
        self.refusals: list[str] = []

    def note(self, text: str) -> None:
        self.log.append(f"{time.strftime('%T')} {time.monotonic() - self.began:6.1f} {text}")

    def avoid(self, node: Host) -> None:
        self.nodes.remove(node)
        self.nodes.append(node)

    def attempt(self, command: str, node: Host | None = None) -> Result:
        """Runs a command, by default on the best node that has power. A node that hangs gives a failed result."""
        node = node or next((node for node in self.nodes if node.is_on()), self.nodes[0])
        try:
            result = node.attempt(command, timeout=node.lab.command_limit)
        except AssertionError as error:
            result = Result(TIMED_OUT, "", str(error))
        self.note(f"{node}# {command}: exit status {result.status}\n{result.output}".strip())
        return result

    def repair(self, command: str, node: Host | None = None) -> bool:
        """Runs a command that the cluster has to accept. A node that is still booting cannot refuse it."""
        node = node or next((node for node in self.nodes if self.attempt("systemctl is-active crm pacemaker", node).status == 0), None)
        if not node:
            return False
        result = self.attempt(command, node)
        if result.status:
            self.refusals.append(f"'{command}' exited with {result.status}: {' '.join(result.output.split())[:200]}")
        return result.status == 0

    def is_all_clear(self, severity: str = "warning", node: Host | None = None) -> bool:
        return self.attempt(f"crm cluster health --fail-on {severity}", node).status == 0

    def follow_advice(self, *, is_outage: bool) -> None:
        for command, node in dict.fromkeys(self.advice()):
            (self.repair if is_outage else self.attempt)(command, node)

    def advice(self) -> Iterator[tuple[str, Host | None]]:
        try:
            problems = json.loads(self.attempt("crm --json cluster health 2> /dev/null").stdout)["problems"]
        except (ValueError, KeyError):
            return
        for problem in problems:
            subject = next((node for node in self.nodes if node.name == problem["subject"]), None)
            place = next((node for node in self.nodes if f"on {node}" in problem["help"]), subject)
            for command in REPAIR.findall(problem["help"]):
                if "clearstate" in command:
                    # The administrator confirms only what is true.
                    if any(node.name in command and not node.is_on() for node in self.nodes):
                        yield command.replace("crm", "crm -F", 1), None
                elif not command.startswith(("crm cluster", "systemctl")):
                    yield command, None
                elif place and self.attempt("systemctl is-system-running | grep -E 'running|degraded'", place).status == 0:
                    yield command, place
