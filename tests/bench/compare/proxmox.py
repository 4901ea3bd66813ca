"""The system tests' mock of Proxmox VE, with the hosts as its guests. They reach it with fence_pve."""
import shlex
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

import lab as peers
from environment import REPOSITORY
from testbed import Host, Testbed

# The system tests' package is named `lab` too, so it is imported through its parent directory.
sys.path.append(str(REPOSITORY / 'tests'))
from system.lab import platforms

T = TypeVar('T')
# What the wizard `fencing` sets for this platform. The delay is its minimum, since the mock answers at once.
TOKEN = 10000
DELAY = '5s'
TIMEOUT = 'timeout=120s'
OPERATIONS = f'op start interval=0 {TIMEOUT} op monitor interval=1h {TIMEOUT}'


@dataclass
class Guest:
    """A host as the mock's `Machine`. After a start it stays down until the next round, as in chassis.sh."""

    host: Host

    @property
    def name(self) -> str:
        return self.host.name

    def is_on(self) -> bool:
        is_off = self.host.off_mark.exists()
        if is_off:
            self.request('report')
        return not is_off

    def switch(self, *, on: bool) -> None:
        if on:
            self.host.off_mark.unlink(missing_ok=True)
        else:
            self.request('off')

    def request(self, action: str) -> None:
        (self.host.testbed.switch / 'requests').write_text(f'{action} {self.name}\n')


class Network:
    """A testbed as the mock's `Lab`. The mock listens on the bridge."""

    network = peers.NET.rstrip('.')

    def __init__(self, testbed: Testbed) -> None:
        self.lab = testbed.lab
        self.directory = testbed.directory
        self.cleanup = testbed.cleanup
        # Otherwise the bridge borrows the address of a port, which a reboot replaces.
        self.lab.ns('switch', 'ip', 'link', 'set', 'br0', 'address', '02:00:00:00:02:01')

    def control(self, _net: str, *command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.lab.nscmd('switch', command), check=True, capture_output=True, text=True)

    def inside(self, function: Callable[[], T]) -> T:
        with open('/proc/thread-self/ns/net', 'rb') as own, open(f'/proc/{self.lab.pid("switch")}/ns/net', 'rb') as other:
            peers.enter_namespace(other)
            try:
                return function()
            finally:
                peers.enter_namespace(own)


def install(testbed: Testbed) -> list[str]:
    """Starts the mock, and returns the agent and the parameters that fence each host."""
    address = platforms.proxmox(Network(testbed), [Guest(host) for host in testbed.hosts])

    login = f'ip={address} ipport=8006 username={platforms.USER} password={shlex.quote(platforms.PASSWORD)} ssl_insecure=1'
    timeouts = f'pcmk_off_{TIMEOUT} pcmk_on_{TIMEOUT} pcmk_reboot_{TIMEOUT}'
    return [f'stonith:fence_pve params {login} pve_node_auto=1 plug={vmid} {timeouts}'
            for vmid, _ in enumerate(testbed.hosts, 100)]
