//! Facts about resources and nodes in words, and what they follow from.

use crate::Score;
use crate::model::properties::name;
use crate::scalar::parse_bool;
use crate::scalar::step;
use crate::scheduler::Plan;
use crate::scheduler::model::{
    Cause, Contribution, Fact, HistoryIx, NEVER_SEEN, NodeFact, NodeIx, Reason, Remark, Role,
    RscIx, View,
};

use super::clause::{Clause, of_node};
use super::names::{self, configured, place, replica_node, subject};
use super::source::{self, Meta, Origin, Source, meta};

/// A reason, and what it follows from.
pub(super) type Step = (Option<Clause>, Option<Reason>);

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
    let name = subject(plan, rsc);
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
        Fact::NextRole if reason.is_none() => (Some(limited(plan, rsc)), None),
        Fact::MultiplyActive => {
            let nodes: Vec<String> = plan[rsc].active_on.iter().map(|&n| place(plan, n)).collect();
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

/// That a meta attribute has a value, on the resource on which it is set.
fn setting(plan: &Plan, meta: Meta, option: &str, value: &str) -> Clause {
    let holder = meta.holder.map_or("rsc_defaults", |holder| configured(plan, holder));
    let text = format!("{option} of {holder} is {value}");
    Clause::new(text, Origin::Cib { id: meta.block }).citing(meta.holder.is_none())
}

/// What limits the role of a resource that has not failed.
fn limited(plan: &Plan, rsc: RscIx) -> Clause {
    let (r, role) = (&plan[rsc], plan[rsc].goal.unwrap_or(Role::Stopped));
    if r.meta.get(crate::model::change::REMOVED).is_some() {
        let text = format!("{} is no longer configured", configured(plan, rsc));
        return Clause::new(text, Origin::Rule { rule: "P-30" });
    }
    if r.orphan && r.goal.is_none() {
        return Clause::new(unconfigured(plan, rsc), named(plan, rsc));
    }
    // The connection to a guest inherits the role of its container.
    let of_container = || meta(plan, r.container.filter(|_| r.internal)?, "target-role");
    match meta(plan, rsc, "target-role").or_else(of_container).filter(|_| r.goal.is_some()) {
        Some(meta) => {
            let id = configured(plan, meta.holder.unwrap_or(rsc));
            let verb = if role == Role::Stopped { "start" } else { "promote" };
            let remedy = step::Step::repair(format!("crm resource {verb} {id}"));
            setting(plan, meta, "target-role", role.as_str()).remedied_by(remedy)
        }
        None if r.orphan => Clause::new(unconfigured(plan, rsc), named(plan, rsc)),
        None => {
            let name = subject(plan, rsc);
            let text = match r.remote_node.filter(|&node| plan[node].shutdown) {
                _ if r.goal.is_some() => format!("target-role of {name} is {role}"),
                Some(node) => format!("{} is shutting down", place(plan, node)),
                None => format!("no node was found for {name}"),
            };
            Clause::new(text, named(plan, rsc))
        }
    }
}

fn unconfigured(plan: &Plan, rsc: RscIx) -> String {
    match plan[rsc].instance {
        Some(_) => format!("{} has more instances than are configured", configured(plan, rsc)),
        None => format!("{} is no longer configured", names::name(plan, rsc)),
    }
}

/// Why a resource is not managed.
fn unmanaged(plan: &Plan, rsc: RscIx) -> Clause {
    let (r, options) = (&plan[rsc], &plan.options);
    if options.maintenance {
        let text = "the property maintenance-mode is true";
        return Clause::new(text, Origin::Option { name: name::MAINTENANCE });
    }
    for (option, value) in [("maintenance", true), ("is-managed", false)] {
        if r.meta.get(option).and_then(parse_bool) != Some(value) {
            continue;
        }
        let value = value.to_string();
        return match meta(plan, rsc, option) {
            Some(meta) => setting(plan, meta, option, &value),
            None => {
                let text = format!("{option} of {} is {value}", configured(plan, rsc));
                Clause::new(text, named(plan, rsc))
            }
        };
    }
    if let Some(&node) = r.active_on.iter().find(|&&n| plan[n].maintenance) {
        let text = format!("{} is in maintenance", place(plan, node));
        return Clause::new(text, of_node(&plan[node].name));
    }
    if options.fencing && !options.have_fence_device {
        let text = "no resource starts without a fence device (stonith-enabled)";
        return Clause::new(text, Origin::Option { name: name::FENCING });
    }
    let text = match r.orphan && !options.stop_orphans {
        true => format!("{}, and stop-orphan-resources is false", unconfigured(plan, rsc)),
        false => format!("{} or something that it depends on is blocked", subject(plan, rsc)),
    };
    Clause::new(text, named(plan, rsc))
}

/// A fact about a node.
pub(super) fn node(plan: &Plan, node: NodeIx, fact: NodeFact) -> Step {
    let n = &plan[node];
    let name = place(plan, node);
    let said = |text: String| Some(Clause::said(text));
    let end = |text: String| (Some(Clause::new(text, of_node(&n.name))), None);
    match fact {
        NodeFact::Unclean => {
            let statement = match plan.options.fencing {
                true => format!("{name} has to be fenced"),
                false => format!("{name} may still run resources"),
            };
            match behind(plan, node, fact) {
                (Some(cause), further) => (Some(cause.after(&statement)), further),
                (None, further) => (said(statement), further),
            }
        }
        NodeFact::Reset => {
            let text = format!("the container of {name} has to be restarted");
            (Some(Clause::new(text, of_node(&n.name))), behind(plan, node, fact).1)
        }
        NodeFact::Unavailable => unavailable(plan, node),
        NodeFact::Shutdown => match (n.attr("shutdown").filter(|v| *v != "0"), n.connection) {
            (None, Some(connection)) => (
                said(format!("{name} goes down with its connection")),
                Some(Reason::Resource(connection, Fact::Change)),
            ),
            _ => end(format!("the daemon of {name} was asked to stop")),
        },
        NodeFact::Standby => {
            (said(format!("{name} is in standby after a failure")), behind(plan, node, fact).1)
        }
        NodeFact::Maintenance if n.maintenance => end(format!("{name} enters maintenance")),
        NodeFact::Maintenance => end(format!("{name} leaves maintenance")),
    }
}

/// Why a fact about a node holds, where it has just been stated. Nothing if the scheduler does not know.
pub(super) fn behind(plan: &Plan, ix: NodeIx, fact: NodeFact) -> Step {
    let n = &plan[ix];
    let reason = plan.run.journal.of_node(ix, fact);
    let end = |text: &str| (Some(Clause::new(text, of_node(&n.name))), None);
    match (fact, reason) {
        (NodeFact::Unclean, Some(Reason::Membership(_, text))) => end(text),
        (NodeFact::Unclean, None) => end(NEVER_SEEN),
        (NodeFact::Unclean | NodeFact::Standby, _) => (None, reason),
        (NodeFact::Reset, _) => {
            let container = plan.guest_container(ix);
            let host = container
                .and_then(|k| plan[k].active_on.iter().copied().find(|&h| plan[h].unclean));
            let host = host.map(|h| Reason::Node(h, NodeFact::Unclean));
            let failed = container.map(|k| Reason::Resource(k, Fact::Failed));
            (None, host.or(reason).or(failed))
        }
        (NodeFact::Unavailable, _) => match deeper(plan, ix) {
            Some(fact @ (NodeFact::Unclean | NodeFact::Standby)) => behind(plan, ix, fact),
            Some(fact) => node(plan, ix, fact),
            None if !n.online => (None, n.connection.map(|it| Reason::Resource(it, Fact::Change))),
            None if n.pending => end("its daemon has not synchronized with the cluster yet"),
            None => (None, None),
        },
        (NodeFact::Shutdown | NodeFact::Maintenance, _) => node(plan, ix, fact),
    }
}

/// The fact that makes a node unavailable, unless that is just its state.
fn deeper(plan: &Plan, node: NodeIx) -> Option<NodeFact> {
    let n = &plan[node];
    let facts = [
        (n.unclean, NodeFact::Unclean),
        (n.remote_requires_reset, NodeFact::Reset),
        (n.shutdown, NodeFact::Shutdown),
        (n.online && n.standby_on_fail, NodeFact::Standby),
    ];
    facts.into_iter().find_map(|(holds, fact)| holds.then_some(fact))
}

/// Why a node can take nothing now.
fn unavailable(plan: &Plan, node: NodeIx) -> Step {
    if let Some(fact) = deeper(plan, node) {
        return (None, Some(Reason::Node(node, fact)));
    }
    let (n, name) = (&plan[node], place(plan, node));
    let clause = |state: &str| Clause::new(format!("{name} {state}"), of_node(&n.name));
    let clause = match n.connection {
        Some(connection) if !n.online => {
            let further = Reason::Resource(connection, Fact::Change);
            return (Some(Clause::said(format!("{name} is offline"))), Some(further));
        }
        _ if !n.online => clause("is offline"),
        _ if n.pending => clause("has not joined completely yet"),
        _ if n.standby => clause("is in standby"),
        _ if n.maintenance => clause("is in maintenance"),
        _ => clause("cannot be fenced now"),
    };
    (Some(clause), None)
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
    let name = subject(plan, rsc);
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
    let failed = r.failed.then_some(Reason::Resource(rsc, Fact::Failed));
    if r.active_on.is_empty() {
        let text = format!("{name} is enabled but not running");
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
            let text =
                format!("{} keeps running on {}", names::name(plan, rsc), place(plan, assigned));
            (Some(Clause::new(text, named(plan, rsc))), None)
        }
    }
}

