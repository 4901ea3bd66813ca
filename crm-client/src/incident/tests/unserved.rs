//! Services that ran, but failed their checks.

use crm_core::scalar::condition::{NO_ANSWER, NO_GREETING};

use super::*;

impl Story {
    fn report_no_answer(&mut self, time: u64, code: Code) {
        let event = self.add(time, code, "n1", &[]);
        event.resource = "app".into();
        event.action = NO_ANSWER.into();
        event.reason = "it fails its check".into();
        event.duration_ms = if code == Code::Condition { 10_000 } else { 0 };
    }
}

#[test]
fn the_outage_of_a_move_begins_with_the_last_good_answer() {
    let mut story = Story::new();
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

    let incident = story.only();
    let outage = outage(&incident, "web");
    assert_eq!(incident.title, "app on n1: it fails its check");
    assert_eq!((incident.class, incident.outages.len()), (Class::Failure, 1));
    assert!((9000..=12_000).contains(&outage.at_least_ms), "{outage:?}");
    assert!((12_000..=15_000).contains(&outage.at_most_ms), "{outage:?}");
}

#[test]
fn a_service_that_answers_again_by_itself_has_had_an_outage() {
    let mut story = Story::new();
    story.report_no_answer(60_000, Code::Condition);
    story.report_no_answer(100_000, Code::ConditionEnded);

    let incident = story.only();
    let outage = outage(&incident, "web");
    assert_eq!((outage.at_least_ms, outage.at_most_ms), (45_500, 53_000));
}

#[test]
fn the_silence_of_a_server_counts_and_its_failed_monitor_is_the_same_incident() {
    let mut story = Story::new();
    let report = story.add(60_000, Code::Condition, "n1", &[]);
    report.resource = "app".into();
    report.action = NO_GREETING.into();
    report.duration_ms = 30_000;

    let failure = story.fail(95_000, "monitor", "app", "n1", 0);
    let plan = story.plan(95_020, &[failure]);
    story.op(96_000, "stop", "app", "n1", plan);
    story.op(97_000, "start", "app", "n1", plan);

    let incident = story.only();
    assert!(outage(&incident, "web").at_most_ms >= 67_000, "{incident:?}");
}

#[test]
fn a_common_cause_is_one_incident_with_one_outage() {
    let mut story = Story::new();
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

    let incident = story.only();
    assert_eq!((incident.outages.len(), outage(&incident, "web").at_most_ms), (1, 103_000));
}
