//! Noting what has to be done because of what was read. Nothing is planned here: the plan
//! begins with these demands, in this order.

use std::fmt::Write;

use crate::scheduler::model::{
    Cluster, Demand, Devices, Node, NodeIx, Note, Operation, Reach, Reason, RscIx, Task, View,
};

use super::digests::fencing_digests;
use super::fencing::{Marks, can_fence, mark_for_fencing};

impl Marks for Cluster {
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
        fence(self, node, text, delay);
    }
}

/// A resource has to do something once on a node, for a reason.
pub fn require(step: &mut impl Marks, rsc: RscIx, task: Task, node: NodeIx, reason: Reason) {
    note(step, rsc, (task, 0), node, Some(reason));
}

/// A recurring operation was found running.
pub fn found_running(step: &mut impl Marks, rsc: RscIx, node: NodeIx, task: Task, interval: u32) {
    note(step, rsc, (task, interval), node, None);
}

fn note(
    step: &mut impl Marks,
    rsc: RscIx,
    (task, interval): (Task, u32),
    node: NodeIx,
    needed: Option<Reason>,
) {
    let managed = step.is_managed(rsc);
    let reach = reach(step, node, &task);
    let stop = task == Task::Stop;
    step.run().demand(Operation { rsc, node, task, interval, needed, managed, reach });
    if stop {
        fence_if_lost(step, rsc, node, reach);
    }
}

/// Whether a node can be told to do this (A-9, step 3).
pub fn reach(view: &impl View, node: NodeIx, task: &Task) -> Reach {
    // The coordinator can forget what a node recorded without asking the node.
    let direct = *task != Task::LrmDelete;
    let guest = view.cluster().is_guest(node);
    let state = view.node(node);
    if direct && !state.online && (!guest || state.remote_requires_reset) {
        Reach::Offline
    } else if direct && state.pending {
        Reach::Joining
    } else {
        Reach::There(!guest || can_fence(view, node))
    }
}

/// Something that has to stop on a node that is offline can only be stopped by fencing.
pub fn fence_if_lost(step: &mut impl Marks, rsc: RscIx, node: NodeIx, reach: Reach) {
    if reach == Reach::Offline && step.is_managed(rsc) && !step.node(node).unclean {
        let reason = Reason::Membership(node, "it cannot be reached to stop its resources");
        mark_for_fencing(step, node, reason, "stop is unrunnable", false);
    }
}

/// The fail count of a resource on a node has to be cleared; a remote node that is
/// reconnected at intervals is fenced first (I-179).
pub fn clear_failcount(cluster: &mut Cluster, rsc: RscIx, node: NodeIx, reason: Reason) {
    require(cluster, rsc, Task::ClearFailcount, node, reason);
    if let Some(remote) = fenced_first(cluster, rsc) {
        fence(cluster, remote, None, false);
        cluster.run.demands.push(Demand::FencingFirst(rsc, node));
    }
}

/// The remote node that has to be fenced before the failures of its connection are forgotten.
pub fn fenced_first(cluster: &Cluster, connection: RscIx) -> Option<NodeIx> {
    let r = &cluster[connection];
    r.remote_node.filter(|_| cluster.options.fencing && r.reconnect_interval > 0)
}

/// The stops that were asked for on a node need not be done after all (I-162).
pub fn no_stop(cluster: &mut Cluster, rsc: RscIx, node: NodeIx) {
    if cluster.run.requires(rsc, node, Task::Stop) {
        cluster.run.demands.push(Demand::NoStop(rsc, node));
    }
}

/// A node may have to be fenced.
pub fn fence(step: &mut impl View, node: NodeIx, text: Option<&str>, delay: bool) {
    let known = |demand: &Demand| matches!(demand, Demand::Fencing { node: n, .. } if *n == node);
    let unfencing = step.cluster().options.unfencing_in_use;
    let first = unfencing && !step.run().demands.iter().any(known);
    let devices = first.then(|| devices(step, node));
    let possible = can_fence(step, node);
    let text = text.map(Into::into);
    step.run().demands.push(Demand::Fencing { node, text, delay, possible, devices });
}

/// What the fence devices are like now, and whether they were so when the node was unfenced.
pub fn devices(step: &mut impl View, node: NodeIx) -> Devices {
    let cluster = step.cluster();
    let leaves = step.top().iter().flat_map(|&top| cluster.leaves(top));
    let mut devices: Vec<_> =
        leaves.filter(|&r| cluster[r].is_fence_device && cluster[r].provides_unfencing).collect();
    // The nodes know them in Pacemaker's order: the last one first.
    devices.reverse();
    let (mut all, mut secure, mut changed) = (String::new(), String::new(), false);
    for device in devices {
        step.recheck_params(device, None);
        step.recheck_params(device, Some(node));
        let cluster = step.cluster();
        let digests = fencing_digests(cluster, device, node);
        let (id, agent) = (&cluster[device].id, &cluster[device].agent.kind);
        // Writing to a String cannot fail.
        let _ = write!(all, "{id}:{agent}:{},", digests.all);
        let _ = write!(secure, "{id}:{agent}:{},", digests.secure);
        let sanitized = cluster.sanitized;
        if digests.only_private {
            step.run().notes.push(Note::PrivateDevice { device, node });
        }
        if digests.changed {
            let secure = sanitized.then_some(digests.secure);
            step.run().notes.push(Note::Device { device, node, secure });
        }
        changed |= digests.changed;
    }
    Devices { all: all.into(), secure: secure.into(), changed }
}
