//! The constraints and rules of a heartbeat 2 CIB.

use roxmltree::Node;

use super::cib::{Translator, attribute, role, score};
use super::ha_cf::truth;
use crate::account::Fate;
use crate::config::{Statement, identifier, quote};
use crate::xml::{elements, path, tag};

pub fn translate(it: &mut Translator<'_>, node: Node<'_, '_>) {
    let names: &[&str] = match tag(node) {
        "rsc_location" => &["rsc"],
        "rsc_order" | "rsc_colocation" => &["from", "to"],
        _ => return,
    };
    let ids = names.iter().map(|name| it.ids.get(node.attribute(*name)?).cloned());
    let Some(ids) = ids.collect::<Option<Vec<String>>>() else {
        return it.ledger.ignored(node, "the constraint names a resource that does not exist");
    };
    if let Some(lifetime) = path(node, &["lifetime"]).first() {
        it.ledger.rest(*lifetime, Fate::Changed, "the constraint now holds at all times");
    }
    let name = node.attribute("id").unwrap_or(tag(node));
    if name.starts_with("cli-") {
        it.ledger.mistake(node, "a manual migration has left this constraint; if it is stale, 'crm resource clear' removes it");
    }
    let members = |id: &String| it.dissolved.get(id).cloned().unwrap_or_else(|| vec![id.clone()]);
    let (from, to) = (members(&ids[0]), ids.get(1).map_or(vec![String::new()], members));
    for (from, to) in from.iter().flat_map(|from| to.iter().map(move |to| (from, to))) {
        let id = match tag(node) {
            "rsc_order" => Some(it.config.constrain("order", name, order(node, from, to))),
            "rsc_colocation" => {
                Some(it.config.constrain("colocation", name, colocation(node, from, to)))
            }
            _ => location(it, node, name, from),
        };
        match id {
            Some(id) => it.ledger.rest(node, Fate::Translated, &id),
            None => it
                .ledger
                .ignored(node, "the constraint has neither a node with a score nor a valid rule"),
        }
    }
}

fn score_text(score: i64) -> String {
    match score {
        1_000_000 => "inf".into(),
        -1_000_000 => "-inf".into(),
        _ => score.to_string(),
    }
}

fn order(node: Node<'_, '_>, from: &str, to: &str) -> String {
    let action = attribute(node, "action").unwrap_or("start");
    let to_action = attribute(node, "to-action").unwrap_or(action);
    let (from, to) =
        (format!("{from}:{}", identifier(action)), format!("{to}:{}", identifier(to_action)));
    let (first, then) =
        if attribute(node, "type") == Some("before") { (from, to) } else { (to, from) };
    let kind =
        if attribute(node, "score").and_then(score) == Some(0) { "Optional" } else { "Mandatory" };
    let one_way = attribute(node, "symmetrical").and_then(truth) == Some(false);
    format!("{kind}: {first} {then}{}", if one_way { " symmetrical=false" } else { "" })
}

fn colocation(node: Node<'_, '_>, from: &str, to: &str) -> String {
    let role = |name| {
        attribute(node, name).and_then(role).map_or(String::new(), |role| format!(":{role}"))
    };
    let score = score_text(attribute(node, "score").and_then(score).unwrap_or(0));
    let by = attribute(node, "node-attribute")
        .map_or(String::new(), |name| format!(" node-attribute={}", quote(name)));
    format!("{score}: {from}{} {to}{}{by}", role("from-role"), role("to-role"))
}

