//! Fencing actions, and what they mean for the resources of the node that is fenced (A-100 to
//! Which nodes have to be fenced is found out in `input::fencing`.

use std::sync::Arc;

use crate::model::status::history::base;
use crate::scheduler::input::demands::devices;
use crate::scheduler::input::fencing::{self as nodes, can_fence};
use crate::scheduler::model::{
    ActionIx, Devices, HistoryIx, Key, Marks, NEVER_SEEN, Needs, Node, NodeFact, NodeIx, NodeKind,
    OrderFlags, OrderRule, Reason, RscIx, Severity, Subject, Task, View,
};

use super::orderings::link_by;
use super::request::{adopt_on_node, first_of_task, node_action, requires_fencing};
use super::{Plan, notify, shutdown};

/// What planning finds out about nodes that need fencing becomes actions at once.
impl nodes::Marks for Plan {
    fn node_mut(&mut self, node: NodeIx) -> &mut Node {
        &mut self[node]
    }

    fn is_managed(&self, rsc: RscIx) -> bool {
        self[rsc].managed
    }

    fn has_failed(&self, rsc: RscIx) -> bool {
        self[rsc].failed
    }

    fn fail(&mut self, rsc: RscIx) {
        self[rsc].failed = true;
        self[rsc].must_stop = true;
    }

    fn ask_for_fencing(&mut self, node: NodeIx, text: Option<&str>, delay: bool) {
        fence_op(self, node, None, true, text, delay);
    }
}

/// The fencing action of a node, made optional; `operation` defaults to `stonith-action`.
pub(super) fn fence_action(plan: &mut Plan, node: NodeIx, operation: Option<&str>) -> ActionIx {
    let operation: Arc<str> =
        operation.map_or_else(|| plan.options.fence_action.clone(), Arc::from);
    let known = plan.actions.len();
    let key = Key::Fence(node, operation.clone());
    let ix = node_action(plan, key, Task::Fence, Some(node), true);
    if ix.ix() == known {
        let (name, id) = (plan[node].name.clone(), plan[node].id.clone());
        let action = &mut plan[ix];
        action.set_meta("on_node", name);
        action.set_meta("on_node_uuid", id);
        action.add_meta("stonith_action", &operation);
    }
    ix
}

/// Asks for the fencing of a node. Where nodes are unfenced, changed devices make it necessary.
pub(super) fn fence_op(
    plan: &mut Plan,
    node: NodeIx,
    operation: Option<&str>,
    optional: bool,
    text: Option<&str>,
    delay: bool,
) -> ActionIx {
    let known = plan.actions.len();
    let ix = fence_action(plan, node, operation);
    let mut optional = optional;
    if ix.ix() == known && plan.options.unfencing_in_use {
        let devices = devices(plan, node);
        add_devices(plan, ix, &devices);
        if devices.changed {
            optional = false;
            plan.run.journal.needed(ix, Reason::Devices(node));
        }
    }
    note_request(plan, ix, node, text, delay);
    if !optional && can_fence(plan, node) {
        plan[ix].marks.clear(Marks::OPTIONAL);
    }
    ix
}

/// What the fence devices of the node are like, for the node to remember.
pub(super) fn add_devices(plan: &mut Plan, fence: ActionIx, devices: &Devices) {
    plan[fence].add_meta("digests-all", &devices.all);
    plan[fence].add_meta("digests-secure", &devices.secure);
}

/// Keeps the first reason for a fencing, and how long it may be delayed.
pub(super) fn note_request(
    plan: &mut Plan,
    fence: ActionIx,
    node: NodeIx,
    text: Option<&str>,
    delay: bool,
) {
    let delayed = delay || plan[fence].meta("priority-fencing-delay").is_some();
    if plan.options.priority_fencing_delay > 0 && delayed {
        let seconds = priority_delay(plan, node).to_string();
        plan[fence].set_meta("priority-fencing-delay", seconds);
    }
    if let Some(text) = text {
        plan[fence].set_reason(text, false);
    }
}

/// Why a node is fenced, for users. The reason of the action itself is in the words of Pacemaker.
pub(super) fn reason(plan: &Plan, node: NodeIx) -> String {
    let name = |rsc: RscIx| {
        let implied_by = plan.bundle_of(rsc).filter(|_| plan[rsc].instance.is_none());
        base(&plan[implied_by.unwrap_or(rsc)].xml_id)
    };
    let owner = |history: HistoryIx| plan[history].rsc.map_or(base(&plan[history].id), name);
    match plan[node].fencing_reason {
        _ if plan.is_guest(node) => "its container has to be restarted".into(),
        Some(Reason::Membership(_, text)) => text.into(),
        Some(Reason::Setting(option, text)) => format!("{text} ({option})"),
        Some(Reason::Resource(rsc, _)) if plan[node].connection == Some(rsc) => {
            "its connection has failed and cannot be recovered".into()
        }
        Some(Reason::Resource(rsc, _)) => format!("{} failed there", name(rsc)),
        Some(Reason::Operation(history, ..)) => format!("{} failed there", owner(history)),
        Some(Reason::History(history, _)) => {
            format!("it cannot be reached, and {} may still run there", owner(history))
        }
        Some(Reason::Unknown(..)) => {
            "it is not connected, and may run resources that were not probed there".into()
        }
        Some(Reason::Ticket(ticket)) => {
            format!("ticket '{}' was lost (loss-policy=fence)", plan[ticket].id)
        }
        None if plan[node].unseen => NEVER_SEEN.into(),
        _ => "the state of its resources is unknown".into(),
    }
}

