//! Compares the readiness checks of the members.
//!
//! Each member checks whether it has what a takeover would need, such as agents, files and users. Many results only
//! have a meaning next to those of the other members: a file that no node has may be optional, but one that a single
//! node lacks is not. The comparison yields defects, differences, and the evidence that is shown for a service.
//!
//! A check has a *need*, which is the kind of thing (such as a file), and a *subject*, which names it (such as the
//! path). Each member publishes its checks in a *report*, together with those that it has *skipped* (`unchecked`). An
//! *active* node is one that runs a resource of the check. What an [`Outcome`] means:
//!
//! - `Failed`: the subject is unusable. That is always a *defect*.
//! - `Absent` (*perhaps optional*): the node lacks the subject, but a start may work without it.
//! - `Missing` (*required*): the node lacks the subject, and a start certainly needs it.
//! - `Present`, with a digest or a version. If the nodes disagree about that, it is a *difference*.
//!
//! `Absent` and `Missing` thus report the same finding, and differ only in whether the subject is known to be required.
//! Even a required subject may be on shared storage that only the active node has mounted. Whether a lack is a defect
//! therefore depends on the other nodes:
//!
//! | What the other reports show                           | `Absent` (perhaps optional) | `Missing` (required) |
//! | ----------------------------------------------------- | --------------------------- | -------------------- |
//! | some node has the subject                             | defect                      | defect               |
//! | the active node reports it `Missing`                  | defect                      | defect               |
//! | the active node has neither checked it nor skipped it | none                        | defect               |
//! | anything else                                         | none                        | none                 |
//!
//! The second and third rows rule out shared storage, because the active node lists a subject on that storage as
//! skipped. In the third row, the active node does not need the subject at all, as when the nodes have different
//! systemd units. The node that requires the subject thus cannot expect to receive it with the storage.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use crm_api::observation::{Check, Need, NodeReport, Outcome, UNKNOWN_IMPORT};
use crm_core::acl::{READINESS_COMMAND, defined_values};
use crm_core::cib::Element;
use crm_core::model::status::{self, history::base};
use crm_core::scalar::step::Step;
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
    /// A check that is inconclusive because of a fault.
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
    /// A start on the node is known to fail. With any other defect, it may succeed.
    pub is_conclusive: bool,
    /// The check is an administrator's `readiness-command`.
    pub is_private: bool,
}

/// Something that is not the same on all nodes.
#[derive(Debug)]
pub(crate) struct Difference<'a> {
    pub check: &'a Check,
    /// One for each node that has it.
    pub variants: Vec<Variant<'a>>,
}

/// What one node has found for the subject of a check.
#[derive(Debug)]
pub(crate) struct Variant<'a> {
    pub node: &'a str,
    /// A digest or a version.
    pub digest: &'a str,
}

/// A check, and the node that has made it.
#[derive(Clone, Copy)]
struct NodeCheck<'a> {
    node: &'a str,
    check: &'a Check,
}

/// What follows from the checks of all members.
#[derive(Debug)]
pub struct Readiness<'a> {
    pub(crate) defects: Vec<Defect<'a>>,
    pub(crate) differences: Vec<Difference<'a>>,
    cib: &'a Element,
    observed: &'a Observed,
    /// The values of `readiness-command`, which are only read on demand.
    own_commands: OnceCell<BTreeSet<&'a str>>,
    /// The evidence of each primitive, which is only built on demand.
    evidence: OnceCell<BTreeMap<&'a str, Vec<CheckEvidence>>>,
}

impl<'a> Readiness<'a> {
    /// Compares the reports.
    pub fn new(cib: &'a Element, observed: &'a Observed) -> Readiness<'a> {
        let mut by_subject: BTreeMap<(Need, &str), Vec<NodeCheck<'a>>> = BTreeMap::new();
        for (node, report) in &observed.reports {
            for check in &report.checks {
                let checks = by_subject.entry((check.need, &check.subject)).or_default();
                checks.push(NodeCheck { node, check });
            }
        }

