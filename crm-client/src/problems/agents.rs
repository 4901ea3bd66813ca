//! Problems of resource agents: those that are missing on a node, or differ between nodes.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::agent_query::{Agents, Installation};
use crm_api::topic::Topic;
use crm_core::cib::Element;
use crm_core::cib::remote::is_connection_agent;
use crm_core::model::status::{self, history::base};
use crm_core::scalar::Implementation;
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::{Cluster, RscIx, View as _};

use super::resources::is_enabled;
use super::survey::{Survey, ask, is_probed_on};
use super::{Assessment, Code, Problem, steps};
use crate::access::Access;
use crate::describe::{agent_name, failure_summary, failure_text, is_masked, node_list};

/// The implementations that the histories record for active primitives, by ID and node.
#[derive(Debug, Default)]
pub(crate) struct Implementations<'a>(BTreeMap<&'a str, BTreeMap<&'a str, Implementation>>);

impl<'a> Implementations<'a> {
    pub(crate) fn of(cib: &'a Element) -> Implementations<'a> {
        let mut all = Implementations::default();
        for state in status::node_states(cib) {
            for history in state.resources().filter(|history| history.activity().is_some()) {
                if let Some((implementation, node)) = history.implementation().zip(state.name()) {
                    all.0.entry(base(history.id())).or_default().insert(node, implementation);
                }
            }
        }
        all
    }

    /// The nodes on which an implementation runs a resource, or any part of it.
    pub(crate) fn nodes<'c>(
        &self,
        cluster: &'c Cluster,
        leaves: &[RscIx],
        implementation: Implementation,
    ) -> BTreeSet<&'c str> {
        let mut nodes = BTreeSet::new();
        for resource in leaves.iter().map(|&leaf| &cluster[leaf]) {
            let Some(recorded) = self.0.get(&*resource.xml_id) else { continue };
            let active = resource.active_on.iter().map(|&node| &*cluster[node].name);
            nodes.extend(active.filter(|node| recorded.get(*node) == Some(&implementation)));
        }
        nodes
    }
}

/// The configured primitives, each with all its instances.
pub(super) fn primitives(cluster: &Cluster) -> BTreeMap<&str, Vec<RscIx>> {
    let mut all: BTreeMap<&str, Vec<RscIx>> = BTreeMap::new();
    for leaf in cluster.top.iter().flat_map(|&top| cluster.leaves(top)) {
        if cluster[leaf].is_primitive() && !cluster[leaf].orphan {
            all.entry(&cluster[leaf].xml_id).or_default().push(leaf);
        }
    }
    all
}

/// Replicated clones that already run under two implementations, as release 0.2 could start them.
pub(super) fn check(it: &Assessment) -> Vec<Problem> {
    let mut all = Vec::new();
    let (cluster, implementations) = (&*it.cluster, Implementations::of(&it.cib));
    for (id, leaves) in primitives(cluster) {
        let top = &cluster[cluster.top_of(leaves[0])];
        if !(top.promotable || top.notify) {
            continue;
        }
        let [built_in, installed] = [Implementation::BuiltIn, Implementation::Installed]
            .map(|it| node_list(implementations.nodes(cluster, &leaves, it), ", "));
        if !built_in.is_empty() && !installed.is_empty() {
            let agent = agent_name(&cluster[leaves[0]].agent);
            let text = format!(
                "{id} runs under the installed {agent} on {installed}, but under the built-in agent on {built_in}: \
                 these instances do not cooperate, so a failover can lose data"
            );
            let work = "install the agent on every node, check the replicas' data, then restart the unpromoted instances";
            all.push(Problem::new(Code::AgentConflict, id, text, [Step::manual(work)]));
        }
    }
    all
}

/// Probes that ban their resource from a node, as for a missing program. Pacemaker's list of failures hides them.
pub(super) fn failed_probes(it: &Assessment) -> Vec<Problem> {
    let mut all = Vec::new();
    let cluster = &*it.cluster;
    for failed in &cluster.failed_ops {
        let history = &cluster[failed.history];
        let op = history.ops.get(failed.op).filter(|op| is_masked(op));
        let Some((op, rsc)) = op.zip(history.rsc) else { continue };
        let (id, node) = (&*cluster[rsc].xml_id, &*cluster[history.node].name);
        if cluster[history.node].online && is_enabled(it, rsc) && is_candidate(it, rsc, node) {
            let text = format!("{id} cannot run on {node}: {}", failure_text(cluster, op, node));
            let steps =
                repair_or_ban(id, format!("repair that on {node}"), cluster[rsc].is_fence_device);

            let problem = Problem::new(Code::ProbeFailed, id, text, steps).with_nodes([node]);
            let without_exit_reason = Some(failure_summary(cluster, op, node));
            all.push(Problem { without_exit_reason, quotes_reasons: false, ..problem });
        }
    }
    all
}

