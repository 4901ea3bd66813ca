//! Facts about resources and nodes in words, and what they follow from.

use crate::Score;
use crate::model::properties::name;
use crate::scheduler::Plan;
use crate::scheduler::model::{
    Cause, Contribution, Fact, HistoryIx, NodeFact, NodeIx, Reason, Remark, Role, RscIx, View,
};

use super::clause::{Clause, attribute, of_node};
use super::source::{Origin, Source, meta};

/// A reason, and what it follows from.
type Step = (Option<Clause>, Option<Reason>);

/// What names a resource: its element, the bundle or container that implies it, or, for an
/// orphan, its history.
pub(super) fn named(plan: &Plan, rsc: RscIx) -> Origin {
    let r = &plan[rsc];
    if let Some(bundle) = plan.bundle_of(rsc) {
        return Origin::Cib { id: plan[bundle].xml_id.clone() };
    }
    if r.orphan
        && let Some(&history) = r.histories.first()
    {
        let history = &plan[history];
        let node = plan[history.node].name.clone();
        return Origin::Operation { id: history.id.clone(), node };
    }
    match r.container {
        Some(container) if r.internal => Origin::Cib { id: plan[container].xml_id.clone() },
        _ => Origin::Cib { id: r.xml_id.clone() },
    }
}

/// A fact about a resource.
pub(super) fn resource(plan: &Plan, rsc: RscIx, fact: Fact) -> Step {
    let name = &plan[rsc].id;
    let reason = plan.run.journal.of_resource(rsc, fact);
    let end = |text: String| (Some(Clause::new(text, named(plan, rsc))), None);
    match fact {
        Fact::Change => change(plan, rsc),
        Fact::Blocked if reason.is_none() => (Some(unmanaged(plan, rsc)), None),
        Fact::Blocked => (
            Some(Clause::said(format!(
                "{name} is blocked after a failure, until it is cleaned up"
            ))),
            reason,
        ),
        Fact::NextRole if reason.is_none() => match meta(plan, rsc, "target-role") {
            Some(id) => {
                let role = plan[rsc].goal.unwrap_or(Role::Stopped).as_str();
                let text = format!("target-role of {name} is {role}");
                (Some(Clause::new(text, Origin::Cib { id })), None)
            }
            None if plan[rsc].orphan => end(format!("{name} is no longer configured")),
            None => end(format!("{name} is to be {}", plan[rsc].next_role.as_str())),
        },
        Fact::MultiplyActive => {
            let nodes: Vec<&str> = plan[rsc].active_on.iter().map(|&n| &*plan[n].name).collect();
            end(format!("{name} is active on more than one node ({})", nodes.join(", ")))
        }
        Fact::Locked => end(format!("{name} is active although it was locked elsewhere")),
        Fact::Unassigned => (
            Some(Clause::said(format!("there is no instance there that {name} could run with"))),
            reason,
        ),
        Fact::Failed if reason.is_none() => end(format!("{name} has failed")),
        Fact::Failed
        | Fact::NextRole
        | Fact::FailedOn(_)
        | Fact::StartPending
        | Fact::Dangling(_)
        | Fact::PartialMigration => (None, reason),
    }
}

/// Why a resource is not managed.
fn unmanaged(plan: &Plan, rsc: RscIx) -> Clause {
    let r = &plan[rsc];
    let name = &r.id;
    for option in ["maintenance", "is-managed"] {
        if meta(plan, rsc, option).is_some() || r.meta.get(option).is_some() {
            let text = format!("{name} is not managed ({option})");
            let id = meta(plan, rsc, option).map(|id| Origin::Cib { id });
            return Clause::new(text, id.unwrap_or_else(|| named(plan, rsc)));
        }
    }
    if let Some(&node) = r.active_on.iter().find(|&&n| plan[n].maintenance) {
        return attribute(plan, node, "maintenance");
    }
    let options = &plan.options;
    if options.fencing && !options.have_fence_device {
        let text = "no resource starts without a fence device (stonith-enabled)";
        return Clause::new(text, Origin::Option { name: name::FENCING });
    }
    let text = format!("{name} is not managed (maintenance-mode or stop-orphan-resources)");
    Clause::new(text, Origin::Option { name: name::MAINTENANCE })
}

