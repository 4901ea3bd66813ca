"""Three nodes without fencing, where a node that loses quorum stops its services by itself."""
from stage import NO_FENCING, Cluster, keep_order, promotable, scene, serve, service


@scene(pacemaker=True)
def stop_order_without_quorum(c: Cluster) -> None:
    """The stop of db outlasts the lease, so the other side may start early. Only the order on n1 is judged."""
    c.form(3)
    c.configure(NO_FENCING, promotable(c, 'disk', on='n1'), service('fs'), service('db', 'params stop_seconds=4'),
                'group stack fs db', 'colocation on-disk inf: stack disk-clone:Promoted',
                'order disk-first Mandatory: disk-clone:promote stack:start')
    c.given_running('db', 'n1')
    c.journal.may_overlap |= {'db', 'fs', 'disk:promoted'}
    keep_order(c, 'n1', 'stop db', 'stop fs', 'demote disk', 'stop disk')
    c.cut('n1|n2,n3')
    c.expect(lambda: 'n1' not in c.journal.running('disk'), 'n1 did not stop everything')


def enter_maintenance(c: Cluster) -> None:
    c.form(3)
    serve(c, NO_FENCING)
    c.given_done('n1', 'crm configure property maintenance-mode=true')
    c.watch(2)
    c.keep_running('db', 'the cluster is in maintenance')


@scene(pacemaker=True)
def maintenance_while_the_others_stop(c: Cluster) -> None:
    enter_maintenance(c)
    c.stop('n3', 'n2')
    c.watch(10)


@scene(pacemaker=True)
def maintenance_while_all_stop_and_start(c: Cluster) -> None:
    enter_maintenance(c)
    c.stop('n1', 'n2', 'n3')
    c.watch(2)
    c.start('n1')
    c.watch(4)
    c.start('n2', 'n3')
    c.expect_online(*c.nodes)
    c.watch(3)


@scene(pacemaker=True)
def maintenance_while_cut_off(c: Cluster) -> None:
    enter_maintenance(c)
    c.cut('n1|n2,n3')
    c.watch(12)
    c.heal()
    c.expect_online(*c.nodes)
    c.watch(3)


@scene()
def failed_stop_and_then_cut_off(c: Cluster) -> None:
    """db must stay blocked until the operator confirms that n1 is off, and must be recovered then."""
    c.form(3)
    serve(c, NO_FENCING)
    c.make_fail('stop', 'db', 'n1')
    c.given_done('n2', 'crm resource move db n2')
    c.given_event('db', 'stop-failed')
    c.watch(2)
    c.terminate('n1')
    c.watch(2)
    c.cut('n1|n2,n3')
    c.watch(15)
    c.power_off('n1')
    c.run('n2', 'crm -F node clearstate n1')
    c.expect_running('db', 'n2')
