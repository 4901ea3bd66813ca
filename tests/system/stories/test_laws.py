"""Proof that each law can fail, and that the evidence for them is real."""

from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest
from lab import VIP, Conflicts, LabTest, Message, Result, WebClient, wait_until

from .administrator import TIMED_OUT, Administrator
from .ailments import FullDisk
from .evidence import CopyReport, Evidence, Kind, Period, ReportedOutage, Step
from .laws import LAWS, judge
from .story import EVENTS, Story, draw
from .test_stories import listed

# A failure at second 10 interrupts the client until second 100, and all of that is reported.
FAILURE = Step("power-loss@a", Kind.FAILURE, began=10, ended=130)
TOLD = [Message(20, "mail", "PROBLEM"), Message(20, "incident", "PROBLEM")]
OUTAGE = ReportedOutage(possible=Period(5, 101), certain=Period(15, 99))
GOOD = Evidence(15, steps=[FAILURE], successes=[*range(11), *range(100, 130)], messages=TOLD, outages=[OUTAGE])
DOWN = {"is_served": False, "was_warned": True}
REFUSED = CopyReport("node1", has_served=False, is_known_to_copy=True, is_known_to_original=True)


def changed(**changes) -> Evidence:
    """Takes fields of the evidence and of its step."""
    of_step = {name: changes.pop(name) for name in list(changes) if hasattr(FAILURE, name)}
    return replace(GOOD, steps=[replace(FAILURE, **of_step)], **changes)


def resolution(moment: float) -> list[Message]:
    return [*TOLD, Message(moment, "incident", "RESOLVED: replication has stopped", is_resolved=True)]


CASES = [
    ("", GOOD),
    ("safe", changed(lost={9})),
    ("safe", changed(conflicts=[50])),
    ("", changed(lost={9}, accepted_losses=[Period(8, 10)])),
    ("safe", changed(lost={9, 101}, accepted_losses=[Period(8, 10)])),
    ("", changed(lost={9}, conflicts=[50], split_brain_since=8)),
    ("safe", changed(lost={7, 9}, split_brain_since=8)),
    ("", changed(copies=[REFUSED])),
    ("safe", changed(copies=[REFUSED._replace(has_served=True)], split_brain_since=8)),
    ("honest", changed(copies=[REFUSED._replace(is_known_to_copy=False)])),
    ("honest", changed(copies=[REFUSED._replace(is_known_to_original=False)])),
    ("honest", changed(is_served=False)),
    ("", changed(**DOWN)),
    ("honest", changed(false_alarms=["disk-low"])),
    ("honest", changed(all_clears=[Period(50, 51)])),
    ("", changed(all_clears=[Period(20, 21), Period(98, 99)])),
    ("honest", changed(messages=TOLD[:1])),
    ("honest", changed(messages=[replace(message, moment=5) for message in TOLD])),
    ("never-worse", changed(pacemaker=GOOD, **DOWN)),
    ("", changed(pacemaker=changed(**DOWN), **DOWN)),
    ("", changed(pacemaker=changed(lost={9}), **DOWN)),
    ("repairable", changed(refusals=["refused"])),
    ("repairable", changed(unrepaired="a problem remains")),
    ("", changed(resets=["node1"], dead={"node1"})),
    ("", changed(resets=["node1"], may_cost_reset=True)),
    ("gentle", changed(resets=["node1", "node1"], dead={"node1"})),
    ("gentle", changed(resets=["node2"], dead={"node1"})),
    ("gentle", changed(resets=["node1"], left_off=["node1"], may_cost_reset=True)),
    ("protected", changed(tests_protection=True, **DOWN)),
    ("protected", changed(tests_protection=True, is_asynchronous=True, lost={3}, accepted_losses=[Period(0, 10)])),
    ("", changed(tests_protection=True, is_asynchronous=True, lost={9}, accepted_losses=[Period(0, 10)])),
    ("served", changed(ups=[Period(50, 51)])),
    ("served", changed(ups=[Period(50, 51)], is_stop_wanted=True)),
    ("", changed(ups=[Period(40, 41)], all_clears=[Period(40, 41)], checking_interval=35)),
    ("honest served", changed(ups=[Period(40, 41)], all_clears=[Period(40, 41)], checking_interval=35, has_check=True)),
    ("served", changed(waits=[Period(10, 12)])),
    ("", changed(waits=[Period(10, 12)], is_stop_wanted=True)),
    ("taken-back", changed(failed_relocations=[Period(10, 20)])),
    ("", changed(failed_relocations=[Period(10, 101)])),
    ("", changed(failed_relocations=[Period(10, 20)], can_serve=False)),
    ("", changed(moves=2)),
    ("", changed(moves=1, allowed_moves=1, must_move=True, must_serve=True)),
    ("steady", changed(moves=1, allowed_moves=0)),
    ("steady", changed(moves=2, allowed_moves=1)),
    ("steady", changed(is_restarted=True)),
    ("recovered", changed(is_left_stopped=True, **DOWN)),
    ("recovered", changed(must_serve=True, **DOWN)),
    ("recovered", changed(must_move=True)),
    ("resolved", changed(messages=resolution(50))),
    ("", changed(messages=resolution(105))),
    ("resolved", changed(messages=resolution(105), alarm="replication", ailing=Period(0, 120))),
    ("told", changed(warnings=[(0, {"disk-low"}), (200, {"disk-low"})])),
    ("", changed(warnings=[(0, {"disk-low"}), (100, set()), (200, {"disk-low"})])),
    ("", changed(warnings=[(0, {"disk-low"}), (200, {"disk-low"})], messages=[*TOLD, Message(30, "protection", "WARNING", id="disk/node1")])),
    ("told", changed(unended=["WARNING"])),
    ("nothing-lost", changed(lossless_repairs=[50], lost={9}, accepted_losses=[Period(0, 10)])),
    ("downtime", changed(outages=None)),
    ("downtime", changed(outages=[])),
    ("downtime", changed(outages=[OUTAGE._replace(possible=Period(50, 101))])),
    ("downtime", changed(outages=[OUTAGE._replace(certain=Period(15, 120))])),
    ("downtime", changed(outages=[OUTAGE._replace(possible=Period(5, 97))])),
    ("downtime", changed(outages=[OUTAGE._replace(certain=Period(15, 103))])),
    ("downtime", changed(outages=[OUTAGE._replace(is_unknown=True)])),
    ("downtime", changed(double_runs=[OUTAGE])),
    ("quiet-return", changed(returned_at=10)),
    ("", changed(returned_at=50)),
]


