//! The side that keeps quorum: waits for the lease of a lost node, and for the end of an announced restart.
//!
//! The coordinator runs a timer for each such node, and broadcasts `LeaseOver` when it expires. Every member then marks
//! the node as `Lost`, and [holds](super::holds) the resources that may still run there. Fencing releases those holds.
//! An operator's cleanup releases only the holds of failed stops.
//!
//! - The [*lease*](super) is the time within which a node that has lost quorum stops its resources, in a cluster
//!   without fencing. Until it expires, the node's [`Standing`] is `Leased`.
//! - During an *announced restart* of its daemon, a node is `Away`, and its resources keep running for the announced
//!   time.
//! - An *active* member takes part in the cluster. A *silent* one is still in the view, but has been excluded because
//!   its daemon hangs.
//! - The *supervisor* is the daemon's parent process, which stops the resources if the daemon exits or hangs.
//! - `needs_confirmation` is true in a pair without fencing whose nodes can each keep quorum. Time proves nothing
//!   there, so an operator has to confirm every loss.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_api::trouble::Trouble;
use crm_core::model::status::history::base;
use crm_core::model::status::{self, Standing};
use crm_messaging::group::{Departure, NodeId, View};
use crm_messaging::invariant;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Forget, LeaseOver};
use crm_rules::leases::{MARGIN, holds_in_force};

use super::holds;
use crate::controller::context::{Context, StatusWriter};
use crate::controller::events::FencedNode;
use crate::controller::outbox::Outbox;

/// Added to the lease of a member whose daemon hangs, instead of [`MARGIN`]: its supervisor has to kill it first.
pub const HUNG_MARGIN: Duration = Duration::from_millis(26_500);
/// Added to a timer while it is uncertain that a majority is in the view.
const UNCERTAINTY: Duration = Duration::from_secs(1);
/// The interval at which the broadcast of an expiry is repeated.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The time left for an announced restart if the node dropped out without a leave message, and can be fenced. The node
/// has probably failed, but it is also possible that only the message was lost.
const VANISHED_RESTART: Duration = Duration::from_secs(5);

/// What this member knows about absent nodes, and the coordinator's timers for them.
#[derive(Clone, Debug, Default)]
pub(super) struct Expiry {
    /// Members that have sent a message in the current view, and so are known to be in it.
    heard: BTreeSet<NodeId>,
    /// Absent nodes that dropped out of the ring without a leave message.
    vanished: BTreeSet<NodeId>,
    /// When each absent node departed. Kept only while this member has quorum, and so would have seen the node return.
    departed_at: BTreeMap<NodeId, Duration>,
    /// On the coordinator: when the lease or the announced restart of each absent node expires.
    timers: BTreeMap<NodeId, Duration>,
}

impl Expiry {
    pub(super) fn begin_view(&mut self, view: &View, now: Duration) {
        self.heard.clear();
        for (node, departure) in &view.departed {
            self.departed_at.insert(*node, now);
            if *departure == Departure::Lost {
                self.vanished.insert(*node);
            }
        }

        self.vanished.retain(|node| !view.members.contains(node));
        self.departed_at.retain(|node, _| view.quorate && !view.members.contains(node));
    }

    pub(super) fn note_heard(&mut self, from: NodeId) {
        self.heard.insert(from);
    }

    pub(super) fn stop_timers(&mut self) {
        self.timers.clear();
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.timers.values().min().copied()
    }

    /// Whether a timer is running for a lease, as opposed to a restart.
    pub(super) fn is_awaited(&self, cx: &Context) -> bool {
        self.timers.keys().any(|node| cx.standing(*node) == Some(Standing::Leased))
    }

    /// Whether so many members are known to be in this view that no other node can still count on them for its quorum.
    /// If packets are lost, the first member to install a view may be alone in it for a while.
    fn is_view_established(&self, cx: &Context) -> bool {
        let members = cx.members();
        cx.roster.is_majority(self.heard.intersection(members))
            || members.len() == 1
            || members.is_subset(&self.heard)
    }

