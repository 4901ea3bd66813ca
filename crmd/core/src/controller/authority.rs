//! What this partition may do: run resources, fence, commit, and keep its watchdog fed.
//!
//! The ring decides quorum. Quorum alone is not always enough, and this module owns the two exceptions:
//!
//! - With `two_node`, both sides of a partition have quorum, so quorum proves nothing about the other side.
//! - With `two_node` or a quorum device, a node that starts alone can get quorum although the other node has committed
//!   changes without it. It is *outdated* until it meets that node: it neither fences nor starts anything.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_messaging::config::ClusterConf;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;
use crm_messaging::quorum::QuorumConfig;

use super::status::{self, Standing, property};
use super::{Controller, Effect};
use crate::replication::Closed;

/// How the previous daemon on this node ended, if there was one since the machine booted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LastRun {
    /// There was none, or it left the cluster: the other nodes may have continued without this one.
    #[default]
    Left,
    /// It announced a restart. Its resources keep running, and the other nodes may commit meanwhile.
    Restarting,
    /// It died as an active member. The other nodes cannot continue without fencing this one.
    Active,
}

/// The state behind the answers.
#[derive(Debug, Default)]
pub(super) struct Authority {
    /// `two_node` applies by some node list that may be in force.
    two_node: bool,
    /// No commit can have been acknowledged without this node since it last knew the configuration.
    is_current: bool,
    /// This daemon has synchronized with another member.
    has_met: bool,
    /// The other nodes have excluded this one for its forked configuration. Their absence later does not undo that.
    is_forked: bool,
    /// What the next daemon will find.
    recorded: LastRun,
}

impl Authority {
    pub(super) fn new(conf: &ClusterConf, last_run: LastRun) -> Authority {
        Authority { two_node: conf.quorum.two_node, recorded: last_run, ..Authority::default() }
    }

    /// Whether this node's configuration is known to be the newest.
    pub(super) fn is_current(&self) -> bool {
        self.is_current
    }

    /// Members have synchronized: the replica is current if that of any of them was.
    pub(super) fn synchronized(&mut self, hellos: &BTreeMap<NodeId, Hello>) {
        let is_current = |hello: &Hello| hello.current.unwrap_or(hello.last_quorate > 0);
        self.is_current |= hellos.values().any(is_current);
        self.has_met |= hellos.len() > 1;
        self.is_forked &= hellos.len() == 1;
    }
}

impl Controller {
    /// Decides what the previous daemon's knowledge is still worth. Part of the construction.
    pub(super) fn resume(&mut self) {
        // The status is not stored. With `two_node` only startup fencing makes up for not knowing what the other runs.
        let is_safe = !self.authority.two_node || self.fences_unknown_nodes();
        self.authority.is_current = self.authority.recorded == LastRun::Active && is_safe;
    }

    /// The quorum settings with which this daemon starts its ring.
    ///
    /// `wait_for_all` does not apply to a daemon that replaces one whose resources still run, which would have to be
    /// stopped without quorum, nor to the last node that was in the cluster, for which the others wait.
    pub fn initial_quorum(&self) -> QuorumConfig {
        let resumes = self.authority.recorded != LastRun::Left || self.replica.mark().is_last();
        let configured = self.settings.conf.quorum;
        QuorumConfig { wait_for_all: configured.wait_for_all && !resumes, ..configured }
    }

    /// How recently this replica was with quorum, by which members choose between equal configurations.
    ///
    /// A new daemon with `two_node` has quorum before it meets its peer. Its empty status must not replace the peer's.
    pub(super) fn claimed_quorum(&self) -> u64 {
        let knows_status = self.authority.has_met || self.replica.mark().alone;
        if knows_status { self.last_quorate } else { self.last_quorate.min(1) }
    }

    /// The ring is about to count votes by this cluster.conf. The previous rules may apply until its node list counts.
    pub fn follow_conf(&mut self, conf: &ClusterConf) {
        self.authority.two_node |= conf.quorum.two_node;
        self.settings.conf = conf.clone();
    }

    /// The newest node list counts, and no earlier one does.
    pub(super) fn settle_authority(&mut self) {
        self.authority.two_node = self.settings.conf.quorum.two_node;
    }

    /// Whether each of two nodes can have quorum alone.
    pub(super) fn is_two_node(&self) -> bool {
        // The ring can learn a node list from its peers before the controller does.
        let options = &self.settings.conf.quorum_options;
        let is_plain = options.device.is_none() && options.tie_breaker.is_none();
        let by_half = self.view.as_ref().is_some_and(|view| {
            view.quorate && is_plain && (view.votes, view.expected_votes) == (1, 2)
        });
        self.authority.two_node || by_half
    }

