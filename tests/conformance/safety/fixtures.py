"""Fixtures for scenes: remote and guest nodes, and a machine that migrates.

With --pacemaker, the remote side is $PACEMAKER_REMOTED, or else is unpacked from the package pacemaker-remote.
With CONTROL=1, the scenes that use it leave out the detail that causes its fault, and must pass.
"""
import os
import shutil
import subprocess
from pathlib import Path

from cluster import ENVIRONMENT
from journal import Event
from stage import DEVICE, TWO_NODE, Cluster, Failed, serve, service

CONTROL = os.environ.get('CONTROL') == '1'


def machine(name: str, before: int, after: int = 0, meta: str = '') -> str:
    """A resource that migrates. migrate_to takes `before` seconds until the machine has moved, and `after` more."""
    return (f'primitive {name} ocf:referee:Migrating params before={before} after={after} meta allow-migrate=true {meta} '
            'op monitor interval=2s timeout=60s op migrate_to interval=0 timeout=90s')


def form_with_remote(c: Cluster, members: int, quorum: str = '', watchdogs: bool = False) -> str:
    """A cluster, and one more host that runs the remote daemon. Returns the configuration of its connection."""
    c.build(members + 1, members, quorum=quorum, watchdogs=watchdogs)
    key, remote = os.urandom(256), f'n{members + 1}'
    for host in c.powered:
        file = Path(c.lab.disk(host, 'etc-pacemaker/authkey'))
        file.write_bytes(key)
        file.chmod(0o640)
        if not c.binary:
            shutil.chown(file, group='haclient')
    start_remoted(c, remote)
    c.at_boot[remote] = lambda host: start_remoted(c, host)
    c.start(*c.nodes)
    c.given_online(*c.nodes)
    return (f'primitive {remote} ocf:pacemaker:remote params server={c.address(remote)} '
            'op monitor interval=5s timeout=12s op start interval=0 timeout=10s meta remote-failure-timeout=6s\n'
            f'location {remote}-holder {remote} 100: n1')


def remoted(c: Cluster) -> str:
    if c.binary:
        return 'crm remoted'
    program = Path(os.environ.get('PACEMAKER_REMOTED', c.shared / 'usr/sbin/pacemaker-remoted'))
    if not program.exists():
        subprocess.run('apt-get download pacemaker-remote && dpkg -x pacemaker-remote_*.deb .', shell=True, cwd=c.shared,
                       check=True, capture_output=True)
    return f'env PCMK_logfacility=none {program}'


def start_remoted(c: Cluster, host: str) -> None:
    c.journal.write(host, 'daemon', 'is started')
    c.spawn(host, f"sh -c 'echo $$ > /run/remoted.pid; exec {remoted(c)}'")


def stop_remoted(c: Cluster, host: str, signal: str = 'TERM') -> None:
    c.journal.write(host, 'daemon', f'gets SIG{signal}')
    c.run(host, f'read pid < /run/remoted.pid; kill -{signal} $pid; while [ -e /proc/$pid/exe ]; do sleep 0.1; done', quiet=True)


def set_property(c: Cluster, host: str, name: str, value: str) -> None:
    c.given_done(host, f'crm_attribute -t crm_config -n {name} -v {value}')


def expect_property(c: Cluster, host: str, name: str) -> None:
    if c.run(host, f'crm_attribute -t crm_config -n {name} -G').status:
        raise Failed(f"the acknowledged property '{name}' is gone on {host}")


def continue_without(c: Cluster, host: str, peer: str) -> None:
    """Start one node of two, and confirm that the other is off."""
    c.start(host)
    text = f'crm -F node clearstate {peer}' if c.binary else 'corosync-cmapctl -s quorum.cancel_wait_for_all u8 1'
    c.watch(3)
    c.given_done(host, text)


def serve_machine(c: Cluster, on: str, seconds: int, meta: str = '') -> None:
    """Two nodes with a fence device, and the machine vm."""
    c.form(2, TWO_NODE)
    c.configure(DEVICE, machine('vm', seconds, meta=meta), f'location vm-home vm 100: {on}')
    c.given_running('vm', on)


def migrate(c: Cluster, text: str, until: str = 'migrated') -> None:
    """Give a command that makes vm migrate, and wait for 'migration-begins' or 'migrated'."""
    seen = len(c.journal.events)
    c.given_done('n1', text)
    c.given(lambda: any(event.what == until for event in c.journal.events[seen:]), 'vm did not migrate')
    c.watch(2 if until == 'migrated' else 0)


def serve_on_remote(c: Cluster, members: int, fencing: str, *more: str, quorum: str = '', watchdogs: bool = False) -> None:
    """db runs on a remote node, which is the last host. n1 holds the connection."""
    remote = f'n{members + 1}'
    c.configure(fencing, form_with_remote(c, members, quorum, watchdogs))
    c.given_online('n1', remote)
    serve(c, '', *more, on=remote)


def serve_in_guest(c: Cluster, on: str, *more: str) -> None:
    """Two nodes with a fence device, and db in the node 'guest'. That is the host n3, whose power follows the resource vm."""
    def follow(event: Event) -> None:
        if (event.subject, event.what) == ('vm', 'stop-begins'):
            c.power_off('n3', cause='with its machine')
        elif (event.subject, event.what) == ('vm', 'started') and 'n3' not in c.powered:
            c.power_on('n3')
            c.lab.spawn('n3', *remoted(c).split(), log='/var/log/stderr.log', env=ENVIRONMENT)
    form_with_remote(c, 2, TWO_NODE)
    c.add_rule(follow)
    meta = f'remote-node=guest remote-addr={c.address("n3")} remote-failure-timeout=6s'
    c.configure(DEVICE, machine('vm', 4, meta=meta), f'location vm-home vm 100: {on}')
    c.given_online('n1', 'guest')
    c.configure(service('db'), 'location db-home db 100: guest', *more)
    c.given_running('db', 'n3')
