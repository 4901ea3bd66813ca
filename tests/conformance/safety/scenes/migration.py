"""Live migration and guests. Every cluster here has a fence device."""
from fixtures import CONTROL, migrate, serve_in_guest, serve_machine, set_property
from stage import Cluster, scene

MOVE, CLEAR = 'crm_resource --move -r vm -N n2', 'crm_resource --clear -r vm'


def begin_second_migration(c: Cluster) -> None:
    """vm is on its way to n2, where it has been before."""
    if not CONTROL:
        migrate(c, MOVE)
        migrate(c, CLEAR)
    migrate(c, MOVE, until='migration-begins')


@scene()
def second_migration_is_taken_back(c: Cluster) -> None:
    serve_machine(c, 'n1', seconds=4)
    begin_second_migration(c)
    c.given_done('n1', CLEAR)
    c.watch(8)
    c.expect_running('vm', 'n1')


@scene()
def service_leaves_guest_during_second_migration(c: Cluster) -> None:
    serve_in_guest(c, 'n1', 'order vm-then-db Mandatory: vm db')
    begin_second_migration(c)
    c.given_done('n1', 'crm_resource --move -r db -N n1')
    c.expect_running('db', 'n1')


@scene()
def source_restarts_during_migration(c: Cluster) -> None:
    serve_machine(c, 'n1', seconds=5)
    migrate(c, MOVE, until='migration-begins')
    c.given_done('n1', CLEAR)
    if not CONTROL:
        c.run('n1', 'crm cluster restart')
    c.given_event('vm', 'arrived')
    c.expect_running('vm', 'n1')


@scene()
def target_restarts_after_migration(c: Cluster) -> None:
    serve_machine(c, 'n2' if CONTROL else 'n1', seconds=1)
    if not CONTROL:
        migrate(c, MOVE)
    c.keep_running('vm', 'only the daemon was restarted')
    c.given_done('n2', 'crm cluster restart')
    c.watch(6)


@scene(pacemaker=True)
def target_restarts_in_maintenance_after_migration(c: Cluster) -> None:
    serve_machine(c, 'n2' if CONTROL else 'n1', seconds=1)
    if not CONTROL:
        migrate(c, MOVE)
    c.keep_running('vm', 'only the daemon was restarted, in maintenance mode')
    set_property(c, 'n1', 'maintenance-mode', 'true')
    c.watch(2)
    c.stop('n2')
    c.start('n2')
    c.given_online('n1', 'n2')
    c.watch(5)
    set_property(c, 'n1', 'maintenance-mode', 'false')
    c.watch(6)


@scene()
def host_of_guest_is_renamed(c: Cluster) -> None:
    serve_in_guest(c, 'n1')
    c.keep_running('vm', 'a node was only renamed')
    c.keep_running('db', 'a node was only renamed')
    c.run('n1', f'crm node rename {"n2" if CONTROL else "n1"} old')
    c.watch(5)
