//! The complete overview as text: aligned columns when piped, tables with colours on a terminal.

use std::collections::{BTreeMap, BTreeSet};

use comfy_table::{
    Attribute, Cell, Color, ColumnConstraint, ContentArrangement, LineStyle, Table, Width, presets,
};
use crm_client::describe::{FEW, node_list};
use crm_client::describe::{ago, ctime};
use crm_client::overview::{Happening, NodeRow, Overview, Place, ResourceRow, UNCLEAN};
use crm_client::plan::StepState;
use crm_client::problems::{Code, Problem, Severity, cause_first};
use crm_client::service::{Service, Serving};

use super::remote;

/// Problems of one code that are shown in full when there are many remote nodes.
const ALIKE: usize = 3;

/// How it is to look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Look {
    /// Colours and lines.
    pub fancy: bool,
    /// Columns of the terminal; lines are not broken without one.
    pub width: Option<u16>,
}

/// The whole overview, trouble first.
pub fn text(overview: &Overview, look: Look) -> String {
    let mut out = headline(overview, look);
    if let Some((says, since)) = &overview.device {
        out.push_str(&format!("Quorum device {says}, since {}\n", ctime(*since)));
    }
    troubles(overview, look, &mut out);
    services(overview, &mut out);
    if let Some(advice) = &overview.no_failover {
        out.push_str(&format!("Note: {advice}.\n"));
    }
    if !overview.plan.steps.is_empty() && overview.busy != Some(false) {
        section("Under way or due", look, &mut out);
        let room = if remote::is_crowded(overview) { FEW } else { usize::MAX };
        for step in overview.plan.steps.iter().take(room) {
            let mark = match step.state {
                StepState::Running => ">",
                StepState::Waiting => "-",
                StepState::Blocked => "!",
            };
            let reason = step.reason.as_ref().map_or(String::new(), |r| format!("  ({r})"));
            out.push_str(&format!("  {}{mark} {}{reason}\n", "  ".repeat(step.depth), step.text));
        }
        let more = overview.plan.more + overview.plan.steps.len().saturating_sub(room);
        if more > 0 {
            out.push_str(&format!("  ... and {more} more\n"));
        }
    }
    nodes(overview, look, &mut out);
    remote_nodes(overview, look, &mut out);
    resources(overview, look, &mut out);
    drbd(overview, look, &mut out);
    if !overview.tickets.is_empty() {
        section("Tickets", look, &mut out);
        for ticket in &overview.tickets {
            out.push_str(&format!("  {}  {}\n", ticket.name, ticket.state));
        }
    }
    if !overview.leftovers.is_empty() {
        section("Left by 'resource move' and 'ban'", look, &mut out);
        for left in &overview.leftovers {
            let since =
                left.since.map(|since| format!(", asked for {} ago", ago(since, overview.time)));
            let by = left.author.as_ref().map(|author| format!(" by {author}"));
            let [since, by] = [since, by].map(Option::unwrap_or_default);
            out.push_str(&format!("  {left}{since}{by}\n"));
        }
    }
    if !overview.recent.is_empty() {
        section("Recent events", look, &mut out);
        out.push_str(&recent(&overview.recent, overview.time, look));
    }
    out
}

fn headline(overview: &Overview, look: Look) -> String {
    let line = format!("{}; {}", summary(overview), ctime(overview.time));
    paint(&line, "1", look) + "\n"
}

/// The cluster's name, its nodes, quorum and coordinator.
pub(super) fn summary(overview: &Overview) -> String {
    let name = if overview.cluster.is_empty() {
        "Cluster".to_string()
    } else {
        format!("Cluster {}", overview.cluster)
    };
    let online = overview.nodes.iter().filter(|n| n.available).count();
    let nodes = match overview.nodes.len() {
        0 => "no nodes in the configuration yet".to_string(),
        total => format!("{online} of {total} nodes available"),
    };
    let quorum = match overview.quorate {
        Some(true) => ", with quorum",
        Some(false) => ", WITHOUT quorum",
        None => "",
    };
    let dc = overview
        .coordinator
        .as_ref()
        .map_or_else(|| ", no coordinator".to_string(), |dc| format!(", coordinator {dc}"));
    format!("{name}: {nodes}{quorum}{dc}")
}

