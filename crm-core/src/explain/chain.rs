//! Chains of reasons: from a reason that the scheduler noted back to something named.

use crate::model::status::history::base;
use crate::scalar::step;
use crate::scheduler::Plan;
use std::sync::Arc;

use serde::Serialize;

use crate::scheduler::model::{
    ActionIx, Fact, HistoryIx, HistoryOp, Key, NodeFact, NodeIx, NotifyKind, OrderOrigin, Reason,
    Relation, Remark, RscIx, Task,
};

use super::clause::{Clause, attribute, of_node};
use super::facts::{self, Step, named};
use super::names::{name, place};
use super::source::{Origin, cleanup, within};

/// An action, and why it is done or what keeps it from being done.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ActionReport {
    /// Its number in the graph.
    pub id: u32,
    /// What it does to what and where, in words.
    pub action: String,
    /// Where.
    pub node: Option<Arc<str>>,
    /// True if it cannot be done now.
    pub held: bool,
    /// Why it is done, or what holds it, from the nearest reason to the event.
    pub because: Vec<Clause>,
}

/// Reports about an action of the graph, or about one that is needed and cannot be done.
pub fn action(plan: &Plan, ix: ActionIx) -> ActionReport {
    let held = !plan.run.journal.is_in_graph(ix);
    let reason = if held { plan.run.journal.of_held(ix) } else { plan.run.journal.of_action(ix) };
    let because = match fenced(plan, ix) {
        Some(node) if reason == Some(Reason::Node(node, NodeFact::Unclean)) => {
            behind(plan, node, NodeFact::Unclean)
        }
        _ => chain(plan, reason, held),
    };
    let node = plan[ix].node.map(|n| plan[n].name.clone());
    ActionReport { id: ix.0 + 1, action: describe(plan, ix), node, held, because }
}

/// Reports about every action of the graph and every one that is needed and cannot be done, in
/// the order of their numbers.
pub fn actions(plan: &Plan) -> Vec<ActionReport> {
    let all = (0..plan.actions.len()).map(ActionIx::next);
    all.filter(|&ix| concerns(plan, ix)).map(|ix| action(plan, ix)).collect()
}

/// True if the action is in the graph, or is needed and cannot be done.
pub(super) fn concerns(plan: &Plan, ix: ActionIx) -> bool {
    let action = &plan[ix];
    let managed = action.rsc.is_none_or(|r| plan[r].managed);
    plan.run.journal.is_in_graph(ix)
        || (action.marks.required() && !action.marks.runnable() && managed)
}

/// The node that an action fences.
fn fenced(plan: &Plan, ix: ActionIx) -> Option<NodeIx> {
    match &plan[ix].key {
        Key::Fence(node, how) if &**how != "on" => Some(*node),
        _ => None,
    }
}

/// Why a fact about a node holds, without that fact itself.
pub(super) fn behind(plan: &Plan, node: NodeIx, fact: NodeFact) -> Vec<Clause> {
    continued(plan, facts::behind(plan, node, fact))
}

/// A first reason, and those that it follows from.
fn continued(plan: &Plan, (first, next): Step) -> Vec<Clause> {
    let mut clauses = Vec::from_iter(first);
    let mut rest = chain(plan, next, false);
    if rest.first().is_some_and(|first| !is_news(clauses.last(), first)) {
        rest.remove(0);
    }
    clauses.append(&mut rest);
    clauses
}

/// How many reasons a chain may have.
const LONGEST: usize = 100;

/// Follows reasons to something named. Steps between points of synchronisation are left out: they
/// say nothing to people.
pub(super) fn chain(plan: &Plan, start: Option<Reason>, held: bool) -> Vec<Clause> {
    let (mut clauses, mut seen) = (Vec::new(), Vec::new());
    let mut next = start;
    while let Some(reason) = next {
        if seen.contains(&reason) || seen.len() == LONGEST {
            break;
        }
        let (clause, further) = match (seen.last(), reason) {
            // That a node is fenced has just been said.
            (Some(&Reason::Action(ix, _)), Reason::Node(node, fact @ NodeFact::Unclean))
                if fenced(plan, ix) == Some(node) =>
            {
                facts::behind(plan, node, fact)
            }
            _ => step(plan, reason, held),
        };
        seen.push(reason);
        let silent = further.is_some() && is_silent(plan, reason);
        if let Some(clause) = clause.filter(|_| !silent)
            && is_news(clauses.last(), &clause)
            && !clauses.contains(&clause)
        {
            clauses.push(clause);
        }
        next = further;
    }
    clauses
}

