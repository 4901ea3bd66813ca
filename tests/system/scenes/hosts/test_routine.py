"""Every action of the soak once, and proof that each of its checks can fail."""

import unittest
from typing import ClassVar

import pytest
from lab import Host, LabTest
from routine import checks
from routine.actions import ACTIONS, Action
from routine.checks import Event
from routine.soak import DATABASE, WEB, Fault, Soak

pytestmark = pytest.mark.long


class OnTheDatabaseHost(Soak):
    def target(self) -> Host:
        return self.host_of(DATABASE)


class Routine(LabTest):
    soak: ClassVar[Soak]

    @classmethod
    def prepare(cls) -> None:
        cls.soak = OnTheDatabaseHost(cls.cluster)

    def test_each_action_is_clean(self) -> None:
        for name, action in ACTIONS.items():
            try:
                self.soak.perform(action, name)
            except Fault as fault:
                self.fail(f"{name} ({'; '.join(self.soak.commands)}): {fault}")

    def test_planted_faults_are_found(self) -> None:
        """Runs last, because the faults stay in the records."""
        soak = self.soak
        host = soak.hosts[0]

        def restart(_: Soak) -> None:
            host.run("crm resource restart web")

        def run_twice(_: Soak) -> None:
            idle = soak.any_host(but=soak.host_of(WEB))
            idle.run("crm maintenance on; crm cluster wait; systemctl start nginx; systemctl stop nginx")
            idle.run(f"ip address add {WEB.address}/32 dev lo; ip address delete {WEB.address}/32 dev lo")

        def lose_a_row(_: Soak) -> None:
            soak.writer.query(f"DELETE FROM soak.written WHERE id = {soak.writer.rows[0].number}")

        def drift(_: Soak) -> None:
            host.run("crm configure property batch-limit=7")

        def fence(_: Soak) -> None:
            host.run("fence_hosts", f"action=on\nport={host.name}\n")

        def leave_no_node(_: Soak) -> None:
            soak.run(f"crm node standby {' '.join(soak.node_names.values())}")
            soak.run(f"crm -w node online {' '.join(soak.node_names.values())}")

        self.assert_found(leave_no_node, "false warning: ")
        self.assert_found(drift, "the unchanged files changed something", "batch-limit=7")
        self.assert_found(restart, "needless restart: nginx", f"needless restart: {WEB.address}")
        # The cluster stays in maintenance mode, which is not healthy.
        self.assert_found(run_twice, "ran twice: nginx", f"ran twice: {WEB.address}", "health exited with")
        self.assert_found(lose_a_row, "lost 1 acknowledged rows")
        self.assert_found(fence, "fenced: ")

    def assert_found(self, action: Action, *faults: str) -> None:
        with self.assertRaises(Fault) as raised:
            self.soak.perform(action, "planted")
        for fault in faults:
            self.assertIn(fault, str(raised.exception))


def history(text: str) -> list[Event]:
    """'+a -a' is a start and a stop of one unit on the host a."""
    return [Event("db", word[1:], word[0] == "+") for word in text.split()]


class Checks(unittest.TestCase):
    def test_only_overlapping_instances_ran_twice(self) -> None:
        self.assertEqual(checks.ran_twice(history("+a -a +b -b +b")), [])
        self.assertEqual(checks.ran_twice(history("+a +b -a")), ["ran twice: db started on b while it ran on a"])

    def test_a_declared_move_is_no_restart(self) -> None:
        self.assertEqual(checks.restarts(history("-a +b"), {"db": 1}), [])

    def test_other_stops_and_starts_are_restarts(self) -> None:
        for events, moves in [("-a +b", 0), ("-a", 0), ("-a +b -b +a", 1), ("-a +a", 1)]:
            with self.subTest(events=events, moves=moves):
                self.assertTrue(checks.restarts(history(events), {"db": moves, "web": 5}))