fn troubles(overview: &Overview, look: Look, out: &mut String) {
    if overview.troubles.is_empty() {
        out.push_str(&format!("{}\n", paint("No problems.", "32", look)));
        return;
    }
    out.push_str(&format!("\n{}\n", paint("Problems:", "1;31", look)));
    let is_crowded = remote::is_crowded(overview);
    let mut subjects: BTreeMap<Code, Vec<&str>> = BTreeMap::new();
    for problem in cause_first(&overview.troubles) {
        let Problem { code, severity, text, subject, .. } = problem;
        let alike = subjects.entry(*code).or_default();
        alike.push(subject.as_deref().unwrap_or_default());
        if is_crowded && alike.len() > ALIKE {
            continue;
        }
        let colour = match severity {
            Severity::Critical => "31",
            Severity::Warning => "33",
            Severity::Notice => "0",
        };
        let label = paint(&format!("[{}: {code}]", severity.as_str()), "2", look);
        let help = problem.help();
        out.push_str(&format!("  * {} {label}\n      {help}\n", paint(text, colour, look)));
    }
    for (code, alike) in subjects.iter().filter(|(_, alike)| is_crowded && alike.len() > ALIKE) {
        let (count, names) = (alike.len() - ALIKE, node_list(alike[ALIKE..].iter().copied(), " "));
        out.push_str(&format!(
            "  * {count} more [{code}]: {names}\n      'crm cluster health' lists each one\n"
        ));
    }
}

/// How long ago some times are: one age, or a range if they differ.
fn ages(times: &[i64], now: i64) -> Option<String> {
    /// The parts of one failure or move are seconds apart.
    const SAME_EVENT_S: i64 = 10;

    let latest = *times.iter().max()?;
    let earliest = *times.iter().min()?;
    if latest - earliest <= SAME_EVENT_S {
        return Some(ago(latest, now));
    }
    Some(format!("{} to {}", ago(latest, now), ago(earliest, now)))
}

/// For how long services have had their state, or nothing if that is not known.
pub(super) fn duration(services: &[&Service], now: i64) -> String {
    let times = Vec::from_iter(services.iter().filter_map(|service| service.since));
    ages(&times, now).map_or(String::new(), |age| format!(" for {age}"))
}

/// How long ago the failovers of services were tested. Those with a test outstanding show its command instead.
pub(super) fn test_age(services: &[&Service], now: i64) -> Option<String> {
    let all = services.iter().map(|service| &service.evidence);
    let tested = all.filter(|evidence| evidence.test_command.is_none());
    ages(&Vec::from_iter(tested.filter_map(|evidence| evidence.failover_tested_at)), now)
}

/// One line for each state, the worst first.
fn services(overview: &Overview, out: &mut String) {
    let mut by_state: BTreeMap<_, Vec<&Service>> = BTreeMap::new();
    // Such a service has a notice, and is not disabled.
    let awaits_ticket = |service: &Service| {
        let notices =
            overview.troubles.iter().filter(|problem| problem.code == Code::ResourceAwaitsTicket);
        !service.wanted
            && notices
                .filter_map(|problem| problem.subject.as_deref())
                .any(|id| service.has_part(id))
    };
    for service in overview.services.iter().filter(|service| !awaits_ticket(service)) {
        by_state.entry((service.serving, service.summary())).or_default().push(service);
    }
    if !by_state.is_empty() && !overview.troubles.is_empty() {
        out.push('\n');
    }
    for ((serving, state), all) in by_state {
        let time =
            if serving == Serving::Up { String::new() } else { duration(&all, overview.time) };
        out.push_str(&format!(
            "Services {state}{time}: {}\n",
            node_list(all.iter().map(|it| it.name.as_str()), " ")
        ));

        if let Some(age) = test_age(&all, overview.time) {
            out.push_str(&format!("  failover last tested {age} ago\n"));
        }

        let commands = all.iter().filter_map(|service| service.evidence.test_command.as_ref());
        // Services on the same node share the test of its fencing.
        let mut shown = BTreeSet::new();
        for (number, command) in commands.filter(|command| shown.insert(*command)).enumerate() {
            if number == ALIKE {
                out.push_str("  'crm why SERVICE' has the commands for the others\n");
                break;
            }
            out.push_str(&format!("  to test it, with a short interruption: {command}\n"));
        }

        // One example is enough.
        if let Some(command) = all.iter().find_map(|service| service.check_command.as_ref()) {
            out.push_str(&format!("  to detect a hang, add a check: {command}\n"));
        }
    }
}

