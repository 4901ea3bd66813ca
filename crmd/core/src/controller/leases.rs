//! Waiting periods: for missing nodes at a cold start, before a node that may be about to return is fenced, and, without
//! fencing, for the lease within which a node without quorum stops its resources.

pub(crate) mod holds;
mod terms;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::scalar::milliseconds;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Hello, LeaseOver, Order};

use super::features::Feature;
use super::membership::Phase;
use super::status::{self, Standing, property, property_is_on};
use super::wire::{ring_from_wire, ring_to_wire};
use super::{Controller, Effect, Saved};
use crate::stops::{Sequence, StopRules};
use crate::watch::Instruction;

/// How long a cold start without fencing waits for nodes that are missing.
const COLD_START: Duration = Duration::from_millis(1500);
/// The same with fencing, where who is missing gets fenced; `dc-deadtime` overrides it.
const COLD_START_FENCING: Duration = Duration::from_secs(20);
/// How long a partition that gets its quorum back waits for nodes that are still missing before it
/// plans, and before it fences them (design decision 5: damping).
const HEALING: Duration = Duration::from_millis(700);
const FENCE_GRACE: Duration = Duration::from_secs(2);
/// How long the coordinator of a partition without quorum has to stop the resources. After that, each node stops its own.
const TAKE_OVER: Duration = Duration::from_millis(500);
/// Added to a lease, because the two sides detect a partition at different times.
const MARGIN: Duration = Duration::from_millis(500);
/// The same for a member whose daemon hangs: its supervisor has to kill it first.
const HUNG_MARGIN: Duration = Duration::from_millis(26_500);
/// Added while it is uncertain that a majority is in the view. Also the interval at which an expiry is repeated.
const UNCERTAINTY: Duration = Duration::from_secs(1);
/// So long the services of a daemon that has died go on without one.
const UNWATCHED: Duration = Duration::from_millis(500);
/// What a daemon left that does not return from an announced restart is stopped so much before the
/// others take the node for lost.
const EARLY: Duration = Duration::from_secs(1);

/// What this node owes the others if there is no fencing: without quorum it stops everything in time.
#[derive(Debug, Default)]
pub(super) struct Lease {
    /// A daemon that has found services of an earlier one is to be with the quorum by then.
    join_by: Option<Duration>,
    /// Quorum was lost: everything has to be stopped, as fast as possible.
    pub(super) is_lost: bool,
    /// When this node begins to stop its resources without a coordinator.
    take_over_at: Option<Duration>,
    /// When the lease expires.
    end: Option<Duration>,
    /// `join_by` or else `take_over_at`. It stays when it has passed, and the supervisor holds the daemon to it.
    due: Option<Duration>,
    /// The resources that this node is stopping by itself.
    sequence: Sequence,
    /// Resources that were still running when the lease expired and have not stopped since. Other nodes may run them.
    overrun: BTreeSet<String>,
    terms: terms::Terms,
    /// What the guardian was told last: what becomes of the services, and when they are due to be stopped.
    instructed: Option<(OnExit, Option<Duration>)>,
    /// When the time is over in which this daemon has said that it will be back.
    back_by: Option<Duration>,
    /// Until when a member that hangs may run anything, for all that is known here.
    doubts_until: Option<Duration>,
    /// Members that have spoken in the present view, so they are in it.
    heard: BTreeSet<NodeId>,
}

/// What becomes of the services of this node should its daemon end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnExit {
    /// They go on: there is fencing, or everything has been handed over.
    GoOn,
    /// They are stopped unless another daemon is there in a moment.
    Stop,
    /// They go on for the time of a restart that the others know of. It is told again when the daemon has left.
    AwaitRestart { has_left: bool },
}

impl Lease {
    /// A message of a member was delivered in the present view.
    pub(super) fn heard(&mut self, from: NodeId) {
        self.heard.insert(from);
    }

    /// There is a new view, and nobody has spoken in it.
    pub(super) fn begin_view(&mut self) {
        self.heard.clear();
    }

    pub(super) fn wake_at(&self) -> Option<Duration> {
        let own = [self.join_by, self.take_over_at, self.end];
        own.into_iter().chain([self.sequence.wake_at(), self.terms.wake_at()]).flatten().min()
    }

    /// Whether quorum has just been lost, and the coordinator still directs the stops.
    pub(super) fn awaits_plan(&self) -> bool {
        self.take_over_at.is_some()
    }

