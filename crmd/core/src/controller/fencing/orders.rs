//! The orders to devices that are not recorded yet, and what their outcomes prove. Every member tracks them, so that a
//! new coordinator can complete what its predecessor began.
//!
//! An *order* asks one member, the *executor*, to run one device for a *job* of the coordinator. The executor
//! broadcasts the *outcome*, and the job ends with a *record* (`Fenced`), which closes its order; see
//! [`fencing`](super). The action `on` unfences the target.
//!
//! An order is for one *boot* of its target, which lasts from one start of the machine to the next. It is the boot that
//! the status shows when the order is delivered, so all members agree on it. A success *covers* a boot if it proves
//! that this boot has ended. It covers the order's boot, and also a later boot that began before the agent started. If
//! the target has rejoined with a boot that may not be covered, the order is *superseded*.
//!
//! Most devices switch the target off, and it *stays off* until the fencing is recorded. Their success covers every boot
//! that has joined before the agent has ended. The doubts below remain for SBD, watchdogs, and devices that can only
//! cycle the power.
//!
//! For example, A is ordered to reboot B with such a device, and
//! B rejoins before the outcome arrives. B's `Hello` names its boot:
//!
//! | B's boot | Does a success cover it? | [`Return`] |
//! | --- | --- | --- |
//! | not reported yet | unknown | `Unidentified` |
//! | the order's boot | yes: the power had not been cut yet | `Covered` |
//! | later, but begun before A started the agent | yes, but only A knows | `Uncovered`, until A's success reports it |
//! | any other | no: the device may have caused that boot | `Uncovered` |
//!
//! A remote node has no boot. It is present while a member, its *holder*, is connected to it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::devices::{is_sbd, is_self_fencing};
use crm_core::model::status::{self, Standing};
use crm_core::scalar::milliseconds;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::{FenceOrder, FenceOutcome, Fenced, Hello};
use crm_rules::fencing::WATCHDOG;

use super::stored::Claim;
use super::{SCHEDULER, same_purpose};
use crate::controller::context::Context;
use crate::controller::roster::removed::find_node;

/// How long after a device's timeout its outcome may still arrive.
const OUTCOME_MARGIN: Duration = Duration::from_secs(5);

/// The longest time from an order to its outcome.
pub(super) fn time_allowed(order: &FenceOrder) -> Duration {
    // A device that cannot reboot powers off instead, with its timeout for `off`.
    let fallback_action = if order.action == "reboot" { "off" } else { &order.action };
    let timeout_ms = [order.action.as_str(), fallback_action]
        .into_iter()
        .filter_map(|action| configured_timeout_ms(order, action))
        .fold(order.timeout_ms, u64::max);

    Duration::from_millis(order.delay_ms) + Duration::from_millis(timeout_ms) + OUTCOME_MARGIN
}

/// The timeout that the parameters of the order's device set for an action.
fn configured_timeout_ms(order: &FenceOrder, action: &str) -> Option<u64> {
    milliseconds(order.params.get(&format!("pcmk_{action}_timeout"))?)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Pending,
    Succeeded,
    /// The device has failed, or the executor has rejoined and will not report the outcome.
    Failed,
}

/// Whether the target of an order has joined a view since the order, and with which boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Return {
    /// The target has not joined.
    Never,
    /// The target has joined, but has not reported its boot yet.
    Unidentified,
    /// The target has joined with a boot that a success still ends.
    Covered,
    /// A success is not known to end the boot that has joined. Only [`Orders::note_outcome`] can revise this.
    Uncovered,
}

/// The last time that the target of an order has joined a view.
#[derive(Clone, Copy, Debug)]
struct Join {
    /// The sequence number of the ring that it has joined.
    ring: u64,
    /// The latest time at which it can have booted, if it has reported another boot than the order's.
    booted_by: Option<Duration>,
}

