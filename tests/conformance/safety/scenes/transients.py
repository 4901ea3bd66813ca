"""Default timeouts. A short interruption must disturb nothing, and a real failure must still be recovered."""
from stage import DEVICE, NO_FENCING, TWO_NODE, Cluster, scene, serve


def undisturbed(c: Cluster, nodes: int, fencing: str) -> None:
    c.default_timeouts = True
    c.form(nodes, TWO_NODE if nodes == 2 else '')
    serve(c, fencing, on='n2')
    c.keep_powered(*c.nodes)
    c.keep_running('db', 'the interruption lasted only 1.5 s')


def interrupt(c: Cluster, *hosts: str) -> None:
    c.isolate(*hosts, seconds=1.5)
    c.watch(12)
    c.expect_online(*c.nodes)


@scene(pacemaker=True)
def short_pause_of_one_of_two(c: Cluster) -> None:
    undisturbed(c, 2, DEVICE)
    c.pause('n2', 1.5)
    c.watch(12)
    c.expect_online(*c.nodes)


@scene(pacemaker=True)
def short_cut_between_two(c: Cluster) -> None:
    undisturbed(c, 2, DEVICE)
    interrupt(c, 'n2')


@scene(pacemaker=True)
def short_switch_outage(c: Cluster) -> None:
    undisturbed(c, 3, DEVICE)
    interrupt(c, 'n2', 'n3')


@scene(pacemaker=True)
def short_cut_without_fencing(c: Cluster) -> None:
    undisturbed(c, 3, NO_FENCING)
    interrupt(c, 'n2')


@scene()
def control_power_loss_is_recovered_quickly(c: Cluster) -> None:
    """The device reports the host as off, so there is nothing to wait for. It answers at once: the limit is for the cluster."""
    c.set_device(login=0, dark=0, confirmation=0)
    c.default_timeouts = True
    c.form(3)
    serve(c, DEVICE, on='n2')
    c.cut('n2|n1,n3')
    c.power_off('n2')
    c.expect_running('db', 'n1', 'n3', limit=3)
