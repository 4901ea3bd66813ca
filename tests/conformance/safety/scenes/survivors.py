"""A node is left alone, and its peers return or do not."""
from fixtures import CONTROL, continue_without, expect_property, set_property
from stage import DEVICE, NO_FENCING, TWO_NODE, Cluster, expect_commit, form_with_witness, scene, serve, service


@scene(pacemaker=True)
def last_node_returns_after_confirmation(c: Cluster) -> None:
    """Nobody changes the configuration."""
    c.form(2, TWO_NODE)
    serve(c, DEVICE)
    c.stop(*(['n2', 'n1'] if CONTROL else ['n1', 'n2']))
    c.hold_boot('n2')
    c.power_off('n2')
    continue_without(c, 'n1', 'n2')
    c.given_running('db', 'n1')
    c.power_on('n2')
    c.start('n2')
    c.wait(lambda: c.online('n1') == {'n1', 'n2'}, 15)
    c.watch(3)
    c.power_off('n1')
    c.expect_running('db', 'n2', limit=25)


@scene(pacemaker=True)
def last_node_returns_after_two_starts(c: Cluster) -> None:
    """Only n1 gets a change from an administrator."""
    c.form(2, TWO_NODE)
    serve(c, DEVICE)
    c.hold_boot('n1', 'n2')
    if CONTROL:
        c.power_off('n1', 'n2')
    else:
        c.stop('n1', 'n2')
        c.power_off('n1')
        c.start('n2')
        c.watch(3)
        c.power_off('n2')
    c.power_on('n1')
    continue_without(c, 'n1', 'n2')
    c.given_running('db', 'n1')
    set_property(c, 'n1', 'later', '1')
    c.keep_running('db', 'n1 is healthy')
    c.watch(1)
    c.power_on('n2')
    c.start('n2')
    c.wait(lambda: c.online('n2') == {'n1', 'n2'}, 15)
    for node in c.nodes:
        expect_property(c, node, 'later')


@scene(pacemaker=True)
def both_stop_and_one_starts(c: Cluster) -> None:
    c.form(2, TWO_NODE)
    serve(c, DEVICE)
    c.stop('n2', 'n1')
    c.keep_powered('n1', 'n2')
    c.start('n2' if CONTROL else 'n1')
    c.watch(15)


@scene(pacemaker=True)
def commit_while_quorum_is_ignored(c: Cluster) -> None:
    c.form(2, TWO_NODE if CONTROL else '')
    serve(c, f'{NO_FENCING} no-quorum-policy=ignore')
    c.stop('n1')
    c.given_running('db', 'n2')
    if c.binary:
        c.run('n2', 'crm -F node clearstate n1')
    expect_commit(c, 'n2', 'n1 is confirmed as off, and quorum is ignored')


@scene(pacemaker=True)
def last_of_three_is_told_to_go_on(c: Cluster) -> None:
    c.form(3)
    serve(c, DEVICE, on='n3')
    lost = ['n3'] if CONTROL else ['n2', 'n3']
    c.hold_boot(*lost)
    c.power_off(*lost)
    c.watch(10)
    for node in lost if c.binary else []:
        c.run('n1', f'crm -F node clearstate {node}')
    c.run('n1', 'corosync-quorumtool -e 1')
    c.expect_running('db', 'n1', 'n2', limit=25)


@scene(pacemaker=True)
def restart_beside_slow_operation(c: Cluster) -> None:
    """The restart may wait for the other resource, but not while db is down."""
    c.form(2, TWO_NODE)
    serve(c, DEVICE, service('other', f'params stop_seconds={0 if CONTROL else 30}'), 'location other-home other 100: n2')
    c.given_running('other', 'n2')
    c.given_done('n1', 'crm resource stop other')
    c.given_event('other', 'stop-begins')
    c.launch('n1', 'crm resource restart db')
    c.given_event('db', 'stopped')
    c.expect_running('db', 'n1', limit=15)


@scene()
def node_crashes_during_restart(c: Cluster) -> None:
    form_with_witness(c, 2, 'ffsplit')
    serve(c, NO_FENCING, options='params stop_seconds=4')
    if not CONTROL:
        c.launch('n2', 'crm resource restart db')
        c.given_event('db', 'stop-begins')
    c.power_off('n1')
    c.expect_running('db', 'n2', limit=30)
