//! Probes: finding out what runs where nothing is known.

use crate::scalar::is_true;
use crate::scheduler::input::fencing::mark_for_fencing;
use crate::scheduler::model::{
    ActionIx, Discovery, Fact, Key, Marks, NodeIx, OrderFlags, OrderRule, OrderSide, QuorumPolicy,
    Reason, Remark, Role, RscIx, Task, Variant, View,
};

use super::Plan;
use super::history::has_failed;
use super::orderings::{order_by, order_tasks};
use super::remote::{Connection, connection_state};
use super::request::{clear_failcount, node_action, on_node, op};
use super::unfencing;

/// All probes.
pub(super) fn create(plan: &mut Plan) {
    if !plan.options.startup_probes {
        return;
    }
    let candidates = Candidates::new(plan);
    for node in plan.node_order.clone() {
        let state = &plan[node];
        if !state.online {
            let connection = state.connection.filter(|_| plan.is_plain_remote(node));
            if let Some(connection) = connection
                && connection_state(plan, node) == Connection::Failed
                && state.remote_accounted_for != Some(true)
            {
                let reason = Reason::Resource(connection, Fact::Failed);
                let text = "the connection is unrecoverable";
                mark_for_fencing(plan, node, reason, text, false);
            } else {
                fence_unprobed(plan, &candidates, node);
            }
            continue;
        }
        if state.unclean || !state.discovery_enabled {
            continue;
        }
        let complete = state.attr("probe_complete").filter(|_| !plan.release.forgets_old_options());
        if complete.is_some_and(|v| !is_true(Some(v))) {
            let name = format!("probe_again-{}", state.name);
            let task = Task::other("probe_again");
            let again = node_action(plan, Key::Named(name.into()), task, Some(node), false);
            plan[again].add_meta("op_no_wait", "true");
            plan.run.journal.needed(again, Reason::Attribute(node, "probe_complete"));
            continue;
        }
        for position in candidates.on(plan, node) {
            probe(plan, plan.top[position], node);
        }
    }
}

/// Has a remote or guest node fenced that will not be connected, and may run a resource that was not probed there. If
/// the node is unmanaged, that resource waits for a probe that cannot run. Pacemaker takes it for stopped as soon as
/// the failed connection has been stopped or cleaned up. If a guest's container is not known to run, the resource waits
/// for the probes of that container.
fn fence_unprobed(plan: &mut Plan, candidates: &Candidates, node: NodeIx) {
    let (state, options, container) = (&plan[node], &plan.options, plan.guest_container(node));
    let may_start = options.have_quorum || options.quorum_policy == QuorumPolicy::Ignore;
    let may_run = state.remote_accounted_for == Some(false) && state.connection.is_some();
    let seems_stopped = container.is_some_and(|k| plan[k].role == Role::Stopped);
    let has_remedy = seems_stopped || (may_start && options.fencing);
    if !(may_run && has_remedy && state.discovery_enabled) {
        return;
    }
    let is_managed = state.connection.into_iter().chain(container).all(|rsc| plan[rsc].managed);
    for position in candidates.on(plan, node) {
        let top = plan.top[position];
        if !is_unprobed(plan, top, node) {
            continue;
        }
        if is_managed && !seems_stopped {
            let text = "it is not connected, and may run resources that were not probed there";
            return mark_for_fencing(plan, node, Reason::Unknown(top, node), text, false);
        }
        probe(plan, top, node);
    }
}

/// A resource that may be running on a remote or guest node is neither started nor promoted without its probe there.
/// In Pacemaker a probe holds nothing back if it cannot run for lack of a connection.
fn require_probe(plan: &mut Plan, rsc: RscIx, top: RscIx, probe: ActionIx) {
    let is_anonymous = plan[top].clone_data().is_some() && !plan[top].unique;
    let instances = if is_anonymous { plan.leaves(top) } else { vec![rsc] };
    let needs_start = !is_anonymous && plan[rsc].active_on.is_empty();
    let promotions = instances.into_iter().filter(|&leaf| plan[leaf].role != Role::Promoted);
    let sides: Vec<OrderSide> = promotions
        .map(|leaf| OrderSide::task(leaf, Task::Promote))
        .chain(needs_start.then(|| OrderSide::task(rsc, Task::Start)))
        .collect();
    for then in sides {
        let flags = OrderFlags::ORDER | OrderFlags::FIRST_RUNNABLE;
        order_by(plan, OrderRule::Probe, OrderSide::Action(probe), then, flags);
    }
}

