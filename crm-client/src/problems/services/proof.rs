//! Collects the evidence for each service's protection: its earlier runs, and the readiness checks of other nodes.
//!
//! A *takeover node* of a service is one on which the prediction ([`Protection`]) starts or promotes the service after
//! the loss of a node. A *readiness check* tests, without a start, whether a node has what the start needs; see
//! [`Readiness`]. A *run* records that the service has run on a node, or has failed to start there; see [`NodeRun`].
//!
//! [`set_evidence`] comes first, for every service. [`judge_failover_test`] follows for those that turn out to be
//! protected. In the scheduler's model, `top` is a top-level resource, and its *leaves* are its primitives' instances.

use crm_assess::Protection;
use crm_core::Score;
use crm_core::scheduler::Plan;
use crm_core::scheduler::model::{Cluster, Role, RscIx, View as _};

use crate::problems::{Assessment, Daemon};
use crate::service::readiness::Readiness;
use crate::service::{Evidence, NodeRun, Observed, Service};

/// Sets the evidence of every service. Without a prediction, it is not known which nodes would take over.
pub(super) fn set_evidence(
    assessment: &mut Assessment,
    observed: &Observed,
    protection: Option<&Protection>,
) {
    let is_small = assessment.is_small();
    let cluster = &*assessment.cluster;
    let readiness = Readiness::new(&assessment.cib, observed);

    for service in &mut assessment.services {
        let Some(top) = cluster.resource(&service.name) else { continue };
        let parts = needed_parts(cluster, top, service);

        let runs: Vec<NodeRun> = cluster
            .node_order
            .iter()
            .filter_map(|&node| NodeRun::of(cluster, &parts, node, &observed.bulletin.runs))
            .collect();

        let takeovers = protection.and_then(|protection| protection.takeovers.get(&service.name));
        let takeover_nodes: Vec<String> = takeovers.into_iter().flatten().cloned().collect();

        // Without a takeover node, the checks of the other members may show why there is none. That lists every
        // member for every such service, and is limited to small clusters.
        let checked_nodes = if takeover_nodes.is_empty() && is_small {
            other_online_members(cluster, &runs)
        } else {
            takeover_nodes.iter().map(String::as_str).collect()
        };
        let checks = readiness.evidence(&checked_nodes, &service.parts);

        service.evidence = Evidence { takeover_nodes, runs, checks, ..Evidence::default() };
    }
}

/// The online members on which a service with these `runs` is not running.
fn other_online_members<'a>(cluster: &'a Cluster, runs: &[NodeRun]) -> Vec<&'a str> {
    let members = cluster.nodes.iter().filter(|node| node.online && !node.is_remote());
    members
        .map(|node| &*node.name)
        .filter(|name| !runs.iter().any(|run| run.running && run.node == *name))
        .collect()
}

/// The primitives that a takeover would start, each as the list of its instances. If the service runs, its inactive
/// primitives are disabled members of a group, and are left out.
fn needed_parts(cluster: &Cluster, top: RscIx, service: &Service) -> Vec<Vec<RscIx>> {
    let is_active =
        |leaves: &Vec<RscIx>| leaves.iter().any(|&leaf| !cluster[leaf].active_on.is_empty());

    let mut parts = crm_assess::primitives(cluster, top);
    if service.is_running() {
        parts.retain(is_active);
    }
    parts
}

/// Decides whether the failover of a protected service has been tested, and when: it must have run on every takeover node.
pub(super) fn judge_failover_test(service: &mut Service, plan: &Plan) {
    let Some(top) = plan.resource(&service.name) else { return };
    let moved = service_to_move(plan, top);
    let name = &plan[moved].xml_id;

    // A move has to override such a rule, and its constraint would then keep the rule from reacting to a failed check.
    let follows_attribute = plan
        .constraints
        .locations
        .iter()
        .any(|location| location.attribute.is_some() && plan.top_of(location.rsc) == moved);
    let ending =
        if follows_attribute { format!(" && crm resource clear {name}") } else { String::new() };

    let evidence = &mut service.evidence;
    let has_run =
        |node: &&String| evidence.runs.iter().any(|run| run.node == **node && run.is_proof());
    let untested = evidence.takeover_nodes.iter().find(|node| !has_run(node));

    evidence.failover_tested = Some(untested.is_none());
    evidence.test_command =
        untested.map(|node| format!("crm resource move {name} {node} --wait{ending}"));

    if untested.is_none() {
        let tests = evidence.runs.iter().filter(|run| evidence.takeover_nodes.contains(&run.node));
        evidence.failover_tested_at = tests.filter_map(|run| run.last_ran).min();
    }
}

/// The service to move in a test. A promotable clone and the services that follow its primary move together, so they
/// share one test: that of a running group among them, or else that of the clone.
fn service_to_move(plan: &Plan, service: RscIx) -> RscIx {
    let ties = plan.colocations.iter().filter(|colocation| {
        colocation.score >= Score::INFINITY && colocation.primary_role == Some(Role::Promoted)
    });
    let ties: Vec<(RscIx, RscIx)> =
        ties.map(|tie| (plan.top_of(tie.dependent), plan.top_of(tie.primary))).collect();

    let followed = ties.iter().find(|(follower, _)| *follower == service);
    let clone = followed.map_or(service, |(_, clone)| *clone);

    let is_running_group = |top: RscIx| {
        let is_group = !plan[top].is_primitive() && !plan[top].variant.is_many();
        is_group && plan.leaves(top).iter().any(|&leaf| !plan[leaf].active_on.is_empty())
    };
    let group =
        ties.iter().find(|&&(follower, primary)| primary == clone && is_running_group(follower));
    group.map_or(clone, |(follower, _)| *follower)
}

/// Notes for each protected service whether a fence device has ever reset the nodes on which it runs.
pub(super) fn judge_fencing_tests(services: &mut [Service], daemon: &Daemon) {
    let Some(state) = daemon.state() else { return };

    for service in services.iter_mut().filter(|service| service.protected == Some(true)) {
        let evidence = &mut service.evidence;
        let hosts = evidence.runs.iter().filter(|run| run.running).map(|run| &run.node);
        evidence.untested_fencing =
            hosts.filter(|node| state.untested_fencing.contains(node)).cloned().collect();

        if evidence.test_command.is_none()
            && let Some(node) = evidence.untested_fencing.first()
        {
            // A node cannot test its own reset.
            let other = state.members.iter().find(|member| member.online && member.name != *node);
            let test = format!("crm cluster fence-test --for-real {node}");
            evidence.test_command = match other {
                Some(other) if state.local_node == *node => {
                    Some(format!("{test}  # on {}", other.name))
                }
                _ => Some(test),
            };
        }
    }
}
