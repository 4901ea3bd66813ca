//! Holds: periods in which nothing is planned, because absent nodes may be about to join or may still run resources.
//!
//! - A *cold start* is a view in which no member has had quorum since its daemon started.
//! - An *absent* node is not a member, and has not been confirmed as off. Its [`Standing`] is what the status records
//!   of it, such as `Lost` or `Left` (cleanly). It has none if nothing is known of it.
//! - A *silent* member is in the ring, but was excluded because it did not synchronize in time. Its daemon probably
//!   hangs.
//! - A node's [*lease*](crate::controller::leases) is the time that it has to stop its resources after it has lost
//!   contact. Without fencing, the others wait for that time instead.
//! - In the [`Exchange`] after a view change, the members compare their replicas of the CIB. All adopt the *winning*
//!   one.
//!
//! These holds are unrelated to those of resources, which record what was left running on an offline node.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::model::status::Standing;
use crm_messaging::group::NodeId;

use crate::controller::cib::configuration;
use crate::controller::context::Context;
use crate::controller::leases::{HUNG_MARGIN, longest_lease, stopped_within};
use crate::controller::membership::Exchange;
use crate::controller::wire::ring_from_wire;

/// How long a partition that regains quorum, or keeps its resources without it, waits for nodes that are still absent.
const STRAGGLER_WAIT: Duration = Duration::from_millis(700);
/// How long a cold start waits for absent nodes if acting without them can do no harm.
const SHORT_COLD_START_WAIT: Duration = Duration::from_millis(1500);
/// The default of `dc-deadtime`.
const DEADTIME: Duration = Duration::from_secs(20);

/// The reasons for which planning currently waits.
#[derive(Clone, Debug, Default)]
pub(super) struct Pause {
    /// Nothing is planned before this time.
    until: Option<Duration>,
    /// When the first view of a cold start was synchronized.
    first_view: Option<Duration>,
    /// Until when a silent member may be running resources that no replica knows of.
    silent_until: Option<Duration>,
    /// The nodes that the ring has dropped although their new daemon has been heard, and when their failure timeout
    /// expires.
    restarting: BTreeMap<NodeId, Duration>,
}

