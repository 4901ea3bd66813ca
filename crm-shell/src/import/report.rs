//! What an import prints: first the differences that matter, last the assessment.

use crm_import::Import;
use crm_import::account::{Concern, Fate};
use crm_language::diff::Change;
use serde_json::{Value, json};

use super::assessment::Assessment;

pub struct Report<'a> {
    pub import: &'a Import,
    pub is_applied: bool,
    /// What a repeated import has changed in the cluster.
    pub changes: Vec<Change>,
    pub assessment: Assessment,
}

fn section(title: &str, text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("# {title}\n\n{}\n\n", text.trim_end()) }
}

/// Lines with the same text are listed together.
fn differences(import: &Import) -> String {
    let mut all: Vec<_> = import.account.differences.iter().collect();
    all.sort_by_key(|it| (it.concern, &it.text));
    let mut lines = Vec::new();
    if import.risks_data {
        lines.push(
            "DATA AT RISK: without STONITH, both nodes use the storage in a network partition"
                .into(),
        );
    }
    for same in all.chunk_by(|one, other| (one.concern, &one.text) == (other.concern, &other.text))
    {
        let label = match same[0].concern {
            Concern::Data => "DATA AT RISK: ",
            Concern::Failover => "FAILOVER LOST: ",
            Concern::Behaviour => "",
        };
        let more =
            if same.len() > 1 { format!(" and {} more", same.len() - 1) } else { String::new() };
        lines.push(format!("{label}{}{more}: {}", same[0].at, same[0].text));
    }
    let text = if lines.is_empty() { "None were found.".into() } else { lines.join("\n") };
    section("Differences that matter", &text)
}

/// The account from the fate `least` on, the mistakes, and the advice.
fn findings(import: &Import, least: Fate) -> String {
    let mistakes = import.account.mistakes.iter().map(|it| format!("{}: {}", it.at, it.text));
    section("What became of each line", &import.account.render(least))
        + &section("Mistakes in the original", &mistakes.collect::<Vec<_>>().join("\n"))
        + &section("Notes", &import.advice.join("\n\n"))
}

/// The content of account.txt.
pub fn account(import: &Import) -> String {
    format!("{}{}\n", differences(import), findings(import, Fate::NoEffect).trim_end())
}

impl Report<'_> {
    pub fn render(&self) -> String {
        let import = self.import;
        let middle = if self.is_applied {
            section("Changes", &self.changes.iter().map(Change::lines).collect::<String>())
                + &findings(import, Fate::Changed)
        } else {
            section("cluster.conf", &import.cluster.render())
                + &section("Configuration", &import.config.render())
                + &findings(import, Fate::NoEffect)
        };
        let assessment = match &self.assessment {
            Ok(report) => crm_assess::render(report, false),
            Err(why) => format!("Not assessed: {why}\n"),
        };
        format!("{}{middle}# Assessment\n\n{assessment}", differences(import))
    }

    pub fn to_json(&self) -> Value {
        let import = self.import;
        json!({
            "system": import.system,
            "applied": self.is_applied,
            "differences": import.account.differences,
            "cluster_conf": import.cluster.render(),
            "configuration": import.config.render(),
            "changes": self.changes,
            "files": import.account.files,
            "mistakes": import.account.mistakes,
            "advice": import.advice,
            "assessment": self.assessment.as_ref().ok(),
        })
    }
}
