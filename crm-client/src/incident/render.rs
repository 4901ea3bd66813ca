//! Incidents and availability as text and as Markdown.

use std::fmt::Write as _;

use crm_core::redact::one_line;

use super::types::{Availability, Cause, Class, Incident, Outage, OutageKind, Placement, Step};
use super::words::{clock, date, duration, effect, some};

/// The size of the screen for one incident.
const ROWS: usize = 28;
const COLUMNS: usize = 100;
/// The width of the labels.
const LABEL: usize = 10;
/// The most lines of one item on the screen.
const ITEM_ROWS: usize = 3;

impl Class {
    /// Its name, as in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Class::Minor => "minor",
            Class::Planned => "planned",
            Class::Failure => "failure",
        }
    }
}

/// An incident in one line.
pub fn line(incident: &Incident) -> String {
    let Incident { id, class, title, impact, .. } = incident;
    let impact = if incident.outages.is_empty() { String::new() } else { format!("; {impact}") };
    format!(
        "{id}  {}  {:<7}  {}{}",
        date(incident.began_ms),
        class.as_str(),
        one_line(title, COLUMNS),
        one_line(&impact, usize::MAX)
    )
}

fn step(step: &Step, incident: &Incident) -> String {
    let day = |time| date(time).split(' ').next().map(str::to_string);
    match day(step.time_ms) == day(incident.began_ms) {
        true => format!("{}.{}  {}", clock(step.time_ms), step.time_ms % 1000 / 100, step.text),
        false => format!("{}  {}", date(step.time_ms), step.text),
    }
}

fn outage(outage: &Outage) -> String {
    let mut text = effect(&outage.service, false, outage);
    let (from, to) = (some(&outage.from), some(&outage.to));
    let _ = match outage.kind {
        OutageKind::RanTwice => write!(text, ", on {from}"),
        _ if from.is_empty() => Ok(()),
        _ if to.is_empty() || from == to => write!(text, " ({from})"),
        _ => write!(text, " ({from} -> {to})"),
    };
    let phases = outage
        .phases
        .named()
        .into_iter()
        .filter(|(_, ms)| *ms >= 50 && outage.kind == OutageKind::Down);
    let phases: Vec<String> = phases.map(|(name, ms)| format!("{name} {}", duration(ms))).collect();
    if phases.is_empty() { text } else { format!("{text}: {}", phases.join(", ")) }
}

fn placement(placement: &Placement) -> Option<String> {
    let Placement { service, node, transition, .. } = placement;
    Some(format!("{node} for {service}: {} (transition {transition})", placement.why.as_ref()?))
}

/// The output of the first cause, and that of the last other failure.
fn outputs(incident: &Incident) -> (&[String], Option<&Step>) {
    let first = match &incident.cause {
        Cause::OperationFailed { output, .. } => output.as_slice(),
        _ => &[],
    };
    (first, incident.steps.iter().rfind(|it| !it.output.is_empty() && it.output != first))
}

/// A labelled list on the screen.
struct Section {
    label: &'static str,
    /// The lines of each item.
    items: Vec<Vec<String>>,
    /// How many of its first items stay if others have to go; the last ones stay otherwise.
    head: fn(usize) -> usize,
    /// The lines to which it is entitled, relative to the other sections.
    share: usize,
    omitted: usize,
}

fn wrap(text: &str) -> Vec<String> {
    let (width, mut lines) = (COLUMNS - LABEL, Vec::<String>::new());
    let text = one_line(text, usize::MAX);
    let mut rest = &*text;
    while let Some((limit, _)) =
        rest.char_indices().nth(width - if lines.is_empty() { 0 } else { 2 })
    {
        let indent = if lines.is_empty() { "" } else { "  " };
        if lines.len() + 1 == ITEM_ROWS {
            lines.push(format!("{indent}{}...", rest.chars().take(width - 5).collect::<String>()));
            return lines;
        }
        let end = rest[..limit].rfind(' ').filter(|at| *at > limit / 2).unwrap_or(limit);
        lines.push(format!("{indent}{}", rest[..end].trim_end()));
        rest = rest[end..].trim_start();
    }
    lines.push(format!("{}{rest}", if lines.is_empty() { "" } else { "  " }));
    lines
}

