"""Fixtures for scenes: remote and guest nodes, a machine that migrates, and copies of a node's disk.

With --pacemaker, the remote side is $PACEMAKER_REMOTED, or else is unpacked from the package pacemaker-remote.
With CONTROL=1, the scenes that use it leave out the detail that causes its fault, and must pass.
"""
import os
import shutil
import subprocess
from pathlib import Path

from journal import Event
from stage import DEVICE, SHARED, TWO_NODE, Cluster, Failed, serve, service

CONTROL = os.environ.get('CONTROL') == '1'

# The machine changes hosts in one step, in the middle of migrate_to, as with libvirt. migrate_from only checks.
MIGRATING = '''#!/bin/sh
shared=/run/referee/shared
name=$OCF_RESOURCE_INSTANCE
read -r host < /proc/sys/kernel/hostname
state=$shared/machine-$name
record() { echo "$(date +%s.%N) $1 $name $2" >> $shared/journal; }
case $1 in
start) [ -e "$state-$host" ] || { record "$host" start-begins; : > "$state-$host"; record "$host" started; } ;;
stop) [ ! -e "$state-$host" ] || { record "$host" stop-begins; sleep 1; rm "$state-$host"; record "$host" stopped; } ;;
migrate_to)
    target=$OCF_RESKEY_CRM_meta_migrate_target
    record "$host" migration-begins
    sleep "${OCF_RESKEY_before:-0}"
    mv "$state-$host" "$state-$target" || exit 1
    record "$host" stopped; record "$target" start-begins; record "$target" started; record "$target" arrived
    sleep "${OCF_RESKEY_after:-0}" ;;
migrate_from) [ -e "$state-$host" ] || exit 1; record "$host" migrated ;;
monitor) [ -e "$state-$host" ] || exit 7 ;;
validate-all) ;;
meta-data)
    echo '<?xml version="1.0"?><resource-agent name="Migrating" version="1"><version>1.0</version><parameters>'
    for p in before after; do echo "<parameter name='$p'><content type='string'/></parameter>"; done
    echo '</parameters><actions>'
    for a in start stop monitor migrate_to migrate_from meta-data; do echo "<action name='$a' timeout='20s'/>"; done
    echo '</actions></resource-agent>' ;;
*) exit 3 ;;
esac
'''


def install_agent(c: Cluster, name: str, text: str) -> None:
    (c.shared / name).write_text(text)
    for host in c.powered:
        c.given_done(host, f'install {SHARED}/{name} /usr/lib/ocf/resource.d/referee/', quiet=True)


def machine(c: Cluster, name: str, before: int, after: int = 0, meta: str = '') -> str:
    """A resource that migrates. migrate_to takes `before` seconds until the machine has moved, and `after` more."""
    install_agent(c, 'Migrating', MIGRATING)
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


def save_disk(c: Cluster, host: str) -> None:
    c.journal.write(host, 'disk', 'is copied')
    c.given_done(host, f'tar -C /var/lib -cf {SHARED}/disk-{host}.tar crm pacemaker corosync', quiet=True)


def restore_disk(c: Cluster, host: str) -> None:
    c.journal.write(host, 'disk', 'is put back')
    c.given_done(host, f'cd /var/lib && rm -rf crm/* pacemaker/* corosync/* && tar -xpf {SHARED}/disk-{host}.tar', quiet=True)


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
    c.configure(DEVICE, machine(c, 'vm', seconds, meta=meta), f'location vm-home vm 100: {on}')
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
            for host in c.powered:
                c.lab.ns(host, 'ip', 'neigh', 'flush', 'all')       # it has a new hardware address
            c.lab.spawn('n3', *remoted(c).split(), log='/var/log/stderr.log')
    form_with_remote(c, 2, TWO_NODE)
    c.add_rule(follow)
    meta = f'remote-node=guest remote-addr={c.address("n3")} remote-failure-timeout=6s'
    c.configure(DEVICE, machine(c, 'vm', 4, meta=meta), f'location vm-home vm 100: {on}')
    c.given_online('n1', 'guest')
    c.configure(service('db'), 'location db-home db 100: guest', *more)
    c.given_running('db', 'n3')
