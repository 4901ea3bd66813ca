//! The cluster before any failure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use crm_core::Score;
use crm_core::cib::{Element, upgrade};
use crm_core::model::status::StatusMut;
use crm_core::model::status::simulated::{Missing, StatusEditor};
use crm_core::scheduler::model::{Cluster, NodeKind, Resource, Role, RscIx};
use crm_core::scheduler::{self, Input, Recorded};
use crm_messaging::config::Severity;

use crate::defects::Obstacle;
use crate::durations::UNRECORDED;
use crate::fault::Fault;
use crate::fencing::{DEVICE_TIME, Request};
use crate::obstacles;
use crate::published::{self, Attribute};
use crate::recovery::{Transition, Until};
use crate::report::Cause;
use crate::rules::{Rules, Settings, members};
use crate::services::{Services, hosts, key};
use crate::words::{count, list, seconds};
use crate::{Error, Name, Nodes};

/// Partitions are simulated for at most this many online nodes, which can split in 15 ways.
const SMALL_CLUSTER: usize = 5;

/// A cluster that has carried out all pending actions.
pub struct Baseline {
    pub(crate) cib: Element,
    /// The histories, which are parsed once for all scenarios.
    pub(crate) recorded: Recorded,
    pub(crate) cluster: Cluster,
    pub(crate) rules: Rules,
    pub(crate) services: Services,
    /// The online cluster nodes.
    pub(crate) members: Nodes,
    /// The active primitives, by key and node.
    pub(crate) instances: BTreeMap<(String, String), RscIx>,
    pub(crate) has_witness: bool,
    /// Each is a ban in `cib`.
    pub(crate) obstacles: Vec<Obstacle>,
    /// The nodes that have failed, and whose resources are not recovered yet.
    pub(crate) unclean: Nodes,
    pub(crate) is_frozen: bool,
    pub(crate) settings: Settings,
    /// The CIB had no online node, so all were started.
    pub(crate) was_stopped: bool,
    pub(crate) assumptions: Vec<String>,
    /// The mandatory colocations between services: the dependent, and the one that it needs.
    colocations: OnceLock<BTreeSet<(Name, Name)>>,
}

impl Baseline {
    /// Reads a CIB. If it has no online node, as a saved configuration has not, all nodes are started.
    ///
    /// # Errors
    /// The schema is unknown, or the CIB and cluster.conf do not belong together.
    pub fn new(cib: &Element, settings: &Settings) -> Result<Baseline, Error> {
        Ok(Baseline::settle(cib, settings, Until::Idle)?.0)
    }

    /// As [`new`](Baseline::new), with the pending transitions if `until` keeps them.
    pub(crate) fn settle(
        cib: &Element,
        settings: &Settings,
        until: Until,
    ) -> Result<(Baseline, Vec<Transition>), Error> {
        let mut cib = upgrade(cib)?;
        let mut assumptions = Vec::new();
        let mut recorded = Recorded::of(&cib);
        let read = |cib: &Element, recorded: &Recorded| {
            scheduler::status(&Input { recorded: Some(recorded), ..Input::new(cib, settings.now) })
        };
        let mut cluster = read(&cib, &recorded);
        let is_stopped = members(&cluster, true).is_empty();
        if is_stopped {
            StatusMut::new(&mut cib).set_quorum(true);
            let attributes = published::by_resource(&cluster, true);
            for node in members(&cluster, false) {
                StatusEditor::new(&mut cib).node_up(&node, Missing::default(), false)?;
                for Attribute { name, values } in attributes.values() {
                    let Some(value) = values.get(&node) else { continue };
                    StatusEditor::new(&mut cib)
                        .update_transient(&node, name, |_| value.to_string())?;
                }
            }
            cluster = read(&cib, &recorded);
            assumptions.push(
                "No node is online in the CIB: all are assumed to be, and to start what they can."
                    .into(),
            );
            if !attributes.is_empty() {
                let describe = |Attribute { name, values }: &Attribute| {
                    let mut values: Vec<String> = values.values().map(i64::to_string).collect();
                    if values.iter().all(|value| Some(value) == values.first()) {
                        values.truncate(1);
                    }
                    format!("{name}={}", values.join("/"))
                };
                let values = list(attributes.values().map(describe).collect::<BTreeSet<_>>());
                assumptions.push(format!("Every node has full connectivity: {values}."));
            }
        }
        let obstacles = obstacles::apply(&mut cib, &cluster, settings);
        let mut rules = Rules::new(&cib, &cluster, settings)?;
        rules.fencing.obstacles.clone_from(&obstacles);
        if settings.conf.is_none() {
            let votes = if rules.voting.is_two_node() { "two_node" } else { "one vote per node" };
            assumptions.push(format!(
                "No cluster.conf: {votes}, no witness, default timeouts (see --conf)."
            ));
        }
        let mut all = rules.partition(&cluster);
        // After the loss of a node, the pending actions may be waiting for an administrator.
        let has_lost_node = !is_stopped
            && cluster
                .nodes
                .iter()
                .any(|node| node.unclean || node.kind == NodeKind::Member && !node.online);
        let actual = has_lost_node.then(|| Services::read(&cluster, None));
        let mut unclean: Nodes = cluster
            .nodes
            .iter()
            .filter(|node| has_lost_node && node.unclean)
            .map(|node| node.name.clone())
            .collect();
        let unconfirmed: Nodes = cluster
            .nodes
            .iter()
            .filter(|node| !node.online && node.expected_up)
            .map(|node| node.name.clone())
            .collect();
        let unsettled = cib.clone();
        let pending = rules.recover(&mut cib, &recorded, &mut all, 0, until)?;
        unclean.extend(rules.unconfirmed.iter().cloned());
        if cib != unsettled {
            recorded = Recorded::of(&cib);
            cluster = read(&cib, &recorded);
        }
        if !is_stopped && !pending.timeline.events.is_empty() {
            unclean.extend(unconfirmed);
            assumptions.push(
                "The cluster has pending actions, which are assumed to succeed first.".into(),
            );
        }
        let mut instances = BTreeMap::new();
        for rsc in cluster
            .all_resources()
            .filter(|&rsc| cluster[rsc].is_primitive() && !cluster[rsc].orphan)
        {
            let place = |node: &Name| ((key(&cluster[rsc]).to_string(), node.to_string()), rsc);
            instances.extend(hosts(&cluster, &cluster[rsc]).map(place));
        }
        let baseline = Baseline {
            services: Services::read(&cluster, actual.as_ref()),
            unclean,
            members: members(&cluster, true),
            has_witness: all.has_witness,
            is_frozen: all.is_frozen,
            settings: settings.clone(),
            was_stopped: is_stopped,
            colocations: OnceLock::new(),
            cib,
            recorded,
            cluster,
            rules,
            instances,
            obstacles,
            assumptions,
        };
        Ok((baseline, pending.transitions))
    }