/// Seconds by which fencing a node of high priority is delayed for the others' good.
fn priority_delay(view: &impl View, node: NodeIx) -> i64 {
    let nodes = || (0..view.cluster().nodes.len()).map(|ix| view.node(NodeIx::next(ix)));
    let members = || nodes().filter(|n| n.kind == NodeKind::Member);
    let total = members().count();
    let online = members().filter(|n| n.online).count();
    let priorities = || members().map(|n| n.priority);
    let (low, high) = (priorities().min().unwrap_or(0), priorities().max().unwrap_or(0));
    let target = view.node(node);
    if target.kind != NodeKind::Member
        || target.online
        || online > total / 2
        || low == high
        || target.priority < high
    {
        return 0;
    }
    view.cluster().options.priority_fencing_delay
}

/// Makes the fencing and shutdown actions, and their order.
pub(super) fn plan(plan: &mut Plan) {
    let any_managed = plan.resources.iter().any(|r| r.managed);
    let mut dc_down = None;
    let mut fencings: Vec<ActionIx> = Vec::new();
    let mut shutdowns: Vec<ActionIx> = Vec::new();
    let mut out_of_reach = false;
    for node in plan.node_order.clone() {
        if plan.is_guest(node) {
            let reset = plan[node].remote_requires_reset;
            if reset && any_managed && can_fence(plan, node) {
                fence_guest(plan, node);
            }
            continue;
        }
        if plan[node].unclean && any_managed && can_fence(plan, node) {
            let ix = fence_op(plan, node, None, false, Some("node is unclean"), false);
            plan.run.journal.needed(ix, Reason::Node(node, NodeFact::Unclean));
            let text = format!("Node {} has to be fenced", plan[node].name);
            let subject = Subject::object(&plan[node].name);
            plan.run.say(Severity::Warning, subject, text);
            order_resources(plan, node, ix);
            if plan[node].is_dc {
                dc_down = Some(ix);
            } else {
                fencings.push(ix);
            }
            continue;
        }
        if plan[node].online && plan[node].shutdown && !plan[node].is_remote() {
            let ix = shutdown::plan(plan, node);
            if plan[node].is_dc {
                dc_down = Some(ix);
            } else {
                shutdowns.push(ix);
            }
        }
        if plan[node].unclean {
            out_of_reach = true;
            let text = format!("Node {} is unclean, and cannot be fenced", plan[node].name);
            let subject = Subject::object(&plan[node].name);
            plan.run.say(Severity::Warning, subject, text);
        }
    }
    if out_of_reach && !plan.options.fencing {
        let text = "Without fencing, what runs on unclean nodes may run elsewhere as well";
        plan.run.say(Severity::Warning, Subject::Cluster, text);
    }
    if let Some(dc) = dc_down {
        order_dc_last(plan, dc, &fencings, &shutdowns);
    }
    if !plan.options.concurrent_fencing {
        for pair in fencings.windows(2) {
            link_by(plan, OrderRule::Fencing, pair[0], pair[1], OrderFlags::ORDER);
        }
    }
}

/// The coordinator goes last.
fn order_dc_last(plan: &mut Plan, dc: ActionIx, fencings: &[ActionIx], shutdowns: &[ActionIx]) {
    if plan[dc].task == Task::Shutdown {
        for &other in shutdowns {
            link_by(plan, OrderRule::Fencing, other, dc, OrderFlags::ORDER);
        }
    }
    let concurrent = plan.options.concurrent_fencing;
    let earlier = if concurrent { fencings } else { &fencings[fencings.len().saturating_sub(1)..] };
    for &other in earlier {
        link_by(plan, OrderRule::Fencing, other, dc, OrderFlags::ORDER);
    }
}

/// A guest node is fenced by restarting its container.
fn fence_guest(plan: &mut Plan, node: NodeIx) {
    let container = plan.guest_container(node);
    let stop = container.and_then(|k| first_of_task(plan, k, &Task::Stop, None));
    let start = container.and_then(|k| first_of_task(plan, k, &Task::Start, None));
    let operation = if start.is_some() { "reboot" } else { "off" };
    let fence = fence_op(plan, node, Some(operation), false, Some("guest is unclean"), false);
    plan[fence].marks.clear(Marks::OPTIONAL);
    plan.run.journal.needed(fence, Reason::Node(node, NodeFact::Reset));
    plan[fence].marks.set(Marks::PSEUDO | Marks::RUNNABLE);
    let after = OrderFlags::FIRST_RUNNABLE | OrderFlags::THEN_REQ;
    match stop {
        Some(stop) if plan[stop].marks.pseudo() => {
            // The host's fencing implies the container's stop.
            if let Some(host) = plan[stop].node {
                let parent = fence_op(plan, host, None, false, None, false);
                let guest = plan.is_guest(host);
                let fact = if guest { NodeFact::Reset } else { NodeFact::Unclean };
                plan.run.journal.needed(parent, Reason::Node(host, fact));
                link_by(plan, OrderRule::Fencing, parent, fence, after);
            }
        }
        Some(stop) => {
            link_by(plan, OrderRule::Fencing, stop, fence, after);
        }
        None => {
            let connection = plan[node].connection;
            let stop = connection.and_then(|c| first_of_task(plan, c, &Task::Stop, None));
            if let Some(stop) = stop {
                link_by(plan, OrderRule::Fencing, stop, fence, OrderFlags::ORDER);
            }
        }
    }
    order_resources(plan, node, fence);
}

