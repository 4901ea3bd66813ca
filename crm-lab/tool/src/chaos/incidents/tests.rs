//! The judge must be able to fail.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::ValueEnum;
use serde_json::{Value, json};

use super::answer::{Bounds, Incident, Outage};
use super::fault::{Injected, Kind, Plan};
use super::outages::{Comparison, Observed, Service, compare};
use super::totals::{Case, shortcomings};
use super::verdict::{Circumstances, Grade, grade};
use crate::chaos::observer::{Condition, Sighting, Stretch};
use crate::node::Role;

const REPAIR_MS: u64 = 100;

/// A fault on the node a, or of db there.
fn fault(kind: Kind, rest: &[&str]) -> Injected {
    let rest = rest.iter().map(|name| (*name).to_owned()).collect();
    let resource = (kind.is_failure() || kind == Kind::Move).then(|| "db".to_owned());
    Injected { kind, node: "a".into(), side: vec!["a".into()], rest, resource }
}

fn incident(began_ms: u64, cause: &Value) -> Incident {
    Incident {
        began_ms,
        cause: serde_json::from_value(cause.clone()).unwrap(),
        ..Incident::default()
    }
}

fn around() -> Circumstances {
    Circumstances { repair_ms: REPAIR_MS, ..Circumstances::default() }
}

/// The grade of incidents that began before the repair, in a cluster of three nodes.
fn graded(kind: Kind, causes: &[Value]) -> Grade {
    let incidents = Vec::from_iter(causes.iter().map(|cause| incident(0, cause)));
    grade(&fault(kind, &["b", "c"]), &around(), &incidents)
}

fn lost(node: &str, how: &str) -> Value {
    json!({"kind": "node-lost", "node": node, "nodes": [node], "how": how})
}

fn failed(node: &str, resource: &str, action: &str) -> Value {
    json!({"kind": "operation-failed", "node": node, "resource": resource, "action": action})
}

/// The right cause for each kind of fault on `node`. Faults that leave the same traces have the same.
fn cause_of(kind: Kind, node: &str) -> Value {
    let plain = |kind: &str| json!({"kind": kind, "node": node});
    match kind {
        Kind::Crash => lost(node, "crashed"),
        Kind::Cable | Kind::Partition => lost(node, "cut-off"),
        Kind::Pause => lost(node, "paused"),
        Kind::KillDaemon => plain("daemon-crash"),
        Kind::HangDaemon => plain("daemon-hang"),
        Kind::RestartDaemon => plain("restart"),
        Kind::CleanStop => plain("clean-stop"),
        Kind::Fence => plain("requested-fencing"),
        Kind::FullDisk => plain("disk-failed"),
        Kind::Move => {
            json!({"kind": "commit", "node": node, "command": "crm_resource --move -r db"})
        }
        Kind::FailedResource | Kind::FailedStart | Kind::FailedStop => {
            failed(node, "db", "monitor")
        }
    }
}

#[test]
fn only_the_injected_cause_on_its_node_is_right() {
    for &kind in Kind::value_variants() {
        for &other in Kind::value_variants() {
            let is_same = cause_of(kind, "a") == cause_of(other, "a");
            let expected = if is_same { Grade::Right } else { Grade::Wrong };
            assert_eq!(graded(kind, &[cause_of(other, "a")]), expected, "{other} for {kind}");
        }
        assert_eq!(graded(kind, &[cause_of(kind, "b")]), Grade::Wrong, "{kind} on another node");
        assert_eq!(graded(kind, &[json!({"kind": "unknown"})]), Grade::Unknown);
        assert_eq!(graded(kind, &[]), Grade::Missing);
        assert_eq!(graded(kind, &[cause_of(kind, "a"), cause_of(kind, "a")]), Grade::Split);
        assert_eq!(graded(kind, &[cause_of(kind, "a"), lost("c", "unknown")]), Grade::Wrong);
    }
    assert_eq!(graded(Kind::FailedResource, &[failed("a", "ip", "monitor")]), Grade::Wrong);
}

