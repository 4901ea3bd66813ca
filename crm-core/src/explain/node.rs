//! Why a node is in the state it is in.

use crate::model::status::planning::AWAITS_RESET;
use crate::scheduler::Plan;
use std::sync::Arc;

use serde::Serialize;

use crate::scheduler::input::fencing::can_fence;
use crate::scheduler::model::{ActionIx, Key, NodeFact, NodeIx, QuorumPolicy, Reason, Task};

use super::chain::{self, ActionReport, chain};
use super::clause::Clause;
use super::names::{Labels, place};

/// What is to be known about a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct NodeReport {
    /// Its name.
    pub node: Arc<str>,
    /// What it is called in a sentence.
    pub label: String,
    /// Whether the cluster can talk to it.
    pub online: bool,
    /// Why it can take no resources now, if so.
    pub unavailable: Option<&'static str>,
    /// Why that is so, back to the event. Empty if the scheduler knows only the state itself.
    pub because: Vec<Clause>,
    /// That it has to be fenced, if so.
    pub fencing: Option<FencingReport>,
    /// What is to be done to the node itself, and why.
    pub actions: Vec<ActionReport>,
    /// What is active there.
    pub active: Vec<Arc<str>>,
    /// What will run there.
    pub assigned: Vec<Arc<str>>,
    /// For what is in `active` and `assigned`.
    #[serde(skip)]
    pub(super) resources: Labels,
}

/// Why a node is to be fenced, and what that waits for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct FencingReport {
    /// Why, back to the event.
    pub because: Vec<Clause>,
    /// False if it cannot be fenced now.
    pub possible: bool,
    /// What it waits for.
    pub waits_for: Vec<String>,
}

/// Reports about a node.
pub fn node(plan: &Plan, node: NodeIx) -> NodeReport {
    let n = &plan[node];
    let ids = |list: &[crate::scheduler::model::RscIx]| {
        list.iter().map(|&r| plan[r].id.clone()).collect()
    };
    NodeReport {
        node: n.name.clone(),
        label: place(plan, node),
        online: n.online,
        unavailable: unavailable(plan, node),
        because: if unavailable(plan, node).is_some() {
            chain::behind(plan, node, NodeFact::Unavailable)
        } else {
            Vec::new()
        },
        fencing: fencing(plan, node),
        actions: chain::of(plan, &own_actions(plan, node)),
        active: ids(&n.running),
        assigned: ids(&n.assigned),
        resources: Labels::of_resources(plan, n.running.iter().chain(&n.assigned).copied()),
    }
}

pub(super) const OFFLINE: &str = "it is offline";

/// Why a node can take nothing now (P-13).
pub(super) fn unavailable(plan: &Plan, node: NodeIx) -> Option<&'static str> {
    let n = &plan[node];
    if n.unclean && !plan.options.fencing {
        Some("it may still run what was active there")
    } else if n.unclean {
        Some("it has to be fenced first")
    } else if !n.online {
        Some(OFFLINE)
    } else if n.shutdown {
        Some("it is shutting down")
    } else if n.pending {
        Some("it is still joining")
    } else if n.standby_on_fail {
        Some("it is in standby because an operation with on-fail=standby failed")
    } else if n.attr(AWAITS_RESET).is_some() {
        Some("it has rejoined, but is still being fenced")
    } else if n.standby {
        Some("it is in standby")
    } else if n.maintenance {
        Some("it is in maintenance")
    } else {
        None
    }
}

/// The actions that are about the node and no resource.
fn own_actions(plan: &Plan, node: NodeIx) -> Vec<ActionIx> {
    let mut list = plan.other_actions.clone();
    list.retain(|&a| {
        let action = &plan[a];
        action.node == Some(node) && !matches!(action.key, Key::LoadStopped(_))
    });
    list
}

/// Why the node has to be fenced, if it has.
fn fencing(plan: &Plan, node: NodeIx) -> Option<FencingReport> {
    let n = &plan[node];
    let fact = if n.unclean {
        NodeFact::Unclean
    } else if n.remote_requires_reset && plan.is_guest(node) {
        NodeFact::Reset
    } else {
        return None;
    };
    let because = match fact {
        NodeFact::Unclean => chain::behind(plan, node, fact),
        _ => chain(plan, Some(Reason::Node(node, fact)), false),
    };
    let own = own_actions(plan, node).into_iter();
    let down = |key: &Key| matches!(key, Key::Fence(_, how) if &**how != "on");
    let fencings: Vec<ActionIx> = own
        .filter(|&a| plan[a].task == Task::Fence && down(&plan[a].key))
        .filter(|&a| chain::concerns(plan, a))
        .collect();
    let action = fencings.iter().copied().find(|&a| plan.run.journal.is_in_graph(a));
    let waits_for = match (action, fencings.first()) {
        (Some(action), _) => earlier(plan, action),
        (None, Some(&held)) => {
            let clauses = chain(plan, plan.run.journal.of_held(held), true);
            clauses.into_iter().map(|clause| clause.text).collect()
        }
        (None, None) => impossible(plan, node),
    };
    Some(FencingReport { because, possible: action.is_some(), waits_for })
}

/// The fencings that come first.
fn earlier(plan: &Plan, action: ActionIx) -> Vec<String> {
    let firsts = plan[action].before.iter().map(|&l| plan[l].first);
    let firsts = firsts.filter(|&f| plan[f].task == Task::Fence);
    let firsts = firsts.filter(|&f| plan.run.journal.is_in_graph(f));
    firsts.map(|f| format!("{} comes first", chain::describe(plan, f))).collect()
}

/// What keeps a node from being fenced.
fn impossible(plan: &Plan, node: NodeIx) -> Vec<String> {
    let options = &plan.options;
    let mut list = Vec::new();
    if let container @ Some(_) = plan.guest_container(node) {
        let hosts = container.map_or(&[][..], |k| &plan[k].active_on);
        for &host in hosts.iter().filter(|&&h| !can_fence(plan, h)) {
            list.push(format!(
                "its host {} has to be fenced first and cannot be",
                place(plan, host)
            ));
        }
    }
    if !options.fencing {
        list.push("stonith-enabled is false: nothing is ever fenced".to_string());
    } else if !options.have_fence_device {
        list.push("there is no fence device: configure one".to_string());
    }
    let may = options.have_quorum || options.quorum_policy == QuorumPolicy::Ignore;
    if !may && !plan[node].online {
        list.push("there is no quorum, and no-quorum-policy is not 'ignore'".to_string());
    }
    if !plan.resources.iter().any(|r| r.managed) {
        list.push("no resource is managed, so nothing depends on it".to_string());
    }
    list
}
