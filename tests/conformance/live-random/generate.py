"""Makes a scene from a seed: a configuration, and steps that combine a behaviour of an agent with a command or a failure."""
import random
import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

import config
from recording import Act, Scene, Step

NODES = ('n1', 'n2')
RECORDER, LEGACY, INIT_SCRIPT = 'ocf:referee:Recorder', 'ocf:referee:Legacy', 'lsb:script'
KINDS = {'primitive': 8, 'group': 4, 'clone': 3, 'unique': 2, 'promotable': 6, 'cloned group': 2, 'promotable group': 1}
# Every status that OCF defines, and one that it does not.
STATUSES = (1, 1, 1, 1, 2, 3, 4, 5, 6, 7, 7, 7, 8, 9, 190, 191, 42)
ON_FAIL = ('restart', 'stop', 'block', 'ignore', 'standby')
MULTIPLE_ACTIVE = ('stop_start', 'stop_only', 'block', 'stop_unexpected')
STOPPING, STARTING = ('stop', 'demote', 'pre-stop', 'post-stop'), ('start', 'start', 'promote', 'monitor', 'pre-start', 'post-start')
MOVING = (*STOPPING, *STARTING, 'migrate_to', 'migrate_to', 'migrate_from', 'migrate_from')
PROMOTING = ('promote', 'demote', 'pre-promote', 'post-promote', 'pre-demote', 'post-demote')


@dataclass
class Primitive:
    id: str
    agent: str
    migrates: bool = False
    monitors: list[str] = field(default_factory=list)


@dataclass
class Resource:
    """A top-level resource."""
    id: str
    kind: str
    members: list[Primitive] = field(default_factory=list)
    notifies: bool = False
    xml: str = ''
    is_deleted: bool = False

    @property
    def is_clone(self) -> bool:
        return self.kind not in ('primitive', 'group')

    @property
    def is_promotable(self) -> bool:
        return self.kind.startswith('promotable')

    def has(self, member: Primitive, action: str) -> bool:
        """Whether the agent can get this call."""
        return ((self.notifies or '-' not in action) and (self.is_promotable or 'mote' not in action)
                and (member.migrates or 'migrate' not in action) and (member.agent != INIT_SCRIPT or action in ('start', 'stop')))


def run(command: str) -> Act:
    return ['run', command]


def modify(xml: str) -> Act:
    return run(f'cibadmin --modify -X {shlex.quote(xml)}')