@pytest.mark.parametrize(("laws", "evidence"), CASES)
def test_verdict(laws: str, evidence: Evidence) -> None:
    assert list(judge(evidence)) == laws.split()


def test_every_law_can_fail() -> None:
    untested = LAWS.keys() - {laws for laws, _ in CASES}
    assert not untested, f"add evidence to CASES that breaks {untested}"


def test_only_a_problem_about_the_ailment_reports_it() -> None:
    ailment = FullDisk(SimpleNamespace(name="node2"), None, None, None)
    problem = {"code": "disk-failed", "subject": "node2", "text": ""}

    assert ailment.is_reported_by(problem)
    assert not ailment.is_reported_by(problem | {"subject": "node1"})
    assert not ailment.is_reported_by(problem | {"code": "clock-skew"})


@pytest.mark.parametrize("result", [Result(TIMED_OUT, "", ""), Result(1, "", "no daemon"), Result(101, '{"problems": []}', "panicked")])
def test_a_failed_health_check_reports_nothing(result: Result) -> None:
    administrator = Administrator(SimpleNamespace(lab=None, nodes=[]), GOOD, None)
    administrator.is_ours = True
    administrator.attempt = lambda *_, **__: result

    assert administrator.health() is None


def test_a_seed_decides_the_stories() -> None:
    assert draw(1, 10) == draw(1, 20)[:10]
    assert draw(1, 10) != draw(2, 10)


def test_drawn_stories_have_every_event_and_can_be_replayed() -> None:
    stories = draw(1, 1000)

    assert {cue.event for story in stories for cue in story.cues} == EVENTS.keys()
    assert [Story.parse(str(story)) for story in stories] == stories


@pytest.mark.parametrize("text", ["pair/nginx", "pair/nginx/boot@a", "pair/nginx/hang@c", "pair/nginx+logs/hang@a", "three/drbd/hang@a", "pair/nginx/hung-process"])
def test_an_impossible_story_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="the form|the choices|does not fit"):
        Story.parse(text)


def test_the_list_names_real_laws() -> None:
    assert set().union(*listed().values()) <= LAWS.keys()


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

    def test_a_second_owner_an_outage_and_a_move_are_seen(self) -> None:
        with closing(Conflicts(self.lab, VIP)) as conflicts, closing(WebClient(self.lab, VIP)) as client:
            wait_until("the page is served", client.is_served)
            self.assertEqual(conflicts.times(), [])
            self.hosts[1].run(f"ip address add {VIP}/24 dev eth0")
            wait_until("the conflict is seen", conflicts.times)
            self.hosts[0].pause()
            wait_until("the outage is seen", lambda: not client.is_served())
            wait_until("the move is seen", lambda: conflicts.moves)