    /// Whether this partition has quorum, but an absent node may have a newer configuration.
    ///
    /// Tie-breakers and last man standing need no such rule: the ring stores who counts, and denies quorum instead.
    /// `wait_for_all: 0` and `no-quorum-policy=ignore` are the administrator's decision to take the risk.
    pub(super) fn is_outdated(&self) -> bool {
        let conf = &self.settings.conf;
        let can_alternate = self.is_two_node() || conf.quorum_options.device.is_some();
        let may_be_behind = !self.authority.is_current
            && self.eras
            && matches!(self.protocol.closed(), Some(Closed::Unsure(_)));
        (may_be_behind || self.authority.is_forked)
            && can_alternate
            && !conf.starts_alone
            && !self.ignores_quorum()
    }

    /// The other members have excluded this node, because its configuration has forked from theirs.
    pub(super) fn note_fork(&mut self) {
        self.authority.is_forked = true;
        self.record_run(LastRun::Left);
    }

    /// Whether this partition may fence nodes and start resources.
    pub(super) fn may_act(&self) -> bool {
        self.quorate && !self.is_outdated()
    }

    /// Whether this partition may change the configuration.
    pub(super) fn may_commit(&self) -> bool {
        self.quorate && (!self.eras || self.protocol.closed().is_none())
    }

    fn ignores_quorum(&self) -> bool {
        property(self.replica.cib(), "no-quorum-policy") == Some("ignore")
    }

    /// Whether this node may be fenced through the sbd disks although it has quorum. It must then reset itself unless it
    /// can read those disks, since the sender takes a message that it has written for delivered.
    pub(super) fn may_be_fenced(&self) -> bool {
        let is_absent = |node: &NodeId| !self.is_member(*node) || self.refused.contains(node);
        let starts_alone = self.settings.conf.starts_alone;
        // Once an era is open without the other node, that node has ended, and is outdated when it starts.
        let has_rival = self.ignores_quorum()
            || (self.is_two_node() && (starts_alone || !self.is_in_step() || !self.may_commit()));
        (has_rival && self.settings.nodes.keys().any(is_absent)) || self.is_target_of_fencing()
    }

    /// Makes the scheduler keep what runs and do nothing else, if this partition is outdated.
    pub(super) fn freeze_if_outdated(&self, input: &mut Element) {
        if !self.is_outdated() {
            return;
        }
        input.set_attr("have-quorum", "0");
        let config = input.child_or_insert("configuration").child_or_insert("crm_config");
        let is_policy = |pair: &Element| pair.attr("name") == Some("no-quorum-policy");
        config.children_mut().for_each(|set| set.retain(|pair| !is_policy(pair)));
        let pair = Element::new("nvpair")
            .with("id", "outdated-policy")
            .with("name", "no-quorum-policy")
            .with("value", "freeze");
        let mut set = Element::new("cluster_property_set").with("id", "outdated");
        set.push(pair);
        config.push(set);
    }

    /// Keeps up with the view, and leaves a record for the next daemon.
    pub(super) fn follow_authority(&mut self) {
        if !self.is_in_step() || self.left_ring || self.gave_up {
            return;
        }
        if self.may_act() {
            self.authority.is_current = true;
            self.record_run(LastRun::Active);
        }
    }

    /// This daemon leaves the ring.
    pub(super) fn give_up_authority(&mut self) {
        let restarts = self.restart.within.is_some() && self.authority.recorded != LastRun::Left;
        self.record_run(if restarts { LastRun::Restarting } else { LastRun::Left });
    }

    pub(super) fn record_run(&mut self, run: LastRun) {
        if std::mem::replace(&mut self.authority.recorded, run) != run {
            self.out.push(Effect::RecordRun(run));
        }
    }

    /// An operator has confirmed that a node is off. Once that holds for all absent nodes, `wait_for_all` ends.
    pub(super) fn stop_waiting_for_absent(&mut self) {
        if !self.protocol.absent().is_empty() {
            return;
        }
        self.authority.is_forked = false;
        if !self.quorate {
            self.out.push(Effect::StopWaiting);
        }
    }

    /// What `crm status` reports while `wait_for_all` or an outdated configuration keeps resources from starting.
    pub(super) fn authority_trouble(&self) -> Option<String> {
        let has_votes = self
            .view
            .as_ref()
            .is_some_and(|view| self.is_two_node() || 2 * view.votes > view.expected_votes);
        let waits = !self.quorate && has_votes && self.settings.conf.quorum.wait_for_all;
        let absent = self.protocol.absent();
        let is_unknown = |node: &NodeId| {
            status::standing(self.replica.cib(), *node).is_none_or(|s| s == Standing::Away)
        };
        if !self.is_in_step() || !(self.is_outdated() || waits && absent.iter().any(is_unknown)) {
            return None;
        }
        let names: Vec<String> = absent.iter().map(|node| self.name_of(*node)).collect();
        Some(
            crm_core::trouble::Kind::StartedAlone
                .text(&[&names.join(", "), &self.clearstate(&absent)]),
        )
    }
}
