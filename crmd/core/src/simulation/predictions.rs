//! The predictor against whole clusters: random configurations, a few changes, and then one or two failures. Stops and
//! fence devices may be slow, and fenced nodes may boot again.

use std::collections::BTreeSet;

use crm_assess::{Baseline, Fault, Prediction, Question, Scope, Settings, Verdict};
use crm_core::cib::{Element, parse};
use crm_core::scheduler::Recorded;
use crm_messaging::totem::Timing;
use crm_sim::Rng;

use super::scenario::{Fencing, Scenario};
use super::*;

/// Longer than any recovery.
const LONG: u64 = 33_000;
/// How much longer it takes for a fenced node to boot, to listen for its peers, and to fence them.
const RETURN: u64 = 25_000;
/// When the coordinators plan again after a failure.
const RECHECKS: [u64; 2] = [24_000, 26_000];
const BOOT_TIME: u64 = 3_000;
const SLOW_FENCING: u64 = 3_000;
/// The number of changes before the failure.
const CHANGES: usize = 3;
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
    // The comparison of outages needs known times, so this family has its own slow device, stops and boots.
    let surroundings = Default::default();
    let mut scenario = Scenario { spares: 0, ticket: false, surroundings, ..Scenario::draw(seed) };
    scenario.nodes = scenario.nodes.clamp(2, 5);
    let mut w = scenario.build_with(seed, |w| w.set_timing(Timing::default()));
    if scenario.fencing == Fencing::Power {
        w.power.switching_time = pick(random, &[0, SLOW_FENCING]);
    }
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
    let delay = pick(random, &["0", "2s", "5s", "5s"]);
    let properties = [
        ("quorum-lease", pick(random, &["500ms", "7s", "7s"])),
        ("node-action-limit", pick(random, &["0", "0", "1"])),
        ("stonith-action", pick(random, &["reboot", "reboot", "off"])),
    ];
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
        for (name, value) in properties {
            chaos::set_property(configuration, name, Some(value));
        }
        // Short enough for one of the leases.
        let timeout =
            set("meta_attributes", "timeout", if scenario.slow_stop { "4s" } else { "1s" });
        if scenario.migration.is_none() {
            configuration.child_or_insert("op_defaults").push(timeout);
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
    settle(&mut w);
    // Last man standing, the ping nodes and the watchdogs need time to be in force.
    w.run_for(5_000);
    w.trace(
        nodes[0],
        format_args!(
            "{scenario:?} {constraints:?} threshold {threshold}, delay {delay}, {properties:?}"
        ),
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

fn settings(w: &World) -> Settings {
    let time = std::time::Duration::from_millis(DEVICE_TIME + w.power.switching_time);
    let fence_time = (!w.self_fencing.sbd).then_some(time);
    Settings { conf: Some(w.conf().clone()), fence_time, ..Settings::default() }
}

fn predict(w: &World, cib: &Element, question: &Question) -> Prediction {
    crm_assess::predict(cib, &Recorded::of(cib), &settings(w), question).unwrap()
}

/// Draws a change of the configuration. A change that is drawn again is reverted.
fn draw_change(configuration: &mut Element, nodes: &[NodeId], random: &mut Rng) -> String {
    let (node, rsc) = (pick(random, nodes), pick(random, &["a", "b", "g", "vm", "disks", "all"]));
    let rsc = if configuration.find_id(rsc).is_some() { rsc } else { "g" };
    let set = |tag: &str, owner: &str, name: &str, value: &str| {
        let id = format!("{owner}-{name}");
        format!("<{tag} id='{id}'><nvpair id='{id}-v' name='{name}' value='{value}'/></{tag}>")
    };
    let location = |score: &str| {
        format!("<rsc_location id='at-{rsc}' rsc='{rsc}' node='n{node}' score='{score}'/>")
    };
    let standby =
        (node.to_string(), set("instance_attributes", &format!("n{node}"), "standby", "on"));
    let changes = [
        standby.clone(),
        standby,
        (String::new(), location("INFINITY")),
        (String::new(), location("-INFINITY")),
        (String::new(), "<rsc_order id='o' first='b' then='g'/>".into()),
        (
            String::new(),
            "<rsc_colocation id='apart' rsc='a' with-rsc='g' score='-INFINITY'/>".into(),
        ),
        (rsc.into(), set("meta_attributes", rsc, "target-role", "Stopped")),
        (rsc.into(), set("meta_attributes", rsc, "resource-stickiness", "100")),
        ("c".into(), set("instance_attributes", "c", "state", "other")),
        ("a".into(), set("instance_attributes", "a", "state", "other")),
    ];
    let (owner, text) = pick(random, &changes);
    let part = parse(&text).unwrap();
    let owner = match owner.is_empty() {
        true => configuration.child_or_insert("constraints"),
        false => configuration.find_id_mut(&owner).unwrap(),
    };
    if owner.position(|child| child.id() == part.id()).is_some() {
        owner.retain(|child| child.id() != part.id());
    } else {
        owner.nodes_mut().insert(0, crm_core::cib::Child::Element(part.into()));
    }
    text
}

/// Makes the coordinators plan again, as `cluster-recheck-interval` does. A second plan can move a resource, because
/// the first one has changed the number of resources on a node.
fn recheck(w: &mut World) {
    let time = w.time().to_string();
    for node in w.listed() {
        if w.is_up(node) {
            w.set_own_transient(node, "recheck", &time);
        }
    }
}

/// Lets the cluster come to rest, including what only a later plan finds.
fn settle(w: &mut World) {
    for _ in 0..4 {
        let known = w.operations.len();
        w.rest();
        recheck(w);
        w.rest();
        if w.operations.len() == known {
            break;
        }
    }
}

/// Commits a change. Exactly the predicted operations have to run, and everything has to end where it was predicted.
fn compare_change(w: &mut World, random: &mut Rng) {
    let mut cib: Element = w.coordinator().replica().cib().clone();
    let change = draw_change(cib.child_or_insert("configuration"), &w.listed(), random);
    let prediction = predict(w, &cib, &Question::default());
    w.trace(NodeId(1), format_args!("change: {change}; {:?}", prediction.notes));
    assert!(prediction.is_stable, "{change} is said not to settle");
    let is_disturbing =
        |text: &str| ["stop ", "demote ", "migrate_to "].iter().any(|it| text.starts_with(it));
    let mut predicted = BTreeSet::new();
    for (_, action) in prediction.transitions.iter().flat_map(|it| it.graph.included()) {
        let Some((resource, node)) = action.resource.as_ref().zip(action.node.as_ref()) else {
            continue;
        };
        let text = format!("{} {}", action.operation, resource.id.split(':').next().unwrap());
        if action.kind == crm_core::transition::ActionKind::RscOp && is_disturbing(&text) {
            predicted.insert((id(&node.name), text));
        }
    }
    let known = w.operations.len();
    let request =
        w.change(w.coordinator_id(), |all| all.clone_from(cib.child("configuration").unwrap()));
    settle(w);
    assert!(w.acknowledged(request), "{change} is refused");
    let operations = w.operations[known..].iter().filter(|(.., text)| is_disturbing(text));
    let actual: BTreeSet<_> = operations.map(|(_, node, text)| (*node, text.clone())).collect();
    assert!(
        actual.is_subset(&predicted),
        "false all-clear for {change}: {actual:?}, not {predicted:?}"
    );
    if prediction.notes.is_empty() {
        assert_eq!(actual, predicted, "{change}");
        let all = prediction.placement();
        for primitive in all.iter().map(|place| &place.primitive) {
            let own = all.iter().filter(|place| place.primitive == *primitive);
            let wanted: BTreeSet<NodeId> =
                own.flat_map(|place| &place.nodes).map(|it| id(it)).collect();
            assert_eq!(
                BTreeSet::from_iter(w.runs_where(primitive)),
                wanted,
                "{change}: {primitive}"
            );
        }
    }
}

/// Lets the cluster react. Returns for each service when it was last found without any instance.
fn observe(w: &mut World, services: &[&str], reboots: bool) -> Vec<u64> {
    let (begin, mut down_until) = (w.time(), vec![0; services.len()]);
    let (mut in_flight, mut boots) = (BTreeSet::new(), Vec::new());
    let (mut was_up, mut end) = (w.listed(), begin + LONG);
    while w.time() < end {
        was_up.retain(|node| w.is_up(*node));
        w.run_for(100);
        let now = w.time();
        if RECHECKS.contains(&(now - begin)) {
            recheck(w);
        }
        // A power switch completes its command even if the node that gave it has died.
        in_flight.extend(w.fencings_in_flight().into_iter().filter(|_| w.power.switching_time > 0));
        for (_, executor, target) in in_flight.extract_if(.., |(at, ..)| *at <= now) {
            if !w.is_up(executor) {
                w.crash(id(&target));
            }
        }
        boots.extend(
            was_up
                .iter()
                .filter(|node| reboots && !w.is_up(**node))
                .map(|it| (now + BOOT_TIME, *it)),
        );
        for (_, node) in boots.extract_if(.., |(at, _)| *at <= now) {
            w.boot(node);
            end = begin + LONG + RETURN;
        }
        was_up = w.listed();
        let is_down = |at: &usize| places(w, services[*at]).is_empty();
        (0..services.len()).filter(is_down).for_each(|at| down_until[at] = now - begin);
    }
    down_until
}

/// Whether a primitive of a service has been active in two places.
fn ran_twice(w: &World, service: &str) -> bool {
    let primitives = match service {
        "g" => vec!["c", "d"],
        "disks" => vec!["disk"],
        primitive => vec![primitive],
    };
    w.twice
        .iter()
        .flatten()
        .any(|text| primitives.iter().any(|id| text.contains(&format!(": {id} "))))
}

/// Causes failures. Returns the predicted verdicts.
fn compare_failure(w: &mut World, random: &mut Rng) -> BTreeSet<Verdict> {
    let cib: Element = w.coordinator().replica().cib().clone();
    let baseline = Baseline::new(&cib, &settings(w)).unwrap();
    let services =
        crm_assess::assess(&baseline, &Scope::default(), &|_, _| false).unwrap().services;
    let faults = draw_faults(&baseline, random);
    let predicted = baseline.simulate(&faults).unwrap();
    w.trace(NodeId(1), format_args!("{predicted:?}"));
    let fatal = predicted.impacts.iter().filter(|impact| !impact.verdict.survives());
    let answer = predict(w, &cib, &Question { faults: faults.clone(), ..Question::default() });
    let casualties: BTreeSet<&String> =
        answer.casualties.iter().flat_map(|it| &it.services).collect();
    assert_eq!(
        casualties,
        fatal.map(|impact| &impact.service).collect(),
        "a question and an assessment differ"
    );

    (w.twice, w.safety.checks_stack) = (Some(Vec::new()), false);
    for fault in &faults {
        inject(w, fault);
        if *fault == Fault::Witness {
            // The last reply of a ping node counts for ten seconds.
            w.run_for(12_000);
        }
    }
    let is_split = faults.iter().any(|fault| matches!(fault, Fault::Partition { .. }));
    let action = crm_core::model::properties::Properties::in_force(&cib);
    let reboots = is_split && action.get("stonith-action") == Some("reboot");
    let names: Vec<&str> = services.iter().map(|summary| &*summary.service).collect();
    let down_until = observe(w, &names, reboots);
    let is_race = predicted.impacts.iter().any(|impact| impact.verdict == Verdict::AtRisk);
    let acts_alone = action.get("no-quorum-policy") == Some("ignore") || w.conf().starts_alone;
    for (summary, outage) in services.iter().zip(down_until) {
        let (name, failure) = (&summary.service, &predicted.failure);
        let impact = predicted.impacts.iter().find(|impact| impact.service == *name);
        let nodes = impact.map_or(&summary.nodes, |impact| &impact.nodes);
        let (wanted, actual) =
            (nodes.iter().map(|node| id(node)).collect::<BTreeSet<_>>(), places(w, name));
        if impact.is_none_or(|impact| impact.verdict.survives()) {
            assert!(!ran_twice(w, name), "false all-clear: {failure}: {:?}; {impact:?}", w.twice);
            assert!(
                outage < LONG,
                "false all-clear: {failure}: {name} is down at {outage} ms; {impact:?}"
            );
            assert!(
                impact.is_some() || outage == 0,
                "false all-clear: {failure}: {name} is interrupted"
            );
        }
        // Chance decides a race, and a node that returns may run what its peer cannot.
        let may_return =
            reboots && acts_alone && impact.is_some_and(|it| it.verdict == Verdict::Lost);
        if !is_race && !may_return {
            assert_eq!(actual, wanted, "{failure}: {name}: {impact:?}");
        }
        // In a partition, the losing side keeps a service for a while, and its outage begins later.
        let is_timed =
            outage < RECHECKS[0] && faults.iter().all(|fault| matches!(fault, Fault::Node { .. }));
        if let Some(expected) =
            impact.filter(|i| is_timed && !i.collateral).and_then(|impact| impact.outage_ms)
        {
            // Without a record, a slow stop is estimated like the other operations, and the reverse.
            let stops = w.slow_stop.map_or(0, |(_, time)| time);
            assert!(
                outage.abs_diff(expected) <= OVERHEAD + stops,
                "{failure}: {name} is down for {outage} ms, not {expected}"
            );
        }
    }
    predicted.impacts.iter().map(|impact| impact.verdict).collect()
}

/// Each seed checks four predictions.
#[test]
fn no_prediction_is_a_false_all_clear() {
    let runs = seeds::run(0..150, 24, |seed| {
        let mut random = Rng::new(!seed);
        let mut w = cluster(seed, &mut random);
        (0..CHANGES).for_each(|_| compare_change(&mut w, &mut random));
        compare_failure(&mut w, &mut random)
    });
    if runs.is_complete {
        use Verdict::*;
        let seen: BTreeSet<Verdict> = runs.results.into_iter().flatten().collect();
        assert!(
            [Degraded, Restarted, Moved, AtRisk, Lost, MayRunTwice]
                .iter()
                .all(|it| seen.contains(it)),
            "{seen:?}"
        );
    }
}

/// The ring reports a loss of quorum with a view of each node alone, in which `d` would lack `b`.
#[test]
fn a_frozen_minority_keeps_what_depends_on_another_of_its_nodes() {
    let plain = Scenario::new(5, scenario::Quorum::Majority, Fencing::Power);
    let mut w = Scenario { policy: "freeze", ..plain }.build(1);
    w.change(NodeId(1), |configuration| {
        let order = parse("<rsc_order id='o' first='b' then='g'/>").unwrap();
        configuration.child_or_insert("constraints").push(order);
        // Otherwise the minority rebalances what it runs.
        edits::set_meta(configuration, "b", "resource-stickiness", "100");
        edits::set_meta(configuration, "g", "resource-stickiness", "100");
    });
    settle(&mut w);
    let (minority, known) = ([w.location("b"), w.location("d")], w.operations.len());
    assert_ne!(minority[0], minority[1]);
    w.fencing_works = false;
    w.split(&minority);
    w.run_for(10_000);
    assert!(w.operations[known..].iter().all(|(.., what)| what != "stop d"));
}
