//! The bounds and phases of outages, and the availability that follows from them.

use super::*;

fn services(incident: &Incident) -> Vec<&str> {
    incident.outages.iter().map(|it| it.service.as_str()).collect()
}

#[test]
fn a_failover_is_divided_into_phases_and_spares_clones_and_devices() {
    let incident = Story::failover().0.only();
    assert_eq!(services(&incident), ["web", "db-clone", "vm"]);
    let web = outage(&incident, "web");
    // It may have failed with its last heartbeat, or have run until it was fenced.
    assert_eq!((web.began.earliest_ms, web.began.latest_ms), (T0 + 59_500, T0 + 65_000));
    assert_eq!((web.at_least_ms, web.at_most_ms), (500, 6500));
    assert_eq!(
        web.phases,
        Phases { detection_ms: 3500, fencing_ms: 2000, start_ms: 1000, ..Phases::default() }
    );
    assert_eq!((&web.from[..], &web.to[..]), (&names("n1")[..], &names("n2")[..]));
    assert_eq!(
        (incident.placements[0].resource.as_str(), incident.placements[1].promoted),
        ("ip", true)
    );
}

#[test]
fn a_monitor_may_be_one_interval_late_and_a_cleanup_ends_the_same_incident() {
    let mut story = Story::new();
    let failure = story.fail(60_000, "monitor", "mail", "n2", 0);
    let plan = story.plan(60_010, &[failure]);
    story.fail(60_400, "start", "mail", "n2", plan);
    let open = story.only();
    assert!(open.ended_ms.is_none() && open.impact.contains("STILL DOWN"), "{}", open.impact);
    assert_eq!(open.outages[0].at_least_ms, 940_000);
    for (time, succeeds) in [(100_000, false), (200_000, true)] {
        let cleanup = story.add(time, Code::Cleanup, "", &[]).id;
        let plan = story.plan(time, &[cleanup]);
        story.op(time + 100, "start", "mail", "n2", plan).failed = !succeeds;
    }
    let mail = &story.only().outages[0];
    assert!(
        (49_000..50_000).contains(&(mail.began.earliest_ms - T0))
            && mail.began.latest_ms == T0 + 60_000
    );
    assert!(mail.phases.waiting_ms > 139_000, "{mail:?}");
    assert_eq!(mail.phases.named().iter().map(|it| it.1).sum::<u64>(), mail.at_most_ms);
}

#[test]
fn the_failure_of_a_unit_is_not_a_monitor_interval_old() {
    let mut story = Story::new();
    let failure = story.fail(60_000, "monitor", "vm", "n1", 0);
    let plan = story.plan(60_010, &[failure]);
    story.op(60_200, "stop", "vm", "n1", plan);
    story.op(60_400, "start", "vm", "n1", plan);
    let incident = story.only();
    assert!(outage(&incident, "vm").at_most_ms < 2000, "{}", text(&incident));
    assert!(!text(&incident).contains("shorter interval"), "{}", text(&incident));
}

#[test]
fn a_live_migration_and_an_unpromoted_instance_are_no_outage() {
    let mut story = Story::new();
    let commit = story.add(60_000, Code::Commit, "n2", &[]).id;
    let plan = story.plan(60_010, &[commit]);
    story.op(65_000, "migrate_to", "vm", "n1", plan);
    story.op(65_200, "migrate_from", "vm", "n2", plan);
    story.op(65_400, "stop", "vm", "n1", plan);
    assert_eq!(story.analyze().incidents, []);
    story.fail(70_000, "monitor", "db", "n3", 0);
    assert_eq!(story.only().outages, []);
}

#[test]
fn availability_separates_planned_downtime_and_skips_what_nobody_observed() {
    let (mut story, _) = Story::failover();
    story.missing = "n1";
    let commit = story.add(100_000, Code::Commit, "n2", &[]).id;
    let plan = story.plan(100_050, &[commit]);
    story.op(100_100, "stop", "old", "n3", plan);
    ["n2", "n3"]
        .into_iter()
        .for_each(|node| _ = story.by(node).add(500_000, Code::Stopped, node, &[]));
    story.start(900_000, "n2", "orderly");
    let analysis = story.analyze();
    assert_eq!(
        (analysis.incidents[1].outages[0].kind, analysis.incidents[1].ended_ms.is_some()),
        (OutageKind::Disabled, true)
    );
    let all = analysis.availability(None, None);
    assert_eq!((all.to_ms - all.from_ms, all.observed_ms), (1_000_000, 600_000));
    let of =
        |all: &Availability, name: &str| all.services.iter().find(|it| it.service == name).cloned();
    let (web, old) = (of(&all, "web").unwrap(), of(&all, "old").unwrap());
    assert_eq!(
        (web.outages, web.unplanned_ms, web.planned_ms, web.mean_recovery_ms),
        (1, 6500, 0, Some(6500))
    );
    assert_eq!((old.outages, old.planned_ms, old.ratio), (0, 500_000, Some(1.0)));
    assert_eq!(of(&all, "power"), None);
    assert_eq!(
        of(&analysis.availability(Some(T0 + 65_000), None), "web").unwrap().unplanned_ms,
        1000
    );
}

#[test]
fn an_outage_begins_with_a_stop_during_which_a_probe_has_failed() {
    let mut story = Story::new();
    let commit = story.add(62_000, Code::Commit, "n1", &[]).id;
    let plan = story.plan(62_000, &[commit]);
    let probe = story.op(62_400, "monitor", "mail", "n2", plan);
    (probe.failed, probe.exit_code) = (true, Some(1));
    let failure = probe.id;
    story.op(62_500, "stop", "mail", "n2", 0).duration_ms = 2500;
    let plan = story.plan(62_600, &[failure]);
    story.op(63_000, "start", "mail", "n2", plan);
    let began = outage(&story.only(), "mail").began;
    assert!((59_000..=60_000).contains(&(began.earliest_ms - T0)), "{began:?}");
}

#[test]
fn a_shorter_monitor_is_advised_only_if_detection_outweighs_the_recovery() {
    let advice = [61_000, 69_000].map(|stopped_at| {
        let mut story = Story::new();
        let failure = story.fail(60_000, "monitor", "mail", "n2", 0);
        let plan = story.plan(60_010, &[failure]);

        let length = stopped_at - 60_100;
        story.op(stopped_at, "stop", "mail", "n2", plan).duration_ms = length;
        story.op(stopped_at + length, "start", "mail", "n2", plan).duration_ms = length;
        story.only().advice.concat()
    });

    assert!(advice[0].contains("A shorter interval"), "{advice:?}");
    assert!(advice[1].starts_with("The slowest step was the stop of mail"), "{advice:?}");
}
