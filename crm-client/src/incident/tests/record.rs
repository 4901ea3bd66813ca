//! Histories with the coordinators' record. Those of the other modules have none, like the histories of release 0.5.

use super::*;

impl Story {
    /// n1 coordinates all nodes, and has recorded `web` and `vm` on n1, and `mail` on n2.
    pub(super) fn recorded() -> Story {
        let mut story = Story::new();
        story.term(0, "n1", true);
        story.record(500, "n1", "web vm", "up", "n1");
        story.record(500, "n1", "mail", "up", "n2");
        story
    }

    /// The nodes that record the next events begin a term.
    pub(super) fn term(&mut self, time: u64, coordinator: &str, is_quorate: bool) {
        let members = names(self.side);
        let event = self.add(time, Code::TermBegun, coordinator, &[]);
        event.nodes = members;
        event.action = if is_quorate { Event::QUORATE.into() } else { String::new() };
    }

    pub(super) fn record(
        &mut self,
        time: u64,
        coordinator: &str,
        services: &str,
        status: &str,
        nodes: &str,
    ) {
        let event = self.add(time, Code::ServiceState, coordinator, &[]);
        event.active = names(services);
        event.action = status.into();
        event.nodes = names(nodes);
        event.reason = "it has no real server".into();
    }

    /// n1 falls silent at 60 s, and the others record that `vm` is down.
    fn without_n1() -> (Story, u64) {
        let mut story = Story::recorded();
        let loss = story.by("n2 n3").lose(60_000, "n1");
        story.term(63_000, "n2", true);
        story.record(63_000, "n2", "vm", "down", "");
        (story, loss)
    }

    /// An administrator's commit is answered by an operation on n2.
    fn commit_for(&mut self, time: u64, action: &str) -> &mut Event {
        let commit = self.add(time, Code::Commit, "n1", &[]);
        commit.author = "ann".into();
        let commit = commit.id;

        let plan = self.plan(time, &[commit]);
        self.op(time + 100, action, "mail", "n2", plan)
    }

    /// The kind of each outage of a service, and its bounds in milliseconds.
    fn bounds(&self, service: &str) -> Vec<(OutageKind, u64, u64)> {
        let outages = self.outages_of(service);
        outages.iter().map(|outage| (outage.kind, outage.at_least_ms, outage.at_most_ms)).collect()
    }
}

#[test]
fn an_outage_lasts_from_the_last_heartbeat_to_the_first_answer() {
    let (mut story, loss) = Story::without_n1();
    let plan = story.fence(63_000, "n1", loss);
    story.op(65_500, "start", "vm", "n2", plan);
    story.record(80_000, "n2", "vm", "up", "n2");

    assert_eq!(story.bounds("vm"), [(OutageKind::Down, 12_000, 20_500)]);
    assert_eq!(story.periods("vm"), ["0 Up n1", "59 Down", "80 Up n2"]);
    assert_eq!(story.only().placements[0].node, "n2");
}

#[test]
fn the_record_of_a_side_that_is_fenced_does_not_count() {
    let (mut story, _) = Story::without_n1();
    story.by("n1").lose(60_000, "n2 n3");
    story.term(63_010, "n1", true);
    story.record(63_010, "n1", "vm", "up", "n1");
    story.start(90_000, "n2", "reset");

    assert_eq!(story.bounds("vm"), []);
    assert_eq!(story.periods("vm"), ["0 Up n1"]);
}

#[test]
fn the_record_of_a_side_without_quorum_counts_only_after_the_other_has_ended() {
    let mut story = Story::recorded();
    story.by("n1 n2").lose(60_000, "n3");
    story.term(63_000, "n1", true);
    story.record(63_000, "n1", "vm", "up", "n1");
    let loss = story.by("n3").lose(60_000, "n1 n2");
    story.lose_quorum(63_000, loss);
    story.term(63_000, "n3", false);
    story.record(63_000, "n3", "vm", "down", "");
    assert_eq!(story.periods("vm"), ["0 Up n1"]);

    story.start(500_000, "n1", "reset");
    story.entries.last_mut().unwrap().event.interval_ms = 200_000;
    assert_eq!(story.periods("vm"), ["0 Up n1", "300 Down"]);
}