/// One order, and its outcome so far.
#[derive(Clone, Debug)]
pub(super) struct Order {
    /// The same on all members, so that records of one order can be recognized as duplicates.
    pub(super) id: String,
    pub(super) target: String,
    /// The action of the job. It can differ from `action`: for a `reboot`, several devices each do `off`.
    pub(super) purpose: String,
    pub(super) action: String,
    pub(super) device: String,
    /// The devices of the same attempt that have succeeded before this one.
    earlier_devices: Vec<String>,
    pub(super) executor: NodeId,
    /// It is a real test, so the target's boot must end, whatever the device.
    is_test: bool,
    pub(super) client: String,
    pub(super) outcome: Outcome,
    /// This member's agent has succeeded. `outcome` stays pending until the ring has delivered the report.
    has_succeeded_here: bool,
    /// When its delay ends.
    pub(super) begins: Duration,
    /// When the outcome is overdue.
    pub(super) deadline: Duration,
    /// The target's boot ID; none if it has never been seen.
    boot: Option<String>,
    returned: Return,
    join: Option<Join>,
    /// The fenced boot cannot recover from what the device does. False for SBD, whose message a new daemon erases, and
    /// for a target that is being unfenced.
    is_irreversible: bool,
    /// The device leaves a message on an SBD disk.
    is_sbd: bool,
    /// No further device of the job has to succeed, so this order's success completes the fencing.
    completes_job: bool,
    /// The target was a member when the order was delivered.
    was_member: bool,
    /// The target has acknowledged that its watchdog will reset it.
    is_acknowledged: bool,
    /// Since the order, there has been a view without quorum and without the target. The target may be in the majority,
    /// so no agent may start any more.
    has_lost_quorum: bool,
    /// Its agent is being killed, because the target and the executor were fencing each other and have met again.
    is_withdrawn: bool,
    /// The nodes that have joined since, and do not know of the order.
    joined_since: BTreeSet<NodeId>,
}

impl Order {
    /// Whether the coordinator has joined since the order, so that it will neither record nor repeat it.
    fn is_unknown_to_coordinator(&self, cx: &Context) -> bool {
        cx.membership.coordinator().is_some_and(|node| self.joined_since.contains(&node))
    }

    /// Whether the target has joined a view, or has been connected, since the order.
    pub(super) fn has_returned(&self) -> bool {
        self.returned != Return::Never
    }

    /// Whether the device's success may not cover the target's latest known boot. That boot must not count as fenced
    /// without a device's confirmation (invariant R3).
    pub(super) fn is_superseded(&self) -> bool {
        matches!(self.returned, Return::Unidentified | Return::Uncovered)
    }

    /// Whether the order is superseded and the target has departed again without a clean stop, so that it needs
    /// another fencing.
    pub(super) fn is_lost_again(&self, cx: &Context) -> bool {
        let standing = cx.node_named(&self.target).and_then(|node| cx.standing(node));
        let has_left = standing == Some(Standing::Left);

        self.is_superseded() && !is_present(cx, &self.target) && !has_left
    }

    /// The devices of its attempt, up to its own.
    pub(super) fn devices(&self) -> Vec<String> {
        self.earlier_devices.iter().chain([&self.device]).cloned().collect()
    }

    /// What the devices assert about a cluster node with this success; none if its next boot could not confirm that.
    pub(super) fn claim(&self, cx: &Context, outcome: &FenceOutcome) -> Option<Claim> {
        if !self.completes_job || self.purpose == "on" {
            return None;
        }

        let node = cx.node_named(&self.target)?;
        let boot = self.boot.clone()?;
        // A boot that has joined before the device switched off was not caused by that device.
        let has_rebooted_by_itself = outcome.stays_off && boot_of(cx, &self.target) != Some(&boot);
        if has_rebooted_by_itself {
            return None;
        }

        Some(Claim { node: node.0, boot, is_binding: outcome.ends_boot || self.is_test })
    }

    /// Whether its executor has been a member since the order, up to `view`, and has yet to report the outcome.
    pub(super) fn will_be_answered(&self, view: &View) -> bool {
        let has_stayed =
            view.members.contains(&self.executor) && !view.joined.contains(&self.executor);
        self.outcome == Outcome::Pending && has_stayed
    }

    fn is_running(&self, cx: &Context) -> bool {
        self.outcome == Outcome::Pending && cx.is_member(self.executor)
    }

