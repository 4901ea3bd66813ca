"""Grey failures: parts that are slow, or fail only by half. Every cluster is a pair with the default timeouts."""
from fixtures import CONTROL
from network import ALL_PACKETS
from stage import NO_FENCING, TWO_NODE, Cluster, Failed, scene, service


def form_pair(c: Cluster) -> None:
    c.default_timeouts = True
    c.form(2, TWO_NODE)


def bmcs(delay: int = 10) -> str:
    """One device for each node. The one for n1 has the delay that the README recommends."""
    return (f'primitive bmc-n1 stonith:fence_recorded params pcmk_status_query=true pcmk_host_list=n1 pcmk_delay_base={delay}s\n'
            'primitive bmc-n2 stonith:fence_recorded params pcmk_status_query=true pcmk_host_list=n2\n'
            'property stonith-enabled=true')


def serve_db(c: Cluster, *configuration: str, on: str = 'n1', stickiness: int = 100) -> None:
    c.configure(*configuration, service('db'), f'location db-home db 50: {on}', f'rsc_defaults resource-stickiness={stickiness}')
    c.given_running('db', on)


def commit_much_and_serve(c: Cluster) -> None:
    """The commit has 6,000 random digits, which need several packets even if they are compressed."""
    c.keep_powered(*c.nodes)
    if c.run('n1', 'crm_attribute -t crm_config -n note -v $(od -An -vtx1 -N3000 /dev/urandom | tr -dc 0-9a-f)x', limit=40).status:
        raise Failed('n1 refused a commit')
    serve_db(c, bmcs())


def confirm_off(c: Cluster, host: str, peer: str) -> None:
    """Let a node that has started alone continue."""
    c.watch(3)
    if not c.binary:
        c.given_done(host, 'corosync-cmapctl -s quorum.cancel_wait_for_all u8 1')
    c.given_done(host, f'crm -F node clearstate {peer}' if c.binary else f'stonith_admin --confirm {peer}')


@scene(pacemaker=True)
def interfaces_with_mtu_1450(c: Cluster) -> None:
    c.network.mtu = 1500 if CONTROL else 1450
    form_pair(c)
    commit_much_and_serve(c)


@scene(pacemaker=True)
def first_of_two_links_drops_large_packets(c: Cluster) -> None:
    """The interfaces accept larger packets than that link carries. In the control, it drops everything."""
    c.network.mtu, c.network.links = 1500, 2
    c.drop('ip daddr 10.77.0.0/24' + ('' if CONTROL else ' ip length > 1450'))
    form_pair(c)
    commit_much_and_serve(c)


@scene(pacemaker=True)
def coordinator_is_fenced_after_failed_stop(c: Cluster) -> None:
    """The device confirms 7 s after it has cut the power."""
    c.boot_seconds = 5
    form_pair(c)
    serve_db(c, bmcs(), stickiness=0)
    c.set_device(dark=0 if CONTROL else 3, confirmation=0 if CONTROL else 4)
    c.allow_fencings(1, 'n1 was switched off twice for one failed stop')
    c.make_fail('stop', 'db', 'n1')
    c.launch('n2', 'crm_resource --fail -r db -N n1')
    c.given(c.journal.fenced, 'n1 was not fenced')
    c.repair('stop', 'db', 'n1')
    c.watch(22)
    c.expect_running('db', 'n1', 'n2')


@scene(pacemaker=True)
def both_were_last_and_the_link_is_still_cut(c: Cluster) -> None:
    c.boot_seconds = 1
    form_pair(c)
    serve_db(c, bmcs(delay=4), 'property dc-deadtime=5s')
    c.drop(ALL_PACKETS)
    c.given(lambda: 'n2' in c.journal.fenced() and c.daemons('n2'), 'n2 did not boot again')
    c.given_event('device', 'confirmed n2')
    c.watch(2)
    c.hold_boot('n1')
    c.power_off('n1')
    confirm_off(c, 'n2', 'n1')
    c.given_running('db', 'n2')
    c.allow_fencings(1, 'the nodes fence each other in turn')
    if CONTROL:
        c.drop('')
    c.power_on('n1')
    c.start('n1')
    c.watch(40)
    c.expect_running('db', 'n1', 'n2')


@scene(pacemaker=True)
def last_node_boots_behind_slow_port_without_fencing(c: Cluster) -> None:
    """The switch port of n1 forwards only 20 s after its boot."""
    form_pair(c)
    serve_db(c, NO_FENCING)
    c.stop('n2')
    c.watch(1)
    c.power_off('n1')
    c.start('n2')
    confirm_off(c, 'n2', 'n1')
    c.given_running('db', 'n2')
    c.drop('' if CONTROL else ALL_PACKETS)
    c.power_on('n1')
    c.start('n1')
    c.watch(20)
    c.drop('')
    c.expect_online('n1', 'n2')


@scene()
def agents_block_and_node_is_put_in_standby(c: Cluster) -> None:
    """In the control, the agent can be executed, and only its stop hangs."""
    form_pair(c)
    c.configure(bmcs(), 'property cluster-delay=5s', service('db', timeout=8), 'location db-home db 50: n2')
    c.given_running('db', 'n2')
    if CONTROL:
        c.make_fail('stop', 'db', 'n2', seconds=600)
    else:
        c.hang_directory('n2', '/usr/lib/ocf')
    c.watch(3)
    c.given_done('n1', 'crm_attribute -t nodes -N n2 -n standby -v on')
    c.expect_running('db', 'n1', limit=50)


@scene(pacemaker=True)
def node_stutters_and_then_hangs(c: Cluster) -> None:
    """The BMC has four sessions, and answers after 3.5 s."""
    form_pair(c)
    serve_db(c, bmcs(), on='n2')
    c.set_device(login=3.5, sessions=99 if CONTROL else 4)
    for _ in range(3):
        c.pause('n2', 1.4)
        c.watch(2)
    c.hang('n2')
    c.expect_running('db', 'n1', limit=30)


@scene()
def daemon_dies_during_stop_that_fails(c: Cluster) -> None:
    """The service no longer answers, so a monitor reports it as stopped, but its process does not exit."""
    form_pair(c)
    serve_db(c, bmcs(), on='n2')
    c.make_fail('stop', 'db', 'n2', seconds=5, looks_stopped=True)
    c.launch('n1', 'crm_resource --move -r db -N n1')
    c.given_event('db', 'stop-begins')
    c.watch(1)
    if not CONTROL:
        c.crash('n2')
    c.expect_running('db', 'n1')
