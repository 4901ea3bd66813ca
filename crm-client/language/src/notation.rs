//! Older notation, converted to what schema 4.0 accepts.
//!
//! Scripts and saved configurations written for schema 3 keep working on a newer cluster: each statement gets the
//! conversions that `configure upgrade` applies to a whole document.

use crm_core::cib::{Child, Element, PairFate, pair_fate};
use crm_core::model::properties::name::FENCING_ACTION;

use crate::message::Message;
use crate::{Kind, Reference, SchemaVersion, Statement, legacy};

/// The statements that say the same in the target schema, and a message for each conversion.
#[derive(Debug)]
pub struct Converted {
    /// The statement itself, followed by the locations that were split off.
    pub statements: Vec<Statement>,
    /// Notes, and a warning wherever a setting is dropped.
    pub messages: Vec<Message>,
}

/// Converts a statement for `schema`. Older schemas take it unchanged.
pub fn convert(mut statement: Statement, schema: SchemaVersion) -> Converted {
    let mut messages = Vec::new();
    if schema < SchemaVersion(4, 0) {
        return Converted { statements: vec![statement], messages };
    }
    let id = statement.id.as_ref().map(|i| i.id.clone());
    let id = id.or(statement.kind.default_id().map(str::to_string)).unwrap_or_default();
    if statement.kind == Kind::Master {
        statement.kind = Kind::Clone;
        statement.deprecated = None;
        legacy::make_promotable(&mut statement.element);
        messages
            .push(Message::info(format!("{id}: 'ms' is stored as a clone with promotable=true")));
    }
    let section = statement.kind.section();
    pairs(&mut statement.element, section, &id, &mut messages);
    for member in &mut statement.embedded {
        pairs(member, section, &id, &mut messages);
    }
    if statement.kind == Kind::Bundle {
        for runtime in statement.element.children_mut() {
            if let Some(number) = runtime.remove_attr("masters") {
                runtime.set_attr("promoted-max", number);
                messages.push(Message::info(format!("{id}: masters is stored as promoted-max")));
            }
        }
    }
    let statements = match statement.kind {
        Kind::Location => split(statement, &id, &mut messages),
        _ => vec![statement],
    };
    Converted { statements, messages }
}

/// Renames or drops the name/value pairs in and below an element.
fn pairs(element: &mut Element, parent: &str, id: &str, messages: &mut Vec<Message>) {
    let tag = element.name().to_string();
    for pair in element.children_mut().filter(|child| child.name() == "nvpair") {
        let name = pair.attr("name").unwrap_or_default().to_string();
        if let PairFate::Rename(new) = pair_fate(&tag, parent, &name) {
            pair.set_attr("name", new);
            messages.push(Message::info(format!("{id}: {name} is stored as {new}")));
        }
        let is_action = tag == Kind::Property.tag() && name == FENCING_ACTION;
        if is_action && pair.attr("value") == Some("poweroff") {
            pair.set_attr("value", "off");
            messages.push(Message::info(format!("{id}: {name}=poweroff is stored as off")));
        }
    }
    element.retain(|pair| {
        let (Some(name), "nvpair") = (pair.attr("name"), pair.name()) else { return true };
        let why = match pair_fate(&tag, parent, name) {
            PairFate::Drop(why) => why,
            _ if pair.attr("value").is_none() && pair.attr("id-ref").is_none() => {
                "a name without a value has no effect"
            }
            PairFate::Keep | PairFate::Rename(_) => return true,
        };
        messages.push(Message::warning(format!("{id}: {name} is left out: {why}")));
        false
    });
    element.children_mut().for_each(|child| pairs(child, &tag, id, messages));
}

/// The id of the location that holds the `number`-th rule, from 2, of the location `id`.
fn part_id(id: &str, number: usize) -> String {
    format!("{id}.rule-{number}")
}

/// The location that the location `id` was split off, if its id has that form.
pub fn whole_of(id: &str) -> Option<&str> {
    let (whole, number) = id.rsplit_once(".rule-")?;
    number.parse::<usize>().is_ok().then_some(whole)
}

/// A location has one rule. The first rule keeps the id, so that scripts still find the constraint.
fn split(statement: Statement, id: &str, messages: &mut Vec<Message>) -> Vec<Statement> {
    let rules: Vec<Element> = statement.element.children_named("rule").cloned().collect();
    if rules.len() < 2 {
        return vec![statement];
    }
    let mut parts = Vec::new();
    for (at, rule) in rules.into_iter().enumerate() {
        let mut part = statement.clone();
        part.element.retain(|child| child.name() != "rule");
        if at > 0 {
            let id = part_id(id, at + 1);
            part.element.set_attr("id", &id);
            part.element.nodes_mut().retain(|node| !matches!(node, Child::Comment(_)));
            // Resource sets are repeated, and get ids of their own.
            part.element.children_mut().for_each(|set| _ = set.remove_attr("id"));
            part.id = Some(Reference { id, span: statement.span.clone() });
            part.comments.clear();
        }
        part.element.push(rule);
        parts.push(part);
    }
    let ids: Vec<&str> = parts.iter().filter_map(|part| part.element.id()).collect();
    let text = format!("{id}: each rule is stored as a location of its own: {}", ids.join(", "));
    messages.push(Message::info(text));
    parts
}
