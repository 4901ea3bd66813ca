#!/usr/bin/env python3
"""Measures a cluster of three members with many remote nodes, on crm and on Pacemaker. Needs root.

Every node is a lab host with a real daemon and the same pre-shared key. Each service prefers one remote node and may
also run on the next. Connections have the monitor that Pacemaker's manual recommends; all else is default. The exit
status is 0 if crm meets all goals."""
import argparse
import importlib
import os
import shutil
import statistics
import subprocess
import sys
import threading
import time
import xml.etree.ElementTree as ET
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from environment import REPOSITORY, executable

MEMBERS = ['n1', 'n2', 'n3']
# The lab's network is a /24 that begins with .11 and has its client at .250.
MAX_NODES = 236
POLL = 0.01


class Failed(Exception):
    """The cluster did not reach a state in time."""


@dataclass
class Result:
    nodes: int
    online_s: float
    started_s: float
    pss_mib: float
    failover_s: float
    reconnect_s: float
    restarts: int

    def __str__(self) -> str:
        return (f'{self.nodes} remote nodes online after {self.online_s:.1f} s, all services after {self.started_s:.1f} s; '
                f'{self.pss_mib:.2f} MiB PSS per daemon; failover of a remote host {self.failover_s:.1f} s; '
                f'after the loss of a member reconnected in {self.reconnect_s:.1f} s, {self.restarts} services restarted')


class Members:
    """The lab without its remote hosts."""

    def __init__(self, lab: Any) -> None:
        self.lab = lab

    def nodes(self, up_only: bool = False) -> list[str]:
        return [node for node in self.lab.nodes(up_only) if node in MEMBERS]

    def __getattr__(self, name: str) -> Any:
        return getattr(self.lab, name)


