//! What no failure changes: the votes, the fence devices, and how the coordinator plans and executes.

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::model::status::{self, Standing};
use crm_core::rules::Moment;
use crm_core::scheduler::model::{Cluster, NodeKind, QuorumPolicy};
use crm_core::scheduler::{Input, Recorded};
use crm_core::transition::Limits;
use crm_messaging::config::ClusterConf;
use crm_messaging::group::NodeId;
use crm_rules::limits::limits;
use crm_rules::plan::Situation;

use crate::agents::Agents;
use crate::defects::{FailedTest, LossyInstance, Obstacle, StaleCopy, Unfit};
use crate::durations::Durations;
use crate::fencing::Fencing;
use crate::quorum::Voting;
use crate::{Error, Ms, Nodes, ms};

/// What the CIB does not contain.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The time, for rules and failure timeouts.
    pub now: Moment,
    /// The cluster.conf; without it, the defaults of `crm cluster init` are assumed.
    pub conf: Option<ClusterConf>,
    /// The quorum device does not work at present.
    pub is_witness_down: bool,
    /// The members that cannot reach it, although others can.
    pub without_witness: Vec<String>,
    /// What the members' readiness checks have found.
    pub obstacles: Vec<Obstacle>,
    /// The nodes and standby instances that must not be counted on for a takeover.
    pub unfit: Vec<Unfit>,
    /// The DRBD copies that cannot take over without a loss.
    pub stale_copies: Vec<StaleCopy>,
    /// The instances that could take over only with a loss.
    pub lossy_instances: Vec<LossyInstance>,
    /// What the last tests of the fence devices have found.
    pub failed_tests: Vec<FailedTest>,
    /// The daemon has started alone, and starts nothing before it has met the absent nodes.
    pub is_outdated: bool,
    /// How long a fence device takes, instead of the defaults.
    pub fence_time: Option<Duration>,
    /// The failure timeout that the daemon reports. It counts on the Corosync engine, where cluster.conf does not set it.
    pub reported_timeout: Option<Duration>,
}

/// The cluster nodes that are online, or those that are not.
pub fn members(cluster: &Cluster, online: bool) -> Nodes {
    let all = cluster.nodes.iter().filter(|node| node.kind == NodeKind::Member);
    all.filter(|node| node.online == online).map(|node| node.name.clone()).collect()
}

/// Nodes that reach each other.
#[derive(Clone)]
pub struct Partition<'a> {
    pub members: Nodes,
    pub has_quorum: bool,
    pub has_witness: bool,
    /// It keeps what runs, and starts nothing else until an administrator confirms that the other nodes are off.
    pub is_frozen: bool,
    pub broken_devices: &'a [&'a str],
}

/// The rules of one cluster.
pub struct Rules {
    pub now: Moment,
    pub voting: Voting,
    pub fencing: Fencing,
    pub durations: Durations,
    pub agents: Agents,
    pub limits: Limits,
    pub transition_delay: Ms,
    /// Nothing but time shows that a lost node has stopped its resources.
    pub has_leases: bool,
    /// The lost nodes whose resources wait for a confirmation that they are off.
    pub unconfirmed: Nodes,
    /// The cluster nodes, without those whose lease is about to expire.
    nodes: BTreeMap<NodeId, String>,
    has_witness: bool,
    is_outdated: bool,
}

impl Rules {
    /// `cluster` is the state that `cib` records.
    pub fn new(cib: &Element, cluster: &Cluster, settings: &Settings) -> Result<Rules, Error> {
        let online = members(cluster, true);
        let voting = match &settings.conf {
            Some(conf) => Voting::configured(conf, settings.reported_timeout, &online)?,
            None => Voting::assumed(cluster, &online),
        };
        let options = &cluster.options;
        let has_leases = !options.fencing && options.quorum_policy != QuorumPolicy::Ignore;
        let listed = cluster.nodes.iter().filter(|node| node.kind == NodeKind::Member);
        let mut nodes: BTreeMap<NodeId, String> = listed
            .filter_map(|node| Some((NodeId(node.id.parse().ok()?), node.name.to_string())))
            .collect();
        let is_leased = |id: &NodeId| status::standing(cib, id.0) == Some(Standing::Leased);
        nodes.retain(|id, _| has_leases && voting.is_two_node() || !is_leased(id));
        let leased = nodes.iter().filter(|(id, _)| is_leased(id));
        let properties = Properties::at(cib, settings.now, cluster.release);
        Ok(Rules {
            now: settings.now,
            fencing: Fencing::new(cib, cluster, &voting, &online, settings),
            durations: Durations::read(cluster),
            agents: Agents::read(cluster),
            limits: limits(cib),
            transition_delay: ms(properties.transition_delay()),
            has_leases,
            unconfirmed: leased.map(|(_, name)| name.as_str().into()).collect(),
            has_witness: voting.has_witness() && !settings.is_witness_down,
            is_outdated: settings.is_outdated,
            nodes,
            voting,
        })
    }

    /// The online nodes.
    pub fn partition(&self, cluster: &Cluster) -> Partition<'static> {
        Partition {
            members: members(cluster, true),
            has_quorum: cluster.options.have_quorum,
            has_witness: self.has_witness,
            is_frozen: self.is_outdated || !self.unconfirmed.is_empty(),
            broken_devices: &[],
        }
    }

    /// What the coordinator of a partition applies its rules to. Running operations are assumed to have ended.
    pub fn situation<'a>(&'a self, cib: &'a Element, partition: &Partition<'_>) -> Situation<'a> {
        Situation::new(cib, &self.nodes, self.now, partition.has_quorum, partition.is_frozen)
    }

    pub fn input<'a>(&self, cib: &'a Element, recorded: &'a Recorded) -> Input<'a> {
        Input { recorded: Some(recorded), show_scores: false, ..Input::new(cib, self.now) }
    }
}
