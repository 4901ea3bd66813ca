//! The predictions of `crm assess` against whole clusters: random configurations, with one or two random failures.

use std::collections::BTreeSet;

use crm_assess::{Baseline, Fault, Scope, Settings, Verdict};
use crm_core::cib::{Element, parse};
use crm_messaging::totem::Timing;
use crm_sim::Rng;

use super::scenario::Scenario;
use super::*;

/// Longer than any recovery.
const LONG: u64 = 40_000;
/// The slowest that a simulated fence device is.
const DEVICE_TIME: u64 = 350;
/// What a prediction leaves out: forming the ring, planning, and agents that are slower than their recorded time.
const OVERHEAD: u64 = 1_500;

fn pick<T: Clone>(random: &mut Rng, from: &[T]) -> T {
    from[usize::try_from(random.below(from.len() as u64)).unwrap()].clone()
}

fn id(name: &str) -> NodeId {
    NodeId(name[1..].parse().unwrap())
}

/// A scenario of the other tests, with random constraints and fencing details.
fn cluster(seed: u64, random: &mut Rng) -> World {
    let mut scenario =
        Scenario { spares: 0, ticket: false, slow_stop: false, ..Scenario::draw(seed) };
    scenario.nodes = scenario.nodes.clamp(2, 5);
    let mut w = scenario.build_with(seed, |w| w.set_timing(Timing::default()));
    let nodes = w.listed();
    let mut constraints = Vec::new();
    for number in 0..random.below(5) {
        let (rsc, node) = (pick(random, &["a", "a", "b", "g", "fence"]), pick(random, &nodes));
        let score = pick(random, &["-INFINITY", "-INFINITY", "50"]);
        constraints.push((
            rsc,
            format!("<rsc_location id='l{number}' rsc='{rsc}' node='n{node}' score='{score}'/>"),
        ));
    }
    let relations = [
        "<rsc_colocation id='r' rsc='b' with-rsc='a' score='INFINITY'/>",
        "<rsc_colocation id='r' rsc='b' with-rsc='g' score='-INFINITY'/>",
        "<rsc_order id='r' first='a' then='b'/>",
    ];
    constraints.extend((random.below(2) == 0).then(|| ("b", pick(random, &relations).to_string())));
    let threshold = pick(random, &["1", "3"]);
    let delay = pick(random, &["0", "5s", "5s"]);
    let set = |tag: &str, name: &str, value: &str| {
        parse(&format!(
            "<{tag} id='{name}-s'><nvpair id='{name}' name='{name}' value='{value}'/></{tag}>"
        ))
        .unwrap()
    };
    w.change(nodes[0], |configuration| {
        for (rsc, text) in &constraints {
            if configuration.find_id(rsc).is_some() {
                configuration.child_or_insert("constraints").push(parse(text).unwrap());
            }
        }
        let resources = configuration.child_or_insert("resources");
        resources.find_id_mut("a").unwrap().push(set(
            "meta_attributes",
            "migration-threshold",
            threshold,
        ));
        if let Some(device) = resources.find_id_mut("fence") {
            device.push(set("instance_attributes", "pcmk_delay_max", delay));
        }
    });
    w.rest();
    // Last man standing, the ping nodes and the watchdogs need time to be in force.
    w.run_for(5_000);
    w.trace(
        nodes[0],
        format_args!("{scenario:?} {constraints:?} threshold {threshold}, delay {delay}"),
    );
    w
}

fn inject(w: &mut World, fault: &Fault) {
    match fault {
        Fault::Node { node } => w.crash(id(node)),
        Fault::Partition { nodes } => {
            w.split(&nodes.iter().map(|node| id(node)).collect::<Vec<_>>())
        }
        Fault::FenceDevice { .. } => w.fencing_works = false,
        Fault::Witness => w.no_witness.extend(w.listed()),
        Fault::Resource { resource, .. } => w.break_resource(resource),
        Fault::Quorum | Fault::Restart { .. } => unreachable!("{fault} is not drawn"),
    }
}

