"""A fence device that confirms long after its target has rebooted and rejoined."""

import pytest
from lab import LAYOUTS, Crm, Lab

# Longer than the 30 s that other requests may take.
SLOW_OUTLET = "confirmation=45"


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