fn moves(plan: &Plan, rsc: RscIx, to: NodeIx) -> Step {
    let r = &plan[rsc];
    let Some(&from) = r.active_on.first() else { return (None, None) };
    let (name, here, there) = (names::name(plan, rsc), place(plan, from), place(plan, to));
    let table = &r.allowed;
    if !plan[from].available() {
        return (None, Some(Reason::Node(from, NodeFact::Unavailable)));
    }
    if let Some(step) = ban(plan, rsc, from) {
        let (clause, further) = banned(plan, rsc, from, step.cause);
        return (Some(clause.after(&format!("{name} cannot stay on {here}"))), further);
    }
    // The step that made the greatest difference between the two.
    let steps = table.contributions().iter().filter(|c| c.node == to || c.node == from);
    let weight = |c: &&Contribution| {
        let value = i64::from(c.score.value());
        if c.node == to { value } else { -value }
    };
    let differs = table.score(to) != table.score(from);
    match steps.max_by_key(weight).filter(|c| weight(c) > 0 && differs) {
        Some(step) => {
            let score = |node| table.score(node).map_or("none".into(), |s| s.to_string());
            let (a, b) = (score(to), score(from));
            let text = format!("{name} scores {a} on {there} against {b} on {here}");
            (Some(scored(plan, rsc, step).after(&text)), None)
        }
        None => {
            let text = format!("{there} is as good for {name} as {here}, and less loaded");
            (Some(Clause::new(text, named(plan, rsc))), None)
        }
    }
}

