//! Pauses: periods in which nothing is planned, because absent nodes may be about to join or may still run resources.
//!
//! - A *view* is one list of members. Whenever it changes, the members *synchronize* their replicas of the CIB.
//! - A *cold start* is a view in which no member has had quorum since its daemon started.
//! - An *absent* node is not a member, and has not been confirmed as off. Its [`Standing`] is what the status records
//!   of it, such as `Lost` or `Left` (cleanly). It has none if nothing is known of it.
//! - A *silent* member is reachable, but was excluded because it did not synchronize in time. Its daemon probably
//!   hangs.
//! - A node's [*lease*](crate::controller::leases) is the time that it has to stop its resources after it has lost
//!   contact. Without fencing, the others wait for that time instead.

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
    /// Until when a silent member may be running resources that no replica knows of. [`Self::after_view`] extends
    /// `until` to this time, in every view that has a silent member.
    silent_until: Option<Duration>,
    /// The nodes whose daemon has restarted without notice and has not rejoined yet, and when their failure timeout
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
    pub(super) fn await_newer_configuration(&mut self, cx: &Context) {
        if configuration::has_resources(cx.document()) {
            let wait = cx.properties().cold_start_wait().unwrap_or(DEADTIME);
            self.extend_until(cx.now.mono + wait);
        }
    }

    /// Replaces the end of the pause, even by an earlier time.
    pub(super) fn pause_until(&mut self, until: Duration) {
        self.until = Some(until);
    }

    /// Makes the pause last at least until this time.
    fn extend_until(&mut self, until: Duration) {
        self.until = self.until.max(Some(until));
    }

    /// Lets planning continue at once.
    pub(super) fn end(&mut self) {
        self.until = None;
        self.restarting.clear();
    }

    /// Decides how long planning waits in a view that has just been synchronized.
    ///
    /// The end of the pause is decided in four steps, each of which takes precedence over those before it:
    ///
    /// 1. The kind of view sets the basic wait. A cold start replaces the current pause. So does a gain of quorum,
    ///    unless [`must_complete_cold_start`]. A loss of quorum can only extend it, and any other view keeps it.
    /// 2. A gain of quorum extends the pause until the leases of absent nodes have expired, if it relies on leases.
    /// 3. If no node is absent, the pause is canceled.
    /// 4. If a member is silent, the pause lasts at least until `silent_until`, even if step 3 has canceled it.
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
            // A loss of quorum is first reported as a view of this node alone, and the other survivors join it later. A
            // pair has no other survivors. A partition that has to stop its resources cannot afford to wait.
            self.extend_until(now + STRAGGLER_WAIT);
        }

        if gains_quorum && cx.relies_on_leases() {
            // An absent node may have been in a quorum with some of these members, and may not have noticed yet that
            // that quorum has ended. It gets the time to notice, and to stop its resources.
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
        let wait = cold_start_wait(cx, now - first_view);

        // Nodes that had left cleanly before this daemon restarted are not about to start.
        let have_all_left = absent_nodes(cx).all(|node| cx.standing(*node) == Some(Standing::Left));
        // A new daemon forms its first ring before it has reached the quorum device. A plan would stop all resources.
        let awaits_vote = !cx.has_quorum() && cx.settings().conf.device.is_some();

        self.until = if have_all_left && !awaits_vote { None } else { Some(now + wait) };
    }

    /// Replaces the current pause by a short one, unless the wait of a cold start has to continue.
    fn after_gaining_quorum(&mut self, cx: &Context) {
        if !must_complete_cold_start(cx) {
            self.until = None;
        }

        // Links recover one after the other, so an absent node may be only a moment behind.
        self.extend_until(cx.now.mono + STRAGGLER_WAIT);
    }

    /// Sets `silent_until` if the synchronization has excluded a silent member that may run unknown resources.
    ///
    /// `exchange` has what the other members reported when they synchronized.
    pub(super) fn after_exchange(&mut self, cx: &Context, exchange: &Exchange) {
        // A current status shows what a silent member runs.
        if is_adopted_status_current(exchange) {
            return;
        }
        let silent = cx.membership.silent_members();
        if silent.is_empty() {
            return;
        }
        // Fencing stops whatever a silent member runs.
        if cx.fences_unknown_nodes() {
            return;
        }

        // The silent member may have started resources in another quorum, of which no replica here has a trace. By this
        // time, its supervisor must have stopped those resources or replaced its daemon.
        self.silent_until = Some(cx.now.mono + longest_lease(cx, silent) + HUNG_MARGIN);
    }
}

/// Whether the wait of a cold start continues although the partition has gained quorum.
///
/// This concerns the *last running* node: its disk records that it was the only member when it could last commit, so
/// no other node has a newer configuration. The sequence is:
///
/// 1. The node starts alone and without quorum. That view is a cold start, and begins the wait for absent nodes.
/// 2. During the wait, a witness or an administrator gives it quorum, although no other node has joined.
/// 3. A view that no node has joined is never reported as a cold start, so it counts as an ordinary gain of quorum.
///
/// That would cut the wait down to [`STRAGGLER_WAIT`]. However, an absent node of which nothing is known may still be
/// booting, and gets the whole wait before it is fenced.
fn must_complete_cold_start(cx: &Context) -> bool {
    let was_last_running = cx.replica().mark().is_last();
    was_last_running && absent_nodes(cx).any(|node| cx.standing(*node).is_none())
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
    // The absent nodes are fenced after the wait, so they get enough time to boot.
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

/// Whether the replica that all members adopt comes straight from the newest view in which any of them had quorum.
///
/// Such a replica has the status of the last quorum that these members know of, including what that quorum started on
/// a member that is silent now. Any other replica may have missed those starts.
///
/// A view is identified by the sequence number of its ring, which is higher for a newer view. Each member reports two
/// of them: in `position`, the last view in which it was in sync, and in `last_quorate`, the last one in which it also
/// had quorum (0 if there was none).
fn is_adopted_status_current(exchange: &Exchange) -> bool {
    // `source` is a member that had the adopted replica before the exchange.
    let Some(source) = exchange.holders().next() else { return false };
    let Some(position) = &source.position else { return false };
    let source_ring_seq = ring_from_wire(position.ring.as_ref()).seq;

    let source_had_quorum = source_ring_seq == source.last_quorate;
    let newest_quorate_ring_seq = exchange.hellos.values().map(|hello| hello.last_quorate).max();
    source_had_quorum && Some(source_ring_seq) == newest_quorate_ring_seq
}
