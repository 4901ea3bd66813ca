"""Compares two plays. Each intended difference has a function here, and a row in docs/reference/live-differences.md."""
import difflib
from dataclasses import dataclass
from itertools import pairwise

from recording import Play, Scene


@dataclass
class Line:
    """One observation: `call RESOURCE HOST ACTION STATUS`, `monitor ...`, `attribute NODE NAME VALUE` and so on."""
    words: list[str]
    variables: dict[str, str]

    @staticmethod
    def parse(text: str) -> 'Line':
        head, _, variables = text.partition(' |')
        return Line(head.split(), dict(pair.partition('=')[::2] for pair in variables.split()))

    @property
    def head(self) -> str:
        return ' '.join(self.words)


def is_call(line: Line, *actions: str) -> bool:
    return line.words[0] == 'call' and line.words[3] in actions


# ---- differences that are removed before the comparison -------------------------------------------------------------

def extra_variables(lines: list[Line]) -> None:
    """crm always names the operation, its interval and the status that it expects."""
    for line in lines:
        line.variables.pop('meta_op_target_rc', None)
        line.variables.pop('meta_name', None)
        if line.variables.get('meta_interval') == '0':
            del line.variables['meta_interval']


def unknown_status(lines: list[Line]) -> None:
    """Pacemaker records an exit status that OCF does not define as 1. Scenes use 42."""
    for line in lines:
        if line.words[0] == 'failure' and line.words[3] == '42':
            line.words[3] = '1'


def order_of_available_nodes(lines: list[Line]) -> None:
    """Pacemaker lists them in the order of a hash table."""
    for line in lines:
        if nodes := line.variables.get('meta_notify_available_uname'):
            line.variables['meta_notify_available_uname'] = ','.join(sorted(nodes.split(',')))


def stop_without_successful_start(lines: list[Line]) -> None:
    """Pacemaker remembers only the parameters of a start, reload or probe that had the expected result."""
    is_remembered: dict[tuple[str, ...], bool] = {}
    for line in lines:
        service = tuple(line.words[1:3])
        if is_call(line, 'start', 'reload', 'reload-agent', 'probe', 'migrate_from'):
            is_remembered[service] = line.words[3] not in ('probe', 'migrate_from') and line.words[4] == '0'
        elif is_call(line, 'stop') and not is_remembered.get(service):
            line.variables = {name: value for name, value in line.variables.items() if name not in PARAMETERS}


PARAMETERS = ('fixed', 'soft', 'other', 'own')
REMOVED = (extra_variables, unknown_status, order_of_available_nodes, stop_without_successful_start)


def normalized(play: Play) -> list[list[Line]]:
    steps = [[Line.parse(text) for text in step] for step in play]
    for rule in REMOVED:
        rule([line for step in steps for line in step])
    return steps


# ---- differences after which the clusters are in different states, so that the comparison ends ----------------------

@dataclass
class Parting:
    """The first step that differs, and the lines of the steps before it."""
    pacemaker: list[Line]
    crm: list[Line]
    before: list[Line]


def services(step: list[Line], *actions: str) -> set[tuple[str, ...]]:
    """The resources, each with its node, that get one of these calls."""
    return {tuple(line.words[1:3]) for line in step if is_call(line, *actions)}


def successions(step: list[Line]) -> list[tuple[Line, Line]]:
    """The pairs of calls that change the role of one resource on one node, one after the other."""
    calls = [line for line in step if is_call(line, 'start', 'stop', 'promote', 'demote')]
    return [(a, b) for a, b in pairwise(calls) if a.words[1:3] == b.words[1:3]]


def needless_move(step: Parting) -> bool:
    """Pacemaker refuses to move a promoted instance to where it is, or a resource that is active twice."""
    exits = [[it.words[3] for it in lines if it.words[:3] == ['exit', 'crm_resource', '--move']] for lines in (step.pacemaker, step.crm)]
    return any(pair in (('108', '0'), ('109', '0')) for pair in zip(*exits))


def degraded_end_of_role(step: Parting) -> bool:
    """Pacemaker continues the transition after a stop, demotion or migrate_to that returns "running, but degraded"."""
    return any(is_call(line, 'stop', 'demote', 'migrate_to') and line.words[4] == '190' for line in step.crm)


def demotion_after_failed_start(step: Parting) -> bool:
    """Pacemaker demotes an instance whose start has failed if its history still has a monitor of an earlier promotion."""
    def demoted(lines: list[Line]) -> set[tuple[str, ...]]:
        return services([b for a, b in successions(lines) if is_call(a, 'start') and a.words[4] != '0'], 'demote')

    return bool(demoted(step.pacemaker) - demoted(step.crm))