    /// The services that must run on the same node as this one, directly or through others.
    pub(crate) fn dependents(&self, service: &Name) -> BTreeSet<&Name> {
        let all = self.colocations.get_or_init(|| {
            let constraints = scheduler::check(&self.rules.input(&self.cib, &self.recorded));
            let top = |rsc| constraints[constraints.top_of(rsc)].id.clone();
            let mandatory = constraints.colocations.iter().filter(|it| it.score >= Score::INFINITY);
            mandatory.map(|it| (top(it.dependent), top(it.primary))).collect()
        });
        let (mut found, mut open) = (BTreeSet::new(), vec![service]);
        while let Some(needed) = open.pop() {
            for (dependent, _) in all.iter().filter(|(_, primary)| primary == needed) {
                if dependent != service && found.insert(dependent) {
                    open.push(dependent);
                }
            }
        }
        found
    }

    pub(crate) fn offline(&self) -> Nodes {
        members(&self.cluster, false)
    }

    /// The loss of each online node. A guest node fails with its container, which is a resource.
    pub(crate) fn node_faults(&self) -> Vec<Fault> {
        let cluster = &self.cluster;
        let nodes = cluster
            .node_order
            .iter()
            .filter(|&&node| cluster[node].online && !cluster.is_guest(node));
        nodes.map(|&node| Fault::Node { node: cluster[node].name.to_string() }).collect()
    }

    fn devices(&self) -> BTreeSet<&str> {
        let is_enabled =
            |r: &&Resource| r.is_fence_device && !r.orphan && r.goal != Some(Role::Stopped);
        let devices = self.cluster.resources.iter().filter(is_enabled);
        devices.filter(|_| self.cluster.options.fencing).map(|device| &*device.xml_id).collect()
    }

    /// Every single failure; those of the infrastructure first.
    pub fn faults(&self) -> Vec<Fault> {
        let mut faults = self.node_faults();
        faults.extend(self.partitions());
        faults.extend(
            self.devices().into_iter().map(|id| Fault::FenceDevice { resource: id.into() }),
        );
        faults.extend(self.has_witness.then_some(Fault::Witness));
        faults.extend(self.cluster.options.have_quorum.then_some(Fault::Quorum));
        let mut instances: Vec<_> = self.instances.iter().collect();
        instances.retain(|(_, rsc)| {
            !self.cluster[**rsc].is_fence_device && !self.cluster[**rsc].is_remote_connection
        });
        instances.sort_by_key(|(_, rsc)| **rsc);
        faults.extend(instances.into_iter().map(|(place, _)| {
            let (resource, node) = place.clone();
            Fault::Resource { resource, node }
        }));
        faults
    }