#[test]
fn a_service_that_both_sides_have_recorded_as_up_has_run_twice() {
    let (mut story, loss) = Story::without_n1();
    let lease = story.add(64_000, Code::LeaseExpired, "n1", &[loss]).id;
    let plan = story.plan(64_000, &[lease]);
    story.op(65_000, "start", "vm", "n2", plan);
    story.record(65_000, "n2", "vm", "up", "n2");

    story.by("n1").lose(60_010, "n2 n3");
    story.term(63_010, "n1", false);
    story.record(63_010, "n1", "vm", "up", "n1");

    story.by(ALL).add(100_000, Code::Joined, "n1", &[loss]);
    story.term(100_000, "n2", true);
    story.record(100_000, "n2", "vm", "up", "n1 n2");
    story.record(101_000, "n2", "vm", "up", "n2");

    let incident = story.only();
    assert_eq!(
        story.bounds("vm"),
        [(OutageKind::RanTwice, 36_000, 36_000), (OutageKind::Down, 0, 5500)]
    );
    assert_eq!(incident.outages[0].from, ["n1", "n2"]);
    assert!(incident.advice[0].contains("Fencing"), "{}", text(&incident));
}

#[test]
fn a_service_that_outlives_its_daemon_has_no_outage() {
    let (mut story, _) = Story::without_n1();
    story.start(64_000, "n1", "crash");
    story.by(ALL).term(64_100, "n2", true);
    story.record(64_100, "n2", "vm", "probing", "");
    story.record(64_500, "n2", "vm", "up", "n1");

    assert_eq!((story.bounds("vm"), story.only().class), (Vec::new(), Class::Minor));
}

#[test]
fn a_blackout_is_inferred_from_the_last_sign_of_life() {
    let mut story = Story::recorded();
    for node in ["n1", "n2", "n3"] {
        story.start(620_000, node, "reset");
        story.entries.last_mut().unwrap().event.interval_ms = 120_000;
    }
    story.by(ALL).term(621_000, "n1", true);
    story.record(621_000, "n1", "mail", "probing", "");
    story.record(622_000, "n1", "mail", "down", "");
    story.commit_for(625_900, "start");
    story.record(626_000, "n1", "mail", "up", "n2");

    assert_eq!(story.bounds("mail"), [(OutageKind::Down, 5500, 126_000)]);
}

#[test]
fn a_restart_that_fails_is_one_outage_from_the_stop_to_the_recovery() {
    let mut story = Story::recorded();
    for time in [60_000, 75_000] {
        story.record(time, "n1", "mail", "stopped", "");
        story.commit_for(time, "stop");
        story.record(time + 200, "n1", "mail", "down", "");
        story.commit_for(time + 200, "start").failed = true;
        story.record(time + 500, "n1", "mail", "stuck", "");
    }
    story.commit_for(86_600, "start");
    story.record(86_700, "n1", "mail", "up", "n2");

    let incident = story.only();
    assert_eq!(
        incident.title,
        "start of mail failed on n2: it was running, but not in the expected role"
    );
    assert_eq!(incident.impact, "mail was down for 26.1s to 26.8s");
    assert_eq!(incident.evidence[0], "It happened after ann changed the configuration.");
}

#[test]
fn a_long_stop_is_planned_although_the_next_start_fails() {
    let mut story = Story::recorded();
    story.record(60_000, "n1", "mail", "stopped", "");
    story.commit_for(60_000, "stop");
    story.record(500_000, "n1", "mail", "down", "");
    story.commit_for(500_000, "start").failed = true;

    assert_eq!(story.periods("mail"), ["0 Up n2", "59 Stopped", "500 Down"]);
}