/// Whether the members run different releases, as they do during a rolling upgrade.
fn has_mixed_versions(nodes: &[NodeRow]) -> bool {
    let mut versions = nodes.iter().filter_map(|node| node.version.as_ref());
    versions.next().is_some_and(|first| versions.any(|other| other != first))
}

fn nodes(overview: &Overview, look: Look, out: &mut String) {
    section("Nodes", look, out);
    let is_crowded = remote::is_crowded(overview);
    let is_mixed = has_mixed_versions(&overview.nodes);
    let mut titles = vec!["node", "state", "since", "runs"];
    if is_mixed {
        titles.insert(3, "version");
    }
    let mut table = table(look, &titles);
    for node in overview.nodes.iter().filter(|node| node.remote.is_none()) {
        let runs = match node.runs.len() {
            0 => "-".to_string(),
            count if is_crowded && count > FEW => format!("{count} resources"),
            _ => node.runs.join(" "),
        };
        let mut cells = vec![
            Cell::new(&node.name),
            state_cell(node),
            Cell::new(node_since(node, overview.time)),
            Cell::new(runs),
        ];
        if is_mixed {
            cells.insert(3, Cell::new(node.version.as_deref().unwrap_or("-")));
        }
        table.add_row(cells);
    }
    out.push_str(&finished(&table));
}

fn state_cell(node: &NodeRow) -> Cell {
    let why = node.why.as_ref().map_or(String::new(), |w| format!(": {w}"));
    let dc = if node.coordinator { " (coordinator)" } else { "" };
    let colour = match () {
        () if node.unclean => Color::Red,
        () if node.available => Color::Green,
        () => Color::Yellow,
    };
    Cell::new(format!("{}{why}{dc}", node.state)).fg(colour)
}

fn remote_nodes(overview: &Overview, look: Look, out: &mut String) {
    let groups = remote::groups(overview);
    if groups.is_empty() {
        return;
    }
    section("Remote nodes", look, out);
    let mut table = table(look, &["node", "kind", "state", "via", "since", "runs"]);
    for group in groups {
        let is_single = group.names == group.first.name;
        let since = if is_single { node_since(group.first, overview.time) } else { String::new() };
        table.add_row(vec![
            Cell::new(group.names),
            Cell::new(group.kind),
            state_cell(group.first),
            Cell::new(group.via),
            Cell::new(since),
            Cell::new(group.runs),
        ]);
    }
    out.push_str(&finished(&table));
}

fn resources(overview: &Overview, look: Look, out: &mut String) {
    section("Resources", look, out);
    if overview.resources.is_empty() {
        out.push_str("  none\n");
        return;
    }
    let mut table = table(look, &["resource", "state", "where", "since", ""]);
    let is_crowded = remote::is_crowded(overview);
    let (folded, rows): (Vec<_>, Vec<_>) =
        overview.resources.iter().partition(|row| is_crowded && remote::is_plain_connection(row));
    for row in rows {
        table.add_row(vec![
            Cell::new(format!("{}{}", "  ".repeat(row.depth), row.name)),
            Cell::new(&row.state).fg(colour(row)),
            Cell::new(places(row)),
            Cell::new(since(row, overview.time)),
            Cell::new(remark(row)),
        ]);
    }
    out.push_str(&finished(&table));
    if !folded.is_empty() {
        out.push_str(&format!("  and {} working connections to remote nodes\n", folded.len()));
    }
}

