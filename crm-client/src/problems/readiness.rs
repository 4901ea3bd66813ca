//! Derives problems from the members' reports: failed readiness checks, files that differ between the nodes, an
//! unreachable witness (quorum device), and alerts that cannot be sent.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::observation::{Check, Need, Outcome};
use crm_core::Score;
use crm_core::alerts;
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::{RscIx, View as _};

use super::agents::{is_candidate, is_missing, primitives};
use super::resources::is_enabled;
use super::{Assessment, Code, Occurrence, Problem, Scope, steps};
use crate::describe::node_list;
use crate::service::Observed;
use crate::service::readiness::{Defect, Difference, Readiness, Variant};

/// The problems in the members' reports.
pub(super) fn check(
    assessment: &Assessment,
    observed: &Observed,
    known: &[Problem],
) -> Vec<Problem> {
    let mut problems = check_observers(observed);
    problems.extend(check_witness(observed));

    let Readiness { defects, differences, .. } = Readiness::new(&assessment.cib, observed);
    let (alert_defects, defects): (Vec<_>, Vec<_>) =
        defects.into_iter().partition(|defect| defect.check.need == Need::Alert);
    problems.extend(check_alerts(assessment, observed, &alert_defects));
    problems.extend(check_certificates(observed, &defects));
    problems.extend(check_renewals(observed, &defects));

    if defects.is_empty() && differences.is_empty() {
        return problems;
    }

    let placement = Placement { assessment, primitives: primitives(&assessment.cluster) };
    problems.extend(
        defects.iter().filter_map(|defect| defect_problem(&placement, defect, &defects, known)),
    );
    problems.extend(
        differences.iter().filter_map(|difference| difference_problem(&placement, difference)),
    );
    problems
}

/// Reports the errors that the members' observers have run into.
fn check_observers(observed: &Observed) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (node, report) in &observed.reports {
        for error in &report.errors {
            let text = format!("on {node}, {error}");
            let check = Step::manual(format!(
                "check the memory, the process limit and the disks of {node}"
            ));
            problems.push(Problem::new(
                Code::ObserverFailed,
                node,
                text,
                [check, steps::log().on(node)],
            ));
        }
    }
    problems
}

/// Reports each faulty state of the witness once, with the nodes that see it.
fn check_witness(observed: &Observed) -> Vec<Problem> {
    let mut nodes_by_state: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (node, report) in &observed.reports {
        if let Some(state) = &report.witness {
            nodes_by_state.entry(state).or_default().push(node);
        }
    }

    let mut problems = Vec::new();
    for (state, nodes) in nodes_by_state {
        let text = format!("quorum device {state} (on {})", node_list(nodes.clone(), ", "));
        let status =
            Step::inspect("crm corosync status qdevice", "shows its state").on_each(nodes.clone());
        problems.push(Problem::new(Code::QuorumDevice, "", text, [status]).with_nodes(nodes));
    }
    problems
}