/// Asks every online member for the agents of the resources.
pub(super) fn survey(it: &Assessment, access: &mut dyn Access) -> Survey {
    let cluster = &*it.cluster;
    let mut users: BTreeMap<String, Vec<RscIx>> = BTreeMap::new();
    for leaf in primitives(cluster).into_values().map(|leaves| leaves[0]) {
        let agent = &cluster[leaf].agent;
        let provider = agent.provider.as_deref().unwrap_or_default();
        let is_file = !matches!(&*agent.class, "systemd" | "service")
            && !is_connection_agent(&agent.class, provider, &agent.kind);
        if is_file && it.filter.shows(&cluster[leaf].xml_id) {
            users.entry(agent_name(agent)).or_default().push(leaf);
        }
    }
    let mut survey = Survey::default();
    if access.is_live() {
        let (found, silent) =
            ask(it, access, Topic::Agents, &users.keys().map(String::as_str).collect());
        for (agent, users) in &users {
            compare(it, agent, users, &found, &mut survey.problems);
        }
        // The readiness checks may have found the same.
        survey.problems.retain(|new| {
            it.problems.iter().all(|old| (old.code, &old.subject) != (new.code, &new.subject))
        });
        survey.silent = silent;
    }
    survey
}

/// Compares an agent on the nodes that may have to run one of its users. Each problem names the first such resource.
fn compare(
    it: &Assessment,
    agent: &str,
    users: &[RscIx],
    found: &BTreeMap<String, Agents>,
    all: &mut Vec<Problem>,
) {
    let (mut missing, mut differs) = (None, None);
    for &rsc in users {
        let mut nodes: BTreeMap<&Installation, Vec<&str>> = BTreeMap::new();
        for (node, agents) in found.iter().filter(|(node, _)| is_candidate(it, rsc, node)) {
            if let Some(installation) = agents.get(agent) {
                nodes.entry(installation).or_default().push(node);
            }
        }
        let (id, class) = (&*it.cluster[rsc].xml_id, &*it.cluster[rsc].agent.class);
        // A resource whose agent is missing everywhere is reported as stopped.
        if let Some(lacking) = nodes.remove(&Installation::Missing).filter(|_| !nodes.is_empty()) {
            missing.get_or_insert_with(|| is_missing(id, agent, &lacking));
        }
        // Init scripts often contain settings of their node.
        if nodes.len() > 1 && matches!(class, "ocf" | "stonith") {
            differs.get_or_insert_with(|| is_different(id, agent, nodes));
        }
    }
    all.extend(missing.into_iter().chain(differs));
}

pub(super) fn is_missing(id: &str, agent: &str, nodes: &[&str]) -> Problem {
    let names = node_list(nodes.iter().copied(), ", ");
    let text =
        format!("{agent} is not installed or not executable on {names}, so {id} cannot run there");
    let steps = repair_or_ban(id, format!("install it on {names}"), agent.starts_with("stonith:"));
    Problem::new(Code::AgentMissing, id, text, steps).with_nodes(nodes.iter().copied())
}

/// The steps for a resource that cannot run on a node. A ban of a fence device could leave another node without a member
/// that may fence it.
fn repair_or_ban(id: &str, repair: String, is_fence_device: bool) -> Vec<Step> {
    let mut steps = vec![steps::refresh(id).after(repair)];
    if !is_fence_device {
        steps.push(Step::manual(format!("or keep {id} away with a location constraint")));
    }
    steps
}

fn is_different(id: &str, agent: &str, nodes: BTreeMap<&Installation, Vec<&str>>) -> Problem {
    let variant = |(installation, nodes): (&Installation, Vec<&str>)| {
        let nodes = node_list(nodes, ", ");
        match installation {
            Installation::File(digest) => format!("a file with the SHA-1 {digest:.8} on {nodes}"),
            Installation::BuiltIn | Installation::Missing => {
                format!("the built-in agent on {nodes}")
            }
        }
    };
    let variants: Vec<String> = nodes.into_iter().map(variant).collect();
    let text =
        format!("{agent}, which {id} uses, differs between the nodes: {}", variants.join("; "));
    let step = Step::manual("install the same version of its package on every node");
    Problem::new(Code::AgentDiffers, id, text, [step])
}

/// Whether the location constraints let a resource run on a node. The scores cannot tell: a missing agent bans it too.
pub(super) fn is_candidate(it: &Assessment, rsc: RscIx, node: &str) -> bool {
    let plan = &it.schedule.plan;
    let Some((planned, at)) = plan.resource(&it.cluster[rsc].id).zip(plan.node_named(node)) else {
        return false;
    };
    is_probed_on(it, rsc, node)
        && !plan.lacks_location(planned, at)
        && plan.bans(planned, at).next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_ban_is_advised_for_a_fence_device() {
        let advises_ban = |agent| is_missing("a", agent, &["n2"]).help().contains("constraint");
        assert!(advises_ban("ocf:acme:app"));
        assert!(!advises_ban("stonith:fence_ipmilan"));
    }
}
