//! A report as text. It fits a screen or two however large the cluster is, unless everything is asked for.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::fault::Fault;
use crate::report::{Finding, Impact, Report, Scenario, Verdict};
use crate::words::{count, list_of, seconds};

/// How much is shown.
#[derive(Clone, Copy)]
struct Limits {
    findings: usize,
    rows: usize,
    names: usize,
}

const SHORT: Limits = Limits { findings: 5, rows: 8, names: 3 };
const ALL: Limits = Limits { findings: usize::MAX, rows: usize::MAX, names: usize::MAX };

/// The report; with `all`, nothing is left out.
pub fn render(report: &Report, all: bool) -> String {
    let limits = if all { ALL } else { SHORT };
    let mut sections = vec![vec![verdict(report)]];
    for depth in 1..=report.depth {
        let findings: Vec<&Finding> =
            report.findings.iter().filter(|finding| finding.depth == depth).collect();
        if depth == 2 && !findings.is_empty() {
            sections.push(vec!["Two failures at once:".into()]);
        }
        sections
            .extend(findings.iter().take(limits.findings).map(|finding| describe(finding, limits)));
        sections.extend(omitted(findings.len(), limits.findings, "finding").map(|line| vec![line]));
    }
    if !report.services.is_empty() {
        sections.push(services(report, limits));
        sections.push(failures(report, limits));
    }
    let notes = |label: &str, all: &[String]| {
        all.iter().map(|note| format!("{label}: {note}")).collect::<Vec<_>>()
    };
    sections
        .push([notes("Warning", &report.warnings), notes("Assumed", &report.assumptions)].concat());
    sections.retain(|lines| !lines.is_empty());
    sections.iter().map(|lines| lines.join("\n") + "\n").collect::<Vec<_>>().join("\n")
}

/// The first line, which is enough for a monitoring system.
fn verdict(report: &Report) -> String {
    let fatal = |depth| {
        let findings = report.findings.iter().filter(|finding| finding.depth == depth);
        findings.flat_map(|finding| &finding.failures).collect::<BTreeSet<_>>().len()
    };
    let mut result = match fatal(1) {
        0 if report.simulated < report.total => "Incomplete".to_string(),
        0 if report.services.is_empty() => "No service is running".to_string(),
        0 if report.down > 0 || !report.unclean.is_empty() => "Incomplete".to_string(),
        0 => "No single point of failure".to_string(),
        1 => "1 single point of failure".to_string(),
        number => format!("{number} single points of failure"),
    };
    if fatal(2) > 0 {
        result += &format!("; {} of failures", count(fatal(2), "fatal pair"));
    }
    if !report.unclean.is_empty() {
        result += &format!("; unclean: {}", list_of(&report.unclean, SHORT.names));
    }
    if report.down > 0 {
        result += &format!("; {} down and not assessed", count(report.down, "service"));
    }
    let done = if report.simulated < report.total {
        format!("{} of ", report.simulated)
    } else {
        String::new()
    };
    format!(
        "{result} ({}, {done}{} simulated)",
        count(report.services.len(), "service"),
        count(report.total, "failure")
    )
}

fn omitted(total: usize, shown: usize, noun: &str) -> Option<String> {
    (total > shown)
        .then(|| format!("... and {} (see --all)", count(total - shown, &format!("more {noun}"))))
}

/// A finding in one line, such as `node1 fails: web stays down`.
pub fn headline(finding: &Finding) -> String {
    headline_within(finding, SHORT)
}

/// What happens to the services of a finding, such as `web stays down`.
pub fn consequence(finding: &Finding) -> String {
    consequence_within(finding, SHORT)
}

fn consequence_within(finding: &Finding, limits: Limits) -> String {
    let verb = verb(finding.verdict, finding.services.len());
    format!("{} {verb}", list_of(&finding.services, limits.names))
}

fn headline_within(finding: &Finding, limits: Limits) -> String {
    let shown = match finding.failures.len() {
        all if all <= limits.names => all,
        _ => limits.names - 1,
    };
    let mut failures = finding.failures[..shown].join(", or ");
    if shown < finding.failures.len() {
        failures += &format!(", or {} more", finding.failures.len() - shown);
    }
    format!("{failures}: {}", consequence_within(finding, limits))
}

fn describe(finding: &Finding, limits: Limits) -> Vec<String> {
    let reasons = finding.cause.reasons.iter().map(|text| format!("  reason: {text}"));
    let remedies = finding.cause.remedies.iter().map(|text| format!("  remedy: {text}"));
    [headline_within(finding, limits)].into_iter().chain(reasons).chain(remedies).collect()
}

fn verb(verdict: Verdict, subjects: usize) -> &'static str {
    let forms = match verdict {
        Verdict::Degraded => ["loses an instance", "lose an instance"],
        Verdict::Restarted => ["restarts", "restart"],
        Verdict::Moved => ["moves", "move"],
        Verdict::AtRisk => ["may stay down", "may stay down"],
        Verdict::Lost => ["stays down", "stay down"],
        Verdict::MayRunTwice => ["may run twice", "may run twice"],
        Verdict::RunsTwice => ["runs twice", "run twice"],
    };
    forms[usize::from(subjects != 1)]
}

