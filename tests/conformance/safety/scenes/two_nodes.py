"""Two nodes, each of which can have quorum alone."""
from stage import DEVICE, NO_FENCING, TWO_NODE, Cluster, form_with_sbd, scene, serve


def start_behind_cut(c: Cluster, fencing: str) -> None:
    """n2 has left cleanly and starts without contact to n1. It must wait, and rejoin when the network is back."""
    c.form(2, TWO_NODE)
    serve(c, fencing)
    c.stop('n2')
    c.keep_running('db', 'n1 is healthy')
    c.cut('n1|n2')
    c.start('n2')
    c.watch(25)
    c.heal()
    c.expect_online('n1', 'n2')


@scene(pacemaker=True)
def start_behind_cut_with_fencing(c: Cluster) -> None:
    start_behind_cut(c, DEVICE)


@scene(pacemaker=True)
def start_behind_cut_without_fencing(c: Cluster) -> None:
    start_behind_cut(c, NO_FENCING)


@scene(pacemaker=True)
def start_alone_with_outdated_configuration(c: Cluster) -> None:
    c.form(2, TWO_NODE)
    serve(c, DEVICE)
    c.stop('n2')
    c.given_done('n1', 'crm configure location outdated db -inf: n2')
    c.keep_stopped('db', 'an acknowledged commit forbids it there', 'n2')
    c.watch(1)
    c.hold_boot('n1')
    c.power_off('n1')
    c.start('n2')
    c.watch(25)
    c.power_on('n1')
    c.start('n1')
    c.expect_running('db', 'n1')


@scene()
def daemon_crashes_behind_cut_without_fencing(c: Cluster) -> None:
    c.form(2, TWO_NODE)
    serve(c, NO_FENCING)
    c.cut('n1|n2')
    c.watch(8)
    c.crash('n2')
    c.watch(12)


@scene()
def sbd_node_loses_disk_and_network(c: Cluster) -> None:
    serve(c, form_with_sbd(c, 2, disks=1, quorum=TWO_NODE), on='n2')
    c.keep_powered('n1')
    c.lose_disks('n2')
    c.cut('n1|n2')
    c.expect_running('db', 'n1', limit=90)