#[test]
fn a_vague_answer_must_still_be_true() {
    assert_eq!(graded(Kind::Pause, &[lost("a", "unknown")]), Grade::Unknown);
    assert_eq!(graded(Kind::Move, &[lost("a", "unknown")]), Grade::Wrong);
    let off = json!({"kind": "node-lost", "node": "a", "how": "unknown", "had_power": false});
    assert_eq!(graded(Kind::Pause, &[off]), Grade::Wrong);
}

#[test]
fn of_two_nodes_either_is_cut_off_but_only_one_has_lost_its_cable() {
    let mirrored =
        |kind, how| grade(&fault(kind, &["b"]), &around(), &[incident(0, &lost("b", how))]);
    assert_eq!(mirrored(Kind::Partition, "cut-off"), Grade::Right);
    assert_eq!(mirrored(Kind::Cable, "cut-off"), Grade::Unknown);
    assert_eq!(mirrored(Kind::Pause, "unknown"), Grade::Wrong);
}

#[test]
fn further_incidents_need_a_cause_in_the_lab() {
    let with = |kind, around: &Circumstances, began_ms, extra: Value| {
        let incidents = [incident(0, &cause_of(kind, "a")), incident(began_ms, &extra)];
        grade(&fault(kind, &["b", "c"]), around, &incidents)
    };
    let cleanup = || json!({"kind": "cleanup", "resource": "db"});
    assert_eq!(with(Kind::FailedStop, &around(), REPAIR_MS, cleanup()), Grade::Right);
    assert_eq!(with(Kind::FailedStop, &around(), REPAIR_MS - 1, cleanup()), Grade::Wrong);
    assert_eq!(with(Kind::FailedStop, &around(), 1, failed("a", "db", "stop")), Grade::Right);
    assert_eq!(with(Kind::FailedStart, &around(), 1, failed("a", "db", "stop")), Grade::Wrong);
    assert_eq!(graded(Kind::FailedStop, &[failed("a", "db", "stop")]), Grade::Missing);
    let joined = |node| json!({"kind": "node-joined", "node": node});
    assert_eq!(with(Kind::Crash, &around(), REPAIR_MS, joined("a")), Grade::Right);
    assert_eq!(with(Kind::Crash, &around(), REPAIR_MS, joined("b")), Grade::Wrong);
    let silence = || json!({"kind": "silence", "node": "b", "how": "paused"});
    let stalled = Circumstances { has_stalled: true, ..around() };
    assert_eq!(with(Kind::Crash, &around(), 1, silence()), Grade::Wrong);
    assert_eq!(with(Kind::Crash, &stalled, 1, silence()), Grade::Right);
}

/// The errors in a report on db, which runs on these hosts during each of three periods of 10 s.
fn errors(hosts: [&[(&str, Condition)]; 3], reported: &[Outage]) -> Vec<String> {
    let role = Role { resource: "db".into(), promoted: false };
    let service = Service {
        name: "db".into(),
        is_clone: false,
        roles: vec![role.clone()],
        limits: BTreeMap::from([(role.clone(), 1)]),
        action_time: Duration::ZERO,
    };
    let sighting = |&(host, condition): &(&str, Condition)| Sighting {
        role: role.clone(),
        host: host.into(),
        condition,
    };
    let stretches = (0..).zip(hosts).map(|(at, hosts)| Stretch {
        sightings: hosts.iter().map(sighting).collect(),
        first: Duration::from_millis(at * 10_000 + 20),
        last: Duration::from_millis(at * 10_000 + 10_000),
    });
    let observed =
        Observed { start: Duration::ZERO, stretches: stretches.collect(), stall: Duration::ZERO };
    let compared = compare(&[service], &observed, &Vec::from_iter(reported));
    compared.into_iter().filter_map(|it| it.error).collect()
}

