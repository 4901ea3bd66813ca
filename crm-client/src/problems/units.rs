//! Problems of systemd units, which only the nodes know: units that systemd also starts, that the cluster cannot
//! control, or that may take longer than the cluster allows.

mod databases;
mod drbd;
mod placeholders;

pub use databases::UNITS as DATABASE_UNITS;

use std::collections::{BTreeMap, BTreeSet};

use crm_api::observation::StrayAddresses;
use crm_api::topic::Topic;
use crm_api::unit_query::{self, Strays, Units};
use crm_core::cib::{Element, Version};
use crm_core::model::status::{self, NodeState};
use crm_core::scalar::is_true;
use crm_core::scalar::step::Step;
use crm_core::scheduler::input::op_timeout;
use crm_core::scheduler::model::{NodeIx, RscIx, Task, View as _};
use crm_language::lint::Rule;
use crm_language::units::{Unit, before_disabling};

use super::survey::{Silence, Survey, ask, is_probed_on, online};
use super::{Assessment, Code, Problem};
use crate::access::Access;
use crate::describe::node_list;
use crate::service::Observed;

/// The unit of the daemon.
const DAEMON_UNIT: &str = "crm.service";

/// A note about the other members on which systemd runs the daemon, but would not start it at boot. The shell checks the
/// local node. A member that does not answer is left out, because a cluster without units does not depend on D-Bus.
pub(super) fn boot_note(assessment: &Assessment, access: &mut dyn Access) -> Option<String> {
    if !access.is_live() {
        return None;
    }
    let local_node = access.state(None).ok()?.local_node;
    let (found, _) =
        ask::<unit_query::Unit>(assessment, access, Topic::Units, &BTreeSet::from([DAEMON_UNIT]));

    // Another unit, such as a timer, may start it.
    let stays_down =
        |unit: &unit_query::Unit| unit.active && !unit.enabled && unit.started_by.is_empty();
    let mut nodes = Vec::new();
    for (node, units) in &found {
        if *node != local_node && units.get(DAEMON_UNIT).is_some_and(stays_down) {
            nodes.push(node.as_str());
        }
    }
    if nodes.is_empty() {
        return None;
    }

    let nodes = node_list(nodes, ", ");
    Some(format!(
        "the cluster does not start at boot on {nodes}; 'crm cluster enable' there changes that"
    ))
}

/// Asks every online member for its units. Nothing is sent if no resource manages one or competes with one.
pub(super) fn survey(it: &Assessment, access: &mut dyn Access) -> Survey {
    let managed = managed(it);
    let databases: Vec<RscIx> =
        primitives(it).filter(|&rsc| databases::is_server(it, rsc)).collect();
    let volumes: Vec<RscIx> = primitives(it).filter(|&rsc| drbd::is_drbd(it, rsc)).collect();
    let replaced: Vec<(RscIx, String)> =
        primitives(it).filter_map(|rsc| Some((rsc, placeholders::unit(it, rsc)?))).collect();

    let mut names: BTreeSet<&str> = managed.iter().map(|(_, unit)| &*unit.name).collect();
    if !databases.is_empty() {
        names.extend(databases::UNITS);
    }
    if !volumes.is_empty() {
        names.insert(drbd::UNIT);
    }
    names.extend(replaced.iter().map(|(_, unit)| unit.as_str()));
    if names.is_empty() || !access.is_live() {
        return Survey::default();
    }

    let (found, mut silent) = ask(it, access, Topic::Units, &names);
    for node in online(it).filter(|node| node.is_remote()) {
        let hosts_unit = |(rsc, _): &(RscIx, Unit)| is_probed_on(it, *rsc, &node.name);
        if managed.iter().any(hosts_unit) {
            let why = Silence::Unsupported("only members can be asked; run 'crm lint' there");
            silent.entry(why).or_default().insert(node.name.to_string());
        }
    }

    let is_overtaken = access.cib().map_or(true, |current| has_advanced(&it.cib, &current));
    let mut survey = Survey { is_overtaken, ..Survey::default() };
    for (rsc, unit) in &managed {
        check(it, *rsc, unit, &found, &mut survey);
        if !is_overtaken {
            check_strays(it, *rsc, unit, &managed, &found, &mut survey);
        }
    }
    for rsc in databases {
        databases::check(it, rsc, &managed, &found, &mut survey);
    }
    for rsc in volumes {
        drbd::check(it, rsc, &found, &mut survey);
    }
    for (rsc, unit) in &replaced {
        placeholders::check(it, *rsc, unit, &found, &mut survey);
    }
    check_shared(it, &managed, &found, &mut survey);
    survey.silent = silent;
    survey
}

