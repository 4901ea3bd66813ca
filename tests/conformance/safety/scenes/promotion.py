"""The primary of a pair loses power. The survivor's agent has to record the new primary in the configuration."""
from stage import DEVICE, NO_FENCING, TWO_NODE, Cluster, Failed, promotable, scene


def lose_primary(c: Cluster, fencing: str) -> None:
    c.form(2, TWO_NODE)
    c.configure(fencing, promotable(c, 'db', on='n1'), 'location not-yet db-clone rule role=Promoted -inf: #uname eq n2')
    c.given_running('db:promoted', 'n1')
    c.configure('delete not-yet')
    c.given_running('db', 'n1', 'n2')
    c.forbid('db', 'promote-failed', 'the agent could not record its promotion on {host}')
    c.hold_boot('n1')
    c.power_off('n1')
    c.expect_running('db:promoted', 'n2')
    if c.run('n2', 'crm_attribute -t crm_config -n db-primary -G -q').output != 'n2':
        raise Failed('the configuration does not name n2 as the primary')


@scene(pacemaker=True)
def control_promotion_after_fencing(c: Cluster) -> None:
    lose_primary(c, DEVICE)


@scene(pacemaker=True)
def promotion_while_quorum_is_ignored(c: Cluster) -> None:
    lose_primary(c, f'{NO_FENCING} no-quorum-policy=ignore')
