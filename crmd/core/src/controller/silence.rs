//! Members that say nothing while all come into step.
//!
//! Nothing is planned while the members of a view compare where they stand, so a daemon that hangs would stop them
//! all. After a time the others go on without it. Who is left out follows from the order of messages, so that all
//! decide the same: one member says whom it misses ([`Silent`]), and those of whom nothing has come up to this place
//! take no part. What they may still run is treated like that of a lost node. When one of them is heard again, all
//! compare anew.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::scalar::milliseconds;
use crm_core::trouble::Kind as Trouble;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Hello, Silent};

use super::Controller;
use super::membership::Phase;
use super::status::property;
use super::wire::ring_to_wire;

/// How long a member may take to say where it stands (`join-integration-timeout`).
const INTEGRATION: Duration = Duration::from_secs(10);
/// How long it may take to send or to tell what the others need then (`join-finalization-timeout`).
const FINALIZATION: Duration = Duration::from_secs(30);
/// So long a wait is nothing that anybody has to know of.
const USUAL: Duration = Duration::from_secs(2);

/// Who is waited for, and who is not any more.
#[derive(Debug, Default)]
pub(super) struct Silence {
    /// Members that are left out.
    pub(super) nodes: BTreeSet<NodeId>,
    since: Duration,
    /// When this member says whom it misses.
    until: Option<Duration>,
}

impl Silence {
    pub(super) fn wake_at(&self) -> Option<Duration> {
        self.until
    }
}

impl Controller {
    /// The members are waited for from now on.
    pub(super) fn begin_waiting(&mut self) {
        let cib = self.replica.cib();
        let time = |name| property(cib, name).and_then(milliseconds).map(Duration::from_millis);
        let patience = match self.phase {
            Phase::Exchange(_) => time("join-finalization-timeout").unwrap_or(FINALIZATION),
            _ => time("join-integration-timeout").unwrap_or(INTEGRATION),
        };
        let most = time("node-pending-timeout").filter(|most| !most.is_zero());
        self.silence.since = self.now.mono;
        self.silence.until = Some(self.now.mono + most.map_or(patience, |most| patience.min(most)));
    }

    /// Members that have not sent what is due.
    fn missing(&self) -> BTreeSet<NodeId> {
        match &self.phase {
            Phase::Hellos(hellos) => self.unheard(hellos),
            Phase::Exchange(exchange) => exchange.missing(),
            Phase::Waiting | Phase::InStep | Phase::Refused => BTreeSet::new(),
        }
    }

    /// Members that have not said where they stand, without those that nobody waits for.
    pub(super) fn unheard(&self, hellos: &BTreeMap<NodeId, Hello>) -> BTreeSet<NodeId> {
        let without: BTreeSet<u32> = hellos.values().flat_map(|h| h.without.clone()).collect();
        let members = self.view.iter().flat_map(|view| &view.members);
        let is_out = |n: &NodeId| without.contains(&n.0) || self.silence.nodes.contains(n);
        members.filter(|n| !hellos.contains_key(n) && !is_out(n)).copied().collect()
    }

    /// Says whom this member misses, once it has waited long enough.
    pub(super) fn watch_silence(&mut self) {
        if self.silence.until.is_none_or(|until| self.now.mono < until) {
            return;
        }
        self.silence.until = None;
        let missing = self.missing();
        if missing.is_empty() {
            return;
        }
        // In case the others cannot go on now, or the message is lost.
        self.silence.until = Some(self.now.mono + INTEGRATION);
        if missing.contains(&self.settings.local) || !self.can_go_on_without(&missing) {
            return;
        }
        let exchanging = matches!(self.phase, Phase::Exchange(_));
        let nodes = missing.iter().map(|n| n.0).collect();
        self.send(Body::Silent(Silent {
            ring: Some(ring_to_wire(self.ring())),
            nodes,
            exchanging,
        }));
    }

    /// Whether those who speak may act for the cluster, and all know what to make of a [`Silent`].
    fn can_go_on_without(&self, missing: &BTreeSet<NodeId>) -> bool {
        let hellos = match &self.phase {
            Phase::Hellos(hellos) => hellos,
            Phase::Exchange(exchange) => exchange.hellos(),
            _ => return false,
        };
        let votes = |n: &NodeId| self.settings.votes.get(n).copied().unwrap_or(1);
        let here = hellos.keys().filter(|n| !missing.contains(n));
        let here = here.map(votes).fold(0, u32::saturating_add);
        let is_enough = self.is_two_node() || here > self.protocol.votes() / 2;
        let is_quorate = self.view.as_ref().is_some_and(|view| view.quorate);
        is_quorate && is_enough && hellos.values().all(|hello| hello.copy.is_some())
    }

    /// Somebody has waited long enough: who has still said nothing is left out.
    pub(super) fn on_silent(&mut self, silent: &Silent) {
        let mut hellos = match (&self.phase, silent.exchanging) {
            (Phase::Hellos(hellos), false) => hellos.clone(),
            (Phase::Exchange(exchange), true) => exchange.hellos().clone(),
            _ => return,
        };
        let missing = self.missing();
        let out: BTreeSet<NodeId> =
            missing.into_iter().filter(|n| silent.nodes.contains(&n.0)).collect();
        if out.is_empty() {
            return;
        }
        for node in &out {
            let name = self.name_of(*node);
            let text = format!(
                "{name} does not synchronize with the cluster: the other nodes continue without it"
            );
            self.tell("membership", &name, "", text, true);
        }
        hellos.retain(|node, _| !out.contains(node));
        self.silence.nodes.extend(&out);
        if out.contains(&self.settings.local) {
            self.held.clear();
            self.refused.insert(self.settings.local);
            self.phase = Phase::Refused;
            return self.send_hello();
        }
        if silent.exchanging {
            return self.compare(hellos);
        }
        self.check_hellos();
    }

    /// A member that was left out speaks again. Everybody hears it at this place of the order, itself included.
    pub(super) fn on_late_hello(&mut self, from: NodeId, hello: Hello) {
        self.silence.nodes.remove(&from);
        let members = self.view.as_ref().map(|view| view.members.clone()).unwrap_or_default();
        self.protocol.enter(&members, &BTreeSet::from([from]));
        self.lay_down_duty();
        self.phase = Phase::Hellos(BTreeMap::from([(from, hello)]));
        self.begin_waiting();
        if from != self.settings.local {
            self.send_hello();
        }
        self.check_hellos();
    }

    /// For whom everybody waits, in words.
    pub(super) fn silence_trouble(&self) -> Option<String> {
        let missing = self.missing();
        if missing.is_empty() || self.now.mono < self.silence.since + USUAL {
            return None;
        }
        let names: Vec<String> = missing.iter().map(|n| self.name_of(*n)).collect();
        let names = names.join(", ");
        Some(match self.can_go_on_without(&missing) {
            true => Trouble::WaitingForDaemon.text(&[&names]),
            false => Trouble::NeedsDaemon.text(&[&names]),
        })
    }
}
