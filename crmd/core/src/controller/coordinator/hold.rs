//! Periods in which nothing is planned, because absent nodes may be about to join or may still run resources.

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
const STRAGGLERS: Duration = Duration::from_millis(700);

/// How long a cold start waits for absent nodes if acting without them can do no harm.
const COLD_START: Duration = Duration::from_millis(1500);
/// The default of `dc-deadtime`.
const DEADTIME: Duration = Duration::from_secs(20);

/// `elapsed` is the time since this daemon's first view.
fn cold_start_wait(cx: &Context, elapsed: Duration) -> Duration {
    if let Some(configured) = cx.properties().cold_start_wait() {
        return configured;
    }
    if !configuration::has_resources(cx.document()) {
        return COLD_START;
    }
    if cx.fences_unknown_nodes() {
        return DEADTIME;
    }

    let may_act_beside_others = cx.ignores_quorum() || (cx.has_quorum() && cx.is_two_node());
    if may_act_beside_others {
        // Every view of a partition that never gains quorum is a cold start. The time therefore counts from the first
        // one, or it would delay each later failover as well.
        return DEADTIME.saturating_sub(elapsed).max(COLD_START);
    }
    COLD_START
}

/// Whether a partition without quorum keeps its resources running.
fn keeps_resources(cx: &Context) -> bool {
    cx.ignores_quorum() || cx.freezes_without_quorum()
}

#[derive(Clone, Debug, Default)]
pub(super) struct Hold {
    until: Option<Duration>,
    /// When the first view of a cold start was synchronized.
    first_view: Option<Duration>,
    /// Until when a silent member may be running resources that no replica knows of.
    silent_until: Option<Duration>,
    /// The excluded nodes whose new daemon has been heard, and when their failure timeout expires.
    restarting: BTreeMap<NodeId, Duration>,
}

impl Hold {
    pub(super) fn until(&self) -> Option<Duration> {
        self.until.into_iter().chain(self.restarting.values().copied()).min()
    }

    pub(super) fn is_active(&self, cx: &Context) -> bool {
        let is_awaited = |(node, until): (&NodeId, &Duration)| {
            cx.now.mono < *until && cx.standing(*node) == Some(Standing::Lost)
        };
        self.until.is_some_and(|until| cx.now.mono < until)
            || self.restarting.iter().any(is_awaited)
    }

    pub(super) fn expire(&mut self, cx: &Context) {
        self.until.take_if(|until| cx.now.mono >= *until);
        self.restarting.retain(|_, until| cx.now.mono < *until);
    }

    /// A node is not fenced sooner for having a new daemon than for staying silent. A lease waits for the timeout anyway.
    pub(super) fn await_new_daemon(&mut self, cx: &Context, node: NodeId, remaining: Duration) {
        if cx.is_fencing_enabled() {
            self.restarting.insert(node, cx.now.mono + remaining);
        }
    }

    pub(super) fn await_current_nodes(&mut self, cx: &Context) {
        if configuration::has_resources(cx.document()) {
            let wait = cx.properties().cold_start_wait().unwrap_or(DEADTIME);
            self.until = self.until.max(Some(cx.now.mono + wait));
        }
    }

    pub(super) fn pause_until(&mut self, until: Duration) {
        self.until = Some(until);
    }

    pub(super) fn release(&mut self) {
        self.until = None;
        self.restarting.clear();
    }

    pub(super) fn after_view(&mut self, cx: &Context, had_quorum: bool, is_cold_start: bool) {
        let now = cx.now.mono;
        self.restarting.retain(|node, _| !cx.is_member(*node));
        let may_run = |node: &&_| !cx.is_member(**node) && !cx.cib.is_confirmed_off(**node);
        let absent = || cx.nodes().keys().filter(may_run);
        let gains_quorum = cx.has_quorum() && !had_quorum;
        if is_cold_start {
            // Nodes that were down before this daemon restarted are not about to start.
            let is_waiting = absent().any(|node| cx.standing(*node) != Some(Standing::Left));
            let elapsed = now - *self.first_view.get_or_insert(now);
            self.until = is_waiting.then_some(now + cold_start_wait(cx, elapsed));
        } else if gains_quorum {
            // The last node may gain quorum soon after its start. An unknown node still gets the whole time before it is fenced.
            let is_cold =
                cx.replica().mark().is_last() && absent().any(|node| cx.standing(*node).is_none());
            // Links recover one after the other, so an absent node may be only a moment behind.
            self.until = self.until.filter(|_| is_cold).max(Some(now + STRAGGLERS));
        } else if had_quorum && !cx.has_quorum() && keeps_resources(cx) && cx.nodes().len() > 2 {
            // The ring reports a loss of quorum with a view of this node alone, and finds the other survivors afterwards.
            self.until = self.until.max(Some(now + STRAGGLERS));
        }
        if gains_quorum && cx.relies_on_leases() {
            // An absent node may have been in a quorum with some of these members, and need not have noticed its end yet.
            self.until = self.until.max(Some(now + stopped_within(cx, absent())));
        }
        if absent().next().is_none() {
            self.until = None;
        }
        if !cx.membership.silent_members().is_empty() {
            self.until = self.until.max(self.silent_until);
        }
    }

    /// The members have synchronized without one that hangs. Its resources are known only if the winning status has had
    /// quorum up to this view. Otherwise it may have been in another quorum, of which no member has a trace, and nothing
    /// is planned until its supervisor has stopped its resources or replaced its daemon.
    pub(super) fn after_exchange(&mut self, cx: &Context, exchange: &Exchange) {
        let latest = exchange.hellos.values().map(|hello| hello.last_quorate).max();
        let is_current = exchange.holders().next().is_some_and(|holder| {
            let ring = holder.position.as_ref().map(|at| ring_from_wire(at.ring.as_ref()).seq);
            ring == Some(holder.last_quorate) && ring == latest
        });
        let silent = cx.membership.silent_members();
        if !is_current && !silent.is_empty() && !cx.fences_unknown_nodes() {
            self.silent_until = Some(cx.now.mono + longest_lease(cx, silent) + HUNG_MARGIN);
        }
    }
}
