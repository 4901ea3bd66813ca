"""A stack as most tutorials build it: with ocf:linbit:drbd, and a resource file without fencing."""

from lab import GUEST_DEADLINE, GuestLab
from services.drbd_by_hand import create_resource, on_all
from services.stacks import BANNED, NOT_BANNED, Drbd
from services.steps import expect, form_pair, locate, peer

STACK = """
op_defaults timeout=240s
primitive disk ocf:linbit:drbd params drbd_resource=r0 op monitor interval=20s role=Promoted op monitor interval=30s role=Unpromoted
clone disks disk meta promotable=true notify=true
primitive user ocf:crm:Dummy op monitor interval=10s
colocation user-on-primary inf: user disks:Promoted
order user-after-promotion Mandatory: disks:promote user:start
"""


def test_a_stale_copy_is_promoted_only_when_it_is_accepted(guests: GuestLab) -> None:
    cluster = form_pair(guests)
    Drbd(cluster).relax_timeouts()
    create_resource(cluster.nodes, settings="device /dev/drbd0; net { protocol B; ping-int 2; after-sb-1pri discard-secondary; }")
    on_all(cluster.nodes, "drbdadm down r0")
    cluster.configure(STACK)
    active = locate(cluster, "user")
    standby = peer(active)

    for risk in "neither fencing nor quorum", "protocol B", "after-sb-1pri discard-secondary":
        active.wait_for(f"crm status | grep '{risk}'")
    active.wait_for("crm status | grep ', not protected: .*user'")
    expect(active, "crm cluster health", "disk { fencing resource-and-stonith; }", 1)

    guests.cut_replication(standby)
    standby.wait_for(BANNED, GUEST_DEADLINE)
    guests.restore_replication(standby)
    standby.wait_for(NOT_BANNED, GUEST_DEADLINE)

    guests.cut_replication(standby)
    standby.wait_for(BANNED, GUEST_DEADLINE)
    active.crash(lasting=True)
    standby.wait_for(f"crm status | grep 'crm repair accept r0 {standby}'", GUEST_DEADLINE)
    standby.run(f"crm cluster wait {GUEST_DEADLINE}; drbdadm role r0 | grep ^Secondary")

    expect(standby, "crm -y repair accept r0", "is accepted")
    standby.run("drbdadm role r0 | grep ^Primary")

    standby.run("drbdsetup disk-options 0 --fencing=resource-and-stonith")
    standby.wait_for("status=$(crm status) && grep 'protocol B' <<< $status && ! grep '[*] disk on.*neither fencing' <<< $status")
