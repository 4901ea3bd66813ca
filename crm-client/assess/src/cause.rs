//! Why the scheduler leaves a resource stopped or unpromoted: its explanations, followed to the root cause.

use std::collections::BTreeSet;

use crm_core::Score;
use crm_core::cib::requests::MOVE_PREFIX;
use crm_core::explain::{self, Obstacle, Origin, Reason};
use crm_core::scalar::step::Step;
use crm_core::scheduler::Plan;
use crm_core::scheduler::model::{Cause as Scored, NodeIx, Role, RscIx, View};

use crate::Name;
use crate::report::Cause;
use crate::words::list;

/// The most reasons that are listed for one resource.
const REASONS: usize = 3;
/// The origin of a promotion score that an agent has set.
const AGENTS_SCORE: Origin = Origin::Rule { rule: "P-120" };

/// Why none of these instances of a primitive runs, or is promoted.
pub fn explain(plan: &Plan, mut instances: Vec<RscIx>, mut promoted: bool) -> Cause {
    let mut seen = BTreeSet::new();
    loop {
        let placed: Vec<RscIx> =
            instances.iter().copied().filter(|&rsc| plan[rsc].assigned.is_some()).collect();
        if promoted
            && !placed.is_empty()
            && placed.iter().all(|&rsc| plan[rsc].next_role != Role::Promoted)
        {
            return unpromoted(plan, &placed);
        }
        let wanted = placed.iter().find(|&&rsc| !promoted || plan[rsc].next_role == Role::Promoted);
        let Some(&rsc) = wanted.or(instances.first()) else { return Cause::default() };
        seen.extend(instances);
        match stopped_partner(plan, rsc)
            .filter(|(next, _)| next.iter().all(|rsc| !seen.contains(rsc)))
        {
            Some(next) => (instances, promoted) = next,
            None => return stopped(plan, rsc),
        }
    }
}

/// The first step that forbids a node.
fn ban(plan: &Plan, rsc: RscIx, node: NodeIx) -> Option<Scored> {
    let mut steps = plan[rsc].allowed.contributions().iter();
    steps.find(|step| step.node == node && step.score.is_forbidden()).map(|step| step.cause)
}

fn is_up(plan: &Plan, node: NodeIx) -> bool {
    plan[node].online && !plan[node].unclean
}

/// An unmanaged primitive that would have to stop first: on the same node, in the same service or a colocated one.
fn unmanaged_dependent(plan: &Plan, rsc: RscIx) -> Option<&Name> {
    let (mut tops, mut next) = (vec![plan.top_of(rsc)], 0);
    while let Some(&top) = tops.get(next) {
        next += 1;
        for colocation in plan.colocations.iter().filter(|c| plan.top_of(c.primary) == top) {
            let dependent = plan.top_of(colocation.dependent);
            if colocation.score > Score::ZERO && !tops.contains(&dependent) {
                tops.push(dependent);
            }
        }
    }
    let leaves = tops.into_iter().flat_map(|top| plan.leaves(top)).filter(|&leaf| leaf != rsc);
    let is_beside = |node: &NodeIx| plan[rsc].active_on.contains(node);
    leaves
        .map(|leaf| &plan[leaf])
        .find(|r| !r.managed && !r.failed && r.active_on.iter().any(is_beside))
        .map(|r| &r.xml_id)
}

/// The instances of a colocated resource that keeps this one from running, and whether they lack a promotion.
fn stopped_partner(plan: &Plan, rsc: RscIx) -> Option<(Vec<RscIx>, bool)> {
    let mut nodes =
        plan.node_order.iter().filter(|&&node| is_up(plan, node) && plan[rsc].assigned.is_none());
    nodes.find_map(|&node| {
        if plan.lacks_location(rsc, node) {
            return None;
        }
        let Scored::Colocation(colocation, other) = ban(plan, rsc, node)? else { return None };
        let top = plan.top_of(other);
        let is_clone = plan[top].variant.is_many() && plan.top_of(rsc) != top;
        let mut leaves = plan.leaves(if is_clone { top } else { other });
        let needs_promotion = plan[colocation].primary_role == Some(Role::Promoted);
        let works = |leaf: &RscIx| {
            plan[*leaf].assigned.is_some()
                && (!needs_promotion || plan[*leaf].next_role == Role::Promoted)
        };
        if is_clone && leaves.iter().any(works) {
            return None;
        }
        leaves.retain(|leaf| !works(leaf));
        (!leaves.is_empty()).then_some((leaves, needs_promotion))
    })
}

