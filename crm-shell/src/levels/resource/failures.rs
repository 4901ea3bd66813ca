//! `resource cleanup`, `refresh` and `failcount`

use crm_api::proto::{AttributeUpdate, CleanupRequest};
use crm_client::failure::{Failure, Outcome};
use crm_client::resources::names::{named, primitives};
use crm_client::{Action, Scope, resources};
use crm_core::cib::Element;
use crm_core::model::status::history::base;
use crm_core::model::status::{self, NodeState, failures};
use crm_language::message::Message;
use serde_json::json;

use super::targets;
use crate::change::not_found;
use crate::command::Call;
use crate::editor::{self, open};
use crate::request;
use crate::session::Session;

fn forget(session: &mut Session, call: &Call<'_>, action: fn(Scope) -> Action) -> Outcome {
    editor::settle(session)?;
    let editor = open(session)?;
    let configuration = &editor.now;
    let mut scope = Scope::default();
    for (at, word) in call.texts().into_iter().filter(|w| w != "force").enumerate() {
        if at == 0 && !named(configuration, &word).is_empty() {
            scope.resource = Some(word);
        } else if configuration.has_node(&word) {
            scope.node = Some(word);
        } else if at == 0 && resources::is_orphan(&editor.base, &word) {
            scope.resource = Some(word);
        } else if at == 0 {
            return Err(not_found(configuration, &word, call, at));
        } else {
            return Err(Message::error(format!("node {word} not found")).at(call.place(at)).into());
        }
    }
    let cleaned = request::apply(session, call, &action(scope))?.cleaned;
    let lines: String = cleaned.iter().map(|what| format!("Cleaned up {what}\n")).collect();
    session.printer.print(&lines);
    Ok(())
}

pub(super) fn cleanup(session: &mut Session, call: &Call<'_>) -> Outcome {
    forget(session, call, Action::Cleanup)
}

pub(super) fn refresh(session: &mut Session, call: &Call<'_>) -> Outcome {
    forget(session, call, Action::Refresh)
}

pub(super) fn failcount(session: &mut Session, call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    let words = call.texts();
    let (id, action, node) = (&words[0], words[1].as_str(), &words[2]);
    let editor = open(session)?;
    let ids = targets(&editor.now, id, call, 0)?;
    let inside = primitives(&editor.base, &editor.now, id);
    if !editor.now.has_node(node) {
        return Err(Message::error(format!("node {node} not found")).at(call.place(2)).into());
    }
    match action {
        "show" => {
            let value = fail_count(&editor.base, node, &inside);
            if session.printer.json {
                let value = json!({ "resource": id, "node": node, "value": value });
                return session.printer.print_json(&value);
            }
            let name = failures::Kind::Count.name(id, None);
            session.printer.print(&format!("scope=status name={name} value={value}"));
            Ok(())
        }
        "delete" => {
            let cib = Element::clone(&editor.base);
            session.editor = None;
            for resource in ids {
                let (node, failed_only) = (node.clone(), true);
                let request = CleanupRequest { resource, node, failed_only, ..Default::default() };
                resources::cleanup(session.access.as_mut(), &cib, &request)?;
            }
            Ok(())
        }
        "set" => {
            let Some(value) = words.get(3) else { return Err(call.usage()) };
            if inside != [id.as_str()] {
                return Err(Message::error(format!("{id} has no fail count of its own"))
                    .at(call.place(0))
                    .help(format!("name a primitive: {}", inside.join(", ")))
                    .into());
            }
            if crm_language::numeric_score(value).is_none() {
                return Err(Message::error(format!(
                    "failcount: expected a number, found '{value}'"
                ))
                .at(call.place(3))
                .into());
            }
            let interval = words.get(5).map(|text| {
                interval_ms(text).ok_or_else(|| {
                    let text =
                        format!("failcount: expected an interval such as 10s, found '{text}'");
                    Failure::from(Message::error(text).at(call.place(5)))
                })
            });
            let operation = words.get(4).map(String::as_str);
            let value = value.replace("inf", "INFINITY");
            let counts =
                new_counts(&editor.base, node, id, operation, interval.transpose()?, &value);
            for (name, value) in counts {
                session.access.update_attribute(&AttributeUpdate {
                    node: node.clone(),
                    name,
                    value: Some(value.into()),
                    transient: true,
                    ..AttributeUpdate::default()
                })?;
            }
            session.editor = None;
            Ok(())
        }
        other => {
            let text =
                format!("failcount: Unknown command '{other}'; expected set, delete or show");
            Err(Message::error(text).at(call.place(1)).into())
        }
    }
}

/// The attributes and values by which the selected fail counts of a resource add up to `value`. The first existing count
/// gets it, and the others 0. If there is none, the operation defaults to a monitor of 10 s.
fn new_counts<'a>(
    cib: &Element,
    node: &str,
    id: &str,
    operation: Option<&str>,
    interval_ms: Option<u64>,
    value: &'a str,
) -> Vec<(String, &'a str)> {
    let counts = status::node_named(cib, node).into_iter().flat_map(NodeState::fail_counts);
    let mut names: Vec<String> = counts
        .filter(|(name, _)| name.concerns(id))
        .filter_map(|(name, _)| Some((name.resource, name.operation_parts()?)))
        .filter(|(_, (name, ms))| {
            operation.is_none_or(|it| it == *name) && interval_ms.is_none_or(|it| it == *ms)
        })
        .map(|(resource, operation)| failures::Kind::Count.name(resource, Some(operation)))
        .collect();
    if names.is_empty() {
        let operation = operation.unwrap_or("monitor");
        let interval_ms = interval_ms.unwrap_or(if operation == "monitor" { 10_000 } else { 0 });
        names.push(failures::Kind::Count.name(id, Some((operation, interval_ms))));
    }
    names.into_iter().zip(std::iter::once(value).chain(std::iter::repeat("0"))).collect()
}

/// An interval as in an operation. Numbers from 1000 on without a unit are milliseconds, as the name of the fail
/// count has them.
fn interval_ms(text: &str) -> Option<u64> {
    let milliseconds = text.parse().ok().filter(|number| *number >= 1000);
    milliseconds.or_else(|| crm_core::scalar::milliseconds(text))
}

/// The sum of the fail counts of some primitives on a node, INFINITY included.
fn fail_count(cib: &Element, node: &str, ids: &[String]) -> String {
    let counts = status::node_named(cib, node).into_iter().flat_map(NodeState::fail_counts);
    let mut sum = 0i64;
    for (_, value) in counts.filter(|(name, _)| ids.iter().any(|id| id == base(name.resource))) {
        match value {
            "INFINITY" => return "INFINITY".into(),
            value => sum = sum.saturating_add(value.parse().unwrap_or(0)),
        }
    }
    sum.to_string()
}
