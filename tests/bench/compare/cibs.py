"""Generates large CIBs for timing the scheduler. All resources run where they belong, so there is nothing to do."""
import random
from collections.abc import Iterable
from pathlib import Path
from xml.etree.ElementTree import Element, ElementTree, SubElement, indent

DUMMY = {'class': 'ocf', 'provider': 'pacemaker', 'type': 'Dummy'}
REMOTE = {'class': 'ocf', 'provider': 'pacemaker', 'type': 'remote'}
FENCE = {'class': 'stonith', 'type': 'fence_xvm'}
# Digests of an operation without parameters, and of a recurring one with a timeout of 20 s.
DIGESTS = 'f2317cad3d54cec5d7d7aa7d0bf35cf8', '4811cef7f7f94e3a35a70be7916cb2fd'


def add(parent: Element, tag: str, **attributes: object) -> Element:
    return SubElement(parent, tag, {name.replace('_', '-'): str(value) for name, value in attributes.items()})


class Cib:
    """A document under construction, with fencing and a stickiness of 1."""

    def __init__(self, members: int) -> None:
        self.root = Element('cib', {
            'crm_feature_set': '3.16.1', 'validate-with': 'pacemaker-3.9', 'epoch': '1', 'num_updates': '0',
            'admin_epoch': '0', 'have-quorum': '1', 'dc-uuid': '1', 'execution-date': '1700000000'})
        configuration = add(self.root, 'configuration')
        options = add(add(configuration, 'crm_config'), 'cluster_property_set', id='cib-bootstrap-options')
        add(options, 'nvpair', id='o1', name='stonith-enabled', value='true')
        add(options, 'nvpair', id='o2', name='symmetric-cluster', value='true')
        nodes = add(configuration, 'nodes')
        self.resources = add(configuration, 'resources')
        self.constraints = add(configuration, 'constraints')
        defaults = add(add(configuration, 'rsc_defaults'), 'meta_attributes', id='rd')
        add(defaults, 'nvpair', id='rd-s', name='resource-stickiness', value=1)
        self.status = add(self.root, 'status')
        self.histories: dict[str, Element] = {}
        self.members = [f'node{number}' for number in range(1, members + 1)]
        for number, name in enumerate(self.members, 1):
            add(nodes, 'node', id=number, uname=name)
            self.node_state(str(number), name, {'crmd': 'online', 'join': 'member', 'expected': 'member'})
        self.primitive(self.resources, 'fencing', self.members[:1], self.members, FENCE)

    def node_state(self, node_id: str, name: str, attributes: dict[str, str]) -> None:
        state = SubElement(self.status, 'node_state', {'id': node_id, 'uname': name, 'in_ccm': 'true'} | attributes)
        self.histories[name] = add(add(state, 'lrm', id=node_id), 'lrm_resources')

    def primitive(self, parent: Element, name: str, active: list[str], probed: Iterable[str],
                  agent: dict[str, str] = DUMMY) -> None:
        operations = add(SubElement(parent, 'primitive', {'id': name} | agent), 'operations')
        for operation, interval in ('monitor', '10s'), ('start', '0s'), ('stop', '0s'):
            add(operations, 'op', id=f'{name}-{operation}', name=operation, interval=interval, timeout='20s')
        for node in probed:
            history = SubElement(self.histories[node], 'lrm_resource', {'id': name} | agent)
            entries = [('start', 0, 2, 0), ('monitor', 10000, 3, 0)] if node in active else [('monitor', 0, 1, 7)]
            for operation, milliseconds, call, result in entries:
                key = f'{name}_{operation}_{milliseconds}'
                transition = f'{call}:-1:{result}:xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx'
                SubElement(history, 'lrm_rsc_op', {
                    'id': key if milliseconds else f'{name}_last_0', 'operation_key': key, 'operation': operation,
                    'crm-debug-origin': 'gen', 'crm_feature_set': '3.16.1', 'transition-key': transition,
                    'transition-magic': f'0:{result};{transition}', 'exit-reason': '', 'on_node': node,
                    'call-id': str(call), 'rc-code': str(result), 'op-status': '0', 'interval': str(milliseconds),
                    'last-rc-change': '1699990000', 'exec-time': '0', 'queue-time': '0',
                    'op-digest': DIGESTS[bool(milliseconds)]})

    def location(self, resource: str, node: str, score: int, **more: str) -> None:
        add(self.constraints, 'rsc_location', id=f'{resource}-on-{node}', rsc=resource, score=score, node=node, **more)

    def write(self, path: Path) -> None:
        indent(self.root)
        ElementTree(self.root).write(path, encoding='unicode')


def symmetric(nodes: int, resources: int) -> Cib:
    """Every resource is probed on every node. 60% are in groups of four, of which every second one is colocated with
    and ordered after the one before; 20% are cloned on all nodes; 20% stand alone, with two location constraints."""
    cib, chance = Cib(nodes), random.Random(1)
    grouped, cloned = resources * 3 // 5, resources // 5
    home = ''
    for number, first in enumerate(range(0, grouped, 4)):
        name, previous = f'grp{number}', f'grp{number - 1}'
        if number % 2:
            add(cib.constraints, 'rsc_colocation', id=f'col{number}', rsc=name, with_rsc=previous, score='INFINITY')
            add(cib.constraints, 'rsc_order', id=f'ord{number}', first=previous, then=name, kind='Mandatory')
        else:
            home = chance.choice(cib.members)
            cib.location(name, home, 50)
        group = add(cib.resources, 'group', id=name)
        for member in range(first, min(first + 4, grouped)):
            cib.primitive(group, f'g{member}', [home], cib.members)
    for number in range(cloned):
        clone = add(cib.resources, 'clone', id=f'cl{number}')
        add(add(clone, 'meta_attributes', id=f'cl{number}-m'), 'nvpair', id=f'cl{number}-i', name='interleave',
            value='true')
        cib.primitive(clone, f'cr{number}', cib.members, cib.members)
    for number in range(resources - grouped - cloned):
        chosen = chance.sample(cib.members, min(2, nodes))
        cib.primitive(cib.resources, f's{number}', chosen[:1], cib.members)
        for node, score in zip(chosen, (100, -100), strict=False):
            cib.location(f's{number}', node, score)
    return cib


def scaled_out(members: int, remotes: int, resources: int) -> Cib:
    """Each resource is allowed and probed on three remote nodes, by `resource-discovery=exclusive`. Half of the
    resources are in groups of two."""
    cib = Cib(members)
    names = [f'remote{number}' for number in range(1, remotes + 1)]
    for number, name in enumerate(names):
        cib.node_state(name, name, {'remote_node': 'true'})
        cib.primitive(cib.resources, name, [cib.members[number % members]], cib.members, REMOTE)
    for name in ['fencing', *names]:
        for node in cib.members:
            cib.location(name, node, 0, resource_discovery='exclusive')
    number = 0
    while number < resources:
        allowed = list(dict.fromkeys(names[(number + step) % remotes] for step in range(3)))
        size = min(2 if number % 4 == 0 else 1, resources - number)
        name = f'grp{number}' if size > 1 else f'r{number}'
        parent = add(cib.resources, 'group', id=name) if size > 1 else cib.resources
        for member in range(number, number + size):
            cib.primitive(parent, f'r{member}', allowed[:1], allowed)
        for node, score in zip(allowed, (100, 50, 10), strict=False):
            cib.location(name, node, score, resource_discovery='exclusive')
        number += size
    return cib
