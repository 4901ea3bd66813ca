//! Services that ran, but failed their checks.

use crm_core::scalar::condition::NO_ANSWER;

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