    fn partitions(&self) -> Vec<Fault> {
        let size = self.members.len();
        if size > SMALL_CLUSTER {
            return Vec::new();
        }
        // Of two halves, the one without the first node stands for the split.
        let is_smaller = |mask: &usize| {
            let doubled = 2 * mask.count_ones() as usize;
            doubled < size || doubled == size && mask & 1 == 0
        };
        let mut sides: Vec<usize> = (1..1 << size).filter(is_smaller).collect();
        sides.sort_by_key(|mask| mask.count_ones());
        let partition = |mask: usize| {
            let nodes = self.members.iter().enumerate().filter(|(at, _)| mask >> at & 1 == 1);
            Fault::Partition { nodes: nodes.map(|(_, node)| node.to_string()).collect() }
        };
        sides.into_iter().map(partition).collect()
    }

    /// The online nodes that the others cannot fence without these devices.
    fn unfenceable(&self, broken: &[&str]) -> Vec<&Name> {
        self.members
            .iter()
            .filter(|target| self.why_unfenceable(target, broken).is_some())
            .collect()
    }

    pub(crate) fn why_unfenceable(&self, target: &Name, broken: &[&str]) -> Option<Cause> {
        if !self.cluster.options.fencing || self.members.len() < 2 {
            return None;
        }
        let others = self.members.iter().filter(|node| *node != target).cloned().collect();
        let request =
            Request { target, members: &others, has_quorum: true, broken, time: 0, delay: 0 };
        self.rules
            .fencing
            .fence(&self.rules.voting, &request)
            .map_or_else(Some, |success| success.pretense)
    }

    /// Whether one of these nodes has contact with a witness that works.
    pub(crate) fn reach_witness(&self, nodes: &Nodes) -> bool {
        nodes.iter().any(|node| self.settings.without_witness.iter().all(|it| **it != **node))
    }

    /// Weaknesses that cost no service in a single failure.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for node in &self.unclean {
            warnings.push(format!(
                "{node} is unclean. If the cluster cannot fence it, power it off and run 'crm node clearstate {node}'."
            ));
        }
        let remarks = self.settings.conf.iter().flat_map(|conf| &conf.warnings);
        for error in remarks.filter(|remark| remark.severity == Severity::Error) {
            warnings.push(format!("A setting in cluster.conf has no effect: {}.", error.message));
        }
        for (device, nodes) in &self.rules.fencing.failed {
            warnings.push(format!("Fence device {device} has failed on {}.", list(nodes)));
        }
        if !self.cluster.options.fencing && self.members.len() > 1 {
            warnings
                .push("Fencing is disabled: the resources of a hung node can run twice.".into());
        }
        if self.members.len() > SMALL_CLUSTER {
            warnings.push(format!(
                "Network partitions are not simulated for more than {SMALL_CLUSTER} nodes."
            ));
        }
        if self.rules.voting.has_witness() && !self.has_witness {
            warnings
                .push("The witness does not work at present, so its vote is not counted.".into());
        }
        let never = self.unfenceable(&[]);
        if !never.is_empty() {
            warnings.push(format!("No working fencing for {}.", list(&never)));
        }
        let mut exposed: Vec<&Name> =
            self.devices().iter().flat_map(|id| self.unfenceable(&[id])).collect();
        exposed.retain(|node| !never.contains(node));
        exposed.sort();
        exposed.dedup();
        if !exposed.is_empty() {
            warnings.push(format!("No fallback if a fence device fails: {}.", list(exposed)));
        }
        warnings
    }

    pub(crate) fn assumptions(&self) -> Vec<String> {
        let mut all = self.assumptions.clone();
        if !self.devices().is_empty() {
            if self.settings.fence_time.is_none() {
                let time = seconds(DEVICE_TIME);
                all.push(format!(
                    "A fence device takes {time}, and sbd twice as long (see --fence-time)."
                ));
            }
            let unverified: BTreeSet<&str> =
                self.members.iter().flat_map(|node| self.rules.fencing.unverified(node)).collect();
            if !unverified.is_empty() {
                all.push(format!(
                    "Devices without pcmk_host_list can fence every node: {}.",
                    list(unverified)
                ));
            }
        }
        let primitives = self.instances.values().map(|&rsc| &self.cluster[rsc]);
        let units: BTreeSet<&Name> = primitives
            .clone()
            .filter(|r| &*r.agent.class == "systemd")
            .map(|r| &r.xml_id)
            .collect();
        if !units.is_empty() {
            all.push(format!(
                "A unit fails by exiting; its monitor does not notice a hang: {}.",
                list(units)
            ));
        }
        let unrecorded: BTreeSet<&Name> = primitives
            .filter(|r| !r.is_fence_device && !self.rules.durations.knows(r))
            .map(|r| &r.xml_id)
            .collect();
        if !unrecorded.is_empty() {
            let (resources, time) = (count(unrecorded.len(), "resource"), seconds(UNRECORDED));
            all.push(format!(
                "Operations take {time} where no duration is recorded ({resources})."
            ));
        }
        all
    }
}