#[test]
fn a_failed_service_that_is_disabled_is_down_until_then() {
    let mut story = Story::recorded();
    story.fail(100_000, "monitor", "mail", "n2", 0);
    story.record(100_000, "n1", "mail", "down", "");
    story.record(110_000, "n1", "mail", "stopped", "");
    story.record(500_000, "n1", "mail", "down", "");
    story.commit_for(500_000, "start");
    story.record(500_100, "n1", "mail", "up", "n2");

    assert_eq!(story.periods("mail"), ["0 Up n2", "89 Down", "110 Stopped", "500 Up n2"]);
}

#[test]
fn a_planned_stop_is_a_failure_only_if_the_service_stays_stuck() {
    let class = |stuck_ms: u64| {
        let mut story = Story::recorded();
        story.record(60_000, "n1", "mail", "down", "");
        story.commit_for(60_000, "stop");
        story.record(60_200, "n1", "mail", "stuck", "");
        story.commit_for(60_200 + stuck_ms, "start");
        story.record(60_300 + stuck_ms, "n1", "mail", "up", "n2");
        story.only().class
    };

    assert_eq!([5000, 20_000].map(class), [Class::Planned, Class::Failure]);
}

#[test]
fn a_service_that_is_stuck_without_an_event_is_an_incident_of_its_own() {
    let mut story = Story::recorded();
    story.record(100_000, "n1", "mail", "stuck", "");
    story.record(200_000, "n1", "mail", "up", "n2");

    let incident = story.only();
    assert_eq!(
        (incident.title.as_str(), incident.class),
        ("it has no real server", Class::Failure)
    );
    assert_eq!(incident.impact, "mail was down for 97.0s to 1m40s");
}

#[test]
fn neither_a_cleanup_nor_a_new_member_is_an_outage() {
    let mut story = Story::recorded();
    story.record(100_000, "n1", "mail", "probing", "");
    story.record(100_500, "n1", "mail", "up", "n2");

    story.record(200_000, "n1", "mail", "down", "n2");
    story.commit_for(200_000, "start");
    story.record(200_100, "n1", "mail", "up", "n2");

    assert_eq!(story.analyze().incidents, []);
}

#[test]
fn maintenance_is_not_observed() {
    let mut story = Story::recorded();
    story.record(100_000, "n1", "mail", "unknown", "n2");
    story.record(200_000, "n1", "mail", "up", "n2");

    assert_eq!(story.periods("mail"), ["0 Up n2", "100 Unknown", "200 Up n2"]);
}

#[test]
fn a_checkpoint_within_an_outage_or_a_stop_changes_no_period() {
    let mut story = Story::recorded();
    story.fail(100_000, "monitor", "mail", "n2", 0);
    story.record(100_000, "n1", "mail", "down", "");
    story.add(300_000, Code::Commit, "n1", &[]);
    story.record(300_000, "n1", "mail", "stopped", "");
    story.record(500_000, "n1", "mail", "down", "");
    story.commit_for(500_000, "start").failed = true;
    story.commit_for(700_000, "start");
    story.record(700_100, "n1", "mail", "up", "n2");

    let sums = |analysis: Analysis| {
        let services = analysis.availability(None, None).services.into_iter();
        Vec::from_iter(services.map(|own| (own.unplanned_ms, own.planned_ms, own.observed_ms)))
    };
    for time in [50_000, 200_000, 400_000, 600_000] {
        let staged = archive::in_stages_with(&story, &[time, 1_000_000], |_| cib());
        assert_eq!(sums(staged), sums(story.analyze()), "{time}");
    }
}