    /// Whether this order has completed its job, or still can.
    fn is_decisive(&self, cx: &Context) -> bool {
        if !self.completes_job {
            return false;
        }
        if self.outcome == Outcome::Succeeded {
            return true;
        }
        // The target's new boot may already run resources, and waiting for the order would move them away for nothing.
        if self.returned == Return::Uncovered {
            return false;
        }
        self.is_running(cx) && cx.now.mono < self.deadline
    }

    /// Whether a record of success can still follow: the device is running, or has succeeded with the coordinator's
    /// knowledge.
    fn will_be_recorded(&self, cx: &Context) -> bool {
        match self.outcome {
            Outcome::Succeeded => !self.is_unknown_to_coordinator(cx),
            Outcome::Pending => self.is_running(cx),
            Outcome::Failed => false,
        }
    }

    /// The target joins `view`.
    fn note_join(&mut self, view: &View) {
        self.join = Some(Join { ring: view.ring.seq, booted_by: None });

        self.returned = match (self.returned, self.outcome) {
            // The target has already been back with a boot that is not covered, and this one is no older.
            (Return::Uncovered, _) => Return::Uncovered,
            // The success came before this join, so it cannot have ended the boot that joins.
            (_, Outcome::Succeeded) => Return::Uncovered,
            // Even the order's own boot may have escaped the device.
            _ if !self.is_irreversible => Return::Uncovered,
            _ => Return::Unidentified,
        };
    }

    /// The target has reported its boot.
    fn identify_target(&mut self, hello: &Hello, now: Duration) {
        let Some(join) = &mut self.join else { return };
        let has_same_id = self.boot.as_ref() == Some(&hello.boot);
        join.booted_by = match hello.uptime_ms {
            Some(uptime_ms) if !has_same_id => {
                Some(now.saturating_sub(Duration::from_millis(uptime_ms)))
            }
            _ => None,
        };

        if self.returned == Return::Unidentified {
            // A restarted container can keep its boot ID. It loses its runtime directory, however, and then reports
            // itself as a newcomer: a node that has not had quorum since it booted or stopped cleanly.
            let is_same_boot = has_same_id && !hello.is_newcomer;
            self.returned = if is_same_boot { Return::Covered } else { Return::Uncovered };
        }
    }
}

/// Whether a node is a member, or a remote node to which a member is connected.
fn is_present(cx: &Context, name: &str) -> bool {
    cx.is_member_named(name) || cx.holder_of_node(name).is_some()
}

fn boot_of<'a>(cx: &'a Context, name: &str) -> Option<&'a str> {
    status::boot(cx.document(), cx.node_named(name)?).filter(|boot| !boot.is_empty())
}

/// The latest order of each job.
#[derive(Clone, Debug, Default)]
pub(super) struct Orders(BTreeMap<u64, Order>);

impl Orders {
    /// Tracks a delivered order, in place of any earlier order of its job.
    pub(super) fn add(&mut self, cx: &Context, order: &FenceOrder) {
        // With `spare`, a coordinator of release 0.5 powers the target on again at the end of a reboot. The order that
        // has powered it off stays tracked, because that one is the proof.
        if order.spare {
            return;
        }
        if order.purpose == "on" {
            self.note_unfencing(&order.target);
        }

        let ring = cx.ring();
        let kind = order.agent.as_ref().map_or("", |agent| &agent.kind);
        let is_being_unfenced =
            self.0.values().any(|other| other.target == order.target && other.purpose == "on");

        let previous_step = self.0.get(&order.job).filter(|previous| !previous.completes_job);
        let earlier_devices = match previous_step {
            Some(previous) if previous.outcome == Outcome::Succeeded => previous.devices(),
            // The same device is tried from another member.
            Some(previous) if previous.device == order.device => previous.earlier_devices.clone(),
            _ => Vec::new(),
        };

        let tracked = Order {
            id: format!("{}.{}.{}", ring.seq, ring.representative, order.job),
            target: order.target.clone(),
            purpose: order.purpose.clone(),
            client: order.client.clone(),
            action: order.action.clone(),
            device: order.device.clone(),
            earlier_devices,
            executor: NodeId(order.executor),
            is_test: order.is_test,
            outcome: Outcome::Pending,
            has_succeeded_here: false,
            begins: cx.now.mono + Duration::from_millis(order.delay_ms),
            deadline: cx.now.mono + time_allowed(order),
            boot: boot_of(cx, &order.target).map(str::to_string),
            returned: Return::Never,
            join: None,
            is_irreversible: order.purpose != "on" && !is_being_unfenced && !is_self_fencing(kind),
            is_sbd: is_sbd(kind),
            completes_job: order.last,
            was_member: cx.is_member_named(&order.target),
            is_acknowledged: false,
            has_lost_quorum: false,
            is_withdrawn: false,
            joined_since: BTreeSet::new(),
        };
        self.0.insert(order.job, tracked);
    }

