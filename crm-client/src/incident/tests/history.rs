//! The history of a service, where the evidence is incomplete or no incident explains it.

use super::*;

impl Story {
    /// The states of a service, each with its beginning in seconds and its nodes. The bounds of outages are left out.
    pub(super) fn periods(&self, service: &str) -> Vec<String> {
        let all = self.analyze().periods(None, None);
        let own = all.into_iter().find(|history| history.service == service).unwrap();

        let mut periods = own.periods;
        periods.dedup_by(|next, kept| (next.state, &next.nodes) == (kept.state, &kept.nodes));
        let describe = |period: &Period| {
            let began_s = (period.from_ms - T0) / 1000;
            format!("{began_s} {:?} {}", period.state, period.nodes.join(" ")).trim().to_string()
        };
        periods.iter().map(describe).collect()
    }

    /// A node boots, and last ran at `alive_at`.
    pub(super) fn boot(&mut self, time: u64, node: &'static str, end: &str, alive_at: u64) {
        self.start(time, node, end);
        self.entries.last_mut().unwrap().event.interval_ms = time - alive_at;
    }

    pub(super) fn outages_of(&self, service: &str) -> Vec<Outage> {
        let all = self.analyze().incidents.into_iter().flat_map(|incident| incident.outages);
        all.filter(|outage| outage.service == service).collect()
    }

    #[track_caller]
    fn assert_never_twice(&self) {
        for incident in self.analyze().incidents {
            let is_twice = |outage: &Outage| outage.kind == OutageKind::RanTwice;
            assert!(!incident.outages.iter().any(is_twice), "{}", text(&incident));
        }
    }
}

#[test]
fn a_service_has_consecutive_periods_with_its_nodes() {
    let (mut story, _) = Story::failover();
    story.request(100_000, "stop");
    story.request(300_000, "start");

    assert_eq!(story.periods("web"), ["0 Up n1", "59 Down", "66 Up n2"]);
    assert_eq!(story.periods("mail"), ["0 Up n2", "99 Stopped", "300 Up n2"]);
    assert_eq!(story.periods("pings"), ["0 Up n1 n2 n3", "63 Up n2 n3"]);

    let histories = story.analyze().periods(Some(T0 + 65_100), Some(T0 + 65_200));
    let web = &histories.iter().find(|history| history.service == "web").unwrap().periods;
    assert_eq!(Vec::from_iter(web.iter().map(|period| period.is_certain)), [true]);
}

#[test]
fn a_pause_of_the_last_running_node_is_an_outage_unless_only_its_daemon_hung() {
    let mut story = Story::new();
    let pause = story.by("n1").add(300_000, Code::Paused, "n1", &[]);
    (pause.duration_ms, pause.interval_ms) = (100_000, TIMEOUT);
    assert_eq!(story.periods("web"), ["0 Up n1", "199 Down", "300 Up n1"]);
    assert_eq!(
        (story.only().class, outage(&story.only(), "web").at_most_ms),
        (Class::Failure, 100_500)
    );

    story.add(300_100, Code::Stalled, "n1", &[]).duration_ms = 100_000;
    assert_eq!(story.periods("web"), ["0 Up n1"]);
}

#[test]
fn a_return_without_the_nodes_own_account_is_no_second_instance() {
    let mut story = Story::new();
    let loss = story.by("n2 n3").lose(60_000, "n1");
    let lease = story.add(64_000, Code::LeaseExpired, "n1", &[loss]).id;
    let plan = story.plan(64_000, &[lease]);
    story.recover(64_000, plan);
    story.add(100_000, Code::Joined, "n1", &[loss]);
    story.assert_never_twice();
}

#[test]
fn a_service_on_a_failed_disk_is_unknown() {
    let mut story = Story::new();
    for time in [200_000, 210_000] {
        story.add(time, Code::DiskFailed, "n1", &[]);
    }
    story.add(215_000, Code::DiskRecovered, "n1", &[]);

    assert_eq!(story.periods("db-clone"), ["0 Up n1", "70 Unknown", "215 Up n1"]);
    assert_eq!(story.periods("pings"), ["0 Up n1 n2 n3"]);
    assert_eq!(story.only().impact, "the state of web, vm, db-clone was unknown for up to 2m25s");
}

#[test]
fn a_failed_service_that_is_disabled_is_stopped_on_purpose_until_its_next_start() {
    let mut story = Story::new();
    story.fail(100_000, "monitor", "mail", "n2", 0);
    story.add(110_000, Code::StateEnded, "", &[]).resource = "mail".into();
    story.request(500_000, "start");

    assert_eq!(story.periods("mail"), ["0 Up n2", "89 Down", "110 Stopped", "500 Up n2"]);

    story.entries.last_mut().unwrap().event.failed = true;
    assert_eq!(story.periods("mail"), ["0 Up n2", "89 Down", "110 Stopped", "500 Down"]);
}