    /// Updates the timers, and broadcasts the expiry of those that have run out.
    pub(super) fn announce(&mut self, cx: &Context, out: &mut Outbox) {
        if cx.needs_confirmation() {
            return self.stop_timers();
        }

        let mut waits = BTreeMap::new();
        for &node in cx.nodes().keys() {
            if let Some(wait) = self.wait_for(cx, node) {
                waits.insert(node, wait);
            }
        }
        self.timers.retain(|node, _| waits.contains_key(node));

        let now = cx.now.mono;
        for (node, wait) in waits {
            let is_established = self.is_view_established(cx);

            // The wait should count from when the view is established. That may never happen, because members that
            // cannot write to their disks may send nothing. So the timer starts at once, with an extra margin.
            let expires_at = self.timers.entry(node).or_insert(now + wait + UNCERTAINTY);
            if is_established {
                // Drop the margin. `min` keeps later calls from postponing the expiry.
                *expires_at = (*expires_at).min(now + wait);
            }

            if now >= *expires_at {
                // The message is repeated in case a view change drops it.
                *expires_at = now + REPEAT_INTERVAL;
                out.send(Body::LeaseOver(LeaseOver { ring: cx.wire_ring(), node: node.0 }));
            }
        }
    }

    /// How long it takes until a node has stopped its resources; none if the coordinator is not waiting for that.
    fn wait_for(&self, cx: &Context, node: NodeId) -> Option<Duration> {
        match cx.standing(node)? {
            Standing::Leased => wait_for_lease(cx, node),
            Standing::Away => self.wait_for_restart(cx, node),
            _ => None,
        }
    }

    /// How long the coordinator waits for a node that has announced a restart; none while its daemon still works.
    fn wait_for_restart(&self, cx: &Context, node: NodeId) -> Option<Duration> {
        if self.vanished.contains(&node) && cx.is_fencing_enabled() {
            return Some(announced_restart(cx, node)?.min(VANISHED_RESTART));
        }
        // The restart has not begun: the old daemon still finishes its operations and monitors its resources.
        let is_daemon_working = !cx.membership.is_silent(node) && cx.membership.is_active(node);
        if is_daemon_working {
            return None;
        }

        // If the daemon does not return, its supervisor begins to stop the resources at the announced time.
        let time_to_stop = if cx.relies_on_leases() {
            longest_lease(cx, [&node]) + MARGIN
        } else {
            Duration::ZERO
        };
        // Every view restarts the timers. With fencing, that must not postpone the fencing, so the time since the
        // departure is deducted. Without fencing, the whole wait begins again, which errs on the safe side.
        let elapsed = match self.departed_at.get(&node) {
            Some(departed_at) if cx.is_fencing_enabled() => {
                cx.now.mono.saturating_sub(*departed_at)
            }
            _ => Duration::ZERO,
        };

        Some(announced_restart(cx, node)?.saturating_sub(elapsed) + time_to_stop)
    }
}

/// How long the coordinator waits for a `Leased` node; none if it is an active member again.
fn wait_for_lease(cx: &Context, node: NodeId) -> Option<Duration> {
    if cx.membership.is_silent(node) {
        return Some(longest_lease(cx, [&node]) + HUNG_MARGIN);
    }
    // Under `no-quorum-policy=ignore` an unreachable node stops nothing, so there is nothing to wait for.
    if !cx.is_member(node) && cx.ignores_quorum() {
        return Some(Duration::ZERO);
    }
    if cx.membership.is_active(node) {
        return None;
    }
    // The usual case remains: the node is absent, and stops its resources because it has lost quorum. A member that is
    // excluded for another reason than silence, such as a failed state transfer, gets the same wait.
    Some(stopped_within(cx, [&node]))
}

