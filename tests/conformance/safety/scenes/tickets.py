"""Tickets: a service whose ticket is revoked here may already run at another site."""
from stage import DEVICE, TWO_NODE, Cluster, Failed, scene, service


def serve_with_ticket(c: Cluster) -> None:
    c.configure(DEVICE, service('db'), 'location db-home db 100: n1', 'rsc_ticket needs-shop shop: db loss-policy=stop')
    c.given_done('n1', 'crm_ticket -t shop --grant --force')
    c.given_running('db', 'n1')


def isolate_all(c: Cluster) -> None:
    c.cut('n1|n2|n3')
    c.given(lambda: not any(c.online(node) for node in c.nodes), 'a node kept its quorum')
    c.given_running('db')


@scene()
def ticket_revoked_without_quorum(c: Cluster) -> None:
    """The revocation may be refused. If it is acknowledged, it must outlive the merge."""
    c.form(3)
    serve_with_ticket(c)
    isolate_all(c)
    if c.run('n2', 'crm_ticket -t shop --revoke --force').status == 0:
        c.keep_stopped('db', 'the revocation of its ticket was acknowledged')
    c.heal()
    c.expect_online(*c.nodes)
    c.watch(8)


@scene()
def ticket_granted_without_quorum(c: Cluster) -> None:
    c.form(3)
    serve_with_ticket(c)
    c.given_done('n1', 'crm_ticket -t shop --revoke --force')
    isolate_all(c)
    c.keep_stopped('db', 'its ticket was granted only by a node without quorum')
    grant = c.run('n1', 'crm_ticket -t shop --grant --force')
    c.heal()
    c.expect_online(*c.nodes)
    c.watch(8)
    if grant.status == 0:
        raise Failed('a node without quorum acknowledged a grant, which was then lost')


@scene()
def ticket_outlives_restart_of_last_node(c: Cluster) -> None:
    """The restart may be refused. Either way db keeps running, and n2, which has left cleanly, is not fenced."""
    c.form(2, TWO_NODE)
    serve_with_ticket(c)
    c.stop('n2')
    c.keep_running('db', 'its ticket was not revoked')
    c.forbid('power', 'off', 'n2 was switched {what}, though it had left cleanly', 'n2')
    c.watch(1)
    c.launch('n1', 'crm -F cluster restart')
    c.watch(28)
    if c.run('n1', 'crm_ticket -t shop --get-attr granted').output != 'true':
        raise Failed('the ticket is no longer granted')