        let mut readiness = Readiness {
            defects: Vec::new(),
            differences: Vec::new(),
            cib,
            observed,
            own_commands: OnceCell::new(),
            evidence: OnceCell::new(),
        };
        for checks in by_subject.values() {
            readiness.compare(checks);
        }
        readiness
    }

    /// Compares the results of all nodes for one subject, and adds the defects and the difference.
    fn compare(&mut self, checks: &[NodeCheck<'a>]) {
        // All of the checks have the same need and subject, so the first stands for them.
        let Some(&NodeCheck { check: first, .. }) = checks.first() else { return };
        if first.need == Need::DataFiles {
            self.compare_data_files(checks);
            return;
        }

        let variants = variants(checks);
        let digests: BTreeSet<&str> = variants.iter().map(|variant| variant.digest).collect();
        let differs = digests.len() > 1;

        // The files on shared storage have the user and group IDs of the node that has written them. The IDs on the
        // active node are therefore the correct ones.
        let correct_owner = if differs && first.need == Need::Owner {
            variants.iter().find(|variant| runs_any(self.cib, variant.node, &first.resources))
        } else {
            None
        };

        // Shared storage could explain why a passive node lacks the subject. But the active node skips the checks of
        // whatever is on that storage. If it reports the subject as missing, that explanation is ruled out.
        let is_missing_on_active_node = checks.iter().any(|&NodeCheck { node, check }| {
            matches!(check.outcome, Outcome::Missing(_))
                && runs_any(self.cib, node, &check.resources)
        });
        let is_any_lack_a_defect = is_missing_on_active_node || !variants.is_empty();

        for &NodeCheck { node, check } in checks {
            let reason = match &check.outcome {
                Outcome::Failed(reason) => reason.clone(),
                Outcome::Absent(reason) | Outcome::Missing(reason) if is_any_lack_a_defect => {
                    reason.clone()
                }
                Outcome::Missing(reason) if self.active_node_does_without(check) => reason.clone(),
                Outcome::Absent(_) | Outcome::Missing(_) => continue,
                Outcome::Present(digest) => match correct_owner {
                    Some(correct) if digest != correct.digest => format!(
                        "the user {} has {digest} there, but {} on {}",
                        check.subject, correct.digest, correct.node
                    ),
                    _ => continue,
                },
            };

            let is_current = self.observed.reports[node].outdated.is_none();
            let is_conclusive = is_current && self.prevents_start(check, is_missing_on_active_node);
            let is_private = self.is_private(check.need, &check.subject);
            self.defects.push(Defect { node, check, reason, is_conclusive, is_private });
        }

        // With a correct owner, the nodes that deviate have got a defect instead.
        if differs && correct_owner.is_none() {
            self.differences.push(Difference { check: first, variants });
        }
    }

    /// Whether a check is an administrator's own command. That can have a password in any form, so no finding quotes it.
    fn is_private(&self, need: Need, subject: &str) -> bool {
        need == Need::Test
            && self
                .own_commands
                .get_or_init(|| defined_values(self.cib, READINESS_COMMAND))
                .contains(subject)
    }

    /// What a check of some resources is about, in words.
    fn describe(&self, need: Need, subject: &str, resources: &[String]) -> String {
        if self.is_private(need, subject) {
            own_command(resources)
        } else {
            describe(need, subject)
        }
    }

    /// Whether the defect in a check concerns something that every start uses.
    fn prevents_start(&self, check: &Check, is_missing_on_active_node: bool) -> bool {
        match (check.need, &check.outcome) {
            (Need::Agent, _) | (Need::Program, Outcome::Failed(_)) => true,
            // A server's own test is a part of its start. An administrator's command may test anything.
            (Need::Test, Outcome::Failed(_)) => !self.is_private(check.need, &check.subject),
            // On a standby, the test may only lack what an earlier resource provides.
            (Need::Test, Outcome::Missing(_)) => is_missing_on_active_node,
            (_, outcome) => matches!(outcome, Outcome::Missing(_)),
        }
    }

    /// Whether a node runs one of the check's resources without needing the check's subject at all. That happens when
    /// the nodes have different systemd units, for example. If the subject were on shared storage, that node would
    /// list it as skipped.
    fn active_node_does_without(&self, check: &Check) -> bool {
        self.observed.reports.iter().any(|(node, report)| {
            covers_resource(report, check)
                && !mentions_subject(report, check)
                && runs_any(self.cib, node, &check.resources)
        })
    }

    /// A node can take a database over only if it finds the files that the active node writes.
    fn compare_data_files(&mut self, checks: &[NodeCheck<'a>]) {
        let active = checks
            .iter()
            .find(|candidate| runs_any(self.cib, candidate.node, &candidate.check.resources));

        for &NodeCheck { node, check } in checks {
            if let Some(reason) = data_files_defect(check, active) {
                self.defects.push(Defect {
                    node,
                    check,
                    reason,
                    is_conclusive: false,
                    is_private: false,
                });
            }
        }
    }
}

/// What each node that has the subject has found.
fn variants<'a>(checks: &[NodeCheck<'a>]) -> Vec<Variant<'a>> {
    let mut variants = Vec::new();
    for &NodeCheck { node, check } in checks {
        if let Outcome::Present(digest) = &check.outcome {
            variants.push(Variant { node, digest });
        }
    }
    variants
}

