//! What would make a start or a promotion fail, although the scheduler would try it.
//!
//! After such a failure the scheduler bans the resource from that node, so the prediction has the ban from the beginning.

use crm_core::Score;
use crm_core::agents::{Facts, Manages};
use crm_core::cib::Element;
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::{Cluster, Node, Role, RscIx, View as _};
use crm_core::scheduler::{self, Constraints, Input};
use crm_drbd::Currency;
use crm_drbd::score::{self, Scores};

use crate::defects::{LossyInstance, Obstacle, StaleCopy, Unfit};
use crate::primitives;
use crate::rules::Settings;

/// Adds a ban for each obstacle in the settings that applies to a document in a current schema, and returns those.
pub fn ban_unready_nodes(cib: &mut Element, settings: &Settings) -> Vec<Obstacle> {
    let cluster = scheduler::status(&Input::new(cib, settings.now));

    apply(cib, &cluster, settings)
}

/// As [`ban_unready_nodes`], for the state that `cib` records. An instance that already runs is not affected.
pub fn apply(cib: &mut Element, cluster: &Cluster, settings: &Settings) -> Vec<Obstacle> {
    let mut all: Vec<(Obstacle, Element)> = Vec::new();
    all.extend(settings.unfit.iter().flat_map(|unfit| unfit_takeovers(cluster, unfit)));
    all.extend(settings.obstacles.iter().filter_map(|obstacle| failed_start(cluster, obstacle)));

    // Where the configuration forbids a node anyway, that is the reason, and a repair would not help.
    if !all.is_empty() {
        let constraints = scheduler::check(&Input::new(cib, settings.now));
        all.retain(|(obstacle, _)| !is_forbidden(&constraints, obstacle));
    }

    let stale = &settings.stale_copies;
    all.extend(cluster.top.iter().flat_map(|&top| stale_copies(cluster, top, stale)));

    let lossy = settings.lossy_instances.iter();
    all.extend(lossy.flat_map(|instance| lossy_takeovers(cluster, &instance.obstacle)));

    add_bans(cib, all)
}

fn failed_start(cluster: &Cluster, obstacle: &Obstacle) -> Option<(Obstacle, Element)> {
    let node = cluster.node_named(&obstacle.node)?;
    let is_meant = |rsc: &RscIx| *cluster[*rsc].xml_id == *obstacle.resource;
    if cluster[node].running.iter().any(is_meant) {
        return None;
    }

    let top = &cluster[cluster.top_of(cluster.all_resources().find(is_meant)?)];
    // A constraint cannot name what is inside a clone.
    let subject = if top.variant.is_many() { &*top.xml_id } else { &obstacle.resource };
    Some((obstacle.clone(), ban(subject, &obstacle.node)))
}

/// The starts and promotions that an [`Unfit`] rules out.
fn unfit_takeovers(cluster: &Cluster, unfit: &Unfit) -> Vec<(Obstacle, Element)> {
    let Some(node) = cluster.node_named(&unfit.node) else { return Vec::new() };

    let takeover = |&top: &RscIx| {
        let mut leaves = primitives(cluster, top).concat();
        leaves
            .retain(|&leaf| unfit.resource.as_ref().is_none_or(|id| **id == *cluster[leaf].xml_id));
        let resource = cluster[*leaves.first()?].xml_id.to_string();

        leaves.retain(|&leaf| cluster[leaf].active_on.contains(&node));
        let start = ban(&cluster[top].xml_id, &unfit.node);
        let constraint = match leaves.first() {
            None if unfit.resource.is_none() && cluster[top].bundle_data().is_none() => start,
            Some(&leaf) if cluster[top].promotable && cluster[leaf].role != Role::Promoted => {
                start.with("role", "Master")
            }
            _ => return None,
        };

        let Unfit { node, reason, remedy, .. } = unfit.clone();
        Some((Obstacle { resource, node, reason, remedy, is_conclusive: false }, constraint))
    };
    cluster.top.iter().filter(|&&top| !cluster[top].orphan).filter_map(takeover).collect()
}

/// Whether location constraints keep the service of an obstacle, or one that it must run with, away from the node.
fn is_forbidden(constraints: &Constraints, obstacle: &Obstacle) -> bool {
    let is_meant = |rsc: &RscIx| *constraints[*rsc].xml_id == *obstacle.resource;
    let Some(rsc) = constraints.all_resources().find(is_meant) else { return false };
    let Some(node) = constraints.node_named(&obstacle.node) else { return false };

    let mut tops = vec![constraints.top_of(rsc)];
    let mut next = 0;
    while let Some(&top) = tops.get(next) {
        next += 1;
        for colocation in &constraints.colocations {
            let primary = constraints.top_of(colocation.primary);
            let is_binding = colocation.score >= Score::INFINITY
                && colocation.node_attribute.is_none()
                && colocation.dependent_role.is_none()
                && constraints.top_of(colocation.dependent) == top;
            if is_binding && !tops.contains(&primary) {
                tops.push(primary);
            }
        }
    }

    tops.into_iter().any(|top| {
        let own = constraints.locations.iter().filter(|location| {
            !location.health && location.role.is_none() && constraints.top_of(location.rsc) == top
        });
        let entries = own.flat_map(|location| &location.nodes).filter(|(at, _)| *at == node);
        let scores: Vec<Score> = entries.map(|(_, score)| *score).collect();

        scores.iter().any(|score| score.is_forbidden())
            || scores.is_empty() && !constraints.options.symmetric
    })
}