fn table<const N: usize>(head: [&str; N], rows: Vec<[String; N]>) -> Vec<String> {
    let rows: Vec<[String; N]> = [head.map(String::from)].into_iter().chain(rows).collect();
    let widths: [usize; N] =
        std::array::from_fn(|at| rows.iter().map(|row| row[at].chars().count()).max().unwrap_or(0));
    let line = |row: &[String; N]| {
        let cells: Vec<String> = row
            .iter()
            .zip(widths)
            .map(|(cell, width)| format!("{cell:width$}", width = width.min(200)))
            .collect();
        cells.join("  ").trim_end().to_string()
    };
    rows.iter().map(line).collect()
}

fn services(report: &Report, limits: Limits) -> Vec<String> {
    let rows = report.services.iter().take(limits.rows).map(|summary| {
        let survives = match summary.fatal.len() {
            0 => "yes".into(),
            fatal => format!("NO ({})", count(fatal, "failure")),
        };
        let outage = summary
            .failure
            .as_ref()
            .map(|failure| format!("{} ({failure})", seconds(summary.outage_ms)));
        [
            summary.service.clone(),
            list_of(&summary.nodes, limits.names),
            survives,
            outage.unwrap_or("none".into()),
        ]
    });
    let mut lines = table(["Service", "Runs on", "Survives", "Longest recovery"], rows.collect());
    lines.extend(omitted(report.services.len(), limits.rows, "service"));
    lines
}

/// The single failures: the worst ones if there are many, in their original order.
fn failures(report: &Report, limits: Limits) -> Vec<String> {
    let singles = report.scenarios.iter().filter(|scenario| scenario.faults.len() == 1);
    let (harmless, harmful): (Vec<&Scenario>, Vec<&Scenario>) =
        singles.partition(|s| s.impacts.is_empty());
    let outage = |scenario: &Scenario| {
        scenario.impacts.iter().map(|i| i.outage_ms.unwrap_or(u64::MAX)).max()
    };
    let mut shown = Vec::new();
    for of_resource in [false, true] {
        let mut own: Vec<usize> = (0..harmful.len()).collect();
        own.retain(|&at| matches!(harmful[at].faults[0], Fault::Resource { .. }) == of_resource);
        own.sort_by_key(|&at| Reverse(outage(harmful[at])));
        shown.extend(own.into_iter().take(limits.rows));
    }
    shown.sort_unstable();
    let mut rows = Vec::new();
    for scenario in shown.iter().map(|&at| harmful[at]) {
        let mut failure = scenario.failure.clone();
        rows.extend(
            effects(scenario, limits)
                .into_iter()
                .map(|[time, text]| [std::mem::take(&mut failure), time, text]),
        );
    }
    let mut lines =
        if rows.is_empty() { Vec::new() } else { table(["Failure", "Outage", "Effect"], rows) };
    lines.extend(omitted(harmful.len(), shown.len(), "failure"));
    if !harmless.is_empty() {
        lines.push(format!(
            "No effect: {}",
            list_of(harmless.iter().map(|s| &s.failure), limits.names.max(5))
        ));
    }
    lines
}

/// The outage and the description of each kind of impact.
fn effects(scenario: &Scenario, limits: Limits) -> Vec<[String; 2]> {
    // A clone stays available while one of its instances restarts.
    let is_partial = |impact: &Impact| {
        impact.verdict == Verdict::Restarted && impact.outage_ms == Some(0) && !impact.collateral
    };
    let is_alike = |a: &Impact, b: &Impact| {
        limits.rows < usize::MAX
            && a.verdict == b.verdict
            && is_partial(a) == is_partial(b)
            && (a.collateral == b.collateral || !a.verdict.survives())
    };
    let effect = |impacts: &[Impact]| {
        let Impact { verdict, collateral, .. } = impacts[0];
        let services = list_of(impacts.iter().map(|impact| &impact.service), limits.names);
        let mut text = format!("{services} {}", verb(verdict, impacts.len()));
        if is_partial(&impacts[0]) {
            text += " an instance";
        } else if verdict == Verdict::Moved {
            let nodes: BTreeSet<&String> =
                impacts.iter().flat_map(|impact| &impact.nodes).collect();
            text += &format!(" to {}", list_of(nodes, limits.names));
        }
        let restarted: Vec<&String> = impacts.iter().flat_map(|impact| &impact.restarted).collect();
        if collateral && verdict.survives() {
            text += " (collateral)";
        } else if verdict.survives() && !restarted.is_empty() {
            text += &format!(" (collateral: {})", list_of(restarted, limits.names));
        }
        let outage = match impacts.iter().filter_map(|impact| impact.outage_ms).max() {
            None => "-".into(),
            Some(0) => "none".into(),
            Some(time) => seconds(time),
        };
        [outage, text]
    };
    scenario.impacts.chunk_by(is_alike).map(effect).collect()
}
