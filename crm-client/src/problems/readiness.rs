//! The problems in the members' reports: what they lack for a takeover, their witness, and their alerts.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::observation::{Check, Need};
use crm_core::Score;
use crm_core::alerts;
use crm_core::scheduler::model::{RscIx, View as _};

use super::agents::{is_candidate, is_missing, primitives};
use super::resources::is_enabled;
use super::{Assessment, Code, Problem, Scope};
use crate::describe::node_list;
use crate::service::Observed;
use crate::service::readiness::{Defect, Difference, Readiness};

pub(super) fn check(it: &Assessment, observed: &Observed, all: &mut Vec<Problem>) {
    of_members(observed, all);
    let Readiness { defects, differences, .. } = Readiness::new(&it.cib, observed);
    let (alerts, defects): (Vec<_>, Vec<_>) =
        defects.into_iter().partition(|it| it.check.need == Need::Alert);
    of_alerts(it, observed, &alerts, all);
    if defects.is_empty() && differences.is_empty() {
        return;
    }
    let users = Users { it, primitives: primitives(&it.cluster) };
    for defect in &defects {
        if defect.check.need == Need::Import {
            let text = format!("on {}, {}", defect.node, defect.reason);
            all.push(Problem::new(Code::ImportOutdated, defect.node, text, defect.remedy()));
            continue;
        }

        let (node, ids) = (defect.node, users.on(defect.check, defect.node));
        let Some(&first) = ids.first() else { continue };
        if defect.check.need != Need::Agent {
            let text =
                format!("{node} is not ready for {}: {}", node_list(ids, ", "), defect.reason);
            let help = format!("{}; 'crm cluster health' checks again", defect.remedy());
            let problem = Problem::new(Code::NodeNotReady, first, text, help);
            all.push(Problem { node: Some(node.into()), ..problem });
        } else if !all
            .iter()
            .any(|it| it.code == Code::ProbeFailed && it.is_about(Scope::Resource, first))
        {
            all.push(is_missing(first, &defect.check.subject, vec![node]));
        }
    }
    all.extend(differences.iter().filter_map(|it| users.difference(it)));
}

fn of_members(observed: &Observed, all: &mut Vec<Problem>) {
    let mut without_witness: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (node, report) in &observed.reports {
        report
            .witness
            .iter()
            .for_each(|state| without_witness.entry(state).or_default().push(node));
        for error in &report.errors {
            let help = format!(
                "check the memory, the process limit and the disks of {node}; 'crm corosync log' there shows the daemon's log"
            );
            all.push(Problem::new(Code::ObserverFailed, node, format!("on {node}, {error}"), help));
        }
    }
    for (state, nodes) in without_witness {
        let nodes = node_list(nodes, ", ");
        let help = format!("'crm corosync status qdevice' on {nodes} shows its state");
        all.push(Problem::new(
            Code::QuorumDevice,
            "",
            format!("quorum device {state} (on {nodes})"),
            help,
        ));
    }
}

fn of_alerts(it: &Assessment, observed: &Observed, defects: &[Defect<'_>], all: &mut Vec<Problem>) {
    let recipients = alerts::all(&it.cib, it.cluster.now);
    let is_configured = |id: &String| recipients.iter().any(|it| it.id == *id);
    let mut by_reason: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for defect in defects.iter().filter(|it| it.check.resources.iter().any(is_configured)) {
        by_reason.entry(&defect.reason).or_default().insert(defect.node);
    }
    for (node, report) in &observed.reports {
        for (_, reason) in report.alerts.iter().filter(|(id, _)| is_configured(id)) {
            by_reason.entry(reason).or_default().insert(node);
        }
    }
    for (reason, nodes) in by_reason {
        let text = format!("alerts cannot be sent from {}: {reason}", node_list(nodes, ", "));
        let help = "install or repair the program, or delete the alert; 'crm configure show type:alert' lists them";
        all.push(Problem::new(Code::AlertFailed, "", text, help));
    }
    for (_, text) in observed.bulletin.undelivered.iter().filter(|(id, _)| is_configured(id)) {
        let help = "repair or remove the recipient; waiting messages are retried, and 'crm cluster notify test' sends a new one";
        all.push(Problem::new(Code::AlertFailed, "", text, help));
    }
}

struct Users<'a> {
    it: &'a Assessment,
    primitives: BTreeMap<&'a str, Vec<RscIx>>,
}

