//! When alarms begin, change and end.

use super::*;

const NONE: [&str; 0] = [];

fn confirmation() -> Step {
    Step::destructive("crm node clearstate n1", "power n1 off")
}

fn being_fenced() -> View {
    let limited = "the configuration cannot be changed";
    healthy()
        .without("n1", true)
        .with(Code::NodeUnclean, "n1", "n1 is being fenced", [confirmation()])
        .down("web", Code::ResourceUnclean)
        .linked()
        .with(Code::ConfigurationReadOnly, "", limited, [confirmation()])
        .linked()
        .busy()
        .after(&[lasting(power_loss(0))])
}

#[test]
fn a_failover_reports_the_recovery_and_advises_nothing_during_the_fencing() {
    let losses = [power_loss(0)];
    let phases =
        [(10, being_fenced()), (40, fenced().after(&losses)), (900, healthy().after(&losses))];
    assert_eq!(
        play(&phases),
        [
            "0 node/n1 PROBLEM: web may be down: n1 lost power",
            "15 node/n1 WARNING: web is up again, but n1 is offline",
            "60 node/n1 RESOLVED: db, vip, web are up; n1 is back in the cluster"
        ]
    );

    let [(_, first), _, (_, last)] = &run(&phases)[..] else { panic!() };
    assert!(!first.body.contains("crm ") && !first.resolved, "{}", first.body);
    assert!(last.body.contains("Impact: web was down for 2.0s") && last.resolved, "{}", last.body);
}

#[test]
fn a_node_is_back_although_its_service_was_disabled() {
    let mut disabled = healthy();
    disabled.service_mut("web").serving = Serving::Down;
    disabled.service_mut("web").wanted = false;

    let messages = play(&[(10, being_fenced()), (100, disabled)]);

    assert_eq!(messages[1..], ["20 node/n1 RESOLVED: n1 is back in the cluster"]);
}

#[test]
fn a_reset_during_maintenance_names_the_service_that_may_be_down() {
    let mut unmonitored = healthy().after(&[power_loss(0)]);
    unmonitored.service_mut("web").serving = Serving::Unknown;

    assert_eq!(play(&[(900, unmonitored)]), ["10 node/n1 UNKNOWN: web may be down: n1 lost power"]);
}

#[test]
fn an_unseen_reset_is_reported_although_it_may_have_preceded_the_last_message() {
    let unseen = Failure { interrupted_by: Some(99), ..power_loss(1) };
    let phases = [(100, healthy().after(&[power_loss(0)])), (100, healthy().after(&[unseen]))];

    assert_eq!(play(&phases)[1..], ["103 node/n1 RECOVERED: n1 lost power; web was down for 2.0s"]);
}

#[test]
fn a_repeating_node_failure_is_reported_if_it_may_have_caused_an_outage() {
    let after = |failure| (100, healthy().after(&[failure]));
    let unknown = Outage { kind: OutageKind::Unknown, ..outage("web", 300, true) };
    let hang = Failure { services: Vec::new(), outages: vec![unknown], ..power_loss(300) };

    let losses = [0, 100, 200].map(|time| after(power_loss(time)));
    let messages = play(&[&losses[..], &[after(hang)]].concat());

    assert_eq!(
        messages[3..],
        [
            "310 node/n1 WARNING: n1 lost power; the state of web was unknown for 2.0s (4 times within 30 minutes)"
        ]
    );
}

#[test]
fn a_node_that_stays_off_needs_a_person() {
    let messages = run(&[(10, being_fenced()), (9000, fenced().after(&[power_loss(0)]))]);

    let [_, (15, update)] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!(update.subject, "WARNING: web is up again, but n1 is offline");
    assert!(update.body.ends_with("To do: power n1 on, then run 'crm cluster start' on n1\n"));
}

#[test]
fn a_failed_fencing_updates_the_alarm_of_its_node() {
    let mut failed = being_fenced();

    failed.problems[0] =
        Problem::new(Code::FencingFailed, "n1", "n1 cannot be fenced", [confirmation()]);
    for consequence in &mut failed.problems[1..] {
        consequence.cause = Some(Cause { code: Code::FencingFailed, subject: Some("n1".into()) });
    }

    let messages = run(&[(20, being_fenced()), (900, failed)]);

    let [_, (25, update)] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!(
        (&*update.id, &*update.subject),
        ("node/n1", "PROBLEM: web may be down: n1 cannot be fenced")
    );
    assert_eq!(update.body.matches("'crm ").count(), 1);
}