/// The nearest reason and the root of a chain.
fn summary(chain: &[Reason]) -> String {
    match chain {
        [] => String::new(),
        [only] => only.text.clone(),
        [first, .., last] => format!("{}, because {}", first.text, last.text),
    }
}

/// Whether the [`summary`] of a chain names a constraint.
fn is_in_summary(chain: &[Reason], constraint: &str) -> bool {
    let mut shown = chain.first().into_iter().chain(chain.last());
    shown.any(|reason| matches!(&reason.origin, Some(Origin::Cib { id }) if **id == *constraint))
}

fn stopped(plan: &Plan, rsc: RscIx) -> Cause {
    let (report, name) = (explain::resource(plan, rsc), &plan[rsc].xml_id);
    if !plan[rsc].managed
        && !plan[rsc].blocked
        && plan.options.have_fence_device | !plan.options.fencing
    {
        let reason =
            "the cluster does not recover unmanaged resources (maintenance, or is-managed=false)";
        return Cause::new(reason, "end the maintenance, or manage them again");
    }
    if report.obstacles.is_empty() {
        if let Some(other) = unmanaged_dependent(plan, rsc).filter(|_| plan[rsc].managed) {
            let reason = format!("{other} is unmanaged and cannot be stopped");
            return Cause::with_step(reason, manage(other));
        }
        let held = report.actions.iter().find(|action| action.held).map(|action| &action.because);
        let chain = [Some(&report.held), held, Some(&report.because)]
            .into_iter()
            .flatten()
            .find(|c| !c.is_empty());
        let reason =
            chain.map_or_else(|| format!("{name} is not recovered"), |chain| summary(chain));
        let remedy = report.remedy.unwrap_or_else(|| match plan[rsc].blocked {
            true => {
                Step::repair(format!("crm resource cleanup {name}")).after(format!("repair {name}"))
            }
            false => Step::manual(format!("check the constraints of {name}")),
        });
        return Cause::with_step(reason, remedy);
    }
    let mut reasons = Reasons::default();
    for obstacle in &report.obstacles {
        let node = plan.node_named(&obstacle.node).filter(|&node| is_up(plan, node));
        // The nodes of bundles run nothing else.
        if let Some(node) =
            node.filter(|&node| !plan[node].discover_never || plan.bundle_of(rsc).is_some())
        {
            // Without the name, all services that lack capacity share one finding.
            let subject = match ban(plan, rsc, node) {
                Some(Scored::Capacity) => "no room".into(),
                _ => format!("{name} cannot run"),
            };
            if plan.lacks_location(rsc, node) {
                let reason = "no location constraint allows it there (symmetric-cluster=false)";
                let remedy = format!(
                    "add a location constraint for {} on {}",
                    plan[plan.top_of(rsc)].xml_id,
                    obstacle.node
                );
                reasons.add(subject, &obstacle.node, reason.into(), Some(Step::manual(remedy)));
                continue;
            }
            let mut reason = summary(&obstacle.because);
            let unnamed = plan.bans(rsc, node).filter(|id| !is_in_summary(&obstacle.because, id));
            let others: Vec<String> = unnamed.map(|id| format!("'{id}'")).collect();
            if !others.is_empty() {
                reason += &format!("; also location {}", list(others));
            }
            reasons.add(subject, &obstacle.node, reason, remedy(plan, rsc, node, obstacle));
        }
    }
    match reasons.groups.is_empty() {
        true => Cause::new("no other node is online", "add a node, or bring one online"),
        false => reasons.into_cause(),
    }
}