/// Reports the alerts and notifications that cannot be sent, unless they have been removed from the configuration.
fn check_alerts(
    assessment: &Assessment,
    observed: &Observed,
    defects: &[Defect<'_>],
) -> Vec<Problem> {
    let recipients = alerts::all(&assessment.cib, assessment.cluster.now);
    let is_configured = |id: &String| recipients.iter().any(|recipient| recipient.id == *id);

    let mut nodes_by_reason: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for defect in defects {
        if defect.check.resources.iter().any(is_configured) {
            nodes_by_reason.entry(&defect.reason).or_default().insert(defect.node);
        }
    }
    for (node, report) in &observed.reports {
        for (_, reason) in report.alerts.iter().filter(|(id, _)| is_configured(id)) {
            nodes_by_reason.entry(reason).or_default().insert(node);
        }
    }

    let mut problems = Vec::new();
    for (reason, nodes) in nodes_by_reason {
        let text =
            format!("alerts cannot be sent from {}: {reason}", node_list(nodes.clone(), ", "));
        let steps = [
            Step::manual("install or repair the program, or delete the alert"),
            Step::inspect("crm configure show type:alert", "lists them"),
        ];
        problems.push(Problem::new(Code::AlertFailed, "", text, steps).with_nodes(nodes));
    }

    for (_, text) in observed.bulletin.undelivered.iter().filter(|(id, _)| is_configured(id)) {
        let steps = [
            Step::manual("repair or remove the recipient; waiting messages are retried"),
            Step::inspect("crm cluster notify test", "sends a new one"),
        ];
        problems.push(Problem::new(Code::AlertFailed, "", text, steps));
    }
    problems
}

/// Mentions the certificates that are valid on no node. A takeover would change nothing, so they are no defects.
fn check_certificates(observed: &Observed, defects: &[Defect<'_>]) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut mentioned: BTreeSet<&str> =
        defects.iter().map(|defect| defect.check.subject.as_str()).collect();
    let checks = observed.reports.values().flat_map(|report| &report.checks);

    for check in checks.filter(|check| check.need == Need::Certificate) {
        if let Outcome::Absent(reason) = &check.outcome
            && let Some(id) = check.resources.first()
            && mentioned.insert(&check.subject)
        {
            let text = format!("{reason}, and {id} uses it");
            let step = Step::manual("renew it on every node, and reload the server");
            problems.push(Problem::new(Code::CertificateExpired, id, text, [step]));
        }
    }
    problems
}

/// Reports the certificates that have to be renewed, unless that is already a defect of their node.
fn check_renewals(observed: &Observed, defects: &[Defect<'_>]) -> Vec<Problem> {
    let mut problems = Vec::new();

    for (node, report) in &observed.reports {
        for check in report.checks.iter().filter(|check| check.need == Need::Renewal) {
            let (Outcome::Absent(statement), Some(id)) = (&check.outcome, check.resources.first())
            else {
                continue;
            };

            if defects.iter().any(|own| own.node == node && own.check.subject == check.subject) {
                continue;
            }

            let text = format!("on {node}, {statement}");
            let step = Step::manual("renew it on every node, and reload the server");
            let problem = Problem::new(Code::CertificateExpiring, id, text, [step]);
            let occurrence = Some(Occurrence { node: node.clone(), statement: statement.clone() });
            problems.push(Problem { occurrence, ..problem.with_nodes([node]) });
        }
    }
    problems
}

/// Reports what a node lacks. What a resource needs only matters if the cluster may start the resource there.
fn defect_problem(
    placement: &Placement<'_>,
    defect: &Defect<'_>,
    all: &[Defect<'_>],
    known: &[Problem],
) -> Option<Problem> {
    let node = defect.node;
    if defect.check.need == Need::Import {
        let text = format!("on {node}, {}", defect.reason);
        let rename = Step::manual("rename the file").provided("it is no longer used");
        return Some(Problem::new(Code::ImportOutdated, node, text, [defect.remedy(), rename]));
    }

    let resources = placement.startable_resources(defect.check, node);
    let &first = resources.first()?;

    if defect.check.need == Need::Agent {
        let has_failed_probe = known.iter().any(|problem| {
            problem.code == Code::ProbeFailed && problem.is_about(Scope::Resource, first)
        });
        return (!has_failed_probe).then(|| is_missing(first, &defect.check.subject, &[node]));
    }

    let statement = format!("not ready for {}: {}", node_list(resources, ", "), defect.reason);
    let text = format!("{node} is {statement}");
    let mut problem =
        Problem::new(Code::NodeNotReady, first, text, [defect.remedy(), steps::check_again()]);

    if let Some((service, target)) = placement.way_out(first, node, all) {
        let command = format!("crm resource move {service} {target} --wait");
        problem
            .steps
            .push(Step::repair(command).provided(format!("the clients of {service} are affected")));
        problem.related.extend([service.to_string(), target.to_string()]);
    }

    let occurrence = Some(Occurrence { node: node.into(), statement });
    Some(Problem { occurrence, ..problem.with_nodes([node]) })
}

/// The problem for something that differs between the nodes. Only nodes that may start its resources are compared.
fn difference_problem(placement: &Placement<'_>, difference: &Difference<'_>) -> Option<Problem> {
    let check = difference.check;

    let mut nodes_by_digest: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut affected_resource = None;
    for &Variant { node, digest } in &difference.variants {
        if let Some(&first) = placement.startable_resources(check, node).first() {
            nodes_by_digest.entry(digest).or_default().push(node);
            affected_resource = Some(first);
        }
    }
    if nodes_by_digest.len() <= 1 {
        return None;
    }

    let id = affected_resource?;
    let subject = &check.subject;
    let text = if check.need == Need::Directory {
        let strays = strays(&nodes_by_digest).join("; ");
        format!("the files {subject}, which {id} uses, differ between the nodes: {strays}")
    } else {
        let variants: Vec<String> = nodes_by_digest
            .into_iter()
            .map(|(digest, nodes)| format!("{digest} on {}", node_list(nodes, ", ")))
            .collect();
        format!("{subject}, which {id} uses, differs between the nodes: {}", variants.join("; "))
    };
    let accept = Step::repair(format!("crm resource meta {id} set readiness-checks presence"));
    let steps = [Step::manual("make it equal"), accept.provided("the difference is intended")];
    Some(Problem::new(Code::ServiceFilesDiffer, id, text, steps))
}

/// Decides where the cluster may start a primitive.
struct Placement<'a> {
    assessment: &'a Assessment,
    /// The instances of each primitive, by its ID.
    primitives: BTreeMap<&'a str, Vec<RscIx>>,
}

impl Placement<'_> {
    /// The resources of a check that the cluster may have to start on a node.
    ///
    /// Unavailable nodes and unmanaged resources are left out, because their software may be in the middle of an
    /// upgrade.
    fn startable_resources<'c>(&self, check: &'c Check, node: &str) -> Vec<&'c str> {
        let cluster = &*self.assessment.cluster;
        let is_available = cluster.node_named(node).is_some_and(|index| cluster[index].available());
        if !is_available {
            return Vec::new();
        }

        check.resources.iter().map(String::as_str).filter(|id| self.may_start(id, node)).collect()
    }

    /// If a primitive runs only on a node with a defect: its service, and a node that has no defect for that.
    fn way_out(&self, id: &str, node: &str, defects: &[Defect<'_>]) -> Option<(&str, &str)> {
        let cluster = &*self.assessment.cluster;
        let &[leaf] = &self.primitives.get(id)?[..] else { return None };
        if cluster[leaf].active_on != [cluster.node_named(node)?] {
            return None;
        }

        let mut services = self.assessment.services.iter();
        let service = services.find(|service| service.is_running() && service.has_part(id))?;
        let is_ready = |name: &str| {
            let own = defects.iter().filter(|defect| defect.node == name);
            !own.flat_map(|defect| &defect.check.resources).any(|part| service.has_part(part))
        };

        let available = cluster.nodes.iter().filter(|other| other.available());
        let mut names = available.map(|other| &*other.name);
        let target = names.find(|name| self.may_start(id, name) && is_ready(name))?;
        Some((&service.name, target))
    }

    fn may_start(&self, id: &str, node: &str) -> bool {
        let cluster = &*self.assessment.cluster;
        let Some(instances) = self.primitives.get(id) else { return false };

        let managed = instances.iter().find(|&&leaf| cluster[leaf].managed);
        managed
            .is_some_and(|&leaf| is_enabled(self.assessment, leaf) && self.is_allowed(leaf, node))
    }

    /// Whether the location constraints allow a primitive on a node, and everything that it must run with.
    fn is_allowed(&self, leaf: RscIx, node: &str) -> bool {
        let cluster = &*self.assessment.cluster;

        // What runs in a bundle uses the files of its container, and not those of the node.
        if cluster.bundle_of(leaf).is_some() {
            return false;
        }

        let tops = self.with_primaries(cluster.top_of(leaf));
        let mut leaves = tops.into_iter().flat_map(|top| cluster.leaves(top));
        leaves.all(|needed| is_candidate(self.assessment, needed, node))
    }

    /// A top-level resource, and those that it must be colocated with, directly or indirectly.
    fn with_primaries(&self, top: RscIx) -> BTreeSet<RscIx> {
        let plan = &self.assessment.schedule.plan;
        let mut tops = BTreeSet::from([top]);
        let mut pending = vec![top];

        while let Some(dependent) = pending.pop() {
            for colocation in plan.colocations.iter() {
                if colocation.score >= Score::INFINITY
                    && plan.top_of(colocation.dependent) == dependent
                {
                    let primary = plan.top_of(colocation.primary);
                    if tops.insert(primary) {
                        pending.push(primary);
                    }
                }
            }
        }
        tops
    }
}

/// Names each file that only some nodes have. `listings` has the nodes for each digest of a [`Need::Directory`],
/// which consists of the file names, separated by slashes.
fn strays(listings: &BTreeMap<&str, Vec<&str>>) -> Vec<String> {
    let mut holders: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (listing, nodes) in listings {
        for name in listing.split_terminator('/') {
            holders.entry(name).or_default().extend(nodes);
        }
    }

    let node_count: usize = listings.values().map(Vec::len).sum();
    let partial = holders.into_iter().filter(|(_, nodes)| nodes.len() < node_count);
    partial.map(|(name, nodes)| format!("{name} is only on {}", node_list(nodes, ", "))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_only_some_nodes_have_is_named() {
        let listings = [("default/default.bak", vec!["n2"]), ("default", vec!["n1", "n3"])];
        assert_eq!(strays(&listings.into()), ["default.bak is only on n2"]);
    }
}