/// Whether a reason says more than the one before it has said already.
fn is_news(before: Option<&Clause>, clause: &Clause) -> bool {
    let said = |b: &Clause| b.origin.is_some() && bare(b).ends_with(bare(clause));
    !before.is_some_and(|b| b == clause || said(b))
}

/// The text without the id that some have at their end.
fn bare(clause: &Clause) -> &str {
    let text = clause.text.as_str();
    match &clause.origin {
        Some(Origin::Cib { id }) => {
            let before = text.strip_suffix(']').and_then(|t| t.strip_suffix(&**id));
            before.and_then(|t| t.strip_suffix(" [")).unwrap_or(text)
        }
        _ => text,
    }
}

/// True for points of synchronisation that no constraint leads to.
fn is_silent(plan: &Plan, reason: Reason) -> bool {
    match reason {
        Reason::Action(ix, relation) => {
            let internal = match relation {
                Relation::Rule(_) => true,
                Relation::Ordering(o) => matches!(plan[o].origin, OrderOrigin::Rule(_)),
                Relation::Colocation(_) => false,
            };
            internal && plan[ix].marks.pseudo() && plan[ix].node.is_none()
        }
        _ => false,
    }
}

/// A reason in words, and what it follows from.
fn step(plan: &Plan, reason: Reason, held: bool) -> Step {
    let journal = &plan.run.journal;
    let end = |clause: Clause| (Some(clause), None);
    match reason {
        Reason::Action(ix, relation) => {
            let further = if held {
                let own = plan[ix].rsc.map(|r| Reason::Resource(r, Fact::Change));
                journal.of_held(ix).or(own)
            } else {
                journal.of_action(ix)
            };
            let (how, origin) = related(plan, relation);
            let cannot = if held { " cannot be done" } else { "" };
            let text = format!("{}{cannot} ({how})", describe(plan, ix));
            (Some(Clause::new(text, origin)), further)
        }
        Reason::Resource(rsc, fact) => facts::resource(plan, rsc, fact),
        Reason::Node(node, fact) => facts::node(plan, node, fact),
        Reason::Operation(history, at, remark) => {
            end(operation(plan, history, at as usize, remark))
        }
        Reason::History(history, remark) => end(whole_history(plan, history, remark)),
        Reason::Recurs(rsc, at) => end(recurs(plan, rsc, at as usize)),
        Reason::Unknown(rsc, node) => {
            let text =
                format!("{} has not been probed on {} yet", name(plan, rsc), place(plan, node));
            end(Clause::new(text, of_node(&plan[node].name)))
        }
        Reason::Attribute(node, name) => end(attribute(plan, node, name)),
        Reason::Membership(node, text) => {
            end(Clause::new(text, of_node(&plan[node].name)).after(&place(plan, node)))
        }
        Reason::Setting(name, text) => {
            end(Clause::new(format!("{text} ({name})"), Origin::Option { name }))
        }
        Reason::Ticket(ticket) => {
            let text = format!("ticket '{}' is not granted", plan[ticket].id);
            let dependency = plan.ticket_dependencies.iter().find(|d| d.ticket == ticket);
            let origin = dependency
                .map_or(Origin::Rule { rule: "P-59" }, |d| Origin::Cib { id: d.id.clone() });
            let remedy = step::Step::manual("grant the ticket to this site");
            end(Clause::new(text, origin).citing(true).remedied_by(remedy))
        }
        Reason::Devices(node) => {
            let name = place(plan, node);
            let text = format!("the fence devices have changed since {name} was unfenced");
            end(Clause::new(text, of_node(&plan[node].name)))
        }
    }
}

/// Why one action concerns another.
fn related(plan: &Plan, relation: Relation) -> (String, Origin) {
    let rule = |rule: crate::scheduler::model::OrderRule| {
        (rule.text().to_string(), Origin::Rule { rule: rule.number() })
    };
    match relation {
        Relation::Ordering(ix) => match &plan[ix].origin {
            OrderOrigin::Cib(id) => (format!("constraint '{id}'"), Origin::Cib { id: id.clone() }),
            OrderOrigin::Rule(r) => rule(*r),
        },
        Relation::Rule(r) => rule(r),
        Relation::Colocation(ix) => {
            let colocation = &plan[ix];
            match colocation.internal {
                Some(rule) => {
                    let [first, then] =
                        [colocation.primary, colocation.dependent].map(|r| name(plan, r));
                    let within = within(plan, colocation.dependent);
                    (format!("{then} follows {first}{within}"), Origin::Rule { rule })
                }
                None => {
                    let id = colocation.id.clone();
                    (format!("colocation '{id}'"), Origin::Cib { id })
                }
            }
        }
    }
}