fn manage(resource: &str) -> Step {
    Step::repair(format!("crm resource manage {resource}")).after("end any maintenance of it")
}

/// The resource that is being moved to a node on which a primitive has failed, and the step that ends that move. A cleanup
/// alone would repeat it.
pub fn undo_move(plan: &Plan, failed: RscIx, node: NodeIx) -> Option<(String, Step)> {
    let service = plan.top_of(failed);
    let is_tied = |moved: RscIx| {
        let mut mandatory =
            plan.colocations.iter().filter(|colocation| colocation.score >= Score::INFINITY);
        moved == service
            || mandatory.any(|colocation| {
                let pair = [colocation.dependent, colocation.primary].map(|rsc| plan.top_of(rsc));
                pair.contains(&moved) && pair.contains(&service)
            })
    };

    let mut moves = plan.locations.iter().filter(|location| location.id.starts_with(MOVE_PREFIX));
    let request = moves.find(|location| {
        location.nodes.iter().any(|&(target, _)| target == node)
            && is_tied(plan.top_of(location.rsc))
    })?;

    let moved = plan[request.rsc].xml_id.to_string();
    let purpose = format!("ends the move to {}, which a cleanup would repeat", plan[node].name);
    let clear = Step::repair(format!("crm resource clear {moved}")).which(purpose);
    Some((moved, clear))
}

/// The step that removes a constraint which `move`, `ban` or DRBD has left behind.
fn leftover(plan: &Plan, origin: Option<&Origin>) -> Option<Step> {
    let Origin::Cib { id } = origin? else { return None };
    let location = plan.locations.iter().find(|location| location.id == *id)?;
    if id.starts_with(crm_core::model::ownership::DRBD_CONSTRAINT) {
        return Some(Step::manual(
            "let DRBD resynchronize with the node that has the newer data, after any repair that the status names; the constraint then ends by itself, and otherwise the command repair split-brain removes it",
        ));
    }
    id.starts_with("cli-")
        .then(|| Step::repair(format!("crm resource clear {}", plan[location.rsc].xml_id)))
}

/// The node attribute that a location rule tests. Such a rule usually reports a fault, and must stay.
fn tested_attribute<'a>(plan: &'a Plan, rule: &str) -> Option<&'a str> {
    plan.locations.iter().find(|location| &*location.id == rule)?.attribute.as_deref()
}

fn remedy(plan: &Plan, rsc: RscIx, node: NodeIx, obstacle: &Obstacle) -> Option<Step> {
    let (name, host) = (&plan[rsc].xml_id, &plan[node].name);
    let specific = match ban(plan, rsc, node) {
        Some(Scored::FailureThreshold) if plan[rsc].failed || is_injected(plan, obstacle) => {
            Some(Step::manual(format!(
                "let {name} run on another node, or raise its migration-threshold"
            )))
        }
        Some(Scored::FailureThreshold) => {
            let cleanup = || Step::repair(format!("crm resource cleanup {name} {host}"));
            Some(undo_move(plan, rsc, node).map_or_else(cleanup, |(_, clear)| clear))
        }
        Some(Scored::Capacity) => {
            Some(Step::manual("add capacity, or reduce the utilization of resources"))
        }
        _ if plan[node].standby_on_fail => Some(Step::repair("crm resource cleanup")),
        _ if plan[node].standby && !plan[node].pending => {
            Some(Step::repair(format!("crm node online {host}")))
        }
        Some(Scored::Location(_)) => leftover(plan, obstacle.because.first()?.origin.as_ref()),
        _ if plan[node].maintenance => Some(Step::repair(format!("crm node ready {host}"))),
        _ => None,
    };
    specific.or_else(|| obstacle.remedy.clone())
}

