//! Compares the readiness checks of the members.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use crm_api::observation::{Check, Need, NodeReport, Outcome};
use crm_core::cib::Element;
use crm_core::model::status::{self, history::base};
use schemars::JsonSchema;
use serde::Serialize;

use super::Observed;

/// The result of a readiness check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CheckResult {
    /// The node has what was checked.
    Passed,
    /// A start on the node would fail.
    Failed,
    /// The check was not made, has not ended, was not understood, or is too old.
    CouldNotTell,
}

/// One readiness check on one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct CheckEvidence {
    /// The node that was checked.
    pub node: String,
    /// What was checked, in words.
    pub subject: String,
    /// What was found.
    pub result: CheckResult,
    /// Why it has not passed.
    pub reason: Option<String>,
    /// It could not tell because of the setup, such as a file on a shared volume, and not because of a fault.
    pub is_expected: bool,
    /// When it was made, in seconds of the epoch; none if that is not known.
    pub checked_at: Option<i64>,
}

impl CheckEvidence {
    /// A check that could not tell, because of a fault.
    fn unknown(node: &str, subject: String, reason: &str, checked_at: Option<i64>) -> Self {
        CheckEvidence {
            node: node.into(),
            subject,
            result: CheckResult::CouldNotTell,
            reason: Some(reason.into()),
            is_expected: false,
            checked_at,
        }
    }
}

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

/// What follows from the checks of all members.
#[derive(Debug)]
pub struct Readiness<'a> {
    pub(crate) defects: Vec<Defect<'a>>,
    pub(crate) differences: Vec<Difference<'a>>,
    cib: &'a Element,
    observed: &'a Observed,
    /// The evidence of each primitive, which is only built on demand.
    evidence: OnceCell<BTreeMap<&'a str, Vec<CheckEvidence>>>,
}

