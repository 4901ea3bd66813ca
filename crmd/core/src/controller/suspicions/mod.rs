//! Tracks silent members (*suspects*), and looks for proof that a suspect or an absent node is powered off.
//!
//! The ring delivers no messages while a member is silent, so every member decides here by itself. Proof ends the ring's
//! wait for the failure timeout. The node is then lost like any other, and its resources are recovered only after its
//! fencing has been recorded (invariant R2: nothing starts elsewhere while it may still run on a lost node).
//!
//! [`searches`] queries the fence devices for proof. [`sightings`] checks beforehand which devices can be believed.

mod devices;
mod queries;
mod records;
mod refusals;
mod searches;
mod sightings;

use std::collections::BTreeMap;
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_api::proto::NodeSuspicions;
use crm_lrm::PowerStatus;
use crm_messaging::group::{Departure, NodeId, Silence, View};
use crm_messaging::proto::peer::{FenceOrder, FenceOutcome};

use super::Effect;
use super::context::Context;
use super::fencing::stored::Refusals;
use super::outbox::Outbox;
use devices::DeviceUse;
use records::Record;
use searches::{Proof, Searches, Wait};
pub use sightings::Sighting;
use sightings::Sightings;

#[derive(Clone, Debug)]
struct Suspect {
    /// When the failure timeout expires.
    expires_at: Duration,
}

/// This member's suspects, its status queries to fence devices, and its statistics of silences.
#[derive(Clone, Debug, Default)]
pub struct Suspicions {
    suspects: BTreeMap<NodeId, Suspect>,
    searches: Searches,
    sightings: Sightings,
    devices: DeviceUse,
    /// When this node's last pause beyond the failure timeout has ended.
    long_pause_ended: Option<Duration>,
    records: BTreeMap<NodeId, Record>,
    /// The failure timeout that the ring reported last. A reload may have raised it.
    timeout: Duration,
}

impl Suspicions {
    pub fn wake_at(&self) -> Option<Duration> {
        self.searches.wake_at().into_iter().chain(self.sightings.wake_at()).min()
    }

    /// What the devices have last answered about the other members.
    pub fn sightings(&self, cx: &Context) -> Vec<Sighting> {
        self.sightings.report(cx)
    }

    /// The refusals, for the disk.
    pub fn refusals(&self) -> &Refusals {
        &self.sightings.refusals
    }

    /// Continues with the refusals of an earlier daemon.
    pub fn restore(&mut self, refusals: Refusals) {
        self.sightings.refusals = refusals;
    }

    /// The IDs of the devices with which this member does not fence a node.
    pub fn refused_devices(&self, cx: &Context, node: NodeId) -> impl Iterator<Item = String> {
        self.sightings.refused(cx, node).into_iter().map(|(device, _)| device.id)
    }

    /// A node has joined from another machine, which its devices may not control.
    pub fn on_new_machine(&mut self, cx: &Context, node: NodeId) {
        if node != cx.local() {
            self.sightings.on_new_machine(cx, node);
        }
    }

    /// A device that this member has run has failed to fence `node`.
    pub fn on_failed_fencing(&mut self, cx: &Context, node: NodeId, outcome: &FenceOutcome) {
        self.sightings.on_failed_fencing(cx, node, &outcome.device, &outcome.message);
    }

    /// A secret of `resource` has changed. If that is a device, it is checked again.
    pub fn on_secret_changed(&mut self, cx: &Context, resource: &str) {
        self.sightings.check_again(cx, resource);
    }

    /// Schedules an early check of all devices.
    pub fn repeat_sightings(&mut self, cx: &Context) {
        self.devices.forget_hangs();
        self.sightings.repeat(cx);
    }

    /// Queries the devices about the running members, when that is due.
    ///
    /// The cluster `is_calm` if no node is being fenced.
    /// `external_timeout` is the failure timeout of Corosync, if that is the engine.
    pub fn check_devices(
        &mut self,
        cx: &Context,
        is_calm: bool,
        external_timeout: Option<Duration>,
        out: &mut Outbox,
    ) {
        let is_calm = is_calm && self.suspects.is_empty();
        let timeout = external_timeout.unwrap_or_else(|| self.failure_timeout(cx));
        self.sightings.check(cx, is_calm, timeout, &mut self.devices, out);
    }