/// Whether the failure behind an obstacle is the simulated one, which no cleanup can remove beforehand.
fn is_injected(plan: &Plan, obstacle: &Obstacle) -> bool {
    plan.failed_ops.iter().any(|failed| {
        let (history, op) = (&plan[failed.history], &plan[failed.history].ops[failed.op]);
        let is_meant = |reason: &Reason| matches!(&reason.origin, Some(Origin::Operation { id, .. }) if *id == op.id);
        op.rare().exit_reason.as_deref() == Some(INJECTED)
            && plan[history.node].name == obstacle.node
            && obstacle.because.iter().any(is_meant)
    })
}

/// The exit reason of simulated failures.
pub const INJECTED: &str = "simulated failure";

fn unpromoted(plan: &Plan, placed: &[RscIx]) -> Cause {
    let mut reasons = Reasons::default();
    for &leaf in placed {
        let instance =
            plan[leaf].parent.filter(|parent| plan.promotions.contains_key(parent)).unwrap_or(leaf);
        let (name, Some(node)) = (&plan[leaf].xml_id, plan[leaf].assigned) else { continue };
        if plan[node].maintenance || !plan[leaf].managed {
            let host = &plan[node].name;
            let (reason, remedy) = match plan[node].maintenance {
                true => {
                    ("the node is in maintenance", Step::repair(format!("crm node ready {host}")))
                }
                false => ("it is unmanaged", manage(name)),
            };
            reasons.add(format!("{name} cannot be promoted"), host, reason.into(), Some(remedy));
            continue;
        }
        let promotion = explain::resource(plan, instance).promotion;
        let steps =
            promotion.iter().flat_map(|promotion| promotion.own.iter().chain(&promotion.shared));
        let Some(lowest) = steps.min_by_key(|step| step.score) else { continue };
        let source = &lowest.source;
        let is_refusal = source.origin == AGENTS_SCORE && lowest.score < Score::ZERO;
        let reason = if is_refusal { "its agent does not allow that" } else { &source.text };
        let work = match &source.origin {
            Origin::Cib { id } => match tested_attribute(plan, id) {
                Some(attribute) => {
                    format!("'{id}' tests the node attribute {attribute}; repair what sets it")
                }
                None => format!("change or remove '{id}'"),
            },
            _ => format!(
                "check the replication of {name}: its agent allows promotion only with current data"
            ),
        };
        let remedy = leftover(plan, Some(&source.origin)).unwrap_or_else(|| Step::manual(work));
        reasons.add(
            format!("{name} cannot be promoted"),
            &plan[node].name,
            reason.into(),
            Some(remedy),
        );
    }
    match placed.first().filter(|_| reasons.groups.is_empty()) {
        Some(&rsc) => stopped(plan, rsc),
        None => reasons.into_cause(),
    }
}

/// Reasons, each with the nodes that it holds for.
#[derive(Default)]
struct Reasons {
    groups: Vec<(String, Vec<String>, String)>,
    remedies: Vec<Step>,
}

impl Reasons {
    fn add(&mut self, subject: String, node: &str, reason: String, remedy: Option<Step>) {
        match self.groups.iter_mut().find(|(_, _, own)| *own == reason) {
            Some((_, nodes, _)) if nodes.iter().any(|own| own == node) => {}
            Some((_, nodes, _)) => nodes.push(node.into()),
            None => self.groups.push((subject, vec![node.into()], reason)),
        }
        let is_new =
            |remedy: &Step| !self.remedies.contains(remedy) && self.remedies.len() < REASONS;
        self.remedies.extend(remedy.filter(is_new));
    }

    fn into_cause(self) -> Cause {
        let line = |(subject, nodes, reason): &(String, Vec<String>, String)| {
            format!("{subject} on {}: {reason}", list(nodes))
        };
        let mut reasons: Vec<String> = self.groups.iter().take(REASONS).map(line).collect();
        let others: Vec<&String> =
            self.groups.iter().skip(REASONS).flat_map(|(_, nodes, _)| nodes).collect();
        reasons.extend(
            (!others.is_empty()).then(|| format!("other reasons apply to {}", list(others))),
        );
        Cause { reasons, remedies: self.remedies }
    }
}