/// The time that a restarting node has announced. If that is unknown, it never expires.
fn announced_restart(cx: &Context, node: NodeId) -> Option<Duration> {
    let seconds = status::away_seconds(cx.document(), node);
    _ = invariant!(seconds.is_some(), "node {node} restarts without an announced time");
    seconds.map(Duration::from_secs)
}

/// How soon these absent nodes have stopped their resources. A lease begins only when the failure timeout of its node
/// has expired, even if the ring has excluded the node before.
pub fn stopped_within<'a>(cx: &Context, nodes: impl IntoIterator<Item = &'a NodeId>) -> Duration {
    let mut longest = Duration::ZERO;
    for node in nodes {
        // Where an operator has to confirm every loss, the absent node may keep quorum, and then stops nothing when its
        // failure timeout expires. No lease timer runs there: the result only sets the length of a pause in planning.
        let timeout_left = if cx.needs_confirmation() {
            Duration::ZERO
        } else {
            cx.membership.timeout_left(*node, cx.now.mono)
        };
        longest = longest.max(timeout_left + longest_lease(cx, [node]));
    }

    longest + MARGIN
}

/// The longest lease of these nodes. The property `quorum-lease` applies only where the expiry of a lease starts a
/// recovery. With fencing, or where an operator has to confirm every loss, this is the default lease.
pub fn longest_lease<'a>(cx: &Context, nodes: impl IntoIterator<Item = &'a NodeId>) -> Duration {
    let is_property_used = cx.relies_on_leases() && !cx.needs_confirmation();
    if !is_property_used {
        return crm_core::lease::DEFAULT;
    }

    let leases = nodes.into_iter().map(|node| holds::lease_of(cx.document(), *node));
    leases.max().unwrap_or(crm_core::lease::DEFAULT)
}

/// The lease of a node has expired, or the time for its restart. Marks the node as lost, and requests a new plan.
pub fn on_expiry(cx: &mut StatusWriter<'_>, from: NodeId, expiry: &LeaseOver, out: &mut Outbox) {
    if !cx.is_from_coordinator(from, expiry.ring.as_ref()) {
        return;
    }

    let node = NodeId(expiry.node);
    let name = cx.name_of(node);
    let text = match cx.standing(node) {
        Some(Standing::Away) => format!("{name} has not returned from its restart in time"),
        Some(Standing::Leased) if may_lease_expire(cx, node, &name) => {
            format!("lease of {name} expired; its resources can be recovered")
        }
        _ => return,
    };

    mark_lost(cx, node, &name, out);
    out.record(Entry::new(Code::LeaseExpired, &name, text));
    out.replan("a lease has expired");
}

/// Checks invariant R2: no resource is recovered while it may still run. An expiry without quorum, or for an active
/// member, would let resources start beside those of a node that has no reason to stop them.
fn may_lease_expire(cx: &Context, node: NodeId, name: &str) -> bool {
    invariant!(cx.has_quorum(), "R2: the lease of {name} expires without quorum")
        && invariant!(!cx.membership.is_active(node), "R2: the lease of the member {name} expires")
}

fn mark_lost(cx: &mut StatusWriter<'_>, node: NodeId, name: &str, out: &mut Outbox) {
    // With fencing, the node is fenced next, which ends whatever it has failed to stop.
    let needs_holds = cx.relies_on_leases();
    cx.update(|status| {
        status.set_standing(node, name, Standing::Lost);
        if needs_holds {
            holds::hold_failed_stops(status, node);
        }
        // If the node returns with a daemon that hangs, its old history must not count beside the new copies.
        status.node(node, name).erase_history();
    });

    // Holds have to survive a restart of all daemons, so they are written to disk.
    if status::holds::lease(cx.document(), node).is_some() {
        cx.persist(out);
    }
}

