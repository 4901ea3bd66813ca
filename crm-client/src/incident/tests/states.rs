//! Downtime that no failed operation shows.

use super::*;

impl Story {
    /// A state of the service `mail`, which the coordinator records after 15 s.
    pub(super) fn state(&mut self, code: Code, from: u64, until: u64) {
        let event = self.add(from + 15_000, code, "", &[]);
        (event.action, event.resource, event.reason, event.duration_ms) =
            ("s".into(), "mail".into(), "it is banned".into(), 15_000);
        self.add(until, Code::StateEnded, "", &[]).action = "s".into();
    }

    pub(super) fn request(&mut self, time: u64, action: &str) {
        let commit = self.add(time, Code::Commit, "n1", &[]).id;
        let plan = self.plan(time, &[commit]);
        self.op(time + 100, action, "mail", "n2", plan);
    }

    /// All nodes lose power at 500 s, and `mail` is back 126 s later.
    pub(super) fn blackout() -> Story {
        let mut story = Story::new();
        for node in ["n1", "n2", "n3"] {
            story.start(620_000, node, "reset");
            story.entries.last_mut().unwrap().event.interval_ms = 120_000;
        }
        story.by(ALL).request(625_900, "start");
        story
    }

    /// The unplanned downtime of `mail` and the time in which its state is known, in seconds.
    fn downtime(&self) -> (u64, u64) {
        let all = self.analyze().availability(None, None).services;
        all.iter()
            .find(|it| it.service == "mail")
            .map(|it| (it.unplanned_ms / 1000, it.observed_ms / 1000))
            .unwrap()
    }
}

#[test]
fn a_blackout_counts_from_the_last_sign_of_life() {
    let story = Story::blackout();
    assert_eq!(
        (story.downtime(), story.analyze().incidents[0].began_ms),
        ((126, 999), T0 + 500_000)
    );
}

#[test]
fn a_planned_stop_that_leaves_no_node_is_a_failure_with_that_reason() {
    let stopped = |stranded_at: Option<u64>| {
        let mut story = Story::new();
        story.request(100_000, "stop");
        story.request(300_000, "start");
        stranded_at.into_iter().for_each(|time| story.state(Code::ServiceDown, time, 302_000));
        story
    };
    assert_eq!([None, Some(102_000)].map(|time| stopped(time).downtime().0), [0, 202]);
    assert!(stopped(Some(102_000)).only().evidence.concat().contains("it is banned"));
}

#[test]
fn a_condition_is_an_incident_and_explains_a_new_score() {
    let mut story = Story::new();
    story.state(Code::ServiceDegraded, 100_000, 200_000);
    let it = story.only();
    assert_eq!(
        (it.class, it.began_ms, it.ended_ms, it.outages.len()),
        (Class::Failure, T0 + 100_000, Some(T0 + 200_000), 0)
    );

    let mut story = Story::new();
    let score = story.add(60_000, Code::Attribute, "n1", &[]);
    score.action = "master-db".into();
    let score = score.id;
    let plan = story.plan(60_000, &[score]);
    story.op(60_200, "demote", "db", "n1", plan);
    let condition = story.add(60_900, Code::Condition, "n1", &[]);
    (condition.resource, condition.reason) = ("db".into(), "the disk has failed".into());
    assert_eq!(story.only().title, "db on n1: the disk has failed");
}
