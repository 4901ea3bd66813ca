//! A service is kept off the nodes on which it could not serve, but only while that stops nothing.
//!
//! The coordinator records such a node with a [mark](marks). A plain ban would leave the service stopped once the other
//! nodes fail, so every plan places the resources with and without the bans, and drops those that would cost something.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::Score;
use crm_core::cib::{Element, requests};
use crm_core::model::marks::{self, Kind, Mark};
use crm_core::model::ownership::conflict;
use crm_core::rules::Moment;
use crm_core::scheduler::model::{NodeIx, Resource, Role, RscIx, View as _};
use crm_core::scheduler::{self, Configured, Input, Placement};

use crate::stacks::Stacks;

/// What the IDs of the bans begin with. `crm why` shows them.
const BAN_PREFIX: &str = "cannot-serve-";

/// What a placement gives an instance of a primitive, and a ban must not take from it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    Runs,
    IsPromoted,
    /// It is on the node to which an administrator has moved it.
    IsPinned,
}

/// The rule `avoided-nodes`: bans each service from its marked nodes, unless something would stop as a result, or leave
/// the node to which an administrator has moved it. Bans from an earlier call are replaced.
pub fn ban_marked_nodes(input: &mut Element, now: Moment) {
    let is_own =
        |constraint: &Element| constraint.id().is_some_and(|id| id.starts_with(BAN_PREFIX));
    if input.at(&["configuration", "constraints"]).is_some_and(|all| all.children().any(is_own))
        && let Some(constraints) = input.at_mut(&["configuration", "constraints"])
    {
        constraints.retain(|constraint| !is_own(constraint));
    }

    let mut marks = marks::all(input);
    marks.retain(|mark| mark.kind == Kind::Avoid);
    if marks.is_empty() {
        return;
    }

    let unrestricted = place(input, now);
    let cluster = unrestricted.cluster();
    let stacks = Stacks::new(&unrestricted);
    let wanted = claims(&unrestricted);

    while !marks.is_empty() {
        let mut restricted = input.clone();
        for mark in &marks {
            let movers = stacks.movers(cluster, &mark.resource).iter();
            let services: BTreeSet<RscIx> = movers.map(|&leaf| cluster.outermost(leaf)).collect();
            for service in services {
                ban(&mut restricted, &cluster[service], mark);
            }
        }

        let granted = claims(&place(&restricted, now));
        let lost = wanted.iter().filter(|(claim, count)| granted.get(claim) < Some(count));
        let harmed: BTreeSet<_> = lost.map(|((primitive, _), _)| stacks.of(primitive)).collect();
        if harmed.is_empty() {
            *input = restricted;
            return;
        }

        let before = marks.len();
        let is_harmed = |leaf: &RscIx| harmed.contains(&stacks.of(&cluster[*leaf].xml_id));
        marks.retain(|mark| !stacks.movers(cluster, &mark.resource).iter().any(is_harmed));
        if marks.len() == before {
            // A stack without a mark would be harmed, and it is not known by which ban.
            return;
        }
    }
}

/// Places the resources as the scheduler would, without planning any actions.
pub fn place(input: &Element, now: Moment) -> Placement {
    Placement::new(Configured::new(scheduler::check(&Input::new(input, now))))
}

/// The node on which an instance is going to serve clients, if any.
pub fn serving_node(placement: &Placement, leaf: RscIx) -> Option<NodeIx> {
    let placed = &placement[leaf];
    let has_role = !placement.cluster()[leaf].promotable || placed.next_role == Role::Promoted;
    placed.assigned.filter(|_| has_role && placed.next_role != Role::Stopped)
}

/// How many instances of each primitive have each claim.
fn claims(placement: &Placement) -> BTreeMap<(String, Claim), usize> {
    let cluster = placement.cluster();
    let mut claims = BTreeMap::new();
    let mut add = |leaf: RscIx, claim| {
        *claims.entry((cluster[leaf].xml_id.to_string(), claim)).or_default() += 1;
    };

    for leaf in cluster.top.iter().flat_map(|&top| cluster.leaves(top)) {
        let placed = &placement[leaf];
        if placed.assigned.is_some() && placed.next_role != Role::Stopped {
            add(leaf, Claim::Runs);
        }
        if placed.next_role == Role::Promoted {
            add(leaf, Claim::IsPromoted);
        }
    }

    for pin in
        placement.locations.iter().filter(|location| location.id.starts_with(requests::MOVE_PREFIX))
    {
        let is_preferred =
            |node| pin.nodes.iter().any(|(named, score)| *named == node && *score > Score::ZERO);
        for leaf in cluster.leaves(pin.rsc) {
            if serving_node(placement, leaf).is_some_and(is_preferred) {
                add(leaf, Claim::IsPinned);
            }
        }
    }
    claims
}

/// Bans a service from the node of a mark. A promotable clone only loses the promoted role there.
fn ban(input: &mut Element, service: &Resource, mark: &Mark) {
    let id = format!("{BAN_PREFIX}{}-on-{}-for-{}", mark.resource, mark.node, service.id);

    if service.promotable {
        conflict::forbid_promotion(input, &id, &service.id, &[&mark.node]);
        return;
    }

    let ban = Element::new("rsc_location")
        .with("id", id)
        .with("rsc", &service.id)
        .with("node", &mark.node)
        .with("score", "-INFINITY");
    input.child_or_insert("configuration").child_or_insert("constraints").push(ban);
}
