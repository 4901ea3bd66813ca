//! Compares the readiness checks of the members.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::observation::{Check, Need, Outcome};
use crm_core::cib::Element;
use crm_core::model::status::{self, history::base};

use super::Observed;

/// Something that a node lacks.
#[derive(Debug)]
pub(crate) struct Defect<'a> {
    pub node: &'a str,
    pub check: &'a Check,
    pub reason: String,
}

/// Something that is not the same on all nodes.
#[derive(Debug)]
pub(crate) struct Difference<'a> {
    pub check: &'a Check,
    /// Each node with its digest or version.
    pub variants: Vec<(&'a str, &'a str)>,
}

#[derive(Debug, Default)]
pub(crate) struct Readiness<'a> {
    pub defects: Vec<Defect<'a>>,
    pub differences: Vec<Difference<'a>>,
}

impl<'a> Readiness<'a> {
    pub(crate) fn new(cib: &Element, observed: &'a Observed) -> Readiness<'a> {
        let mut by_subject: BTreeMap<(Need, &str), Vec<(&str, &Check)>> = BTreeMap::new();
        for (node, report) in &observed.reports {
            for check in &report.checks {
                by_subject.entry((check.need, &check.subject)).or_default().push((node, check));
            }
        }
        let mut all = Readiness::default();
        by_subject.values().for_each(|checks| all.compare(cib, checks));
        all
    }

    fn compare(&mut self, cib: &Element, checks: &[(&'a str, &'a Check)]) {
        let present = |&(node, check): &(&'a str, &'a Check)| match &check.outcome {
            Outcome::Present(digest) => Some((node, digest.as_str())),
            Outcome::Absent(_) | Outcome::Missing(_) | Outcome::Failed(_) => None,
        };
        let variants: Vec<(&str, &str)> = checks.iter().filter_map(present).collect();
        let differs = variants.iter().map(|it| it.1).collect::<BTreeSet<_>>().len() > 1;
        let Some(&(_, first)) = checks.first() else { return };
        if first.need == Need::DataFiles {
            return self.compare_data_files(cib, checks);
        }
        // The files on shared storage have the IDs of the node that has written them.
        let owner = variants.iter().find(|it| {
            differs && first.need == Need::Owner && runs_any(cib, it.0, &first.resources)
        });
        // The node that runs a resource skips what is on its shared storage.
        let is_nowhere = checks.iter().any(|(node, it)| {
            matches!(it.outcome, Outcome::Missing(_)) && runs_any(cib, node, &it.resources)
        });
        for &(node, check) in checks {
            let reason = match (&check.outcome, owner) {
                (Outcome::Failed(reason), _) => reason.clone(),
                (Outcome::Absent(reason) | Outcome::Missing(reason), _)
                    if is_nowhere || !variants.is_empty() =>
                {
                    reason.clone()
                }
                (Outcome::Present(ids), Some((active, right))) if ids != right => {
                    format!("the user {} has {ids} there, but {right} on {active}", check.subject)
                }
                _ => continue,
            };
            self.defects.push(Defect { node, check, reason });
        }
        if differs && owner.is_none() {
            self.differences.push(Difference { check: first, variants });
        }
    }

    /// A node can take a database over only if it finds the files that the active node writes.
    fn compare_data_files(&mut self, cib: &Element, checks: &[(&'a str, &'a Check)]) {
        let active = checks.iter().find(|(node, check)| runs_any(cib, node, &check.resources));
        let active = active.map(|(node, check)| (node, &check.outcome));

        for &(node, check) in checks {
            let reason = match (&check.outcome, active) {
                (Outcome::Failed(reason), _) => reason.clone(),
                (_, Some((active, Outcome::Failed(reason)))) => format!("on {active}, {reason}"),
                (Outcome::Present(own), Some((active, Outcome::Present(used)))) if own != used => {
                    format!("the server has {own} there, but {used} on {active}")
                }
                _ => continue,
            };
            self.defects.push(Defect { node, check, reason });
        }
    }
}

fn runs_any(cib: &Element, node: &str, resources: &[String]) -> bool {
    let mut histories =
        status::node_named(cib, node).into_iter().flat_map(|state| state.resources());
    histories.any(|it| it.activity().is_some() && resources.iter().any(|id| id == base(it.id())))
}

impl Defect<'_> {
    pub(crate) fn remedy(&self) -> String {
        let node = self.node;
        match self.check.need {
            Need::Agent | Need::Program | Need::Alert => format!("install or repair it on {node}"),
            Need::File => {
                format!("restore what is missing on {node}, or correct the configuration")
            }
            Need::User => format!("create the user on {node}"),
            Need::Owner => format!(
                "give the user the same IDs on {node} (usermod -u, groupmod -g), and correct the owner of its local files"
            ),
            Need::Interface => {
                format!("check the interface, the cable and the switch port of {node}")
            }
            Need::DataFiles => "stop the database, move these files to the volume, and set the same paths on all nodes".into(),
            Need::Secret => "set the secret again".into(),
            Need::Disk | Need::Other => format!("repair that on {node}"),
        }
    }
}