/// Whether some part of a resource would be probed on a node.
fn is_unprobed(plan: &Plan, rsc: RscIx, node: NodeIx) -> bool {
    let r = &plan[rsc];
    let any = |parts: &[RscIx]| parts.iter().any(|&part| is_unprobed(plan, part, node));
    match &r.variant {
        _ if excluded(plan, rsc, node) => false,
        Variant::Primitive => is_wanted(plan, rsc, plan.top_of(rsc), node),
        Variant::Clone(_) if !r.unique => !is_known(plan, rsc, node) && any(&r.children),
        Variant::Clone(_) | Variant::Group(_) => any(&r.children),
        Variant::Bundle(_) => r.bundle_data().iter().flat_map(|b| &b.replicas).any(|replica| {
            let child = replica.child.filter(|_| replica.node == Some(node));
            any(child.as_slice()) || any(replica.ip.as_slice()) || any(&[replica.container])
        }),
    }
}

/// The top-level resources that may need a probe on each node, as positions in `Plan::top`. Without it,
/// exclusive discovery would still cost nodes × resources.
struct Candidates {
    everywhere: Vec<usize>,
    /// Fence devices and connections.
    on_members: Vec<usize>,
    /// By node: primitives and groups with exclusive discovery there.
    exclusive: Vec<Vec<usize>>,
}

impl Candidates {
    fn new(plan: &Plan) -> Candidates {
        let (mut everywhere, mut on_members) = (Vec::new(), Vec::new());
        let mut exclusive = vec![Vec::new(); plan.nodes.len()];
        for (position, &top) in plan.top.iter().enumerate() {
            let r = &plan[top];
            if r.variant.is_many() {
                everywhere.push(position);
            } else if r.exclusive_discovery {
                for leaf in plan.leaves(top) {
                    let table = &plan[leaf].allowed;
                    for (node, _) in table.matching(|e| e.discovery == Discovery::Exclusive) {
                        exclusive[node.ix()].push(position);
                    }
                }
            } else if r.is_fence_device || r.is_remote_connection {
                on_members.push(position);
            } else {
                everywhere.push(position);
            }
        }
        Candidates { everywhere, on_members, exclusive }
    }

    /// In ascending order, which determines the IDs of the probes.
    fn on(&self, plan: &Plan, node: NodeIx) -> Vec<usize> {
        let on_members = if plan[node].is_remote() { &[][..] } else { &self.on_members };
        let mut all = [&self.everywhere[..], on_members, &self.exclusive[node.ix()]].concat();
        all.sort();
        all.dedup();
        all
    }
}

/// Probes a resource of any kind on a node. True if a probe was made.
fn probe(plan: &mut Plan, rsc: RscIx, node: NodeIx) -> bool {
    match &plan[rsc].variant {
        Variant::Primitive => probe_primitive(plan, rsc, node),
        Variant::Group(_) => !excluded(plan, rsc, node) && probe_parts(plan, rsc, node),
        Variant::Clone(_) => probe_clone(plan, rsc, node),
        Variant::Bundle(_) => {
            probe_bundle(plan, rsc, node);
            false
        }
    }
}

fn probe_parts(plan: &mut Plan, rsc: RscIx, node: NodeIx) -> bool {
    let mut any = false;
    for at in 0..plan[rsc].children.len() {
        any |= probe(plan, plan[rsc].children[at], node);
    }
    any
}

/// Fence devices and connections never run on remote and guest nodes, nor do other guests (rows 2
/// to 4 of A-72).
fn excluded(plan: &Plan, rsc: RscIx, node: NodeIx) -> bool {
    let r = &plan[rsc];
    plan[node].is_remote()
        && (r.is_fence_device
            || r.is_remote_connection
            || (plan.is_guest(node) && contains_guest(plan, rsc)))
}

/// True if the resource is a guest node's container.
pub(super) fn contains_guest(plan: &Plan, rsc: RscIx) -> bool {
    plan.has_remote_nodes() && plan[rsc].fillers.iter().any(|&f| plan[f].is_remote_connection)
}

