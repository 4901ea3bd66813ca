//! What only time can settle: how long a start waits for who is missing, how long somebody who may
//! be about to come back is not fenced, and, without fencing, the lease of a node without quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::scalar::milliseconds;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Hello, LeaseOver};

use super::membership::Phase;
use super::status::{self, Standing, property, property_is_on};
use super::wire::{ring_from_wire, ring_to_wire};
use super::{Controller, Effect};
use crate::watch::Instruction;

/// How long a cold start without fencing waits for nodes that are missing.
const COLD_START: Duration = Duration::from_millis(1500);
/// The same with fencing, where who is missing gets fenced; `dc-deadtime` overrides it.
const COLD_START_FENCING: Duration = Duration::from_secs(20);
/// How long a partition that gets its quorum back waits for nodes that are still missing before it
/// plans, and before it fences them (design decision 5: damping).
const HEALING: Duration = Duration::from_millis(700);
const FENCE_GRACE: Duration = Duration::from_secs(2);
/// Without fencing, a node without quorum has stopped everything this long after its view.
const LEASE: Duration = Duration::from_millis(500);
/// The others start nothing of it before this time after theirs: the lease, and a margin for what its
/// detection and theirs may differ.
const LEASE_MARGIN: Duration = Duration::from_millis(1000);
/// The same for a member whose daemon hangs: by then its guardian has killed it and stopped what it ran.
const HUNG_MARGIN: Duration = Duration::from_secs(27);
/// So long the services of a daemon that has died go on without one.
const UNWATCHED: Duration = Duration::from_millis(500);
/// What a daemon left that does not return from an announced restart is stopped so much before the
/// others take the node for lost.
const EARLY: Duration = Duration::from_secs(1);
/// How often a stop that has failed is tried again as long as the lease is overrun.
const STOP_AGAIN: Duration = Duration::from_secs(5);