/// Whether a commit or an operation has followed the CIB `earlier`. Either may have moved a unit.
fn has_advanced(earlier: &Element, current: &Element) -> bool {
    let progress = |cib: &Element| {
        let calls = Vec::from_iter(status::node_states(cib).map(latest_call));
        (Version::of(cib).configuration(), calls)
    };
    progress(earlier) != progress(current)
}

/// The number of the last operation that a node has recorded.
fn latest_call(node: NodeState<'_>) -> Option<u64> {
    let operations = node.resources().flat_map(|history| history.operations());
    operations.filter_map(|operation| operation.call_id()).max()
}

/// The managed primitives, with one instance for each clone. With `is-managed=false` the cluster only
/// watches a unit, which systemd may then start.
fn primitives(it: &Assessment) -> impl Iterator<Item = RscIx> {
    let cluster = &*it.cluster;
    let mut seen = BTreeSet::new();
    let leaves = cluster.top.iter().flat_map(|&top| cluster.leaves(top));
    let is_managed = |leaf: &RscIx| {
        let resource = &cluster[*leaf];
        !resource.orphan && resource.meta.get("is-managed").is_none_or(|word| is_true(Some(word)))
    };
    leaves.filter(is_managed).filter(move |&leaf| seen.insert(&cluster[leaf].xml_id))
}

/// The primitives that manage a unit.
fn managed(it: &Assessment) -> Vec<(RscIx, Unit)> {
    let unit = |leaf: RscIx| {
        let agent = &it.cluster[leaf].agent;
        Some((leaf, Unit::of(&agent.class, &agent.kind)?))
    };
    primitives(it).filter_map(unit).collect()
}

/// Whether any instance of a primitive is active on a node.
fn runs_on(it: &Assessment, rsc: RscIx, node: &str) -> bool {
    let cluster = &*it.cluster;
    let mut running = cluster.nodes.iter().filter(|n| &*n.name == node).flat_map(|n| &n.running);
    running.any(|&active| cluster[active].xml_id == cluster[rsc].xml_id)
}

/// Whether a primitive is active on a node, or is about to be.
fn is_expected_on(assessment: &Assessment, resource: RscIx, name: &str) -> bool {
    let node = assessment.cluster.node_named(name);
    runs_on(assessment, resource, name)
        || node.is_some_and(|node| is_due(assessment, resource, node))
}

/// A unit that was started by hand after its probe has no monitor, so the cluster does not notice that it runs twice.
fn check_strays(
    it: &Assessment,
    rsc: RscIx,
    unit: &Unit,
    managed: &[(RscIx, Unit)],
    found: &BTreeMap<String, Units>,
    survey: &mut Survey,
) {
    let cluster = &*it.cluster;
    let (id, name) = (&*cluster[rsc].xml_id, &unit.name);
    if unit.is_script || !cluster[rsc].managed {
        return;
    }
    for &node in cluster.node_order.iter().filter(|&&node| !cluster[node].maintenance) {
        let node_name = &*cluster[node].name;
        let Some(units) = found.get(node_name) else { continue };
        // `check` reports the unit that has started it.
        let is_stray = |it: &&unit_query::Unit| it.active && it.started_by.is_empty();
        let Some(settings) = units.get(name).filter(is_stray) else { continue };
        let is_expected = managed.iter().any(|(owner, unit)| {
            units.get(&unit.name).is_some_and(|it| it.id == settings.id)
                && is_expected_on(it, *owner, node_name)
        });
        if !is_expected && is_probed_on(it, rsc, node_name) {
            survey.problems.push(stray(id, name, node_name));
        }
    }
}

/// The same from the members' regular reports, for the commands that do not wait for replies. These also have the stray
/// addresses.
pub(super) fn reported_strays(assessment: &Assessment, observed: &Observed) -> Vec<Problem> {
    let cluster = &*assessment.cluster;
    let mut problems = Vec::new();

    for (node, report) in &observed.reports {
        let Strays { units, last_call } = &report.strays;
        for (resource, unit) in unexpected(assessment, node, units, *last_call) {
            problems.push(stray(&cluster[resource].xml_id, unit, node));
        }

        let StrayAddresses { addresses, last_call } = &report.stray_addresses;
        for (resource, address) in unexpected(assessment, node, addresses, *last_call) {
            problems.extend(stray_address(assessment, resource, address, node));
        }
    }
    problems
}

