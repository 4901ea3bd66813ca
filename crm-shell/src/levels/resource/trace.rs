//! Traces that agents write of what they do.

use crm_client::failure::{Failure, Outcome};
use crm_core::cib::Element;
use crm_core::scalar::milliseconds;
use crm_language::configuration::{Configuration, Object};
use crm_language::message::Message;
use crm_language::{Kind, vocabulary::boolean};

use crate::change::{change, not_found};
use crate::command::Call;
use crate::editor::open;
use crate::session::Session;

/// What is traced of a resource: an operation, one interval of it, and where to.
#[derive(Default)]
struct Traced {
    op: Option<String>,
    interval: Option<String>,
    directory: Option<String>,
}

impl Traced {
    /// The interval.
    fn milliseconds(&self) -> Option<u64> {
        self.interval.as_deref().map(|i| milliseconds(i).unwrap_or(0))
    }

    /// The ids of the operations of a primitive that are meant.
    fn chosen(&self, primitive: &Element) -> Vec<String> {
        let wanted = self.milliseconds();
        let mut chosen = operations_of(primitive);
        chosen.retain(|(_, name, interval)| {
            self.op.as_ref().is_none_or(|op| op == name) && wanted.is_none_or(|w| w == *interval)
        });
        chosen.into_iter().map(|(id, ..)| id).collect()
    }
}

/// The words behind the resource, in any order: a path is the directory, a time the interval.
fn traced(call: &Call<'_>) -> Result<Traced, Failure> {
    let mut out = Traced::default();
    for (at, word) in call.texts().into_iter().enumerate().skip(1) {
        let place = match word.chars().next() {
            Some('/') => &mut out.directory,
            Some('0'..='9') => &mut out.interval,
            _ => &mut out.op,
        };
        if place.replace(word).is_some() {
            return Err(Message::error(format!("usage: {}", call.command.usage))
                .at(call.place(at))
                .into());
        }
    }
    if out.op.as_deref() == Some("probe") {
        out.op = Some("monitor".into());
        out.interval.get_or_insert_with(|| "0".into());
    }
    Ok(out)
}

/// The operations of a primitive: id, name, interval in milliseconds.
fn operations_of(element: &Element) -> Vec<(String, String, u64)> {
    let all = element.children().filter(|c| c.name() == "operations").flat_map(Element::children);
    all.filter_map(|o| {
        let interval = milliseconds(o.attr("interval").unwrap_or("0"));
        Some((o.id()?.into(), o.attr("name")?.into(), interval.unwrap_or(0)))
    })
    .collect()
}

/// The primitive that is to be traced.
fn primitive<'a>(now: &'a Configuration, call: &Call<'_>) -> Result<Object<'a>, Failure> {
    let id = &call.arguments[0].text;
    match now.find_resource(id) {
        None => Err(not_found(now, id, call, 0)),
        Some(object) if object.kind == Kind::Primitive => Ok(object),
        Some(_) => {
            let text = format!("{id} is not a primitive resource; only agents write traces");
            Err(Message::error(text).at(call.place(0)).into())
        }
    }
}

/// `resource trace`
pub(crate) fn trace(session: &mut Session, call: &Call<'_>) -> Outcome {
    let id = call.arguments[0].text.clone();
    let what = traced(call)?;
    let mut agent = String::new();
    change(session, |session| {
        let editor = open(session)?;
        let object = primitive(&editor.now, call)?;
        agent = object.element.attr("type").unwrap_or_default().to_string();
        let wanted = what.milliseconds();
        let promotable = object.parent.is_some_and(|p| {
            p.name() == "master"
                || editor
                    .now
                    .value(p.id().unwrap_or_default(), "meta_attributes", "promotable")
                    .and_then(boolean)
                    == Some(true)
        });
        let there = operations_of(object.element);
        let is_there = |op: &str, interval: Option<u64>| {
            there.iter().any(|(_, name, i)| name == op && interval.is_none_or(|w| w == *i))
        };
        // What always takes place has no entry of its own as long as nobody says anything about it.
        let missing: Vec<&str> = match (&what.op, wanted) {
            (None, _) if promotable => vec!["start", "stop", "promote", "demote"],
            (None, _) => vec!["start", "stop"],
            (Some(op), Some(interval)) if interval > 0 && !is_there(op, wanted) => {
                let text = format!(
                    "operation {op} with interval {} not found in {id}",
                    what.interval.as_deref().unwrap_or("0")
                );
                return Err(Message::error(text).at(call.place(2)).into());
            }
            (Some(op), None) if op == "monitor" && !is_there(op, None) => {
                let text = format!("operation monitor not found in {id}");
                return Err(Message::error(text).at(call.place(1)).into());
            }
            (Some(op), _) => vec![op],
        };
        for name in missing {
            if !is_there(name, wanted) {
                let op = Element::new("op").with("name", name).with("interval", "0");
                editor.now.add_operation(&id, op)?;
            }
        }
        let Some(object) = editor.now.find_resource(&id) else { return Ok(()) };
        for op in what.chosen(object.element) {
            editor.now.set_op_parameter(&id, &op, "trace_ra", Some("1"));
            if let Some(directory) = &what.directory {
                editor.now.set_op_parameter(&id, &op, "trace_dir", Some(directory));
            }
        }
        Ok(())
    })?;
    let directory = what.directory.unwrap_or_else(|| "/var/lib/heartbeat/trace_ra".into());
    session
        .note(format!("traces of {id} are written to {directory}/{agent} on the node it runs on"));
    if session.access.is_live() {
        session.warn(format!(
            "traces contain all parameters, including passwords, and other users may be able to read them; \
             run 'install -d -m 700 {directory}/{agent}' on each node to prevent that"
        ));
    }
    if what.op.as_deref() != Some("monitor") {
        session.note(format!("only new operations are traced; 'resource restart {id}' makes some"));
    }
    Ok(())
}

/// `resource untrace`
pub(crate) fn untrace(session: &mut Session, call: &Call<'_>) -> Outcome {
    let id = call.arguments[0].text.clone();
    let what = traced(call)?;
    let mut ended = 0;
    change(session, |session| {
        let editor = open(session)?;
        let object = primitive(&editor.now, call)?;
        let chosen = what.chosen(object.element);
        if let Some(op) = what.op.as_ref().filter(|_| chosen.is_empty()) {
            let text = format!("operation {op} not found in {id}");
            return Err(Message::error(text).at(call.place(1)).into());
        }
        for op in chosen {
            ended += usize::from(editor.now.end_trace(&id, &op));
        }
        Ok(())
    })?;
    match ended {
        0 => session.note(format!("there was no trace of {id}")),
        _ => session.note(format!("tracing of {id} is stopped")),
    }
    Ok(())
}