#[test]
fn a_broken_replica_is_one_alarm_that_only_a_monitor_ends() {
    let broken = || {
        let both = healthy().condition("n2", "replication has stopped", None);
        both.condition("n1", "no replica", None).at_risk("db", false).at_risk("vip", false)
    };
    let in_standby = healthy().standby("n2").at_risk("db", true).at_risk("vip", true);

    assert_eq!(
        play(&[(100, broken()), (900, in_standby), (100, broken()), (100, healthy())]),
        [
            "30 service/db WARNING: replication has stopped",
            "130 service/db UNKNOWN: no longer observed: replication has stopped",
            "1030 service/db WARNING: replication has stopped",
            "1110 service/db RESOLVED: db, vip are up; it was: replication has stopped",
        ]
    );
}

#[test]
fn a_wrong_fence_device_is_not_repaired_by_the_loss_of_the_node_that_has_noticed_it() {
    let wrong = healthy().with(Code::NodeNotFenceable, "n2", "n2 cannot be fenced", []);

    let messages = run(&[(100, wrong), (100, healthy().without("n1", true)), (100, healthy())]);

    let labels = Vec::from_iter(messages.iter().map(|(time, message)| (*time, message.resolved)));
    assert_eq!(labels, [(30, false), (130, false), (210, true)]);
}

#[test]
fn the_reason_for_a_missed_replica_is_an_update() {
    let missed = || {
        let mut view = healthy().condition("n1", "no replica", None);
        let condition = view.problems.iter_mut().find_map(|problem| problem.condition.as_mut());
        condition.unwrap().code = "peer-unreachable".into();
        view
    };

    let mut explained = missed().condition("n2", "replication has stopped", None);
    explained.problems[0].cause =
        Some(Cause { code: Code::ConditionWarning, subject: Some("rdb".into()) });

    assert_eq!(
        play(&[(100, missed()), (100, explained)]),
        ["30 service/db WARNING: no replica", "130 service/db WARNING: replication has stopped"]
    );
}

#[test]
fn each_service_ends_its_own_alarm() {
    let both = healthy().not_ready("web").not_ready("db");
    assert_eq!(
        play(&[(60, both), (900, healthy().not_ready("db"))]),
        [
            "30 service/db WARNING: n2 is not ready for db",
            "30 service/web WARNING: n2 is not ready for web",
            "70 service/web RESOLVED: web is up; it was: n2 is not ready for web",
        ]
    );
}

#[test]
fn a_node_that_boots_alone_resolves_nothing_before_the_services_run() {
    let blackout = [Failure { nodes: vec!["n1".into(), "n2".into()], ..lasting(power_loss(0)) }];
    let alone = healthy()
        .without("n1", true)
        .with(Code::NoQuorum, "", "no quorum: 1 of 2 votes", [Step::repair("crm cluster start")])
        .with(Code::NodeUnclean, "n1", "n1 is lost", [])
        .down("web", Code::ResourceStopped)
        .down("db", Code::ResourceStopped)
        .linked();
    let alone = View { is_quorate: false, ..alone }.after(&blackout);
    let starting = healthy().down("db", Code::ResourceStarting).busy().after(&blackout);

    let messages = run(&[(300, alone), (50, starting), (100, healthy().after(&blackout))]);

    let [(0, first), (305, update), (360, last)] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!(update.subject, "WARNING: up again: web");
    assert_eq!(first.subject, "PROBLEM: db, web may be down: no quorum: 1 of 2 votes");
    assert!(first.body.ends_with("run 'crm cluster start'\n"), "{}", first.body);
    assert_eq!(last.subject, "RESOLVED: db, web are up; n2 has quorum again");
    assert_eq!(first.id, last.id);
}

#[test]
fn a_disk_that_fills_up_is_one_alarm() {
    let low = healthy().with(Code::DiskLow, "n1", "the disk is almost full", []);
    let full = healthy().with(Code::DiskFailed, "n1", "the disk is full", []).at_risk("web", false);
    let off = healthy().without("n1", false).standby("n1").with(Code::NodeOffline, "n1", "", []);

    assert_eq!(
        play(&[(100, low), (100, full), (100, off), (100, healthy())]),
        [
            "30 disk/n1 WARNING: the disk is almost full",
            "130 disk/n1 WARNING: the disk is full",
            "230 disk/n1 UNKNOWN: no longer observed: the disk is full",
            "310 disk/n1 RESOLVED: web is up; it was: the disk is full",
        ]
    );
}

#[test]
fn a_recovery_is_explained_by_its_failure() {
    let starting = healthy().down("web", Code::ResourceStarting).busy().after(&[crash(0)]);

    let messages = run(&[(10, starting)]);

    assert_eq!(messages[0].1.subject, "PROBLEM: web is down: web failed on n1");
    assert!(!messages[0].1.body.contains("Why:"), "{messages:?}");
}