/// A fact about a node.
pub(super) fn node(plan: &Plan, node: NodeIx, fact: NodeFact) -> Step {
    let n = &plan[node];
    let name = &n.name;
    let reason = plan.run.journal.of_node(node, fact);
    let end = |text: String| (Some(Clause::new(text, of_node(name))), None);
    match fact {
        NodeFact::Unclean => match reason {
            Some(Reason::Membership(_, text)) => end(format!("{name} has to be fenced: {text}")),
            Some(reason) => {
                (Some(Clause::said(format!("{name} has to be fenced first"))), Some(reason))
            }
            None => end(format!("{name} has to be fenced: it was never seen (startup-fencing)")),
        },
        NodeFact::Reset => {
            let text = format!("guest {name} is recovered by restarting its container");
            let container = plan.guest_container(node);
            let host = container.and_then(|k| {
                let active = &plan[k].active_on;
                active.iter().copied().find(|&h| plan[h].unclean)
            });
            let host = host.map(|h| Reason::Node(h, NodeFact::Unclean));
            let failed = container.map(|k| Reason::Resource(k, Fact::Failed));
            let further = host.or(reason).or(failed);
            (Some(Clause::new(text, of_node(name))), further)
        }
        NodeFact::Unavailable => unavailable(plan, node),
        NodeFact::Shutdown => match (n.attr("shutdown").filter(|v| *v != "0"), n.connection) {
            (None, Some(connection)) => {
                let text = format!("{name} goes down with its connection");
                (Some(Clause::said(text)), Some(Reason::Resource(connection, Fact::Change)))
            }
            _ => end(format!("{name} was asked to shut down")),
        },
        NodeFact::Standby => {
            (Some(Clause::said(format!("{name} is in standby after a failure"))), reason)
        }
        NodeFact::Maintenance if n.maintenance => end(format!("{name} enters maintenance")),
        NodeFact::Maintenance => end(format!("{name} leaves maintenance")),
    }
}

/// Why a node can take nothing now.
fn unavailable(plan: &Plan, node: NodeIx) -> Step {
    let n = &plan[node];
    let name = &n.name;
    let on = |fact: NodeFact| (None, Some(Reason::Node(node, fact)));
    if n.unclean {
        return on(NodeFact::Unclean);
    }
    if n.remote_requires_reset {
        return on(NodeFact::Reset);
    }
    if n.shutdown {
        return on(NodeFact::Shutdown);
    }
    if !n.online {
        let text = format!("{name} is offline");
        return match n.connection {
            Some(connection) => {
                (Some(Clause::said(text)), Some(Reason::Resource(connection, Fact::Change)))
            }
            None => (Some(Clause::new(text, of_node(name))), None),
        };
    }
    if n.standby_on_fail {
        return on(NodeFact::Standby);
    }
    let text = if n.pending {
        format!("{name} has not joined completely yet")
    } else if n.standby {
        format!("{name} is in standby")
    } else if n.maintenance {
        format!("{name} is in maintenance")
    } else {
        format!("{name} cannot be fenced now")
    };
    (Some(Clause::new(text, of_node(name))), None)
}

/// The first leaf below a resource that something happens to, else the first.
fn moving_leaf(plan: &Plan, rsc: RscIx) -> Option<RscIx> {
    let leaves = plan.leaves(rsc);
    let changes = |&&l: &&RscIx| {
        let r = &plan[l];
        let place: Vec<NodeIx> = r.assigned.into_iter().collect();
        r.role != r.next_role || r.active_on != place
    };
    leaves.iter().find(changes).or_else(|| leaves.first()).copied()
}

