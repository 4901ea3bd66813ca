//! What `configure verify`, `lint` and `assess` add to a health check. It concerns the configuration, and fails no check.

use crm_assess::{Baseline, Scope};
use crm_client::predict::{Predictor, Snapshot};
use crm_client::problems::{Assessment, Code, Examination, Problem, advice};
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use serde::Serialize;

use crate::conf_file::on_corosync;
use crate::session::{Failure, Session};

/// How many findings of each command are shown.
const SHOWN: usize = 5;

/// A finding as the health check shows it, or the number of those that it leaves out.
#[derive(Serialize)]
pub(super) struct Line {
    code: Option<Code>,
    subject: Option<String>,
    text: String,
    help: Option<String>,
}

impl Line {
    fn new(finding: Problem, label: &str) -> Line {
        Line {
            code: Some(finding.code),
            text: format!("{} [{label}]", finding.text),
            help: Some(finding.help()).filter(|help| !help.is_empty()),
            subject: finding.subject,
        }
    }

    pub(super) fn message(&self) -> Message {
        Message { help: self.help.clone(), ..Message::info(&self.text) }
    }
}

pub(super) fn collect(
    session: &mut Session,
    examination: &Examination,
) -> Result<Vec<Line>, Failure> {
    let Examination { assessment, advice: of_members, .. } = examination;
    let mut lines: Vec<Line> = of_members
        .iter()
        .map(|finding| Line::new(finding.clone(), finding.code.as_str()))
        .collect();
    // What is hidden from a user would seem to be missing.
    if !session.access.is_live() || session.access.sight()?.is_partial() {
        return Ok(lines);
    }

    let configuration = Configuration::new(&assessment.cib);
    let commands = [
        ("configure verify", advice::verify(&configuration, session.agents.as_mut())),
        ("lint", lint(session, &configuration)),
        ("assess", assess(session, assessment).unwrap_or_default()),
    ];
    for (command, mut findings) in commands {
        advice::remove_known(&mut findings, assessment.problems.iter().chain(of_members));
        let more = findings.len().saturating_sub(SHOWN);
        lines.extend(findings.into_iter().take(SHOWN).map(|finding| Line::new(finding, command)));
        if more > 0 {
            let text = format!("'crm {command}' has {more} more findings");
            lines.push(Line { code: None, subject: None, text, help: None });
        }
    }
    Ok(lines)
}

fn lint(session: &mut Session, configuration: &Configuration) -> Vec<Problem> {
    let mut all = advice::lint(configuration, session.agents.as_mut());
    if on_corosync::is_selected() {
        on_corosync::adjust_lint(configuration, &mut all);
    }
    for finding in &mut all {
        let object = finding.subject.as_deref().unwrap_or_default();
        finding.text = format!("{object}: {}", finding.text);
    }
    all
}

/// The other failures that a service would not survive, although it is protected against the loss of a node. If the cluster
/// cannot be simulated, that is a problem already.
fn assess(session: &mut Session, assessment: &Assessment) -> Option<Vec<Problem>> {
    let protected = assessment.services.iter().filter(|service| service.protected == Some(true));
    let resources = protected.map(|service| service.name.clone()).collect();
    let scope = Scope { pairs: false, resources };
    if scope.resources.is_empty() || !assessment.is_small() {
        return None;
    }

    let snapshot = Snapshot::new(assessment.cib.clone());
    let (cib, settings) =
        Predictor::new(session.access.as_mut(), &snapshot).ok()?.baseline_input().ok()?;
    let report =
        crm_assess::assess(&Baseline::new(&cib, &settings).ok()?, &scope, &|_, _| true).ok()?;
    Some(report.findings.iter().map(advice::weak_point).collect())
}