/// One instance of an anonymous clone stands for all.
fn probe_clone(plan: &mut Plan, rsc: RscIx, node: NodeIx) -> bool {
    let newer = plan.release.unprobed_clones_keep_order();
    let outside =
        plan[rsc].allowed.get(node).map_or(newer, |e| e.discovery != Discovery::Exclusive);
    let skipped = plan[rsc].exclusive_discovery && outside;
    if !(skipped && newer) {
        super::clone::sort_instances(plan, rsc);
    }
    if skipped {
        plan.not_probed.insert((rsc, node));
        return false;
    }
    // A clone is known where one of its instances is. That saves a search of them for every node.
    let r = &plan[rsc];
    let has_primitives = r.children.first().is_some_and(|&first| plan[first].is_primitive());
    if !r.unique && has_primitives && r.known_on.contains(&node) {
        return false;
    }
    if r.unique {
        return probe_parts(plan, rsc, node);
    }
    let children = &r.children;
    let known = children.iter().find(|&&c| is_known(plan, c, node));
    let here = || children.iter().find(|&&c| assigned_node(plan, c) == Some(node));
    match known.or_else(here).or_else(|| children.first()).copied() {
        Some(instance) => probe(plan, instance, node),
        None => false,
    }
}

/// Known on the node, itself or any descendant.
fn is_known(plan: &Plan, rsc: RscIx, node: NodeIx) -> bool {
    let r = &plan[rsc];
    r.known_on.contains(&node) || r.children.iter().any(|&c| is_known(plan, c, node))
}

/// The one node a primitive or a group instance is assigned to.
pub(super) fn assigned_node(plan: &Plan, rsc: RscIx) -> Option<NodeIx> {
    let r = &plan[rsc];
    if r.is_primitive() {
        return r.assigned;
    }
    let mut nodes = r.children.iter().filter_map(|&c| assigned_node(plan, c));
    let first = nodes.next()?;
    nodes.all(|n| n == first).then_some(first)
}

/// Per replica, with the orders that keep containers and connections apart.
fn probe_bundle(plan: &mut Plan, rsc: RscIx, node: NodeIx) {
    let Some(bundle) = plan[rsc].bundle_data() else { return };
    let (replicas, per_host) = (bundle.replicas.clone(), bundle.per_host);
    for replica in &replicas {
        if let Some(ip) = replica.ip {
            probe(plan, ip, node);
        }
        if let Some(child) = replica.child.filter(|_| replica.node == Some(node)) {
            probe(plan, child, node);
        }
        if probe(plan, replica.container, node) && per_host == 1 {
            let first = (replica.container, Task::Monitor);
            for other in replicas.iter().filter(|o| o.number != replica.number) {
                let flags = OrderFlags::ORDER | OrderFlags::SAME_NODE;
                order_tasks(
                    plan,
                    OrderRule::Probe,
                    first.clone(),
                    (other.container, Task::Start),
                    flags,
                );
            }
        }
        let Some(connection) = replica.connection else { continue };
        if probe(plan, connection, node) {
            let key = Key::once(Task::Monitor);
            if let Some(probe) = on_node(plan, connection, &key, node) {
                let first = OrderSide::task(replica.container, Task::Start);
                let then = OrderSide::Action(probe);
                order_by(plan, OrderRule::Probe, first, then, OrderFlags::PROBE_RUN);
            }
        }
    }
}

/// Probes a primitive on a node unless its state there is known or it can never run there, and has
/// its start wait for the result.
fn probe_primitive(plan: &mut Plan, rsc: RscIx, node: NodeIx) -> bool {
    let top = plan.top_of(rsc);
    if excluded(plan, rsc, node) || !is_wanted(plan, rsc, top, node) {
        return false;
    }
    if plan.is_guest(node) && guest_is_down(plan, top, node) {
        return false;
    }
    let probe = op(plan, rsc, Task::Monitor, 0, Some(node), false);
    plan[probe].marks.clear(Marks::OPTIONAL);
    plan.run.journal.needed(probe, Reason::Unknown(rsc, node));
    unfencing::order_after(plan, rsc, node, probe, OrderFlags::ORDER);
    expect(plan, rsc, node, probe);
    if plan[node].remote_accounted_for == Some(false) {
        if !plan[node].online {
            plan[probe].marks.clear(Marks::RUNNABLE);
        }
        require_probe(plan, rsc, top, probe);
    }
    let device = plan[rsc].is_fence_device && plan.options.unfencing_in_use;
    let cloned = plan[top].clone_data().is_some();
    let new = plan.release.probes_hold_instances();
    let subject = if (device && !new) || !cloned { rsc } else { top };
    let mut flags = OrderFlags::ORDER;
    let inactive = plan[if new { subject } else { rsc }].active_on.is_empty();
    if !plan[probe].marks.runnable() && inactive {
        flags |= OrderFlags::FIRST_RUNNABLE;
    }
    let start = OrderSide::task(subject, Task::Start);
    order_by(plan, OrderRule::Probe, OrderSide::Action(probe), start, flags);
    let reload = OrderSide::task(subject, Task::Reload);
    order_by(plan, OrderRule::Probe, OrderSide::Action(probe), reload, OrderFlags::ORDER);
    true
}