/// The cause of a step towards a score.
fn scored(plan: &Plan, rsc: RscIx, step: &Contribution) -> Clause {
    let source = Source::of(plan, rsc, step.node, step.cause);
    Clause::new(source.to_string(), source.origin)
}

/// The promotion score of an instance, with the step that `decisive` selects.
fn promotion_score(
    plan: &Plan,
    rsc: RscIx,
    decisive: impl FnOnce(Vec<&Contribution>) -> Option<&Contribution>,
) -> Step {
    let name = names::name(plan, rsc);
    let on = plan[rsc].assigned.map(|node| format!(" on {}", place(plan, node)));
    let on = on.unwrap_or_default();
    let Some(promotion) = instance_promotion(plan, rsc) else {
        let text = format!("{name} has no promotion score{on}");
        return (Some(Clause::new(text, named(plan, rsc))), None);
    };
    let text = format!("{name} has the promotion score {}{on}", promotion.score);
    let clause = match decisive(promotion.own.iter().chain(&promotion.shared).collect()) {
        Some(step) if step.cause == Cause::PromotionIndex => {
            Clause { text, ..scored(plan, rsc, step) }
        }
        Some(step) => scored(plan, rsc, step).after(&text),
        None => Clause::new(text, named(plan, rsc)),
    };
    (Some(clause), None)
}

fn promoted(plan: &Plan, rsc: RscIx) -> Step {
    promotion_score(plan, rsc, |steps| steps.into_iter().max_by_key(|step| step.score))
}