/// The entries of `found`, by the ID of a resource, that the cluster neither runs on the node nor is about to. There are
/// none if the node has performed an operation since `last_call`.
fn unexpected<'a>(
    assessment: &Assessment,
    name: &str,
    found: &'a BTreeMap<String, String>,
    last_call: Option<u64>,
) -> Vec<(RscIx, &'a str)> {
    let cluster = &*assessment.cluster;
    let Some(node) = cluster.node_named(name).filter(|_| !found.is_empty()) else {
        return Vec::new();
    };

    let recorded_call = status::node_named(&assessment.cib, name).and_then(latest_call);
    if recorded_call != last_call || !cluster[node].online || cluster[node].maintenance {
        return Vec::new();
    }

    let mut entries = Vec::new();
    for resource in primitives(assessment).filter(|&resource| cluster[resource].managed) {
        let Some(entry) = found.get(&*cluster[resource].xml_id) else { continue };
        if !is_expected_on(assessment, resource, name) && is_probed_on(assessment, resource, name) {
            entries.push((resource, entry.as_str()));
        }
    }
    entries
}

/// The address of a clone is meant to be on several nodes.
fn stray_address(
    assessment: &Assessment,
    resource: RscIx,
    address: &str,
    node: &str,
) -> Option<Problem> {
    let cluster = &*assessment.cluster;
    if cluster[cluster.top_of(resource)].clone_data().is_some() {
        return None;
    }

    let id = &*cluster[resource].xml_id;
    let active = &cluster[*cluster[resource].active_on.first()?].name;
    let text = format!(
        "{id} runs on {active}, but {node} also has {address}, so clients may reach the wrong node"
    );
    let work = format!(
        "remove the address from the network configuration of {node}, and with 'ip address del' from its interface"
    );
    let problem = Problem::new(Code::ResourceMultipleActive, id, text, [Step::manual(work)]);
    Some(problem.with_nodes([active, node]))
}

/// Whether the plan puts an instance of a primitive on a node. Its start may have begun since the CIB was read.
fn is_due(assessment: &Assessment, resource: RscIx, node: NodeIx) -> bool {
    let cluster = &*assessment.cluster;
    let mut leaves = cluster.top.iter().flat_map(|&top| cluster.leaves(top));
    leaves.any(|leaf| {
        cluster[leaf].xml_id == cluster[resource].xml_id
            && assessment.schedule.plan[leaf].assigned == Some(node)
    })
}

fn stray(id: &str, unit: &str, node: &str) -> Problem {
    let text = format!("{unit} is active on {node}, where the cluster does not run {id}");
    let stop = Step::repair(format!("systemctl stop {unit}")).on(node);
    Problem::new(Code::UnitEnabled, id, text, [stop]).with_nodes([node])
}

/// Stopping one of two resources with the same unit also stops the other.
fn check_shared(
    it: &Assessment,
    managed: &[(RscIx, Unit)],
    found: &BTreeMap<String, Units>,
    survey: &mut Survey,
) {
    let (mut owners, mut reported) = (BTreeMap::new(), BTreeSet::new());
    for (node, units) in found {
        for (rsc, unit) in managed.iter().filter(|(rsc, _)| is_probed_on(it, *rsc, node)) {
            let Some(settings) = units.get(&unit.name) else { continue };
            let id = &*it.cluster[*rsc].xml_id;
            let first = *owners.entry((node, &settings.id)).or_insert(id);
            if first != id && reported.insert(id) {
                let text = format!(
                    "{first} and {id} both manage {}: stopping one of them makes the other fail",
                    settings.id
                );
                let step = Step::manual(format!("put both in maintenance mode, then delete {id}"));
                survey.problems.push(Problem::new(Code::UnitConflict, id, text, [step]));
            }
        }
    }
}

/// The units that have to be disabled so that one no longer starts at boot. Debian starts an instance such as
/// postgresql@15-main.service through the unit that is named after its template.
fn units_to_disable(name: &str, settings: &unit_query::Unit) -> String {
    let umbrella = name.split_once('@').map(|(template, _)| format!("{template}.service"));
    match umbrella.filter(|umbrella| settings.started_by.contains(umbrella)) {
        Some(umbrella) => format!("{umbrella} {name}"),
        None => name.into(),
    }
}

