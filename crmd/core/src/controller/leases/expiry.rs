//! The side that keeps quorum: waiting for the lease of a lost node, and what is held back after it has expired.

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
use crate::controller::membership::Capability;
use crate::controller::outbox::Outbox;

/// Added to the lease of a member whose daemon hangs, instead of [`MARGIN`]: its supervisor has to kill it first.
pub const HUNG_MARGIN: Duration = Duration::from_millis(26_500);
/// Added while it is uncertain that a majority is in the view. Also the interval at which an expiry is repeated.
const UNCERTAINTY: Duration = Duration::from_secs(1);
/// The time left for an announced restart if the node was lost instead of leaving, and can be fenced. It has probably
/// failed, but only its leave message may be missing.
const LOST_RESTART: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default)]
pub(super) struct Expiry {
    /// Members that have sent a message in the current view, and so are known to be in it.
    heard: BTreeSet<NodeId>,
    /// Absent nodes that were lost, as opposed to having left the ring.
    lost: BTreeSet<NodeId>,
    /// When each absent node departed, if this member has had quorum ever since, and so would have seen it return.
    departed_at: BTreeMap<NodeId, Duration>,
    /// On the coordinator: when the lease or the announced restart of each absent node expires.
    timers: BTreeMap<NodeId, Duration>,
}

impl Expiry {
    pub(super) fn begin_view(&mut self, view: &View, now: Duration) {
        self.heard.clear();
        let lost = view.departed.iter().filter(|(_, how)| *how == Departure::Lost);
        self.lost.extend(lost.map(|(node, _)| *node));
        self.lost.retain(|node| !view.members.contains(node));
        self.departed_at.extend(view.departed.iter().map(|(node, _)| (*node, now)));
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

    pub(super) fn announce(&mut self, cx: &Context, out: &mut Outbox) {
        if cx.needs_confirmation() {
            return self.stop_timers();
        }
        let wait = |&node| Some((node, self.wait_for(cx, node)?));
        let waits: BTreeMap<NodeId, Duration> = cx.nodes().keys().filter_map(wait).collect();
        self.timers.retain(|node, _| waits.contains_key(node));
        let now = cx.now.mono;
        for (node, wait) in waits {
            // Members that cannot write to their disks may send nothing. The wait is then longer instead.
            let is_established = self.is_view_established(cx);
            let end = self.timers.entry(node).or_insert(now + wait + UNCERTAINTY);
            if is_established {
                *end = (*end).min(now + wait);
            }
            if now >= *end {
                // It is repeated in case a view change drops the message.
                *end = now + UNCERTAINTY;
                out.send(Body::LeaseOver(LeaseOver { ring: cx.wire_ring(), node: node.0 }));
            }
        }
    }

    /// How long it takes until a node has stopped its resources, if the coordinator is waiting for that.
    fn wait_for(&self, cx: &Context, node: NodeId) -> Option<Duration> {
        let (is_silent, lease) = (cx.membership.is_silent(node), || longest_lease(cx, [&node]));
        match cx.standing(node)? {
            Standing::Leased if is_silent => Some(lease() + HUNG_MARGIN),
            // Under `no-quorum-policy=ignore` an unreachable node stops nothing, so there is nothing to wait for.
            Standing::Leased if !cx.is_member(node) && cx.ignores_quorum() => Some(Duration::ZERO),
            Standing::Leased if !cx.membership.is_active(node) => Some(stopped_within(cx, [&node])),
            Standing::Away if self.lost.contains(&node) && cx.is_fencing_enabled() => {
                Some(announced_restart(cx, node)?.min(LOST_RESTART))
            }
            // While its daemon is still a member, it finishes its operations and monitors its resources.
            Standing::Away if is_silent || !cx.membership.is_active(node) => {
                // If the daemon does not return, its supervisor begins to stop the resources at the announced time.
                let stopping =
                    if cx.relies_on_leases() { lease() + MARGIN } else { Duration::ZERO };
                // Every view restarts the timers. That must not postpone the fencing of the node.
                let since = self.departed_at.get(&node).filter(|_| cx.is_fencing_enabled());
                let elapsed =
                    since.map_or(Duration::ZERO, |since| cx.now.mono.saturating_sub(*since));
                Some(announced_restart(cx, node)?.saturating_sub(elapsed) + stopping)
            }
            _ => None,
        }
    }
}

/// The time that a restarting node has announced. If that is unknown, it never expires.
fn announced_restart(cx: &Context, node: NodeId) -> Option<Duration> {
    let seconds = status::away_seconds(cx.document(), node);
    _ = invariant!(seconds.is_some(), "node {node} restarts without an announced time");
    seconds.map(Duration::from_secs)
}

/// How soon these absent nodes have stopped their resources. A lease begins only when the failure timeout of its node has
/// expired, even if the ring has excluded the node before.
pub fn stopped_within<'a>(cx: &Context, nodes: impl IntoIterator<Item = &'a NodeId>) -> Duration {
    let timeout = |node: &NodeId| match cx.needs_confirmation() {
        true => Duration::ZERO,
        false => cx.membership.timeout_left(*node, cx.now.mono),
    };
    let times = nodes.into_iter().map(|node| timeout(node) + longest_lease(cx, [node]));
    times.max().unwrap_or_default() + MARGIN
}