    /// Unfencing a target undoes the earlier orders for it, without a reboot.
    fn note_unfencing(&mut self, target: &str) {
        for undone in self.0.values_mut().filter(|order| order.target == target) {
            undone.is_irreversible = false;
            if undone.has_returned() {
                undone.returned = Return::Uncovered;
            }
        }
    }

    /// This member, the executor, is about to report a success.
    pub(super) fn note_own_success(&mut self, job: u64) {
        if let Some(order) = self.0.get_mut(&job) {
            order.has_succeeded_here = true;
        }
    }

    /// The nodes that this member has taken down, if the ring has not delivered that outcome yet.
    pub(super) fn unreported_targets(&self, cx: &Context) -> impl Iterator<Item = NodeId> {
        self.takedowns()
            .filter(|order| order.has_succeeded_here && order.outcome == Outcome::Pending)
            .filter_map(|order| cx.node_named(&order.target))
    }

    /// An outcome has been delivered: from the executor, or from a target that acknowledges its watchdog's reset.
    /// Returns the order if this outcome has made it succeed.
    pub(super) fn note_outcome(
        &mut self,
        cx: &Context,
        from: NodeId,
        outcome: &FenceOutcome,
    ) -> Option<&Order> {
        let order = self.0.get_mut(&outcome.job)?;
        order.is_acknowledged |= order.device == WATCHDOG && order.target == cx.name_of(from);

        let answers_order = order.device == outcome.device && order.executor == from;
        if !answers_order || order.outcome == Outcome::Succeeded {
            return None;
        }

        order.outcome = if outcome.success { Outcome::Succeeded } else { Outcome::Failed };

        // The executor has found that its agent has ended the boot of the target's last join; see `on_device_result`.
        let covers_last_join =
            order.join.is_some_and(|join| outcome.covers_join == Some(join.ring));
        // A remote node is no member of the ring, so it cannot have held up this outcome while it booted again.
        let covers_connection =
            outcome.stays_off && order.has_returned() && cx.is_remote_node(&order.target);
        if outcome.success && (covers_last_join || covers_connection) && order.is_irreversible {
            order.returned = Return::Covered;
        }
        outcome.success.then_some(order)
    }

    /// `view` is about to be installed.
    pub(super) fn begin_view(&mut self, cx: &Context, view: &View) {
        for order in self.0.values_mut() {
            let target = cx.node_named(&order.target);
            let is_target_member = target.is_some_and(|node| view.members.contains(&node));
            order.has_lost_quorum |= !view.quorate && !cx.ignores_quorum() && !is_target_member;

            if target.is_some_and(|node| view.joined.contains(&node)) {
                order.note_join(view);
            }
            // An executor that has been away will not report the outcome.
            if order.outcome == Outcome::Pending && view.joined.contains(&order.executor) {
                order.outcome = Outcome::Failed;
            }
            // This member tracks the order, so it knows of it even if it is among those that join.
            order.joined_since.extend(view.joined.iter().filter(|node| **node != cx.local()));
        }
    }

    /// A member has connected to a remote node. Such a node reports no boot, so the device may have reset it already.
    pub(super) fn note_connection(&mut self, node: &str) {
        for order in self.0.values_mut() {
            if order.target == node && order.purpose != "on" {
                order.returned = Return::Uncovered;
            }
        }
    }