    /// Resources that ought to be stopped and are not.
    pub(super) fn overrun(&self) -> impl Iterator<Item = &str> {
        self.overrun.iter().map(String::as_str)
    }

    /// Notes a failed operation. Returns whether the failure is to be recorded: a stop is retried until it succeeds once
    /// the lease has expired, and a recorded failure would block the resource instead.
    pub(super) fn note_failure(&mut self, order: &Order, now: Duration) -> bool {
        self.sequence.failed(&order.resource, &order.operation, now);
        order.operation != "stop" || !self.overrun.contains(&order.resource)
    }

    /// The resource does not run any more, or is started anew.
    pub(super) fn settled(&mut self, resource: &str) {
        self.overrun.remove(resource);
        self.sequence.remove(resource);
    }

    /// A resource has started, stopped or changed its role on this node.
    pub(super) fn note_change(&mut self) {
        self.terms.note_change();
    }

    /// A resource that this daemon has not started was found running.
    pub(super) fn adopt(&mut self, resource: &str) {
        self.terms.adopt(resource);
    }
}

impl Controller {
    pub(super) fn note_grace(&mut self, view: &View) {
        let before = self.view.as_ref();
        if view.quorate && !before.is_some_and(|v| v.quorate) {
            let was_here = |n: &NodeId| before.is_some_and(|v| v.members.contains(n));
            let is_away = |n: &&NodeId| !was_here(n) && !view.members.contains(n);
            let away = self.settings.nodes.keys().filter(is_away).copied().collect();
            self.grace = Some((self.now.mono + FENCE_GRACE, away));
        } else if let Some((_, away)) = &mut self.grace {
            // Who has come back and goes again is lost like anybody else.
            away.retain(|n| !view.members.contains(n));
        }
    }

    pub(super) fn note_holds(&mut self, view: &View, was_quorate: bool, cold: bool) {
        if cold {
            let cib = self.replica.cib();
            let configured = property(cib, "dc-deadtime").and_then(milliseconds);
            let wait = match configured {
                Some(ms) => Duration::from_millis(ms),
                None if self.fences_unknown_nodes() && status::has_resources(cib) => {
                    COLD_START_FENCING
                }
                None => COLD_START,
            };
            // Nodes that were down before this daemon restarted are not about to start.
            let is_missing = |node: &NodeId| {
                !view.members.contains(node) && status::standing(cib, *node) != Some(Standing::Left)
            };
            let is_waiting = self.settings.nodes.keys().any(is_missing);
            self.hold_until = is_waiting.then_some(self.now.mono + wait);
        }
        if view.quorate && !was_quorate && !cold {
            // Cables come back one after the other: who is missing may be a moment behind.
            self.hold_until = Some(self.now.mono + HEALING);
        }
        if view.quorate && !was_quorate && self.relies_on_leases() {
            // Who is missing may have had the quorum until a moment ago, with some of these members.
            let missing = self.settings.nodes.keys().filter(|n| !view.members.contains(n));
            let lease = self.longest_lease(missing);
            self.hold_until = self.hold_until.max(Some(self.now.mono + lease + MARGIN));
        }
        if self.settings.nodes.keys().all(|n| view.members.contains(n)) {
            self.hold_until = None;
        }
        let doubt = self.lease.doubts_until.filter(|_| !self.silence.nodes.is_empty());
        self.hold_until = self.hold_until.max(doubt);
    }

    /// Members have compared their replicas without one that hangs. What that one runs is known only if the status that
    /// holds has been with the quorum up to this view: else the node may have been in another quorum, of which no
    /// member has a trace. Then nothing is planned until its guardian has stopped what it ran, or replaced its daemon.
    pub(super) fn note_doubts(&mut self, holder: Option<&Hello>, hellos: &BTreeMap<NodeId, Hello>) {
        let latest = hellos.values().map(|hello| hello.last_quorate).max();
        let is_current = holder.is_some_and(|holder| {
            let ring = holder.position.as_ref().map(|at| ring_from_wire(at.ring.as_ref()).seq);
            ring == Some(holder.last_quorate) && ring == latest
        });
        if !is_current && !self.silence.nodes.is_empty() && !self.fences_unknown_nodes() {
            let lease = self.longest_lease(&self.silence.nodes);
            self.lease.doubts_until = Some(self.now.mono + lease + HUNG_MARGIN);
        }
    }