/// The longest lease of these nodes. The property has no effect where an operator has to confirm every loss.
pub fn longest_lease<'a>(cx: &Context, nodes: impl IntoIterator<Item = &'a NodeId>) -> Duration {
    let leases = nodes.into_iter().map(|node| holds::lease_of(cx.document(), *node));
    let is_used = cx.relies_on_leases() && !cx.needs_confirmation();
    leases.max().filter(|_| is_used).unwrap_or(crm_core::lease::DEFAULT)
}

/// The lease of a node has expired, or the time for its restart.
pub fn on_expiry(cx: &mut StatusWriter<'_>, from: NodeId, expiry: &LeaseOver, out: &mut Outbox) {
    let node = NodeId(expiry.node);
    let (name, standing) = (cx.name_of(node), cx.standing(node));
    if !cx.is_from_coordinator(from, expiry.ring.as_ref())
        || !matches!(standing, Some(Standing::Leased | Standing::Away))
    {
        return;
    }
    // Either would let the resources start beside those of a node that has no reason to stop them.
    if standing == Some(Standing::Leased)
        && !(invariant!(cx.has_quorum(), "R2: the lease of {name} expires without quorum")
            && invariant!(
                !cx.membership.is_active(node),
                "R2: the lease of the member {name} expires"
            ))
    {
        return;
    }
    let erases_history = cx.all_support(Capability::UniformStatus);
    let has_holds = cx.all_support(Capability::Release02) && cx.relies_on_leases();
    cx.update(|status| {
        status.set_standing(node, &name, Standing::Lost);
        if has_holds {
            holds::hold_failed_stops(status, node);
        }
        if erases_history {
            // If the node returns with a daemon that hangs, its old history must not count beside the new copies.
            status.node(node, &name).erase_history();
        }
    });
    if status::holds::lease(cx.document(), node).is_some() {
        cx.persist(out);
    }
    let text = match standing {
        Some(Standing::Away) => format!("{name} has not returned from its restart in time"),
        _ => format!("lease of {name} expired; its resources can be recovered"),
    };
    out.record(Entry::new(Code::LeaseExpired, &name, text));
    out.replan("a lease has expired");
}

/// The holds of a member that is off are released, unless it may keep running in spite of its fencing.
pub fn on_fenced(cx: &mut StatusWriter<'_>, target: &FencedNode, out: &mut Outbox) {
    let is_down = target.confirmed_down.is_some();
    let Some(node) = target.member().filter(|_| is_down || target.is_off_in_view) else { return };
    let has_holds = status::holds::on_member(cx.document(), node).next().is_some();
    if has_holds && is_down && target.may_keep_running {
        out.replan("resources are held on a node that has no armed watchdog");
    } else if cx.all_support(Capability::Release02)
        && cx.update(|status| holds::put(status, node, None))
    {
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
    if forget.request == 0 || !cx.all_support(Capability::Release02) {
        return cleaned;
    }
    let asked = || std::iter::once(&forget.resource).chain(&forget.others);
    let is_selected = |id: &str| asked().any(|it| ["", id, base(id)].contains(&it.as_str()));
    let nodes =
        cx.nodes().iter().filter(|(_, name)| forget.node.is_empty() || forget.node == **name);
    let nodes: Vec<NodeId> = nodes.map(|(node, _)| *node).collect();
    let is_changed = cx.update(|status| {
        for node in nodes {
            cleaned.extend(
                holds::clean_up(status, node, is_selected).into_iter().map(|id| (node, id)),
            );
        }
    });
    if is_changed {
        cx.persist(out);
    }
    cleaned
}

/// The warnings about resources that are held on offline nodes.
pub(super) fn hold_warnings(cx: &Context) -> Vec<Trouble> {
    let mut warnings = Vec::new();
    for (&node, name) in cx.nodes() {
        let holds = holds_in_force(cx.document(), node);
        for failed in [false, true] {
            let chosen = holds.iter().filter(|hold| hold.failed_stop.is_some() == failed);
            let ids: BTreeSet<&str> = chosen.map(|hold| hold.resource).collect();
            if !ids.is_empty() {
                let (resources, node) = (ids.into_iter().map(String::from).collect(), name.clone());
                warnings.push(match failed {
                    true => Trouble::HeldByFailedStop { resources, node },
                    false => Trouble::HeldUnmanaged { resources, node },
                });
            }
        }
    }
    warnings
}