#[test]
fn a_later_failed_operation_is_the_reason_only_while_it_blocks_the_recovery() {
    let crashes = [lasting(crash(0))];
    let failed =
        || healthy().with(Code::OperationFailed, "web", "demote failed", []).after(&crashes);
    let recovering = failed().down("web", Code::ResourceStarting).busy();

    let phases = [(30, recovering), (40, failed().at_risk("web", false).busy()), (60, failed())];
    assert_eq!(
        play(&phases),
        [
            "0 service/web PROBLEM: web is down: web failed on n1",
            "35 service/web WARNING: web is up again, but web failed on n1",
            "80 service/web RESOLVED: web is up; it was: web failed on n1",
        ]
    );
    assert!(!format!("{:?}", run(&phases)).contains("demote"));

    let blocked = run(&[(10, failed().down("web", Code::ResourceStopped).linked())]);
    assert!(blocked[0].1.body.contains("Why: demote failed"), "{blocked:?}");
}

#[test]
fn the_loss_of_a_replica_reports_blocked_writes() {
    let incident = serde_json::json!({
        "id": "1", "aliases": [], "class": "failure", "began_ms": 0, "ended_ms": 9000,
        "title": "n1 lost power", "impact": "writes to db may have been blocked for up to 9.0s",
        "cause": { "kind": "node-lost", "node": "n1", "nodes": ["n1"], "others": [], "how": "powered-off" },
        "outages": [{
            "service": "db", "kind": "writes-blocked", "began": { "earliest_ms": 0, "latest_ms": 9000 },
            "ended": { "earliest_ms": 0, "latest_ms": 9000 }, "at_least_ms": 0, "at_most_ms": 9000,
            "phases": Phases::default(), "from": ["n2"], "to": [],
        }],
        "evidence": [], "steps": [], "placements": [], "to_do": [], "advice": [], "unknown": [],
        "nodes": ["n1"], "resources": ["db"],
    });
    let failures =
        crate::alarms::failures::recent(&[serde_json::from_value(incident).unwrap()], 10);

    assert_eq!(
        play(&[(20, fenced().after(&failures))]),
        ["0 node/n1 PROBLEM: n1 lost power; writes to db may have been blocked for up to 9.0s"]
    );
}

#[test]
fn an_outage_has_its_own_time_and_kind_in_an_older_alarm() {
    let down = healthy().not_ready("web").down("web", Code::ResourceStopped);
    let down = down.after(&[lasting(crash(900))]);

    let messages = run(&[(900, healthy().not_ready("web")), (10, down)]);

    let [(_, warning), (900, outage)] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!((warning.kind, outage.kind), (Kind::Protection, Kind::Incident));
    assert!(outage.body.contains(&format!("Since: {}", crm_client::describe::offset_time(900))));
}

#[test]
fn an_open_warning_hides_no_repaired_outage() {
    let crashes = [crash(100), crash(110)];
    let after = |count: usize| healthy().not_ready("web").after(&crashes[..count]);

    let messages =
        run(&[(100, after(0)), (10, after(1)), (10, after(2)), (60, healthy().after(&crashes))]);

    let [_, (100, first), (110, _), (_, end)] = &messages[..] else { panic!("{messages:?}") };
    assert_eq!(first.subject, "PROBLEM: web failed on n1; web was down for 2.0s");
    assert_eq!(first.kind, Kind::Incident);
    assert!(
        end.body.contains("Impact: web was down for 4.0s, in 2 outages (the last: 2.0s)\n"),
        "{}",
        end.body
    );
}

#[test]
fn a_failed_fence_device_is_one_alarm_for_all_services() {
    let failed = healthy()
        .with(Code::OperationFailed, "bmc", "start of bmc failed", [])
        .with(Code::FenceDeviceStopped, "bmc", "bmc does not run", [])
        .linked()
        .at_risk("web", false)
        .at_risk("db", false);
    let failed = View { fence_devices: ["bmc".into()].into(), ..failed };

    assert_eq!(play(&[(900, failed)]), ["30 fencing WARNING: start of bmc failed"]);
}

#[test]
fn every_lasting_warning_is_sent() {
    let warnings = Code::ALL.iter().filter(|code| code.severity().as_str() != "notice");

    for &code in warnings {
        let view = match code {
            Code::ProtectionLost => healthy().at_risk("web", false),
            _ => healthy().with(code, "web", "wrong", []),
        };
        assert_eq!(run(&[(9000, view)]).len(), 1, "{code}");
    }
}