/// Adds only the bans that these instances cause.
pub fn apply_lossy(cib: &mut Element, cluster: &Cluster, lossy: &[LossyInstance]) {
    let all = lossy.iter().flat_map(|instance| lossy_takeovers(cluster, &instance.obstacle));
    add_bans(cib, all.collect());
}

fn add_bans(cib: &mut Element, all: Vec<(Obstacle, Element)>) -> Vec<Obstacle> {
    for (number, (_, ban)) in all.iter().enumerate() {
        let constraints = cib.child_or_insert("configuration").child_or_insert("constraints");
        constraints.push(ban.clone().with("id", format!("crm-not-ready-{number}")));
    }
    all.into_iter().map(|(obstacle, _)| obstacle).collect()
}

fn ban(resource: &str, node: &str) -> Element {
    Element::new("rsc_location").with("rsc", resource).with("node", node).with("score", "-INFINITY")
}

/// The takeovers that a [`LossyInstance`] rules out.
fn lossy_takeovers(cluster: &Cluster, reported: &Obstacle) -> Vec<(Obstacle, Element)> {
    let Some(node) = cluster.node_named(&reported.node) else { return Vec::new() };
    let mut running = cluster[node].running.iter().copied();
    let Some(instance) = running.find(|&rsc| *cluster[rsc].xml_id == *reported.resource) else {
        return Vec::new();
    };
    let top = cluster.top_of(instance);
    let on = |node: &Node| Obstacle { node: node.name.to_string(), ..reported.clone() };

    if cluster[top].promotable {
        // What a promoted instance reports concerns all the others.
        let concerns_all = cluster[instance].role == Role::Promoted;
        let mut affected = if concerns_all { cluster.leaves(top) } else { vec![instance] };
        affected.retain(|&leaf| {
            cluster[leaf].xml_id == cluster[instance].xml_id && cluster[leaf].role != Role::Promoted
        });

        let nodes =
            affected.iter().flat_map(|&leaf| &cluster[leaf].active_on).map(|&node| &cluster[node]);
        let promotion = |node: &Node| ban(&cluster[top].xml_id, &node.name).with("role", "Master");
        return nodes.map(|node| (on(node), promotion(node))).collect();
    }
    // The other instances of a clone have their own monitors.
    if cluster[top].variant.is_many() {
        return Vec::new();
    }

    // A single instance would start elsewhere with the same settings.
    let others = cluster.nodes.iter().filter(|other| *other.name != *reported.node);
    others.map(|other| (on(other), ban(&reported.resource, &other.name))).collect()
}

/// The secondaries of a DRBD clone that depend on the data of its primary.
fn stale_copies(cluster: &Cluster, top: RscIx, reported: &[StaleCopy]) -> Vec<(Obstacle, Element)> {
    let mut leaves = if cluster[top].promotable { cluster.leaves(top) } else { Vec::new() };
    leaves.retain(|&leaf| Facts::of(&cluster[leaf].agent).manages == Manages::Drbd);
    let Some(&primary) = leaves.iter().find(|&&leaf| cluster[leaf].role == Role::Promoted) else {
        return Vec::new();
    };

    let id = &cluster[primary].xml_id;
    let params = cluster.params(primary, None);
    let name = params.get(crm_drbd::PARAMETER).unwrap_or_default();

    // A CIB file has only the score that the agent has derived.
    let limit = Score::new(Scores::read(params.get(score::PARAMETER)).highest_without_data());
    let has_low_score = |node: &Node| {
        node.attr(&format!("master-{id}"))
            .is_some_and(|score| cluster.options.score(score) <= limit)
    };

    let obstacle = |host: &Node| {
        let node = &*host.name;
        let copy = reported.iter().find(|copy| copy.name == name && copy.node == node);
        let (reason, remedy) = match copy.map(|copy| copy.currency) {
            None if !has_low_score(host) => return None,
            Some(Currency::Differs) => (
                format!("the copy of {name} on {node} differs from the primary's"),
                Step::destructive(
                    format!("crm repair rebuild {name} {node}"),
                    "if the primary has the correct data",
                ),
            ),
            _ => (
                format!("{id} has no up-to-date copy of the data on {node}"),
                Step::manual(format!(
                    "let DRBD resynchronize {node}, after any repair that the status names"
                )),
            ),
        };

        let ban = ban(&cluster[top].xml_id, node).with("role", "Master");
        let resource = id.to_string();
        Some((Obstacle { resource, node: node.into(), reason, remedy, is_conclusive: false }, ban))
    };

    let secondaries = leaves.iter().filter(|&&leaf| cluster[leaf].role != Role::Promoted);
    let nodes = secondaries.flat_map(|&leaf| &cluster[leaf].active_on).map(|&node| &cluster[node]);
    nodes.filter_map(obstacle).collect()
}
