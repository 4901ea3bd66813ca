//! Members that stay silent during a synchronization.
//!
//! Nothing is planned while members synchronize, so one hung daemon would block them all. After a timeout the others
//! continue without it. All must decide the same, so the decision follows from the message order: one member names the
//! nodes that it is missing ([`Silent`]), and those that have sent nothing up to that position are excluded. Their
//! resources are treated like those of a lost node. When one of them speaks again, all synchronize anew.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_api::event::Code;
use crm_api::proto::Event as Entry;
use crm_api::trouble::Trouble;
use crm_core::model::properties::Properties;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Hello, Silent};

use super::{Env, Membership, Phase};
use crate::controller::events::Event;
use crate::controller::outbox::Outbox;
use crate::controller::wire::ring_to_wire;

/// A shorter wait causes no warning.
const WARN_AFTER: Duration = Duration::from_secs(2);
/// How often a member names the missing nodes again.
const RETRY: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub(super) struct Silence {
    /// Members that are excluded for their silence.
    pub(super) nodes: BTreeSet<NodeId>,
    waiting_since: Duration,
    /// When this member names the nodes that it is missing.
    pub(super) deadline: Option<Duration>,
}

impl Membership {
    pub(super) fn restart_timeout(&mut self, env: Env<'_>) {
        let properties = Properties::in_force(env.cib.replica().cib());
        let timeout = match self.phase {
            Phase::Exchange(_) => properties.finalization_timeout(),
            _ => properties.integration_timeout(),
        };
        let limit = properties.node_pending_timeout();
        self.silence.waiting_since = env.now;
        self.silence.deadline = Some(env.now + limit.map_or(timeout, |limit| timeout.min(limit)));
    }

    /// Members that have not sent what the current phase needs, except those that nobody waits for.
    pub(super) fn missing(&self) -> BTreeSet<NodeId> {
        match &self.phase {
            Phase::Hellos(hellos) => {
                let without: BTreeSet<u32> =
                    hellos.values().flat_map(|hello| &hello.without).copied().collect();
                let is_awaited =
                    |node: &NodeId| !without.contains(&node.0) && !self.is_silent(*node);
                self.members()
                    .iter()
                    .filter(|node| !hellos.contains_key(node))
                    .copied()
                    .filter(is_awaited)
                    .collect()
            }
            Phase::Exchange(exchange) => exchange.missing(),
            Phase::Starting | Phase::InSync | Phase::Excluded => BTreeSet::new(),
        }
    }

    /// Names the missing members once the timeout has expired.
    pub fn check_timeout(&mut self, env: Env<'_>, out: &mut Outbox) {
        if self.silence.deadline.take_if(|deadline| env.now >= *deadline).is_none() {
            return;
        }
        let missing = self.missing();
        if missing.is_empty() {
            return;
        }
        // In case the others cannot continue now, or the message is lost.
        self.silence.deadline = Some(env.now + RETRY);
        if !missing.contains(&env.roster.local()) && self.can_continue_without(env, &missing) {
            out.send(Body::Silent(Silent {
                ring: Some(ring_to_wire(self.ring())),
                nodes: missing.iter().map(|node| node.0).collect(),
                exchanging: matches!(self.phase, Phase::Exchange(_)),
            }));
        }
    }

    /// Whether the other members may act for the cluster, and all of them understand [`Silent`].
    fn can_continue_without(&self, env: Env<'_>, missing: &BTreeSet<NodeId>) -> bool {
        let hellos = match &self.phase {
            Phase::Hellos(hellos) => hellos,
            Phase::Exchange(exchange) => &exchange.hellos,
            _ => return false,
        };
        let votes = env.roster.votes(hellos.keys().filter(|node| !missing.contains(node)));
        let is_enough = env.roster.is_two_node(self.view()) || votes > env.cib.total_votes() / 2;
        let is_quorate = self.view().is_some_and(|view| view.quorate);
        is_quorate && is_enough && hellos.values().all(|hello| hello.copy.is_some())
    }

    /// A member's timeout has expired: excludes the named nodes that are still silent.
    pub(super) fn on_silent(&mut self, env: Env<'_>, silent: &Silent, out: &mut Outbox) {
        let mut hellos = match (&self.phase, silent.exchanging) {
            (Phase::Hellos(hellos), false) => hellos.clone(),
            (Phase::Exchange(exchange), true) => exchange.hellos.clone(),
            _ => return,
        };
        let mut nodes = self.missing();
        nodes.retain(|node| silent.nodes.contains(&node.0));
        if nodes.is_empty() {
            return;
        }
        for node in &nodes {
            let name = env.roster.name_of(*node);
            let text = format!(
                "{name} does not synchronize with the cluster: the other nodes continue without it"
            );
            let id = out.record(Entry::new(Code::Unresponsive, &name, text));
            out.recorder.note_view_event(id);
        }
        self.silence.nodes.extend(&nodes);
        if nodes.contains(&env.roster.local()) {
            self.held.clear();
            self.excluded.insert(env.roster.local());
            self.phase = Phase::Excluded;
            out.raise(Event::HelloDue);
        } else if silent.exchanging {
            hellos.retain(|node, _| !nodes.contains(node));
            out.raise(Event::HellosComplete(hellos));
        } else {
            self.check_hellos(out);
        }
    }

    /// An excluded member has sent a `Hello`. All members see it at the same position, the sender included.
    pub(super) fn readmit(&mut self, env: Env<'_>, from: NodeId, hello: Hello, out: &mut Outbox) {
        self.silence.nodes.remove(&from);
        out.raise(Event::Readmitted(from));
        self.enter_phase(env, Phase::Hellos(BTreeMap::from([(from, hello)])));
        if from != env.roster.local() {
            out.raise(Event::HelloDue);
        }
        self.check_hellos(out);
    }

    /// The warning that names the members for which all are waiting.
    pub(super) fn waiting_warning(&self, env: Env<'_>) -> Option<Trouble> {
        let missing = self.missing();
        if missing.is_empty() || env.now < self.silence.waiting_since + WARN_AFTER {
            return None;
        }
        let nodes = env.roster.names(&missing);
        Some(match self.can_continue_without(env, &missing) {
            true => Trouble::WaitingForDaemon { nodes },
            false => Trouble::NeedsDaemon { nodes },
        })
    }
}