/// An action in words: `stop of A on n1`.
pub(super) fn describe(plan: &Plan, ix: ActionIx) -> String {
    let action = &plan[ix];
    let (node, rsc) = (action.node.map(|n| place(plan, n)), action.rsc.map(|r| name(plan, r)));
    match (&action.task, &action.key, rsc, node) {
        (Task::Fence, Key::Fence(node, how), _, _) if &**how == "on" => {
            format!("unfencing of {}", place(plan, *node))
        }
        (Task::Fence, Key::Fence(node, how), _, _) => {
            format!("fencing of {} ({how})", place(plan, *node))
        }
        (_, Key::LoadStopped(node), ..) => format!("release of capacity on {}", place(plan, *node)),
        (_, Key::Named(key), ..) if &**key == "maintenance_nodes" => {
            "notification of remote nodes about maintenance".into()
        }
        (_, Key::Named(_), _, Some(node)) => format!("repetition of the probes on {node}"),
        (_, Key::Named(_), ..) => "the wait for enough of the preceding resources".into(),
        (Task::Shutdown, _, _, Some(node)) => format!("shutdown of {node}"),
        (Task::ClearFailcount, _, Some(rsc), Some(node)) => {
            format!("clearing of the failures of {rsc} on {node}")
        }
        (Task::LrmDelete | Task::Delete, _, Some(rsc), Some(node)) => {
            format!("clean-up of {rsc} on {node}")
        }
        (Task::Cancel, Key::Op(task, interval), Some(rsc), Some(node)) => {
            format!("cancellation of the {task} every {} of {rsc} on {node}", seconds(*interval))
        }
        (Task::Notify | Task::Notified, Key::Notify(kind, about), Some(rsc), node) => {
            let when = match kind {
                NotifyKind::Pre | NotifyKind::ConfirmedPre => "before",
                NotifyKind::Post | NotifyKind::ConfirmedPost => "after",
            };
            let place = node.map_or_else(String::new, |n| format!(" on {n}"));
            format!("notification of {rsc}{place} {when} {}", task_name(about))
        }
        (Task::Monitor, Key::Op(_, 0), Some(rsc), Some(node)) => {
            format!("probe of {rsc} on {node}")
        }
        (task, Key::Op(_, interval), Some(rsc), node) => {
            let every = match interval {
                0 => String::new(),
                ms => format!(" every {}", seconds(*ms)),
            };
            let place = node.map_or_else(String::new, |n| format!(" on {n}"));
            format!("{}{every} of {rsc}{place}", task_name(task))
        }
        (task, _, _, node) => {
            let place = node.map_or_else(String::new, |n| format!(" on {n}"));
            format!("{}{place}", task_name(task))
        }
    }
}

/// A task as a noun.
fn task_name(task: &Task) -> &str {
    match task {
        Task::Running => "completion of the start",
        Task::Stopped => "completion of the stop",
        Task::Promoted => "completion of the promotion",
        Task::Demoted => "completion of the demotion",
        Task::Fence => "fencing",
        Task::Reload => "reload",
        // A failure that was reported from outside.
        Task::Other(word) if &***word == "asyncmon" => "monitor",
        other => other.as_str(),
    }
}

/// The resource of a history.
fn owner(plan: &Plan, history: HistoryIx) -> String {
    let recorded = &plan[history];
    recorded.rsc.map_or_else(|| base(&recorded.id).to_string(), |rsc| name(plan, rsc))
}

fn seconds(ms: u32) -> String {
    if ms.is_multiple_of(1000) { format!("{}s", ms / 1000) } else { format!("{ms}ms") }
}

