//! What would make a start or a promotion fail, although the scheduler would try it.
//!
//! After such a failure the scheduler bans the resource from that node, so the prediction has the ban from the beginning.

use crm_core::Score;
use crm_core::cib::Element;
use crm_core::scheduler::model::{Cluster, Node, Role, RscIx, View as _};
use crm_drbd::Currency;
use crm_drbd::score::{self, Scores};

/// A copy of a DRBD resource that lacks data, according to the members' reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaleCopy {
    /// The name of the resource in DRBD.
    pub name: String,
    /// The node.
    pub node: String,
    /// Its state.
    pub currency: Currency,
}

/// A reason for which a node cannot take over a primitive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// The primitive.
    pub resource: String,
    /// The node.
    pub node: String,
    /// A clause that names both.
    pub reason: String,
    /// What to do.
    pub remedy: String,
}

/// A running instance whose monitor reports that a takeover would lose data, or a part of the service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LossyInstance {
    /// The instance, and what its monitor reports.
    pub obstacle: Obstacle,
    /// The administrator has configured that, as with a replication filter.
    pub is_chosen: bool,
}

/// A fence device that has failed a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedTest {
    /// Its resource.
    pub device: String,
    /// The member that has run it.
    pub from: String,
    /// The node that it cannot fence; none if it does not work at all.
    pub target: Option<String>,
    /// Why.
    pub reason: String,
}

/// Adds a ban for each obstacle that applies, and returns those. An instance that already runs is not affected.
pub fn apply(
    cib: &mut Element,
    cluster: &Cluster,
    reported: &[Obstacle],
    stale: &[StaleCopy],
    lossy: &[LossyInstance],
) -> Vec<Obstacle> {
    let applies = |it: &&Obstacle| {
        let Some(node) = cluster.node_named(&it.node) else { return false };
        cluster[node].running.iter().all(|&rsc| *cluster[rsc].xml_id != *it.resource)
    };
    let mut all: Vec<(Obstacle, Element)> = Vec::new();
    for obstacle in reported.iter().filter(applies) {
        let Some(rsc) =
            cluster.all_resources().find(|&rsc| *cluster[rsc].xml_id == *obstacle.resource)
        else {
            continue;
        };
        let top = &cluster[cluster.top_of(rsc)];
        // A constraint cannot name what is inside a clone.
        let subject = if top.variant.is_many() { &*top.xml_id } else { &obstacle.resource };
        all.push((obstacle.clone(), ban(subject, &obstacle.node)));
    }

    all.extend(cluster.top.iter().flat_map(|&top| stale_copies(cluster, top, stale)));
    all.extend(lossy.iter().flat_map(|instance| lossy_takeovers(cluster, &instance.obstacle)));

    add_bans(cib, all)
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
    leaves.retain(|&leaf| &*cluster[leaf].agent.kind == crm_drbd::AGENT);
    let Some(&primary) = leaves.iter().find(|&&leaf| cluster[leaf].role == Role::Promoted) else {
        return Vec::new();
    };

    let id = &cluster[primary].xml_id;
    let params = cluster.params(primary, None);
    let name = params.get(crm_drbd::PARAMETER).unwrap_or_default();

    // A CIB file and a node of an older release have only the score that the agent has derived.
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
                format!("crm repair rebuild {name} {node}"),
            ),
            _ => (
                format!("{id} has no up-to-date copy of the data on {node}"),
                format!("let DRBD resynchronize {node}, after any repair that the status names"),
            ),
        };

        let ban = ban(&cluster[top].xml_id, node).with("role", "Master");
        Some((Obstacle { resource: id.to_string(), node: node.into(), reason, remedy }, ban))
    };

    let secondaries = leaves.iter().filter(|&&leaf| cluster[leaf].role != Role::Promoted);
    let nodes = secondaries.flat_map(|&leaf| &cluster[leaf].active_on).map(|&node| &cluster[node]);
    nodes.filter_map(obstacle).collect()
}
