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
    fn boot(&mut self, time: u64, node: &'static str, end: &str, alive_at: u64) {
        self.start(time, node, end);
        self.entries.last_mut().unwrap().event.interval_ms = time - alive_at;
    }

    /// n2 is stopped at 100 s, with `mail`. It boots at 400 s, without n1.
    fn absent_peer() -> Story {
        let mut story = Story { missing: "n1", ..Story::new() };
        story.request(99_000, "stop");
        story.by("n2").add(100_000, Code::Stopped, "n2", &[]);
        story.boot(400_000, "n2", "orderly", 100_000);
        story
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
    assert_eq!(story.periods("pings"), ["0 Up n1 n2 n3", "59 Up n2 n3"]);

    let histories = story.analyze().periods(Some(T0 + 65_100), Some(T0 + 65_200));
    let web = &histories.iter().find(|history| history.service == "web").unwrap().periods;
    assert_eq!(Vec::from_iter(web.iter().map(|period| period.is_certain)), [true]);
}

#[test]
fn a_recovery_that_the_history_lacks_does_not_hide_the_outage() {
    for (service, resource, action) in [("vm", "vm", "stop"), ("db-clone", "db", "demote")] {
        let mut story = Story::new();
        let loss = story.by("n2 n3").lose(60_000, "n1");
        story.fence(63_000, "n1", loss);

        let commit = story.add(80_000, Code::Commit, "n2", &[]).id;
        let plan = story.plan(80_000, &[commit]);
        story.op(80_100, action, resource, "n2", plan);

        let incidents = story.analyze().incidents;
        let down = outage(&incidents[0], service);
        assert_eq!((down.began.earliest_ms, down.at_least_ms), (T0 + 59_500, 0), "{service}");
        assert!(down.ended.is_some_and(|end| end.latest_ms > T0 + 79_000), "{down:?}");
    }
}

#[test]
fn the_status_dates_a_recovery_that_the_history_lacks() {
    let mut story = Story::new();
    let loss = story.by("n2 n3").lose(60_000, "n1");
    story.fence(63_000, "n1", loss);

    let began_s = (T0 + 65_000) / 1000;
    let state = format!(
        "<node_state id='2' uname='n2' in_ccm='true' crmd='online' join='member' expected='member'><lrm id='2'>\
         <lrm_resources><lrm_resource id='vm' class='systemd' type='x'><lrm_rsc_op id='vm_last_0' operation='start' \
         call-id='5' rc-code='0' op-status='0' interval='0' last-rc-change='{began_s}' exec-time='100'/></lrm_resource>\
         </lrm_resources></lrm></node_state>"
    );
    let mut running = cib();
    running.at_mut(&["status"]).unwrap().push(parse(&state).unwrap());

    let analysis = Analysis::new(&story.merged(), Some(&running), T0 + 1_000_000);
    assert_eq!(outage(&analysis.incidents[0], "vm").at_most_ms, 6600);
}

#[test]
fn a_stop_that_the_history_lacks_is_unknown_and_hides_no_later_outage() {
    let mut story = Story::new();
    let commit = story.add(30_000, Code::Commit, "n1", &[]).id;
    let plan = story.plan(30_000, &[commit]);
    story.op(30_100, "promote", "db", "n3", plan);

    let loss = story.by("n1 n2").lose(60_000, "n3");
    let plan = story.fence(63_000, "n3", loss);
    story.op(66_000, "promote", "db", "n2", plan);

    assert_eq!(story.periods("db-clone"), ["0 Unknown", "30 Up n3", "59 Down", "66 Up n2"]);
    story.assert_never_twice();
}

#[test]
fn the_services_of_a_node_that_nobody_has_seen_fail_are_unknown() {
    let story = Story::absent_peer();
    assert_eq!(story.periods("web"), ["0 Up n1", "100 Unknown"]);

    let analysis = story.analyze();
    let incident = analysis.find("n1").unwrap();
    assert_eq!((incident.title.as_str(), incident.class), ("n1, n3 were absent", Class::Failure));
    assert!(incident.impact.contains("is UNKNOWN"), "{}", incident.impact);
    assert_eq!(analysis.down_since()["web"], T0 + 400_000);
}