/// Whether a report has results for a resource of `check`.
fn covers_resource(report: &NodeReport, check: &Check) -> bool {
    let mut checked_resources = report.checks.iter().flat_map(|own| &own.resources);
    checked_resources.any(|id| check.resources.contains(id))
}

/// Whether a report lists the subject of `check`, as checked or as skipped.
fn mentions_subject(report: &NodeReport, check: &Check) -> bool {
    let checked = report.checks.iter().map(|own| (own.need, &own.subject));
    let skipped = report.unchecked.iter().map(|own| (own.need, &own.subject));
    checked.chain(skipped).any(|key| key == (check.need, &check.subject))
}

/// Why the node that made `check` could not take the database over from the `active` node: the check has failed on
/// either of them, or they have different settings for the data files.
fn data_files_defect(check: &Check, active: Option<&NodeCheck<'_>>) -> Option<String> {
    if let Outcome::Failed(reason) = &check.outcome {
        return Some(reason.clone());
    }

    let active = active?;
    match (&check.outcome, &active.check.outcome) {
        (_, Outcome::Failed(reason)) => Some(format!("on {}, {reason}", active.node)),
        (Outcome::Present(own), Outcome::Present(used)) if own != used => {
            Some(format!("the server has {own} there, but {used} on {}", active.node))
        }
        _ => None,
    }
}

impl<'a> Readiness<'a> {
    /// The checks of these resources on these nodes, sorted by node. IDs of groups and clones are ignored.
    ///
    /// A node without a current report has one inconclusive entry, and only the failures of its last report.
    pub fn evidence(&self, nodes: &[&str], resources: &[String]) -> Vec<CheckEvidence> {
        let by_primitive = self.evidence.get_or_init(|| self.evidence_by_primitive());

        let mut evidence = BTreeSet::new();
        for &node in nodes {
            let gap = self.report_gap(node);

            for id in resources {
                let Some(checks) = by_primitive.get(id.as_str()) else { continue };

                let is_checked = checks.iter().any(|check| check.node == node);
                if is_checked {
                    evidence.extend(checks.iter().filter(|check| check.node == node).cloned());
                } else if gap.is_none() {
                    // With a gap, the entry for the whole node stands for all of its resources.
                    let subject = describe(Need::Resource, id);
                    let reason = "it has not been checked yet";
                    evidence.insert(CheckEvidence::unknown(node, subject, reason, None));
                }
            }

            if let Some(gap) = gap {
                evidence.insert(gap);
            }
        }
        evidence.into_iter().collect()
    }

    /// An inconclusive entry for a whole node, if its report is missing or outdated.
    fn report_gap(&self, node: &str) -> Option<CheckEvidence> {
        let report = self.observed.reports.get(node);
        let checked_at = report.and_then(|report| report.checked_at);
        let unknown = |reason| CheckEvidence::unknown(node, "the node".into(), reason, checked_at);
        let expected = |reason| CheckEvidence { is_expected: true, ..unknown(reason) };

        let Some(report) = report else {
            let state = status::node_named(self.cib, node);
            if state.is_some_and(|state| state.remote().is_some()) {
                return Some(expected("remote nodes are not checked"));
            }
            return Some(unknown("it has not reported any checks"));
        };

        if let Some(reason) = &report.outdated {
            return Some(unknown(reason));
        }

        // An error of the observer explains why its first checks have not ended.
        let obstacle = report.errors.first().filter(|_| checked_at.is_none());
        obstacle.map(|error| unknown(error))
    }

    /// The evidence from all nodes for each configured primitive.
    fn evidence_by_primitive(&self) -> BTreeMap<&'a str, Vec<CheckEvidence>> {
        let resources = self.cib.at(&["configuration", "resources"]).into_iter();
        let primitives = resources
            .flat_map(Element::descendants)
            .filter(|element| element.name() == "primitive");
        let mut by_primitive: BTreeMap<&str, Vec<CheckEvidence>> =
            primitives.filter_map(Element::id).map(|id| (id, Vec::new())).collect();

        let mut defect_reasons = BTreeMap::new();
        for Defect { node, check, reason, .. } in &self.defects {
            defect_reasons.insert((*node, check.need, check.subject.as_str()), reason);
        }