    /// The longest lease of these nodes. The property has no effect where an operator has to confirm every loss.
    fn longest_lease<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> Duration {
        let leases = nodes.into_iter().map(|node| holds::lease_of(self.replica.cib(), *node));
        let is_used = self.relies_on_leases() && !self.needs_confirmation();
        leases.max().filter(|_| is_used).unwrap_or(crm_core::lease::DEFAULT)
    }

    /// Whether a node of which nothing is known is fenced before anything starts.
    pub(super) fn fences_unknown_nodes(&self) -> bool {
        let is_on = |name| property_is_on(self.replica.cib(), name, true);
        is_on("stonith-enabled") && is_on("startup-fencing")
    }

    /// Whether nothing but time tells that a lost node has stopped what it ran: there is no fencing,
    /// and the administrator has not written that two halves may both go on (R4).
    pub(super) fn relies_on_leases(&self) -> bool {
        status::relies_on_leases(self.replica.cib())
    }

    /// Whether time tells nothing either: each of two nodes goes on alone.
    pub(super) fn needs_confirmation(&self) -> bool {
        self.is_two_node() && self.relies_on_leases()
    }

    /// A daemon that has found services of an earlier one has so much time to join the quorum.
    #[must_use]
    pub fn with_lease(mut self, left: Duration) -> Controller {
        self.lease.join_by = Some(left).filter(|_| self.local.runs_anything());
        self.lease.due = self.lease.join_by;
        self
    }

    /// Takes over the stop rules of the previous daemon. An older release has saved none.
    pub(super) fn restore_stop_rules(&mut self, saved: Option<&Saved>) {
        match saved.and_then(|saved| StopRules::parse(&saved.text)) {
            Some(rules) => self.lease.terms.restore(rules),
            None => {
                self.local.services().keys().for_each(|resource| self.lease.terms.adopt(resource))
            }
        }
    }