fn check(
    it: &Assessment,
    rsc: RscIx,
    unit: &Unit,
    found: &BTreeMap<String, Units>,
    survey: &mut Survey,
) {
    let (id, name) = (&*it.cluster[rsc].xml_id, &unit.name);
    let installed = found.iter().filter_map(|(node, units)| Some((&**node, units.get(name)?)));
    let installed: Vec<_> = installed.filter(|(node, _)| is_probed_on(it, rsc, node)).collect();
    for (node, settings) in installed.iter().filter(|(_, settings)| settings.enabled) {
        let text = format!(
            "{name} is enabled on {node}: systemd starts it at boot, although the cluster manages it as {id}"
        );
        let disable =
            Step::repair(format!("systemctl disable {}", units_to_disable(name, settings)))
                .on(node);
        let steps = before_disabling(id, unit, &settings.id).into_iter().chain([disable]);
        survey.problems.push(Problem::new(Code::UnitEnabled, id, text, steps).with_nodes([*node]));
    }
    if unit.is_script {
        return;
    }
    for (node, settings) in &installed {
        let starter = settings.started_by.first().filter(|_| !settings.enabled);
        if let Some(other) =
            starter.filter(|_| !survey.is_overtaken && !is_expected_on(it, rsc, node))
        {
            let text =
                format!("{other} starts {name} on {node}, where the cluster does not run {id}");
            let steps = [
                Step::repair(format!("systemctl disable --now {other}")).on(node),
                Step::manual(format!("or manage it in a group with {id}")),
            ];
            survey
                .problems
                .push(Problem::new(Code::UnitEnabled, id, text, steps).with_nodes([*node]));
        }
        if settings.refuses_jobs {
            let text = format!(
                "{name} on {node} is masked or refuses a manual start or stop, so {id} will fail there"
            );
            let steps = [
                Step::repair(format!("systemctl unmask {name}")).on(node),
                Step::manual("or set RefuseManualStart= and RefuseManualStop= to no"),
            ];
            survey
                .problems
                .push(Problem::new(Code::UnitConflict, id, text, steps).with_nodes([*node]));
        }
    }
    if let Some((node, _)) = installed.iter().find(|(_, settings)| settings.follows_daemon) {
        survey.notes.push(format!(
            "{name} is ordered after crm.service on {node}, so a shutdown stops it outside the cluster's order; \
             remove dependencies such as After=multi-user.target from it"
        ));
    }
    let lacking = found
        .iter()
        .filter(|(node, units)| !units.contains_key(name) && is_probed_on(it, rsc, node));
    let lacking = node_list(lacking.map(|(node, _)| node.as_str()), ", ");
    if !lacking.is_empty() && !installed.is_empty() {
        survey
            .notes
            .push(format!("{name} is not installed on {lacking}, so {id} cannot run there"));
    }
    let operations = [
        (Task::Stop, "a stop that times out gets the node fenced, or blocks the resource"),
        (Task::Start, "a slow start counts as a failure"),
    ];
    for (task, consequence) in operations {
        let allowed = u64::try_from(op_timeout(&it.cluster, rsc, &task, 0)).unwrap_or(0);
        let limit = |settings: &unit_query::Unit| match task {
            Task::Stop => settings.stop_timeout_ms,
            _ => settings.start_timeout_ms,
        };
        let limits =
            installed.iter().filter_map(|(node, settings)| Some((limit(settings)?, *node)));
        // Of several nodes with the longest timeout, the first is named.
        let longest = limits.rev().max_by_key(|(own, _)| *own).filter(|(own, _)| *own > allowed);
        if let Some((own, node)) = longest {
            let text = format!(
                "{name} may take {} s to {} on {node}, but {id} allows {} s: {consequence}",
                own.div_ceil(1000),
                task.as_str(),
                allowed / 1000
            );
            let steps = [
                Step::repair(format!("crm configure default-timeouts {id}")).on(node),
                Step::manual("or lower the timeout of the unit"),
            ];
            let problem = |code| Problem::new(code, id, text, steps).with_nodes([node]);
            match task {
                Task::Stop => survey.problems.push(problem(Code::UnitTimeout)),
                // A start that is given up early endangers no node.
                _ => survey.advice.push(problem(Code::Lint(Rule::ShortStart))),
            }
        }
    }
}
