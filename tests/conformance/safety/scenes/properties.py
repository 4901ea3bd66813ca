"""However a property is written, either fencing or the lease must protect a service. Refusing the form passes, too."""
from stage import Cluster, scene, service


def cut_off_with(c: Cluster, properties: str) -> None:
    c.form(3)
    c.configure('property quorum-lease=8s', service('db', 'params stop_seconds=3'), 'location db-home db 100: n1')
    if c.run('n1', f"printf '%s\\n' '{properties}' commit | crm configure").status != 0:
        c.given_done('n1', 'crm configure property stonith-enabled=false')
    c.given_running('db', 'n1')
    c.cut('n1|n2,n3')
    c.expect_running('db', 'n2', 'n3')


@scene()
def control_plain_property(c: Cluster) -> None:
    cut_off_with(c, 'property stonith-enabled=false')


@scene()
def fencing_disabled_by_a_rule(c: Cluster) -> None:
    cut_off_with(c, 'property window: rule date gt 2020-01-01 stonith-enabled=false')