impl Pause {
    /// When the next wait ends.
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.until.into_iter().chain(self.restarting.values().copied()).min()
    }

    /// Whether planning has to wait. A restarting node delays it only while the status shows the node as lost.
    pub(super) fn is_active(&self, cx: &Context) -> bool {
        let now = cx.now.mono;
        if self.until.is_some_and(|until| now < until) {
            return true;
        }
        self.restarting
            .iter()
            .any(|(node, until)| now < *until && cx.standing(*node) == Some(Standing::Lost))
    }

    /// Forgets the waits that have ended.
    pub(super) fn expire(&mut self, cx: &Context) {
        let now = cx.now.mono;
        self.until = self.until.filter(|until| now < *until);
        self.restarting.retain(|_, until| now < *until);
    }

    /// Waits for the `remaining` failure timeout of a node whose daemon has restarted, so that it is not fenced sooner
    /// than a node that stays silent. Without fencing this is not needed, because a lease waits for the timeout anyway.
    pub(super) fn await_new_daemon(&mut self, cx: &Context, node: NodeId, remaining: Duration) {
        if cx.is_fencing_enabled() {
            self.restarting.insert(node, cx.now.mono + remaining);
        }
    }

    /// Waits for absent nodes that may have a newer configuration. A cluster without resources does not wait.
    pub(super) fn await_current_nodes(&mut self, cx: &Context) {
        if configuration::has_resources(cx.document()) {
            let wait = cx.properties().cold_start_wait().unwrap_or(DEADTIME);
            self.extend_until(cx.now.mono + wait);
        }
    }

    /// Replaces the end of the hold, even by an earlier time.
    pub(super) fn pause_until(&mut self, until: Duration) {
        self.until = Some(until);
    }

    /// Makes the hold last at least until this time.
    fn extend_until(&mut self, until: Duration) {
        self.until = self.until.max(Some(until));
    }

    pub(super) fn release(&mut self) {
        self.until = None;
        self.restarting.clear();
    }

    /// Decides how long planning waits in a view that has just been synchronized.
    pub(super) fn after_view(&mut self, cx: &Context, had_quorum: bool, is_cold_start: bool) {
        let now = cx.now.mono;
        let gains_quorum = cx.has_quorum() && !had_quorum;
        let loses_quorum = had_quorum && !cx.has_quorum();
        self.restarting.retain(|node, _| !cx.is_member(*node));

        if is_cold_start {
            self.after_cold_start(cx);
        } else if gains_quorum {
            self.after_gaining_quorum(cx);
        } else if loses_quorum && keeps_resources_without_quorum(cx) && cx.nodes().len() > 2 {
            // The ring reports a loss of quorum with a view of this node alone, and finds the other survivors later.
            self.extend_until(now + STRAGGLER_WAIT);
        }

        if gains_quorum && cx.relies_on_leases() {
            // An absent node may have been in a quorum with some of these members, and may not have noticed yet that
            // this quorum has ended.
            self.extend_until(now + stopped_within(cx, absent_nodes(cx)));
        }

        // With all nodes present or off, none of the waits above is needed.
        if absent_nodes(cx).next().is_none() {
            self.until = None;
        }

        // This comes last, so that nothing above can cancel the wait for a silent member.
        if !cx.membership.silent_members().is_empty()
            && let Some(silent_until) = self.silent_until
        {
            self.extend_until(silent_until);
        }
    }

    fn after_cold_start(&mut self, cx: &Context) {
        let now = cx.now.mono;
        let first_view = *self.first_view.get_or_insert(now);
        let until = now + cold_start_wait(cx, now - first_view);

        // Nodes that were down before this daemon restarted are not about to start.
        let may_start = absent_nodes(cx).any(|node| cx.standing(*node) != Some(Standing::Left));
        self.until = may_start.then_some(until);
    }

    fn after_gaining_quorum(&mut self, cx: &Context) {
        // Gaining quorum normally ends the wait of a cold start. The exception is a node that was the last one running
        // (`is_last`), which may gain quorum soon after its start. A node of which nothing is known still gets the
        // whole wait then, before it is fenced.
        let continues_cold_start = cx.replica().mark().is_last()
            && absent_nodes(cx).any(|node| cx.standing(*node).is_none());
        if !continues_cold_start {
            self.until = None;
        }

        // Links recover one after the other, so an absent node may be only a moment behind.
        self.extend_until(cx.now.mono + STRAGGLER_WAIT);
    }

    /// Decides how long planning waits if the members have synchronized without a silent one.
    ///
    /// Suppose that A and B have synchronized, and C is silent. If the winning replica comes from the newest ring that
    /// had quorum, its status shows what C runs. Otherwise C may have been in another quorum, of which neither A nor B
    /// has a trace. Nothing is then planned until C's supervisor must have stopped its resources or replaced its
    /// daemon. No wait is needed if unknown nodes are fenced.
    pub(super) fn after_exchange(&mut self, cx: &Context, exchange: &Exchange) {
        let silent = cx.membership.silent_members();
        if !is_winning_status_current(exchange) && !silent.is_empty() && !cx.fences_unknown_nodes()
        {
            self.silent_until = Some(cx.now.mono + longest_lease(cx, silent) + HUNG_MARGIN);
        }
    }
}

/// The nodes that are not members, and have not been confirmed as off.
fn absent_nodes(cx: &Context) -> impl Iterator<Item = &NodeId> {
    cx.nodes().keys().filter(|node| !cx.is_member(**node) && !cx.cib.is_confirmed_off(**node))
}

/// How long a cold start waits for absent nodes. `elapsed` is the time since this daemon's first view.
fn cold_start_wait(cx: &Context, elapsed: Duration) -> Duration {
    if let Some(configured) = cx.properties().cold_start_wait() {
        return configured;
    }
    if !configuration::has_resources(cx.document()) {
        return SHORT_COLD_START_WAIT;
    }
    if cx.fences_unknown_nodes() {
        return DEADTIME;
    }

    // In these two cases, the absent nodes may be running resources in a partition of their own.
    let may_act_beside_others = cx.ignores_quorum() || (cx.has_quorum() && cx.is_two_node());
    if may_act_beside_others {
        // Every view of a partition that never gains quorum is a cold start. The time therefore counts from the first
        // one, or it would delay each later failover as well.
        return DEADTIME.saturating_sub(elapsed).max(SHORT_COLD_START_WAIT);
    }
    SHORT_COLD_START_WAIT
}

fn keeps_resources_without_quorum(cx: &Context) -> bool {
    cx.ignores_quorum() || cx.freezes_without_quorum()
}

/// Whether the members that have the winning replica (its holders) come straight from the newest ring in which any
/// member had quorum. Rings are compared by their sequence numbers.
fn is_winning_status_current(exchange: &Exchange) -> bool {
    let Some(holder) = exchange.holders().next() else { return false };
    let Some(position) = &holder.position else { return false };

    let previous_ring = ring_from_wire(position.ring.as_ref()).seq;
    let newest_quorate_ring = exchange.hellos.values().map(|hello| hello.last_quorate).max();
    previous_ring == holder.last_quorate && Some(previous_ring) == newest_quorate_ring
}