impl Section {
    fn new(
        label: &'static str,
        share: usize,
        items: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Section {
        let items = items.into_iter().map(|it| wrap(it.as_ref())).collect();
        Section { label, items, head: |count| count, share, omitted: 0 }
    }

    fn rows(&self) -> usize {
        self.items.iter().map(Vec::len).sum::<usize>() + usize::from(self.omitted > 0)
    }

    /// Keeps `count` items.
    fn cut(&mut self, count: usize) {
        let (head, surplus) = ((self.head)(count), self.items.len().saturating_sub(count));
        if surplus > 0 {
            self.items.drain(head..head + surplus);
            self.omitted += surplus;
        }
    }

    fn write(mut self, out: &mut String) {
        if self.omitted > 0 {
            let note = format!("({} more; see --markdown)", self.omitted);
            self.items.insert((self.head)(self.items.len()), vec![note]);
        }
        for (at, line) in self.items.iter().flatten().enumerate() {
            let _ = writeln!(out, "{:LABEL$}{line}", if at == 0 { self.label } else { "" });
        }
    }
}

/// Shortens the sections that exceed their share most, until all fit into `rows`.
fn fit(sections: &mut [Section], rows: usize) {
    sections.iter_mut().for_each(|it| it.cut(rows));
    while sections.iter().map(Section::rows).sum::<usize>() > rows {
        let excess = |it: &&mut Section| it.rows() * 60 / it.share;
        if let Some(section) =
            sections.iter_mut().filter(|it| it.items.len() > 1).max_by_key(excess)
        {
            section.cut(section.items.len() - 1);
        } else if let Some(lines) = sections
            .iter_mut()
            .flat_map(|it| &mut it.items)
            .max_by_key(|it| it.len())
            .filter(|it| it.len() > 1)
        {
            lines.pop();
            lines.last_mut().into_iter().for_each(|line| {
                *line = one_line(&format!("{line} ..."), COLUMNS - LABEL).into_owned()
            });
        } else {
            return;
        }
    }
}

/// An incident on one screen. What does not fit is counted.
pub fn text(incident: &Incident) -> String {
    let Incident { id, class, .. } = incident;
    let (first, later) = outputs(incident);
    let quoted = |lines: &[String]| lines.iter().map(|it| format!("| {it}")).collect::<Vec<_>>();
    let mut outages: Vec<String> = incident.outages.iter().map(outage).collect();
    outages.extend(outages.is_empty().then(|| incident.impact.clone()));
    let mut sections = [
        Section::new("Cause", 4, std::iter::once(&incident.title).chain(&incident.evidence)),
        Section { head: |_| 0, ..Section::new("Output", 4, quoted(first)) },
        Section::new("Impact", 5, outages),
        Section {
            head: |count| count.div_ceil(2),
            ..Section::new("Timeline", 10, incident.steps.iter().map(|it| step(it, incident)))
        },
        Section {
            // A start that fails prints its reason first, and then that it has failed.
            head: |count| count.div_ceil(2),
            ..Section::new("Output", 6, quoted(later.map_or(&[], |it| &it.output)))
        },
        Section::new("Choice", 2, incident.placements.iter().filter_map(placement)),
        Section::new("To do", 4, &incident.to_do),
        Section::new("Advice", 3, &incident.advice),
        Section::new("Unknown", 3, &incident.unknown),
    ];
    fit(&mut sections, ROWS - 1);
    let state = if incident.ended_ms.is_some() { "" } else { ", not over" };
    let mut out = format!(
        "{:LABEL$}{id} at {} ({}{state})\n",
        "Incident",
        date(incident.began_ms),
        class.as_str()
    );
    sections.into_iter().for_each(|it| it.write(&mut out));
    out
}

/// A text in which Markdown finds no markup.
fn escape(text: &str) -> String {
    let mut out = String::new();
    for c in one_line(text, usize::MAX).chars() {
        out.extend("\\`*_[]<>|#&~".contains(c).then_some('\\'));
        out.push(c);
    }
    out
}

fn table<const N: usize>(head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut out = format!("| {} |\n|{}\n", head.join(" | "), " --- |".repeat(N));
    for row in rows {
        let _ = writeln!(out, "| {} |", row.map(|it| escape(&it)).join(" | "));
    }
    out
}

/// A whole incident, for a ticket or a post-mortem.
pub fn markdown(incident: &Incident) -> String {
    let Incident { id, class, title, impact, .. } = incident;
    let end = incident.ended_ms.map_or("is not over".into(), |it| format!("ended at {}", date(it)));
    let mut out = format!(
        "# Incident {id}: {}\n\nThis incident ({}) began at {} and {end}. Impact: {}.\n",
        escape(title),
        class.as_str(),
        date(incident.began_ms),
        escape(impact)
    );
    let mut section = |title: &str, body: String| {
        if !body.is_empty() {
            let _ = write!(out, "\n## {title}\n\n{body}");
        }
    };
    let list =
        |items: &[String]| items.iter().map(|it| format!("- {}\n", escape(it))).collect::<String>();
    section("Evidence", list(&incident.evidence));
    section("Outages", list(&incident.outages.iter().map(outage).collect::<Vec<_>>()));
    let rows = incident.steps.iter().map(|it| [crate::history::time(it.time_ms), it.text.clone()]);
    section(
        "Timeline",
        if incident.steps.is_empty() { String::new() } else { table(["time", "event"], rows) },
    );
    let output = |it: &Step| {
        let lines: String =
            it.output.iter().map(|line| format!("    {}\n", one_line(line, usize::MAX))).collect();
        format!("{}\n\n{lines}", escape(&it.text))
    };
    section(
        "Output",
        incident
            .steps
            .iter()
            .filter(|it| !it.output.is_empty())
            .map(output)
            .collect::<Vec<_>>()
            .join("\n"),
    );
    section(
        "Choice of nodes",
        list(&incident.placements.iter().filter_map(placement).collect::<Vec<_>>()),
    );
    section("To do", list(&incident.to_do));
    section("Advice", list(&incident.advice));
    section("Unknown", list(&incident.unknown));
    out
}

/// Incidents as a table.
pub fn list_markdown(incidents: &[&Incident]) -> String {
    let row = |it: &&Incident| {
        [
            it.id.clone(),
            date(it.began_ms),
            it.class.as_str().into(),
            it.title.clone(),
            it.impact.clone(),
        ]
    };
    table(["ID", "time", "class", "cause", "impact"], incidents.iter().map(row))
}

const AVAILABILITY: [&str; 8] = [
    "service",
    "available",
    "outages",
    "unplanned",
    "planned",
    "mean recovery",
    "ran twice",
    "observed",
];

fn availability_rows(availability: &Availability) -> Vec<[String; 8]> {
    let time = |ms: u64| if ms == 0 { "-".to_string() } else { duration(ms) };
    let rows = availability.services.iter().map(|it| {
        [
            it.service.clone(),
            // Rounding must not hide an outage.
            it.ratio.map_or("-".into(), |ratio| format!("{:.3}%", (ratio * 1e5).floor() / 1e3)),
            it.outages.to_string(),
            time(it.unplanned_ms),
            time(it.planned_ms),
            time(it.mean_recovery_ms.unwrap_or(0)),
            time(it.ran_twice_ms),
            time(it.observed_ms),
        ]
    });
    rows.collect()
}

fn period(availability: &Availability) -> String {
    let Availability { from_ms, to_ms, observed_ms, .. } = *availability;
    let percent = (u128::from(observed_ms) * 100)
        .checked_div(to_ms.saturating_sub(from_ms).into())
        .unwrap_or(0);
    format!(
        "From {} to {}; the history covers {} ({percent}%).",
        date(from_ms),
        date(to_ms),
        duration(observed_ms)
    )
}

/// The availability of each service, in columns.
pub fn availability_text(availability: &Availability) -> String {
    let mut rows = vec![AVAILABILITY.map(str::to_uppercase)];
    rows.extend(availability_rows(availability));
    let width =
        |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: [usize; 8] = std::array::from_fn(width);
    let mut out = period(availability) + "\n";
    for row in &rows {
        let cells = row.iter().zip(widths).skip(1).map(|(cell, width)| format!("  {cell:>width$}"));
        let _ = writeln!(out, "{:1$}{2}", row[0], widths[0], cells.collect::<String>());
    }
    out
}

/// The same as a table.
pub fn availability_markdown(availability: &Availability) -> String {
    format!("{}\n\n{}", period(availability), table(AVAILABILITY, availability_rows(availability)))
}
