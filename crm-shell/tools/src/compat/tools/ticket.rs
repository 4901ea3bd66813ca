//! `crm_ticket`: what this site knows of the tickets that sites pass around.

use std::collections::BTreeMap;
use std::process::ExitCode;

use crm_api::proto::TicketUpdate;
use crm_client::describe::ctime;
use crm_core::cib::Element;
use crm_core::model::status::tickets::{self, Switch, Ticket};
use crm_lrm::BuiltIn;

use super::super::options::commands::{Commands, command};
use super::super::options::{Group, NEWER_FORMS, PLAIN, Value, opt};
use super::{Done, Failure, Run, Tool, usage};
use crate::exit::Exit;
use crate::render::report::Style;

const NAME: &str = "crm_ticket";
/// These can be combined with each other, and any other command overrides them.
const CHANGES: &str = "grant revoke standby activate set-attr attr-value delete-attr";

pub(super) const CRM_TICKET: Tool = Tool {
    name: NAME,
    purpose: "Query and change the tickets of this site",
    groups: &[
        Group {
            title: "Queries",
            options: &[
                opt('l', "info", Value::None, "List tickets"),
                opt('L', "details", Value::None, "List tickets with their attributes"),
                opt('w', "raw", Value::None, "List the ids of tickets"),
                opt('q', "query-xml", Value::None, "Show the state of tickets as XML"),
                opt('c', "constraints", Value::None, "Show the constraints on tickets as XML"),
            ],
        },
        Group {
            title: "Commands",
            options: &[
                opt('g', "grant", Value::None, "Grant a ticket to this site"),
                opt('r', "revoke", Value::None, "Revoke a ticket from this site"),
                opt('s', "standby", Value::None, "Put a ticket in standby"),
                opt('a', "activate", Value::None, "Activate a ticket in standby"),
                opt('G', "get-attr", Value::Required("NAME"), "Show an attribute of a ticket"),
                opt('S', "set-attr", Value::Required("NAME"), "Set an attribute (with -v)"),
                opt('D', "delete-attr", Value::Required("NAME"), "Delete an attribute"),
                opt('C', "cleanup", Value::None, "Delete all state of a ticket"),
            ],
        },
        Group {
            title: "Options",
            options: &[
                opt('t', "ticket", Value::Required("ID"), "The ticket"),
                opt('v', "attr-value", Value::Required("VALUE"), "The value for -S"),
                opt(
                    'd',
                    "default",
                    Value::Required("VALUE"),
                    "Value that -G shows if the attribute is not set",
                ),
                opt('f', "force", Value::None, "Force a dangerous operation"),
                opt('n', "set-name", Value::Required("ID"), ""),
                opt('i', "nvpair", Value::Required("ID"), ""),
                opt('Q', "quiet", Value::None, ""),
            ],
        },
        NEWER_FORMS,
        PLAIN,
    ],
    commands: Commands::last_given(&[
        command("")
            .uses("ticket force grant revoke standby activate set-attr attr-value delete-attr")
            .ignores(&["default set-name nvpair"]),
        command("info details raw query-xml constraints")
            .uses("ticket")
            .ignores(&[CHANGES, "default force set-name nvpair"]),
        command("get-attr").uses("ticket default").ignores(&[CHANGES, "force set-name nvpair"]),
        command("cleanup").uses("ticket force").ignores(&[CHANGES, "default set-name nvpair"]),
    ]),
    style: Style::Plain,
    body: work,
};

/// Runs `crm_ticket`.
pub(super) fn crm_ticket(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    CRM_TICKET.main(arguments, carried)
}

fn work(run: &mut Run<'_>) -> Done {
    run.follow_newer_in_xml();
    match run.options.command() {
        "info" | "details" | "raw" => list(run),
        "query-xml" => state_xml(run),
        "constraints" => constraints(run),
        "get-attr" => get(run),
        "cleanup" => forget(run),
        _ => change(run),
    }
}

