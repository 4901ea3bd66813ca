//! Commits that wait for a lost semi-synchronous replica.

use crm_core::scalar::condition::PEER_UNREACHABLE;

use super::*;

impl Story {
    /// `db` has its primary on n1, and its only replica on n2.
    fn with_one_replica() -> Story {
        let mut story = Story::new();
        story.entries.retain(|entry| entry.event.resource != "db" || entry.event.node != "n3");
        story
    }

    fn report_suspension(&mut self, time: u64, code: Code) {
        let event = self.add(time, code, "n1", &[]);
        event.resource = "db".into();
        event.action = PEER_UNREACHABLE.into();
    }

    fn lose_replica(&mut self) -> u64 {
        let loss = self.by("n1 n3").lose(60_000, "n2");
        self.entries.last_mut().unwrap().event.active = names("db");
        loss
    }

    fn analyze_semi_synchronous(&self) -> Analysis {
        let text = "<cib><configuration><resources><clone id='db-clone'>\
            <meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/></meta_attributes>\
            <primitive id='db' class='ocf' provider='crm' type='mysql'></primitive>\
            </clone></resources><constraints/></configuration><status/></cib>";

        let mut merged = self.merged();
        merged.entries.retain(|entry| matches!(entry.event.resource.as_str(), "" | "db"));
        Analysis::new(&merged, Some(&parse(text).unwrap()), T0 + 1_000_000)
    }

    fn impact_on_database(&self) -> String {
        self.analyze_semi_synchronous().incidents.remove(0).impact
    }
}

#[test]
fn writes_may_be_blocked_from_the_loss_of_a_replicas_node_until_the_suspension() {
    let mut story = Story::with_one_replica();
    let loss = story.lose_replica();
    assert_eq!(
        story.impact_on_database(),
        "writes to db-clone may be blocked, for up to 15m40s so far"
    );

    story.fence(63_000, "n2", loss);
    story.report_suspension(69_500, Code::Condition);
    assert_eq!(
        story.impact_on_database(),
        "writes to db-clone may have been blocked for up to 10.0s"
    );

    let periods = story.analyze_semi_synchronous().periods(None, None).remove(0).periods;
    let states = Vec::from_iter(periods.iter().map(|period| (period.state, period.from_ms - T0)));
    let expected = [(PeriodState::Up, 400), (PeriodState::Down, 59_500), (PeriodState::Up, 69_500)];
    assert_eq!(states, expected);
    assert!(!periods[1].is_certain);

    let sums = story.analyze_semi_synchronous().availability(None, None).services.remove(0);
    assert_eq!((sums.outages, sums.unplanned_ms, sums.observed_ms), (1, 10_000, 999_600));
}

#[test]
fn writes_may_be_blocked_until_a_failed_replica_has_reconnected() {
    let mut story = Story::with_one_replica();
    let failure = story.fail(60_000, "monitor", "db", "n2", 0);
    let plan = story.plan(60_010, &[failure]);
    story.op(60_200, "stop", "db", "n2", plan);
    story.op(64_300, "start", "db", "n2", plan);

    assert_eq!(
        story.impact_on_database(),
        "writes to db-clone may have been blocked for up to 20.0s"
    );
    assert_eq!(story.only().outages, [], "an asynchronous primary waits for nothing");
}

#[test]
fn a_primary_with_another_replica_or_a_suspension_does_not_wait() {
    let mut suspended = Story::with_one_replica();
    suspended.report_suspension(30_000, Code::Condition);

    let mut suspended_before_history = Story::with_one_replica();
    suspended_before_history.report_suspension(200_000, Code::ConditionEnded);

    for mut story in [Story::new(), suspended, suspended_before_history] {
        let loss = story.lose_replica();
        story.fence(63_000, "n2", loss);
        let failure = story.analyze_semi_synchronous().incidents.pop().unwrap();
        assert_eq!(failure.impact, "no interruption of a service was recorded");
    }
}

#[test]
fn a_stall_whose_bound_is_still_to_come_has_not_ended() {
    let mut story = Story::with_one_replica();
    story.fail(990_000, "monitor", "db", "n2", 0);

    assert_eq!(
        story.impact_on_database(),
        "writes to db-clone may be blocked, for up to 20.7s so far"
    );
}

#[test]
fn writes_may_be_blocked_before_a_suspension_whose_replica_still_runs() {
    let mut story = Story::with_one_replica();
    story.report_suspension(60_000, Code::Condition);
    assert_eq!(
        story.impact_on_database(),
        "writes to db-clone may have been blocked for up to 20.0s"
    );

    let mut planned = Story::with_one_replica();
    planned.report_suspension(60_000, Code::Condition);
    planned.op(61_000, "stop", "db", "n2", 0);
    let incidents = planned.analyze_semi_synchronous().incidents;
    assert!(incidents.iter().all(|incident| incident.outages.is_empty()));
}
