//! What this partition may do: run resources, fence, commit, and keep its watchdog fed.
//!
//! The ring decides quorum. Quorum alone is not always enough, and this module owns the two exceptions:
//!
//! - With `two_node`, both sides of a partition have quorum, so quorum proves nothing about the other side.
//! - With `two_node` or a quorum device, a node that starts alone can get quorum although the other node has committed
//!   changes without it. It is *stale* until it meets that node, and promotes no replicated data. With `two_node` it is
//!   also *outdated* until the other node has had its turn to fence it: it neither fences nor starts anything.
//!
//! A node's own disk never lets it act after a boot. It needs its peer, the vote of a quorum device, or an operator's
//! confirmation.

mod commits;
mod starts;

use std::collections::{BTreeMap, BTreeSet};

use crm_api::trouble::Trouble;
use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::model::status::{Standing, facts};
use crm_core::scheduler::model::QuorumPolicy;
use crm_messaging::config::EngineKind;
use crm_messaging::group::{NodeId, View};
use crm_messaging::proto::peer::Hello;
use crm_messaging::quorum::QuorumConfig;

use super::cib::Cib;
use super::context::Context;
use super::events::FencedNode;
use super::outbox::Outbox;
use super::{Effect, LastRun, Settings};
use crate::replication::Closed;
pub use commits::{Acceptance, Edit};

/// What this daemon knows about whether its configuration is the newest.
#[derive(Clone, Debug, Default)]
pub struct Authority {
    /// No commit can have been acknowledged without this node since it last knew the configuration.
    is_current: bool,
    /// This daemon has synchronized with another member.
    has_met: bool,
    /// A peer that is alive would have fenced this node by now.
    has_waited_for_peer: bool,
    /// The record of this run that the next daemon will find.
    recorded: LastRun,
    /// The members that were [newcomers](Authority::is_newcomer) when they synchronized, until the partition may act.
    newcomers: BTreeSet<NodeId>,
}

impl Authority {
    pub fn new(settings: &Settings, cib: &Element) -> Authority {
        // The status is not stored, so a new daemon does not know what its peer runs. With `two_node`, only startup
        // fencing makes up for that.
        let may_resume =
            !settings.conf.quorum.two_node || Properties::in_force(cib).fences_unknown_nodes();
        let is_current = settings.last_run == LastRun::Active && may_resume;

        Authority { is_current, recorded: settings.last_run, ..Authority::default() }
    }

    /// Whether this node's configuration is known to be the newest.
    pub fn is_current(&self) -> bool {
        self.is_current
    }

    /// Whether this node has not been in a partition that may act since it booted or stopped cleanly. Other partitions
    /// may consider it offline, and would not fence it.
    pub fn is_newcomer(&self) -> bool {
        self.recorded == LastRun::Left
    }

    /// Whether the next daemon would consider the configuration on its disk current without meeting a peer.
    pub fn would_resume(&self) -> bool {
        self.recorded == LastRun::Active
    }

    /// The members that are [newcomers](Authority::is_newcomer).
    pub fn newcomers(&self) -> &BTreeSet<NodeId> {
        &self.newcomers
    }

    /// Members have synchronized: the replica is current if that of any of them was. A removed node is no evidence,
    /// because commits have been acknowledged without it since its removal.
    pub fn note_synchronized(
        &mut self,
        local: NodeId,
        hellos: &BTreeMap<NodeId, Hello>,
        is_listed: impl Fn(NodeId) -> bool,
    ) {
        let was_current = self.is_current && is_listed(local);
        self.is_current =
            was_current || hellos.iter().any(|(node, hello)| is_listed(*node) && hello.current());

        self.has_met |= hellos.len() > 1;

        let newcomers = hellos.iter().filter(|(_, hello)| hello.is_newcomer);
        self.newcomers = newcomers.map(|(node, _)| *node).collect();
    }

    /// This node is a synchronized member of a partition that may act. If its disk has failed, the next daemon may find
    /// an older configuration there, and must meet a peer first.
    pub fn note_active(&mut self, has_failed_disk: bool, out: &mut Outbox) {
        self.is_current = true;
        self.newcomers.clear();
        self.record(if has_failed_disk { LastRun::Restarting } else { LastRun::Active }, out);
    }

    /// This node acts although it is stale. The next daemon will be stale too.
    pub fn note_active_but_stale(&mut self, out: &mut Outbox) {
        self.newcomers.clear();
        self.record(LastRun::Restarting, out);
    }

    /// The absent node of a pair has had its turn to fence this one.
    pub fn end_wait_for_peer(&mut self) {
        self.has_waited_for_peer = true;
    }