#[test]
fn the_services_of_a_node_that_nobody_has_seen_fail_are_unknown_until_it_is_given_up() {
    let mut story = Story { missing: "n1 n3", ..Story::recorded() };
    story.boot(300_000, "n2", "reset", 200_000);
    story.term(301_000, "n2", true);
    story.record(301_000, "n2", "vm", "down", "");
    assert!(story.only().impact.contains("vm is UNKNOWN"), "{}", story.only().impact);

    let confirmation = story.add(373_000, Code::ConfirmedOff, "n1", &[]).id;
    let plan = story.plan(373_000, &[confirmation]);
    story.op(374_000, "start", "vm", "n2", plan);
    story.record(374_000, "n2", "vm", "up", "n2");
    assert_eq!(story.periods("vm"), ["0 Up n1", "200 Down", "374 Up n2"]);

    // Its own account is better.
    let id = story.only().id;
    story.missing = "n3";
    story.boot(500_000, "n1", "reset", 225_000);
    story.by("n1 n2").add(501_000, Code::Joined, "n1", &[]);
    assert_eq!(story.only().id, id);
    assert_eq!(story.periods("vm"), ["0 Up n1", "225 Down", "374 Up n2"]);
}

#[test]
fn the_outage_of_a_deleted_service_ends_with_it() {
    let mut story = Story::recorded();
    story.record(1000, "n1", "gone", "up", "n2");
    story.fail(100_000, "monitor", "gone", "n2", 0);
    story.record(100_000, "n1", "gone", "down", "");
    story.record(220_000, "n1", "gone", "removed", "");

    assert_eq!(story.only().impact, "gone was down for 2m00s to 2m10s");
}

#[test]
fn a_primitive_has_no_history_of_its_own_while_it_is_in_a_group() {
    let mut story = Story::recorded();
    story.record(20_000, "n1", "vm", "removed", "");
    story.record(200_000, "n1", "vm", "up", "n2");

    assert_eq!(story.periods("vm"), ["0 Up n1", "20 Unknown", "200 Up n2"]);
}

#[test]
fn a_stop_of_the_whole_cluster_is_planned_however_long_it_lasts() {
    let mut story = Story::recorded();
    story.record(60_000, "n1", "mail", "down", "");
    story.commit_for(60_000, "stop");
    story.record(60_200, "n1", "mail", "stuck", "");
    for node in ["n1", "n2", "n3"] {
        story.by(node).add(61_000, Code::Stopped, node, &[]);
        story.start(90_000, node, "orderly");
    }
    story.by(ALL).term(91_000, "n1", true);
    story.record(91_000, "n1", "mail", "down", "");
    story.commit_for(92_000, "start");
    story.record(92_100, "n1", "mail", "up", "n2");

    assert_eq!(story.only().class, Class::Planned);
}

#[test]
fn an_earlier_fault_that_has_spared_a_service_does_not_date_its_outage() {
    let (mut story, loss) = Story::without_n1();
    story.fail(20_000, "monitor", "vm", "n1", 0);
    let plan = story.fence(63_000, "n1", loss);
    story.op(65_500, "start", "vm", "n2", plan);
    story.record(65_500, "n2", "vm", "up", "n2");

    assert_eq!(story.periods("vm"), ["0 Up n1", "59 Down", "65 Up n2"]);
}

#[test]
fn a_blackout_counts_although_the_service_is_started_without_a_confirmation() {
    let mut story = Story::recorded();
    story.boot(300_000, "n2", "reset", 200_000);
    story.term(301_000, "n2", true);
    story.record(301_000, "n2", "vm", "probing", "");
    story.record(321_000, "n2", "vm", "down", "");
    story.op(322_000, "start", "vm", "n2", 0);
    story.record(322_000, "n2", "vm", "up", "n2");

    story.boot(330_000, "n1", "reset", 225_000);
    story.by("n1 n2").add(331_000, Code::Joined, "n1", &[]);

    assert_eq!(story.periods("vm"), ["0 Up n1", "225 Down", "322 Up n2"]);
}

