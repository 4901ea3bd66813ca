"""Scenes for the safety referee that exist only on the Corosync engine. See docs/design/corosync-engine.md."""
import shutil
from pathlib import Path

from stage import (
    DEVICE,
    NO_FENCING,
    SHARED,
    TWO_NODE,
    WATCHDOGS,
    Cluster,
    Failed,
    expect_commit,
    scene,
    serve,
)

PACEMAKERS_CIB = '''<cib validate-with="pacemaker-3.0" admin_epoch="0" epoch="5" num_updates="0"><configuration>
<crm_config/><nodes/><resources>
<primitive id="power" class="stonith" type="fence_recorded"><instance_attributes id="power-i">
<nvpair id="power-hosts" name="pcmk_host_list" value="n1 n2"/></instance_attributes></primitive>
<primitive id="db" class="ocf" provider="referee" type="Recorded"><meta_attributes id="db-m">
<nvpair id="db-stays" name="resource-stickiness" value="200"/></meta_attributes></primitive>
</resources><constraints><rsc_location id="home" rsc="db" node="n1" score="100"/></constraints>
</configuration><status/></cib>'''


def expect_text(c: Cluster, host: str, command: str, text: str, succeeds: bool) -> None:
    done = c.run(host, command)
    if (done.status == 0) != succeeds or text not in done.output:
        raise Failed(f"'{command}' ended with {done.status} and printed: {done.output}")


@scene()
def corosync_is_stopped_under_watchdogs(c: Cluster) -> None:
    """Corosync never tells n1 that its quorum has ended. Its watchdog must fire before db starts elsewhere."""
    c.form(3, watchdogs=True)
    serve(c, WATCHDOGS)
    c.given_armed()
    c.keep_powered('n2', 'n3')
    c.hold_boot('n1')
    c.given_done('n1', 'kill -STOP $(cat /run/corosync.pid)')
    c.expect_running('db', 'n2', 'n3')


@scene()
def corosync_is_killed(c: Cluster) -> None:
    c.form(2, TWO_NODE)
    serve(c, DEVICE)
    c.keep_powered('n2')
    c.hold_boot('n1')
    c.given_done('n1', 'crm cluster crash_test --kill-corosync --force')
    c.expect_running('db', 'n2')
    expect_commit(c, 'n2', 'n1 is fenced')


@scene()
def the_daemon_crashes_and_is_restarted(c: Cluster) -> None:
    c.form(2, TWO_NODE)
    serve(c, DEVICE)
    c.keep_powered('n1', 'n2')
    c.keep_running('db', 'only the daemon has crashed')
    c.given_done('n1', 'crm -y cluster crash_test --kill-crmd --force')
    c.watch(5)
    c.expect_online('n1', 'n2')


@scene()
def nothing_is_managed_without_fencing(c: Cluster) -> None:
    c.form(2, TWO_NODE)
    serve(c, DEVICE)
    c.keep_running('db', 'fencing is off')
    c.configure(NO_FENCING)
    expect_text(c, 'n2', 'crm status', 'resources are not managed', True)
    expect_text(c, 'n2', 'crm cluster health --fail-on warning', 'resources are not managed', False)
    expect_text(c, 'n2', 'crm resource stop db', 'no resource is started, stopped or moved', True)
    expect_text(c, 'n2', 'crm configure lint', 'no resource is managed', True)
    c.watch(3)
    c.given_done('n2', 'crm resource start db')
    c.keep_powered('n1', 'n2')
    expect_text(c, 'n1', 'crm cluster stop', 'left running on n1: db', True)
    c.expect(lambda: 'db may still be running on the offline node n1' in c.run('n2', 'crm status', quiet=True).output,
             'db is not reported on n1')
    expect_text(c, 'n2', 'crm -F node clearstate n1', 'is not off', False)
    c.given_done('n2', 'crm configure property stonith-enabled=true && crm cluster wait')


@scene()
def commands_of_the_ring_are_refused_and_the_key_rotates(c: Cluster) -> None:
    c.form(2, TWO_NODE)
    serve(c, DEVICE)
    c.keep_running('db', 'only the key changes')
    c.keep_powered('n2')
    before = c.given_done('n1', 'cat /etc/crm/cluster.conf /etc/corosync/corosync.conf', quiet=True)
    for command in ('cluster token', 'cluster join n2', 'cluster rename other', 'cluster address n2 10.77.0.99',
                    'corosync add-node 10.77.0.99', 'corosync link remove 0', 'corosync set totem.token 5000'):
        expect_text(c, 'n1', f'crm {command}', 'corosync-cfgtool -R', False)
    expect_text(c, 'n1', 'crm corosync set system.engine ring', 'cannot change while the cluster runs', False)
    expect_text(c, 'n1', 'crm corosync get totem.max_messages', 'corosync-cmapctl', False)
    expect_text(c, 'n1', 'crm corosync status qdevice', 'corosync-qdevice-tool', False)
    expect_text(c, 'n1', 'crm cluster export', "Corosync's files are unchanged", True)
    if c.given_done('n1', 'cat /etc/crm/cluster.conf /etc/corosync/corosync.conf', quiet=True) != before:
        raise Failed('a configuration file has changed')
    c.given_done('n1', 'crm cluster rotate-key')
    c.given_done('n1', 'crm cluster restart')
    c.expect_online('n1', 'n2')