/// The ids of all tickets: those with a state, then those that only constraints name.
fn ids(cib: &Element) -> Vec<String> {
    let mut ids: Vec<String> = tickets::all(cib).map(|ticket| ticket.id().to_string()).collect();
    for constraint in ticket_constraints(cib, None) {
        let id = constraint.attr("ticket").unwrap_or_default();
        if !ids.iter().any(|known| known == id) {
            ids.push(id.to_string());
        }
    }
    ids
}

fn ticket_constraints<'a>(
    cib: &'a Element,
    ticket: Option<&'a str>,
) -> impl Iterator<Item = &'a Element> {
    let all = cib.at(&["configuration", "constraints"]);
    all.into_iter()
        .flat_map(|c| c.children_named("rsc_ticket"))
        .filter(move |c| ticket.is_none_or(|t| c.attr("ticket") == Some(t)))
}

fn list(run: &mut Run<'_>) -> Done {
    let cib = run.cib()?;
    let wanted = run.options.last("ticket").map(str::to_string);
    let ids: Vec<String> =
        ids(&cib).into_iter().filter(|id| wanted.as_ref().is_none_or(|w| w == id)).collect();
    if let (true, Some(wanted)) = (ids.is_empty(), &wanted) {
        return Err(Failure::new(Exit::NO_SUCH, format!("{NAME}: No such ticket '{wanted}'")));
    }
    let mut all = Element::new("tickets");
    for id in ids {
        let (state, details) = (tickets::find(&cib, &id), run.options.has("details"));
        all.push(summary(&id, state));
        let line = match (run.options.has("raw"), run.is_newer()) {
            (true, _) => id,
            (false, true) => described_newer(&id, state, details),
            (false, false) => described(&id, state, details),
        };
        run.say(&line);
    }
    run.out.element(all);
    Ok(Exit::OK)
}

fn is_standby(state: Option<Ticket<'_>>) -> bool {
    state.is_some_and(Ticket::is_standby)
}

fn status(state: Option<Ticket<'_>>) -> &'static str {
    if state.is_some_and(Ticket::is_granted) { "granted" } else { "revoked" }
}

/// The attributes of a ticket's state, with times as people read them.
fn attributes(state: Option<Ticket<'_>>) -> impl Iterator<Item = (&str, String)> {
    let all = state.into_iter().flat_map(Ticket::attributes);
    all.map(|(name, value)| match value.parse() {
        Ok(epoch) if ["last-granted", "expires"].contains(&name) => (name, ctime(epoch)),
        Ok(_) | Err(_) => (name, value.to_string()),
    })
}

fn summary(id: &str, state: Option<Ticket<'_>>) -> Element {
    let head = Element::new("ticket").with("id", id).with("status", status(state));
    let head = head.with("standby", is_standby(state).to_string());
    let (granted, others): (Vec<_>, Vec<_>) = attributes(state)
        .filter(|(name, _)| *name != "expires")
        .partition(|(name, _)| *name == "last-granted");
    granted.into_iter().chain(others).fold(head, |ticket, (name, value)| ticket.with(name, value))
}

fn described_newer(id: &str, state: Option<Ticket<'_>>, details: bool) -> String {
    let standby = if is_standby(state) { " [standby]" } else { "" };
    let all: Vec<String> =
        attributes(state).map(|(name, value)| format!("{name}={value}")).collect();
    let rest = match attributes(state).find(|(name, _)| *name == "last-granted") {
        Some(_) if details => format!(" \t({})", all.join(", ")),
        Some((name, time)) => format!(" {name}=\"{time}\""),
        None if details && !all.is_empty() => format!("\t({})", all.join(", ")),
        None => String::new(),
    };
    format!("{id}\t{}{standby}{rest}", status(state))
}

fn described(id: &str, state: Option<Ticket<'_>>, details: bool) -> String {
    let value = |name: &str| state.and_then(|s| s.attribute(name));
    let granted = status(state);
    let standby = if is_standby(state) { " [standby]" } else { "          " };
    let shown = |name: &str, value: &str| match value.parse() {
        Ok(epoch) if name == "last-granted" => format!("{name}='{}'", ctime(epoch)),
        Ok(_) | Err(_) => format!("{name}={value}"),
    };
    let mut line = format!("{id}\t{granted}{standby}");
    if details {
        let attributes = state.into_iter().flat_map(Ticket::attributes);
        let attributes: Vec<String> = attributes.map(|(n, v)| shown(n, v)).collect();
        if !attributes.is_empty() {
            line.push_str(&format!(" ({})", attributes.join(", ")));
        }
    } else if let Some(time) = value("last-granted") {
        line.push_str(&format!(" {}", shown("last-granted", time)));
    }
    line
}

fn state_xml(run: &mut Run<'_>) -> Done {
    let cib = run.cib()?;
    let found = match run.options.last("ticket") {
        Some(id) => tickets::find(&cib, id).map(Ticket::xml),
        None => tickets::section(&cib),
    };
    let found = found.ok_or_else(|| {
        let text = format!("{NAME}: Could not query ticket XML: No such device or address");
        Failure::new(Exit::NO_SUCH, text)
    })?;
    run.say(&format!("State XML:\n\n{}", found.to_pretty().trim_end()));
    let wanted = run.options.last("ticket").map(str::to_string);
    let states = tickets::all(&cib).filter(|it| wanted.as_ref().is_none_or(|id| id == it.id()));
    let ticket = |state: Ticket<'_>| {
        state.xml().attrs().fold(Element::new("ticket"), |t, (name, value)| t.with(name, value))
    };
    run.out.element(states.map(ticket).fold(Element::new("tickets"), Element::with_child));
    Ok(Exit::OK)
}

