//! The properties of a pair. These are checked in each step, and others on the [graph](super::graph) of all states.

use std::collections::BTreeSet;

use crm_core::cib::restart;
use crm_core::model::ownership::conflict;
use crm_core::model::properties::Properties;
use crm_messaging::group::NodeId;

use super::hosts::Host;
use super::{Fault, NODES, Pair, peer};
use crate::controller::replica::Replica;
use crate::controller::{Reply, RequestId};

pub const TWO_OWNERS: &str = "two owners";
pub const EXTRA_RESET: &str = "a reset without a fault";
pub const LOST_COMMIT: &str = "a lost commit";
pub const DISTURBANCE: &str = "a return disturbs the service";
pub const EXCLUSION: &str = "a node does not join";

/// The requests that stop and restart the service.
pub const HOLD: RequestId = RequestId(u64::MAX - 1);
pub const RESTART: RequestId = RequestId(u64::MAX - 2);

/// At least as many commits as any bound allows.
const MAX_COMMITS: u8 = 4;

/// More than any bound of faults. Without a limit, a vote that passes back and forth would make the search endless.
const MAX_RESETS_LEFT: u8 = 4;

/// What the properties need to know of the past.
#[derive(Clone, Default, Hash)]
pub struct Ledger {
    /// The faults since the cluster was last whole, less the resets.
    resets_left: u8,
    /// How many commits were accepted or are undecided.
    pub commits: u8,
    /// A request to stop or restart the service has not been answered.
    awaits_interruption: bool,
    /// Such a request has been accepted since the service last started.
    has_ordered_stop: bool,
    /// A node was serving when that request was made. Otherwise a restart takes nothing away.
    interrupts_server: bool,
    /// A restart of a running service has been accepted since the last fault.
    has_accepted_restart: bool,
    /// The commits that were reported as stored.
    stored: BTreeSet<u8>,
    /// Those that were acknowledged, unless an operator has continued without them.
    acknowledged: BTreeSet<u8>,
    /// The nodes that an operator has confirmed as off while their disks name them as the last node.
    overruled: BTreeSet<NodeId>,
}

impl Ledger {
    pub fn note_fault(&mut self, fault: Fault) {
        self.resets_left += u8::from(!matches!(fault, Fault::DiskFails(_) | Fault::WitnessFails));
        self.has_accepted_restart = false;
    }

    /// The holder has yielded the vote, or has lost it with the witness. A node that gets it next and cannot reach that
    /// holder has to fence it before it serves.
    pub fn note_freed_vote(&mut self) {
        self.resets_left = (self.resets_left + 1).min(MAX_RESETS_LEFT);
    }
}

pub fn property_of(commit: u8) -> String {
    format!("k{commit}")
}

pub fn commits_in(replica: &Replica) -> BTreeSet<u8> {
    let properties = Properties::in_force(replica.cib());
    (0..MAX_COMMITS).filter(|commit| properties.get(&property_of(*commit)).is_some()).collect()
}

pub fn is_held(replica: &Replica) -> bool {
    let mut parts = replica
        .cib()
        .at(&["configuration", "resources"])
        .into_iter()
        .flat_map(|all| all.descendants());
    !is_restarting(replica) && parts.any(|part| part.attr("name") == Some("target-role"))
}

pub fn is_restarting(replica: &Replica) -> bool {
    replica.cib().child("configuration").is_some_and(|all| !restart::requests(all).is_empty())
}

/// Whether a reunion has banned a node from promotion, because its copy may have diverged.
fn is_banned(replica: &Replica, node: NodeId) -> bool {
    let name = format!("n{node}");
    conflict::bans(replica.cib()).flat_map(|ban| ban.nodes).any(|banned| banned == name)
}

impl Pair {
    /// The service starts, or is promoted, on a node. Only a promotion needs all records.
    pub(super) fn check_start(&mut self, node: NodeId) {
        self.ledger.has_ordered_stop = false;
        if self.setup.ignores_quorum {
            return;
        }
        assert!(!self.host(peer(node)).serves, "{TWO_OWNERS}: {node} starts the service");
        if self.setup.is_promotable {
            self.check_is_current(node);
        }
    }

    /// The service is stopped or demoted on a node.
    pub(super) fn check_stop(&self, node: NodeId) {
        // A daemon that was asked to exit joins and leaves in one step. Without the witness, that ends the quorum.
        let has_lost_majority = self.has_lost_witness && self.process(node).is_alone();
        assert!(self.protected != Some(node) || has_lost_majority, "{DISTURBANCE} on {node}");
    }

    /// The only node that runs the service, unless it is being fenced, has been told to stop, or has already lost a
    /// split brain.
    pub(super) fn rightful_server(&self) -> Option<NodeId> {
        let node = NODES.into_iter().find(|node| self.host(*node).serves)?;
        let daemon = &self.host(node).process.as_ref()?.daemon;
        let is_to_stop = self.ledger.awaits_interruption
            || self.ledger.has_ordered_stop
            || self.is_being_fenced(node)
            || daemon.summary().is_stopping
            || is_held(daemon.replica())
            || is_restarting(daemon.replica())
            || is_banned(daemon.replica(), node);

        (!self.host(peer(node)).serves && !is_to_stop).then_some(node)
    }

    /// The nodes have formed a ring.
    pub(super) fn check_has_joined(&self) {
        for node in NODES.into_iter().filter(|_| self.are_together()) {
            assert!(self.process(node).daemon.summary().is_in_sync, "{EXCLUSION}: {node}");
        }
    }