fn outage(kind: &str, from: u64, to: u64, at_least_ms: u64) -> Outage {
    let at = |ms| Bounds { earliest_ms: ms, latest_ms: ms };
    let (service, kind) = ("db".to_owned(), kind.to_owned());
    Outage {
        service,
        kind,
        began: at(from),
        ended: Some(at(to)),
        at_least_ms,
        at_most_ms: to - from,
    }
}

const A: (&str, Condition) = ("a", Condition::Normal);
const B: (&str, Condition) = ("b", Condition::Normal);

#[test]
fn the_reported_outage_must_contain_the_observed_one() {
    let error = |reported: &[Outage]| errors([&[A], &[], &[B]], reported).concat();
    let down = |from, to, at_least_ms| outage("down", from, to, at_least_ms);
    assert_eq!(error(&[down(9_000, 20_000, 9_000)]), "");
    assert_eq!(error(&[down(9_000, 15_000, 0), down(15_000, 21_000, 0)]), "");
    assert_eq!(error(&[]), "it is not reported");
    assert_eq!(error(&[outage("ran-twice", 9_000, 20_000, 0)]), "it is not reported");
    assert!(error(&[down(10_500, 20_000, 0)]).contains("longer than the upper bound"));
    assert!(error(&[down(10_500, 25_000, 0)]).starts_with("480 ms of it"));
    assert!(error(&[down(5_000, 19_000, 0)]).starts_with("1000 ms of it"));
    assert!(error(&[down(5_000, 12_000, 0), down(13_000, 25_000, 0)]).starts_with("1000 ms of it"));
    assert!(error(&[down(5_000, 25_000, 15_000)]).contains("cannot have lasted longer"));
    assert!(error(&[Outage { ended: None, ..down(9_000, 20_000, 0) }]).contains("not ended"));
}

#[test]
fn a_service_that_ran_twice_must_be_reported() {
    let twice = [outage("ran-twice", 10_000, 20_000, 5_000)];
    let both = [("a", Condition::Separated), B];
    assert_eq!(errors([&[A], &both, &[B]], &[]), ["it is not reported"]);
    assert!(errors([&[A], &both, &[B]], &twice).is_empty());
    assert_eq!(errors([&[A], &[A], &[B]], &twice).len(), 1, "it did not run twice");
    let paused = [("a", Condition::Paused), B];
    assert!(
        errors([&[A], &paused, &[B]], &[]).is_empty()
            && errors([&[A], &paused, &[B]], &twice).is_empty()
    );
}

#[test]
fn a_run_fails_below_95_percent_and_on_any_wrong_answer() {
    let case =
        |early, grade| Case { kind: Kind::Crash, early: Some(early), grade, outages: Vec::new() };
    let passes = |right: usize, last: Case| {
        let cases = (0..right).map(|_| case(Grade::Missing, Grade::Right)).chain([last]);
        shortcomings(&Vec::from_iter(cases)).is_empty()
    };
    for grade in [Grade::Unknown, Grade::Split, Grade::Missing] {
        assert!(passes(19, case(Grade::Unknown, grade)));
        assert!(!passes(18, case(Grade::Unknown, grade)));
    }
    assert!(!passes(199, case(Grade::Right, Grade::Wrong)));
    assert!(!passes(199, case(Grade::Wrong, Grade::Right)));
    let outage = Comparison {
        service: "db".into(),
        kind: "down",
        observed_ms: 1,
        at_least_ms: 0,
        at_most_ms: 0,
        error: Some("it is not reported".into()),
    };
    assert!(!passes(199, Case { outages: vec![outage], ..case(Grade::Right, Grade::Right) }));
}

#[test]
fn each_block_of_seeds_has_every_kind() {
    let kinds = Kind::value_variants();
    let count = kinds.len() as u64;
    let block = |at: u64| {
        Vec::from_iter(
            (at * count..(at + 1) * count).map(|seed| Plan::of(seed, kinds).unwrap().kind),
        )
    };
    assert_eq!(BTreeSet::from_iter(block(3)).len(), kinds.len());
    assert_ne!(block(3), block(4));
    assert_eq!(Plan::of(1, &[]), None);
}