/// Why a resource goes from where and what it is to where and what it will be.
fn change(plan: &Plan, rsc: RscIx) -> Step {
    let r = &plan[rsc];
    let name = &r.id;
    if !r.is_primitive() {
        let leaf = moving_leaf(plan, rsc).map(|l| Reason::Resource(l, Fact::Change));
        let clause = Clause::new(format!("{name} changes"), named(plan, rsc));
        return if leaf.is_some() { (None, leaf) } else { (Some(clause), None) };
    }
    if !r.managed {
        return (None, Some(Reason::Resource(rsc, Fact::Blocked)));
    }
    if let Some(reason) = plan.run.journal.of_resource(rsc, Fact::Unassigned) {
        return (
            Some(Clause::said(format!("there is no instance there that {name} could run with"))),
            Some(reason),
        );
    }
    let Some(assigned) = r.assigned else { return stopped(plan, rsc) };
    let place = &plan[assigned].name;
    let failed = r.failed.then_some(Reason::Resource(rsc, Fact::Failed));
    if r.active_on.is_empty() {
        let text = format!("{name} runs nowhere and is to run on {place}");
        return (Some(Clause::new(text, named(plan, rsc))), failed);
    }
    if !r.active_on.contains(&assigned) {
        return moves(plan, rsc, assigned);
    }
    match (r.role, r.next_role) {
        (Role::Promoted, next) if next != Role::Promoted => demoted(plan, rsc),
        (role, Role::Promoted) if role != Role::Promoted => promoted(plan, rsc),
        _ if failed.is_some() => (None, failed),
        _ if r.start_pending => (None, Some(Reason::Resource(rsc, Fact::StartPending))),
        _ if r.active_on.len() > 1 => (None, Some(Reason::Resource(rsc, Fact::MultiplyActive))),
        _ => {
            let text = format!("{name} keeps running on {place}");
            (Some(Clause::new(text, named(plan, rsc))), None)
        }
    }
}

fn moves(plan: &Plan, rsc: RscIx, to: NodeIx) -> Step {
    let r = &plan[rsc];
    let Some(&from) = r.active_on.first() else { return (None, None) };
    let (here, there) = (&plan[from].name, &plan[to].name);
    let text = format!("{} moves from {here} to {there}", r.id);
    let origin = named(plan, rsc);
    let table = &r.allowed;
    if !plan[from].available() {
        return (Some(Clause::said(text)), Some(Reason::Node(from, NodeFact::Unavailable)));
    }
    if let Some(step) = ban(plan, rsc, from) {
        let (clause, further) = banned(plan, rsc, from, step.cause);
        let text = format!("{text}: not on {here}: {}", clause.text);
        return (Some(Clause { text, origin: clause.origin }), further);
    }
    // The step that made the greatest difference between the two.
    let steps = table.contributions().iter().filter(|c| c.node == to || c.node == from);
    let weight = |c: &&Contribution| {
        let value = i64::from(c.score.value());
        if c.node == to { value } else { -value }
    };
    match steps.max_by_key(weight).filter(|c| weight(c) > 0) {
        Some(step) => {
            let source = Source::of(plan, rsc, step.node, step.cause);
            let (a, b) = (table.score(to), table.score(from));
            let score = |s: Option<Score>| s.map_or("none".into(), |s| s.to_string());
            let text = format!("{text} ({} against {}): {source}", score(a), score(b));
            (Some(Clause::new(text, source.origin)), None)
        }
        None => (Some(Clause::new(format!("{text}, which has more free capacity"), origin)), None),
    }
}

fn promoted(plan: &Plan, rsc: RscIx) -> Step {
    let name = &plan[rsc].id;
    let text = format!("{name} is to be promoted");
    let promotion = instance_promotion(plan, rsc);
    let best = promotion.and_then(|p| p.own.iter().chain(&p.shared).max_by_key(|c| c.score));
    match best {
        Some(step) => {
            let source = Source::of(plan, rsc, step.node, step.cause);
            (Some(Clause::new(format!("{text}: {source}"), source.origin)), None)
        }
        None => (Some(Clause::new(text, named(plan, rsc))), None),
    }
}

/// The record of the instance that a resource is, or is in.
fn instance_promotion(plan: &Plan, rsc: RscIx) -> Option<&crate::scheduler::model::Promotion> {
    let own = plan.promotions.get(&rsc);
    own.or_else(|| plan[rsc].parent.and_then(|p| plan.promotions.get(&p)))
}

fn demoted(plan: &Plan, rsc: RscIx) -> Step {
    let r = &plan[rsc];
    let name = &r.id;
    if plan.run.journal.of_resource(rsc, Fact::NextRole).is_some() || r.goal.is_some() {
        return (None, Some(Reason::Resource(rsc, Fact::NextRole)));
    }
    if std::iter::successors(Some(rsc), |&r| plan[r].parent).any(|r| plan[r].yields_promotion) {
        let text =
            format!("{name} exceeds promoted-max, because an unmanaged instance is promoted");
        return (Some(Clause::new(text, named(plan, rsc))), None);
    }
    let whole = plan.outermost(rsc);
    let others = plan.leaves(whole).into_iter();
    let instead = others
        .filter(|&l| l != rsc && plan[l].next_role == Role::Promoted)
        .find(|&l| plan[l].role != Role::Promoted && plan[l].assigned.is_some());
    if let Some(other) = instead {
        let text = format!("{} is promoted instead of {name}", plan[other].id);
        return (Some(Clause::said(text)), Some(Reason::Resource(other, Fact::Change)));
    }
    let promotion = instance_promotion(plan, rsc);
    let worst = promotion.and_then(|p| p.own.iter().chain(&p.shared).min_by_key(|c| c.score));
    let text = format!("{name} is no longer to be promoted");
    match worst {
        Some(step) => {
            let source = Source::of(plan, rsc, step.node, step.cause);
            (Some(Clause::new(format!("{text}: {source}"), source.origin)), None)
        }
        None => (Some(Clause::new(text, named(plan, rsc))), None),
    }
}