/// What stands in the last column: the agent or kind, and notes.
fn drbd(overview: &Overview, look: Look, out: &mut String) {
    if overview.drbd.is_empty() {
        return;
    }
    section("DRBD", look, out);
    let mut table = table(look, &["resource", "node", "role", "copy"]);
    for copy in &overview.drbd {
        table.add_row([
            &*copy.name,
            &copy.node,
            if copy.primary { "Primary" } else { "Secondary" },
            &copy.state,
        ]);
    }
    out.push_str(&finished(&table));
}

fn remark(row: &ResourceRow) -> String {
    let mut text = row.kind.clone();
    let mut notes = row.notes.clone();
    match row.built_in_on.len() {
        0 => {}
        all if all == row.places.len() => notes.push("built-in agent".into()),
        _ => notes.push(format!("built-in agent on {}", row.built_in_on.join(" "))),
    }
    if !notes.is_empty() {
        text.push_str(&format!(" ({})", notes.join(", ")));
    }
    text
}

fn colour(row: &ResourceRow) -> Color {
    match () {
        () if row.trouble => Color::Red,
        () if row.places.is_empty() || !row.notes.is_empty() => Color::Yellow,
        () => Color::Green,
    }
}

/// Where a resource runs; the role is said where it is more than running.
pub fn places(row: &ResourceRow) -> String {
    if row.places.is_empty() {
        return "-".into();
    }
    let place = |p: &Place| match p.role {
        _ if p.unclean && row.state != UNCLEAN => format!("{} (UNCLEAN)", p.node),
        "Promoted" if row.state != "Promoted" => format!("{} (promoted)", p.node),
        _ => p.node.clone(),
    };
    let places: Vec<String> = row.places.iter().map(place).collect();
    // Places with a remark stay in full.
    let (plain, marked): (Vec<&str>, Vec<&str>) =
        places.iter().map(String::as_str).partition(|place| !place.ends_with(')'));
    if plain.len() <= FEW {
        return places.join(" ");
    }
    format!("{} {}", marked.join(" "), node_list(plain, " ")).trim_start().to_string()
}

/// Since when the whole of it runs.
pub fn since(row: &ResourceRow, now: i64) -> String {
    span(row.places.iter().filter_map(|p| Some((p.since?, p.found))).max(), now)
}

/// Since when a node is there, or away.
pub fn node_since(row: &NodeRow, now: i64) -> String {
    span(row.since.map(|time| (time, row.found)), now)
}

/// `>5s` is longer than that.
fn span(since: Option<(i64, bool)>, now: i64) -> String {
    since.map_or(String::new(), |(time, found)| {
        format!("{}{}", if found { ">" } else { "" }, ago(time, now))
    })
}

fn recent(all: &[Happening], now: i64, look: Look) -> String {
    let mut out = String::new();
    for happening in all {
        let line = format!(
            "  {:>9} ago  {}{}",
            ago(happening.time, now),
            happening.text,
            if happening.node.is_empty() {
                String::new()
            } else {
                format!("  [{}]", happening.node)
            }
        );
        let line = if happening.failed { paint(&line, "31", look) } else { line };
        out.push_str(&line);
        out.push('\n');
    }
    out
}

fn section(title: &str, look: Look, out: &mut String) {
    out.push_str(&format!("\n{}\n", paint(&format!("{title}:"), "1", look)));
}

pub(super) fn paint(text: &str, code: &str, look: Look) -> String {
    if look.fancy { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_string() }
}

fn table(look: Look, titles: &[&str]) -> Table {
    let mut table = Table::new();
    let line = LineStyle::new('─', '─', '─', '─');
    let lined = presets::NOTHING.header_separator(line);
    table.load_style(if look.fancy { lined } else { presets::NOTHING });
    let header: Vec<Cell> =
        titles.iter().map(|t| Cell::new(t).add_attribute(Attribute::Dim)).collect();
    table.set_header(header);
    if look.fancy {
        table.enforce_styling();
    } else {
        table.force_no_tty();
    }
    match look.width {
        Some(width) => {
            table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width - 1);
        }
        None => {
            table.set_content_arrangement(ContentArrangement::Disabled);
        }
    }
    if let Some(first) = table.column_mut(0) {
        first.set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(8)));
    }
    table
}

/// The table, indented.
fn finished(table: &Table) -> String {
    table.lines().map(|line| format!(" {}\n", line.trim_end())).collect()
}
