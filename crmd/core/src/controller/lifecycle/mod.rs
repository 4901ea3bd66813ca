//! How this daemon ends: a clean stop, an announced restart, or an exit without handing over.
//!
//! During an announced restart the node's resources keep running, and the other members start none of them. Without
//! fencing, nothing else keeps a resource from running twice, so that promise has to outlive their daemons: it is on
//! their disks before this daemon leaves the ring. Any quorum without this node then has a member that knows of it.

use std::collections::BTreeSet;
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_core::cib::{Version, parse};
use crm_core::model::status::{self, NodeState, Standing};
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{AttributeChange, Away};

use super::cib::configuration;
use super::context::{Context, StatusWriter};
use super::events::{Event, FencedNode};
use super::execution::Execution;
use super::membership::Exchange;
use super::outbox::Outbox;
use super::{Effect, watchdogs};
use crate::watch::Instruction;

/// The longest restart that may be announced, in seconds.
const MAX_RESTART_S: u64 = 3600;
/// How long a restarting daemon waits for the others to store its announcement.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// How far this daemon is on its way out.
#[derive(Clone, Debug, Default)]
pub struct Lifecycle {
    /// When a clean stop was requested.
    stopping_since: Option<Duration>,
    /// The configuration in which the stop was last requested, and the value of the attribute `shutdown`.
    stop_request: Option<(Version, u64)>,
    /// A restart was requested: the daemon exits, and is back within this time.
    restart_timeout: Option<Duration>,
    /// The ring in which the announcement was last delivered, and until when it waits to be stored.
    announced: Option<(RingId, Duration)>,
    /// Members that have the announcement on disk.
    stored_by: BTreeSet<NodeId>,
    has_left: bool,
    /// The daemon exits without having handed over its resources.
    is_aborted: bool,
}

impl Lifecycle {
    pub fn is_stopping(&self) -> bool {
        self.stopping_since.is_some()
    }

    /// The time within which the daemon will be back, if a restart was requested.
    pub fn restart_timeout(&self) -> Option<Duration> {
        self.restart_timeout
    }

    /// Whether a stop or a restart was requested.
    pub fn is_exiting(&self) -> bool {
        self.is_stopping() || self.restart_timeout.is_some()
    }

    pub fn is_restart_announced(&self) -> bool {
        self.announced.is_some()
    }

    pub fn has_left(&self) -> bool {
        self.has_left
    }

    pub fn is_aborted(&self) -> bool {
        self.is_aborted
    }

    pub fn has_ended(&self) -> bool {
        self.has_left || self.is_aborted
    }

    pub fn wake_at(&self, cx: &Context) -> Option<Duration> {
        let restart = self.announced.map(|(_, until)| until).filter(|until| *until > cx.now.mono);
        restart.into_iter().chain(self.shutdown_deadline(cx)).min()
    }

    /// Marks the daemon as having left the ring. Returns false if it had left before.
    pub fn leave(&mut self) -> bool {
        !std::mem::replace(&mut self.has_left, true)
    }

    /// Begins a clean stop.
    pub fn stop(&mut self, cx: &Context, execution: &Execution, out: &mut Outbox) {
        if self.is_stopping() {
            return;
        }
        self.stopping_since = Some(cx.now.mono);
        self.stop_request = Some((cx.replica().version().configuration(), cx.now.wall_ms / 1000));
        let name = cx.local_name();
        out.share(Entry::new(
            Code::StopRequested,
            &name,
            format!("clean stop requested on {name}"),
        ));
        // The configuration has no nodes before the first quorum, and nothing is planned for a node that it lacks.
        if cx.is_in_sync() && configuration::has_entry(cx.document(), cx.local()) {
            self.request_shutdown(cx, out);
        } else if !execution.may_run_resources(cx) {
            out.raise(Event::ReadyToLeave);
        }
    }

    /// Sets the attribute `shutdown`. The next plan moves this node's resources away, and ends with the order to leave.
    fn request_shutdown(&self, cx: &Context, out: &mut Outbox) {
        out.send(Body::Attribute(AttributeChange {
            node: cx.local_name(),
            name: "shutdown".into(),
            value: self.stop_request.map(|(_, seconds)| seconds.to_string()),
            ..AttributeChange::default()
        }));
    }