/// False if there is nothing to find out: the state there is known, the resource is not configured
/// any more, is inside a container, or may not be looked for there (rows 5 to 9 of A-72).
fn is_wanted(plan: &Plan, rsc: RscIx, top: RscIx, node: NodeIx) -> bool {
    let r = &plan[rsc];
    let contained = r.container.is_some() && !r.is_remote_connection;
    if contained || r.orphan || r.known_on.contains(&node) {
        return false;
    }
    let discovery = r.allowed.get(node).map(|e| e.discovery);
    if r.exclusive_discovery || plan[top].exclusive_discovery {
        return discovery == Some(Discovery::Exclusive);
    }
    discovery.unwrap_or_else(|| plan.initial_discovery(node)) != Discovery::Never
}

/// True if nothing can run on a guest node because its container is down or goes down. What would
/// be probed there then starts after the container was probed or has stopped (rows 10 and 11 of
///
fn guest_is_down(plan: &mut Plan, top: RscIx, node: NodeIx) -> bool {
    let Some(container) = plan.guest_container(node) else { return false };
    let may_run = plan[node].remote_accounted_for == Some(false);
    let activate_after = |plan: &mut Plan, task: Task| {
        let first = (container, task);
        order_tasks(plan, OrderRule::Probe, first.clone(), (top, Task::Start), OrderFlags::ORDER);
        if may_run {
            order_tasks(plan, OrderRule::Probe, first, (top, Task::Promote), OrderFlags::ORDER);
        }
    };
    let k = &plan[container];
    if k.role == Role::Stopped {
        if may_run || k.assigned.is_some_and(|n| !k.known_on.contains(&n)) {
            activate_after(plan, Task::Monitor);
        }
        return true;
    }
    let moves = k.assigned.is_some_and(|n| !k.active_on.contains(&n));
    // A live migration stops nothing inside the guest.
    let moves = moves && !(may_run && k.allow_migrate);
    let guest = &plan[node];
    let stops = guest.remote_requires_reset || guest.unclean || k.failed;
    if stops || k.next_role == Role::Stopped || moves {
        activate_after(plan, Task::Stop);
        return true;
    }
    false
}

/// The result a probe should have if nothing changed meanwhile.
fn expect(plan: &mut Plan, rsc: RscIx, node: NodeIx, probe: ActionIx) {
    let r = &plan[rsc];
    if !r.active_on.contains(&node) {
        plan[probe].set_meta("op_target_rc", "7");
    } else if r.role == Role::Promoted {
        plan[probe].set_meta("op_target_rc", "8");
    }
}

/// Orphans leave no fail counts behind.
pub(super) fn clear_orphans(plan: &mut Plan) {
    if !plan.options.stop_orphans {
        return;
    }
    for rsc in plan.top.clone() {
        if !plan[rsc].orphan {
            continue;
        }
        for node in plan.node_order.clone() {
            if plan[node].online && has_failed(plan, rsc, node) {
                let reason = orphan_reason(plan, rsc);
                let clear = clear_failcount(plan, rsc, node, reason);
                let stop = OrderSide::task(rsc, Task::Stop);
                order_by(
                    plan,
                    OrderRule::FailCount,
                    OrderSide::Action(clear),
                    stop,
                    OrderFlags::ORDER,
                );
            }
        }
    }
}

/// What tells of an orphan.
fn orphan_reason(plan: &Plan, rsc: RscIx) -> Reason {
    let history = plan[rsc].histories.first().copied();
    history.map_or(Reason::Resource(rsc, Fact::Change), |h| Reason::History(h, Remark::Orphan))
}
