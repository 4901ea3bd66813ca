//! Tracks whether this partition is *serving*, which means that it runs services or may start them.
//!
//! That matters while some node is absent:
//!
//! - The side that has been serving wins a reunion, so the time of service is stored on disk, in the replica's mark.
//! - A node that has started alone gives way to a peer that may be serving. It yields the vote of the quorum device,
//!   and in a pair it lets the peer fence first.

use std::time::Duration;

use super::context::Context;
use super::execution::Execution;
use super::fencing::devices::longest_delay;
use super::outbox::Outbox;
use super::{Effect, LastRun, Service};
use crate::replication::Activity;

/// The bounds of the interval at which the time of service is stored. Within them, the interval is as long as the
/// partition has served without some node.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(1);
const LONGEST_INTERVAL: Duration = Duration::from_secs(600);
/// How long a peer waits for a daemon that has announced a restart, if this daemon does not know what was announced.
const USUAL_RESTART: Duration = Duration::from_secs(120);

/// A period in which this partition serves without some node.
#[derive(Clone, Copy, Debug)]
struct Apart {
    since: Duration,
    /// When the time of service is next stored.
    store_at: Duration,
}

/// The state of this partition's service. Whether it serves is known as of the last time that this member was in sync.
#[derive(Clone, Debug, Default)]
pub struct Serving {
    /// When the partition began to serve.
    since: Option<Duration>,
    /// The partition may run services, and this node runs a resource other than a fence device.
    runs_services: bool,
    /// The partition serves, and its members have a majority of the votes of all nodes.
    is_majority: bool,
    apart: Option<Apart>,
    /// The time within which the previous daemon has announced to be back.
    announced_restart: Option<Duration>,
    /// Until when an outdated node leaves it to its peer to fence first.
    peer_has_turn_until: Option<Duration>,
    /// The value of the last [`Effect::YieldVote`].
    yields_vote: bool,
}

impl Serving {
    pub fn set_announced_restart(&mut self, within: Option<Duration>) {
        self.announced_restart = within;
    }

    pub fn wake_at(&self, cx: &Context) -> Option<Duration> {
        let times = [self.apart.map(|apart| apart.store_at), self.peer_has_turn_until];
        times.into_iter().flatten().min().filter(|at| cx.is_in_sync() && *at > cx.now.mono)
    }

    /// What this member reports in its `Hello`, so that the sides of a reunion can be ranked.
    pub fn activity(&self, now: Duration) -> Activity {
        Activity {
            runs_services: self.runs_services,
            is_majority: self.is_majority,
            serving_for: self.since.map(|since| now.saturating_sub(since)),
        }
    }

    /// Follows the state of the partition. It `awaits_nodes` while planning is on hold for absent ones.
    pub fn update(
        &mut self,
        cx: &mut Context,
        execution: &Execution,
        awaits_nodes: bool,
        out: &mut Outbox,
    ) {
        if cx.is_in_sync() {
            self.follow_turn_of_peer(cx, out);

            self.follow_service(cx, execution, awaits_nodes, out);
        }
        self.rank_for_vote(cx, out);
    }

    fn follow_service(
        &mut self,
        cx: &mut Context,
        execution: &Execution,
        awaits_nodes: bool,
        out: &mut Outbox,
    ) {
        self.runs_services =
            cx.may_run_services() && !execution.running().values().all(is_fence_device);
        let may_start = !awaits_nodes && cx.condition_for_starts().is_none();
        let is_serving = may_start || (self.runs_services && !awaits_nodes);

        if is_serving {
            self.since.get_or_insert(cx.now.mono);
        } else if !cx.may_run_services() {
            self.since = None;
        }
        self.is_majority = self.since.is_some() && cx.roster.is_majority(cx.members());

        self.store_service(cx, is_serving, may_start, out);
    }

    /// Stores the time of service in the mark, at growing intervals, while some node is absent.
    ///
    /// A partition without a majority, such as one node of a pair, also stores a *parting* if it continues on an
    /// operator's confirmation, or may start resources without being able to commit. The absent nodes may then continue
    /// too, with a history of their own.
    fn store_service(
        &mut self,
        cx: &mut Context,
        is_serving: bool,
        may_start: bool,
        out: &mut Outbox,
    ) {
        let listed = cx.nodes().keys().copied().filter(|node| cx.cib.is_listed(*node));
        let absent: Vec<_> = listed.filter(|node| !cx.is_member(*node)).collect();
        if absent.is_empty() {
            self.apart = None;
            return;
        }

        let relies_on_confirmation =
            cx.may_commit() && absent.iter().any(|node| cx.cib.is_confirmed_off(*node));
        let may_diverge = relies_on_confirmation || (may_start && !cx.may_commit());
        let is_parting = may_diverge && !cx.roster.is_majority(cx.members());
        if !is_serving && !is_parting {
            self.apart = None;
            return;
        }

        let now = cx.now.mono;
        let apart = self.apart.get_or_insert(Apart { since: now, store_at: now });
        let is_new_parting = is_parting && cx.replica().mark().parting.is_none();
        if now >= apart.store_at || is_new_parting {
            let interval = (now - apart.since).clamp(SHORTEST_INTERVAL, LONGEST_INTERVAL);
            apart.store_at = now + interval;

            let parting_ring = is_parting.then(|| cx.ring());
            cx.cib.record_serving(cx.now, parting_ring, out);
        }
    }

    /// Lets the absent peer of an outdated node fence first.
    ///
    /// A new daemon that cannot reach its peer is more likely to be at fault than the peer. A live peer fences this
    /// node when the announced restart is overdue. If that does not happen, this node fences the peer.
    fn follow_turn_of_peer(&mut self, cx: &mut Context, out: &mut Outbox) {
        let waits_to_fence_peer = cx.is_outdated() && cx.is_stale() && cx.fences_unknown_nodes();
        if !waits_to_fence_peer {
            self.peer_has_turn_until = None;
            return;
        }

        let turn = match cx.settings().last_run {
            // No peer fences a node that has stopped cleanly, and that peer may be serving. This node's quorum comes from
            // a removed node or from a Corosync that has kept running, which proves nothing.
            LastRun::Left => return,
            LastRun::Restarting | LastRun::Active => {
                let restart = self.announced_restart.unwrap_or(USUAL_RESTART);
                restart + longest_delay(cx) + cx.properties().fencing_timeout()
            }
        };

        let turn_ends_at = *self.peer_has_turn_until.get_or_insert(cx.now.mono + turn);
        if cx.now.mono >= turn_ends_at {
            cx.authority.end_wait_for_peer();
            if !cx.is_outdated() {
                out.replan("the other node has neither returned nor fenced this one");
            }
        }
    }

    /// Decides whether the quorum device should prefer any other partition. A node that may be stale yields the vote
    /// until it serves, and for as long as it has to leave a clone unpromoted.
    fn rank_for_vote(&mut self, cx: &Context, out: &mut Outbox) {
        let may_be_stale = cx.settings().conf.quorum_options.device.is_some()
            && !cx.authority.is_current()
            && !cx.replica().mark().is_last()
            && cx.must_allow_for_absent_commits();
        let yields = may_be_stale && (self.since.is_none() || !cx.withheld_promotions().is_empty());

        if self.yields_vote != yields {
            self.yields_vote = yields;
            out.push(Effect::YieldVote(yields));
        }
    }
}

fn is_fence_device(service: &Service) -> bool {
    service.agent.as_ref().is_some_and(|agent| agent.class == "stonith")
}
