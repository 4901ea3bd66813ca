//! Which partitions keep quorum. The ring's own [`Electorate`] counts the votes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_core::scheduler::model::{Cluster, NodeKind};
use crm_messaging::config::{ClusterConf, DeviceModel, DeviceTieBreaker, EngineKind};
use crm_messaging::group::NodeId;
use crm_messaging::quorum::Electorate;
use crm_messaging::totem::Timing;

use crate::report::Cause;
use crate::{Error, Ms, Name, Nodes, ms};

/// How long a node is silent before a quorum device gives its vote to the others.
const WITNESS_DECISION: Ms = 1_500;

/// The votes of a cluster.
pub struct Voting {
    ids: BTreeMap<Name, NodeId>,
    electorate: Electorate,
    device: Option<DeviceModel>,
    /// How long a node is silent before it counts as lost.
    detection: Ms,
}

impl Voting {
    /// As cluster.conf has it, with these nodes online.
    pub fn configured(
        conf: &ClusterConf,
        reported_timeout: Option<Duration>,
        online: &Nodes,
    ) -> Result<Voting, Error> {
        let id = |name: &Name| {
            let node = conf.nodes.iter().find(|node| node.name.eq_ignore_ascii_case(name));
            node.map(|node| (name.clone(), node.id))
                .ok_or_else(|| Error::Unlisted(name.to_string()))
        };
        let ids: BTreeMap<Name, NodeId> = online.iter().map(id).collect::<Result<_, _>>()?;
        let electorate = conf.node_list().settled_electorate(&ids.values().copied().collect());
        let device = conf.device.as_ref().map(|device| device.model.clone());
        let detection = ms(match reported_timeout {
            Some(timeout) if conf.engine == EngineKind::Corosync => timeout,
            _ => Timing::from_conf(&conf.totem, conf.nodes.len()).dead_after,
        });
        Ok(Voting { ids, electorate, device, detection })
    }

    /// As `crm cluster init` would configure the nodes of a CIB.
    pub fn assumed(cluster: &Cluster, online: &Nodes) -> Voting {
        let mut members: Vec<_> =
            cluster.nodes.iter().filter(|n| n.kind == NodeKind::Member).collect();
        // A minority that has quorum shows that the offline nodes do not count.
        if members.len() > 2 && 2 * online.len() <= members.len() && cluster.options.have_quorum {
            members.retain(|node| online.contains(&node.name));
        }
        members.sort_by_key(|node| node.id.parse::<u32>().ok());
        let ids: BTreeMap<Name, NodeId> =
            members.iter().zip(1..).map(|(node, id)| (node.name.clone(), NodeId(id))).collect();
        let voters = ids.values().map(|id| (*id, 1)).collect();
        let electorate = Electorate { either: ids.len() == 2, ..Electorate::of(voters) };
        Voting { ids, electorate, device: None, detection: ms(Timing::default().dead_after) }
    }

    pub fn id(&self, node: &str) -> Option<NodeId> {
        self.ids.get(node).copied()
    }

    fn ids_of(&self, nodes: &Nodes) -> BTreeSet<NodeId> {
        nodes.iter().filter_map(|node| self.id(node)).collect()
    }

    /// Whether each of two nodes has quorum alone.
    pub fn is_two_node(&self) -> bool {
        self.electorate.either
    }

    pub fn has_witness(&self) -> bool {
        self.device.is_some()
    }

    /// Whether a working quorum device supports one of the partitions. It prefers the largest, then the one with its
    /// tie-breaker. Every partition reaches the ping nodes.
    pub fn is_supported(&self, side: &Nodes, all: &[Nodes]) -> bool {
        let rule = match &self.device {
            None => return false,
            Some(DeviceModel::Ping(_)) => return true,
            Some(DeviceModel::Net(net)) => net.tie_breaker,
            Some(DeviceModel::Disk(_)) => DeviceTieBreaker::Lowest,
        };
        let rank = |nodes: &&Nodes| {
            let preference = |id: NodeId| match rule {
                DeviceTieBreaker::Lowest => -i64::from(id.0),
                DeviceTieBreaker::Highest => i64::from(id.0),
                DeviceTieBreaker::Node(node) => i64::from(id == node),
            };
            (nodes.len(), self.ids_of(nodes).into_iter().map(preference).max())
        };
        all.iter().max_by_key(rank) == Some(side)
    }

    pub fn is_quorate(&self, nodes: &Nodes, has_witness: bool) -> bool {
        self.electorate.is_won_by(&self.ids_of(nodes), has_witness)
    }

    /// The time from the loss of the other nodes until these know whether they have quorum.
    pub fn decision_time(&self, nodes: &Nodes) -> Ms {
        let asks = self.electorate.device > 0 && !self.is_quorate(nodes, false);
        self.detection.max(if asks { WITNESS_DECISION } else { 0 })
    }

    /// Why the largest remaining partition has no quorum.
    pub fn shortfall(&self, nodes: &Nodes, has_witness: bool, offline: &Nodes) -> Cause {
        let Electorate { voters, total, device, .. } = &self.electorate;
        let own = self.electorate.votes_of(&self.ids_of(nodes));
        let votes = own + if has_witness { *device } else { 0 };
        let reason = format!("no quorum: {votes} of {} votes remain", total + device);
        let remedy = if !offline.is_empty() {
            format!("bring {} back online", crate::words::list(offline))
        } else if self.has_witness() && !has_witness {
            "repair the witness as soon as it fails, or add a node".into()
        } else if voters.len() == 2 && !self.has_witness() {
            "add a witness (quorum device); or, with fencing, use two_node in cluster.conf".into()
        } else if 2 * own == *total && !self.has_witness() {
            "add a witness (quorum device), or set auto_tie_breaker in cluster.conf".into()
        } else {
            "add nodes, or a witness (quorum device) with algorithm lms".into()
        };
        Cause::new(reason, remedy)
    }
}