    /// Why this member must not run the device of an order, if that device may control the wrong machine.
    pub fn refusal(&mut self, cx: &Context, order: &FenceOrder) -> Option<String> {
        if order.executor != cx.local().0 || order.action == "on" {
            return None;
        }

        let node = cx.node_named(&order.target)?;
        let reason = self.sightings.refusal(cx, node, &order.device)?;
        Some(format!("it is not used, because {}", reason.explain(&order.target)))
    }

    fn failure_timeout(&self, cx: &Context) -> Duration {
        cx.configured_failure_timeout().max(self.timeout)
    }

    /// Whether a suspected node has been reported as off.
    pub fn has_proof(&self) -> bool {
        self.searches.has_ended_a_timeout()
    }

    /// Handles the ring's report about a silent member, or about a pause of this node.
    pub fn on_silence(&mut self, cx: &Context, silence: Silence, out: &mut Outbox) {
        let now = cx.now.mono;
        let report = match silence {
            Silence::Began { node, length, timeout } => {
                let expires_at = now + timeout.saturating_sub(length);
                self.sightings.on_silence(cx, node, now.saturating_sub(length));
                self.searches.discard(node);
                self.suspects.insert(node, Suspect { expires_at });
                self.records.entry(node).or_default().count_suspicion();

                let wording = "is suspected: it has been silent for";
                SilenceReport { code: Code::Suspected, node, wording, length, timeout }
            }
            Silence::Revised { node, remaining } => {
                if let Some(suspect) = self.suspects.get_mut(&node) {
                    suspect.expires_at = now + remaining;
                }
                return;
            }
            Silence::Restarted { .. } => return,
            Silence::Ended { node, length, timeout } => {
                self.searches.discard(node);
                self.suspects.remove(&node);
                if !self.is_due_to_own_pause(now.saturating_sub(length), timeout) {
                    self.records.entry(node).or_default().note_silence(now, length);
                }

                let wording = "is heard again after a silence of";
                SilenceReport { code: Code::HeardAgain, node, wording, length, timeout }
            }
            Silence::Paused { length, timeout, was_alone } => {
                if !was_alone {
                    self.records.entry(cx.local()).or_default().note_silence(now, length);
                    if length >= timeout {
                        self.long_pause_ended = Some(now);
                    }
                }

                let wording = "did not run for";
                SilenceReport { code: Code::Paused, node: cx.local(), wording, length, timeout }
            }
        };

        self.timeout = report.timeout;
        // Which member queries the devices about a suspect depends on which others are silent.
        self.searches.resume_idle(now);
        out.record(report.into_event(cx));
    }

    /// Whether a long pause of this node explains the silence of another. The other members exclude this node during
    /// such a pause, and send it nothing until it has rejoined.
    fn is_due_to_own_pause(&self, silent_since: Duration, timeout: Duration) -> bool {
        self.long_pause_ended.is_some_and(|ended| silent_since < ended + timeout)
    }

    /// Ends all suspicions, because `view` is about to be installed.
    ///
    /// Returns the absent nodes that may have been excluded before their failure timeout, each with the time at which
    /// the timeout expires. Until then, such a node may keep its quorum, and its supervisor may wait for its daemon.
    pub fn begin_view(&mut self, cx: &Context, view: &View) -> Vec<(NodeId, Duration)> {
        let excluded_early = self.excluded_early(cx, view);

        self.suspects.clear();
        self.sightings.begin_view(cx, view);
        if !view.joined.is_empty() {
            self.devices.forget_hangs();
        }
        for node in &view.members {
            self.searches.discard(*node);
        }

        self.records.retain(|node, _| cx.nodes().contains_key(node));
        self.searches.forget_removed_nodes(cx);
        excluded_early
    }