class Run:
    """One measurement. Without `crm` it is that of Pacemaker."""

    def __init__(self, crm: Path | None, nodes: int, options: argparse.Namespace) -> None:
        self.crm, self.options = crm, options
        self.referee: Any = importlib.import_module('stage')
        self.scenes: Any = importlib.import_module('scenes')
        self.lab: Any = importlib.import_module('lab').Lab(f'remote-bench-{os.getpid()}')
        self.shared = Path(self.lab.dir, 'shared')
        self.remotes = [f'n{len(MEMBERS) + 1 + index}' for index in range(nodes)]
        self.services = [f's{index}' for index in range(options.resources * nodes // options.nodes)]
        self.members = list(MEMBERS)
        self.calls: list[list[str]] = []
        self.journal_offset = 0
        self.done = threading.Event()
        self.power = threading.Lock()

    def measure(self) -> Result:
        switch = threading.Thread(target=self.serve_switch)
        try:
            self.build()
            switch.start()
            return self.play()
        finally:
            self.done.set()
            if switch.is_alive():
                switch.join()
            for node in MEMBERS if self.options.keep else []:
                target = self.options.keep / f'{"crm" if self.crm else "pacemaker"}-{len(self.remotes)}' / node
                shutil.copytree(self.lab.disk(node, 'log'), target, dirs_exist_ok=True)
            self.lab.down()

    def build(self) -> None:
        progress(f'building {len(MEMBERS) + len(self.remotes)} hosts')
        self.lab.up(len(MEMBERS) + len(self.remotes), token=self.options.token)
        (self.shared / 'off').mkdir(parents=True)
        (self.shared / 'journal').touch()
        self.stack = importlib.import_module('stacks').STACKS['crm' if self.crm else 'peers'](Members(self.lab))
        self.stack.prepare()
        key, daemon = os.urandom(256), self.crm or self.referee.debians_remoted()
        for node in self.lab.nodes():
            self.store(node, 'etc-pacemaker/authkey', key)
            self.lab.exec(node, 'sh', '-c', self.referee.INSTALL, 'sh', str(self.referee.HERE / 'agents'), str(self.shared),
                          str(daemon), str(self.crm or ''))
        for node in self.remotes:
            self.lab.spawn(node, 'pacemaker-remoted', env={'PCMK_logfile': '/var/log/remoted.log', 'PCMK_logfacility': 'none'})
            # pacemaker-remoted computes a prime for seconds before it listens.
            self.until(f'the daemon of {node} listens', lambda node=node: self.listens(node))  # type: ignore[misc]
        for node in MEMBERS:
            if not self.crm:
                self.store(node, 'var-lib-pacemaker/cib/cib.xml', self.referee.FIRST_CIB.encode())
            self.stack.start(node)
        self.until('the cluster forms', self.is_idle, 0.5)

    def play(self) -> Result:
        progress(f'configuring {len(self.remotes)} remote nodes and {len(self.services)} services')
        configuration = self.configuration()
        began = time.monotonic()
        self.admin('cibadmin', '--replace', '--scope', 'configuration', '--xml-pipe', text=configuration)
        self.until('all remote nodes are online', lambda: self.online() == len(self.remotes), 0.5)
        online = time.monotonic() - began
        self.until('all services run', lambda: len(self.started(0)) == len(self.services))
        started = time.monotonic() - began
        self.until('the cluster is idle', self.is_idle, 1)
        pss = statistics.mean(self.lab.mem(node)['pacemaker-remot'][1] for node in self.remotes) / 1024

        progress('crashing a remote host')
        victim, mark = self.remotes[0], len(self.journal())
        lost = {service for service, node in self.started(0).items() if node == victim}
        began = self.crash(victim)
        self.until('its services run elsewhere', lambda: lost <= set(self.started(mark)))
        failover = time.monotonic() - began
        # Its connection would be tried on each member in turn for minutes.
        self.admin('crm_resource', '--resource', victim, '--meta', '--set-parameter', 'target-role', '--parameter-value', 'Stopped')
        self.until('the cluster is idle', self.is_idle, 1)

        progress('crashing the member with the most connections')
        [(holder, _)] = Counter(self.holders().values()).most_common(1)
        self.members.remove(holder)
        mark, began = len(self.journal()), self.crash(holder)
        self.until('all connections have moved',
                   lambda: sum(node != holder for node in self.holders().values()) == len(self.remotes) - 1, 0.5)
        reconnect = time.monotonic() - began
        self.until('the cluster is idle', self.is_idle, 1)
        disturbed = {call[1] for call in self.journal()[mark:] if call[2] in ('start', 'stop')}
        fenced = {call[1] for call in self.journal() if call[0] == 'switch'} - {victim, holder}
        if fenced:
            raise Failed(f'{len(fenced)} healthy nodes were fenced')
        return Result(len(self.remotes), online, started, pss, failover, reconnect, len(disturbed))

    def configuration(self) -> str:
        s = self.scenes
        current = ET.fromstring(self.admin('cibadmin', '--query', '--scope', 'nodes'))
        resources = [s.primitive(node, 'pacemaker:remote', s.op(node, 'monitor', 30, 30) + s.op(node, 'start', 60),
                                 {'server': self.lab.ip(node)}) for node in self.remotes]
        constraints = []
        discovery = 'always' if self.options.probe_everywhere else 'exclusive'
        for index, service in enumerate(self.services):
            resources.append(s.primitive(service, 'referee:Recorder', s.op(service, 'monitor', 60, 30)))
            for offset, score in (0, 100), (1, 50):
                node = self.remotes[(index + offset) % len(self.remotes)]
                constraints.append(f'<rsc_location id="{service}-{node}" rsc="{service}" node="{node}" score="{score}" '
                                   f'resource-discovery="{discovery}"/>')
        hosts = s.pairs('instance_attributes', 'switch', {'pcmk_host_list': ' '.join(self.lab.nodes())})
        properties = {'stonith-enabled': 'true', 'stonith-action': 'off', 'cluster-ipc-limit': '10000'}
        return f'''<configuration><crm_config>{s.pairs("cluster_property_set", "options", properties)}</crm_config>
            {ET.tostring(current, "unicode")}
            <resources><primitive id="switch" class="stonith" type="fence_referee">{hosts}</primitive>{"".join(resources)}</resources>
            <constraints>{"".join(constraints)}</constraints>
            <rsc_defaults>{s.pairs("meta_attributes", "defaults", {"resource-stickiness": "1000"})}</rsc_defaults></configuration>'''

    def store(self, node: str, name: str, content: bytes) -> None:
        path = Path(self.lab.disk(node, name))
        path.write_bytes(content)
        path.chmod(0o640)
        if not self.crm:
            shutil.chown(path, 'hacluster', 'haclient')

    def serve_switch(self) -> None:
        while not self.done.wait(POLL):
            for request in (self.shared / 'off').iterdir():
                self.crash(request.name)
                with (self.shared / 'journal').open('a') as journal:
                    journal.write(f'switch {request.name} off done\n')
                request.unlink()

    def crash(self, node: str) -> float:
        with self.power:
            if self.lab.alive(self.lab.hosts[node]):
                self.lab.kill(node)
        return time.monotonic()

    def admin(self, *command: str, text: str | None = None) -> str:
        return str(self.lab.exec(self.members[0], *command, input=text, timeout=self.options.patience).stdout)

    def xml(self, *command: str) -> ET.Element:
        try:
            return ET.fromstring(self.admin(*command))
        except (ET.ParseError, subprocess.CalledProcessError):
            return ET.Element('nothing')

    def online(self) -> int:
        states = self.xml('cibadmin', '--query', '--no-children', '--xpath', '//node_state[@remote_node="true"]')
        return sum(state.get('in_ccm') == 'true' for state in states.iter('node_state'))

    def holders(self) -> dict[str, str]:
        """The member that holds each working connection."""
        resources = self.xml('crm_mon', '-1', '--output-as=xml').iterfind('resources/resource[@failed="false"][@role="Started"]')
        return {resource.attrib['id']: node.attrib['name'] for resource in resources if resource.get('id') in self.remotes
                for node in resource.iterfind('node')}

    def is_idle(self) -> bool:
        coordinator = self.xml('crm_mon', '-1', '--output-as=xml').find('.//current_dc[@with_quorum="true"]')
        members = self.lab.exec(self.members[0], 'crm_node', '--partition', check=False).stdout.split()
        if coordinator is None or sorted(members) != self.members:
            return False
        return 'S_IDLE' in self.lab.exec(self.members[0], 'crmadmin', '-S', coordinator.get('name', ''), check=False).stdout

    def listens(self, node: str) -> bool:
        tables = (Path(f'/proc/{self.lab.pid(node)}/net', name) for name in ('tcp', 'tcp6'))
        return any(f':{3121:04X} ' in table.read_text() for table in tables if table.exists())

    def journal(self) -> list[list[str]]:
        """What agents and the switch have done: host, resource, action and result."""
        with (self.shared / 'journal').open('rb') as journal:
            journal.seek(self.journal_offset)
            new = journal.read()
        new = new[:new.rfind(b'\n') + 1]
        self.journal_offset += len(new)
        self.calls += [line.split() for line in new.decode().splitlines() if ' monitor ' not in line and ' probe ' not in line]
        return self.calls

    def started(self, since: int) -> dict[str, str]:
        return {call[1]: call[0] for call in self.journal()[since:] if call[2:] == ['start', '0']}

    def until(self, what: str, is_so: Callable[[], bool], pause: float = POLL) -> None:
        end = time.monotonic() + self.options.patience
        while not is_so():
            if time.monotonic() > end:
                raise Failed(f'not within {self.options.patience:.0f} s: {what}')
            time.sleep(pause)


def progress(text: str) -> None:
    print(f'  {text}', file=sys.stderr, flush=True)


def attempt(crm: Path | None, nodes: int, options: argparse.Namespace) -> Result | None:
    name = 'crm' if crm else 'Pacemaker'
    try:
        result = Run(crm, nodes, options).measure()
    except (Failed, RuntimeError, subprocess.SubprocessError) as error:
        print(f'{name} fails with {nodes} remote nodes: {error}', flush=True)
        return None
    print(f'{name}: {result}', flush=True)
    return result


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--nodes', type=int, default=200, help='remote nodes (%(default)s)')
    parser.add_argument('--resources', type=int, default=1000, help='services (%(default)s)')
    parser.add_argument('--pacemaker', type=int, metavar='NODES',
                        help='remote nodes to try Pacemaker with, halved until it succeeds (as --nodes); 0 skips it')
    parser.add_argument('--probe-everywhere', action='store_true', help='probe every service on every node')
    parser.add_argument('--token', type=int, metavar='MS', help="the ring's token timeout (each product's default)")
    parser.add_argument('--patience', type=float, default=420, metavar='SECONDS', help='limit of each wait (%(default)s)')
    parser.add_argument('--keep', type=Path, metavar='DIR', help="keep the members' logs there")
    options = parser.parse_args()
    if not 2 <= options.nodes <= MAX_NODES or options.resources < options.nodes or (options.pacemaker or 0) > MAX_NODES:
        parser.error(f'there must be 2 to {MAX_NODES} nodes, and at least as many resources')
    return options


def main() -> int:
    options, crm = parse_options(), executable()
    sys.dont_write_bytecode = True
    sys.path.insert(0, str(REPOSITORY / 'tests/conformance/remote'))
    os.environ['CRM_BIN'] = str(crm)
    ours, theirs = attempt(crm, options.nodes, options), None
    nodes = options.nodes if options.pacemaker is None else options.pacemaker
    while nodes >= 2 and not theirs:
        theirs, nodes = attempt(None, nodes, options), nodes // 2
    if not ours:
        return 1
    goals = [('all online within 30 s', ours.online_s <= 30), ('at most 3 MiB PSS', ours.pss_mib <= 3),
             ('the loss of a member restarts no service', ours.restarts == 0)]
    if theirs:
        factor = theirs.failover_s / ours.failover_s
        goals.append((f'failover at least 10 times sooner than under Pacemaker ({factor:.1f})', factor >= 10))
    for goal, is_met in goals:
        print(f'{"met   " if is_met else "MISSED"} {goal}')
    return 0 if all(is_met for _, is_met in goals) else 1


if __name__ == '__main__':
    sys.exit(main())
