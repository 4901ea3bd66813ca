//! Text that is broken into the rows of a terminal, and the rows of a problem.

use std::collections::BTreeMap;

use crm_client::describe::node_list;
use crm_client::problems::{Code, Entry, Problem, Severity};

/// It stands for the spaces of a command while a text is broken, so that the command can be copied from one row.
const GLUE: &str = "\u{a0}";

/// How a row is highlighted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Plain,
    Heading,
    Good,
    Warning,
    Critical,
}

/// One row. Only a single long word or command makes it wider than the terminal.
#[derive(Clone, Debug)]
pub struct Row {
    pub text: String,
    pub tone: Tone,
}

/// Breaks a text between words. `lead` begins the first row, and the others are indented by its width.
pub fn wrapped(lead: &str, text: &str, tone: Tone, width: usize) -> Vec<Row> {
    let indent = lead.chars().count();
    let mut rows = Vec::new();
    let mut row = lead.to_string();

    for word in text.split(' ').filter(|word| !word.is_empty()) {
        let length = row.chars().count();
        if length > indent && length + 1 + word.chars().count() > width {
            rows.push(std::mem::replace(&mut row, " ".repeat(indent)));
        } else if length > indent {
            row.push(' ');
        }
        row.push_str(word);
    }

    rows.push(row);
    rows.into_iter().map(|row| Row { text: row.replace(GLUE, " "), tone }).collect()
}

/// A command as one word for [`wrapped`].
pub fn unbroken(command: &str) -> String {
    command.replace(' ', GLUE)
}

/// The rows of the terminal that some rows take.
pub fn height(rows: &[Row], width: usize) -> usize {
    rows.iter().map(|row| row.text.chars().count().div_ceil(width).max(1)).sum()
}

/// The cause, its consequences, and what to do.
pub fn of_entry(entry: &Entry<'_>, width: usize) -> Vec<Row> {
    let tone = match entry.severity() {
        Severity::Critical => Tone::Critical,
        Severity::Warning => Tone::Warning,
        Severity::Notice => Tone::Plain,
    };
    let label = unbroken(&format!("[{}: {}]", entry.problem.severity.as_str(), entry.problem.code));
    let mut rows = wrapped("* ", &format!("{} {label}", entry.text()), tone, width);

    if !entry.consequences.is_empty() {
        rows.extend(wrapped("  So:   ", &consequences(entry), Tone::Plain, width));
    }

    rows.extend(advice("  Next: ", entry.problem, width));

    // A failure outlasts the repair of its cause.
    let failure = entry.consequences.iter().find(|problem| problem.code == Code::OperationFailed);
    rows.extend(failure.into_iter().flat_map(|failure| advice("  Then: ", failure, width)));
    rows
}

fn advice(lead: &str, problem: &Problem, width: usize) -> Vec<Row> {
    if problem.steps.is_empty() {
        return Vec::new();
    }

    let steps: Vec<String> = problem.steps.iter().map(|step| step.render(unbroken)).collect();
    wrapped(lead, &steps.join("; "), Tone::Plain, width)
}

/// Each code once, with its subjects.
fn consequences(entry: &Entry<'_>) -> String {
    let mut by_code: BTreeMap<Code, Vec<&str>> = BTreeMap::new();
    for problem in &entry.consequences {
        let subjects = by_code.entry(problem.code).or_default();
        let new_subject = problem.subject.as_deref().filter(|subject| !subjects.contains(subject));
        subjects.extend(new_subject);
    }

    let mut parts = Vec::new();
    for (code, subjects) in by_code {
        if subjects.is_empty() {
            parts.push(code.to_string());
        } else {
            parts.push(format!("{code} ({})", node_list(subjects, ", ")));
        }
    }
    parts.join(", ")
}
