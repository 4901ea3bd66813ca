//! Leases: without fencing, a node that loses quorum stops its resources within a known time, its *lease*. The other
//! nodes recover them after that time.
//!
//! This file has the side that loses quorum, and [`expiry`] has the side that waits. After a loss of quorum:
//!
//! 1. [`Leases::on_quorum`] starts the lease and cancels the running starts. The coordinator of this partition gets
//!    [`COORDINATOR_TIME`] to direct the stops.
//! 2. Then [`Leases::enforce`] stops the remaining resources locally, in the configured order. Unmanaged resources are
//!    exempt if this node has published them in its [`terms`], so that the others do not recover them.
//! 3. A resource that still runs when the lease expires has *overrun* it. It is reported, and its stop is retried.
//!
//! The lease also starts if the other members exclude this one, or if a new daemon has inherited running resources
//! from the previous one and gains no quorum in time.
//!
//! If the daemon exits or hangs, its parent process, the *supervisor*, stops the resources.
//! [`Leases::instruct_supervisor`] sends it the conditions in advance.

mod expiry;
mod guests;
pub(crate) mod holds;
mod received;
mod terms;

use std::collections::BTreeSet;
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_api::trouble::Trouble;
use crm_core::model::status::history;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::{LeaseTerms, Order, Receipt};

use super::context::{Context, StatusWriter};
use super::events::{Event, ResourceEvent};
use super::execution::{Execution, StopPolicy};
use super::lifecycle::Lifecycle;
use super::outbox::Outbox;
use super::{Effect, Saved};
use crate::stops::{Sequence, StopRules};
use crate::watch::Instruction;
pub use expiry::{
    HUNG_MARGIN, clean_up_holds, longest_lease, on_expiry, on_fenced, stopped_within,
};

/// How long the coordinator of a partition without quorum has to stop the resources. Then each node stops its own.
const COORDINATOR_TIME: Duration = Duration::from_millis(500);
/// How long resources keep running after their daemon has exited, unless the failure timeout is awaited.
const UNSUPERVISED_TIME: Duration = Duration::from_millis(500);
/// If a daemon does not return from its restart, its resources are stopped this long before the announced time.
const RESTART_MARGIN: Duration = Duration::from_secs(1);

/// What the supervisor does with this node's resources if the daemon exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnExit {
    /// They keep running: there is fencing, or everything has been handed over.
    KeepRunning,
    /// They are stopped, unless another daemon takes over at once.
    Stop,
    /// They are stopped, but after a crash the next daemon may take over until the failure timeout expires.
    AwaitTimeout,
    /// They keep running during a restart that the daemon has announced to the other members. `has_left` only makes
    /// the value change when the daemon leaves the cluster, so that the instruction is sent again.
    AwaitRestart { has_left: bool },
}

/// What the supervisor was last instructed to do. Its times are absolute, so it does not change as time passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Instructed {
    on_exit: OnExit,
    hang_deadline: Option<Duration>,
}

/// This node's lease, and on the coordinator the leases of lost nodes.
#[derive(Clone, Debug, Default)]
pub struct Leases {
    /// A daemon that has inherited running resources must have quorum by then.
    join_by: Option<Duration>,
    /// The lease has started, so everything has to be stopped. This stays set after its expiry, until quorum returns.
    must_stop: bool,
    /// When this node begins to stop its resources without a coordinator.
    local_stops_at: Option<Duration>,
    /// When the lease expires; none before it starts and after it has expired.
    expires_at: Option<Duration>,
    /// If the daemon hangs at this time, the supervisor kills it and stops the resources itself. It is the time at
    /// which the local stops have to begin: `join_by`, or else `local_stops_at`. Unlike those, it is kept when it has
    /// passed.
    hang_deadline: Option<Duration>,
    /// The resources that this node is stopping by itself.
    sequence: Sequence,
    /// The virtual machines whose stop waits for the services in them.
    guests: guests::Guests,
    /// Resources that were still running when the lease expired and have not stopped since. Other nodes may run them.
    overrun: BTreeSet<String>,
    terms: terms::TermsState,
    /// The terms of other members for which this one still owes a receipt.
    unconfirmed: received::Unconfirmed,
    instructed: Option<Instructed>,
    /// When the supervisor stops the resources during an announced restart.
    restart_deadline: Option<Duration>,
    expiry: expiry::Expiry,
}

impl Leases {
    /// Continues the previous daemon's countdown: it had `left` before its resources had to stop. The monotonic clock
    /// is zero when this daemon starts, so that duration is also the deadline.
    pub fn inherit(&mut self, left: Duration, execution: &Execution) {
        self.join_by = if execution.running().is_empty() { None } else { Some(left) };
        self.hang_deadline = self.join_by;
    }