def failed_stop_after_demotion(step: Parting) -> bool:
    """For the same reason, Pacemaker takes a demoted instance whose stop has failed for promoted, and promotes no other."""
    stuck = {a.words[1] for a, b in successions(step.crm) if a.words[3:] == ['demote', '0'] and is_call(b, 'stop') and b.words[4] != '0'}
    return any(resource in stuck for resource, _ in services(step.crm, 'promote') - services(step.pacemaker, 'promote'))


def reload_after_discovery(step: Parting) -> bool:
    """Pacemaker restarts a resource that a probe has found, where a reload would do."""
    last = {tuple(line.words[1:3]): line for line in step.before if is_call(line, 'probe', 'start', 'stop')}
    found = services([line for line in last.values() if line.words[4] in ('0', '8')], 'probe')
    return bool(found & services(step.crm, 'reload', 'reload-agent') & services(step.pacemaker, 'stop'))


def role_lost_in_reload(step: Parting) -> bool:
    """Pacemaker forgets that a reloaded instance is promoted, so it promotes it again, or does not demote it."""
    promoted: set[tuple[str, ...]] = set()
    reloaded: set[tuple[str, ...]] = set()
    for line in step.before:
        ended = services([line], 'start', 'stop', 'demote', 'promote')
        promoted = promoted - ended | services([line], 'promote')
        reloaded = reloaded - ended | services([line], 'reload', 'reload-agent')
    repeated = services(step.pacemaker, 'promote') - services(step.crm, 'promote') - services(step.pacemaker, 'demote', 'stop')
    omitted = services(step.crm, 'demote') - services(step.pacemaker, 'demote')
    return bool(promoted & (reloaded | services(step.crm, 'reload', 'reload-agent')) & (repeated | omitted))


ENDING = (needless_move, degraded_end_of_role, demotion_after_failed_start, failed_stop_after_demotion, reload_after_discovery,
          role_lost_in_reload)


# ---- the comparison -------------------------------------------------------------------------------------------------

def first_difference(one: Play, other: Play) -> int | None:
    """The index of the first step that differs. What follows it is only a consequence."""
    return next((index for index, (a, b) in enumerate(zip(normalized(one), normalized(other))) if a != b), None)


def intended(pacemaker: Play, crm: Play) -> str:
    """The name of the intended difference that ends the comparison, if there is one."""
    index = first_difference(pacemaker, crm)
    if index is None:
        return ''
    ours = normalized(crm)
    step = Parting(normalized(pacemaker)[index], ours[index], [line for lines in ours[:index] for line in lines])
    return next((rule.__name__ for rule in ENDING if rule(step)), '')


def fault(pacemaker: Play, crm: Play) -> int | None:
    """The index of the first step that differs, unless that is intended."""
    return None if intended(pacemaker, crm) else first_difference(pacemaker, crm)


def step_diff(pacemaker: Play, crm: Play, index: int) -> list[str]:
    """`-` is Pacemaker and `+` is crm. A call that both have made shows only the variables that differ."""
    old, new, diff = normalized(pacemaker)[index], normalized(crm)[index], []
    matcher = difflib.SequenceMatcher(None, [line.head for line in old], [line.head for line in new], autojunk=False)
    for tag, old_from, old_to, new_from, new_to in matcher.get_opcodes():
        if tag != 'equal':
            diff += [f'- {line.head}' for line in old[old_from:old_to]] + [f'+ {line.head}' for line in new[new_from:new_to]]
            continue
        for a, b in zip(old[old_from:old_to], new[new_from:new_to]):
            changes = [f'{sign}{name}={value}' for sign, own, other in (('-', a, b), ('+', b, a))
                       for name, value in own.variables.items() if other.variables.get(name) != value]
            diff.append(' '.join(['!' if changes else ' ', a.head, *changes]))
    return diff


def explain(scene: Scene, play: Play) -> list[str]:
    """The first step in which a play departs from the recording; nothing if there is none."""
    index = first_difference(scene.pacemaker, play)
    if index is None:
        return []
    if name := intended(scene.pacemaker, play):
        return [f'compared up to step {index + 1}, which has the intended difference {name}']
    what = f'step {index + 1}: {"; ".join(map(" ".join, scene.steps[index]))}' if index < len(scene.steps) else 'the final status'
    return [what, *step_diff(scene.pacemaker, play, index)]


def is_stuck(play: Play) -> bool:
    return any(line.startswith('stuck ') for line in play[-1])


def kinds(one: Play, other: Play) -> set[str]:
    """What sort of lines differ first, such as `+ call stop`. Shrinking keeps to it, lest it drift to another difference."""
    index = first_difference(one, other)
    lines = [] if index is None else [line.split() for line in step_diff(one, other, index) if line[0] != ' ']
    return {' '.join([*words[:2], *(words[4:5] if words[1] == 'call' else [])]) for words in lines}