/// Why a managed leaf gets no node.
fn stopped(plan: &Plan, rsc: RscIx) -> Step {
    let r = &plan[rsc];
    let name = &r.id;
    if plan.options.stop_all {
        let text = "everything is to be stopped (stop-all-resources)";
        return (Some(Clause::new(text, Origin::Option { name: name::STOP_ALL })), None);
    }
    if is_to_stop(plan, rsc) {
        return (None, Some(Reason::Resource(rsc, Fact::NextRole)));
    }
    let outside = |n: &&NodeIx| !is_inside(plan, rsc, **n);
    let at = r.active_on.iter().find(outside).or_else(|| main_obstacle(plan, rsc));
    let Some(&node) = at.or_else(|| plan.node_order.first()) else {
        return (Some(Clause::new(format!("{name} has no node"), named(plan, rsc))), None);
    };
    let not = format!("{name} cannot run on {}", plan[node].name);
    match obstacle(plan, rsc, node) {
        (Some(clause), further) => {
            let text = format!("{not}: {}", clause.text);
            (Some(Clause { text, origin: clause.origin }), further)
        }
        (None, further) => (Some(Clause::said(not)), further),
    }
}

/// True if placement was told that it is to stop.
pub(super) fn is_to_stop(plan: &Plan, rsc: RscIx) -> bool {
    let steps = plan[rsc].allowed.contributions();
    steps.iter().any(|step| step.cause == Cause::NextRoleStopped)
}

/// True for the node that a resource is the connection to, or the container of.
fn is_inside(plan: &Plan, rsc: RscIx, node: NodeIx) -> bool {
    let connection = plan[node].connection;
    connection == Some(rsc) || connection.is_some_and(|c| plan[c].container == Some(rsc))
}

/// The node whose obstacle tells most: one that is available.
fn main_obstacle(plan: &Plan, rsc: RscIx) -> Option<&NodeIx> {
    let known = |n: &&NodeIx| plan[rsc].allowed.get(**n).is_some() && !is_inside(plan, rsc, **n);
    let usable = |n: &&NodeIx| known(n) && plan[**n].available();
    plan.node_order.iter().find(usable).or_else(|| plan.node_order.iter().find(known))
}

/// What keeps a leaf that gets no node from this one.
pub(super) fn obstacle(plan: &Plan, rsc: RscIx, node: NodeIx) -> Step {
    if is_inside(plan, rsc, node) {
        let text = "it cannot run inside itself";
        return (Some(Clause::new(text, Origin::Rule { rule: "P-68" })), None);
    }
    let own = ban(plan, rsc, node).map(|step| (rsc, step));
    if own.is_none() && !plan[node].available() {
        return (None, Some(Reason::Node(node, NodeFact::Unavailable)));
    }
    if own.is_none() && plan[rsc].allowed.get(node).is_none() {
        let text = "nothing allows it there, and symmetric-cluster is false";
        return (Some(Clause::new(text, Origin::Option { name: name::SYMMETRIC })), None);
    }
    let parent = plan[rsc].parent;
    let banned_by = own.or_else(|| parent.and_then(|p| Some((p, ban(plan, p, node)?))));
    match banned_by {
        Some((of, step)) => {
            let (clause, further) = banned(plan, of, node, step.cause);
            (Some(clause), further)
        }
        None => {
            let text = "its group, clone or bundle allows no more instances there";
            (Some(Clause::new(text, named(plan, rsc))), None)
        }
    }
}