        for (node, report) in &self.observed.reports {
            let is_current = report.outdated.is_none();

            for check in report.checks.iter().filter(|check| check.need != Need::Renewal) {
                let key = (node.as_str(), check.need, check.subject.as_str());
                let defect_reason = defect_reasons.get(&key).copied();
                let evidence = self.evidence_of(node, report, check, defect_reason);

                // Of an outdated report, only the failures count.
                if is_current || evidence.result == CheckResult::Failed {
                    add_evidence(&mut by_primitive, &check.resources, &evidence);
                }
            }

            if is_current {
                for skipped in &report.unchecked {
                    let subject = self.describe(skipped.need, &skipped.subject, &skipped.resources);
                    let evidence = CheckEvidence {
                        is_expected: skipped.is_expected,
                        ..CheckEvidence::unknown(node, subject, &skipped.reason, report.checked_at)
                    };
                    add_evidence(&mut by_primitive, &skipped.resources, &evidence);
                }
            }
        }
        by_primitive
    }

    /// The evidence from one check. `defect_reason` is set if the comparison of the nodes has made it a defect.
    fn evidence_of(
        &self,
        node: &str,
        report: &NodeReport,
        check: &Check,
        defect_reason: Option<&String>,
    ) -> CheckEvidence {
        let (result, reason) = match (defect_reason, &check.outcome) {
            (Some(reason), _) | (None, Outcome::Failed(reason)) => {
                (CheckResult::Failed, Some(reason))
            }
            (None, Outcome::Present(_)) => (CheckResult::Passed, None),
            (None, Outcome::Absent(reason) | Outcome::Missing(reason)) => {
                (CheckResult::CouldNotTell, Some(reason))
            }
        };

        CheckEvidence {
            node: node.into(),
            subject: self.describe(check.need, &check.subject, &check.resources),
            result,
            reason: reason.cloned(),
            is_expected: result == CheckResult::CouldNotTell && self.may_be_absent(check),
            checked_at: report.checked_at,
        }
    }

    /// Whether it is expected that no node has found the subject of `check`. That is so in two cases:
    ///
    /// - It is `Absent`, and so may be optional. This does not apply to a test command: there, `Absent` means that the
    ///   test has failed, though perhaps not because of the node.
    /// - A node has skipped the same check for an expected reason, as the active node does on shared storage.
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

/// Adds `evidence` for each of `resources` that is a configured primitive.
fn add_evidence(
    by_primitive: &mut BTreeMap<&str, Vec<CheckEvidence>>,
    resources: &[String],
    evidence: &CheckEvidence,
) {
    for id in resources {
        if let Some(checks) = by_primitive.get_mut(id.as_str()) {
            checks.push(evidence.clone());
        }
    }
}

fn own_command(resources: &[String]) -> String {
    format!("the {READINESS_COMMAND} of {}", resources.join(", "))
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
        Need::Certificate | Need::Renewal => format!("the expiry date of {subject}"),
        Need::Directory => format!("the list of the files {subject}"),
        Need::File
        | Need::DataFiles
        | Need::Alert
        | Need::Import
        | Need::Resource
        | Need::Other => subject.into(),
    }
}

/// Whether one of `resources` is active on a node, according to its operation history.
fn runs_any(cib: &Element, node: &str, resources: &[String]) -> bool {
    let mut histories =
        status::node_named(cib, node).into_iter().flat_map(|state| state.resources());
    histories.any(|history| {
        history.activity().is_some() && resources.iter().any(|id| id == base(history.id()))
    })
}

impl Defect<'_> {
    /// What the administrator should do about it.
    pub(crate) fn remedy(&self) -> Step {
        const MOVE_DATA_FILES: &str = "set the same paths on all nodes; if these files are outside the volume, first stop the database and move them there";

        let node = self.node;
        let subject = &self.check.subject;

        let work = match self.check.need {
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
            Need::DataFiles => MOVE_DATA_FILES.into(),
            Need::Import if subject == UNKNOWN_IMPORT => {
                return Step::repair(subject).with_placeholders(&["FILE"]).on(node);
            }
            Need::Import => return Step::repair(subject).on(node),
            Need::Certificate | Need::Renewal => {
                format!("install the current certificate on {node}")
            }
            Need::Secret => "set the secret again".into(),
            Need::Test if self.is_private => format!(
                "run {} on {node}, and correct what it reports",
                own_command(&self.check.resources)
            ),
            Need::Test => return Step::inspect(subject, "shows what to correct").on(node),
            Need::Directory | Need::Disk | Need::Resource | Need::Other => {
                format!("correct that on {node}")
            }
        };
        Step::manual(work)
    }
}

#[cfg(test)]
mod tests;