class Generator:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.resources: list[Resource] = []
        self.primitives: list[Primitive] = []
        self.constraints: list[tuple[str, set[str]]] = []
        # Agents hang only where timeouts are short, and are held only where they are not.
        self.has_short_timeouts = self.chance(0.2)
        # Commands that undo earlier ones, so that a scene does not end up with nothing running.
        self.undo: list[tuple[Resource, Step]] = []

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def pick(self, *choices: object) -> str:
        return str(self.random.choice(choices))

    def some(self, *options: tuple[float, str]) -> str:
        return ' '.join(text for probability, text in options if self.chance(probability))

    # ---- the configuration ------------------------------------------------------------------------------------------

    def monitors(self, owner: Resource, agent: str) -> list[str]:
        def options(*more: str) -> str:
            return self.some((0.35, f'on-fail={self.pick(*ON_FAIL, *more)}'), (0.1, 'start-delay=600ms'), (0.05, 'record-pending=false'))

        if owner.is_promotable:
            both = [f'monitor interval=900ms role=Promoted {options("demote", "demote")}',
                    f'monitor interval=1s role=Unpromoted {options()}']
            return [monitor for monitor in both if self.chance(0.9)]
        monitors = [f'monitor interval=1s {options()}'] * self.chance(0.9)
        if agent != INIT_SCRIPT:
            monitors += [f'monitor interval=950ms OCF_CHECK_LEVEL=10 {options()}'] * self.chance(0.1)
            monitors += ['monitor interval=850ms role=Stopped'] * (not owner.is_clone and self.chance(0.12))
        return monitors

    def failure_meta(self, share: float) -> str:
        return self.some((0.3 * share, f'migration-threshold={self.pick(1, 1, 2, 3)}'), (0.1 * share, 'failure-timeout=1h'),
                         (0.25 * share, f'resource-stickiness={self.pick(1, 150, "INFINITY")}'), (0.05 * share, 'critical=false'),
                         (0.25 * share, f'multiple-active={self.pick(*MULTIPLE_ACTIVE)}'), (0.02 * share, 'is-managed=false'))

    def primitive(self, owner: Resource) -> str:
        may_be_script = owner.kind in ('primitive', 'group', 'clone') and all(other.agent != INIT_SCRIPT for other in self.primitives)
        agent = INIT_SCRIPT if may_be_script and self.chance(0.12) else LEGACY if self.chance(0.2) else RECORDER
        migrates = agent != INIT_SCRIPT and not owner.is_clone and self.chance(0.35)
        new = Primitive(f'r{len(self.primitives) + 1}', agent, migrates, self.monitors(owner, agent))
        self.primitives.append(new)
        owner.members.append(new)
        options = {'start': ON_FAIL, 'stop': ('block', 'ignore'), 'promote': (*ON_FAIL, 'demote'), 'demote': ON_FAIL, 'migrate_to': ON_FAIL}
        ops = [f'{action} ' + self.some((0.6, f'on-fail={self.pick(*on_fail)}'), (0.2, 'own=op'), (0.1, 'start-delay=300ms'))
               for action, on_fail in options.items() if owner.has(new, action) and self.chance(0.2)]
        params = '' if agent == INIT_SCRIPT else self.some((0.6, 'fixed=0'), (0.6, 'soft=0'))
        meta = self.failure_meta(1) + ' allow-migrate=true' * migrates
        return config.primitive(new.id, *new.monitors, *ops, params=params, meta=meta, agent=agent)

    def resource(self) -> None:
        kind, number = self.random.choices(list(KINDS), list(KINDS.values()))[0], len(self.resources) + 1
        new = Resource('', kind)
        if 'group' in kind:
            members = [self.primitive(new) for _ in range(2 + (kind == 'group' and self.chance(0.3)))]
            new.id = f'g{number}'
            new.xml = config.group(new.id, *members, meta=self.failure_meta(0.4))
        else:
            new.xml = self.primitive(new)
            new.id = new.members[0].id
        if new.is_clone:
            new.id, new.notifies = f'c{number}', new.members[0].agent != INIT_SCRIPT and self.chance(0.4)
            meta = self.some((new.notifies, 'notify=true'), (new.is_promotable, 'promotable=true'), (0.4, 'interleave=true'),
                             (0.15, 'ordered=true'), (0.1 * new.is_promotable, 'promoted-max=2'),
                             (0.08 * (kind != 'unique'), 'clone-max=1'),
                             (kind == 'unique', f'globally-unique=true clone-max={self.pick(2, 3)} clone-node-max={self.pick(1, 2)}'))
            new.xml = config.clone(new.id, new.xml, f'{meta} {self.failure_meta(0.4)}')
        self.resources.append(new)

    def constrain(self, then: Resource, earlier: Sequence[Resource]) -> None:
        if self.chance(0.4):
            self.constraints.append((config.prefer(then.id, self.pick(*NODES), self.pick(50, 100, 'INFINITY')), {then.id}))
        if self.chance(0.25):
            expression = f'<expression id="{then.id}-link" attribute="link" operation="eq" value="0"/>'
            self.constraints.append((config.where(then.id, self.pick('-INFINITY', -200), expression), {then.id}))
        for first in earlier:
            on_promoted = first.is_promotable and self.chance(0.7)
            if self.chance(0.4):
                more = self.some((on_promoted, 'first-action=promote then-action=start'), (0.2, 'kind=Optional'),
                                 (0.1, 'symmetrical=false'))
                self.constraints.append((config.order(first.id, then.id, more), {first.id, then.id}))
            if self.chance(0.35) and (first.is_clone or not then.is_clone):
                more = f'score={self.pick("INFINITY", "INFINITY", "INFINITY", 120, "-INFINITY")}' + ' with-rsc-role=Promoted' * on_promoted
                self.constraints.append((config.colocation(then.id, first.id, more), {first.id, then.id}))

    def configuration(self) -> list[str]:
        for _ in range(self.random.choice((1, 2, 2, 3))):
            if len(self.primitives) < 4:
                self.resource()
                self.constrain(self.resources[-1], self.resources[:-1])
        promotable = [member.id for resource in self.resources if resource.is_promotable for member in resource.members]
        scores = [' '.join(f'master-{id_}={score}' for id_ in promotable) for score in self.random.sample((10, 20), 2)]
        nodes = [f'<node id="{number}" uname="n{number}">{config.nvset("instance_attributes", f"nodes-{number}", text)}</node>'
                 for number, text in enumerate(scores, 1) if text]
        properties = self.some((0.3, 'start-failure-is-fatal=false'), (0.05, 'stop-orphan-resources=false'),
                               (0.05, 'stop-orphan-actions=false'), (0.05, 'batch-limit=1'))
        sections = {
            'crm_config': config.nvset('cluster_property_set', 'scene', properties),
            'nodes': ''.join(nodes),
            'resources': ''.join(resource.xml for resource in self.resources),
            'constraints': ''.join(xml for xml, _ in self.constraints),
            'rsc_defaults': config.nvset('meta_attributes', 'rsc-options', self.failure_meta(0.3)),
            'op_defaults': config.nvset('meta_attributes', 'op-options', 'timeout=3s' * self.has_short_timeouts),
        }
        return [f'<{name}>{xml}</{name}>' for name, xml in sections.items() if xml]

    # ---- agents -----------------------------------------------------------------------------------------------------

    def service(self, resource: Resource, member: Primitive) -> str:
        """The name under which an agent knows the resource."""
        return 'script' if member.agent == INIT_SCRIPT else member.id + f':{self.pick(0, 1)}' * (resource.kind == 'unique')

    def call(self, resource: Resource, actions: Sequence[str]) -> list[str]:
        """The host, resource and action of one call, or nothing if the resource gets none of these."""
        possible = [(member, action) for member in resource.members for action in actions if resource.has(member, action)]
        if not possible:
            return []
        member, action = self.random.choice(possible)
        is_anywhere = resource.is_clone and resource.kind != 'unique' and action not in ('promote', 'demote')
        is_anywhere |= action == 'probe' or '-' in action
        return [self.pick(*NODES) if is_anywhere else 'any', self.service(resource, member), action]

    def misbehaviour(self) -> str:
        if self.has_short_timeouts and self.chance(0.6):
            return 'sleep 100'
        return 'kill -KILL $$' if self.chance(0.05) else f'finish {self.pick(*STATUSES)}'

    def behaviour(self, resource: Resource, actions: Sequence[str], probability: float = 0.45) -> Step:
        call = self.call(resource, actions)
        if not call or not self.chance(probability):
            return []
        if call[2] == 'monitor':
            # Only the first monitor after a start: one that is running already would race with the command.
            return [['hook', *call[:2], 'start', f'echo \'{self.misbehaviour()}\' >"$shared/hooks/$host.$name.monitor.once"']]
        if self.chance(0.8):
            return [['hook', *call, self.misbehaviour()]]
        if resource.is_promotable and self.chance(0.7):
            return [['hook', *call, f'publish master-{call[1]} {self.pick("-INFINITY", 0, 5, 100)}']]
        return [['hook', *call, f'publish {self.pick("link", "link", "mood")} {self.pick(0, 0, 1)}']]

    # ---- steps ------------------------------------------------------------------------------------------------------

    def part(self, resource: Resource) -> str:
        """The resource, or one of its members."""
        return resource.id if self.chance(0.6) else self.random.choice(resource.members).id

    def set_meta(self, id_: str, text: str) -> Act:
        tag = {'r': 'primitive', 'g': 'group', 'c': 'clone'}[id_[0]]
        return modify(f'<{tag} id="{id_}">{config.own(id_, "", text)}</{tag}>')

    def fail(self, resource: Resource) -> Step:
        member = self.random.choice(resource.members)
        name = self.service(resource, member)
        if member.agent == INIT_SCRIPT:
            return [['hook', self.pick(*NODES), name, 'status', f'finish {self.pick(1, 2, 3, 4)}']]
        recovery = self.behaviour(resource, (*STOPPING, *STARTING), 0.3)
        # Two monitors would race to find a lasting failure.
        if 'OCF_CHECK_LEVEL' in ''.join(member.monitors) or self.chance(0.6 if self.has_short_timeouts else 0.1):
            return [['hook', self.pick(*NODES), name, 'monitor', self.misbehaviour()]]
        hosts = ('promoted', 'promoted', *NODES) if resource.is_promotable else NODES if resource.kind == 'clone' else ()
        host = self.pick(*hosts) if hosts else 'active'
        return [*recovery, ['damage', host, name, self.pick(0, *STATUSES)]]

    def start_by_hand(self, resource: Resource) -> Step:
        member = self.random.choice(resource.members)
        status = self.pick(0, 8) if resource.is_promotable else '0'
        return [*(['damage', node, self.service(resource, member), status] for node in NODES), ['settle', '1.1'],
                run(f'crm_resource --refresh -r {resource.id}')]

    def stop(self, resource: Resource) -> Step:
        id_ = self.part(resource)
        role = self.pick('Stopped', 'Unpromoted') if resource.is_promotable else 'Stopped'
        self.undo.append((resource, [*self.behaviour(resource, STARTING), self.set_meta(id_, 'target-role=Started')]))
        return [*self.behaviour(resource, STOPPING), self.set_meta(id_, f'target-role={role}')]

    def move(self, resource: Resource) -> Step:
        self.undo.append((resource, [*self.behaviour(resource, MOVING), run(f'crm_resource --clear -r {resource.id}')]))
        promoted = resource.is_promotable and self.chance(0.6)
        verb = self.pick('--move', '--ban') if promoted or not resource.is_clone else '--ban'
        command = f'crm_resource {verb} -r {resource.id} -N {self.pick(*NODES)}' + ' --promoted' * promoted
        return [*self.behaviour(resource, PROMOTING if promoted else MOVING), run(command)]

    def standby(self, resource: Resource) -> Step:
        command = f'crm_attribute -N {self.pick(*NODES)} -n standby -l {self.pick("forever", "reboot")} -v'
        self.undo.append((resource, [*self.behaviour(resource, MOVING), run(f'{command} off')]))
        return [*self.behaviour(resource, MOVING), run(f'{command} on')]

    def maintenance(self, resource: Resource) -> Step:
        id_, node = self.part(resource), self.pick(*NODES)
        switches: list[Callable[[bool], Act]] = [
            lambda on: self.set_meta(id_, f'is-managed={str(not on).lower()}'),
            lambda on: self.set_meta(id_, f'maintenance={str(on).lower()}'),
            lambda on: run(f'crm_attribute -N {node} -n maintenance -v {str(on).lower()}'),
            lambda on: run(f'crm_attribute -s scene -n maintenance-mode -v {str(on).lower()}'),
        ]
        switch = self.random.choice(switches)
        self.undo.append((resource, [switch(False)]))
        return [switch(True)]

    def clean_up(self, resource: Resource) -> Step:
        id_ = resource.id if resource.is_clone else self.part(resource)
        which = self.some((0.75, f'-r {id_}' + ' --force' * (id_ != resource.id)), (0.3, f'-N {self.pick(*NODES)}'))
        if self.chance(0.5):
            return [*self.behaviour(resource, ('probe',), 0.25), run(f'crm_resource --refresh {which}'.strip())]
        # Without a resource, Pacemaker clears the counts of all operations.
        operation = self.some((0.2 * ('-r' in which), self.pick('-n start', '-n monitor -I 1s')))
        return [run(f'crm_resource --cleanup {which} {operation}'.strip())]

    def change_parameter(self, resource: Resource) -> Step:
        member = self.random.choice(resource.members)
        params = ' '.join(f'{name}={self.pick(1, 2, 3)}' for name in self.pick('soft', 'soft', 'fixed', 'fixed soft', 'other').split())
        change = modify(f'<primitive id="{member.id}">{config.own(member.id, params, "")}</primitive>')
        return [*self.behaviour(resource, (*STOPPING, *STARTING), 0.25), change]

    def change_monitor(self, resource: Resource) -> Step:
        member = self.random.choice(resource.members)
        if not member.monitors:
            return []
        id_ = f'{member.id}-monitor-{config.pairs(self.pick(*member.monitors).partition(" ")[2])["interval"]}'
        if self.chance(0.25):
            self.undo.append((resource, [modify(f'<op id="{id_}" enabled="true"/>')]))
            return [modify(f'<op id="{id_}" enabled="false"/>')]
        change = self.pick(f'interval="{self.random.randrange(700, 840)}ms"', 'timeout="4s"', f'on-fail="{self.pick(*ON_FAIL)}"')
        return [modify(f'<op id="{id_}" {change}/>')]

    def change_agent(self, resource: Resource) -> Step:
        member = self.random.choice(resource.members)
        if member.agent == INIT_SCRIPT:
            return []
        member.agent = LEGACY if member.agent == RECORDER else RECORDER
        return [modify(f'<primitive id="{member.id}" type="{member.agent.rpartition(":")[2]}"/>')]

    def change_attribute(self, resource: Resource) -> Step:
        node = self.pick(*NODES)
        if resource.is_promotable:
            command = f'attrd_updater -N {node} -n master-{self.random.choice(resource.members).id}'
            return [*self.behaviour(resource, PROMOTING), run(f'{command} -U {self.pick("-INFINITY", -1, 0, 5, 100, 100, "INFINITY")}')]
        if not any('"link"' in xml for xml, _ in self.constraints):
            return []
        self.undo.append((resource, [run(f'attrd_updater -N {node} -n link {self.pick("-D", "-U 1")}')]))
        return [*self.behaviour(resource, MOVING), run(f'attrd_updater -N {node} -n link -U 0')]

    def restart(self, resource: Resource) -> Step:
        node = f' -N {self.pick(*NODES)}' * (resource.is_clone and self.chance(0.5))
        id_ = resource.id if resource.kind == 'unique' else self.part(resource)
        return [['disarm'], run(f'crm_resource --restart -r {id_}{node} --timeout 10s')]

    def delete(self, resource: Resource) -> Step:
        paths = [f'//resources/*[@id="{resource.id}"]', f'//constraints/*[@*="{resource.id}"]']
        resource.is_deleted = True
        self.undo = [entry for entry in self.undo if entry[0] is not resource]
        self.undo.append((resource, [run(f'cibadmin --create --scope resources -X {shlex.quote(resource.xml)}')]))
        return [*self.behaviour(resource, STOPPING, 0.25), run(f"cibadmin --delete-all --force --xpath '{'|'.join(paths)}'")]

    def expire(self, resource: Resource) -> Step:
        """Every failure so far expires. A timeout that stayed short would race with later recoveries."""
        return [['disarm'], ['settle', '2.1'], self.set_meta(resource.id, 'failure-timeout=1s'), ['settle', '1.1'],
                self.set_meta(resource.id, 'failure-timeout=1h')]

    def interrupt(self, resource: Resource) -> Step:
        """A second command arrives while an operation for the first one runs."""
        call = self.call(resource, [action for action in MOVING if action != 'monitor'])
        if self.has_short_timeouts:
            return []
        first = self.random.choice((self.stop, self.move, self.standby, self.change_parameter))(resource)[-1]
        if self.undo and self.undo[-1][0] is resource and self.chance(0.5):
            second = self.undo.pop()[1][-1]
        else:
            second = self.random.choice((self.stop, self.standby, self.maintenance, self.change_parameter))(resource)[-1]
        return [['disarm'], ['hold', *call], first, ['lull'], second, ['lull'], ['release']]

    def step(self, has_failed: bool) -> Step:
        present = [resource for resource in self.resources if not resource.is_deleted]
        if self.undo and (not present or self.chance(0.4)):
            resource, step = self.undo.pop(self.random.randrange(len(self.undo)) if present else -1)
            resource.is_deleted &= not any('--create' in act[-1] for act in step)
            return step
        weights = {self.fail: 10, self.start_by_hand: 1.5, self.stop: 2, self.move: 4, self.standby: 2, self.maintenance: 3,
                   self.clean_up: 8 if has_failed else 2, self.change_parameter: 4, self.change_monitor: 2, self.change_agent: 0.7,
                   self.change_attribute: 4, self.restart: 1, self.delete: 1.2, self.expire: 2.5 * has_failed, self.interrupt: 3}
        return self.random.choices(list(weights), list(weights.values()))[0](self.random.choice(present))

    def steps(self) -> list[Step]:
        steps = [[*self.behaviour(self.random.choice(self.resources), ('probe', *STARTING), 0.25), ['configure']]]
        count = self.random.randint(4, 7)
        while len(steps) < count:
            if step := self.step(any(act[0] in ('hook', 'damage') for step in steps for act in step)):
                steps.append(step)
        return steps


def generate(seed: int) -> Scene:
    generator = Generator(seed)
    return Scene(f'seed-{seed}', generator.configuration(), generator.steps())