/// A node has been fenced. Releases its holds, if the fencing proves that the held resources have stopped.
pub fn on_fenced(cx: &mut StatusWriter<'_>, target: &FencedNode, out: &mut Outbox) {
    let Some(node) = target.member() else { return };

    match fencing_result(cx, node, target) {
        FencingResult::NotOff => {}
        FencingResult::HoldsMayRun => {
            out.replan("resources are held on a node that has no armed watchdog");
        }
        FencingResult::Off => release_holds(cx, node, out),
    }
}

/// What a fencing proves about the resources that are held on its target.
enum FencingResult {
    /// Nothing: the target is not known to be off, for example because it has returned since.
    NotOff,
    /// The device relies on the target to reset itself, but the target has no armed watchdog. Its holds stay.
    HoldsMayRun,
    /// No held resource runs on the target.
    Off,
}

fn fencing_result(cx: &Context, node: NodeId, target: &FencedNode) -> FencingResult {
    let has_left_view = target.confirmed_down.is_some();
    if has_left_view {
        let has_holds = status::holds::on_member(cx.document(), node).next().is_some();
        if has_holds && target.may_keep_running {
            FencingResult::HoldsMayRun
        } else {
            FencingResult::Off
        }
    } else if target.is_off_in_view {
        // The device has powered the target off before the ring has noticed its loss.
        FencingResult::Off
    } else {
        FencingResult::NotOff
    }
}

/// Removes the entry with a node's lease and holds.
fn release_holds(cx: &mut StatusWriter<'_>, node: NodeId, out: &mut Outbox) {
    let is_changed = cx.update(|status| holds::put(status, node, None));
    if is_changed {
        cx.persist(out);
    }
}

/// An operator's cleanup releases the holds of failed stops. Returns the resources, with their nodes.
pub fn clean_up_holds(
    cx: &mut StatusWriter<'_>,
    forget: &Forget,
    out: &mut Outbox,
) -> Vec<(NodeId, String)> {
    let mut cleaned = Vec::new();
    // The cleanups that the cluster makes by itself have no request number.
    let is_automatic = forget.request == 0;
    if is_automatic {
        return cleaned;
    }

    // An empty name selects all nodes.
    let nodes: Vec<NodeId> = cx
        .nodes()
        .iter()
        .filter(|(_, name)| forget.node.is_empty() || forget.node == **name)
        .map(|(node, _)| *node)
        .collect();
    let is_changed = cx.update(|status| {
        for node in nodes {
            let resources = holds::clean_up(status, node, |resource| selects(forget, resource));
            cleaned.extend(resources.into_iter().map(|resource| (node, resource)));
        }
    });

    if is_changed {
        cx.persist(out);
    }
    cleaned
}

/// Whether a cleanup is for this resource. An empty name selects all resources, and a name without an instance number
/// selects all instances.
fn selects(forget: &Forget, resource: &str) -> bool {
    let mut selected = std::iter::once(&forget.resource).chain(&forget.others);
    selected.any(|name| name.is_empty() || name == resource || name == base(resource))
}

/// The warnings about resources that are held on offline nodes.
pub(super) fn hold_warnings(cx: &Context) -> Vec<Trouble> {
    let mut warnings = Vec::new();
    for (&node, name) in cx.nodes() {
        let mut unmanaged = BTreeSet::new();
        let mut after_failed_stop = BTreeSet::new();
        for hold in holds_in_force(cx.document(), node).iter() {
            match hold.failed_stop {
                Some(_) => after_failed_stop.insert(hold.resource.to_string()),
                None => unmanaged.insert(hold.resource.to_string()),
            };
        }

        if !unmanaged.is_empty() {
            let resources = unmanaged.into_iter().collect();
            warnings.push(Trouble::HeldUnmanaged { resources, node: name.clone() });
        }
        if !after_failed_stop.is_empty() {
            let resources = after_failed_stop.into_iter().collect();
            warnings.push(Trouble::HeldByFailedStop { resources, node: name.clone() });
        }
    }
    warnings
}
