"""Scenes and what was observed in them, as data that does not depend on the generator."""
import json
import lzma
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from pathlib import Path

HERE = Path(__file__).resolve().parent
FIXED = HERE / 'scenes'
ARCHIVE = HERE / 'recordings.jsonl.xz'

# An act is the name of a method of `cluster.Acts`, and its arguments. The cluster comes to rest after each step.
Act = list[str]
Step = list[Act]
# For each step, and then for the final status, lines of the form `KIND WORD... | VARIABLE=VALUE...`.
Play = list[list[str]]


@dataclass
class Scene:
    name: str
    configuration: list[str]    # the sections of a CIB's <configuration>, which the act `configure` loads
    steps: list[Step]
    about: str = ''
    pacemaker: Play = field(default_factory=list)

    def save(self, path: Path) -> None:
        """Writes one act or observation on each line."""
        def rows(items: Iterable[object], indent: str) -> str:
            return '[' + ','.join(f'\n{indent}{json.dumps(item)}' for item in items) + ']'

        def blocks(outer: Iterable[Iterable[object]]) -> str:
            return '[' + ','.join(f'\n  {rows(inner, "    ")}' for inner in outer) + ']'

        path.write_text(f'{{"name": {json.dumps(self.name)},\n"about": {json.dumps(self.about)},\n'
                        f'"configuration": {rows(self.configuration, "  ")},\n"steps": {blocks(self.steps)},\n'
                        f'"pacemaker": {blocks(self.pacemaker)}}}\n')


def load(path: Path) -> Scene:
    return Scene(**json.loads(path.read_text()))


def fixed() -> list[Scene]:
    return [load(path) for path in sorted(FIXED.glob('*.json'))]


def archived() -> list[Scene]:
    if not ARCHIVE.exists():
        return []
    return [Scene(**json.loads(line)) for line in lzma.decompress(ARCHIVE.read_bytes()).splitlines()]


def archive(scenes: Iterable[Scene]) -> int:
    """Adds scenes to the archive, in place of those with the same names. Returns how many it then has."""
    kept = {scene.name: scene for scene in [*archived(), *scenes]}
    text = ''.join(json.dumps(asdict(scene)) + '\n' for scene in kept.values())
    ARCHIVE.write_bytes(lzma.compress(text.encode()))
    return len(kept)