    /// Restores the stop order and the exemptions that the previous daemon has saved.
    pub fn restore_stop_rules(&mut self, saved: Option<&Saved>, execution: &Execution) {
        match saved.and_then(|saved| StopRules::parse(&saved.text)) {
            Some(rules) => self.terms.restore(rules),
            // Nothing was saved. Adopting a resource exempts it at once if it is unmanaged.
            None => {
                for resource in execution.running().keys() {
                    self.terms.adopt(resource);
                }
            }
        }
    }

    /// Whether this node has lost quorum and has little time to stop its resources.
    pub fn must_stop(&self) -> bool {
        self.must_stop
    }

    /// How `execution` has to treat the results of operations while the lease runs.
    pub fn stop_policy(&self) -> StopPolicy<'_> {
        StopPolicy { awaits_plan: self.local_stops_at.is_some(), retried: &self.overrun }
    }

    pub fn wake_at(&self) -> Option<Duration> {
        let own = [self.join_by, self.local_stops_at, self.expires_at, self.guests.wake_at()];
        let parts = [self.sequence.wake_at(), self.terms.wake_at(), self.expiry.wake_at()];
        own.into_iter().chain(parts).flatten().min()
    }

    pub fn on_resource(&mut self, cx: &Context, event: ResourceEvent) {
        match event {
            ResourceEvent::Changed => self.terms.note_change(),
            ResourceEvent::Adopted(resource) => self.terms.adopt(&resource),
            ResourceEvent::Settled(resource) => {
                self.overrun.remove(&resource);
                self.sequence.remove(&resource);
            }
            ResourceEvent::Failed { resource, operation } => {
                self.sequence.failed(&resource, &operation, cx.now.mono)
            }
        }
    }

    /// A member has published its terms.
    pub fn on_terms(
        &mut self,
        cx: &mut StatusWriter<'_>,
        from: NodeId,
        terms: &LeaseTerms,
        out: &mut Outbox,
    ) {
        self.unconfirmed.on_terms(cx, from, terms, out);
    }

    /// A write to the local disk has ended.
    pub fn on_written(&mut self, cx: &Context, out: &mut Outbox) {
        self.unconfirmed.on_written(cx, out);
    }

    pub fn on_receipt(&mut self, cx: &Context, from: NodeId, receipt: &Receipt) {
        self.terms.on_receipt(cx, from, receipt);
    }

    /// Without fencing, losing quorum starts the lease; regaining it ends the lease.
    pub fn on_quorum(
        &mut self,
        cx: &Context,
        execution: &Execution,
        had_quorum: bool,
        has_quorum: bool,
        out: &mut Outbox,
    ) {
        if has_quorum {
            self.must_stop = false;
            self.join_by = None;
            self.local_stops_at = None;
            self.expires_at = None;
            self.hang_deadline = None;

            // Other nodes may already run a resource that has outlasted the lease, so it is still stopped. The
            // coordinator decides on the rest again.
            self.sequence.retain(|resource| self.overrun.contains(resource));
        } else if had_quorum && !self.must_stop && cx.relies_on_leases() {
            self.start(cx, execution, COORDINATOR_TIME, out);
        }
    }

    /// Starts the lease. This node stops its resources by itself after `delay`.
    fn start(&mut self, cx: &Context, execution: &Execution, delay: Duration, out: &mut Outbox) {
        self.join_by = None;
        self.must_stop = true;
        self.local_stops_at = Some(cx.now.mono + delay);
        self.expires_at = Some(cx.now.mono + holds::configured_lease(cx.document()));
        self.hang_deadline = self.hang_deadline.or(self.local_stops_at);

        out.raise(Event::LeaseStarted);
        self.cancel_starts(execution, out);
    }

    /// Kills the operations in progress except stops, demotions and notifications, because a resource that is starting
    /// would have to be stopped again.
    fn cancel_starts(&self, execution: &Execution, out: &mut Outbox) {
        // A killed probe counts as a failure. The probe of an unmanaged resource is no reason to cause one.
        let may_finish = |order: &Order| {
            order.operation == "monitor" && self.terms.is_unmanaged(&order.resource)
        };
        if execution.in_progress().all(may_finish) {
            return;
        }
        out.push(Effect::EndStarts);
    }

    /// The resources that this node must stop if it has no quorum.
    fn owed_stops(&self, execution: &Execution) -> Vec<String> {
        let rules = self.terms.rules();
        execution
            .running()
            .iter()
            .filter(|(id, service)| rules.covers(id, service))
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// Keeps the terms up to date, and stops, in order, what the coordinator has not stopped in time.
    /// `is_reset_assumed` is true if other nodes would assume that this node resets itself when they lose it.
    pub fn enforce(
        &mut self,
        cx: &Context,
        lifecycle: &Lifecycle,
        execution: &Execution,
        is_reset_assumed: bool,
        out: &mut Outbox,
    ) {
        self.terms.update(cx, lifecycle, execution, is_reset_assumed, out);
        self.start_if_outside_cluster(cx, execution, out);

        let now = cx.now.mono;
        let has_expired = take_if_passed(&mut self.expires_at, now);
        let must_stop_locally = take_if_passed(&mut self.local_stops_at, now);
        if must_stop_locally || has_expired {
            // Cancel again: a probe may have been repeated since the lease started, and would delay the stop.
            self.cancel_starts(execution, out);
            self.sequence.extend(self.owed_stops(execution));
        }
        if has_expired {
            self.note_overrun(cx, out);
        }

        let is_lease_running = self.expires_at.is_some();
        self.guests.update(cx, is_lease_running);
        self.continue_stopping(cx, execution, out);
    }

    /// Starts the lease in the two cases that are no loss of quorum. No coordinator plans for this node then, so its
    /// stops begin at once.
    fn start_if_outside_cluster(&mut self, cx: &Context, execution: &Execution, out: &mut Outbox) {
        // The daemon has inherited resources, and has not gained quorum in time.
        if take_if_passed(&mut self.join_by, cx.now.mono) {
            if is_recovered_after_lease(cx) {
                self.start(cx, execution, Duration::ZERO, out);
            } else {
                // No other node starts these resources on its own, so they keep running.
                self.hang_deadline = None;
            }
        }

        // The other members continue without this one, and will start what it runs.
        if cx.membership.is_self_excluded() && !self.must_stop && cx.relies_on_leases() {
            self.start(cx, execution, Duration::ZERO, out);
        }
    }

    /// The lease has expired. Remembers and logs the resources that have not stopped.
    fn note_overrun(&mut self, cx: &Context, out: &mut Outbox) {
        self.overrun = self.sequence.remaining().map(str::to_string).collect();
        if self.overrun.is_empty() {
            return;
        }

        let active: Vec<String> = self.overrun.iter().cloned().collect();
        let names = active.join(", ");
        let text = format!(
            "not stopped within the lease, so other nodes may start them too: {names} (see the quorum-lease property)"
        );
        out.record(Entry { active, ..Entry::new(Code::LeaseOverrun, &cx.local_name(), text) });
    }

    /// Drops the resources that no longer have to be stopped locally, and begins those that are next in the stop order.
    fn continue_stopping(&mut self, cx: &Context, execution: &Execution, out: &mut Outbox) {
        if self.sequence.remaining().next().is_none() {
            return;
        }

        let running = execution.running();
        let rules = self.terms.rules();
        let is_owed = |id: &str| {
            let Some(service) = running.get(id) else { return false };
            if !rules.covers(id, service) {
                return false;
            }
            if self.must_stop {
                return true;
            }
            // Quorum is back, and the resource has overrun the lease. It is stopped until the coordinator knows of it.
            !is_up_to_coordinator(cx, id)
        };
        self.sequence.retain(is_owed);
        self.overrun.retain(|id| is_owed(id));

        let busy: BTreeSet<&str> =
            execution.in_progress().map(|order| order.resource.as_str()).collect();
        let is_busy = |id: &str| busy.contains(id) || self.guests.delays_stop_of(id);
        for operation in self.sequence.ready(&rules.order, running, is_busy, cx.now.mono) {
            out.raise(Event::StopDue(Box::new(operation)));
        }
    }

    /// Sends the supervisor what to do if this daemon exits or hangs, whenever that changes.
    pub fn instruct_supervisor(
        &mut self,
        cx: &Context,
        lifecycle: &Lifecycle,
        execution: &Execution,
        out: &mut Outbox,
    ) {
        if lifecycle.is_aborted() {
            return;
        }

        let on_exit = on_exit(cx, lifecycle);
        // A hung daemon matters only if it has resources to stop, and the supervisor would stop them.
        let hang_deadline = match self.hang_deadline {
            Some(_) if on_exit == OnExit::KeepRunning => None,
            Some(_) if self.owed_stops(execution).is_empty() => None,
            deadline => deadline,
        };
        let instructed = Some(Instructed { on_exit, hang_deadline });
        if self.instructed == instructed {
            return;
        }
        self.instructed = instructed;

        let now = cx.now.mono;
        let stop_after = match on_exit {
            OnExit::KeepRunning => None,
            OnExit::Stop | OnExit::AwaitTimeout => Some(UNSUPERVISED_TIME),
            OnExit::AwaitRestart { .. } => {
                let announced = lifecycle.restart_timeout().unwrap_or_default();
                let timeout = announced.saturating_sub(RESTART_MARGIN);
                // The deadline is fixed by the first instruction, so that repeating it does not extend the restart.
                let deadline = self.restart_deadline.get_or_insert(now + timeout);
                Some(deadline.saturating_sub(now))
            }
        };
        out.push(Effect::Guard(Instruction {
            stop_after,
            awaits_timeout: on_exit == OnExit::AwaitTimeout,
            lease: hang_deadline.map(|due| due.saturating_sub(now)),
        }));
    }

    /// A view begins, in which no member has sent a message yet.
    pub fn begin_view(&mut self, view: &View, now: Duration) {
        self.expiry.begin_view(view, now);
    }

    /// A message of a member has been delivered in the current view.
    pub fn note_heard(&mut self, from: NodeId) {
        self.expiry.note_heard(from);
    }

    /// On the coordinator: times the leases and announced restarts of absent nodes, and broadcasts their expiry.
    pub fn announce_expired(&mut self, cx: &Context, out: &mut Outbox) {
        self.expiry.announce(cx, out);
    }

    /// Whether the coordinator waits for the lease of a lost node, after which it recovers the node's resources.
    pub fn awaits_expiry(&self, cx: &Context) -> bool {
        self.expiry.is_awaited(cx)
    }

    /// This member no longer coordinates. Its successor starts the timers anew.
    pub fn step_down(&mut self) {
        self.expiry.stop_timers();
    }

    pub fn warnings(&self, cx: &Context) -> Vec<Trouble> {
        let mut warnings = Vec::new();
        if !self.overrun.is_empty() {
            let resources = self.overrun.iter().cloned().collect();
            warnings.push(Trouble::NotStopped { resources });
        }
        warnings.extend(expiry::hold_warnings(cx));

        if !cx.is_fencing_enabled() && cx.ignores_quorum() {
            warnings.push(Trouble::NothingPrevents);
        }
        if cx.relies_on_leases() && cx.nodes().len() > 1 {
            warnings.push(Trouble::FencingOff);
        }
        warnings
    }
}

