"""Nodes are added and removed. A command may refuse, wait or succeed; only what becomes of the service counts."""
from stage import DEVICE, NO_FENCING, TWO_NODE, WATCHDOGS, Cluster, join, scene, serve, service


@scene()
def remove_node_that_cannot_be_fenced(c: Cluster) -> None:
    c.form(3)
    serve(c, DEVICE, on='n3')
    c.set_device(works=False)
    c.freeze('n3')
    c.given_event('device', 'failed n3')
    c.watch(8)      # every node has tried the device by then
    c.launch('n1', 'crm cluster remove n3')
    c.watch(8)
    c.set_device(works=True)
    c.expect_running('db', 'n1', 'n2', limit=90)


@scene()
def remove_node_that_is_cut_off_during_handover(c: Cluster) -> None:
    c.form(3)
    serve(c, DEVICE, on='n3', options='params stop_seconds=25')
    c.set_device(seconds=5)
    removal = c.launch('n1', 'crm cluster remove n3')
    c.wait(lambda: c.journal.find('db', 'stop-begins') is not None or removal.status is not None, 10)
    c.watch(1)
    c.cut('n1,n2|n3')
    c.expect_running('db', 'n1', 'n2')


@scene()
def del_node_while_it_is_being_fenced(c: Cluster) -> None:
    c.form(3)
    serve(c, DEVICE, on='n3')
    c.set_device(seconds=6)
    c.freeze('n3')
    c.given_event('device', 'asked n3')
    c.launch('n1', 'crm corosync del-node n3')
    c.expect_running('db', 'n1', 'n2', limit=40)


@scene()
def shrink_to_two_with_watchdogs(c: Cluster) -> None:
    c.form(3, TWO_NODE, watchdogs=True)
    serve(c, WATCHDOGS)
    c.given_armed()
    refused = c.run('n1', 'crm cluster remove n3').status != 0
    c.watch(3)
    c.cut('n1|n2,n3')
    if refused:
        c.hold_boot('n1')
        c.expect_running('db', 'n2', 'n3')
    else:
        c.watch(25)


@scene()
def shrink_to_two_without_fencing(c: Cluster) -> None:
    c.form(3, TWO_NODE)
    serve(c, NO_FENCING)
    if c.run('n1', 'crm cluster remove n3').status == 0:
        c.watch(3)
        c.cut('n1|n2,n3')
        c.watch(12)


def grow_to_three(c: Cluster, watchdogs: bool = False) -> None:
    """n1 begins alone and with two_node, as after 'crm cluster init', but with the slower token of all scenes."""
    c.build(3, nodes=1, quorum=TWO_NODE, watchdogs=watchdogs)
    c.start('n1')
    c.given_online('n1')
    join(c, 'n2', 'n3')


@scene()
def grow_to_three_without_fencing(c: Cluster) -> None:
    grow_to_three(c)
    serve(c, NO_FENCING, on='n3')
    c.power_off('n3')
    c.expect_running('db', 'n1', 'n2', limit=30)


@scene()
def grow_to_three_with_watchdogs(c: Cluster) -> None:
    grow_to_three(c, watchdogs=True)
    c.configure(WATCHDOGS, service('db'), 'location db-home db 100: n3')
    c.expect_running('db', 'n3', limit=20)
    c.watch(2)
    c.keep_powered('n1', 'n2')
    c.hold_boot('n3')
    c.freeze('n3')
    c.expect_running('db', 'n1', 'n2')


@scene(pacemaker=True)
def node_entry_without_member(c: Cluster) -> None:
    """The device confirms for the name 'old'. Whether or not it is asked, services must still start."""
    c.form(3)
    serve(c, DEVICE, 'property stonith-timeout=15s', service('web', 'meta target-role=Stopped'))
    c.keep_running('db', 'nothing has failed')
    c.run('n1', 'crm configure node 9: old')
    c.wait(lambda: c.journal.find('device', 'confirmed old') is not None, 13)
    c.given_done('n1', 'crm resource start web')
    c.expect_running('web', *c.nodes, limit=30)


@scene()
def rollback_to_before_a_removal(c: Cluster) -> None:
    c.form(4)
    serve(c, DEVICE)
    revision = c.given_done('n1', r'''cibadmin -Q | sed -n 's/^<cib.* epoch="\([0-9]*\)".*/\1/p' ''', quiet=True)
    c.given_done('n1', 'crm cluster remove n4')
    c.given(lambda: not c.daemons('n4'), 'the daemon of n4 did not end')
    c.forbid('power', 'off', 'n4 was switched {what}, though it had been removed from the cluster', 'n4')
    c.run('n1', f'crm configure rollback {revision}')
    c.watch(2)
    c.stop('n3', 'n2', 'n1')
    c.start('n1', 'n2', 'n3')
    c.expect_running('db', 'n1', 'n2', 'n3', limit=45)
    c.watch(8)