    /// Obeys the order to leave, unless resources still run here and the configuration has changed since the request.
    /// The order may then stem from a plan that left them unmanaged, while the next plan would start them elsewhere. A
    /// new request brings a new plan.
    pub fn on_shutdown_order(&mut self, cx: &Context, execution: &Execution, out: &mut Outbox) {
        let current = cx.replica().version().configuration();
        match self.stop_request {
            Some((requested, seconds))
                if requested != current && !execution.running().is_empty() =>
            {
                self.stop_request = Some((current, seconds + 1));
                self.request_shutdown(cx, out);
            }
            _ if watchdogs::must_stay_armed(cx, execution) => {
                let name = cx.local_name();
                let text = format!(
                    "the clean stop of {name} waits: unmanaged resources run there, and nodes that it cannot reach \
                     may count on its watchdog to reset it. Restore the connection, or confirm that those nodes \
                     are off: 'crm node clearstate NODE'"
                );
                out.log_failure("membership", &name, "", text);
            }
            _ => out.raise(Event::ReadyToLeave),
        }
    }

    /// Begins a restart, for example into a newer release. Nothing is moved or fenced if the daemon is back in time.
    pub fn restart(
        &mut self,
        cx: &Context,
        execution: &Execution,
        timeout: Duration,
        out: &mut Outbox,
    ) {
        if self.is_exiting() {
            return;
        }
        self.restart_timeout = Some(timeout);
        out.log("membership", "", "", "restart requested".into());
        if cx.is_in_sync() || cx.membership.is_refusing() {
            self.announce_restart(out);
        } else if cx.membership.is_self_excluded()
            // A node that has none of its addresses has no view, and nobody to announce anything to.
            || (cx.view().is_none() && !execution.may_run_resources(cx))
        {
            out.raise(Event::ReadyToLeave);
        }
    }

    /// Repeats a request to stop or restart after a view change.
    pub fn repeat_announcements(&self, cx: &Context, out: &mut Outbox) {
        if self.is_stopping() && !status::is_shutting_down(cx.document(), cx.local()) {
            self.request_shutdown(cx, out);
        }
        self.announce_restart(out);
    }

    fn announce_restart(&self, out: &mut Outbox) {
        if let Some(timeout) = self.restart_timeout {
            out.send(Body::Away(Away { seconds: timeout.as_secs() }));
        }
    }

    /// A member has announced a restart.
    pub fn on_announcement(
        &mut self,
        cx: &mut StatusWriter<'_>,
        from: NodeId,
        seconds: u64,
        out: &mut Outbox,
    ) {
        let name = cx.name_of(from);
        cx.update(|status| status.set_away(from, &name, seconds.min(MAX_RESTART_S)));
        let text = format!("the daemon of {name} restarts; its services keep running unmonitored");
        out.record(Entry::new(Code::RestartAnnounced, &name, text));
        if from == cx.local() {
            self.announced = Some((cx.ring(), cx.now.mono + STORE_TIMEOUT));
        }
        cx.persist(out);
        out.replan(format!("the daemon of {name} restarts"));
    }

    /// A member has the restarts of these nodes on its disk.
    pub fn on_stored(&mut self, cx: &Context, from: NodeId, restarting: &[u32]) {
        if restarting.contains(&cx.local().0) {
            self.stored_by.insert(from);
        }
    }

    /// Leaves once the restart is announced, no agent is running, and the others have stored the announcement.
    ///
    /// A member that sees this node leave without the announcement assumes a clean stop, and starts its resources. So
    /// it must have been delivered in this ring. A node that is alone waits: it may have just started or just been cut
    /// off, and still be a member for the others.
    pub fn leave_for_restart(&self, cx: &Context, execution: &Execution, out: &mut Outbox) {
        let Some((ring, wait_until)) = self.announced else { return };
        let is_delivered = ring == cx.ring() || cx.membership.is_self_excluded();
        let is_with_others = cx.has_quorum() && cx.members().len() >= cx.nodes().len().min(2);
        let is_stored = is_with_others && self.not_stored_by(cx).next().is_none();
        // A node list that takes effect without this node could leave it waiting for a node that has been removed.
        let is_ready = is_stored && cx.roster.is_stable();
        if is_delivered && !execution.is_busy() && (is_ready || cx.now.mono >= wait_until) {
            out.raise(Event::ReadyToLeave);
        }
    }