#[test]
fn planned_work_is_silent() {
    let moving = healthy().down("db", Code::ResourceStarting).down("vip", Code::ResourceStarting);
    let rebooting = healthy().standby("n1").without("n1", false).at_risk("db", true);
    let rebooting =
        rebooting.with(Code::NodeOffline, "n1", "", []).with(Code::CommandUnfinished, "", "", []);
    let catching_up = healthy().condition("n1", "behind", Some(40)).at_risk("db", false);
    let frozen = healthy().with(Code::DiskFailed, "n1", "", []).at_risk("web", false);

    let phases = [
        (50, moving.busy()),
        (25, healthy().at_risk("db", false)),
        (600, rebooting),
        (600, catching_up),
        (20, frozen),
        (100, healthy()),
    ];
    assert_eq!(play(&phases), NONE);
}

#[test]
fn a_service_that_never_came_up_is_not_resolved() {
    let failed_start = Failure { title: "start failed".into(), ..lasting(crash(0)) };
    let failed = healthy().with(Code::OperationFailed, "web", "start failed on n1", []);
    let stuck = failed.down("web", Code::ResourceStopped).linked().after(&[failed_start]);
    let mut deleted = healthy();
    deleted.services.remove(0);

    assert_eq!(
        play(&[(900, stuck), (100, deleted)]),
        [
            "0 service/web PROBLEM: web is down: start failed",
            "910 service/web ENDED: web is no longer in the configuration"
        ]
    );
}

#[test]
fn an_alarm_is_resolved_although_another_service_of_its_failure_is_gone() {
    let mut failure = crash(0);
    failure.services.extend(["worker".to_string()]);
    let failed = healthy().with(Code::OperationFailed, "web", "start failed on n1", []);
    let down = failed.down("web", Code::ResourceStopped).linked().after(&[failure]);

    let messages = play(&[(900, down), (100, healthy())]);
    assert!(messages.last().unwrap().contains("service/web RESOLVED: web is up"), "{messages:?}");
}

#[test]
fn an_end_waits_for_the_outage_of_another_cause() {
    let low = healthy().with(Code::DiskLow, "n1", "low", []);
    let messages = run(&[(100, low), (900, healthy().down("web", Code::ResourceStopped))]);

    let [_, (160, _), (700, end)] = &messages[..] else { panic!("{messages:?}") };
    assert!(end.resolved && end.body.starts_with("Now: web (down)"), "{end:?}");
}

#[test]
fn an_exit_reason_stays_in_the_cluster() {
    let mut view = healthy().with(Code::OperationFailed, "web", "failed (INSERT 'row')", []);
    view.problems[0].without_exit_reason = Some("start failed".into());

    let messages = run(&[(100, view.at_risk("web", false)), (100, healthy())]);

    assert_eq!(messages[0].1.subject, "WARNING: start failed");
    assert!(!format!("{messages:?}").contains("INSERT"));
}

#[test]
fn the_alarms_of_the_last_release_end_when_nothing_is_wrong() {
    let mut alarms = Alarms::new(&healthy(), vec![(Kind::Outage, "outage".into())]);

    assert_eq!(alarms.update(&fenced()).messages, []);
    let ends = alarms.update(&healthy()).messages;
    assert_eq!(Vec::from_iter(ends.iter().map(|end| (&*end.id, end.resolved))), [("outage", true)]);
}

#[test]
fn an_outage_during_a_backlog_is_not_called_hopeless() {
    let backlog = "rdb on n2: the relay log is not applied yet";
    let loss = [Failure { outages: vec![outage("db", 0, false)], ..power_loss(0) }];
    let outage = || fenced().down("db", Code::ResourceNotPromoted).after(&loss);
    let of_node = |view| {
        let messages = run(&[(100, view)]).into_iter().map(|(_, message)| message);
        let bodies = messages.filter(|message| message.id == "node/n1").map(|message| message.body);
        bodies.collect::<String>()
    };

    let waiting = of_node(outage().condition("n2", backlog, None));
    assert!(waiting.contains(&format!("The cluster: waits, while {backlog}\n")), "{waiting}");
    assert!(!waiting.contains("cannot continue"), "{waiting}");

    assert!(of_node(outage()).contains("The cluster: cannot continue by itself"));
}

#[test]
fn a_service_on_a_stalled_disk_may_be_down() {
    let mut stalled = healthy().with(Code::DiskFailed, "n1", "the disk of n1 hangs", []);
    let web = stalled.service_mut("web");
    web.serving = Serving::Unknown;
    web.evidence.runs.push(crm_client::service::NodeRun {
        node: "n1".into(),
        running: true,
        last_ran: None,
        definition_changed: false,
        failed_since: false,
    });

    let messages = play(&[(100, stalled), (100, healthy())]);

    assert!(
        messages[0].ends_with("disk/n1 PROBLEM: web may be down: the disk of n1 hangs"),
        "{messages:?}"
    );
    assert!(messages.last().unwrap().contains("RESOLVED"), "{messages:?}");
}