fn constraints(run: &mut Run<'_>) -> Done {
    let cib = run.cib()?;
    let wanted = run.options.last("ticket").map(str::to_string);
    let found: Vec<&Element> = ticket_constraints(&cib, wanted.as_deref()).collect();
    let shown: String = match found.as_slice() {
        [] => {
            let text =
                format!("{NAME}: Could not show ticket constraints: No such device or address");
            return Err(Failure::new(Exit::NO_SUCH, text));
        }
        many if many.len() == 1 || run.is_newer() => many.iter().map(|c| c.to_pretty()).collect(),
        many => many
            .iter()
            .fold(Element::new("xpath-query"), |q, c| q.with_child((*c).clone()))
            .to_pretty(),
    };
    run.say(&format!("Constraints XML:\n\n{}", shown.trim_end()));
    let (mut tickets, mut resources) = (Element::new("tickets"), Element::new("resources"));
    for constraint in found {
        let ticket =
            Element::new("ticket").with("id", constraint.attr("ticket").unwrap_or_default());
        tickets.push(ticket.with_child(Element::new("constraints").with_child(constraint.clone())));
        constraint
            .attr("rsc")
            .into_iter()
            .for_each(|id| resources.push(Element::new("resource").with("id", id)));
    }
    run.out.element(tickets);
    run.out.element(resources);
    Ok(Exit::OK)
}

fn ticket(run: &Run<'_>) -> Result<String, Failure> {
    let given = run.options.last("ticket").map(str::to_string);
    given.ok_or_else(|| usage(NAME, "Must supply ticket ID with -t"))
}

fn get(run: &mut Run<'_>) -> Done {
    let id = ticket(run)?;
    let cib = run.cib()?;
    let name = run.options.last("get-attr").unwrap_or_default();
    let value = tickets::find(&cib, &id).and_then(|t| t.attribute(name));
    let value = value.or(run.options.last("default")).map(str::to_string);
    let value = value.ok_or_else(|| Failure::new(Exit::NO_SUCH, ""))?;
    let attribute = Element::new("attribute").with("name", name).with("value", &value);
    run.say(&value);
    run.out.element(
        Element::new("tickets")
            .with_child(Element::new("ticket").with("id", id).with_child(attribute)),
    );
    Ok(Exit::OK)
}

/// Older releases print their warnings as results.
fn warn(run: &mut Run<'_>, text: &str) {
    if run.is_newer() { run.out.error(text) } else { run.say(text) }
}