/// The step that ruled a node out: the first ban, else the worst of the steps to a negative score.
pub(super) fn ban(plan: &Plan, rsc: RscIx, node: NodeIx) -> Option<Contribution> {
    let table = &plan[rsc].allowed;
    if table.score(node).is_some_and(|score| score >= Score::ZERO) {
        return None;
    }
    let about = table.contributions().iter().filter(|step| step.node == node);
    let ban = about.clone().find(|step| step.score.is_forbidden());
    ban.or_else(|| about.min_by_key(|step| step.score)).copied()
}

/// A cause that rules a node out, and what it follows from.
fn banned(plan: &Plan, rsc: RscIx, node: NodeIx, cause: Cause) -> (Clause, Option<Reason>) {
    let source = Source::of(plan, rsc, node, cause);
    let clause = Clause::new(source.to_string(), source.origin);
    let further = match cause {
        Cause::Failure => failure(plan, rsc, node),
        Cause::FailureThreshold => Some(
            failed_operation(plan, rsc, node)
                .unwrap_or(Reason::Membership(node, "failures are recorded there (fail-count)")),
        ),
        Cause::Colocation(_, other) => {
            let leaf = plan.leaves(other).into_iter().find(|&l| plan[l].assigned.is_none());
            leaf.map(|l| Reason::Resource(l, Fact::Change))
        }
        Cause::NodeUnavailable => Some(Reason::Node(node, NodeFact::Unavailable)),
        Cause::NextRoleStopped => Some(Reason::Resource(rsc, Fact::NextRole)),
        Cause::ShutdownLock => {
            let lock = plan[rsc].lock.map(|(node, _)| node);
            lock.map(|n| Reason::Membership(n, "it has a shutdown lock"))
        }
        Cause::MultiplyActive => Some(Reason::Resource(rsc, Fact::MultiplyActive)),
        Cause::NodeScore if !plan[node].available() => {
            Some(Reason::Node(node, NodeFact::Unavailable))
        }
        Cause::Ticket(ticket) => Some(Reason::Ticket(ticket)),
        _ => None,
    };
    (clause, further)
}

/// The operation whose failure bans a resource, or what it is in, from a node or from all.
fn failure(plan: &Plan, rsc: RscIx, node: NodeIx) -> Option<Reason> {
    let holders = std::iter::successors(Some(rsc), |&r| plan[r].parent);
    // The history of an anonymous clone on a node belongs to an arbitrary instance.
    let leaves = plan.leaves(rsc);
    let is_same =
        |other: &RscIx| leaves.iter().any(|&leaf| plan[leaf].xml_id == plan[*other].xml_id);
    let instances = plan.leaves(plan.top_of(rsc)).into_iter().filter(is_same);
    let related: Vec<RscIx> = holders.chain(instances).collect();
    let on = |n| related.iter().find_map(|&r| plan.run.journal.of_resource(r, Fact::FailedOn(n)));
    on(node).or_else(|| plan.node_order.iter().copied().find_map(on))
}

/// The last failed operation of a resource on a node.
fn failed_operation(plan: &Plan, rsc: RscIx, node: NodeIx) -> Option<Reason> {
    let mine = |h: HistoryIx| {
        let owner = plan[h].rsc;
        let same = owner.is_some_and(|o| o == rsc || plan[o].xml_id == plan[rsc].xml_id);
        plan[h].node == node && same
    };
    let found = plan.failed_ops.iter().rev().find(|f| mine(f.history))?;
    let at = u32::try_from(found.op).unwrap_or(u32::MAX);
    Some(Reason::Operation(found.history, at, Remark::Failed))
}

/// What a person can do about the end of a chain that keeps something from running.
pub(super) fn remedy(chain: &[Clause]) -> Option<String> {
    let end = chain.iter().rev().find_map(|r| r.origin.as_ref())?;
    Some(match end {
        Origin::Operation { id, node } => {
            format!("find out why '{id}' failed on {node}, then clean it up")
        }
        Origin::Node { node } => format!("make {node} available"),
        Origin::Option { name: name::QUORUM_POLICY } => {
            "bring enough nodes online to regain quorum".into()
        }
        Origin::Option { name: name::FENCING } => "configure a fence device".into(),
        Origin::Option { name: name::STOP_ALL } => "unset stop-all-resources".into(),
        Origin::Option { name: name::SYMMETRIC } => {
            "add a location constraint that allows a node".into()
        }
        Origin::Option { name } => format!("check the option {name}"),
        Origin::Cib { id } => format!("check '{id}'"),
        Origin::Rule { .. } => return None,
    })
}