fn location(
    it: &mut Translator<'_>,
    node: Node<'_, '_>,
    name: &str,
    resource: &str,
) -> Option<String> {
    let rules = path(node, &["rule"]);
    let scores =
        rules.iter().chain([&node]).filter_map(|node| attribute(*node, "score").and_then(score));
    let lead = it.leads.entry(resource.to_owned()).or_default();
    *lead = scores.fold(*lead, i64::max);
    if let (Some(host), Some(score)) =
        (attribute(node, "node"), attribute(node, "score").and_then(score))
    {
        return Some(it.config.constrain(
            "location",
            name,
            format!("{resource} {}: {}", score_text(score), quote(host)),
        ));
    }
    if rules.iter().any(|rule| !path(*rule, &["rule"]).is_empty()) {
        // The language cannot nest rules.
        let id = it.config.claim(name);
        let rules: String = rules.iter().map(|rule| as_xml(it, *rule, &id)).collect();
        let text =
            format!("xml <rsc_location id=\"{id}\" rsc=\"{resource}\">{rules}</rsc_location>");
        it.config.statements.push(Statement::Other { id: id.clone(), text });
        return Some(id);
    }
    let rule = |rule: &Node<'_, '_>| {
        let role = attribute(*rule, "role")
            .and_then(role)
            .map_or(String::new(), |role| format!("$role={role} "));
        let score = attribute(*rule, "score").and_then(score).map(score_text);
        let score = score.or_else(|| attribute(*rule, "score-attribute").map(identifier))?;
        Some(format!(" \\\n\trule {role}{score}: {}", expression(*rule)?))
    };
    let text: String = rules.iter().map(rule).collect::<Option<_>>()?;
    (!text.is_empty()).then(|| it.config.constrain("location", name, format!("{resource}{text}")))
}

fn as_xml(it: &mut Translator<'_>, node: Node<'_, '_>, owner: &str) -> String {
    let name = tag(node);
    let mut text = format!("<{name} id=\"{}\"", it.config.claim(&format!("{owner}-{name}")));
    for attribute in node.attributes().filter(|attribute| attribute.name() != "id") {
        let value = if attribute.name() == "role" {
            role(attribute.value()).unwrap_or("Started")
        } else {
            attribute.value()
        };
        let value = value
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('"', "&quot;")
            .replace(char::is_control, " ");
        text += &format!(" {}=\"{value}\"", attribute.name().replace('_', "-"));
    }
    if name == "rule" && attribute(node, "score").or(attribute(node, "score-attribute")).is_none() {
        text += " score=\"0\"";
    }
    let children: String = elements(node).map(|child| as_xml(it, child, owner)).collect();
    format!("{text}>{children}</{name}>")
}

/// The condition of a rule that has no rules in it.
pub fn expression(rule: Node<'_, '_>) -> Option<String> {
    let terms: Vec<String> = elements(rule).map(term).collect::<Option<_>>()?;
    let operator = if attribute(rule, "boolean-op") == Some("or") { " or " } else { " and " };
    Some(if terms.is_empty() { "defined #uname".into() } else { terms.join(operator) })
}

fn term(node: Node<'_, '_>) -> Option<String> {
    let fields = |owner: Node<'_, '_>| -> String {
        let fields = owner.attributes().filter(|it| !matches!(it.name(), "id" | "operation"));
        fields.map(|it| format!(" {}={}", it.name(), quote(it.value()))).collect()
    };
    match (tag(node), attribute(node, "operation").unwrap_or("in_range")) {
        ("expression", operation) => {
            let name = attribute(node, "attribute")?;
            let name = name
                .strip_prefix('#')
                .map_or_else(|| identifier(name), |rest| format!("#{}", identifier(rest)));
            let kind = match attribute(node, "type") {
                Some("number" | "integer") => "number:",
                Some("version") => "version:",
                _ => "",
            };
            match operation {
                "defined" | "not_defined" => Some(format!("{operation} {name}")),
                "eq" | "ne" | "lt" | "gt" | "lte" | "gte" => {
                    Some(format!("{name} {kind}{operation} {}", quote(node.attribute("value")?)))
                }
                _ => None,
            }
        }
        ("date_expression", "gt") => Some(format!("date gt {}", quote(attribute(node, "start")?))),
        ("date_expression", "lt") => Some(format!("date lt {}", quote(attribute(node, "end")?))),
        ("date_expression", "in_range") => Some(format!(
            "date in{}{}",
            fields(node),
            elements(node).map(fields).collect::<String>()
        )),
        ("date_expression", "date_spec") => {
            Some(format!("date spec{}", fields(elements(node).next()?)))
        }
        _ => None,
    }
}