/// The record of the instance that a resource is, or is in.
fn instance_promotion(plan: &Plan, rsc: RscIx) -> Option<&crate::scheduler::model::Promotion> {
    let own = plan.promotions.get(&rsc);
    own.or_else(|| plan[rsc].parent.and_then(|p| plan.promotions.get(&p)))
}

fn demoted(plan: &Plan, rsc: RscIx) -> Step {
    let r = &plan[rsc];
    let name = subject(plan, rsc);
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
        let on = plan[other].assigned.map(|node| place(plan, node)).unwrap_or_default();
        let text = format!("{} is promoted on {on} instead", names::name(plan, other));
        return (Some(Clause::said(text)), Some(Reason::Resource(other, Fact::Change)));
    }
    promotion_score(plan, rsc, |steps| steps.into_iter().min_by_key(|step| step.score))
}

/// Why a managed leaf gets no node.
fn stopped(plan: &Plan, rsc: RscIx) -> Step {
    let r = &plan[rsc];
    let name = subject(plan, rsc);
    if plan.options.stop_all {
        let text = "the property stop-all-resources is true";
        return (Some(Clause::new(text, Origin::Option { name: name::STOP_ALL })), None);
    }
    // Placement also stops what it has found no node for in an earlier attempt.
    let is_told = r.goal.is_some() || r.orphan || r.is_remote_connection;
    let has_failed = plan.run.journal.of_resource(rsc, Fact::NextRole).is_some();
    if is_to_stop(plan, rsc) && (is_told || has_failed) {
        return (None, Some(Reason::Resource(rsc, Fact::NextRole)));
    }
    let outside = |n: &&NodeIx| !is_inside(plan, rsc, **n);
    let at = r.active_on.iter().find(outside).or_else(|| main_obstacle(plan, rsc));
    let Some(&node) = at.or_else(|| plan.node_order.first()) else {
        return (Some(Clause::new("the cluster has no nodes", named(plan, rsc))), None);
    };
    let not = format!("{name} cannot run on {}", place(plan, node));
    match obstacle(plan, rsc, node) {
        (Some(clause), further) => (Some(clause.after(&not)), further),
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
    let own = blamed_ban(plan, rsc, node).map(|step| (rsc, step));
    if own.is_none() && !plan[node].available() {
        return (None, Some(Reason::Node(node, NodeFact::Unavailable)));
    }
    if own.is_none() && plan[rsc].allowed.get(node).is_none() {
        let is_in_container = plan.bundle_of(rsc).is_some() && plan[rsc].instance.is_some();
        let text = match replica_node(plan, node) {
            _ if is_in_container => Some("it runs only in its own container".into()),
            replica => replica.map(|it| format!("{it} runs only the service of its bundle")),
        };
        if let Some(text) = text {
            return (Some(Clause::new(text, Origin::Rule { rule: "P-129" })), None);
        }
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

/// The [`ban`], except for a constraint on a node in standby. That can depend on resources that the standby itself has
/// stopped, or on their attributes.
pub(super) fn blamed_ban(plan: &Plan, rsc: RscIx, node: NodeIx) -> Option<Contribution> {
    let step = ban(plan, rsc, node)?;
    let is_constraint = matches!(step.cause, Cause::Location(_) | Cause::Colocation(..));
    let yields_to_standby = is_constraint && plan[node].standby;

    (!yields_to_standby).then_some(step)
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
    let mut clause = Clause::new(source.to_string(), source.origin);
    clause.remedy = source::remedy(plan, rsc, node, cause).map(Box::new);
    let further = match cause {
        Cause::Failure => failure(plan, rsc, node),
        Cause::FailureThreshold => failed_operation(plan, rsc, node),
        // An instance that has no node is not the reason.
        _ if source::unpromoted_primary(plan, node, cause).is_some() => None,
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
pub(super) fn remedy(plan: &Plan, chain: &[Clause]) -> Option<step::Step> {
    let end = chain.iter().rfind(|clause| clause.origin.is_some())?;
    if let Some(remedy) = end.remedy.as_deref() {
        return Some(remedy.clone());
    }

    let work = match end.origin.as_ref()? {
        Origin::Node { node } => {
            let place = plan.node_named(node).map_or_else(|| node.to_string(), |n| place(plan, n));
            format!("make {place} available")
        }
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
        Origin::Rule { .. } | Origin::Operation { .. } => return None,
    };
    Some(step::Step::manual(work))
}