    /// The members have reported their boots.
    pub(super) fn identify_targets(&mut self, cx: &Context, hellos: &BTreeMap<NodeId, Hello>) {
        for order in self.0.values_mut() {
            if let Some(hello) = cx.node_named(&order.target).and_then(|node| hellos.get(&node)) {
                order.identify_target(hello, cx.now.mono);
            }
        }
    }

    /// Notes that the agents for `target` are being killed.
    pub(super) fn withdraw(&mut self, target: &str) {
        for order in self.0.values_mut().filter(|order| order.target == target) {
            order.is_withdrawn = true;
        }
    }

    pub(super) fn is_withdrawn(&self, job: u64) -> bool {
        self.get(job).is_some_and(|order| order.is_withdrawn)
    }

    /// The ring in which the target of a job has last joined.
    pub(super) fn last_join(&self, job: u64) -> Option<u64> {
        Some(self.get(job)?.join?.ring)
    }

    /// The ring in which the target of a job has last joined, if that boot began before `agent_start`.
    pub(super) fn covered_join(&self, job: u64, agent_start: Duration) -> Option<u64> {
        let join = self.get(job)?.join?;
        (join.booted_by? < agent_start).then_some(join.ring)
    }

    /// Whether an agent may be started for the order of a job that takes a node down.
    pub(super) fn is_needed(&self, job: u64) -> bool {
        // Every record closes the orders for its target, also an operator's confirmation.
        let Some(order) = self.0.get(&job) else { return false };

        if order.has_lost_quorum {
            return false;
        }

        let is_for_loss = order.client == SCHEDULER && !order.was_member;
        match order.returned {
            Return::Never => true,
            // The target has returned with a boot that the order is not for.
            Return::Uncovered => false,
            // The return ends the loss of the node, but not a failed stop or the need of a client.
            Return::Unidentified | Return::Covered => !is_for_loss,
        }
    }

    /// Forgets the orders for remote nodes that the coordinator does not know of. The coordinator will not record them.
    /// An order for a cluster node can stay, because a view shows the return of its target. No view shows that a remote
    /// node has been connected again.
    pub(super) fn drop_unknown_to_coordinator(&mut self, cx: &Context) {
        let is_never_closed =
            |order: &Order| order.is_unknown_to_coordinator(cx) && cx.is_remote_node(&order.target);
        self.0.retain(|_, order| !is_never_closed(order));
    }

    /// Forgets the orders that a record answers, and returns the jobs whose orders remain for its target.
    ///
    /// A record normally answers all orders with its target and purpose. An order remains if all of these hold:
    ///
    /// - The record only proves the end of an earlier boot, because the target has `returned`.
    /// - The order belongs to another job.
    /// - The order may still end the present boot, or has done so.
    pub(super) fn close(&mut self, cx: &Context, fenced: &Fenced) -> BTreeSet<u64> {
        let has_ended_earlier_boot = fenced.success && fenced.returned;
        let mut continuing = BTreeSet::new();
        self.0.retain(|job, order| {
            if order.target != fenced.target || !same_purpose(&order.purpose, &fenced.action) {
                return true;
            }

            let has_ended_present_boot =
                order.outcome == Outcome::Succeeded && !order.is_superseded();
            let continues = has_ended_earlier_boot
                && *job != fenced.job
                && (order.is_running(cx) || has_ended_present_boot);
            if continues {
                continuing.insert(*job);
            }
            continues
        });
        continuing
    }

    pub(super) fn get(&self, job: u64) -> Option<&Order> {
        self.0.get(&job)
    }

    pub(super) fn remove(&mut self, job: u64) {
        self.0.remove(&job);
    }

    /// The jobs whose order has completed them, or still can.
    pub(super) fn decisive(&self, cx: &Context) -> impl Iterator<Item = u64> {
        self.0.iter().filter(move |(_, order)| order.is_decisive(cx)).map(|(job, _)| *job)
    }

    pub(super) fn awaits_outcome(&self, cx: &Context) -> bool {
        self.0.values().any(|order| order.is_running(cx) && cx.now.mono < order.deadline)
    }

