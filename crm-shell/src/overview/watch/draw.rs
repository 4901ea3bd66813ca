//! The screen of a model.

use crm_client::describe::{ago, ctime};
use crm_client::overview::{Happening, Overview};
use crm_client::plan::{Step, StepState};
use crm_client::problems::entries;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{
    Block, Cell, Clear, List, ListItem, ListState, Paragraph, Row, Table, TableState, Wrap,
};

use super::{Dialog, Model, Pane};
use crate::overview::rows::{self, Tone};
use crate::overview::text::{node_since, places, since};

/// Draws everything.
pub fn draw(model: &Model, frame: &mut Frame<'_>) {
    let overview = &model.overview;
    let area = frame.area();
    let problems = problem_lines(overview, area);
    let heights = pane_heights(overview, problems.len(), area.height);
    let [head, trouble, nodes, resources, bottom, foot] = Layout::vertical(heights).areas(area);

    headline(model, frame, head);
    let block = Block::bordered().title("Problems").border_style(red());
    frame.render_widget(Paragraph::new(problems).block(block), trouble);
    node_table(model, frame, nodes);
    resource_table(model, frame, resources);

    let [plan, recent] =
        Layout::horizontal([Constraint::Percentage(50), Constraint::Percentage(50)]).areas(bottom);
    steps(overview, frame, plan);
    happenings(overview, frame, recent);

    footer(model, frame, foot);
    match &model.dialog {
        None => {}
        Some(Dialog::Text { title, text, above }) => {
            let area = window(frame.area(), 90, 80);
            let block = Block::bordered().title(title.clone()).title_bottom("any key closes");
            let text = Paragraph::new(text.clone()).wrap(Wrap { trim: false }).scroll((*above, 0));
            frame.render_widget(Clear, area);
            frame.render_widget(text.block(block), area);
        }
        Some(Dialog::Confirm { words }) => {
            let area = fixed(frame.area(), 60, 4);
            let text = format!("crm {}\ny: do it   any other key: leave it", words.join(" "));
            let block =
                Block::bordered().title("Sure?").border_style(Style::new().fg(Color::Yellow));
            frame.render_widget(Clear, area);
            frame.render_widget(Paragraph::new(text).block(block), area);
        }
        Some(Dialog::Choose { words, nodes, at }) => {
            let height = u16::try_from(nodes.len() + 2).unwrap_or(12).min(12);
            let area = fixed(frame.area(), 60, height);
            let items = nodes.iter().map(|n| ListItem::new(n.clone()));
            let block = Block::bordered().title(format!("crm {} where?", words.join(" ")));
            let list = List::new(items).highlight_style(reversed()).block(block);
            let mut state = ListState::default().with_selected(Some(*at));
            frame.render_widget(Clear, area);
            frame.render_stateful_widget(list, area, &mut state);
        }
    }
}

/// The worst problem, and as many others as fit into a third of the screen.
fn problem_lines(overview: &Overview, area: Rect) -> Vec<Line<'static>> {
    let width = usize::from(area.width.saturating_sub(2)).max(20);
    let room = usize::from(area.height / 3);
    let entries = entries(&overview.troubles);

    let mut lines = Vec::new();
    for (position, entry) in entries.iter().enumerate() {
        let rows = rows::of_entry(entry, width);
        if position > 0 && lines.len() + rows.len() > room {
            lines.push(Line::styled(format!("and {} more", entries.len() - position), dim()));
            break;
        }

        lines.extend(rows.into_iter().map(|row| match row.tone {
            Tone::Critical => Line::styled(row.text, red()),
            Tone::Warning => Line::styled(row.text, Color::Yellow),
            Tone::Plain | Tone::Heading | Tone::Good => Line::raw(row.text),
        }));
    }
    lines
}

/// The heights of the panes, from top to bottom. The actions and events get only what the others leave.
fn pane_heights(overview: &Overview, problem_lines: usize, height: u16) -> [Constraint; 6] {
    /// The rows of a table's borders and titles.
    const FRAME: usize = 3;

    let problems = if problem_lines == 0 { 0 } else { problem_lines + 2 };
    let nodes = (overview.nodes.len() + FRAME).min(usize::from(height / 4));
    let resources = (overview.resources.len() + FRAME).min(10);

    let left = usize::from(height).saturating_sub(2 + problems + nodes + resources);
    let bottom = if left > FRAME { left.min(9) } else { 0 };

    let length = |rows: usize| Constraint::Length(u16::try_from(rows).unwrap_or(u16::MAX));
    [length(1), length(problems), length(nodes), Constraint::Min(5), length(bottom), length(1)]
}

fn red() -> Style {
    Style::new().fg(Color::Red)
}

fn reversed() -> Style {
    Style::new().add_modifier(Modifier::REVERSED)
}

/// A part of the screen in its middle, in percent.
fn window(area: Rect, width: u16, height: u16) -> Rect {
    let part = |whole: u16, percent: u16| {
        u16::try_from(u32::from(whole) * u32::from(percent) / 100).unwrap_or(whole)
    };
    fixed(area, part(area.width, width), part(area.height, height))
}

fn fixed(area: Rect, width: u16, height: u16) -> Rect {
    let (width, height) = (width.min(area.width), height.min(area.height));
    let x = area.x + (area.width - width) / 2;
    let y = area.y + (area.height - height) / 2;
    Rect { x, y, width, height }
}

