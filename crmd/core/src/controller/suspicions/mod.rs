//! Suspicions: members that are silent, and the search for proof that they, or absent nodes, are off.
//!
//! The ring orders nothing while a member is silent, so every member decides here by itself. Proof only ends the ring's
//! wait. The node is then lost like any other, and its resources are recovered only after it has been fenced (R2).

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
use crm_messaging::proto::peer::FenceOrder;
use crm_messaging::totem::Timing;

use super::Effect;
use super::context::Context;
use super::outbox::Outbox;
use devices::DeviceUse;
use records::Record;
use searches::{Searches, Wait};
use sightings::Sightings;
pub use sightings::{Sighting, called_off, refused};

#[derive(Clone, Debug)]
struct Suspect {
    /// When the failure timeout expires.
    expires_at: Duration,
    /// All members would follow an early exclusion.
    may_end_early: bool,
}

/// See the module.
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

    pub fn repeat_sightings(&mut self, cx: &Context) {
        self.sightings.repeat(cx);
    }

    /// Asks the devices about the members that are running, when that is due. The cluster `is_calm` if no node is being fenced.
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

    /// Why this member must not run the device of an order: its success would say nothing about the target.
    pub fn refusal(&mut self, cx: &Context, order: &FenceOrder) -> Option<String> {
        let is_own = order.executor == cx.local().0 && order.action != "on";
        let node = cx.node_named(&order.target).filter(|_| is_own)?;
        self.sightings.refuses(cx, node, &order.device).then(|| {
            format!(
                "it is not used, because it has reported {0} as off while that node was running; correct the outlet or \
                 machine name that it has for {0}",
                order.target
            )
        })
    }

    fn failure_timeout(&self, cx: &Context) -> Duration {
        let conf = &cx.settings().conf;
        Timing::from_conf(&conf.totem, conf.nodes.len()).dead_after.max(self.timeout)
    }

    /// Whether a suspected node has been reported as off.
    pub fn has_proof(&self) -> bool {
        self.searches.has_ended_a_timeout()
    }

    /// The ring reports a silence.
    pub fn on_silence(&mut self, cx: &Context, silence: Silence, out: &mut Outbox) {
        let now = cx.now.mono;
        let (code, node, what, length, timeout) = match silence {
            Silence::Began { node, length, timeout, may_end_early } => {
                let expires_at = now + timeout.saturating_sub(length);
                self.searches.discard(node);
                self.suspects.insert(node, Suspect { expires_at, may_end_early });
                self.records.entry(node).or_default().count();
                (Code::Suspected, node, "is suspected: it has been silent for", length, timeout)
            }
            Silence::Revised { node, remaining } => {
                self.suspects.entry(node).and_modify(|it| it.expires_at = now + remaining);
                return;
            }
            Silence::Restarted { .. } => return,
            Silence::Ended { node, length, timeout } => {
                self.searches.discard(node);
                self.suspects.remove(&node);
                // The others have excluded this node during such a pause, and send it nothing until it has rejoined.
                let began = now.saturating_sub(length);
                let is_own_fault =
                    self.long_pause_ended.is_some_and(|ended| began < ended + timeout);
                if !is_own_fault {
                    self.records.entry(node).or_default().note_silence(now, length);
                }
                (Code::HeardAgain, node, "is heard again after a silence of", length, timeout)
            }
            Silence::Paused { length, timeout, was_alone } => {
                if !was_alone {
                    self.records.entry(cx.local()).or_default().note_silence(now, length);
                    if length >= timeout {
                        self.long_pause_ended = Some(now);
                    }
                }
                (Code::Paused, cx.local(), "did not run for", length, timeout)
            }
        };
        self.timeout = timeout;
        // The member that asks about a suspect depends on who else is silent.
        self.searches.resume_idle(now);
        let name = cx.name_of(node);
        let [duration_ms, interval_ms] =
            [length, timeout].map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
        let text =
            format!("{name} {what} {duration_ms} ms (the failure timeout is {interval_ms} ms)");
        out.record(Entry { duration_ms, interval_ms, ..Entry::new(code, &name, text) });
    }

    /// `view` is about to be installed, and ends all suspicions. Returns the absent nodes that may have been excluded
    /// before their timeout, each with the time at which that expires. Until then it may keep its quorum, and its supervisor
    /// may wait for its daemon.
    pub fn begin_view(&mut self, cx: &Context, view: &View) -> Vec<(NodeId, Duration)> {
        self.sightings.begin_view(view);

        let timeout = self.failure_timeout(cx);
        let whole = |node: &NodeId| (*node, cx.now.mono + timeout);
        // A node that is lost without a suspicion was heard a moment ago: one of its links has failed, or it has a new daemon.
        let is_unsuspected = |(node, how): &&(NodeId, Departure)| {
            *how == Departure::Lost && !self.suspects.contains_key(node)
        };
        let unsuspected = view.departed.iter().filter(is_unsuspected);
        let mut early: Vec<_> = unsuspected.map(|(node, _)| whole(node)).collect();
        let suspects = std::mem::take(&mut self.suspects);
        early.extend(suspects.into_iter().map(|(node, suspect)| (node, suspect.expires_at)));
        view.members.iter().for_each(|node| self.searches.discard(*node));
        let joins = !cx.has_quorum() && view.joined.iter().any(|node| *node != cx.local());
        if joins || cx.view().is_none() {
            // The other members, or the previous daemon, may have been with an absent node a moment ago.
            early.extend(cx.nodes().keys().map(whole));
        }
        early.retain(|(node, _)| !view.members.contains(node));
        self.records.retain(|node, _| cx.nodes().contains_key(node));
        self.searches.forget_removed_nodes(cx);
        early
    }

    /// Starts the queries that are due, also about the absent nodes whose fencing is `delayed` until some time. A device
    /// that `is_fencing` is left alone.
    pub fn query_devices(
        &mut self,
        cx: &Context,
        delayed: &BTreeMap<NodeId, Duration>,
        is_fencing: impl Fn(&str) -> bool,
        out: &mut Outbox,
    ) {
        let suspects = self.suspects.iter().filter(|(_, suspect)| suspect.may_end_early);
        let waits = (delayed.iter().map(|(node, until)| (*node, Wait::Delay(*until))))
            .chain(suspects.map(|(node, suspect)| (*node, Wait::Timeout(suspect.expires_at))));
        self.searches.set_waits(&waits.collect(), cx.now.mono);
        if self.searches.wake_at().is_some_and(|at| cx.now.mono >= at) {
            let heard = cx.membership.active_members().filter(|it| !self.suspects.contains_key(it));
            let heard = heard.collect();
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

    /// A device has answered. Returns the node if that proves it off.
    pub fn on_status(
        &mut self,
        cx: &Context,
        round: u64,
        device: &str,
        status: PowerStatus,
        out: &mut Outbox,
    ) -> Option<NodeId> {
        self.devices.end(device, &status, cx.now.mono);
        self.searches.resume_idle(cx.now.mono);
        if round == sightings::ROUND {
            let is_heard = |node| cx.is_member(node) && !self.suspects.contains_key(&node);
            self.sightings.on_status(cx, device, status, is_heard, out);
            return None;
        }

        let proof = self.searches.on_status(cx, round, device, status, out)?;
        if matches!(proof.wait, Some(Wait::Timeout(_))) {
            out.push(Effect::PresumeDead(proof.node));
        }
        Some(proof.node)
    }

    /// What this member has observed of every node, for clients.
    pub fn report(&self, cx: &Context) -> Vec<NodeSuspicions> {
        let nothing = Record::default();
        let report = |(node, name): (&NodeId, &String)| {
            self.records.get(node).unwrap_or(&nothing).report(name, cx.now.mono)
        };
        cx.nodes().iter().map(report).collect()
    }
}

#[cfg(test)]
mod tests;