#[test]
fn the_record_of_a_paused_side_does_not_count() {
    let pause = |story: &mut Story, node: &'static str, from: u64, until: u64| {
        let pause = story.by(node).add(until, Code::Paused, node, &[]);
        pause.duration_ms = until - from;
        pause.interval_ms = TIMEOUT;
    };

    let mut story = Story::recorded();
    story.by("n1").lose(60_000, "n2");
    story.term(63_000, "n1", true);
    story.record(63_000, "n1", "vm", "up", "n1");

    pause(&mut story, "n2", 60_000, 100_000);
    story.term(100_200, "n2", true);
    story.record(100_200, "n2", "vm", "down", "");
    story.op(101_000, "start", "vm", "n2", 0);
    story.record(101_000, "n2", "vm", "up", "n2");

    pause(&mut story, "n1", 80_000, 150_000);
    story.by("n1 n2").term(150_000, "n1", true);
    story.record(150_000, "n1", "vm", "up", "n2");

    assert_eq!(story.periods("vm"), ["0 Up n1", "79 Down", "101 Up n2"]);
}

#[test]
fn a_service_may_answer_before_its_start_returns() {
    let mut story = Story::recorded();
    let failure = story.fail(60_000, "monitor", "vm", "n1", 0);
    story.record(60_000, "n1", "vm", "down", "");
    let plan = story.plan(60_010, &[failure]);
    story.op(62_200, "start", "vm", "n1", plan).duration_ms = 2100;
    story.record(62_200, "n1", "vm", "up", "n1");

    let [(OutageKind::Down, at_least_ms, _)] = story.bounds("vm")[..] else { panic!() };
    assert_eq!(at_least_ms, 100);
}

#[test]
fn a_standby_just_after_the_return_of_a_node_is_no_part_of_its_failure() {
    let mut story = Story::recorded();
    let loss = story.by("n1 n2").lose(60_000, "n3");
    let join = story.by(ALL).add(90_000, Code::Joined, "n3", &[loss]).id;
    let standby = story.add(90_100, Code::Attribute, "n1", &[]);
    standby.action = "standby".into();
    let standby = standby.id;

    let plan = story.plan(90_200, &[join, standby]);
    story.op(90_400, "stop", "vm", "n1", plan);
    story.record(90_400, "n1", "vm", "down", "");
    story.op(91_400, "start", "vm", "n2", plan);
    story.record(91_400, "n1", "vm", "up", "n2");

    let incidents = story.analyze().incidents;
    let with_outage = incidents.iter().filter(|incident| !incident.outages.is_empty());
    assert_eq!(Vec::from_iter(with_outage.map(|incident| incident.class)), [Class::Planned]);
}

#[test]
fn a_loss_that_the_service_has_survived_does_not_begin_its_next_interruption() {
    let mut story = Story::recorded();
    story.by("n3").lose(60_000, "n1");
    story.by("n1 n2").lose(60_000, "n3");
    story.by(ALL).term(69_000, "n1", true);
    story.record(69_000, "n1", "vm", "up", "n1");

    let commit = story.add(70_000, Code::Commit, "n1", &[]).id;
    let plan = story.plan(70_000, &[commit]);
    story.op(70_200, "stop", "vm", "n1", plan);
    story.record(70_200, "n1", "vm", "down", "");
    story.op(71_200, "start", "vm", "n2", plan);
    story.record(71_200, "n1", "vm", "up", "n2");

    let incidents = story.analyze().incidents;
    let interrupts =
        |incident: &&Incident| incident.outages.iter().any(|outage| outage.service == "vm");
    let classes = incidents.iter().filter(interrupts).map(|incident| incident.class);
    assert_eq!(Vec::from_iter(classes), [Class::Planned]);
}

#[test]
fn the_return_of_a_node_during_the_recovery_does_not_prolong_the_detection() {
    let mut story = Story::recorded();
    story.add(59_000, Code::Commit, "n1", &[]);
    let loss = story.by("n2 n3").lose(60_000, "n1");
    story.term(63_000, "n2", true);
    story.record(63_000, "n2", "vm", "down", "");
    let plan = story.fence(63_000, "n1", loss);

    story.start(70_000, "n1", "reset");
    story.by(ALL).op(75_000, "start", "vm", "n2", plan);
    story.record(75_000, "n2", "vm", "up", "n2");

    let [outage] = &story.outages_of("vm")[..] else { panic!() };
    assert_eq!(outage.began.earliest_ms + outage.phases.detection_ms, T0 + 63_000);
}