    /// Records that this daemon leaves the ring.
    ///
    /// It `acts_alone` if it has quorum and is the only member. No other node then learns of a restart or continues
    /// without this one, so a restart leaves the record unchanged, as a crash does.
    pub fn note_leaving(&mut self, is_restarting: bool, acts_alone: bool, out: &mut Outbox) {
        let resumes = is_restarting && self.recorded != LastRun::Left;
        if resumes && acts_alone {
            return;
        }
        self.record(if resumes { LastRun::Restarting } else { LastRun::Left }, out);
    }

    /// Leaves a record for the next daemon.
    pub fn record(&mut self, run: LastRun, out: &mut Outbox) {
        if self.recorded != run {
            self.recorded = run;
            out.push(Effect::RecordRun(run));
        }
    }

    /// Stops waiting for absent nodes once an operator has confirmed all of them as off.
    pub fn on_fenced(
        &mut self,
        cib: &Cib,
        has_quorum: bool,
        target: &FencedNode,
        out: &mut Outbox,
    ) {
        if cib.was_last_unconfirmed(target) && !has_quorum {
            out.push(Effect::StopWaiting);
        }
    }
}

/// The decisions, which combine [`Authority`] with the membership, the replica and the settings.
impl Context {
    /// Whether this partition may fence nodes and start resources.
    pub fn may_act(&self) -> bool {
        self.has_quorum() && !self.is_outdated()
    }

    /// Whether each of two nodes can have quorum alone.
    pub fn is_two_node(&self) -> bool {
        self.roster.is_two_node(self.view())
    }

    /// Whether this partition has quorum, but an absent node may have a newer configuration and newer records.
    ///
    /// Tie-breakers need no such rule: the ring stores which nodes count, and denies quorum instead. With
    /// `last_man_standing`, however, the only node that still counts may be one that has never synchronized.
    pub fn is_stale(&self) -> bool {
        !self.authority.is_current
            && matches!(self.cib.closed(), Some(Closed::Unsure(_)))
            && self.must_allow_for_absent_commits()
    }

    /// Whether this partition has to allow for commits that only absent nodes have.
    ///
    /// `wait_for_all: 0` and `no-quorum-policy=ignore` are the administrator's decision to act without those commits.
    pub fn must_allow_for_absent_commits(&self) -> bool {
        self.can_alternate() && !self.settings().conf.starts_alone && !self.ignores_quorum()
    }

    /// Whether this partition has quorum, but must not use it: the absent node of a pair has quorum too, and may be
    /// serving.
    pub fn is_outdated(&self) -> bool {
        let may_fence_peer = self.authority.has_waited_for_peer && self.fences_unknown_nodes();
        self.is_stale() && self.is_two_node() && !may_fence_peer
    }

    /// Whether partitions without a common member can have quorum one after the other.
    pub fn can_alternate(&self) -> bool {
        let options = &self.settings().conf.quorum_options;
        self.is_two_node() || options.device.is_some() || options.last_man_standing.is_some()
    }

    pub fn ignores_quorum(&self) -> bool {
        self.properties().ignores_quorum()
    }

    /// Whether a partition without quorum is frozen. Without fencing, `freeze` acts as `stop`.
    pub fn freezes_without_quorum(&self) -> bool {
        self.is_fencing_enabled() && self.properties().quorum_policy() == QuorumPolicy::Freeze
    }

    pub fn is_fencing_enabled(&self) -> bool {
        self.properties().is_fencing_enabled()
    }

    /// Whether a node of which nothing is known is fenced before anything starts.
    pub fn fences_unknown_nodes(&self) -> bool {
        self.properties().fences_unknown_nodes()
    }

    /// Whether only the expiry of its lease shows that a lost node has stopped its resources (invariant R4: a partition
    /// without quorum follows `no-quorum-policy`).
    pub fn relies_on_leases(&self) -> bool {
        self.properties().relies_on_leases() && !self.lacks_required_fencing()
    }

    /// Whether nothing is managed, because fencing is off and the engine does not end a quorum promptly enough for
    /// leases.
    pub fn lacks_required_fencing(&self) -> bool {
        self.settings().conf.engine == EngineKind::Corosync && !self.is_fencing_enabled()
    }

    /// Whether an operator has to confirm that a lost node is off. An expired lease proves nothing if each of two nodes
    /// may keep quorum alone.
    pub fn needs_confirmation(&self) -> bool {
        let is_mixed_pair = self.nodes().len() == 2 && self.other_tie_breakers().next().is_some();
        (self.is_two_node() || is_mixed_pair) && self.relies_on_leases()
    }

    /// Whether a lost node may be alive with a quorum of its own, and start whatever is stopped here.
    pub fn awaits_confirmation(&self) -> bool {
        self.needs_confirmation()
            && self.nodes().keys().any(|node| self.standing(*node) == Some(Standing::Leased))
    }

