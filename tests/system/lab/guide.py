"""The commands in the 'console' blocks of the guide, and the output that it shows for them."""

import re
from dataclasses import dataclass

from .packages import REPOSITORY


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
    for old, new in replacements.items():
        session = re.sub(old, new, session)
    found = re.findall(r"(?m)^(\w+)# (.*<<END\n(?s:.*?)^END|(?:.*\\\n)*.*)\n((?:(?!\w+# ).*\n)*)", session)
    return [Command(*parts) for parts in found]