/// What this node owes the others if there is no fencing: without quorum it stops everything in time.
#[derive(Debug, Default)]
pub(super) struct Lease {
    /// A daemon that has found services of an earlier one is to be with the quorum by then.
    join_by: Option<Duration>,
    /// Quorum was lost: everything has to be stopped, as fast as possible.
    pub(super) is_lost: bool,
    /// By then.
    end: Option<Duration>,
    /// From when on everything is stopped at once, without a plan: `join_by`, or else `end`. It stays when it has passed,
    /// and the guardian holds the daemon to it.
    due: Option<Duration>,
    /// Resources that were not stopped at the end of the lease and are not yet: others may run them.
    overrun: BTreeSet<String>,
    /// When they are stopped again, should it have failed.
    again: Duration,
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
        let again = Some(self.again).filter(|_| !self.overrun.is_empty());
        [self.join_by, self.end, again].into_iter().flatten().min()
    }

    /// Resources that ought to be stopped and are not.
    pub(super) fn overrun(&self) -> impl Iterator<Item = &str> {
        self.overrun.iter().map(String::as_str)
    }

    /// Whether a failure to stop this resource is not the last word.
    pub(super) fn stops_again(&self, resource: &str) -> bool {
        self.overrun.contains(resource)
    }

    /// The resource does not run any more, or is started anew.
    pub(super) fn settled(&mut self, resource: &str) {
        self.overrun.remove(resource);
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
            self.hold_until = Some(self.now.mono + wait);
        }
        if view.quorate && !was_quorate && !cold {
            // Cables come back one after the other: who is missing may be a moment behind.
            self.hold_until = Some(self.now.mono + HEALING);
        }
        if view.quorate && !was_quorate && self.relies_on_leases() {
            // Who is missing may have had the quorum until a moment ago, with some of these members.
            self.hold_until = self.hold_until.max(Some(self.now.mono + LEASE_MARGIN));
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
            self.lease.doubts_until = Some(self.now.mono + HUNG_MARGIN);
        }
    }

    /// Whether a node of which nothing is known is fenced before anything starts.
    pub(super) fn fences_unknown_nodes(&self) -> bool {
        let is_on = |name| property_is_on(self.replica.cib(), name, true);
        is_on("stonith-enabled") && is_on("startup-fencing")
    }

    /// Whether nothing but time tells that a lost node has stopped what it ran: there is no fencing,
    /// and the administrator has not written that two halves may both go on (R4).
    pub(super) fn relies_on_leases(&self) -> bool {
        let cib = self.replica.cib();
        let ignores = property(cib, "no-quorum-policy") == Some("ignore");
        !property_is_on(cib, "stonith-enabled", true) && !ignores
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

    /// Tells the guardian what to do should this daemon end. Without fencing the others start what
    /// this node runs a lease after they have missed it, or when it does not return from a restart
    /// that was announced.
    pub(super) fn instruct_guardian(&mut self) {
        if self.gave_up {
            return;
        }
        let on_exit = self.on_exit();
        let owes_stops = || on_exit != OnExit::GoOn && self.local.running().next().is_some();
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
        if !self.relies_on_leases() || self.needs_confirmation() {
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
        others * 2 <= self.settings.nodes.len()
    }

    /// Without fencing, losing quorum starts the lease; having it again ends it.
    pub(super) fn note_lease(&mut self, was_quorate: bool, quorate: bool) {
        if quorate {
            self.lease.join_by = None;
            self.lease.is_lost = false;
            (self.lease.end, self.lease.due) = (None, None);
        } else if was_quorate && !self.lease.is_lost && self.relies_on_leases() {
            self.begin_lease();
        }
    }

    /// What starts would have to be stopped again: it is ended at once.
    fn begin_lease(&mut self) {
        self.lease.join_by = None;
        self.lease.is_lost = true;
        self.lease.end = Some(self.now.mono + LEASE);
        self.lease.due = self.lease.due.or(self.lease.end);
        self.hold_until = None;
        self.out.push(Effect::EndStarts);
    }

    /// Does what is due by time alone: plans have stopped everything in their order if all is well.
    /// What is left at the end of the lease is stopped without them, all at once.
    pub(super) fn check_lease(&mut self) {
        let now = self.now.mono;
        let is_over = |at: Option<Duration>| at.is_some_and(|at| now >= at);
        if is_over(self.lease.join_by) {
            self.lease.join_by = None;
            if self.relies_on_leases() && !self.needs_confirmation() {
                self.begin_lease();
                let running: Vec<String> = self.local.running().collect();
                running.iter().for_each(|resource| self.stop_by_itself(resource));
            } else {
                self.lease.due = None;
            }
        }
        if matches!(self.phase, Phase::Refused) && !self.lease.is_lost && self.relies_on_leases() {
            // Nobody plans for this node, and the others will start what it runs.
            self.begin_lease();
            let running: Vec<String> = self.local.running().collect();
            running.iter().for_each(|resource| self.stop_by_itself(resource));
        }
        if is_over(self.lease.end) {
            self.lease.end = None;
            self.lease.overrun = self.local.running().collect();
            if self.lease.overrun.is_empty() {
                return;
            }
            let names: Vec<&str> = self.lease.overrun().collect();
            let names = names.join(", ");
            let text = format!("not stopped within the lease, so others may start it too: {names}");
            let node = self.name_of(self.settings.local);
            self.tell("quorum", &node, "", text, true);
        } else if self.lease.overrun.is_empty() || now < self.lease.again {
            return;
        }
        self.lease.again = now + STOP_AGAIN;
        let late: Vec<String> = self.lease.overrun().map(str::to_string).collect();
        late.iter().for_each(|resource| self.stop_by_itself(resource));
    }

    /// Whether so many members are known to be in this view that the others cannot believe any longer that they have
    /// a quorum with them. The first one in a view may be alone in it for a while, if messages get lost.
    fn is_established(&self) -> bool {
        let Some(view) = &self.view else { return false };
        let votes = |node: &NodeId| self.settings.votes.get(node).copied().unwrap_or(1);
        let all: u32 = self.settings.nodes.keys().map(votes).sum();
        let here = self.lease.heard.intersection(&view.members);
        here.map(votes).sum::<u32>() * 2 > all || view.members.is_subset(&self.lease.heard)
    }

    /// Tells every member when a lost node has had the time to stop everything, or one whose daemon
    /// restarts that to come back.
    pub(super) fn watch_leases(&mut self) {
        let members = self.view.as_ref().map(|v| v.members.clone()).unwrap_or_default();
        let cib = self.replica.cib();
        let confirmed_only = self.needs_confirmation();
        // A daemon that does not come back has what it left stopped when its time is over.
        let extra = if self.relies_on_leases() { LEASE_MARGIN } else { Duration::ZERO };
        let left_out = |n: &NodeId| self.silence.nodes.contains(n) || self.refused.contains(n);
        let takes_part = |node: NodeId| members.contains(&node) && !left_out(&node);
        let time = |node: NodeId| match status::standing(cib, node) {
            _ if confirmed_only => None,
            Some(Standing::Leased) if self.silence.nodes.contains(&node) => Some(HUNG_MARGIN),
            Some(Standing::Leased) if !members.contains(&node) || self.refused.contains(&node) => {
                Some(LEASE_MARGIN)
            }
            // Its daemon still ends what it has begun, and watches over its services meanwhile.
            Some(Standing::Away) if takes_part(node) => None,
            Some(Standing::Away) => {
                Some(Duration::from_secs(status::away_seconds(cib, node)?) + extra)
            }
            _ => None,
        };
        let leased: BTreeMap<NodeId, Duration> =
            self.settings.nodes.keys().filter_map(|&node| Some((node, time(node)?))).collect();
        let ring = ring_to_wire(self.ring());
        let now = self.now.mono;
        // Members that cannot write to their disks may say nothing: then the time is longer instead.
        let established = self.is_established();
        let unsure = if established { Duration::ZERO } else { LEASE_MARGIN };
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
                *end = now + LEASE_MARGIN;
                over.push(node);
            }
        }
        for node in over {
            self.send(Body::LeaseOver(LeaseOver { ring: Some(ring), node: node.0 }));
        }
    }
}
