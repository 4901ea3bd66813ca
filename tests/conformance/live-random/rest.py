"""Watches a cluster through its files and /proc. Polling with crm_mon or crmadmin would cost more than the scenes do."""
import contextlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

from stage import Call

AGENTS = ('Recorder', 'Legacy', 'script')


class Tail:
    """The lines that were appended to a file since the last look."""

    def __init__(self, path: Path) -> None:
        self.path, self.offset = path, 0

    def read(self) -> str:
        with self.path.open('rb') as file:
            file.seek(self.offset)
            new = file.read().rpartition(b'\n')
        self.offset += len(new[0]) + len(new[1])
        return new[0].decode(errors='replace')


class ControllerLog:
    """The state of one of Pacemaker's controllers, from its log."""

    def __init__(self, path: Path) -> None:
        self.tail, self.state, self.changes = Tail(path), '', 0

    def follow(self) -> None:
        for state in re.findall(r'State transition \w+ -> (\w+)', self.tail.read()):
            self.state, self.changes = state, self.changes + 1


def is_recurring(call: Call) -> bool:
    """An init script cannot tell a probe from a monitor."""
    return call.action.startswith('monitor') or call.action == 'status'


class Journal:
    """The agents' calls in one scene. `events` counts all but the monitors that repeat their last result."""

    def __init__(self, shared: Path) -> None:
        self.shared, self.tail = shared, Tail(shared / 'journal')
        self.calls: dict[str, Call] = {}
        self.results: dict[tuple[str, str, str], str] = {}
        self.events = 0

    def follow(self) -> None:
        for line in self.tail.read().splitlines():
            id_, at, kind, *words = line.split(' ')
            if kind == 'begin':
                self.calls[id_] = Call(self.shared / 'env' / id_, float(at), words[0], words[1], words[2])
                self.events += not is_recurring(self.calls[id_])
            elif kind == 'end' and (call := self.calls.get(id_)):
                call.result = words[0]
                monitor = call.host, call.resource, call.action + call.env.get('OCF_RESKEY_CRM_meta_interval', '')
                self.events += is_recurring(call) and self.results.get(monitor) != call.result
                self.results[monitor] = call.result

    def clear(self) -> None:
        self.follow()
        self.calls, self.results, self.events = {}, {}, 0
        for file in (self.shared / 'env').iterdir():
            file.unlink()


def stat(path: str) -> tuple[str, list[str]]:
    """The name of a process or thread, and the fields of /proc/PID/stat from its state on."""
    file = os.open(f'{path}/stat', os.O_RDONLY)
    try:
        head, _, fields = os.read(file, 1024).decode(errors='replace').rpartition(') ')
    finally:
        os.close(file)
    return head.partition('(')[2], fields.split(' ', 18)


def processes(hosts: list[int]) -> Iterator[str]:
    """`hosts` has the ID of each host's first process."""
    for host in hosts:
        proc = f'/proc/{host}/root/proc'
        yield from (f'{proc}/{pid}' for pid in os.listdir(proc) if pid.isdigit())


def is_asleep(hosts: list[int], with_agents: bool = False) -> bool:
    """Whether no thread has work to do, and no agent runs unless `with_agents`. Unlike a silence, this holds at any load."""
    try:
        for process in processes(hosts):
            name, fields = stat(process)
            if fields[0] != 'S' or (name in AGENTS and not with_agents):
                return False
            if fields[17] != '1' and any(stat(f'{process}/task/{id_}')[1][0] != 'S' for id_ in os.listdir(f'{process}/task')):
                return False
    except (FileNotFoundError, ProcessLookupError):
        return False
    return True


def processor_time(hosts: list[int]) -> float:
    """The seconds used so far by the hosts' processes, by this one, and by the children of both."""
    ticks = 0
    for process in processes(hosts):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            ticks += sum(map(int, stat(process)[1][11:15]))
    return ticks / os.sysconf('SC_CLK_TCK') + sum(os.times()[:4])