impl<'a> Readiness<'a> {
    /// Compares the reports.
    pub fn new(cib: &'a Element, observed: &'a Observed) -> Readiness<'a> {
        let mut by_subject: BTreeMap<(Need, &str), Vec<(&str, &Check)>> = BTreeMap::new();
        for (node, report) in &observed.reports {
            for check in &report.checks {
                by_subject.entry((check.need, &check.subject)).or_default().push((node, check));
            }
        }
        let mut all = Readiness {
            defects: Vec::new(),
            differences: Vec::new(),
            cib,
            observed,
            evidence: OnceCell::new(),
        };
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
                (Outcome::Missing(reason), _) if self.is_unknown_to_active_node(check) => {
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

    /// Whether a node runs a resource without needing what another node lacks for it, as when their units differ.
    fn is_unknown_to_active_node(&self, check: &Check) -> bool {
        self.observed.reports.iter().any(|(node, report)| {
            let checked = report.checks.iter().map(|own| (own.need, &own.subject));
            let skipped = report.unchecked.iter().map(|own| (own.need, &own.subject));
            let knows_subject =
                checked.chain(skipped).any(|key| key == (check.need, &check.subject));

            let names_resource =
                |own: &Check| own.resources.iter().any(|id| check.resources.contains(id));
            let is_comparable =
                report.checked_at.is_some() && report.checks.iter().any(names_resource);
            is_comparable && !knows_subject && runs_any(self.cib, node, &check.resources)
        })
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

impl<'a> Readiness<'a> {
    /// The checks of these resources on these nodes, sorted by node. IDs of groups and clones are ignored.
    ///
    /// A node without a current report has one entry that could not tell, and only the failures of its last report.
    pub fn evidence(&self, nodes: &[&str], resources: &[String]) -> Vec<CheckEvidence> {
        let by_primitive = self.evidence.get_or_init(|| self.evidence_by_primitive());
        let primitives = resources.iter().filter_map(|id| by_primitive.get_key_value(id.as_str()));

        let mut all = BTreeSet::new();
        for &node in nodes {
            let report = self.observed.reports.get(node);
            let gap = self.gap(node, report);

            for (id, checks) in primitives.clone() {
                let mut own = checks.iter().filter(|check| check.node == node).peekable();
                if own.peek().is_none() && gap.is_none() {
                    let subject = describe(Need::Resource, id);
                    all.insert(CheckEvidence::unknown(
                        node,
                        subject,
                        "it has not been checked yet",
                        None,
                    ));
                }
                all.extend(own.cloned());
            }
            all.extend(gap);
        }
        all.into_iter().collect()
    }

    /// Why the report of a node does not tell what it has checked, and when.
    fn gap(&self, node: &str, report: Option<&NodeReport>) -> Option<CheckEvidence> {
        let checked_at = report.and_then(|report| report.checked_at);
        let unknown = |reason| CheckEvidence::unknown(node, "the node".into(), reason, checked_at);
        let expected = |reason| CheckEvidence { is_expected: true, ..unknown(reason) };

        match report {
            None if status::node_named(self.cib, node)
                .and_then(|state| state.remote())
                .is_some() =>
            {
                Some(expected("remote nodes are not checked"))
            }
            None => Some(unknown("it has not reported any checks")),
            Some(NodeReport { outdated: Some(reason), .. }) => Some(unknown(reason)),
            Some(NodeReport { checked_at: None, errors, .. }) => Some(match errors.first() {
                Some(error) => unknown(error),
                None => expected("its release does not report which checks it has skipped"),
            }),
            Some(_) => None,
        }
    }

    fn evidence_by_primitive(&self) -> BTreeMap<&'a str, Vec<CheckEvidence>> {
        let resources = self.cib.at(&["configuration", "resources"]).into_iter();
        let primitives = resources
            .flat_map(Element::descendants)
            .filter(|element| element.name() == "primitive");
        let mut all: BTreeMap<&str, Vec<CheckEvidence>> =
            primitives.filter_map(Element::id).map(|id| (id, Vec::new())).collect();
        let mut add = |ids: &[String], evidence: CheckEvidence| {
            for id in ids {
                if let Some(list) = all.get_mut(id.as_str()) {
                    list.push(evidence.clone());
                }
            }
        };

        let defects: BTreeMap<_, _> = self
            .defects
            .iter()
            .map(|defect| {
                ((defect.node, defect.check.need, defect.check.subject.as_str()), &defect.reason)
            })
            .collect();
        for (node, report) in &self.observed.reports {
            let is_current = report.outdated.is_none();

            for check in &report.checks {
                let defect = defects.get(&(node.as_str(), check.need, check.subject.as_str()));
                let (result, reason) = match (defect, &check.outcome) {
                    (Some(&reason), _) | (None, Outcome::Failed(reason)) => {
                        (CheckResult::Failed, Some(reason))
                    }
                    _ if !is_current => continue,
                    (None, Outcome::Present(_)) => (CheckResult::Passed, None),
                    (None, Outcome::Absent(reason) | Outcome::Missing(reason)) => {
                        (CheckResult::CouldNotTell, Some(reason))
                    }
                };
                let evidence = CheckEvidence {
                    node: node.clone(),
                    subject: describe(check.need, &check.subject),
                    result,
                    reason: reason.cloned(),
                    is_expected: result == CheckResult::CouldNotTell && self.may_be_absent(check),
                    checked_at: report.checked_at,
                };
                add(&check.resources, evidence);
            }

            for check in report.unchecked.iter().filter(|_| is_current) {
                let subject = describe(check.need, &check.subject);
                let unknown =
                    CheckEvidence::unknown(node, subject, &check.reason, report.checked_at);
                add(&check.resources, CheckEvidence { is_expected: check.is_expected, ..unknown });
            }
        }
        all
    }

    /// Whether something that no node has found is optional, or is on storage that the active node does not check.
    fn may_be_absent(&self, check: &Check) -> bool {
        if matches!(check.outcome, Outcome::Absent(_)) {
            return check.need != Need::Test;
        }
        let mut skipped = self.observed.reports.values().flat_map(|report| &report.unchecked);
        skipped.any(|other| {
            other.is_expected && other.need == check.need && other.subject == check.subject
        })
    }
}

/// What a check is about, in words.
fn describe(need: Need, subject: &str) -> String {
    match need {
        Need::Agent => format!("the agent {subject}"),
        Need::Secret => format!("the secrets of {subject}"),
        Need::Program => format!("the program {subject}"),
        Need::User => format!("the user {subject}"),
        Need::Owner => format!("the IDs of the user {subject}"),
        Need::Interface => format!("the interface for {subject}"),
        Need::Disk => format!("the device {subject}"),
        Need::Test => format!("the test '{subject}'"),
        Need::Directory => format!("the list of the files {subject}"),
        Need::File
        | Need::DataFiles
        | Need::Alert
        | Need::Import
        | Need::Resource
        | Need::Other => subject.into(),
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
            Need::File if matches!(self.check.outcome, Outcome::Failed(_)) => {
                format!("correct the configuration on {node}")
            }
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
            Need::Import => format!(
                "run '{}' on {node}, or rename the file if it is no longer used",
                self.check.subject
            ),
            Need::Secret => "set the secret again".into(),
            Need::Test => format!("run '{}' on {node}, and correct what it reports", self.check.subject),
            Need::Disk | Need::Directory | Need::Resource | Need::Other => format!("correct that on {node}"),
        }
    }
}

#[cfg(test)]
mod tests;