    /// The result of [`Suspicions::begin_view`]. A node can occur more than once.
    fn excluded_early(&self, cx: &Context, view: &View) -> Vec<(NodeId, Duration)> {
        let after_full_timeout = cx.now.mono + self.failure_timeout(cx);
        let mut expiries = Vec::new();

        // A node that is lost without a suspicion was heard a moment ago: one of its links has failed, or it has a new
        // daemon.
        for (node, departure) in &view.departed {
            if *departure == Departure::Lost && !self.suspects.contains_key(node) {
                expiries.push((*node, after_full_timeout));
            }
        }
        expiries.extend(self.suspects.iter().map(|(node, suspect)| (*node, suspect.expires_at)));

        // The members that this node joins, or its previous daemon, may have heard any absent node a moment ago.
        let joins_others = !cx.has_quorum() && view.joined.iter().any(|node| *node != cx.local());
        if joins_others || cx.view().is_none() {
            expiries.extend(cx.nodes().keys().map(|node| (*node, after_full_timeout)));
        }

        expiries.retain(|(node, _)| !view.members.contains(node));
        expiries
    }

    /// Starts the due queries about the suspects, and about the absent nodes whose fencing is `delayed` until the given
    /// time. A device that `is_fencing` is not queried.
    pub fn query_devices(
        &mut self,
        cx: &Context,
        delayed: &BTreeMap<NodeId, Duration>,
        is_fencing: impl Fn(&str) -> bool,
        out: &mut Outbox,
    ) {
        let mut waits = BTreeMap::new();
        for (&node, &until) in delayed {
            waits.insert(node, Wait::Delay(until));
        }
        for (&node, suspect) in &self.suspects {
            waits.insert(node, Wait::Timeout(suspect.expires_at));
        }
        self.searches.set_waits(&waits, cx.now.mono);

        if self.searches.wake_at().is_some_and(|at| cx.now.mono >= at) {
            let members = cx.membership.active_members();
            let heard = members.filter(|node| !self.suspects.contains_key(node)).collect();
            self.searches.query_devices(
                cx,
                &heard,
                &self.sightings,
                &mut self.devices,
                is_fencing,
                out,
            );
        }
    }

    /// Handles the answer of a device. Returns the proof if the queried node is thereby known to be off.
    pub fn on_status(
        &mut self,
        cx: &Context,
        round: u64,
        device: &str,
        status: PowerStatus,
        out: &mut Outbox,
    ) -> Option<Proof> {
        self.devices.end(device, &status, cx.now.mono);
        self.searches.resume_idle(cx.now.mono);

        if round == sightings::ROUND {
            let is_heard = |node| cx.is_member(node) && !self.suspects.contains_key(&node);
            self.sightings.on_status(cx, device, status, is_heard);
            return None;
        }

        let proof = self.searches.on_status(cx, round, device, status, out)?;
        if matches!(proof.wait, Some(Wait::Timeout(_))) {
            out.push(Effect::PresumeDead(proof.node));
        }
        Some(proof)
    }

    /// What this member has observed of every node, for clients.
    pub fn report(&self, cx: &Context) -> Vec<NodeSuspicions> {
        let empty = Record::default();
        cx.nodes()
            .iter()
            .map(|(node, name)| self.records.get(node).unwrap_or(&empty).report(name, cx.now.mono))
            .collect()
    }
}

/// A silence or a pause, for the event history.
struct SilenceReport {
    code: Code,
    node: NodeId,
    /// The text between the name of the node and the length.
    wording: &'static str,
    length: Duration,
    timeout: Duration,
}

impl SilenceReport {
    fn into_event(self, cx: &Context) -> Entry {
        let SilenceReport { code, node, wording, length, timeout } = self;
        let name = cx.name_of(node);
        let duration_ms = u64::try_from(length.as_millis()).unwrap_or(u64::MAX);
        let interval_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);

        let text =
            format!("{name} {wording} {duration_ms} ms (the failure timeout is {interval_ms} ms)");
        Entry { duration_ms, interval_ms, ..Entry::new(code, &name, text) }
    }
}

#[cfg(test)]
mod tests;