#[test]
fn a_pause_that_only_the_supervisor_has_recorded_is_an_outage() {
    let mut story = Story::new();
    story.by("n1").add(300_000, Code::Paused, "n1", &[]).duration_ms = 100_000;
    story.start(300_500, "n1", "hang");

    assert_eq!(story.periods("web"), ["0 Up n1", "199 Down", "300 Up n1"]);
}

#[test]
fn the_impact_has_the_longest_outage_of_several_services() {
    let mut story = Story::new();
    let loss = story.by("n2 n3").lose(60_000, "n1");
    let plan = story.fence(63_000, "n1", loss);
    story.op(65_100, "start", "vm", "n2", plan);
    story.op(65_100, "promote", "db", "n2", plan);
    story.op(65_100, "start", "ip", "n2", plan);
    story.op(290_000, "start", "app", "n2", plan);

    let impact = story.only().impact;
    assert_eq!(impact, "web, vm, db-clone were down for 3m44s to 3m50s (the longest, of web)");
}

#[test]
fn the_steps_are_in_order_and_have_no_notes_of_agents() {
    let mut story = Story::new();
    let loss = story.by("n2 n3").lose(60_000, "n1");
    let plan = story.fence(63_000, "n1", loss);
    let order = &mut story.entries.iter_mut().rev().nth(1).unwrap().event;
    (order.text, order.duration_ms) =
        ("n2 asks power to reboot n1 after a delay of 1s".into(), 1000);

    let note = story.add(65_050, Code::Commit, "n2", &[]);
    note.detail = "crm_attribute -n db-primary -v 'n2 alone'".into();
    let note = note.id;
    story.op(65_100, "start", "db", "n2", plan);
    let plan = story.plan(65_100, &[loss, note]);
    story.op(65_300, "promote", "db", "n2", plan);
    story.op(65_900, "start", "db", "n3", plan);

    let steps = Vec::from_iter(story.only().steps.into_iter().map(|step| step.text));
    let expected = [
        "n2 asks power to reboot n1 after a delay of 1s",
        "n1 fenced (rebooted)",
        "started db on n2",
        "promoted db on n2",
        "started db on n3",
    ];
    assert_eq!(steps[3..], expected);
}

#[test]
fn a_commit_of_the_cluster_is_no_command_of_a_user() {
    let cause = Cause::Commit {
        node: "n1".into(),
        author: "hacluster".into(),
        command: "crmd: finish the restart of db".into(),
        reason: String::new(),
        revision: "7".into(),
    };
    let title = "the cluster made an automatic change (finish the restart of db)";
    assert_eq!(words::title(&cause), title);
}

#[test]
fn a_fenced_node_that_boots_before_it_is_missed_is_part_of_that_fencing() {
    let mut story = Story::new();
    let request = story.add(60_000, Code::FencingRequested, "n1", &[]).id;
    let order = story.add(60_000, Code::FencingOrdered, "n1", &[request]).id;
    story.boot(60_500, "n1", "reset", 30_000);
    story.by("n2 n3").add(60_600, Code::Lost, "n1", &[order]).interval_ms = TIMEOUT;

    let fenced = story.add(60_700, Code::Fenced, "n1", &[order]).id;
    let plan = story.plan(60_700, &[fenced]);
    story.recover(60_700, plan);
    assert_eq!(story.only().class, Class::Planned);
    assert_eq!(outage(&story.only(), "web").at_most_ms, 2200);
}

#[test]
fn a_long_silence_that_the_supervisor_has_not_survived_is_unknown() {
    let mut story = Story::new();
    story.boot(300_000, "n1", "crash", 200_000);
    assert_eq!(story.periods("web"), ["0 Up n1"]);

    story.entries.last_mut().unwrap().event.exit_code = None;
    assert_eq!(story.periods("web"), ["0 Up n1", "200 Unknown", "300 Up n1"]);
    assert_eq!(story.only().class, Class::Failure);

    // It has resumed for a moment before it was killed.
    story.add(298_600, Code::ConditionEnded, "n1", &[]);
    assert_eq!(story.periods("web"), ["0 Up n1", "200 Unknown", "300 Up n1"]);

    // The others have heard it until shortly before.
    story.by("n2 n3").lose(296_000, "n1");
    assert_eq!(story.periods("web"), ["0 Up n1"]);
}
