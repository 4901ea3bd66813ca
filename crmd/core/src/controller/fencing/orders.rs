//! Orders to devices, as every member sees them: who has been asked to fence whom, and what that proves.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::FenceOrder;
use crm_messaging::proto::peer::envelope::Body;

use super::super::devices::WATCHDOG;
use super::super::effects::FenceTask;
use super::super::wire::ring_from_wire;
use super::super::{Controller, Effect};
use super::Witnessed;

impl Controller {
    /// An order to run a device: carried out by the member it names.
    pub(in crate::controller) fn on_fence_order(&mut self, from: NodeId, order: FenceOrder) {
        let stale = ring_from_wire(order.ring.as_ref()) != self.ring();
        if stale || self.coordinator != Some(from) {
            return;
        }
        let executor = self.name_of(NodeId(order.executor));
        // What switches the target on again does not change that it was off.
        if !order.spare {
            let ring = self.ring();
            let target = self.node_named(&order.target);
            let was_here = target.is_some_and(|target| self.is_member(target));
            self.witnessed.insert(
                (from, order.job),
                Witnessed {
                    target: order.target.clone(),
                    action: order.purpose.clone(),
                    device: order.device.clone(),
                    executor: executor.clone(),
                    client: order.client.clone(),
                    order: format!("{}.{}.{}", ring.seq, ring.representative, order.job),
                    last: order.last,
                    success: false,
                    failed: false,
                    back: false,
                    told: false,
                    was_here,
                    heeded: false,
                },
            );
        }
        let text = format!("{executor} asks {} to {} {}", order.device, order.action, order.target);
        self.event("fencing", &order.target, &order.device, text);
        if order.device == WATCHDOG && self.node_named(&order.target) == Some(self.settings.local) {
            self.end_by_watchdog(order.job);
        }
        if order.executor != self.settings.local.0 {
            return;
        }
        self.out.push(Effect::Fence(FenceTask {
            job: order.job,
            device: order.device,
            kind: order.agent.map(|a| a.kind).unwrap_or_default(),
            params: order.params,
            own: self.node_named(&order.target) == Some(self.settings.local),
            target: order.target,
            action: order.action,
            check: order.check,
            delay: Duration::from_millis(order.delay_ms),
            timeout: Duration::from_millis(order.timeout_ms),
        }));
    }

    /// Whoever joins has its fencing behind it.
    pub(in crate::controller) fn note_back(&mut self, joined: &BTreeSet<NodeId>) {
        let names: Vec<String> = joined.iter().map(|&node| self.name_of(node)).collect();
        for seen in self.witnessed.values_mut() {
            seen.back |= names.contains(&seen.target);
            // What it was doing it will not tell any more.
            seen.failed |= !seen.success && names.contains(&seen.executor);
        }
        // A daemon that has started afresh counts its questions from the beginning.
        self.fenced_for.retain(|(asker, _)| !joined.contains(asker));
    }

    /// Whether a device is fencing the node or has done so, and the record will come: nobody has to
    /// ask for it again.
    pub(in crate::controller) fn is_being_fenced(&self, node: &str) -> bool {
        let target = self.fencing_target(node).map(|(_, name)| name);
        let members = self.view.iter().flat_map(|v| &v.members);
        let members: BTreeSet<String> = members.map(|&n| self.name_of(n)).collect();
        self.witnessed.values().any(|w| {
            let known = w.success || (!w.failed && members.contains(&w.executor));
            Some(&w.target) == target.as_ref() && w.action != "on" && w.last && known
        })
    }

    /// Whether a device has been ordered to fence this node, and has not failed.
    pub(in crate::controller) fn is_target_of_fencing(&self) -> bool {
        let is_own = |name: &str| self.node_named(name) == Some(self.settings.local);
        self.witnessed.values().any(|w| w.action != "on" && !w.failed && is_own(&w.target))
    }

    /// Whether a fencing that is now confirmed has ended a node that is still in the view: not if
    /// the node has come back since, nor if nothing is known of the order.
    pub(in crate::controller) fn still_in_view(&self, target: &str) -> bool {
        self.witnessed.values().any(|w| w.target == target && w.action != "on" && !w.back)
    }

    /// Whether the target of a job of ours has come back after the order and is gone again: what
    /// the device did says nothing about the life that it has lost now (R3).
    pub(super) fn was_before_a_return(&self, job: u64) -> bool {
        let Some(seen) = self.witnessed.get(&(self.settings.local, job)) else { return false };
        let members = self.view.iter().flat_map(|view| &view.members);
        let target = self.node_named(&seen.target);
        seen.back && members.copied().all(|member| Some(member) != target)
    }

    /// Whether the target of a job of ours is back: the loss for which it is fenced is over.
    pub(super) fn has_come_back(&self, job: u64) -> bool {
        let Some(seen) = self.witnessed.get(&(self.settings.local, job)) else { return false };
        let target = self.node_named(&seen.target);
        seen.back && self.view.iter().flat_map(|view| &view.members).any(|m| Some(*m) == target)
    }

    /// Why a node whose watchdog was waited for need not have been reset; none: it has been.
    pub(in crate::controller) fn doubt_watchdog(&self, job: u64) -> Option<&'static str> {
        let is_it = |seen: &&Witnessed| seen.device == WATCHDOG;
        let orders = self.witnessed.iter().filter(|((_, id), _)| *id == job);
        let seen = orders.map(|(_, seen)| seen).find(is_it)?;
        if self.is_two_node() {
            return Some("only two nodes are left, and each keeps quorum alone");
        }
        let is_here = self.node_named(&seen.target).is_some_and(|target| self.is_member(target));
        match (is_here, seen.back) {
            // It may have had its quorum back in time.
            (true, true) => Some("it came back before its watchdog had reset it"),
            (true, false) => Some("its watchdog has not reset it"),
            // Its time counts from its loss.
            (false, _) if seen.was_here && !seen.heeded => {
                Some("it was lost before it got the order to reset itself")
            }
            (false, _) => None,
        }
    }

    /// A coordinator that was itself the target cannot record its own fencing, nor can one that
    /// was lost meanwhile or has begun anew: who coordinates now does it for them.
    pub(in crate::controller) fn testify(&mut self) {
        let Some(duty) = &self.duty else { return };
        let is_under_way = |id: u64| duty.jobs.jobs.iter().any(|job| job.id == id);
        let members = self.view.as_ref().map(|v| v.members.clone()).unwrap_or_default();
        let done: Vec<((NodeId, u64), Witnessed)> = self
            .witnessed
            .iter()
            .filter(|((coordinator, job), w)| {
                let here = self.node_named(&w.target).is_some_and(|t| members.contains(&t));
                let mine = *coordinator == self.settings.local && is_under_way(*job);
                // Back and gone again is another life, of which the device knows nothing.
                !mine && w.success && w.last && here == w.back && !w.told
            })
            .map(|(&key, w)| (key, w.clone()))
            .collect();
        for (key, w) in done {
            let mut fenced =
                self.record(&w.target, &w.action, &w.device, &w.executor, true, String::new(), 0);
            fenced.returned = w.back;
            fenced.order = if self.eras { w.order } else { String::new() };
            // An older coordinator has not said for whom it asked.
            if !w.client.is_empty() {
                fenced.client = w.client;
            }
            self.send(Body::Fenced(fenced));
            if let Some(seen) = self.witnessed.get_mut(&key) {
                seen.told = true;
            }
        }
    }
}
