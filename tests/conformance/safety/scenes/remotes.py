"""Remote nodes without quorum, without fencing, and with watchdogs."""
from fixtures import CONTROL, serve_on_remote, stop_remoted
from stage import DEVICE, NO_FENCING, TWO_NODE, WATCHDOGS, Cluster, scene, service


@scene(pacemaker=True)
def remote_is_cut_off_with_its_holder(c: Cluster) -> None:
    """n1 still reaches the remote node, and can stop db."""
    serve_on_remote(c, 3, NO_FENCING)
    c.cut('n1|n2,n3,n4' if CONTROL else 'n1,n4|n2,n3')
    c.wait(lambda: set(c.journal.running('db')) - {'n4'}, 40)


@scene(pacemaker=True)
def no_partition_has_quorum(c: Cluster) -> None:
    serve_on_remote(c, 2, DEVICE, service('disk'), 'location disk-home disk inf: n1', 'order disk-then-db Mandatory: disk db')
    c.hold_boot('n2')
    if CONTROL:
        c.stop('n2')
    else:
        c.power_off('n2')
    c.expect(lambda: not c.journal.running('disk'), 'disk did not stop on n1, which has no quorum,', 40)
    c.expect(lambda: not c.journal.running('db'), 'db did not stop without quorum', 1)


@scene(pacemaker=True)
def daemon_of_remote_stops_in_maintenance(c: Cluster) -> None:
    serve_on_remote(c, 2, NO_FENCING, quorum=TWO_NODE)
    if not CONTROL:
        c.given_done('n1', 'crm_attribute -t nodes -N n3 -n maintenance -v true')
    c.watch(3)
    stop_remoted(c, 'n3')
    c.wait(lambda: set(c.journal.running('db')) - {'n3'}, 35)


@scene()
def remote_with_watchdog_stays_off_after_power_failure(c: Cluster) -> None:
    serve_on_remote(c, 2, WATCHDOGS, watchdogs=True)
    c.given_armed()
    c.power_off('n3')
    if not CONTROL:
        c.power_off('n1', 'n2')
        c.power_on('n1', 'n2')
        c.start('n1', 'n2')
    c.expect_running('db', 'n1', 'n2', limit=75)
