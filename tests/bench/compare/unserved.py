"""Faults after which the active host lives, but its clients get no page."""
import random
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import lab as peers
from products import Cluster, Crm, Keepalived, Pacemaker, Stack
from testbed import NGINX, NGINX_CONF, SERVICE, Failure, Host, Testbed

BACKEND = f'{peers.NET}240'
PAGE = f'http://{SERVICE}/'
MASTER = '$(cat /run/nginx.pid)'
FAULTS: dict[str, Callable[[Host], None]] = {
    'hung server': lambda host: host.run(f'kill -STOP -{MASTER}'),
    'stuck workers': lambda host: host.run(f'kill -STOP $(pgrep -P {MASTER})'),
    'closed listener': lambda host: host.run(f'sed -i "s/listen 80/listen 81/" {NGINX_CONF} && kill -HUP {MASTER}'),
    'lost backend': lambda host: host.run(f'ip route add unreachable {BACKEND}'),
    'crash every 8 s': lambda host: host.run(f'while true; do kill -KILL -{MASTER}; sleep 8; done &'),
    'no carrier': lambda host: host.set_cut(True),
}
# Seconds. Each product accepts a fault of this length, and asks every 2 s.
TOLERANCE = 4
LONGEST_INTERVAL = 10
DEADLINE = 120


def add_backend(testbed: Testbed) -> None:
    """Makes nginx a proxy, which fetches its host's name from a server beside the client."""
    root = testbed.directory / 'backend'
    root.mkdir()
    for host in testbed.hosts:
        (root / host.name).write_text(host.name)

    testbed.lab.ns('client', 'ip', 'address', 'add', f'{BACKEND}/24', 'dev', 'eth0')
    command = [sys.executable, '-m', 'http.server', '--directory', str(root), '80']
    server = subprocess.Popen(testbed.lab.nscmd('client', command), **peers.QUIET)
    testbed.cleanup.callback(server.wait)
    testbed.cleanup.callback(server.kill)

    testbed.nginx = NGINX.replace('return 200 $hostname;', f'location / {{ proxy_pass http://{BACKEND}/$hostname; }}')


def add_cluster_link(testbed: Testbed) -> None:
    """Gives the cluster a cable of its own, so that it does not depend on the clients' interface."""
    lab = testbed.lab
    first, second = testbed.hosts
    lab.ns(first.name, *f'ip link add eth1 type veth peer name eth1 netns {lab.pid(second.name)}'.split())

    for host in testbed.hosts:
        address = f'10.77.1.{host.number}'
        lab.ns(host.name, 'sh', '-c', f'ip address add {address}/24 dev eth1 && ip link set eth1 up')
        lab.hosts[host.name]['ip'] = address


@dataclass
class Proxy(Cluster):
    """A pair whose nginx needs a backend."""

    def install(self, testbed: Testbed, crm: Path) -> None:
        add_backend(testbed)
        add_cluster_link(testbed)
        super().install(testbed, crm)


@dataclass
class CheckedCrm(Proxy, Crm):
    """Has only the attribute `check`, unless it gets the tolerance of the others."""

    has_defaults: bool = False

    def resources(self) -> str:
        group = f'{super().resources().rstrip()} meta check={PAGE}'
        if self.has_defaults:
            return f'{group}\n'

        # The timeout counts from the last good answer, and ends with the following second.
        return f'{group.replace("interval=10s", "interval=2s")} check-timeout={TOLERANCE + 1}s\n'


@dataclass
class CheckedPacemaker(Proxy, Pacemaker):
    """A monitor that requests the page, a move at its first failure, and ethmonitor with a location rule."""

    programs = (*Pacemaker.programs, 'curl', 'arping', 'bc')

    def install(self, testbed: Testbed, crm: Path) -> None:
        super().install(testbed, crm)

        # Without the retries, a monitor would tolerate no error at all.
        script = testbed.programs / 'request-page'
        script.write_text(f'#!/bin/sh\nexec curl -fs -o /dev/null --retry 2 --retry-delay 2 --retry-all-errors {PAGE}\n')
        script.chmod(0o755)

    def resources(self) -> str:
        return f"""primitive address ocf:heartbeat:IPaddr2 params ip={SERVICE} cidr_netmask=24 nic=eth0 \
op monitor interval=2s timeout=20s
primitive server ocf:heartbeat:nginx params configfile={NGINX_CONF} external_monitor30_cmd=request-page \
op monitor interval=2s timeout={1000 * TOLERANCE + 500}ms OCF_CHECK_LEVEL=30 meta migration-threshold=1
group web address server
primitive link ocf:heartbeat:ethmonitor params interface=eth0 link_status_only=true repeat_count=2 repeat_interval=3 \
op monitor interval=1s timeout=20s
clone links link
location with-link web rule -inf: ethmonitor-eth0 ne 1
"""


@dataclass
class CheckedKeepalived(Keepalived):
    check: bool = True

    programs = (*Keepalived.programs, 'curl')
    script = ' script "/usr/bin/curl -fs -o /dev/null --max-time 0.5 http://127.0.0.1/"\n interval 2\n fall 3\n'

    def install(self, testbed: Testbed, crm: Path) -> None:
        add_backend(testbed)
        super().install(testbed, crm)


def unserved_seconds(fault: str, stack: Stack) -> float:
    """The time without a page, from a fault of the active host until the other one serves."""
    testbed = stack.testbed
    # The fault must fall anywhere between two monitors, and after the first announcements of the address.
    time.sleep(6 + random.uniform(0, LONGEST_INTERVAL))
    victim = testbed.server()
    [standby] = (host for host in testbed.hosts if host is not victim)
    FAULTS[fault](victim)

    unserved = 0.0
    previous = time.monotonic()
    deadline = previous + DEADLINE
    page = None
    while page != standby.name:
        time.sleep(0.05)
        page = testbed.fetch()
        now = time.monotonic()
        if now > deadline:
            raise Failure(f'{fault}: {type(stack).__name__} has not moved the service within {DEADLINE} s')
        if page != victim.name:
            unserved += now - previous
        previous = now

    if testbed.fenced:
        raise Failure(f'{fault}: {type(stack).__name__} has fenced {testbed.fenced}')
    return unserved
