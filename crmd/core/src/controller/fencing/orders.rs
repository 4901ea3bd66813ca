//! The orders to devices that are not recorded yet, and what their outcomes prove. Every member tracks them, so that a
//! new coordinator can complete what its predecessor began.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::devices::is_sbd;
use crm_core::model::status;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::{FenceOrder, FenceOutcome};

use super::{SCHEDULER, WATCHDOG, same_purpose};
use crate::controller::context::Context;
use crate::controller::roster::removed::find_node;

/// One order, and its outcome so far.
#[derive(Clone, Debug)]
pub(super) struct Order {
    /// The same on all members, so that records of one order can be recognized as duplicates.
    pub(super) id: String,
    pub(super) target: String,
    pub(super) action: String,
    pub(super) device: String,
    pub(super) executor: String,
    pub(super) client: String,
    /// The device leaves a message on an sbd disk.
    is_sbd: bool,
    /// No further device has to succeed.
    is_last: bool,
    has_succeeded: bool,
    has_failed: bool,
    /// The target has joined a view since, so the device's effect is over.
    pub(super) has_returned: bool,
    /// This member has sent the record.
    is_reported: bool,
    /// The target was a member when the order was delivered.
    was_member: bool,
    /// The target has acknowledged that its watchdog will reset it.
    is_acknowledged: bool,
    /// The nodes that have joined since, and do not know of the order.
    newcomers: BTreeSet<NodeId>,
    /// The target's boot ID when the order was delivered.
    boot: Option<String>,
}

impl Order {
    /// Whether the coordinator has joined since the order, so that it will neither record nor repeat it.
    fn is_unknown_to_coordinator(&self, cx: &Context) -> bool {
        cx.membership.coordinator().is_some_and(|node| self.newcomers.contains(&node))
    }
}

fn boot_of<'a>(cx: &'a Context, name: &str) -> Option<&'a str> {
    status::boot(cx.document(), cx.node_named(name)?)
}

/// By coordinator and job.
#[derive(Debug, Default)]
pub(super) struct Orders(BTreeMap<(NodeId, u64), Order>);

impl Orders {
    pub(super) fn add(&mut self, cx: &Context, from: NodeId, order: &FenceOrder) {
        // Powering the target on again does not change that it was off.
        if order.spare {
            return;
        }
        let ring = cx.ring();
        let tracked = Order {
            id: format!("{}.{}.{}", ring.seq, ring.representative, order.job),
            target: order.target.clone(),
            action: order.purpose.clone(),
            device: order.device.clone(),
            executor: cx.name_of(NodeId(order.executor)),
            client: order.client.clone(),
            is_sbd: order.agent.as_ref().is_some_and(|agent| is_sbd(&agent.kind)),
            is_last: order.last,
            has_succeeded: false,
            has_failed: false,
            has_returned: false,
            is_reported: false,
            was_member: cx.is_member_named(&order.target),
            is_acknowledged: false,
            newcomers: BTreeSet::new(),
            boot: boot_of(cx, &order.target).map(str::to_string),
        };
        self.0.insert((from, order.job), tracked);
    }

    pub(super) fn note_outcome(&mut self, cx: &Context, from: NodeId, outcome: &FenceOutcome) {
        let sender = cx.name_of(from);
        for (_, order) in self.0.iter_mut().filter(|((_, job), _)| *job == outcome.job) {
            order.is_acknowledged |= order.device == WATCHDOG && order.target == sender;
            if order.device == outcome.device && order.executor == sender {
                order.has_succeeded |= outcome.success;
                order.has_failed |= !outcome.success;
            }
        }
    }

    /// The jobs whose device this member should no longer run in a new view: the lost target is back, or it is outside
    /// and may now be the one with quorum.
    pub(super) fn cancelable(&self, cx: &Context, view: &View) -> Vec<u64> {
        let is_cancelable = |order: &Order| {
            let target = cx.node_named(&order.target);
            let is_in = |nodes: &BTreeSet<NodeId>| target.is_some_and(|node| nodes.contains(&node));
            let is_back = order.client == SCHEDULER && !order.was_member && is_in(&view.joined);
            let is_forbidden = !view.quorate && !cx.ignores_quorum() && !is_in(&view.members);
            (is_back || is_forbidden)
                && order.action != "on"
                && order.device != WATCHDOG
                && order.executor == cx.local_name()
        };
        self.0.iter().filter(|(_, order)| is_cancelable(order)).map(|((_, job), _)| *job).collect()
    }

    /// The jobs whose device this member is still to run against a target.
    pub(super) fn unfinished_here(&self, cx: &Context, target: &str) -> impl Iterator<Item = u64> {
        let is_unfinished = move |order: &Order| {
            order.target == target
                && order.action != "on"
                && order.device != WATCHDOG
                && order.executor == cx.local_name()
                && !(order.has_succeeded || order.has_failed)
        };
        self.0.iter().filter(move |(_, order)| is_unfinished(order)).map(|((_, job), _)| *job)
    }

    pub(super) fn note_joined(&mut self, cx: &Context, joined: &BTreeSet<NodeId>) {
        let names: Vec<String> = joined.iter().map(|&node| cx.name_of(node)).collect();
        for order in self.0.values_mut() {
            order.has_returned |= names.contains(&order.target);
            // An executor that has rejoined will not report the outcome.
            order.has_failed |= !order.has_succeeded && names.contains(&order.executor);
            order.newcomers.extend(joined.iter().filter(|node| **node != cx.local()));
        }
    }