#[test]
fn the_outage_of_the_last_running_node_begins_with_its_last_sign_of_life() {
    let mut story = Story::absent_peer();
    let plan = story.fence(420_000, "n1", 0);
    story.recover(422_000, plan);
    assert_eq!(story.periods("web"), ["0 Up n1", "100 Unknown", "399 Down", "423 Up n2"]);

    story.missing = "";
    story.boot(450_000, "n1", "reset", 200_000);
    assert_eq!(story.periods("web"), ["0 Up n1", "200 Down", "423 Up n2"]);
    assert_eq!(story.outages_of("web").len(), 1);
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
fn a_blackout_after_which_only_the_passive_node_boots_is_one_incident() {
    let mut story = Story { missing: "n1 n3", ..Story::new() };
    story.boot(300_000, "n2", "reset", 200_000);
    assert!(story.only().impact.contains("is UNKNOWN"), "{}", story.only().impact);

    let confirmation = story.add(373_000, Code::ConfirmedOff, "n1", &[]).id;
    let plan = story.plan(373_000, &[confirmation]);
    story.recover(373_000, plan);
    assert_eq!(story.periods("web"), ["0 Up n1", "200 Down", "374 Up n2"]);
    assert_eq!(outage(&story.only(), "web").at_most_ms, 174_000);
    story.assert_never_twice();

    let id = story.only().id;
    story.missing = "n3";
    story.boot(500_000, "n1", "reset", 225_000);
    story.by("n1 n2").add(501_000, Code::Joined, "n1", &[]);
    assert_eq!(
        (story.only().title.as_str(), story.only().id),
        ("n1, n2 crashed or lost power", id)
    );
    assert_eq!(story.periods("web"), ["0 Up n1", "225 Down", "374 Up n2"]);
    story.assert_never_twice();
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
fn the_outage_after_a_reunion_is_dated_by_the_side_that_survived() {
    let mut story = Story::new();
    let loss = story.by("n1").lose(60_000, "n2 n3");
    story.lose_quorum(63_000, loss);
    let loss = story.by("n2 n3").lose(60_010, "n1");
    story.by(ALL).add(80_000, Code::Joined, "n1", &[loss]);
    story.fail(90_000, "monitor", "mail", "n2", 0);

    assert_eq!(story.analyze().down_since(), [("mail", T0 + 90_000)].into());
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
fn a_service_that_is_not_monitored_is_unknown() {
    let mut story = Story::new();
    story.state(Code::Unmonitored, 100_000, 200_000);
    story.entries.iter_mut().rev().nth(1).unwrap().event.active = names("mail");

    assert_eq!(story.periods("mail"), ["0 Up n2", "100 Unknown", "200 Up n2"]);
    assert_eq!(story.periods("vm"), ["0 Up n1"]);
}

#[test]
fn a_renamed_primitive_has_no_outage_under_its_old_id() {
    for is_stopped in [false, true] {
        let (mut story, _) = Story::failover();
        let commit = story.by(ALL).add(1000, Code::Commit, "n1", &[]).id;
        let plan = story.plan(1000, &[commit]);
        story.op(1100, "start", "former", "n1", plan);

        let rename = story.add(20_000, Code::Commit, "n1", &[]).id;
        if is_stopped {
            let plan = story.plan(20_000, &[rename]);
            story.op(20_100, "stop", "former", "n1", plan);
        }

        let outages = story.outages_of("former");
        let lengths = Vec::from_iter(outages.iter().map(|outage| (outage.kind, outage.at_most_ms)));
        assert_eq!(lengths, Vec::from_iter(is_stopped.then_some((OutageKind::Disabled, 150))));
    }
}

#[test]
fn the_outage_of_a_deleted_group_neither_grows_nor_returns() {
    let mut story = Story::new();
    let commit = story.add(1000, Code::Commit, "n1", &[]).id;
    let plan = story.plan(1000, &[commit]);
    story.op(1100, "start", "member", "n2", plan);
    story.fail(100_000, "monitor", "member", "n2", 0);

    let report = story.add(117_000, Code::ServiceDown, "", &[]);
    (report.action, report.resource) = ("down gone".into(), "gone".into());
    (report.active, report.duration_ms) = (names("gone member"), 17_000);
    story.add(220_000, Code::Commit, "n1", &[]);
    story.add(222_000, Code::StateEnded, "", &[]).action = "down gone".into();

    let before = story.only();
    assert_eq!(before.impact, "gone was down for 2m00s to 2m10s");
    story.add(600_000, Code::Commit, "n1", &[]);
    assert_eq!(story.only().outages, before.outages);
}

#[test]
fn a_failed_service_that_is_disabled_is_stopped_on_purpose_until_its_next_start() {
    let mut story = Story::new();
    story.fail(100_000, "monitor", "mail", "n2", 0);
    story.add(110_000, Code::StateEnded, "", &[]).resource = "mail".into();
    story.request(500_000, "start");

    assert_eq!(story.periods("mail"), ["0 Up n2", "89 Down", "110 Stopped", "500 Up n2"]);

    story.entries.last_mut().unwrap().event.failed = true;
    assert_eq!(story.periods("mail"), ["0 Up n2", "89 Down", "110 Stopped", "499 Down"]);
}

#[test]
fn an_outage_ends_with_the_commit_that_disables_its_service() {
    let mut story = Story::new();
    story.fail(100_000, "monitor", "app", "n1", 0);

    let stop = story.add(125_000, Code::Commit, "n1", &[]).id;
    let plan = story.plan(125_010, &[stop]);
    story.op(125_200, "stop", "ip", "n1", plan);
    story.add(133_500, Code::StateEnded, "", &[]).resource = "web".into();

    let start = story.add(300_000, Code::Commit, "n1", &[]).id;
    let plan = story.plan(300_010, &[start]);
    story.op(300_200, "start", "ip", "n1", plan);
    story.op(302_000, "start", "app", "n1", plan);

    let mut outages = story.outages_of("web");
    outages.retain(|outage| outage.kind == OutageKind::Down);
    let lengths = outages.iter().map(|outage| (outage.at_least_ms, outage.at_most_ms));
    assert_eq!(Vec::from_iter(lengths), [(25_000, 35_700)]);
}

#[test]
fn a_deleted_unit_keeps_the_bounds_of_its_outages() {
    let mut story = Story::new();
    let commit = story.add(1000, Code::Commit, "n1", &[]).id;
    let plan = story.plan(1000, &[commit]);
    story.op(1100, "start", "unit", "n2", plan);
    story.fail(100_000, "monitor", "unit", "n2", 0);
    story.entries.last_mut().unwrap().event.detail = "systemd".into();

    let report = story.add(105_000, Code::ServiceDown, "", &[]);
    report.action = "down gone".into();
    report.resource = "gone".into();
    report.active = names("gone unit");
    report.duration_ms = 5000;

    // It is stopped, and then deleted.
    story.add(125_000, Code::Commit, "n1", &[]);
    story.add(126_000, Code::Commit, "n1", &[]);
    let end = story.add(129_100, Code::StateEnded, "", &[]);
    end.action = "down gone".into();
    end.resource = "gone".into();

    assert_eq!(story.only().impact, "gone was down for 25.0s to 26.6s");
}

#[test]
fn a_pause_that_only_the_supervisor_has_recorded_is_an_outage() {
    let mut story = Story::new();
    story.by("n1").add(300_000, Code::Paused, "n1", &[]).duration_ms = 100_000;
    story.start(300_500, "n1", "hang");

    assert_eq!(story.periods("web"), ["0 Up n1", "199 Down", "300 Up n1"]);
}

#[test]
fn a_recorded_outage_that_outlasts_a_restart_counts_before_and_after_it() {
    let mut story = Story::new();
    story.state(Code::ServiceDown, 100_000, 400_000);
    story.request(200_000, "stop");
    story.request(201_000, "start");

    assert_eq!(
        story.periods("mail"),
        ["0 Up n2", "90 Down", "199 Stopped", "201 Down", "400 Up n2"]
    );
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