/// A recorded operation, and what is to be said of it.
fn operation(plan: &Plan, history: HistoryIx, at: usize, remark: Remark) -> Clause {
    let recorded = &plan[history];
    let (rsc, node) = (owner(plan, history), place(plan, recorded.node));
    let Some(op) = recorded.ops.get(at) else { return whole_history(plan, history, remark) };
    let task = match &op.task {
        Some(Task::Monitor) if op.interval == 0 => "probe",
        task => task.as_ref().map_or("operation", task_name),
    };
    let every = match op.interval {
        0 => String::new(),
        ms => format!(" every {}", seconds(ms)),
    };
    let what = match remark {
        Remark::Failed => format!("failed ({})", result(op)),
        Remark::Pending => "is still pending".into(),
        Remark::Expired => "failed, but the failure has expired".into(),
        Remark::Changed => "ran with parameters that have since changed".into(),
        Remark::NotConfigured => "is no longer configured".into(),
        Remark::Maintenance => "is suspended during maintenance".into(),
        Remark::Migration => "is part of a migration that did not complete".into(),
        Remark::Active => "found it active".into(),
        Remark::OtherAgent => "was run by a different agent".into(),
        Remark::Orphan => "belongs to a resource that is no longer configured".into(),
        Remark::Unlocked => "was locked to its node for longer than allowed".into(),
    };
    let origin = Origin::Operation { id: op.id.clone(), node: plan[recorded.node].name.clone() };
    let mut clause = Clause::new(format!("{task}{every} of {rsc} on {node} {what}"), origin);
    let failed = recorded.rsc.filter(|_| remark == Remark::Failed);
    clause.remedy = failed.map(|rsc| Box::new(cleanup(plan, rsc, recorded.node)));
    clause
}

/// The executor's status of an operation that has timed out.
const TIMED_OUT: i64 = 2;

/// The result of an operation: how it has ended, and what the agent said.
fn result(op: &HistoryOp) -> String {
    let end = match i64::from(op.status) {
        TIMED_OUT => "timeout".into(),
        status if op.rc == 0 && status != 0 => "the agent could not be run".into(),
        _ => format!("exit code {}", op.rc),
    };
    match op.rare().exit_reason.as_deref().filter(|r| !r.is_empty()) {
        Some(reason) => format!("{end}: {reason}"),
        None => end,
    }
}

fn whole_history(plan: &Plan, history: HistoryIx, remark: Remark) -> Clause {
    let recorded = &plan[history];
    let (rsc, node) = (owner(plan, history), place(plan, recorded.node));
    let text = match remark {
        Remark::Orphan => format!("{rsc} has a history on {node} but is no longer configured"),
        Remark::OtherAgent => format!("{rsc} was run on {node} by another agent"),
        Remark::Unlocked => format!("the shutdown lock of {rsc} on {node} has expired"),
        _ => format!("{rsc} is recorded as active on {node}"),
    };
    let node = plan[recorded.node].name.clone();
    Clause::new(text, Origin::Operation { id: recorded.id.clone(), node })
}

fn recurs(plan: &Plan, rsc: RscIx, at: usize) -> Clause {
    let name = name(plan, rsc);
    match plan[rsc].ops.get(at) {
        Some(op) => {
            let text = format!("{name} has a recurring {}, which does not run there yet", op.name);
            let is_implicit = plan[rsc].internal || plan.bundle_of(rsc).is_some();
            let configured = || Origin::Cib { id: op.id.clone() };
            Clause::new(text, if is_implicit { named(plan, rsc) } else { configured() })
        }
        None => Clause::new(format!("{name} has a recurring operation"), named(plan, rsc)),
    }
}

/// What keeps the start of a leaf from being done, if anything does.
pub(super) fn held(plan: &Plan, rsc: RscIx) -> Vec<Clause> {
    let stuck = plan[rsc].actions.iter().copied().find(|&a| {
        let action = &plan[a];
        action.task == Task::Start && !action.marks.runnable()
    });
    stuck.map_or_else(Vec::new, |a| chain(plan, plan.run.journal.of_held(a), true))
}

/// What keeps a leaf that gets no node from this one.
pub(super) fn of_obstacle(plan: &Plan, rsc: RscIx, node: NodeIx) -> Vec<Clause> {
    continued(plan, facts::obstacle(plan, rsc, node))
}

/// The reports about the actions of one resource, or on one node that belong to none.
pub(super) fn of(plan: &Plan, list: &[ActionIx]) -> Vec<ActionReport> {
    let list = list.iter().copied().filter(|&ix| concerns(plan, ix));
    list.map(|ix| action(plan, ix)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_reason_before_has_said_is_not_said_again() {
        let cib = |text: &str, id: &str| Clause::new(text, Origin::Cib { id: id.into() });
        let step = cib("d cannot run on n1: ticket 'T' is not granted [tt]", "tt");
        assert!(!is_news(Some(&step), &cib("ticket 'T' is not granted", "tt")));
        // The same ticket by another constraint, too; another ticket is news.
        assert!(!is_news(Some(&step), &cib("ticket 'T' is not granted", "other")));
        assert!(is_news(Some(&step), &cib("ticket 'U' is not granted", "tt")));
        assert!(is_news(None, &step));
    }
}