    /// What gives this daemon quorum in one half of the cluster. `two_node` is not named: it follows the node list.
    pub fn tie_breaker(&self) -> &'static str {
        let options = &self.settings().conf.quorum_options;
        match (&options.device, &options.tie_breaker) {
            (Some(_), _) => "quorum device",
            (None, Some(_)) => "auto_tie_breaker",
            (None, None) => "no tie-breaker",
        }
    }

    /// The nodes that were started with another tie-breaker, as while a witness is added node by node.
    fn other_tie_breakers(&self) -> impl Iterator<Item = (NodeId, &str)> {
        let tie_breakers = self.membership.peers().tie_breakers();
        tie_breakers.filter(|(_, theirs)| *theirs != self.tie_breaker())
    }

    /// The warning about a node that was started with another tie-breaker than this one.
    pub fn mixed_quorum_warning(&self) -> Option<Trouble> {
        let (node, theirs) = self.other_tie_breakers().next()?;

        // Every member must produce the same text, or the status shows the warning twice.
        let mut sides = [(self.name_of(node), theirs), (self.local_name(), self.tie_breaker())];
        sides.sort();

        let [(node, rule), (peer, peer_rule)] = sides.map(|(name, rule)| (name, rule.to_string()));
        Some(Trouble::MixedQuorum { node, rule, peer, peer_rule })
    }

    /// Whether another partition may fence this node although it has quorum.
    pub fn may_have_rival(&self) -> bool {
        let mut absent = self.nodes().keys().filter(|node| !self.membership.is_active(**node));
        let any_absent_may_act =
            self.settings().conf.starts_alone || !self.is_in_sync() || !self.may_commit();

        absent.any(|node| {
            self.ignores_quorum()
                || (self.is_two_node() && (any_absent_may_act || !self.stays_down(*node)))
        })
    }

    /// Whether the absent node of a pair cannot become active by itself, given that an era is open without it.
    ///
    /// Its daemon has then exited. After a boot or a clean stop, the next one waits for all nodes, unless its Corosync
    /// has kept running.
    fn stays_down(&self, node: NodeId) -> bool {
        match self.standing(node) {
            Some(Standing::Left) => self.settings().conf.engine != EngineKind::Corosync,
            Some(Standing::Away | Standing::Lost) => false,
            _ => true,
        }
    }

    /// The quorum settings with which this daemon starts its ring.
    ///
    /// `wait_for_all` does not apply to a daemon that replaces one whose resources still run, which would have to be
    /// stopped without quorum.
    pub fn initial_quorum(&self) -> QuorumConfig {
        let resumes = self.authority.recorded != LastRun::Left;
        let configured = self.settings().conf.quorum;
        QuorumConfig { wait_for_all: configured.wait_for_all && !resumes, ..configured }
    }

    /// How recently this replica had quorum, by which members choose between equal configurations.
    ///
    /// A new daemon with `two_node` has quorum before it meets its peer. Its empty status must not replace the peer's.
    pub fn claimed_quorum(&self) -> u64 {
        let knows_status = self.authority.has_met || self.replica().mark().alone;
        let last_quorate = self.membership.last_quorate();
        if knows_status { last_quorate } else { last_quorate.min(1) }
    }

    /// The warning while `wait_for_all` or an outdated configuration keeps resources from starting.
    pub fn outdated_warning(&self) -> Option<Trouble> {
        if !self.is_in_sync() {
            return None;
        }

        let absent = self.cib.absent_nodes();
        if self.is_outdated() {
            return Some(Trouble::StartedAlone { nodes: self.roster.names(&absent) });
        }

        let is_unknown =
            |node: &NodeId| matches!(self.standing(*node), None | Some(Standing::Away));
        if !self.waits_for_all() || !absent.iter().any(is_unknown) {
            return None;
        }

        let nodes = self.roster.names(&absent);
        let have_stopped = absent.iter().all(|node| facts::has_departed(self.document(), node.0));
        if have_stopped {
            Some(Trouble::AwaitsStopped { nodes })
        } else {
            Some(Trouble::StartedAlone { nodes })
        }
    }

    /// Whether this partition has enough votes, but `wait_for_all` denies it the quorum that it needs.
    fn waits_for_all(&self) -> bool {
        let has_votes = |view: &View| self.is_two_node() || 2 * view.votes > view.expected_votes;

        !self.has_quorum()
            && !self.ignores_quorum()
            && self.view().is_some_and(has_votes)
            && self.settings().conf.quorum.wait_for_all
    }
}

#[cfg(test)]
mod tests;
