#!/usr/bin/env python3
"""Compares the cost of status, a scrape and 'crm incident' on a new cluster and on an old one.

One daemon on the loopback interface records real attribute updates and real failures. The CPU time is that of the command
and of the daemon together."""
import argparse
import json
import os
import resource
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from environment import executable

COMMANDS = ['status', 'metrics', 'incident', 'incident last']
CONFIGURATION = """property stonith-enabled=false
primitive ip ocf:crm:Dummy params state={0}/ip op monitor interval=10s
primitive app ocf:crm:Dummy params state={0}/app op monitor interval=10s
group web ip app
"""
# The daemon returns free memory to the kernel after 30 s.
REST = 35


def crm(command: str, text: str = '') -> str:
    return subprocess.run([executable(), *command.split()], input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def start(directory: Path) -> subprocess.Popen[bytes]:
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        probe.bind(('127.0.0.1', 0))
        port = probe.getsockname()[1]
    places = {'CRM_CONFIG': 'conf', 'CRM_AUTHKEY': 'key', 'CRM_STATE_DIR': 'state', 'CRM_RUN_DIR': 'run'}
    os.environ.update({name: str(directory / place) for name, place in places.items()})
    (directory / 'conf').write_text(
        f'totem {{\ninterface {{\nmcastport: {port}\n}}\n}}\nlogging {{\nto_syslog: no\n}}\n'
        'nodelist {\nnode {\nname: n1\nnodeid: 1\nring0_addr: 127.0.0.1\n}\n}\n')
    (directory / 'key').write_bytes(os.urandom(128))
    (directory / 'key').chmod(0o400)
    return subprocess.Popen([executable(), 'crmd'], stderr=subprocess.DEVNULL)


def age(directory: Path, incidents: int, events: int) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as updates:
        for number in range(incidents):
            for value in range(events // incidents):
                updates.sendto(f'position\n0\n{number}-{value}'.encode(), str(directory / 'run/updates/socket'))
            crm('crm_resource --fail -r app -N n1')
            crm('crm_resource --wait')
            if number % 100 == 99:
                print(f'{number + 1} of {incidents} incidents', file=sys.stderr)
    crm('-w resource cleanup app')
    # The daemon would do this after ten quiet minutes.
    crm('observe archive', '{"is_urgent": true}')


def cpu_ms(daemon: Path) -> float:
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    ticks = sum(map(int, (daemon / 'stat').read_text().split()[13:15]))
    return 1000 * (children.ru_utime + children.ru_stime + ticks / os.sysconf('SC_CLK_TCK'))


def measure(daemon: Path, rounds: int) -> dict[str, float]:
    time.sleep(REST)
    costs = {}
    for command in COMMANDS:
        before = cpu_ms(daemon)
        for _ in range(rounds):
            crm(command)
        costs[f'{command}, ms'] = (cpu_ms(daemon) - before) / rounds
    return {**costs, "daemon's RSS, MiB": int((daemon / 'statm').read_text().split()[1]) * resource.getpagesize() / 2**20}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--events', type=int, default=1_000_000)
    parser.add_argument('--incidents', type=int, default=1000)
    parser.add_argument('--rounds', type=int, default=50)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, start(Path(name)) as supervisor:
        try:
            crm('cluster wait_for_startup 60')
            crm('-w configure load update -', CONFIGURATION.format(name))
            daemon = Path('/proc', subprocess.check_output(['pgrep', '-P', str(supervisor.pid)], text=True).split()[0])
            age(Path(name), 1, 1)
            new = measure(daemon, options.rounds)
            age(Path(name), options.incidents, options.events)
            old = measure(daemon, options.rounds)
            index = json.loads(Path(name, 'state/history/incidents/index.json').read_text())
            print(f'{index["checkpoint"]["seq"]} events, {len(crm("incident").splitlines())} incidents, load {os.getloadavg()[0]:.1f}')
        finally:
            supervisor.terminate()
    for what, cost in new.items():
        print(f'{what:20} new {cost:7.1f}  old {old[what]:7.1f}  ratio {old[what] / cost:.2f}')


if __name__ == '__main__':
    main()
