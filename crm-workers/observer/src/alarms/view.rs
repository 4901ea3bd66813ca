//! The state of the cluster, as far as alarms depend on it.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::proto::StateReply;
use crm_client::incident::{Incident, Outage};
use crm_client::problems::{Assessment, Code, Problem};
use crm_client::service::{Observed, Service, is_monitored};

use crm_core::checks::{self, Answer};
use crm_core::model::status::{self, NodeState};
use crm_core::scheduler::model::{NodeIx, View as _};

use super::failures::{self, Failure};

/// The input of one run.
#[derive(Clone, Debug, Default)]
pub struct View {
    pub(super) now: i64,
    pub(super) local_node: String,
    pub(super) is_idle: bool,
    pub(super) is_quorate: bool,
    pub(super) problems: Vec<Problem>,
    /// The problems include those that the members have to be asked for.
    pub(super) is_surveyed: bool,
    pub(super) services: Vec<Service>,
    /// For each service that depends on others, the one at the bottom.
    pub(super) stacks: BTreeMap<String, String>,
    pub(super) fence_devices: BTreeSet<String>,
    /// The nodes on which a working instance is monitored, by the ID of a cloned primitive.
    pub(super) instances: BTreeMap<String, BTreeSet<String>>,
    pub(super) nodes: BTreeMap<String, Node>,
    pub(super) failures: Vec<Failure>,
    /// The unplanned outages of the whole history.
    pub(super) history: Vec<Outage>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Node {
    pub is_online: bool,
    /// It is in standby or in maintenance.
    pub is_held: bool,
    /// It is absent, and has not left in an orderly way.
    pub has_failed: bool,
    /// Its readiness checks are current.
    pub is_checked: bool,
}

impl View {
    /// `surveyed` is none until the members have been asked.
    pub fn new(
        assessment: &Assessment,
        state: &StateReply,
        observed: &Observed,
        surveyed: Option<Vec<Problem>>,
        incidents: &[Incident],
        now: i64,
    ) -> View {
        let resources = assessment.cluster.resources.iter();
        let devices = resources.filter(|resource| resource.is_fence_device);

        View {
            now,
            local_node: state.local_node.clone(),
            is_idle: assessment.is_idle(state),
            is_quorate: state.quorate,
            is_surveyed: surveyed.is_some(),
            problems: [assessment.problems.clone(), surveyed.unwrap_or_default()].concat(),
            services: assessment.services.clone(),
            stacks: assessment.stacks(),
            fence_devices: devices.map(|device| device.xml_id.to_string()).collect(),
            instances: instances(assessment),
            nodes: nodes(assessment, observed),
            failures: failures::recent(incidents, now),
            history: incidents.iter().flat_map(failures::unplanned).cloned().collect(),
        }
    }

    pub(super) fn service(&self, name: &str) -> Option<&Service> {
        self.services.iter().find(|service| service.name == name)
    }

    pub(super) fn service_with(&self, resource: &str) -> Option<&Service> {
        self.services.iter().find(|service| service.has_part(resource))
    }

    pub(super) fn outages(&self) -> impl Iterator<Item = &Service> {
        self.services.iter().filter(|service| service.has_outage())
    }

    /// Whether the cluster has nothing left to do, and no service is down or was last seen down under a hold.
    pub(super) fn is_settled(&self) -> bool {
        let is_left_stopped =
            self.problems.iter().any(|problem| problem.code == Code::ResourceLeftStopped);
        self.is_idle && self.is_quorate && self.outages().next().is_none() && !is_left_stopped
    }
}

fn nodes(assessment: &Assessment, observed: &Observed) -> BTreeMap<String, Node> {
    let mut all = BTreeMap::new();

    for node in &assessment.cluster.nodes {
        let state = status::node_named(&assessment.cib, &node.name);
        let report = observed.reports.get(&*node.name);
        let facts = Node {
            is_online: node.online && !node.unclean && !node.pending,
            is_held: node.standby || node.maintenance || assessment.cluster.options.maintenance,
            has_failed: node.unclean || !node.online && state.is_some_and(NodeState::was_fenced),
            is_checked: report.is_some_and(|report| report.outdated.is_none()),
        };
        all.insert(node.name.to_string(), facts);
    }
    all
}

fn instances(assessment: &Assessment) -> BTreeMap<String, BTreeSet<String>> {
    let cluster = &*assessment.cluster;
    let clones = cluster.top.iter().filter(|&&top| cluster[top].clone_data().is_some());

    let checks = checks::all(&assessment.cib, cluster);

    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for leaf in clones.flat_map(|&clone| cluster.leaves(clone)) {
        let instance = &cluster[leaf];
        let check = checks.iter().find(|check| check.subject == *instance.xml_id);
        let is_awaited = |node| {
            check.is_some_and(|check| check.answer_on(cluster, node) == Some(Answer::Awaited))
        };
        let works_on = |node: &&NodeIx| {
            let is_sound = !instance.failed && !instance.start_pending && !cluster[**node].unclean;
            is_sound && is_monitored(cluster, leaf, **node) && !is_awaited(**node)
        };

        let nodes = instance.active_on.iter().filter(works_on);
        let names = nodes.map(|&node| cluster[node].name.to_string());
        all.entry(instance.xml_id.to_string()).or_default().extend(names);
    }
    all
}
