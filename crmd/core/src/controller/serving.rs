//! Whether this partition is serving, and what follows from that while some node is absent.
//!
//! The side that has been serving wins a reunion, so the time is stored in the mark. A node that has started alone leaves the
//! witness's vote, and the first shot in a pair, to a peer that may be serving.

use std::time::Duration;

use crm_messaging::config::EngineKind;

use super::context::Context;
use super::execution::Execution;
use super::fencing::devices::longest_delay;
use super::outbox::Outbox;
use super::{Effect, LastRun, Service};
use crate::replication::Activity;

/// The bounds of the interval at which the time is stored. Within them, it is as long as the partition has served apart.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(1);
const LONGEST_INTERVAL: Duration = Duration::from_secs(600);
/// How long a peer waits for a daemon that has announced a restart, if this daemon does not know what was announced.
const USUAL_RESTART: Duration = Duration::from_secs(120);

/// A period in which this partition serves without some node.
#[derive(Clone, Copy, Debug)]
struct Apart {
    since: Duration,
    store_at: Duration,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Serving {
    since: Option<Duration>,
    /// As of the last time that this member was in sync.
    runs_services: bool,
    is_majority: bool,
    apart: Option<Apart>,
    /// The time within which the previous daemon has announced to be back.
    announced_restart: Option<Duration>,
    /// Until when an outdated node leaves it to its peer to fence first.
    peer_has_turn_until: Option<Duration>,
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

    /// For a `Hello`.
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

            let is_service = |service: &Service| {
                service.agent.as_ref().is_none_or(|agent| agent.class != "stonith")
            };
            self.runs_services =
                cx.may_run_services() && execution.running().values().any(is_service);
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
        self.rank_for_vote(cx, out);
    }

    fn store_service(
        &mut self,
        cx: &mut Context,
        is_serving: bool,
        may_start: bool,
        out: &mut Outbox,
    ) {
        let is_absent = |node: &&_| cx.cib.is_listed(**node) && !cx.is_member(**node);
        let mut absent = cx.nodes().keys().filter(is_absent).peekable();
        if absent.peek().is_none() {
            self.apart = None;
            return;
        }

        let is_confirmed = cx.may_commit() && absent.any(|node| cx.cib.is_confirmed_off(*node));
        let is_unguaranteed = is_confirmed || (may_start && !cx.may_commit());
        let parts = is_unguaranteed && !cx.roster.is_majority(cx.members());
        if !is_serving && !parts {
            self.apart = None;
            return;
        }

        let now = cx.now.mono;
        let apart = self.apart.get_or_insert(Apart { since: now, store_at: now });
        if now >= apart.store_at || (parts && cx.replica().mark().parting.is_none()) {
            apart.store_at = now + (now - apart.since).clamp(SHORTEST_INTERVAL, LONGEST_INTERVAL);
            let parts_in = parts.then(|| cx.ring());
            cx.cib.note_service(cx.now, parts_in, out);
        }
    }

    /// A new daemon that cannot reach its peer is more likely to be at fault than the peer. If the peer is alive, it fences this
    /// node when the announced restart is overdue. If that does not happen, this node fences the peer.
    fn follow_turn_of_peer(&mut self, cx: &mut Context, out: &mut Outbox) {
        if !(cx.is_outdated() && cx.is_stale() && cx.fences_unknown_nodes()) {
            self.peer_has_turn_until = None;
            return;
        }

        let turn = match cx.settings().last_run {
            // No peer fences a node that has stopped cleanly. A Corosync that has kept running has seen that peer.
            LastRun::Left if cx.settings().conf.engine == EngineKind::Corosync => Duration::ZERO,
            // Its quorum comes from a removed node, which proves nothing.
            LastRun::Left => return,
            LastRun::Restarting | LastRun::Active => {
                let restart = self.announced_restart.unwrap_or(USUAL_RESTART);
                restart + longest_delay(cx) + cx.properties().fencing_timeout()
            }
        };
        if cx.now.mono >= *self.peer_has_turn_until.get_or_insert(cx.now.mono + turn) {
            cx.authority.end_wait_for_peer();
            if !cx.is_outdated() {
                out.replan("the other node has neither returned nor fenced this one");
            }
        }
    }

    /// A node that may be stale yields the vote until it serves, and for as long as it has to leave a clone unpromoted.
    fn rank_for_vote(&mut self, cx: &Context, out: &mut Outbox) {
        let may_be_stale = cx.settings().conf.quorum_options.device.is_some()
            && !cx.authority.is_current()
            && !cx.replica().mark().is_last()
            && cx.minds_absent_commits();
        let yields = may_be_stale && (self.since.is_none() || !cx.withheld_promotions().is_empty());

        if std::mem::replace(&mut self.yields_vote, yields) != yields {
            out.push(Effect::YieldVote(yields));
        }
    }
}
