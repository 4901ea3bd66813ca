"""Two members that play many scenes: waiting for rest, and the reset in between."""
import os
import subprocess
import time
import xml.etree.ElementTree as ET
from collections.abc import Callable
from pathlib import Path

import lab
import rest
from stage import Stage, Stuck

# Every monitor of a scene runs within this time: none has a longer interval or start-delay than 1 s.
WINDOW = 1.1
POLL = 0.05
# A step with more calls than this is a loop.
MOST_CALLS = 250
OF_THE_SCENE = ('//resources/*', '//constraints/*', '//nodes/node/*', '//rsc_defaults/*', '//op_defaults/*', '//crm_config/*[@id="scene"]')
# Appended to the agents' common.sh. While the file `jitter` exists, each operation takes 0 to 0.3 s longer.
JITTER = '''case $action in
    monitor* | status) ;;
    *) [ ! -e "$shared/jitter" ] || sleep "0.$(((1${now#*.} + $$) % 4))" ;;
esac
'''


def uptime() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Hosts(Stage):
    """The referee's stage, without its power switch, and with a cheaper test for rest."""

    def __init__(self, binary: str, patience: float) -> None:
        super().__init__(binary, 2, patience)
        self.lab = lab.Lab(f'random-{os.getpid()}-{"crm" if binary else "peers"}')
        self.shared = Path(self.lab.dir) / 'shared'
        self.journal = rest.Journal(self.shared)
        self.logs: list[rest.ControllerLog] = []
        self.pids: list[int] = []
        self.coordinator = ''
        self.step_began = 0     # the journal's events before this step

    def serve_switch(self) -> None:
        """Scenes have no fencing."""

    def install(self, node: str) -> None:
        super().install(node)
        if not self.binary:
            # By default the token rotates 30 times after each message, which is over a third of a scene's processor time.
            path = Path(self.lab.disk(node, 'etc-corosync/corosync.conf'))
            path.write_text(path.read_text().replace('totem {\n', 'totem {\n\tseqno_unchanged_const: 2\n'))

    def up(self) -> None:
        super().up()
        with (self.shared / 'common.sh').open('a') as common:
            common.write(JITTER)
        self.pids = [self.lab.pid(node) for node in self.nodes]
        self.coordinator = self.daemons.dc()
        if not self.binary:
            self.logs = [rest.ControllerLog(Path(self.lab.disk(node, 'log/pacemaker/pacemaker.log'))) for node in self.nodes]
            self.sort_status()

    def is_sorted(self) -> bool:
        """Instances of anonymous clones are numbered in the order of the node states, which both stacks leave to chance."""
        return [node.get('uname') for node in self.transient()[0].iterfind('node_state')] == self.nodes

    def sort_status(self) -> None:
        """Only Pacemaker lets a client do this."""
        if not self.is_sorted():
            status = self.transient()[0]
            status[:] = reversed(status)
            self.admin('cibadmin --replace --scope status --xml-pipe', text=ET.tostring(status, encoding='unicode'))
            self.settle()

    def services(self, node: str) -> Path:
        return Path(f'/proc/{self.lab.pid(node)}/root/run/recorder')

    def query(self, *command: str) -> str:
        """The output of a command, which saves the shell of `run`; nothing if it fails."""
        try:
            return str(self.lab.exec(self.coordinator, *command, timeout=self.patience).stdout)
        except subprocess.SubprocessError:
            return ''

    def activity(self) -> int:
        """A number that grows whenever something happens."""
        self.journal.follow()
        if self.journal.events > self.step_began + MOST_CALLS:
            raise Stuck('the cluster is in a loop')
        for log in self.logs:
            log.follow()
        return self.journal.events + sum(log.changes for log in self.logs)

    def is_idle(self) -> bool:
        """crm's log does not have its state, but its crmadmin is cheap."""
        self.activity()
        if not self.binary:
            return sorted(log.state for log in self.logs) == ['S_IDLE', 'S_NOT_DC'] and rest.is_asleep(self.pids)
        return rest.is_asleep(self.pids) and 'S_IDLE' in self.query('crmadmin', '-S', self.coordinator)

    def stays(self, holds: Callable[[], bool], seconds: float) -> float:
        """Waits until a condition holds at both ends of a period in which nothing happens. Returns when that began."""
        end = time.monotonic() + self.patience

        def reach() -> int:
            last = self.activity()
            while time.monotonic() < end:
                time.sleep(POLL)
                last, before = self.activity(), last
                if last == before and holds():
                    return self.activity()
            raise Stuck('the cluster does not come to rest')

        def unfinished() -> int:
            """A monitor that hangs until it is killed leaves no result in the journal, but has consequences."""
            return sum(call.result == 'unfinished' for call in self.journal.calls.values())

        while True:
            before, began, killed = reach(), uptime(), unfinished()
            while uptime() < began + seconds and self.activity() == before:
                time.sleep(2 * POLL)
            if self.activity() == before and reach() == before and unfinished() <= killed:
                return began

    def settle(self, seconds: float = WINDOW) -> float:
        return self.stays(self.is_idle, seconds)

    def disarm(self) -> None:
        for hook in (self.shared / 'hooks').iterdir():
            hook.unlink()

    def transient(self) -> tuple[ET.Element, list[tuple[str, str, str]]]:
        """The status section, and the node, name and value of each attribute in it that a scene can have caused."""
        try:
            status = ET.fromstring(self.query('cibadmin', '--query', '--scope', 'status'))
        except ET.ParseError as error:
            raise Stuck('the status cannot be read') from error
        return status, sorted((node.get('uname', ''), pair.get('name', ''), pair.get('value', '')) for node in status.iterfind('node_state')
                              for pair in node.iterfind('transient_attributes//nvpair')
                              if pair.get('value') and not pair.get('name', '').startswith('#'))

    def reset(self) -> bool:
        """Removes all traces of a scene. Returns whether the cluster is as good as new."""
        self.disarm()
        (self.shared / 'jitter').unlink(missing_ok=True)
        self.step_began = self.journal.events
        self.admin(f"cibadmin --delete-all --force --xpath '{'|'.join(OF_THE_SCENE)}'")
        self.settle(POLL)
        status, attributes = self.transient()
        if status.find('.//lrm_resource') is not None or attributes:
            # crm remembers the parameters of a service that it has not stopped, even after a refresh.
            if self.binary and any(any(self.services(node).iterdir()) for node in self.nodes):
                return False
            if status.find('.//lrm_resource') is not None:
                self.admin('crm_resource --refresh')
                self.settle(POLL)
                attributes = self.transient()[1]
            for node, name, _ in attributes:
                self.admin(f"attrd_updater --node {node} --name '{name}' --delete")
            self.settle(POLL)
            status, attributes = self.transient()
        for node in self.nodes:
            for service in self.services(node).iterdir():
                service.unlink()
        self.journal.clear()
        return status.find('.//lrm_resource') is None and not attributes