    /// The resources that this node must stop if it has no quorum.
    fn owed_stops(&self) -> impl Iterator<Item = String> + '_ {
        let services = self.local.services().iter();
        services
            .filter(|(id, service)| self.lease.terms.rules.covers(id, service))
            .map(|(id, _)| id.clone())
    }

    /// Whether other nodes start the resources of this one after its lease, without a confirmation.
    fn is_taken_over(&self) -> bool {
        self.relies_on_leases() && !self.needs_confirmation() && self.settings.nodes.len() > 1
    }

    /// Tells the guardian what to do should this daemon end. Without fencing the others start what
    /// this node runs a lease after they have missed it, or when it does not return from a restart
    /// that was announced.
    pub(super) fn instruct_guardian(&mut self) {
        if self.gave_up {
            return;
        }
        let on_exit = self.on_exit();
        let owes_stops = || on_exit != OnExit::GoOn && self.owed_stops().next().is_some();
        let due = self.lease.due.filter(|_| owes_stops());
        if self.lease.instructed.replace((on_exit, due)) == Some((on_exit, due)) {
            return;
        }
        let stop_after = match on_exit {
            OnExit::GoOn => None,
            OnExit::Stop => Some(UNWATCHED),
            OnExit::AwaitRestart { .. } => {
                let until = self.lease.back_by.get_or_insert_with(|| {
                    self.now.mono + self.restart.within.unwrap_or_default().saturating_sub(EARLY)
                });
                Some(until.saturating_sub(self.now.mono))
            }
        };
        let lease = due.map(|at| at.saturating_sub(self.now.mono));
        self.out.push(Effect::Guard(Instruction { stop_after, lease }));
    }

    fn on_exit(&self) -> OnExit {
        if !self.is_taken_over() {
            return OnExit::GoOn;
        }
        match self.restart.is_known {
            false if self.left_ring => OnExit::GoOn,
            false => OnExit::Stop,
            // The others lose their quorum by it, or may forget who comes back.
            true if self.takes_quorum() || self.may_be_forgotten() => OnExit::Stop,
            true => OnExit::AwaitRestart { has_left: self.left_ring },
        }
    }

    /// Whether the others are no majority without this node.
    fn takes_quorum(&self) -> bool {
        let others = self.view.as_ref().map_or(0, |view| view.members.len().saturating_sub(1));
        let device = self.settings.conf.quorum_options.device.is_some();
        others * 2 + usize::from(device) <= self.settings.nodes.len()
    }

    /// Without fencing, losing quorum starts the lease; having it again ends it.
    pub(super) fn note_lease(&mut self, was_quorate: bool, quorate: bool) {
        if quorate {
            self.lease.join_by = None;
            self.lease.is_lost = false;
            (self.lease.take_over_at, self.lease.end, self.lease.due) = (None, None, None);
            // Other nodes may already run what has outlasted the lease. The rest is up to the coordinator again.
            self.lease.sequence.retain(|resource| self.lease.overrun.contains(resource));
        } else if was_quorate && !self.lease.is_lost && self.relies_on_leases() {
            self.begin_lease(TAKE_OVER);
        }
    }

    /// Starts the lease. This node stops its resources by itself after `delay`.
    fn begin_lease(&mut self, delay: Duration) {
        self.lease.join_by = None;
        self.lease.is_lost = true;
        self.lease.take_over_at = Some(self.now.mono + delay);
        self.lease.end = Some(self.now.mono + holds::configured_lease(self.replica.cib()));
        self.lease.due = self.lease.due.or(self.lease.take_over_at);
        self.hold_until = None;
        self.end_starts();
    }

    /// A resource that is starting would have to be stopped again. A killed probe counts as a failure, which an
    /// unmanaged resource must be spared.
    fn end_starts(&mut self) {
        let is_managed = |order: &Order| !self.lease.terms.is_unmanaged(&order.resource);
        if self.local.in_progress().any(|order| order.operation != "monitor" || is_managed(order)) {
            self.out.push(Effect::EndStarts);
        }
    }

    /// Stops, in order, what the coordinator of a partition without quorum has not stopped in time.
    pub(super) fn check_lease(&mut self) {
        self.follow_terms();
        let now = self.now.mono;
        let is_over = |at: &mut Option<Duration>| at.take_if(|at| now >= *at).is_some();
        if is_over(&mut self.lease.join_by) {
            if self.is_taken_over() {
                self.begin_lease(Duration::ZERO);
            } else {
                self.lease.due = None;
            }
        }
        if matches!(self.phase, Phase::Refused) && !self.lease.is_lost && self.relies_on_leases() {
            // Nobody plans for this node, and the others will start what it runs.
            self.begin_lease(Duration::ZERO);
        }
        let has_expired = is_over(&mut self.lease.end);
        if is_over(&mut self.lease.take_over_at) || has_expired {
            // A probe that has been repeated and still runs would delay the stop of its resource.
            self.end_starts();
            let owed: Vec<String> = self.owed_stops().collect();
            self.lease.sequence.extend(owed);
        }
        if has_expired {
            self.report_overrun();
        }
        self.continue_stopping();
    }

    fn report_overrun(&mut self) {
        self.lease.overrun = self.lease.sequence.remaining().map(str::to_string).collect();
        if self.lease.overrun.is_empty() {
            return;
        }
        let names = self.lease.overrun().collect::<Vec<_>>().join(", ");
        let text = format!(
            "not stopped within the lease, so other nodes may start them too: {names} (see the quorum-lease property)"
        );
        let node = self.name_of(self.settings.local);
        self.tell("quorum", &node, "", text, true);
    }

    fn continue_stopping(&mut self) {
        let Lease { sequence, overrun, terms, .. } = &mut self.lease;
        if sequence.remaining().next().is_none() {
            return;
        }
        let running = self.local.services();
        let is_owed =
            |id: &str| running.get(id).is_some_and(|service| terms.rules.covers(id, service));
        sequence.retain(is_owed);
        overrun.retain(|id| is_owed(id));
        let busy: BTreeSet<&str> =
            self.local.in_progress().map(|order| order.resource.as_str()).collect();
        let ready =
            sequence.ready(&terms.rules.order, running, |id| busy.contains(id), self.now.mono);
        ready.into_iter().for_each(|operation| self.execute_by_itself(operation));
    }

    /// Whether so many members are known to be in this view that the others cannot believe any longer that they have
    /// a quorum with them. The first one in a view may be alone in it for a while, if messages get lost.
    fn is_established(&self) -> bool {
        let Some(view) = &self.view else { return false };
        let votes = |node: &NodeId| self.settings.votes.get(node).copied().unwrap_or(1);
        let all: u32 = self.settings.nodes.keys().map(votes).sum();
        let here = self.lease.heard.intersection(&view.members);
        here.map(votes).sum::<u32>() * 2 > all
            || view.members.len() == 1
            || view.members.is_subset(&self.lease.heard)
    }

    /// Tells every member when a lost node has had the time to stop everything, or one whose daemon
    /// restarts that to come back.
    pub(super) fn watch_leases(&mut self) {
        let members = self.view.as_ref().map(|v| v.members.clone()).unwrap_or_default();
        let cib = self.replica.cib();
        let confirmed_only = self.needs_confirmation();
        // A daemon that does not come back has what it left stopped when its time is over.
        let lease = |node: NodeId| self.longest_lease([&node]);
        let extra =
            |node| if self.relies_on_leases() { lease(node) + MARGIN } else { Duration::ZERO };
        let left_out = |n: &NodeId| self.silence.nodes.contains(n) || self.refused.contains(n);
        let takes_part = |node: NodeId| members.contains(&node) && !left_out(&node);
        let time = |node: NodeId| match status::standing(cib, node) {
            _ if confirmed_only => None,
            Some(Standing::Leased) if self.silence.nodes.contains(&node) => {
                Some(lease(node) + HUNG_MARGIN)
            }
            Some(Standing::Leased) if !members.contains(&node) || self.refused.contains(&node) => {
                Some(lease(node) + MARGIN)
            }
            // Its daemon still ends what it has begun, and watches over its services meanwhile.
            Some(Standing::Away) if takes_part(node) => None,
            Some(Standing::Away) => {
                Some(Duration::from_secs(status::away_seconds(cib, node)?) + extra(node))
            }
            _ => None,
        };
        let leased: BTreeMap<NodeId, Duration> =
            self.settings.nodes.keys().filter_map(|&node| Some((node, time(node)?))).collect();
        let ring = ring_to_wire(self.ring());
        let now = self.now.mono;
        // Members that cannot write to their disks may say nothing: then the time is longer instead.
        let established = self.is_established();
        let unsure = if established { Duration::ZERO } else { UNCERTAINTY };
        let Some(duty) = &mut self.duty else { return };
        duty.leases.retain(|n, _| leased.contains_key(n));
        let mut over = Vec::new();
        for (node, time) in leased {
            let end = duty.leases.entry(node).or_insert(now + time + unsure);
            if established {
                *end = (*end).min(now + time);
            }
            if now >= *end {
                // Again in a second, should the message be lost with a view.
                *end = now + UNCERTAINTY;
                over.push(node);
            }
        }
        for node in over {
            self.send(Body::LeaseOver(LeaseOver { ring: Some(ring), node: node.0 }));
        }
    }

    /// Whether the coordinator waits for the lease of a lost node, after which it recovers the node's resources.
    pub(super) fn awaits_lease(&self) -> bool {
        let mut nodes = self.duty.iter().flat_map(|duty| duty.leases.keys());
        nodes.any(|node| status::standing(self.replica.cib(), *node) == Some(Standing::Leased))
    }

    /// The lease of a node has expired, or the time for its restart.
    pub(super) fn deliver_lease_over(&mut self, from: NodeId, lease: &LeaseOver) {
        let node = NodeId(lease.node);
        let is_current = ring_from_wire(lease.ring.as_ref()) == self.ring();
        let standing = status::standing(self.replica.cib(), node);
        let is_awaited = matches!(standing, Some(Standing::Leased | Standing::Away));
        if self.coordinator != Some(from) || !is_current || !is_awaited {
            return;
        }
        let name = self.name_of(node);
        let alike = self.alike;
        let has_holds = self.all_support(Feature::Release02) && self.relies_on_leases();
        self.replica.update_status(|cib| {
            status::set_standing(cib, node, &name, Standing::Lost);
            if has_holds {
                holds::hold_failed_stops(cib, node);
            }
            if alike {
                // If the node returns with a daemon that hangs, its old history must not count beside the new copies.
                status::node_state_mut(cib, node, &name).retain(|c| c.name() != "lrm");
            }
        });
        if holds::entry(self.replica.cib(), node).is_some() {
            self.write_mark();
        }
        let text = match standing {
            Some(Standing::Away) => format!("{name} has not returned from its restart in time"),
            _ => format!("lease of {name} expired; its resources can be recovered"),
        };
        self.event("quorum", &name, "", text);
        self.replan("a lease has expired");
    }
}
