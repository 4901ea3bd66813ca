"""Proof that each law of the soak's trials can fail, and that the evidence for them is real."""

import unittest
from contextlib import closing
from dataclasses import replace

from lab import VIP, LabTest, wait_until
from trials.clients import Probe, WebClient
from trials.laws import LAWS, Evidence, judge
from trials.plan import all_plans, draw
from trials.series import known_failures

# The client is served until second 10, and again from second 100.
GOOD = Evidence(has_ailment=True, checking_interval=15, has_survived=True, successes=[*range(10), *range(100, 110)])


class Laws(unittest.TestCase):
    def assert_breaks(self, laws: str, **changes) -> None:
        self.assertEqual(list(judge(replace(GOOD, **changes))), laws.split(), changes)

    def test_an_outage_must_reach_somebody(self) -> None:
        self.assert_breaks("honest", is_untold=True)

    def test_safe(self) -> None:
        self.assert_breaks("safe", lost={9})
        self.assert_breaks("safe", conflicts=[50])
        self.assert_breaks("", lost={9}, accepted_loss=(8, 10))
        self.assert_breaks("safe", lost={9, 101}, accepted_loss=(8, 10))
        self.assert_breaks("", lost={9}, conflicts=[50], split_brain_since=8)
        self.assert_breaks("safe", lost={7, 9}, split_brain_since=8)
        self.assert_breaks("safe", conflicts=[7], split_brain_since=8)

    def test_honest(self) -> None:
        self.assert_breaks("honest", has_survived=False)
        self.assert_breaks("", has_survived=False, is_reported=True)
        self.assert_breaks("honest", has_ailment=False, is_reported=True)
        self.assert_breaks("honest", all_clears=[(50, 51)])
        self.assert_breaks("", all_clears=[(20, 21), (98, 99)])

    def test_never_worse(self) -> None:
        outage = {"is_reported": True, "has_survived": False}
        self.assert_breaks("never-worse", pacemaker=GOOD, **outage)
        self.assert_breaks("never-worse", pacemaker=GOOD, is_failure_refused=True)
        self.assert_breaks("", pacemaker=replace(GOOD, has_survived=False), **outage)
        self.assert_breaks("", pacemaker=replace(GOOD, lost={9}), **outage)

    def test_repairable(self) -> None:
        self.assert_breaks("repairable", refusals=["refused"])
        self.assert_breaks("repairable", unrepaired="a problem remains")

    def test_gentle(self) -> None:
        self.assert_breaks("", resets_before=["node1"], resets_after=["node1"])
        self.assert_breaks("gentle", resets_after=["node1", "node1"])
        self.assert_breaks("gentle", resets_before=["node1", "node2"])
        self.assert_breaks("gentle", has_ailment=False, resets_after=["node1", "node2"])
        self.assert_breaks("gentle", has_ailment=False, resets_before=["node1"])


class Plans(unittest.TestCase):
    def test_a_seed_decides_the_trials(self) -> None:
        self.assertEqual(draw(1, 10), draw(1, 20)[:10])
        self.assertNotEqual(draw(1, 10), draw(2, 10))

    def test_known_failures_name_real_trials_and_laws(self) -> None:
        known = known_failures()
        self.assertEqual(known.keys() - all_plans().keys(), set())
        self.assertEqual([name for name, laws in known.items() if not laws or laws - LAWS.keys()], [])


class Clients(LabTest):
    @classmethod
    def prepare(cls) -> None:
        cls.hosts[0].run(f"ip address add {VIP}/24 dev eth0; systemctl start nginx")

    def test_a_filter_drops_only_what_it_matches(self) -> None:
        first, second = self.hosts
        request = f"curl -sf -m 3 http://{first.address}"
        self.lab.drop_arriving(first, [f"ip saddr {second.address}"])
        self.assertFalse(second.succeeds(request))
        self.lab.drop_arriving(first, [f"ip saddr {second.address} ip length > 1300"])
        second.wait_for(request)

    def test_a_second_owner_and_an_outage_are_seen(self) -> None:
        with closing(Probe(self.lab, "conflict", VIP)) as conflicts, closing(WebClient(self.lab, VIP)) as client:
            wait_until("the page is served", lambda: client.is_served(client.GAP))
            self.assertEqual(conflicts.times(), [])
            self.hosts[1].run(f"ip address add {VIP}/24 dev eth0")
            wait_until("the conflict is seen", conflicts.times)
            self.hosts[0].pause()
            wait_until("the outage is seen", lambda: not client.is_served(client.GAP))