impl Users<'_> {
    /// The resources of a check that the cluster may have to start on a node. During a hold, its software may be upgraded.
    fn on<'c>(&self, check: &'c Check, name: &str) -> Vec<&'c str> {
        let (it, cluster) = (self.it, &*self.it.cluster);
        let is_available = cluster.node_named(name).is_some_and(|node| cluster[node].available());
        let may_start = |id: &&str| {
            let leaf = self
                .primitives
                .get(*id)
                .and_then(|all| all.iter().find(|&&leaf| cluster[leaf].managed));
            is_available
                && leaf.is_some_and(|&leaf| is_enabled(it, leaf) && self.is_allowed(leaf, name))
        };
        check.resources.iter().map(String::as_str).filter(may_start).collect()
    }

    /// Whether the location constraints allow a node to a primitive, and to everything that it must run with.
    fn is_allowed(&self, leaf: RscIx, node: &str) -> bool {
        let (cluster, plan) = (&*self.it.cluster, &self.it.schedule.plan);
        let (mut tops, mut next) = (vec![cluster.top_of(leaf)], 0);
        while let Some(&top) = tops.get(next) {
            next += 1;
            let own = plan
                .colocations
                .iter()
                .filter(|it| it.score >= Score::INFINITY && plan.top_of(it.dependent) == top);
            let needed: BTreeSet<RscIx> =
                own.map(|it| plan.top_of(it.primary)).filter(|it| !tops.contains(it)).collect();
            tops.extend(needed);
        }
        // What runs in a bundle has the files of its container.
        cluster.bundle_of(leaf).is_none()
            && tops
                .into_iter()
                .flat_map(|top| cluster.leaves(top))
                .all(|it| is_candidate(self.it, it, node))
    }

    fn difference(&self, Difference { check, variants }: &Difference<'_>) -> Option<Problem> {
        let (mut nodes, mut id) = (BTreeMap::<&str, Vec<&str>>::new(), None);
        for (node, digest) in variants {
            if let Some(&first) = self.on(check, node).first() {
                nodes.entry(digest).or_default().push(node);
                id = Some(first);
            }
        }
        let id = id.filter(|_| nodes.len() > 1)?;
        let text = match check.need {
            Need::Directory => {
                let strays = strays(&nodes).join("; ");
                format!(
                    "the files {}, which {id} uses, differ between the nodes: {strays}",
                    check.subject
                )
            }
            _ => {
                let variant = |(digest, nodes)| format!("{digest} on {}", node_list(nodes, ", "));
                let variants = Vec::from_iter(nodes.into_iter().map(variant)).join("; ");
                format!("{}, which {id} uses, differs between the nodes: {variants}", check.subject)
            }
        };
        let help = format!(
            "make it equal; if the difference is intended, run 'crm resource meta {id} set readiness-checks presence'"
        );
        Some(Problem::new(Code::ServiceFilesDiffer, id, text, help))
    }
}

/// Names each file that only some nodes have. `listings` has the nodes for each digest of a [`Need::Directory`].
fn strays(listings: &BTreeMap<&str, Vec<&str>>) -> Vec<String> {
    let mut holders: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (listing, nodes) in listings {
        for name in listing.split_terminator('/') {
            holders.entry(name).or_default().extend(nodes);
        }
    }

    let count: usize = listings.values().map(Vec::len).sum();
    let partial = holders.into_iter().filter(|(_, nodes)| nodes.len() < count);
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