fn headline(model: &Model, frame: &mut Frame<'_>, area: Rect) {
    let overview = &model.overview;
    let name = if overview.cluster.is_empty() { "cluster" } else { &overview.cluster };
    let quorum = match overview.quorate {
        Some(false) => Span::styled("NO QUORUM", red()),
        Some(true) => Span::raw("quorum"),
        None => Span::raw(""),
    };
    let dc = overview.coordinator.as_deref().unwrap_or("none");
    let mut spans = vec![
        Span::styled(format!("{name}  "), Style::new().add_modifier(Modifier::BOLD)),
        quorum,
        Span::raw(format!("  coordinator {dc}  {}", ctime(overview.time))),
    ];
    if let Some(why) = &model.missed {
        spans.push(Span::styled(format!("  OLD: {why}"), red()));
    }
    frame.render_widget(Line::from(spans), area);
}

fn pane_block(title: &'static str, active: bool) -> Block<'static> {
    let style = if active { Style::new().fg(Color::Cyan) } else { Style::new() };
    Block::bordered().title(title).border_style(style)
}

fn name_style(model: &Model, name: &str) -> Style {
    if model.is_changed(name) {
        Style::new().add_modifier(Modifier::BOLD | Modifier::UNDERLINED)
    } else {
        Style::new()
    }
}

fn node_table(model: &Model, frame: &mut Frame<'_>, area: Rect) {
    let rows = model.overview.nodes.iter().map(|node| {
        let why = node.why.as_ref().map_or(String::new(), |w| format!(": {w}"));
        let dc = if node.coordinator { " *" } else { "" };
        let colour = match () {
            () if node.unclean => Color::Red,
            () if node.available => Color::Green,
            () => Color::Yellow,
        };
        Row::new(vec![
            Cell::new(format!("{}{dc}", node.name)).style(name_style(model, &node.name)),
            Cell::new(format!("{}{why}", node.state)).style(Style::new().fg(colour)),
            Cell::new(node_since(node, model.overview.time)),
            Cell::new(node.runs.join(" ")),
        ])
    });
    let widths =
        [Constraint::Max(16), Constraint::Fill(2), Constraint::Length(7), Constraint::Fill(1)];
    let active = model.pane == Pane::Nodes;
    let mut table = Table::new(rows, widths)
        .header(Row::new(["node", "state", "since", "runs"]).style(dim()))
        .block(pane_block("Nodes", active));
    if active {
        table = table.row_highlight_style(reversed());
    }
    let mut state = TableState::default().with_selected(Some(model.at.0));
    frame.render_stateful_widget(table, area, &mut state);
}

fn dim() -> Style {
    Style::new().add_modifier(Modifier::DIM)
}

fn resource_table(model: &Model, frame: &mut Frame<'_>, area: Rect) {
    let now = model.overview.time;
    let rows = model.overview.resources.iter().map(|row| {
        let colour = match () {
            () if row.trouble => Color::Red,
            () if row.places.is_empty() || !row.notes.is_empty() => Color::Yellow,
            () => Color::Green,
        };
        let name = format!("{}{}", "  ".repeat(row.depth), row.name);
        let service = model.overview.services.iter().find(|service| service.name == row.name);
        let notes = match service {
            _ if !row.notes.is_empty() => row.notes.join(", "),
            Some(service) => service.summary(),
            None => row.kind.clone(),
        };
        Row::new(vec![
            Cell::new(name).style(name_style(model, &row.name)),
            Cell::new(row.state.clone()).style(Style::new().fg(colour)),
            Cell::new(places(row)),
            Cell::new(since(row, now)),
            Cell::new(notes),
        ])
    });
    let widths = [
        Constraint::Fill(2),
        Constraint::Length(11),
        Constraint::Fill(2),
        Constraint::Length(8),
        Constraint::Fill(3),
    ];
    let active = model.pane == Pane::Resources;
    let mut table = Table::new(rows, widths)
        .header(Row::new(["resource", "state", "where", "since", ""]).style(dim()))
        .block(pane_block("Resources", active));
    if active {
        table = table.row_highlight_style(reversed());
    }
    let mut state = TableState::default().with_selected(Some(model.at.1));
    frame.render_stateful_widget(table, area, &mut state);
}

fn steps(overview: &Overview, frame: &mut Frame<'_>, area: Rect) {
    let title = match (overview.busy, overview.plan.steps.is_empty()) {
        (Some(true), _) => "Transition",
        (_, false) => "Due",
        (_, true) => "Idle",
    };
    let line = |step: &Step| {
        let (mark, style) = match step.state {
            StepState::Running => ("▶", Style::new().fg(Color::Cyan)),
            StepState::Waiting => ("·", Style::new()),
            StepState::Blocked => ("!", red()),
        };
        Line::styled(format!("{}{mark} {}", "  ".repeat(step.depth), step.text), style)
    };
    let lines: Vec<Line<'_>> = overview.plan.steps.iter().map(line).collect();
    frame.render_widget(Paragraph::new(lines).block(Block::bordered().title(title)), area);
}

fn happenings(overview: &Overview, frame: &mut Frame<'_>, area: Rect) {
    let line = |h: &Happening| {
        let style = if h.failed { red() } else { Style::new() };
        let node = if h.node.is_empty() { String::new() } else { format!(" [{}]", h.node) };
        Line::styled(format!("{:>8}  {}{node}", ago(h.time, overview.time), h.text), style)
    };
    let lines: Vec<Line<'_>> = overview.recent.iter().map(line).collect();
    frame
        .render_widget(Paragraph::new(lines).block(Block::bordered().title("Recent events")), area);
}

fn footer(model: &Model, frame: &mut Frame<'_>, area: Rect) {
    let line = match &model.said {
        Some((text, failed)) => {
            let style = if *failed { red() } else { Style::new().fg(Color::Green) };
            Line::styled(text.lines().next().unwrap_or_default().to_string(), style)
        }
        None => Line::styled(model.keys(), dim()),
    };
    frame.render_widget(line, area);
}