/// Whether other nodes start the resources of this one after its lease, without an operator's confirmation.
pub fn is_recovered_after_lease(cx: &Context) -> bool {
    cx.relies_on_leases() && !cx.needs_confirmation() && cx.nodes().len() > 1
}

/// Clears a deadline that has passed, and returns whether it has.
fn take_if_passed(deadline: &mut Option<Duration>, now: Duration) -> bool {
    deadline.take_if(|at| now >= *at).is_some()
}

/// Whether the coordinator decides on a resource once this node has quorum again. It does so for those in this node's
/// history, and may start other resources on top of them.
fn is_up_to_coordinator(cx: &Context, resource: &str) -> bool {
    cx.is_in_sync()
        && history::resources(cx.document(), cx.local()).any(|history| history.id() == resource)
}

/// Decides what the supervisor does if the daemon exits now.
fn on_exit(cx: &Context, lifecycle: &Lifecycle) -> OnExit {
    if !is_recovered_after_lease(cx) {
        return OnExit::KeepRunning;
    }

    let has_left = lifecycle.has_left();
    if lifecycle.is_restart_announced() {
        // The others would lose quorum when this daemon leaves.
        if is_needed_for_quorum(cx) {
            return OnExit::Stop;
        }
        // The others could form a quorum that knows nothing of the restart, and would recover the resources.
        if lifecycle.may_be_forgotten(cx) {
            return OnExit::Stop;
        }
        return OnExit::AwaitRestart { has_left };
    }
    // The daemon has left cleanly, after handing over its resources.
    if has_left {
        return OnExit::KeepRunning;
    }

    // Any other exit, such as a crash, is unannounced. Without quorum, the resources have to stop anyway.
    if !cx.has_quorum() {
        return OnExit::Stop;
    }
    // The others begin the lease only after this node's failure timeout, which gives the next daemon time to start.
    OnExit::AwaitTimeout
}

/// Whether no quorum remains without this node. A configured quorum device is assumed to give its votes; ping nodes are
/// not counted on.
fn is_needed_for_quorum(cx: &Context) -> bool {
    let conf = &cx.settings().conf;
    let members = cx.members();
    let has_quorum_device = conf.quorum_options.device.is_some();

    members.len() <= 1 || conf.needs_for_quorum(members, cx.local(), has_quorum_device)
}

#[cfg(test)]
mod tests;
