//! Restarts that were announced: a daemon ends and comes back, and the services of its node go on meanwhile.
//!
//! The others promise to start nothing that runs there. Without fencing nothing else keeps a service from running
//! twice, so the promise outlives the daemons that gave it: it is on their disks before the one that restarts
//! leaves the ring. Any quorum that comes about without that node has then a member that knows of it.

mod memory;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::cib::parse;
use crm_messaging::group::{NodeId, RingId};
use crm_messaging::proto::peer::envelope::Body;
use crm_messaging::proto::peer::{Away, Hello};

use super::membership::Phase;
use super::status::{self, Standing};
use super::{Controller, Saved};
use crate::stops;

/// The longest restart that may be announced.
const MAX_S: u64 = 3600;
/// How long this daemon waits for the disks of the others before it goes without their promise.
const PATIENCE: Duration = Duration::from_secs(2);

/// The restart of this daemon.
#[derive(Debug, Default)]
pub(super) struct Restart {
    /// It has been asked for: the daemon ends, and comes back within this time.
    pub(super) within: Option<Duration>,
    /// The others know it.
    pub(super) is_known: bool,
    /// The ring in which they were told last.
    told_in: Option<RingId>,
    /// Members that have it on disk.
    promised: BTreeSet<NodeId>,
    /// Until when more of them are waited for.
    wait_until: Duration,
    memory: memory::Memory,
}

impl Restart {
    pub(super) fn wake_at(&self, now: Duration) -> Option<Duration> {
        let wait = Some(self.wait_until).filter(|until| self.is_known && *until > now);
        wait.into_iter().chain(self.memory.wake_at()).min()
    }
}

impl Controller {
    /// Takes over the files that the previous daemon has saved. `read` returns the one with a name. It must be called
    /// after [`Controller::with_running`].
    #[must_use]
    pub fn with_saved(mut self, read: impl Fn(&str) -> Option<Saved>) -> Controller {
        self.restore_memory(read(memory::FILE).as_ref());
        self.restore_stop_rules(read(stops::FILE).as_ref());
        self
    }

    /// The daemon is to end and to come back, for example in a newer version: nothing is moved
    /// away, and nothing is fenced as long as it comes back in time.
    pub(super) fn on_restart(&mut self, within: Duration) {
        if self.stopping.is_some() || self.restart.within.is_some() {
            return;
        }
        self.restart.within = Some(within);
        self.event("membership", "", "", "restart requested".into());
        match self.phase {
            Phase::InStep => self.announce_restart(),
            Phase::Refused => self.leave(),
            // Announced when in step.
            _ => {}
        }
    }

    pub(super) fn announce_restart(&mut self) {
        let Some(within) = self.restart.within else { return };
        self.send(Body::Away(Away { seconds: within.as_secs() }));
    }

    /// The daemon of a member ends and will be back; its services go on meanwhile.
    pub(super) fn deliver_away(&mut self, from: NodeId, seconds: u64) {
        let name = self.name_of(from);
        let seconds = seconds.min(MAX_S);
        self.replica.update_status(|cib| status::set_away(cib, from, &name, seconds));
        let text = format!("the daemon of {name} restarts; its services keep running unmonitored");
        self.event("membership", &name, "", text);
        if from == self.settings.local {
            self.restart.is_known = true;
            self.restart.told_in = Some(self.ring());
            self.restart.wait_until = self.now.mono + PATIENCE;
        }
        self.write_mark();
        self.replan(&format!("the daemon of {name} restarts"));
    }

    /// A member has the restarts of these nodes on its disk.
    pub(super) fn deliver_promise(&mut self, from: NodeId, away: &[u32]) {
        if away.contains(&self.settings.local.0) {
            self.restart.promised.insert(from);
        }
    }

    /// Ends this daemon once it has been announced, no agent is at work, and the others keep their promise on disk.
    ///
    /// Whoever sees a member leave without the announcement takes that for a clean stop, and starts what runs here. So
    /// every member must have been told, and a node that is by itself waits: it may have just started, or just been
    /// cut off, and still be a member for the others.
    pub(super) fn restart(&mut self) {
        let is_told =
            self.restart.told_in == Some(self.ring()) || matches!(self.phase, Phase::Refused);
        let company = self.view.as_ref().map_or(1, |view| view.members.len());
        let is_with_others = self.quorate && company >= self.settings.nodes.len().min(2);
        let is_promised = is_with_others && self.forgetful().is_empty();
        let is_ready = self.restart.is_known && is_told && !self.is_busy();
        if is_ready && (is_promised || self.now.mono >= self.restart.wait_until) {
            self.leave();
        }
    }

    /// Other nodes that would not know of this restart after one of their own. The release before eras keeps
    /// nothing and says nothing; it is not waited for.
    fn forgetful(&self) -> BTreeSet<NodeId> {
        let members = self.view.iter().flat_map(|view| &view.members);
        let others = members.filter(|n| **n != self.settings.local && self.speakers.contains(n));
        others.filter(|n| !self.restart.promised.contains(n)).copied().collect()
    }

    /// Whether the others could get a quorum in which nobody knows of this restart.
    pub(super) fn may_be_forgotten(&self) -> bool {
        let missing = self
            .settings
            .nodes
            .keys()
            .filter(|n| !self.view.as_ref().is_some_and(|view| view.members.contains(n)));
        let unaware = self.forgetful().into_iter().chain(missing.copied());
        let votes = unaware.map(|n| self.settings.votes.get(&n).copied().unwrap_or(1));
        votes.fold(0, u32::saturating_add) > self.protocol.votes() / 2
    }

    /// Where the cluster starts anew its members tell each other which restarts they had promised to wait for.
    /// `holders`: whose replica holds; if they have been with a quorum since their start, they know better.
    ///
    /// What is remembered may be out of date: the node may have been back since, and may run more than it did. So where
    /// unknown nodes are fenced, it is one of them.
    pub(super) fn recall_restarts(
        &mut self,
        hellos: &BTreeMap<NodeId, Hello>,
        holders: &BTreeSet<NodeId>,
    ) {
        let knows = |n: &NodeId| hellos.get(n).is_some_and(|h| h.last_quorate > 0);
        // A member from before eras would not do the same.
        if holders.iter().any(knows) || hellos.values().any(|h| h.copy.is_none()) {
            return;
        }
        if self.fences_unknown_nodes() {
            let standing = |n: &NodeId| status::standing(self.replica.cib(), *n);
            let is_away =
                |n: &&NodeId| standing(n) == Some(Standing::Away) && !hellos.contains_key(n);
            let away: Vec<NodeId> = self.settings.nodes.keys().filter(is_away).copied().collect();
            away.into_iter().for_each(|node| self.replica.forget_state(node));
            return;
        }
        let nodes = &self.settings.nodes;
        let id = |state: &crm_core::cib::Element| Some(NodeId(state.id()?.parse().ok()?));
        self.replica.update_status(|cib| {
            for state in hellos.values().flat_map(|h| &h.away).filter_map(|s| parse(s).ok()) {
                let Some(node) = id(&state).filter(|n| nodes.contains_key(n)) else { continue };
                let is_known = status::standing(cib, node) == Some(Standing::Away);
                if !hellos.contains_key(&node) && !is_known {
                    status::put_state(cib, state);
                }
            }
        });
    }
}