    /// No coordinator orders an excluded node to leave, so it leaves once it runs nothing.
    pub fn leave_if_excluded(&self, cx: &Context, execution: &Execution, out: &mut Outbox) {
        let is_idle = !execution.is_busy() && execution.running().is_empty();
        if self.is_stopping() && !self.has_ended() && cx.membership.is_self_excluded() && is_idle {
            out.raise(Event::ReadyToLeave);
        }

        // After a refusal, this member is not readmitted, so it could never announce its restart.
        let is_final = cx.membership.is_self_excluded() && cx.membership.has_refused_member();
        if is_final && self.restart_timeout.is_some() && !self.has_ended() {
            out.raise(Event::ReadyToLeave);
        }
    }

    /// Members that would not know of this restart after their own. One that has not synchronized is not waited for.
    fn not_stored_by<'a>(&'a self, cx: &'a Context) -> impl Iterator<Item = &'a NodeId> {
        let can_store = |node: NodeId| node != cx.local() && cx.membership.peers().contains(node);
        cx.members().difference(&self.stored_by).filter(move |node| can_store(**node))
    }

    /// Whether the others could form a quorum in which no member knows of this restart.
    pub fn may_be_forgotten(&self, cx: &Context) -> bool {
        let absent = cx.nodes().keys().filter(|node| !cx.is_member(**node));
        cx.roster.votes(self.not_stored_by(cx).chain(absent)) > cx.cib.total_votes() / 2
    }

    fn shutdown_deadline(&self, cx: &Context) -> Option<Duration> {
        let since = self.stopping_since.filter(|_| !self.has_ended())?;
        Some(since + cx.properties().shutdown_timeout())
    }

    /// Abandons a clean stop that takes too long. The others recover what is left here, after fencing.
    pub fn check_shutdown_timeout(&mut self, cx: &Context, out: &mut Outbox) {
        if self.shutdown_deadline(cx).is_some_and(|at| cx.now.mono >= at) {
            let text = "the clean shutdown did not finish within shutdown-escalation: this daemon exits, and the \
                        other nodes must recover the resources that still run here";
            self.abort(cx, text.into(), false, out);
        }
    }

    /// A node has been fenced. If it is this one, it was only cut off from its disks or network, or the device is wrong.
    /// Either way the others start its resources.
    pub fn on_fenced(&mut self, cx: &Context, target: &FencedNode, out: &mut Outbox) {
        if !target.is_dead || target.member() != Some(cx.local()) || self.is_aborted {
            return;
        }
        let reboot = cx.properties().panics_when_fenced();
        let at_once = Instruction { stop_after: Some(Duration::ZERO), ..Instruction::default() };
        out.push(Effect::Guard(at_once));
        let what = if reboot { "it restarts" } else { "everything here is stopped" };
        self.abort(
            cx,
            format!("this node was fenced and still runs: {what} (fence-reaction)"),
            reboot,
            out,
        );
    }

    fn abort(&mut self, cx: &Context, reason: String, reboot: bool, out: &mut Outbox) {
        out.record(Entry::new(Code::Aborted, &cx.local_name(), reason.clone()));
        self.is_aborted = true;
        out.raise(Event::Aborted { reason, reboot });
    }
}

/// At a cold start, restores the announced restarts that members have on their disks. Holders that have had quorum since
/// they started know better.
///
/// A stored record may be stale: the node may have returned since, and may run more than it did. So where unknown nodes
/// are fenced, it counts as unknown.
pub fn recall_restarts(cx: &mut StatusWriter<'_>, exchange: &Exchange) {
    let hellos = &exchange.hellos;
    if exchange.holders().any(|hello| hello.last_quorate > 0) {
        return;
    }
    let absent: Vec<NodeId> =
        cx.nodes().keys().filter(|node| !hellos.contains_key(node)).copied().collect();
    if cx.fences_unknown_nodes() {
        for node in absent {
            if cx.standing(node) == Some(Standing::Away) {
                cx.forget_node(node);
            }
        }
        return;
    }
    let stored = hellos.values().flat_map(|hello| &hello.away).filter_map(|text| parse(text).ok());
    cx.update(|status| {
        for state in stored {
            let state = NodeState::from_xml(&state);
            if state.number().map(NodeId).is_some_and(|node| {
                absent.contains(&node)
                    && status::standing(status.document(), node) != Some(Standing::Away)
            }) {
                status.put_node(state);
            }
        }
    });
}

#[cfg(test)]
mod tests;
