"""The answer to a request for fencing, and commits of the survivors."""
from stage import DEVICE, Cluster, Failed, expect_commit, form_with_witness, scene, serve


@scene(pacemaker=True)
def fence_request_meets_unfence(c: Cluster) -> None:
    c.form(3)
    serve(c, DEVICE, on='n2')
    c.set_device(seconds=3, works=False)
    request = c.launch('n1', 'stonith_admin --fence n2')
    c.given_event('device', 'asked n2')
    c.launch('n3', 'stonith_admin --unfence n2')
    if c.finish(request, limit=180).status == 0 and 'n2' in c.powered:
        raise Failed("'stonith_admin --fence n2' ended with 0, though every attempt has failed and n2 is on")


@scene()
def commit_with_witness_after_fencing(c: Cluster) -> None:
    form_with_witness(c, 2, 'ffsplit')
    serve(c, DEVICE, on='n2')
    c.hold_boot('n2')
    c.power_off('n2')
    c.given_running('db', 'n1')
    expect_commit(c, 'n1', 'it has the vote of the witness and n2 is fenced')


@scene()
def commit_with_witness_after_clean_stop(c: Cluster) -> None:
    form_with_witness(c, 2, 'ffsplit')
    serve(c, DEVICE, on='n2')
    c.stop('n2')
    c.given_running('db', 'n1')
    expect_commit(c, 'n1', 'it has the vote of the witness and n2 has left cleanly')


@scene(pacemaker=True)
def commit_with_tie_breaker_after_fencing(c: Cluster) -> None:
    c.form(4, 'auto_tie_breaker: 1')
    serve(c, DEVICE, 'location db-next db 50: n1', on='n3')
    c.hold_boot('n3', 'n4')
    c.power_off('n3', 'n4')
    c.given_running('db', 'n1')
    for node in ('n3', 'n4'):
        c.run('n1', f'crm -F node clearstate {node}')
    expect_commit(c, 'n1', 'it has quorum, and n3 and n4 are fenced and confirmed as off')