/// What fencing `node` means for every managed primitive.
fn order_resources(plan: &mut Plan, node: NodeIx, fence: ActionIx) {
    for top in plan.top.clone() {
        for leaf in plan.leaves(top) {
            if plan[leaf].managed {
                order_starts(plan, leaf, node, fence);
                order_stops(plan, leaf, node, fence);
            }
        }
    }
}

/// Starts and promotes wait for fencing as far as they need it.
fn order_starts(plan: &mut Plan, rsc: RscIx, target: NodeIx, fence: ActionIx) {
    for i in (0..plan[rsc].actions.len()).rev() {
        let ix = plan[rsc].actions[i];
        match plan[ix].needs {
            Needs::Nothing => {}
            Needs::Fencing => {
                link_by(plan, OrderRule::Fencing, fence, ix, OrderFlags::ORDER);
            }
            Needs::Quorum => {
                let r = &plan[rsc];
                let allowed = r.allowed.get(target).is_some();
                let start = plan[ix].task == Task::Start;
                if start && allowed && !is_known_on(plan, rsc, target) {
                    link_by(
                        plan,
                        OrderRule::Fencing,
                        fence,
                        ix,
                        OrderFlags::ORDER | OrderFlags::FIRST_RUNNABLE,
                    );
                }
            }
        }
    }
}

/// Known on the node, itself or (anonymous instances) its parent.
fn is_known_on(plan: &Plan, rsc: RscIx, node: NodeIx) -> bool {
    let r = &plan[rsc];
    if r.known_on.contains(&node) {
        return true;
    }
    match r.parent {
        Some(parent) if plan[parent].clone_data().is_some() && !r.unique => {
            plan[parent].known_on.contains(&node)
        }
        _ => false,
    }
}

/// Fencing does the stops and demotes on its target.
fn order_stops(plan: &mut Plan, rsc: RscIx, target: NodeIx, fence: ActionIx) {
    let bundled = plan.bundle_of(rsc).is_some();
    let implied = requires_fencing(plan, rsc) || plan.is_guest(target);
    let stops = adopt_on_node(plan, rsc, &Key::once(Task::Stop), target);
    let top_stop =
        stops.first().and_then(|_| first_of_task(plan, plan.top_of(rsc), &Task::Stop, None));
    for stop in stops {
        plan[stop].marks.set(Marks::PSEUDO | Marks::RUNNABLE);
        if implied {
            plan[stop].marks.set(Marks::IMPLIED_BY_FENCING);
            if !bundled {
                link_by(plan, OrderRule::Fencing, fence, stop, OrderFlags::INTERNAL);
            }
            if let Some(top_stop) = top_stop {
                link_by(plan, OrderRule::Fencing, fence, top_stop, OrderFlags::INTERNAL);
            }
        }
        if plan[rsc].notify {
            notify::after_fencing(plan, rsc, stop, fence);
        }
    }
    for demote in adopt_on_node(plan, rsc, &Key::once(Task::Demote), target) {
        let unusable = plan[demote].node.is_some_and(|n| !plan[n].online || plan[n].unclean);
        if unusable || plan[rsc].failed {
            plan[demote].marks.set(Marks::PSEUDO | Marks::RUNNABLE);
            if !bundled && implied {
                link_by(
                    plan,
                    OrderRule::Fencing,
                    fence,
                    demote,
                    OrderFlags::INTERNAL | OrderFlags::ORDER,
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Score;
    use crate::scheduler::model::Cluster;

    #[test]
    fn a_ping_node_does_not_count_for_the_delay() {
        // Of two members the lost one has the higher priority; one more that is up is a majority.
        let delay = |third: NodeKind| {
            let mut cluster = Cluster::default();
            cluster.options.priority_fencing_delay = 60;
            let nodes = [("a", NodeKind::Member, 10), ("b", NodeKind::Member, 0), ("c", third, 0)];
            for (name, kind, priority) in nodes {
                let mut node = Node::new(name.into(), name.into(), kind, Score::ZERO);
                node.online = priority == 0;
                node.priority = priority;
                cluster.nodes.push(node);
            }
            priority_delay(&cluster, NodeIx::next(0))
        };
        assert_eq!(delay(NodeKind::Member), 0);
        assert_eq!(delay(NodeKind::Ping), 60);
    }
}