@scene()
def a_node_is_added_with_corosyncs_tools(c: Cluster) -> None:
    c.build(3, nodes=2, quorum=TWO_NODE)
    c.start('n1', 'n2')
    c.given_online('n1', 'n2')
    serve(c, DEVICE)
    c.keep_powered('n2', 'n3')
    entry = f'nodelist {{\n node {{\n name: n3\n nodeid: 3\n ring0_addr: {c.address("n3")}\n }}\n'
    text = Path(c.lab.disk('n1', 'etc-corosync/corosync.conf')).read_text()
    text = text.replace('nodelist {\n', entry).replace(TWO_NODE, '')
    for host in ('n1', 'n2', 'n3'):
        Path(c.lab.disk(host, 'etc-corosync/corosync.conf')).write_text(text)
    shutil.copy('/usr/sbin/corosync-cfgtool', c.shared)
    c.given_done('n1', f'{SHARED}/corosync-cfgtool -R')
    c.expect(lambda: 'other nodes or votes' in c.run('n1', 'crm cluster status', quiet=True).output, 'no warning came')
    shutil.copy(c.lab.disk('n1', 'etc-crm/authkey'), c.lab.disk('n3', 'etc-crm'))
    Path(c.lab.disk('n3', 'etc-crm/cluster.conf')).write_text(f'{text}system {{\n engine: corosync\n}}\n')
    c.start('n3')
    c.expect(lambda: 'not in the node list' in c.run('n3', 'crm cluster status', quiet=True).output, 'n3 did not wait')
    c.given_done('n1', 'crm corosync reload')
    c.expect_online('n1', 'n2', 'n3')
    c.power_off('n1')
    c.expect_running('db', 'n2', 'n3')


@scene()
def import_replaces_only_pacemaker(c: Cluster) -> None:
    """Needs the package pacemaker. Neither db nor Corosync may be interrupted."""
    c.build(2, quorum=TWO_NODE)
    for program in ('crm_attribute', 'pacemakerd'):
        shutil.copy(f'/usr/sbin/{program}', c.shared)
    for host in c.nodes:
        Path(c.lab.disk(host, 'var-lib-pacemaker/cib/cib.xml')).write_text(PACEMAKERS_CIB)
        c.given_done(host, 'mv /etc/crm/authkey /etc/corosync && rm /etc/crm/cluster.conf && '
                           'chown hacluster:haclient /var/lib/pacemaker/cib/cib.xml', quiet=True)
        expect_text(c, host, 'crm cluster import --keep-corosync', 'Corosync is not running', False)
        c.given_done(host, 'corosync && until grep -q @votequorum /proc/net/unix; do sleep 0.1; done')
        c.spawn(host, f'env PCMK_logfacility=none {SHARED}/pacemakerd -f')
    c.given(lambda: c.journal.running('db') == ['n1'], 'Pacemaker did not start db', 120)
    c.keep_powered('n2')
    c.forbid('db', 'stop-begins', 'db was stopped on {host}')
    expect_text(c, 'n1', 'crm cluster import --keep-corosync', 'manages the services', False)
    expect_text(c, 'n1', 'crm crmd', 'Pacemaker runs on this node', False)
    c.given_done('n1', f'{SHARED}/crm_attribute --name maintenance-mode --update true')
    c.watch(3)
    pids = [c.given_done(host, 'cat /run/corosync.pid', quiet=True) for host in c.nodes]
    for host in c.nodes:
        c.given_done(host, 'pid=$(pgrep -x pacemakerd); kill $pid; while [ -e /proc/$pid ]; do sleep 0.1; done')
        c.given_done(host, 'crm cluster import --keep-corosync')
    c.expect_online('n1', 'n2')
    c.given_done('n1', 'crm maintenance off && crm cluster wait')
    expect_text(c, 'n2', 'crm_resource -r db --locate', 'n1', True)
    if [c.given_done(host, 'pgrep -x corosync', quiet=True) for host in c.nodes] != pids:
        raise Failed('Corosync was restarted')
    c.power_off('n1')
    c.expect_running('db', 'n2')
