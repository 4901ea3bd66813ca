"""Fence devices that take longer than their target needs to reboot and rejoin."""

import pytest
from lab import LAYOUTS, Crm, Lab, wait_until

# Longer than the 30 s that other requests may take.
SLOW_OUTLET = "confirmation=45"
# The power is cut only after the login. Monitors and status queries stay fast.
SLOW_LOGIN = '[ "$action" != off ] || login=38'


@pytest.mark.long
def test_the_shell_waits_for_a_slow_device() -> None:
    with Lab(2) as lab:
        cluster = Crm(lab, LAYOUTS["pair"])
        cluster.form()
        survivor, target = lab.hosts
        target.set_outlet(SLOW_OUTLET)
        first_boot = target.boot_id()

        survivor.run(f"crm -y node fence {target}")

        cluster.wait_for_member(target)
        assert target.boot_id() != first_boot


@pytest.mark.long
def test_a_node_that_rejoins_before_the_power_cut_is_reset_once() -> None:
    with Lab(2) as lab:
        cluster = Crm(lab, LAYOUTS["pair"])
        cluster.form()
        survivor, target = lab.hosts
        target.set_outlet(SLOW_LOGIN)

        target.crash()
        survivor.wait_for(f"crm history events | grep 'to reboot {target}'")
        target.power_on()
        survivor.wait_for(f"crm_node --partition | grep -w {target}")
        assert lab.fenced() == []
        wait_until("the power cut", lambda: len(lab.fenced()) == 1)

        # A second order would be given before the target is back.
        target.wait_for_boot()
        cluster.wait_for_member(target)
        assert survivor.run(f"crm history events | grep -c 'to reboot {target}'") == "1"
        assert lab.fenced() == [str(target)]
