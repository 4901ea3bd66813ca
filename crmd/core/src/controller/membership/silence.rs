//! Members that stay silent during a synchronization.
//!
//! Nothing is planned while members synchronize, so one hung daemon would block them all. After a timeout the others
//! continue without it.
//!
//! All members must decide the same, so the decision follows from the message order: one member broadcasts the nodes
//! that it is missing ([`Silent`]), and those that have sent nothing up to that message are excluded. Their resources
//! are treated like those of a lost node. When an excluded member sends a `Hello`, all members synchronize again.
//!
//! For example, the daemon of C hangs while A, B and C synchronize:
//!
//! 1. A and B wait in one of the two [phases](super::sync): for C's `Hello`, or for its part of the state exchange.
//! 2. A's timeout expires first, and A broadcasts `Silent` with C ([`Membership::check_timeout`]).
//! 3. On its delivery, A and B exclude C and complete the phase ([`Membership::on_silent`]).
//! 4. C's daemon resumes, and its `Hello` is delivered. A and B send new ones ([`Membership::readmit`]).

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

/// How long a synchronization may wait for a member before that is reported as a problem.
const WARN_AFTER: Duration = Duration::from_secs(2);
/// The interval at which a member repeats its [`Silent`] message.
const RETRY: Duration = Duration::from_secs(10);

/// The timeout of the current phase of a synchronization, and the members that have exceeded it.
#[derive(Clone, Debug, Default)]
pub(super) struct Silence {
    /// Members that are excluded for their silence.
    pub(super) nodes: BTreeSet<NodeId>,
    /// When the timeout was last restarted.
    waiting_since: Duration,
    /// When this member broadcasts the nodes that it is missing.
    pub(super) deadline: Option<Duration>,
}

impl Membership {
    /// Starts the timeout of the current phase from the beginning.
    pub(super) fn restart_timeout(&mut self, env: Env<'_>) {
        let properties = Properties::in_force(env.cib.replica().cib());
        // These are the properties `join-finalization-timeout` and `join-integration-timeout`.
        let mut timeout = match self.phase {
            Phase::Exchange(_) => properties.finalization_timeout(),
            _ => properties.integration_timeout(),
        };
        if let Some(limit) = properties.node_pending_timeout() {
            timeout = timeout.min(limit);
        }

        self.silence.waiting_since = env.now;
        self.silence.deadline = Some(env.now + timeout);
    }

    /// The members for which the current phase is still waiting.
    pub(super) fn missing(&self) -> BTreeSet<NodeId> {
        match &self.phase {
            Phase::Hellos(hellos) => self.missing_hellos(hellos),
            Phase::Exchange(exchange) => exchange.missing(),
            Phase::Starting | Phase::InSync | Phase::Refusing { .. } | Phase::Excluded => {
                BTreeSet::new()
            }
        }
    }

    /// The members that have sent no `Hello`, except those that some member has already excluded for their silence.
    fn missing_hellos(&self, hellos: &BTreeMap<NodeId, Hello>) -> BTreeSet<NodeId> {
        // `without` lists the members that the sender has excluded for their silence.
        let reported_silent: BTreeSet<u32> =
            hellos.values().flat_map(|hello| &hello.without).copied().collect();

        self.members()
            .iter()
            .copied()
            .filter(|node| !hellos.contains_key(node))
            .filter(|node| !reported_silent.contains(&node.0) && !self.is_silent(*node))
            .collect()
    }

    /// Broadcasts the missing members once the timeout has expired.
    pub fn check_timeout(&mut self, env: Env<'_>, out: &mut Outbox) {
        let has_expired = self.silence.deadline.take_if(|deadline| env.now >= *deadline).is_some();
        if !has_expired {
            return;
        }
        let missing = self.missing();
        if missing.is_empty() {
            return;
        }

        // Retry later, in case the others cannot continue yet, or the message is lost.
        self.silence.deadline = Some(env.now + RETRY);

        // A member whose own message has not been delivered yet is late itself, and excludes no other.
        if missing.contains(&env.roster.local()) {
            return;
        }

        if self.can_continue_without(env, &missing) {
            out.send(Body::Silent(Silent {
                ring: Some(ring_to_wire(self.ring())),
                nodes: missing.iter().map(|node| node.0).collect(),
                exchanging: matches!(self.phase, Phase::Exchange(_)),
            }));
        }
    }

    /// Whether the members that have answered may exclude the `missing` ones, and act for the cluster.
    fn can_continue_without(&self, env: Env<'_>, missing: &BTreeSet<NodeId>) -> bool {
        let hellos = match &self.phase {
            Phase::Hellos(hellos) => hellos,
            Phase::Exchange(exchange) => &exchange.hellos,
            _ => return false,
        };

        let is_quorate = self.view().is_some_and(|view| view.quorate);
        if !is_quorate {
            return false;
        }

        // With `two_node`, either node has quorum alone.
        if env.roster.is_two_node(self.view()) {
            return true;
        }

        // The view's quorum includes the votes of the missing members, so the rest need a majority of their own.
        let votes = env.roster.votes(hellos.keys().filter(|node| !missing.contains(node)));
        votes > env.cib.total_votes() / 2
    }

    /// Handles the expiry of some member's timeout: excludes the nodes that it lists, if they are still silent.
    pub(super) fn on_silent(&mut self, env: Env<'_>, silent: &Silent, out: &mut Outbox) {
        // The message applies only to the phase in which it was sent.
        let mut hellos = match (&self.phase, silent.exchanging) {
            (Phase::Hellos(hellos), false) => hellos.clone(),
            (Phase::Exchange(exchange), true) => exchange.hellos.clone(),
            _ => return,
        };

        let mut still_silent = self.missing();
        still_silent.retain(|node| silent.nodes.contains(&node.0));
        if still_silent.is_empty() {
            return;
        }

        for &node in &still_silent {
            log_exclusion(&env.roster.name_of(node), out);
        }
        self.silence.nodes.extend(&still_silent);

        if still_silent.contains(&env.roster.local()) {
            // The others continue without this member. A new `Hello` gets it readmitted.
            self.queue.clear();
            self.excluded.insert(env.roster.local());
            self.phase = Phase::Excluded;
            out.raise(Event::HelloDue);
        } else if silent.exchanging {
            // A silent member may be the one whose replica had won, so the `Hello`s are compared again without them.
            hellos.retain(|node, _| !still_silent.contains(node));
            out.raise(Event::HellosComplete(hellos));
        } else {
            self.check_hellos(out);
        }
    }

    /// Synchronizes again, because a member that was excluded for its silence has sent a `Hello`. All members see that
    /// at the same point in the message order, the sender included.
    pub(super) fn readmit(&mut self, env: Env<'_>, from: NodeId, hello: Hello, out: &mut Outbox) {
        self.silence.nodes.remove(&from);
        out.raise(Event::Readmitted(from));

        self.enter_phase(env, Phase::Hellos(BTreeMap::from([(from, hello)])));
        // The sender's `Hello` is the first of the new synchronization. Every other member still has to send its own.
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
        if self.can_continue_without(env, &missing) {
            Some(Trouble::WaitingForDaemon { nodes })
        } else {
            Some(Trouble::NeedsDaemon { nodes })
        }
    }
}

fn log_exclusion(name: &str, out: &mut Outbox) {
    let text = format!(
        "{name} does not synchronize with the cluster: the other nodes continue without it"
    );
    let id = out.record(Entry::new(Code::Unresponsive, name, text));
    out.recorder.note_view_event(id);
}