/// One fault, or a latent one and then another, or two crashes.
fn draw_faults(baseline: &Baseline, random: &mut Rng) -> Vec<Fault> {
    let all = baseline.faults();
    let of = |wanted: fn(&Fault) -> bool| {
        all.iter().filter(|fault| wanted(fault)).cloned().collect::<Vec<_>>()
    };
    let crashes = of(|fault| matches!(fault, Fault::Node { .. }));
    let splits = of(|fault| matches!(fault, Fault::Partition { .. }));
    let latent = of(|fault| matches!(fault, Fault::FenceDevice { .. } | Fault::Witness));
    let resources = of(
        |fault| matches!(fault, Fault::Resource { resource, .. } if resource.len() == 1 && resource != "p"),
    );
    let kinds = pick(
        random,
        &[
            vec![&crashes],
            vec![&crashes],
            vec![&splits],
            vec![&splits],
            vec![&resources],
            vec![&crashes, &crashes],
            vec![&latent, &crashes],
            vec![&latent, &splits],
        ],
    );
    let mut faults: Vec<Fault> =
        kinds.iter().filter(|kind| !kind.is_empty()).map(|kind| pick(random, kind)).collect();
    faults.dedup();
    faults
}

/// Where all of a service runs, or is promoted.
fn places(w: &World, service: &str) -> BTreeSet<NodeId> {
    // Fabric fencing leaves resources running where no client reaches them.
    let serves = |node: &NodeId| !(w.is_fabric && w.fenced.contains(node));
    let on = |resource| w.runs_where(resource).into_iter().filter(serves).collect::<BTreeSet<_>>();
    match service {
        "g" => &on("c") & &on("d"),
        "all" => on("p"),
        "disks" => &w.safety.promoted & &on("disk"),
        primitive => on(primitive),
    }
}

/// Returns the verdicts that were confirmed.
fn compare(seed: u64) -> BTreeSet<Verdict> {
    let mut random = Rng::new(!seed);
    let mut w = cluster(seed, &mut random);
    let cib: Element = w.coordinator().replica().cib().clone();
    let fence_time = (!w.self_fencing.sbd).then_some(std::time::Duration::from_millis(DEVICE_TIME));
    let settings = Settings { conf: Some(w.conf().clone()), fence_time, ..Settings::default() };
    let baseline = Baseline::new(&cib, &settings).unwrap();
    let services =
        crm_assess::assess(&baseline, &Scope::default(), &|_, _| false).unwrap().services;
    let faults = draw_faults(&baseline, &mut random);
    let predicted = baseline.simulate(&faults).unwrap();
    w.trace(NodeId(1), format_args!("{predicted:?}"));
    (w.twice, w.safety.checks_stack) = (Some(Vec::new()), false);
    for fault in &faults {
        inject(&mut w, fault);
        if *fault == Fault::Witness {
            // The last reply of a ping node counts for ten seconds.
            w.run_for(12_000);
        }
    }
    // When each service was last found without any instance.
    let (begin, mut down_until) = (w.time(), vec![0; services.len()]);
    while w.time() < begin + LONG {
        w.run_for(100);
        let is_down = |at: &usize| places(&w, &services[*at].service).is_empty();
        (0..services.len()).filter(is_down).for_each(|at| down_until[at] = w.time() - begin);
    }
    let mut confirmed = BTreeSet::new();
    for (summary, outage) in services.iter().zip(down_until) {
        let (name, failure) = (&summary.service, &predicted.failure);
        let impact = predicted.impacts.iter().find(|impact| impact.service == *name);
        let nodes = impact.map_or(&summary.nodes, |impact| &impact.nodes);
        let (wanted, actual) =
            (nodes.iter().map(|node| id(node)).collect::<BTreeSet<_>>(), places(&w, name));
        match impact.map(|impact| impact.verdict) {
            // Chance decides the race.
            Some(Verdict::AtRisk) => continue,
            _ if predicted.impacts.iter().any(|impact| impact.verdict == Verdict::AtRisk) => {
                continue;
            }
            _ => assert_eq!(actual, wanted, "{failure}: {name}: {impact:?}"),
        }
        // In a partition, the losing side keeps a service for a while, and its outage begins later.
        let is_timed = faults.iter().all(|fault| matches!(fault, Fault::Node { .. }));
        if let Some(expected) =
            impact.filter(|i| is_timed && !i.collateral).and_then(|impact| impact.outage_ms)
        {
            assert!(
                outage.abs_diff(expected) <= OVERHEAD,
                "{failure}: {name} is down for {outage} ms, not {expected}"
            );
        }
        confirmed.extend(impact.map(|impact| impact.verdict));
    }
    confirmed
}

#[test]
fn assess_predicts_where_every_service_ends_and_how_long_it_is_down() {
    let runs = seeds::run(0..150, 40, compare);
    if runs.is_complete {
        let confirmed: BTreeSet<Verdict> = runs.results.into_iter().flatten().collect();
        let wanted = [Verdict::Degraded, Verdict::Restarted, Verdict::Moved, Verdict::Lost];
        assert!(wanted.iter().all(|verdict| confirmed.contains(verdict)), "{confirmed:?}");
    }
}
