//! The overview on one screen of a terminal.
//!
//! The problems come last, next to the prompt. If there is too little room, the least important parts are left out.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crm_client::describe::{FEW, node_list};
use crm_client::overview::{NodeRow, Overview, ResourceRow, UNCLEAN};
use crm_client::problems::entries;
use crm_client::service::{Service, Serving};

use super::rows::{self, Row, Tone, unbroken, wrapped};
use super::text;

/// The rows for the last line, and for the prompt after it.
const RESERVED: usize = 2;
/// The most actions that are named.
const STEPS: usize = 3;

/// The parts of the screen, from top to bottom.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Services,
    Infrastructure,
    Hints,
    Problems,
}

struct Screen {
    width: usize,
    /// The rows that are still free.
    room: usize,
    parts: BTreeMap<Part, Vec<Row>>,
}

impl Screen {
    /// The first rows of a part bring an empty one with them.
    fn height_of(&self, part: Part, rows: &[Row]) -> usize {
        rows::height(rows, self.width) + usize::from(!self.parts.contains_key(&part))
    }

    fn add(&mut self, part: Part, rows: Vec<Row>) {
        self.room = self.room.saturating_sub(self.height_of(part, &rows));
        self.parts.entry(part).or_default().extend(rows);
    }

    /// Adds rows if all of them fit, and returns whether they do.
    fn offer(&mut self, part: Part, rows: Vec<Row>) -> bool {
        let fits = self.height_of(part, &rows) <= self.room;
        if fits {
            self.add(part, rows);
        }
        fits
    }

    /// Offers a text, unless it is empty.
    fn offer_text(&mut self, part: Part, lead: &str, text: &str) {
        if !text.is_empty() {
            self.offer(part, wrapped(lead, text, Tone::Plain, self.width));
        }
    }

    fn offer_list(&mut self, lead: &str, items: impl Iterator<Item = String>) {
        self.offer_text(Part::Infrastructure, lead, &Vec::from_iter(items).join("; "));
    }
}

/// The overview for a terminal of this many columns and rows. The services and the worst problem are always shown.
pub fn screen(overview: &Overview, [width, height]: [usize; 2], has_colours: bool) -> String {
    let headline = wrapped("", &text::summary(overview), Tone::Heading, width);
    let room = height.saturating_sub(RESERVED + headline.len());
    let mut screen = Screen { width, room, parts: BTreeMap::new() };

    screen.add(Part::Services, services(overview, height / 3));

    let entries = entries(&overview.troubles);
    let mut problems = entries.iter().map(|entry| rows::of_entry(entry, width));
    let worst = problems.next();
    screen.add(
        Part::Problems,
        worst.unwrap_or_else(|| wrapped("", "No problems.", Tone::Good, width)),
    );

    screen.offer_list("Nodes: ", nodes(&overview.nodes));
    let further =
        problems.map_while(|rows| screen.offer(Part::Problems, rows).then_some(())).count();

    offer_details(&mut screen, overview);
    offer_hints(&mut screen, overview);

    let mut lines: Vec<String> = headline.iter().map(|row| painted(row, has_colours)).collect();
    for rows in screen.parts.values() {
        lines.push(String::new());
        lines.extend(rows.iter().map(|row| painted(row, has_colours)));
    }
    lines.push(match entries.len().saturating_sub(1 + further) {
        0 => "'crm status full' has the details and the recent events.".into(),
        1 => "'crm status full' has 1 more problem, and the details.".into(),
        hidden => format!("'crm status full' has {hidden} more problems, and the details."),
    });
    lines.join("\n") + "\n"
}

/// A table of at most `limit` rows. What needs attention comes first.
fn services(overview: &Overview, limit: usize) -> Vec<Row> {
    if overview.services.is_empty() {
        return vec![Row { text: "No services.".into(), tone: Tone::Plain }];
    }

    let mut all: Vec<&Service> = overview.services.iter().collect();
    all.sort_by_key(|service| {
        (!service.has_outage(), !service.wanted, tone(service) == Tone::Good)
    });
    let shown = if all.len() > limit { limit.saturating_sub(1) } else { all.len() };
    let others = all.split_off(shown);

    let states: Vec<String> = all.iter().map(|service| state(service, overview.time)).collect();
    let name_width = all.iter().map(|service| service.name.len()).max().unwrap_or(0);
    let state_width = states.iter().map(String::len).max().unwrap_or(0);

    let mut rows = Vec::new();
    for (service, state) in all.into_iter().zip(states) {
        let resource = overview.resources.iter().find(|row| row.name == service.name);
        let has_running_part =
            resource.is_some_and(|row| row.places.iter().any(|place| !place.unclean));
        let extent =
            if service.serving == Serving::Down && has_running_part { "partly " } else { "" };
        let place = extent.to_string() + &resource.map(place).unwrap_or_default();
        let text = format!("{:name_width$}  {state:state_width$}  {place}", service.name);
        rows.push(Row { text: text.trim_end().into(), tone: tone(service) });
    }

    if !others.is_empty() {
        let down = others.iter().filter(|service| service.has_outage()).count();
        let text = format!("and {} more services, of which {down} are down", others.len());
        rows.push(Row { text, tone: if down > 0 { Tone::Critical } else { Tone::Plain } });
    }
    rows
}

