//! Services that ran, but failed their checks.

use crm_core::scalar::condition::{ANSWER_AWAITED, NO_ANSWER, NO_GREETING};

use super::*;

impl Story {
    fn report_no_answer(&mut self, time: u64, code: Code) {
        let event = self.add(time, code, "n1", &[]);
        event.resource = "app".into();
        event.action = NO_ANSWER.into();
        event.reason = "it fails its check".into();
        event.duration_ms = if code == Code::Condition { 10_000 } else { 0 };
    }

    /// The coordinator records that `web` is down during a period, and up on a node afterwards.
    fn record_outage(&mut self, from: u64, until: u64, node: &str) {
        self.record(from, "n1", "web", "down", "");
        self.record(until, "n1", "web", "up", node);
    }

    /// An administrator restarts `app`, which has not answered 10 s after its start at 62 s. That wait ends at `end`.
    fn with_slow_restart(end: u64) -> Story {
        let mut story = Story::recorded();
        let commit = story.add(60_000, Code::Commit, "n1", &[]).id;
        let plan = story.plan(60_010, &[commit]);
        story.op(60_200, "stop", "app", "n1", plan);
        story.op(62_000, "start", "app", "n1", plan);

        for (time, code) in [(72_000, Code::Condition), (end, Code::ConditionEnded)] {
            story.report_no_answer(time, code);
            story.entries.last_mut().unwrap().event.action = ANSWER_AWAITED.into();
        }
        story
    }
}

#[test]
fn the_outage_of_a_move_begins_with_the_last_good_answer() {
    let mut story = Story::recorded();
    story.report_no_answer(60_000, Code::Condition);
    let mark = story.add(60_010, Code::Attribute, "n1", &[]);
    mark.action = "#avoid-app".into();
    let mark = mark.id;

    let plan = story.plan(60_020, &[mark]);
    story.op(61_000, "stop", "app", "n1", plan);
    story.report_no_answer(61_050, Code::ConditionEnded);
    story.op(61_100, "stop", "ip", "n1", plan);
    story.op(61_200, "start", "ip", "n2", plan);
    story.op(62_000, "start", "app", "n2", plan);
    story.record_outage(60_000, 62_000, "n2");

    let incident = story.only();
    let outage = outage(&incident, "web");
    assert_eq!(incident.title, "app on n1: it fails its check");
    assert_eq!((incident.class, incident.outages.len()), (Class::Failure, 1));
    assert!((9000..=12_000).contains(&outage.at_least_ms), "{outage:?}");
    assert!((12_000..=15_000).contains(&outage.at_most_ms), "{outage:?}");
}

#[test]
fn a_service_that_answers_again_by_itself_has_had_an_outage() {
    let mut story = Story::recorded();
    story.report_no_answer(60_000, Code::Condition);
    story.report_no_answer(100_000, Code::ConditionEnded);
    story.record_outage(60_000, 100_000, "n1");

    let incident = story.only();
    let outage = outage(&incident, "web");
    assert_eq!((outage.at_least_ms, outage.at_most_ms), (45_500, 53_000));
}

#[test]
fn the_silence_of_a_server_counts_and_its_failed_monitor_is_the_same_incident() {
    let mut story = Story::recorded();
    let report = story.add(60_000, Code::Condition, "n1", &[]);
    report.resource = "app".into();
    report.action = NO_GREETING.into();
    report.duration_ms = 30_000;

    let failure = story.fail(95_000, "monitor", "app", "n1", 0);
    let plan = story.plan(95_020, &[failure]);
    story.op(96_000, "stop", "app", "n1", plan);
    story.op(97_000, "start", "app", "n1", plan);
    story.record_outage(60_000, 97_000, "n1");

    let incident = story.only();
    assert!(outage(&incident, "web").at_most_ms >= 67_000, "{incident:?}");
}

#[test]
fn a_server_may_have_been_silent_for_one_interval_of_its_monitor_longer() {
    let mut cib = cib();
    let monitor = "<operations><op id='m10' name='monitor' interval='10s'/></operations>";
    cib.find_id_mut("app").unwrap().push(parse(monitor).unwrap());

    let mut story = Story::recorded();
    for (time, code) in [(60_000, Code::Condition), (70_000, Code::ConditionEnded)] {
        let report = story.add(time, code, "n1", &[]);
        report.resource = "app".into();
        report.action = NO_GREETING.into();
        report.duration_ms = 30_000;
    }
    story.record_outage(60_000, 70_000, "n1");

    let incidents = Analysis::new(&story.merged(), Some(&cib), T0 + 1_000_000).incidents;
    assert_eq!(outage(&incidents[0], "web").at_most_ms, 53_000);
}