/// What a revocation can do; said instead of doing it.
fn warn_of_revocation(run: &mut Run<'_>, id: &str) {
    warn(
        run,
        &format!(
            "Revoking '{id}' can trigger the specified 'loss-policy'(s) relating to '{id}'.\n\n\
         You can check that with:\n{NAME} --ticket {id} --constraints\n\n\
         Otherwise before revoking '{id}', you may want to make '{id}' standby with:\n\
         {NAME} --ticket {id} --standby\n\n\
         If you really want to revoke '{id}' from this site now, and you know what you are doing,\n\
         please specify --force."
        ),
    );
}

fn warn_of_grant(run: &mut Run<'_>, id: &str) {
    warn(
        run,
        &format!(
            "This command cannot help you verify whether '{id}' has been already granted elsewhere.\n\
         If you really want to grant '{id}' to this site now, and you know what you are doing,\n\
         please specify --force."
        ),
    );
}

fn forget(run: &mut Run<'_>) -> Done {
    let id = ticket(run)?;
    let cib = run.cib()?;
    match (tickets::find(&cib, &id), run.options.has("force")) {
        (None, true) => return Ok(Exit::OK),
        (None, false) => {
            return Err(Failure::new(Exit::NO_SUCH, format!("{NAME}: No such ticket '{id}'")));
        }
        (Some(state), false) if state.is_granted() => {
            warn_of_revocation(run, &id);
            return Ok(Exit(4));
        }
        (Some(_), _) => {}
    }
    let update = TicketUpdate { ticket: id.clone(), forget: true, ..TicketUpdate::default() };
    run.access.update_ticket(&update)?;
    run.say(&format!("Cleaned up {id}"));
    Ok(Exit::OK)
}

/// Attributes to set, in the order of the command line.
fn wanted(run: &Run<'_>) -> Result<BTreeMap<String, String>, Failure> {
    let mut set = BTreeMap::new();
    let (mut name, mut value) = (None, None);
    let changes = ["grant", "revoke", "standby", "activate", "set-attr", "attr-value"];
    for (option, given) in run.options.among(&changes) {
        let pair = match option {
            "grant" => Switch::Grant.pair(),
            "revoke" => Switch::Revoke.pair(),
            "standby" => Switch::Standby.pair(),
            "activate" => Switch::Activate.pair(),
            // A name and a value make a pair, in either order.
            _ => {
                *(if option == "set-attr" { &mut name } else { &mut value }) = given;
                let Some(pair) = name.zip(value) else { continue };
                (name, value) = (None, None);
                pair
            }
        };
        set.insert(pair.0.to_string(), pair.1.to_string());
    }
    match (name, value) {
        (Some(name), _) => Err(usage(NAME, &format!("Must supply value with -v for -S {name}"))),
        (_, Some(value)) if !set.is_empty() || run.options.has("delete-attr") => {
            Err(usage(NAME, &format!("Must supply attribute name with -S for -v {value}")))
        }
        (None, _) => Ok(set),
    }
}

fn change(run: &mut Run<'_>) -> Done {
    let set = wanted(run)?;
    let unset: Vec<String> = run.options.values("delete-attr").map(str::to_string).collect();
    if set.is_empty() && unset.is_empty() {
        return Err(usage(NAME, "Must supply a command"));
    }
    let id = ticket(run)?;
    let cib = run.cib()?;
    let granted = tickets::find(&cib, &id).is_some_and(Ticket::is_granted);
    let changes = set.iter().map(|(name, value)| Switch::of(name, Some(value)));
    let switches: Vec<Switch> =
        changes.chain(unset.iter().map(|name| Switch::of(name, None))).flatten().collect();
    let revokes = granted && switches.contains(&Switch::Revoke);
    if !run.options.has("force") && (revokes || (switches.contains(&Switch::Grant) && !granted)) {
        if revokes {
            warn_of_revocation(run, &id);
        } else {
            warn_of_grant(run, &id);
        }
        let exit = if run.is_newer() { Exit(107) } else { Exit(4) };
        return Err(Failure::new(exit, format!("{NAME}: Ticket modification not allowed")));
    }
    run.access.update_ticket(&TicketUpdate { ticket: id, set, unset, forget: false })?;
    Ok(Exit::OK)
}