    /// A node acts only with all acknowledged commits. A node cannot know that it was confirmed as off, so the commits
    /// that its peer has made since are only guaranteed to stay on that peer's disk.
    fn check_is_current(&self, node: NodeId) {
        let has = commits_in(self.process(node).daemon.replica());
        let is_excused = self.setup.excuses_overruled && self.ledger.overruled.contains(&node);
        assert!(
            is_excused || self.ledger.acknowledged.is_subset(&has),
            "{LOST_COMMIT}: {node} acts without it"
        );
    }

    pub(super) fn note_reset(&mut self, target: NodeId) {
        let left = self.ledger.resets_left.checked_sub(1);
        assert!(
            left.is_some() || !self.setup.counts_resets,
            "{EXTRA_RESET}: {target} is powered off"
        );
        self.ledger.resets_left = left.unwrap_or(0);
    }

    pub(super) fn note_reply(&mut self, node: NodeId, id: RequestId, reply: &Reply) {
        if [HOLD, RESTART].contains(&id) {
            return self.note_interruption(id, reply);
        }
        let Some(commit) = u8::try_from(id.0).ok().filter(|it| *it < self.ledger.commits) else {
            return;
        };
        match reply {
            Reply::Committed(_) => {
                self.check_is_current(node);
                self.ledger.acknowledged.insert(commit);
                self.ledger.stored.insert(commit);
            }
            Reply::Provisional(..) if !self.host(node).has_failed_disk => {
                self.ledger.stored.insert(commit);
            }
            // A change that is refused does not count against the bound.
            Reply::Refused(..) if commit + 1 == self.ledger.commits && !self.is_stored(commit) => {
                self.ledger.commits -= 1;
            }
            _ => {}
        }
    }

    /// A client is about to request a stop or a restart of the service.
    pub(super) fn note_interruption_request(&mut self) {
        self.ledger.commits += 1;
        self.ledger.awaits_interruption = true;
        self.ledger.interrupts_server = self.hosts.iter().any(|host| host.serves);
    }

    fn note_interruption(&mut self, id: RequestId, reply: &Reply) {
        self.ledger.awaits_interruption = false;
        let was_serving = std::mem::take(&mut self.ledger.interrupts_server);
        let is_accepted = matches!(reply, Reply::Committed(_) | Reply::Provisional(..));
        self.ledger.has_ordered_stop |= is_accepted;
        self.ledger.has_accepted_restart |=
            is_accepted && id == RESTART && was_serving && self.ring_steps().is_empty();

        let is_ordered = |replica: &Replica| is_held(replica) || is_restarting(replica);
        let has_no_effect = matches!(reply, Reply::Refused(..))
            && !self.hosts.iter().any(|host| is_ordered(&host.disk));
        self.ledger.commits -= u8::from(has_no_effect);
    }

    /// An operator is about to power off the peer of a node, and to let the node continue without what that peer has.
    pub(super) fn note_clearstate(&mut self, node: NodeId) {
        // If the peer serves, a restart there has succeeded, and the outage that follows is the operator's doing.
        if self.host(peer(node)).serves {
            self.ledger.has_accepted_restart = false;
        }

        let has = commits_in(self.process(node).daemon.replica());
        self.ledger.acknowledged.retain(|commit| has.contains(commit));
        self.ledger.overruled.insert(peer(node));
    }

    fn is_stored(&self, commit: u8) -> bool {
        self.hosts.iter().any(|host| commits_in(&host.disk).contains(&commit))
    }

    /// Called at the end of each step.
    pub(super) fn check_state(&mut self) {
        let lost = self.ledger.stored.iter().find(|commit| !self.is_stored(**commit));
        assert!(lost.is_none(), "{LOST_COMMIT}: it is on no disk");
        for node in NODES {
            if !self.host(node).disk.mark().is_last() {
                self.ledger.overruled.remove(&node);
            }
        }
        let is_at_rest = |node| {
            let daemon = &self.process(node).daemon;
            let summary = daemon.summary();
            summary.is_in_sync && !summary.is_busy && !daemon.is_restarting()
        };
        if self.are_together()
            && NODES.into_iter().all(is_at_rest)
            && self.agents().next().is_none()
        {
            self.ledger.resets_left = 0;
        }
    }

    /// Whether the service may stay down until an operator confirms that a node is off.
    ///
    /// Pacemaker waits too while `two_node` has no quorum. Without fencing, and on records that may be stale, it risks the data instead.
    pub(super) fn may_wait_for_operator(&self) -> bool {
        let setup = self.setup;
        let lacks_quorum =
            |host: &Host| host.process.as_ref().is_some_and(|process| !process.ring.view.quorate);
        let waits_for_all = !setup.has_witness && self.hosts.iter().any(lacks_quorum);
        let cannot_know = !setup.has_witness && !setup.has_fencing();
        let may_be_stale = setup.is_promotable && !self.hosts.iter().any(Host::is_current);

        !setup.ignores_quorum
            && !self.ledger.has_accepted_restart
            && (waits_for_all || cannot_know || may_be_stale)
    }

    /// Whether both sides have been promoted, and only the node whose copy may have diverged is left to serve.
    fn has_only_banned_copy(&self, replica: &Replica) -> bool {
        let is_lost = |node: NodeId| self.host(node).process.is_none() || self.is_cut;
        NODES.into_iter().any(|node| is_banned(replica, node) && is_lost(peer(node)))
    }

    /// Whether a node with a daemon runs the service or has been told not to, or there is no such node.
    pub(super) fn is_served(&self) -> bool {
        let mut running =
            self.hosts.iter().filter_map(|host| Some((host, host.process.as_ref()?))).peekable();
        running.peek().is_none()
            || running.any(|(host, process)| {
                let replica = process.daemon.replica();
                host.serves || is_held(replica) || self.has_only_banned_copy(replica)
            })
    }
}