    /// Forgets the orders for remote nodes that the coordinator does not know. It will not record them, and no view
    /// would show that the target has been connected again.
    pub(super) fn drop_unknown_to_coordinator(&mut self, cx: &Context) {
        self.0.retain(|_, order| {
            !(order.is_unknown_to_coordinator(cx) && cx.is_remote_node(&order.target))
        });
    }

    /// Forgets the orders that a record answers.
    pub(super) fn close(&mut self, target: &str, action: &str) {
        self.0.retain(|_, order| !(order.target == target && same_purpose(&order.action, action)));
    }

    /// The latest order of one of this member's jobs.
    pub(super) fn own(&self, cx: &Context, job: u64) -> Option<&Order> {
        self.0.get(&(cx.local(), job))
    }

    pub(super) fn remove_own(&mut self, cx: &Context, job: u64) {
        self.0.remove(&(cx.local(), job));
    }

    /// Returns the successful orders that none of this member's jobs will record, each only once.
    pub(super) fn take_unrecorded(
        &mut self,
        cx: &Context,
        has_job: impl Fn(u64) -> bool,
    ) -> Vec<Order> {
        let mut unrecorded = Vec::new();
        for (&(coordinator, job), order) in &mut self.0 {
            let is_awaited = coordinator == cx.local() && has_job(job);
            // If the target has returned and departed again, the device's success says nothing about it.
            let is_valid = cx.is_member_named(&order.target) == order.has_returned;
            if !is_awaited && order.has_succeeded && order.is_last && is_valid && !order.is_reported
            {
                order.is_reported = true;
                unrecorded.push(order.clone());
            }
        }
        unrecorded
    }

    pub(super) fn targets(&self) -> impl Iterator<Item = &str> {
        self.0.values().map(|order| order.target.as_str())
    }

    /// Whether the target of some order has joined a view since.
    pub(super) fn has_returned(&self, target: &str) -> bool {
        self.0.values().any(|order| order.target == target && order.has_returned)
    }

    fn fencing(&self) -> impl Iterator<Item = &Order> {
        self.0.values().filter(|order| order.action != "on")
    }

    pub(super) fn is_being_fenced(&self, cx: &Context, node: &str) -> bool {
        let target = find_node(cx, node).map_or_else(|| node.to_string(), |(_, name)| name);
        let is_member = |name: &str| cx.members().iter().any(|member| cx.name_of(*member) == name);
        let will_be_recorded = |order: &Order| match order.has_succeeded {
            true => !order.is_unknown_to_coordinator(cx),
            false => !order.has_failed && is_member(&order.executor),
        };
        self.fencing()
            .any(|order| order.target == target && order.is_last && will_be_recorded(order))
    }

    pub(super) fn uses_device(&self, cx: &Context, device: &str) -> bool {
        self.0.values().any(|order| {
            let has_ended = order.has_succeeded || order.has_failed;
            order.device == device && !has_ended && cx.is_member_named(&order.executor)
        })
    }

    pub(super) fn targets_this_node(&self, cx: &Context) -> bool {
        self.fencing()
            .any(|order| !order.has_failed && cx.node_named(&order.target) == Some(cx.local()))
    }

    /// Whether a member is the same incarnation that a device was ordered to fence, and has not rejoined since.
    pub(super) fn is_same_incarnation(&self, target: &str) -> bool {
        self.fencing().any(|order| order.target == target && !order.has_returned)
    }

    /// Whether the target of a job returned after the order and has departed again. The device's success then says
    /// nothing about the incarnation that is lost now (R3).
    pub(super) fn is_lost_again(&self, cx: &Context, job: u64) -> bool {
        self.own(cx, job)
            .is_some_and(|order| order.has_returned && !cx.is_member_named(&order.target))
    }

    /// Whether the target of a job is a member again, so the loss for which it is being fenced is over.
    pub(super) fn has_rejoined(&self, cx: &Context, job: u64) -> bool {
        self.own(cx, job)
            .is_some_and(|order| order.has_returned && cx.is_member_named(&order.target))
    }

    /// Why a node may not have been reset although its message has been on the sbd disk for long enough.
    pub(super) fn doubt_sbd(
        &self,
        cx: &Context,
        job: u64,
        ignores_sbd: impl Fn(&str) -> bool,
    ) -> Option<&'static str> {
        let mut orders = self.0.iter().filter(|((_, id), _)| *id == job).map(|(_, order)| order);
        let order = orders.find(|order| order.is_sbd && order.action != "on")?;
        if ignores_sbd(&order.target) {
            return Some("the target does not watch its SBD slot");
        }
        // A node clears its slot when it first reads the disk.
        let has_rebooted =
            order.boot.as_deref().is_some_and(|boot| Some(boot) != boot_of(cx, &order.target));
        let is_back = order.has_returned && cx.is_member_named(&order.target);
        (is_back && !has_rebooted).then_some("it has joined, and is not known to have been reset")
    }

    /// Why a node may not have been reset although its watchdog was waited for; none if it has been.
    pub(super) fn doubt_watchdog(&self, cx: &Context, job: u64) -> Option<&'static str> {
        let (_, order) =
            self.0.iter().find(|((_, id), order)| *id == job && order.device == WATCHDOG)?;
        if cx.is_two_node() {
            return Some("only two nodes are left, and each keeps quorum alone");
        }
        if cx.holder_of_node(&order.target).is_some() {
            return Some("it is still connected, so its watchdog has not reset it");
        }
        match cx.is_member_named(&order.target) {
            // It may have regained quorum in time.
            true if order.has_returned => Some("it came back before its watchdog had reset it"),
            true => Some("its watchdog has not reset it"),
            // Its timeout counts from its loss, which came after the order.
            false if order.was_member && !order.is_acknowledged => {
                Some("it was lost before it got the order to reset itself")
            }
            false => None,
        }
    }
}