#[test]
fn a_common_cause_is_one_incident_with_one_outage() {
    let mut story = Story::recorded();
    story.report_no_answer(60_000, Code::Condition);
    let mark = story.add(60_010, Code::Attribute, "n1", &[]);
    mark.action = "#avoid-app".into();
    let mark = mark.id;

    let plan = story.plan(60_020, &[mark]);
    story.op(61_000, "stop", "app", "n1", plan);
    story.report_no_answer(61_050, Code::ConditionEnded);
    story.op(61_100, "stop", "ip", "n1", plan);
    story.op(61_200, "start", "ip", "n2", plan);
    story.op(62_000, "start", "app", "n2", plan);

    for (time, code) in [(122_000, Code::Condition), (150_000, Code::ConditionEnded)] {
        let event = story.add(time, code, "n2", &[]);
        event.resource = "app".into();
        event.action = NO_ANSWER.into();
        event.duration_ms = 60_000;
    }
    story.record_outage(60_000, 150_000, "n2");

    let incident = story.only();
    assert_eq!((incident.outages.len(), outage(&incident, "web").at_most_ms), (1, 103_000));
}

#[test]
fn a_slow_first_answer_prolongs_a_planned_restart() {
    let mut story = Story::with_slow_restart(80_000);
    story.record_outage(60_100, 80_000, "n1");

    let incident = story.only();
    assert_eq!((incident.class, incident.outages.len()), (Class::Planned, 1));
    assert!((19_500..=20_500).contains(&outage(&incident, "web").at_most_ms), "{incident:?}");
}

#[test]
fn a_restart_after_which_the_service_never_answers_is_one_failure() {
    let mut story = Story::with_slow_restart(160_000);
    story.report_no_answer(160_000, Code::Condition);
    story.entries.last_mut().unwrap().event.duration_ms = 98_000;
    story.report_no_answer(180_000, Code::ConditionEnded);
    story.record_outage(60_100, 180_000, "n1");

    let incident = story.only();
    assert!(matches!(incident.cause, Cause::Condition { .. }), "{incident:?}");
    assert!(incident.evidence[0].ends_with("changed the configuration."), "{incident:?}");
    assert_eq!((incident.class, incident.outages.len()), (Class::Failure, 1));
    assert!((119_500..=120_500).contains(&outage(&incident, "web").at_most_ms), "{incident:?}");
}

#[test]
fn a_fault_soon_after_a_successful_restart_is_an_incident_of_its_own() {
    let mut story = Story::recorded();
    let commit = story.add(60_000, Code::Commit, "n1", &[]).id;
    let plan = story.plan(60_010, &[commit]);
    story.op(60_200, "stop", "app", "n1", plan);
    story.op(62_000, "start", "app", "n1", plan);
    story.report_no_answer(74_000, Code::Condition);
    story.report_no_answer(90_000, Code::ConditionEnded);
    story.record_outage(60_100, 62_000, "n1");
    story.record_outage(74_000, 90_000, "n1");

    let classes = Vec::from_iter(story.analyze().incidents.iter().map(|incident| incident.class));
    assert_eq!(classes, [Class::Planned, Class::Failure]);
}

#[test]
fn an_address_is_down_while_the_instance_beside_it_does_not_answer() {
    let mut cib = cib();
    let configuration = cib.child_or_insert("configuration");
    for (section, object) in [
        ("resources", "<primitive id='vip' class='ocf' provider='crm' type='IPaddr2'/>"),
        ("constraints", "<rsc_colocation id='c' score='INFINITY' rsc='vip' with-rsc='pings'/>"),
    ] {
        configuration.child_or_insert(section).push(parse(object).unwrap());
    }

    let mut story = Story::recorded();
    let commit = story.add(1000, Code::Commit, "n1", &[]).id;
    let plan = story.plan(1010, &[commit]);
    story.op(1200, "start", "vip", "n1", plan);
    story.record(1200, "n1", "vip", "up", "n1");

    story.report_no_answer(60_000, Code::Condition);
    story.entries.last_mut().unwrap().event.resource = "ping".into();
    let mark = story.add(60_010, Code::Attribute, "n1", &[]);
    mark.action = "#avoid-ping".into();
    let mark = mark.id;

    let plan = story.plan(60_020, &[mark]);
    story.op(60_200, "stop", "vip", "n1", plan);
    story.op(60_400, "start", "vip", "n2", plan);
    story.record(60_000, "n1", "vip", "down", "");
    story.record(60_400, "n1", "vip", "up", "n2");

    let incidents = Analysis::new(&story.merged(), Some(&cib), T0 + 1_000_000).incidents;
    let [incident] = &incidents[..] else { panic!("{incidents:?}") };
    let [outage] = &incident.outages[..] else { panic!("{incident:?}") };
    assert_eq!(outage.service, "vip");
    assert!(outage.at_least_ms >= 8000 && outage.at_most_ms <= 13_500, "{outage:?}");
}

#[test]
fn a_lapse_is_minor_and_counts_as_downtime() {
    let mut story = Story::recorded();
    story.report_no_answer(60_000, Code::Lapse);
    story.entries.last_mut().unwrap().event.duration_ms = 7000;

    let incident = story.only();
    assert_eq!(incident.class, Class::Minor);
    assert_eq!(incident.impact, "web may have been unreachable for up to 7.0s");
    assert_eq!(story.periods("web"), ["0 Up n1", "53 Down", "60 Up n1"]);
}