fn state(service: &Service, now: i64) -> String {
    match service.serving {
        Serving::Up => service.summary(),
        Serving::Down | Serving::Unknown => service.summary() + &text::duration(&[service], now),
    }
}

fn tone(service: &Service) -> Tone {
    if service.has_outage() {
        Tone::Critical
    } else if !service.wanted {
        Tone::Plain
    } else if service.serving == Serving::Up && service.protected == Some(true) {
        Tone::Good
    } else {
        Tone::Warning
    }
}

/// Where a resource runs, or else the lost nodes on which it ran. Empty if it is nowhere.
fn place(row: &ResourceRow) -> String {
    let (lost, places): (Vec<_>, Vec<_>) =
        row.places.iter().cloned().partition(|place| place.unclean);

    if !places.is_empty() {
        format!("on {}", text::places(&ResourceRow { places, ..row.clone() }))
    } else if !lost.is_empty() {
        format!("was on {}", node_list(lost.iter().map(|place| place.node.as_str()), " "))
    } else {
        String::new()
    }
}

/// The nodes by their states, the available ones last.
fn nodes(all: &[NodeRow]) -> impl Iterator<Item = String> {
    let mut by_state: BTreeMap<(bool, &str), Vec<&str>> = BTreeMap::new();
    for node in all {
        by_state.entry((node.available, &node.state)).or_default().push(&node.name);
    }

    by_state.into_iter().map(|((_, state), names)| format!("{} {state}", node_list(names, ", ")))
}

fn offer_details(screen: &mut Screen, overview: &Overview) {
    if overview.busy != Some(false) {
        let steps = &overview.plan.steps;
        let first = steps.iter().take(STEPS).map(|step| step.text.clone());
        let rest = (steps.len() > STEPS).then(|| "...".to_string());
        screen.offer_list("Due: ", first.chain(rest));
    }

    for leftover in overview.leftovers.iter().take(FEW) {
        screen.offer_text(Part::Hints, "Note: ", &leftover.to_string());
    }

    let copies = overview.drbd.iter().map(|copy| {
        let role = if copy.primary { "Primary" } else { "Secondary" };
        format!("{} on {} {role}, {}", copy.name, copy.node, copy.state)
    });
    screen.offer_list("DRBD: ", copies);

    let devices = overview.resources.iter().filter(|row| row.depth == 0 && row.is_fence_device);
    let devices = devices.map(|row| {
        let is_settled = matches!(row.state.as_str(), "Started" | UNCLEAN);
        let state = if is_settled { "" } else { &row.state };
        format!("{} {state} {}", row.name, place(row)).trim_end().to_string()
    });
    screen.offer_list("Fence devices: ", devices);

    if let Some((state, _)) = &overview.device {
        screen.offer_text(Part::Infrastructure, "Quorum device: ", state);
    }

    let tickets = overview.tickets.iter().map(|ticket| format!("{} {}", ticket.name, ticket.state));
    screen.offer_list("Tickets: ", tickets);
}

/// Suggestions for a calm day. During an outage they would distract from the repair.
fn offer_hints(screen: &mut Screen, overview: &Overview) {
    let services = &overview.services;
    if services.iter().any(Service::has_outage) {
        return;
    }

    if let Some(advice) = &overview.no_failover {
        screen.offer_text(Part::Hints, "Note: ", &format!("{advice}."));
    }
    if let Some(age) = text::test_age(&Vec::from_iter(services), overview.time) {
        screen.offer_text(Part::Hints, "", &format!("Failover last tested {age} ago."));
    }
    if let Some(command) =
        services.iter().find_map(|service| service.evidence.test_command.as_ref())
    {
        let text = format!("To test it, with a short interruption: {}", unbroken(command));
        screen.offer_text(Part::Hints, "", &text);
    }
    if let Some(command) = services.iter().find_map(|service| service.check_command.as_ref()) {
        let text = format!("To detect a hang, add a check: {}", unbroken(command));
        screen.offer_text(Part::Hints, "", &text);
    }
}

fn painted(row: &Row, has_colours: bool) -> String {
    let code = match row.tone {
        Tone::Plain => return row.text.clone(),
        Tone::Heading => "1",
        Tone::Good => "32",
        Tone::Warning => "33",
        Tone::Critical => "31",
    };
    text::paint(&row.text, code, text::Look { fancy: has_colours, width: None })
}