    pub(super) fn targets(&self) -> impl Iterator<Item = &str> {
        self.0.values().map(|order| order.target.as_str())
    }

    #[cfg(test)]
    pub(super) fn superseded(&self) -> Vec<bool> {
        let superseded = self.0.values().filter(|order| order.is_superseded());
        superseded.map(|order| order.join.is_some_and(|join| join.booted_by.is_some())).collect()
    }

    /// The orders that take a node down, as opposed to unfencing it.
    fn takedowns(&self) -> impl Iterator<Item = &Order> {
        self.0.values().filter(|order| order.purpose != "on")
    }

    /// Whether the last device of a job is fencing the node or has done so, and the record has yet to follow.
    pub(super) fn is_being_fenced(&self, cx: &Context, node: &str) -> bool {
        let target = find_node(cx, node).map_or_else(|| node.to_string(), |(_, name)| name);
        self.takedowns().any(|order| {
            order.target == target && order.completes_job && order.will_be_recorded(cx)
        })
    }

    /// Whether some member is running this device. An order that is still in its delay does not count.
    pub(super) fn uses_device(&self, cx: &Context, device: &str) -> bool {
        let has_begun = |order: &Order| order.is_running(cx) && cx.now.mono >= order.begins;
        self.0.values().any(|order| order.device == device && has_begun(order))
    }

    pub(super) fn targets_this_node(&self, cx: &Context) -> bool {
        let is_local = |order: &Order| cx.node_named(&order.target) == Some(cx.local());
        self.takedowns().any(|order| order.outcome != Outcome::Failed && is_local(order))
    }

    /// Whether the target's latest known boot is one that a device was ordered to fence.
    pub(super) fn is_same_incarnation(&self, target: &str) -> bool {
        self.takedowns().any(|order| order.target == target && !order.is_superseded())
    }

    /// Whether the target of a job has returned since the order, and is still in the cluster. The loss for which it is
    /// being fenced is then over.
    pub(super) fn has_rejoined(&self, cx: &Context, job: u64) -> bool {
        self.get(job).is_some_and(|order| order.has_returned() && is_present(cx, &order.target))
    }

    /// Why a node may not have been reset although its message has been on the SBD disk for long enough; none if there
    /// is no such doubt, or the order is not for SBD.
    pub(super) fn doubt_sbd(
        &self,
        cx: &Context,
        job: u64,
        ignores_sbd: impl Fn(&str) -> bool,
    ) -> Option<&'static str> {
        let order = self.get(job).filter(|order| order.is_sbd && order.purpose != "on")?;
        if ignores_sbd(&order.target) {
            return Some("the target does not watch its SBD slot");
        }

        // A new daemon clears its node's slot when it first reads the disk, and may have erased the message unheeded.
        let has_rebooted =
            order.boot.as_deref().is_some_and(|boot| Some(boot) != boot_of(cx, &order.target));
        let is_back = order.has_returned() && cx.is_member_named(&order.target);
        if is_back && !has_rebooted {
            return Some("it has joined, and is not known to have been reset");
        }
        None
    }

    /// Why a node may not have been reset although its watchdog was waited for; none if there is no such doubt, or the
    /// order is not for the watchdog.
    pub(super) fn doubt_watchdog(&self, cx: &Context, job: u64) -> Option<&'static str> {
        let order = self.get(job).filter(|order| order.device == WATCHDOG)?;
        if cx.is_two_node() {
            return Some("only two nodes are left, and each keeps quorum alone");
        }
        if cx.holder_of_node(&order.target).is_some() {
            return Some("it is still connected, so its watchdog has not reset it");
        }

        if cx.is_member_named(&order.target) {
            if order.has_returned() {
                // The target may have regained quorum in time.
                return Some("it came back before its watchdog had reset it");
            }
            return Some("its watchdog has not reset it");
        }

        // The wait began with the order. A member that never got the order kept feeding its watchdog until it was lost,
        // some time into the wait, so its watchdog may not have fired yet.
        if order.was_member && !order.is_acknowledged {
            return Some("it was lost before it got the order to reset itself");
        }
        None
    }
}
