"""Makes a scene smaller while it keeps a property. Each attempt costs a play, so large parts are tried first."""
import xml.etree.ElementTree as ET
from collections.abc import Callable, Iterator
from dataclasses import replace

from recording import Scene

# The elements that a configuration can lose, in rounds.
LARGE = ('clone', 'group', 'primitive', 'constraints', 'crm_config', 'rsc_defaults', 'op_defaults')
SMALL = ('rsc_location', 'rsc_order', 'rsc_colocation', 'op', 'instance_attributes', 'nvpair')
REFERENCES = ('rsc', 'with-rsc', 'first', 'then')


def parse(scene: Scene) -> ET.Element:
    return ET.fromstring(f'<configuration>{"".join(scene.configuration)}</configuration>')


def without_element(scene: Scene, name: str) -> Scene | None:
    """Removes the element with this ID, or this section, and the constraints that refer to it."""
    root = parse(scene)
    for parent in list(root.iter()):
        parent[:] = [child for child in parent if child.get('id', child.tag) != name]
    ids = {element.get('id') for element in root.iter()}
    for section in root.iterfind('constraints'):
        section[:] = [it for it in section if all(it.attrib[key] in ids for key in REFERENCES if key in it.attrib)]
    is_hollow = any(it.find('.//primitive') is None for it in root.iter() if it.tag in ('resources', 'clone', 'group'))
    if is_hollow or ET.tostring(root) == ET.tostring(parse(scene)):
        return None
    return replace(scene, configuration=[ET.tostring(section, encoding='unicode') for section in root if len(section)])


def without_acts(scene: Scene, step: int, acts: slice) -> Scene | None:
    steps = [list(step) for step in scene.steps]
    if step >= len(steps) or not steps[step][acts] or any(act[0] in ('configure', 'release') for act in steps[step][acts]):
        return None
    del steps[step][acts]
    return replace(scene, steps=[step for step in steps if step])


def shrink(scene: Scene, holds: Callable[[Scene], Scene | None], attempts: int) -> Scene:
    """`holds` returns a candidate, which it may have shortened, if that still has the property."""
    def names(tags: tuple[str, ...]) -> list[str]:
        return [element.get('id', element.tag) for element in parse(scene).iter() if element.tag in tags]

    def candidates() -> Iterator[Scene | None]:
        """Each is derived from the smallest scene so far. Going backwards keeps the remaining indexes valid."""
        yield from (without_acts(scene, step, slice(None)) for step in reversed(range(len(scene.steps) - 1)))
        yield from (without_element(scene, name) for name in names(LARGE))
        acts = [(step, act) for step in range(len(scene.steps)) for act in range(len(scene.steps[step]))]
        yield from (without_acts(scene, step, slice(act, act + 1)) for step, act in reversed(acts[:-1]))
        yield from (without_element(scene, name) for name in names(SMALL))

    for _, candidate in zip(range(attempts), filter(None, candidates())):
        scene = holds(candidate) or scene
    return scene
