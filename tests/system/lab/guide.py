"""The commands in the 'console' blocks of the guide, and the output that it shows for them."""

import re
from collections.abc import Callable
from dataclasses import dataclass

from .cluster import Cluster
from .guests import GUEST_DEADLINE, GuestLab
from .machines import on_each, wait_until
from .packages import REPOSITORY

# Regular expressions in the documents, and what takes their place in guests.
REPLACEMENTS = {
    r"192\.0\.2\b": GuestLab.network,
    r"198\.51\.100\b": GuestLab.replication_network,
    "/dev/sdb": GuestLab.disk,
    "/dev/sdc": GuestLab.shared_disk,
}


@dataclass(frozen=True)
class Command:
    # Where it is typed, such as 'node1' or 'both'.
    prompt: str
    text: str
    shown: str

    def matches(self, output: str) -> bool:
        """Tells whether the output has the shown lines, in order. '...' stands for any text or lines."""
        lines = iter(output.splitlines())
        wanted = (line for line in self.shown.splitlines() if line.strip() != "...")
        patterns = (".*".join(re.escape(part.strip()) for part in line.split("...")) for line in wanted)
        return all(any(re.fullmatch(pattern, line.strip()) for line in lines) for pattern in patterns)


def commands(page: str, title: str, replacements: dict[str, str]) -> list[Command]:
    """Returns the commands of a section, after replacing regular expressions such as the example's addresses."""
    section = (REPOSITORY / "docs/guide" / page).read_text().partition(f"\n## {title}\n")[2].partition("\n## ")[0]
    if not (found := parse(section, replacements)):
        raise AssertionError(f"{page} has no commands under '{title}'")
    return found


def parse(text: str, replacements: dict[str, str]) -> list[Command]:
    session = "".join(re.findall(r"(?s)```console\n(.*?)```", text))
    session = adapt(session, replacements)
    found = re.findall(r"(?m)^(\w+)# (.*<<END\n(?s:.*?)^END|(?:.*\\\n)*.*)\n((?:(?!\w+# ).*\n)*)", session)
    return [Command(*parts) for parts in found]


def adapt(text: str, replacements: dict[str, str] = REPLACEMENTS) -> str:
    for old, new in replacements.items():
        text = re.sub(old, new, text)
    return text


def outlasting_wait(command: str) -> str:
    """'crm -w' gives up after 120 s, which guests on a busy machine can exceed. It must then succeed once the cluster is idle."""
    return f"SECONDS=0; {command} || {{ [ $SECONDS -ge 120 ] && crm cluster wait {GUEST_DEADLINE} && {command}; }}"


class Guide:
    """Follows a page on a cluster."""

    def __init__(self, cluster: Cluster, page: str, replacements: dict[str, str] = REPLACEMENTS) -> None:
        self.lab = cluster.lab
        self.nodes = cluster.nodes
        self.page = page
        self.replacements = replacements
        # For each real server, what runs a command with the prompt 'web'.
        self.web: list[Callable[[str], str]] = []

    def follow(self, *titles: str) -> None:
        """Runs the commands of sections of the guide, and requires the output that it shows."""
        for title in titles:
            for command in commands(self.page, title, self.replacements):
                if " script run " in command.text:
                    self.build(command)
                elif command.shown:
                    self.expect(command)
                elif command.text.startswith(("crm -w node ", "crm -w resource stop ")):
                    self.run(command.prompt, outlasting_wait(command.text))
                else:
                    self.run(command.prompt, command.text)
                if command.text.startswith(("crm configure", "crm node", "crm resource", "crm cluster")):
                    self.settle()

        # The power may fail before the kernel would write the new files back.
        self.run("both", "sync")

    def build(self, command: Command) -> None:
        """Runs a wizard, which has to succeed at the first attempt."""
        output = self.run(command.prompt, command.text)
        if not command.matches(output):
            raise AssertionError(f"{self.page}: '{command.text}' has printed:\n{output}")
        if isinstance(self.lab, GuestLab) and self.lab.is_emulated:
            # Such a guest can take a minute for a monitor.
            self.run(command.prompt, "crm configure filter 'sed s/timeout=60s/timeout=600s/g'")
        self.settle()

    def expect(self, command: Command) -> None:
        """Repeats a query until it has the shown output, because a reader is slower than replication and health checks."""
        output = ""

        def matches() -> bool:
            nonlocal output
            try:
                output = self.run(command.prompt, command.text)
            except AssertionError as error:
                output = str(error)
                return False
            return command.matches(output)

        try:
            wait_until(f"'{command.text}' prints:\n{command.shown}", matches, GUEST_DEADLINE)
        except AssertionError as error:
            raise AssertionError(f"{self.page}: {error}Its last output:\n{output}") from None

    def run(self, prompt: str, command: str) -> str:
        if prompt == "client":
            return self.lab.control("net", "env", "no_proxy=*", "sh", "-ec", command).output
        if prompt == "web":
            return "".join(run(command) for run in self.web)

        nodes = {"both": self.nodes, **{node.name: [node] for node in self.nodes}}[prompt]
        return "\n".join(on_each(nodes, lambda node: node.run(f"exec 2>&1; {command}")))

    def settle(self) -> None:
        self.nodes[0].run(f"crm cluster wait {GUEST_DEADLINE}")
