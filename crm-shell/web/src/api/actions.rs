//! Actions on resources, nodes, tickets and revisions, and their previews.

use crm_client::access::Note;
use crm_client::resources::names::named;
use crm_client::{Action, Preview, Scope, Terms, TicketChange, revisions};
use crm_core::cib::Element;
use crm_language::configuration::Configuration;
use serde_json::{Value, json};

use super::{Call, Reply, forecast, name, objects, written};
use crate::connection::Connection;
use crate::error::{Error, Result};

/// The fields of a request. Its action must use all that are given.
struct Fields<'a> {
    body: &'a Value,
    unused: Vec<&'static str>,
}

impl Fields<'_> {
    fn text(&self, field: &str) -> &str {
        self.body[field].as_str().unwrap_or_default()
    }

    fn optional(&mut self, field: &str) -> Result<Option<String>> {
        self.unused.retain(|unused| *unused != field);
        let given = Some(self.text(field)).filter(|text| !text.is_empty());
        given.map(|text| name(text).map(str::to_string)).transpose()
    }

    fn required(&mut self, field: &str) -> Result<String> {
        self.optional(field)?.ok_or_else(|| {
            Error::invalid(format!("the action {} needs a {field}", self.text("action")))
        })
    }

    fn target(&mut self) -> Result<String> {
        self.required("target")
    }

    fn revision(&mut self) -> Result<crm_api::proto::Version> {
        let text = self.target()?;
        let invalid = || format!("{}: '{text}' is not a revision", self.text("action"));
        revisions::version(&text).ok_or_else(|| Error::invalid(invalid()))
    }

    /// The target of a cleanup may also be a node.
    fn scope(&mut self, cib: &Element) -> Result<Scope> {
        let (target, node) = (self.target()?, self.optional("node")?);
        let configuration = Configuration::new(cib);
        Ok(match named(&configuration, &target).is_empty() && configuration.has_node(&target) {
            true => Scope { resource: None, node: node.or(Some(target)) },
            false => Scope { resource: Some(target), node },
        })
    }
}

fn parse(body: &Value, cib: &Element) -> Result<Action> {
    let mut f = Fields { body, unused: vec!["target", "node", "lifetime", "server"] };
    let kind = body["action"].as_str().unwrap_or_default();
    let action = match kind {
        "start" => Action::Start(vec![f.target()?]),
        "stop" => Action::Stop(vec![f.target()?]),
        "restart" => Action::Restart(vec![f.target()?]),
        "move" | "ban" => {
            let (resource, node) = (f.target()?, Some(f.required("node")?));
            let lifetime = f.optional("lifetime")?.map(|text| text.parse()).transpose()?;
            match kind {
                "move" => Action::Move { resource, node, lifetime, wait: false },
                _ => Action::Ban { resource, node, lifetime },
            }
        }
        "clear" => Action::Clear { resource: f.target()?, node: f.optional("node")? },
        "promote" => Action::Promote(f.target()?),
        "demote" => Action::Demote(f.target()?),
        "cleanup" => Action::Cleanup(f.scope(cib)?),
        "refresh" => Action::Refresh(f.scope(cib)?),
        "manage" => Action::Manage(f.target()?),
        "unmanage" => Action::Unmanage(f.target()?),
        "maintenance-on" => Action::Maintenance { resource: f.optional("target")?, on: true },
        "maintenance-off" => Action::Maintenance { resource: f.optional("target")?, on: false },
        "drain" | "restore" => Action::Drain {
            director: f.target()?,
            server: f.required("server")?,
            drained: kind == "drain",
        },
        "standby" => Action::Standby { nodes: vec![f.target()?], until_reboot: false },
        "online" => Action::Online(vec![f.target()?]),
        "node-maintenance" => Action::NodeMaintenance { nodes: vec![f.target()?], on: true },
        "node-ready" => Action::NodeMaintenance { nodes: vec![f.target()?], on: false },
        "fence" => Action::Fence(f.target()?),
        "confirm-fencing" => Action::ConfirmFencing(f.target()?),
        "ticket-grant" => Action::Ticket(f.target()?, TicketChange::Grant),
        "ticket-revoke" => Action::Ticket(f.target()?, TicketChange::Revoke),
        "ticket-standby" => Action::Ticket(f.target()?, TicketChange::Standby),
        "ticket-activate" => Action::Ticket(f.target()?, TicketChange::Activate),
        "undo" => Action::Undo(Some(f.revision()?)),
        "rollback" => Action::Rollback(f.revision()?),
        "confirm" => Action::Confirm,
        _ => return Err(Error::invalid("unknown action")),
    };
    match f.unused.iter().find(|field| !f.text(field).is_empty()) {
        Some(field) => Err(Error::invalid(format!("the action {kind} takes no {field}"))),
        None => Ok(action),
    }
}

/// The equivalent command, as a line that can be pasted into a POSIX shell.
fn command_line(action: &Action, cib: &Element) -> Result<String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.:=/@+,".contains(c);
    let quoted = |word: String| match !word.is_empty() && word.chars().all(is_plain) {
        true => word,
        false => format!("'{}'", word.replace('\'', r"'\''")),
    };
    let words: Vec<String> = action.words(cib)?.into_iter().map(quoted).collect();
    Ok(format!("crm {}", words.join(" ")))
}

fn connect(call: &Call) -> Connection {
    let mut connection = call.connect();
    connection.settings.force = call.flag("force");
    connection
}

fn predict(connection: &mut Connection, cib: &Element, action: &Action) -> Result<Preview> {
    if let Action::Fence(node) | Action::ConfirmFencing(node) = action
        && !Configuration::new(cib).has_node(node)
    {
        return Err(Error::not_found(format!("there is no node {node}")));
    }
    connection.with(|client| client.preview(cib, action))
}

pub fn apply(call: &Call) -> Result<Reply> {
    let expected = call.body["revision"].as_str().ok_or_else(|| {
        Error::invalid("an action needs the revision that it is based on; the overview and the preview have it")
    })?;
    let mut connection = connect(call);
    let (cib, current) = connection.cib()?;
    let action = parse(&call.body, &cib)?;
    let command = command_line(&action, &cib)?;
    if expected != current {
        return Err(crm_client::Error::Outdated { expected: expected.into(), current }.into());
    }
    forecast::check(call, || {
        Ok(forecast::of(&cib, &predict(&mut connection, &cib, &action)?.outlook))
    })?;
    connection.messages.clear();
    let note = Note { command, reason: call.text("reason").into(), ..Note::default() };
    connection.with(|client| client.apply(&action, Terms { expected: Some(current), note }))?;
    if matches!(action, Action::ConfirmFencing(_)) {
        connection.with(|client| client.resume_import())?;
    }
    Ok(written(connection))
}

pub fn preview(call: &Call) -> Result<Reply> {
    let mut connection = connect(call);
    let (cib, revision) = connection.cib()?;
    let action = parse(&call.body, &cib)?;
    let command = command_line(&action, &cib)?;
    let Preview { written, changes, outlook } = predict(&mut connection, &cib, &action)?;
    let is_fencing = matches!(action, Action::Fence(_) | Action::ConfirmFencing(_));
    let denied = match objects::policy(&call.identity.user, &cib) {
        Some(policy) if is_fencing && !policy.changes_all(&cib) => {
            Some("fencing requires write access to the whole CIB".into())
        }
        _ => objects::denial(&call.identity.user, &cib, &written),
    };
    Ok(json!({
        "revision": revision, "command": command, "changes": changes, "outlook": outlook, "denied": denied,
        "messages": connection.messages, "forecast": forecast::of(&cib, &outlook),
    })
    .into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_declared_action_has_its_command() {
        let cib = Element::new("cib");
        let command = |name: &Value| {
            let mut body = json!({ "action": name, "target": "7" });
            match name.as_str().unwrap() {
                "move" | "ban" => (body["node"], body["lifetime"]) = ("n1".into(), "10m".into()),
                "drain" | "restore" => body["server"] = "192.0.2.1:80".into(),
                "confirm" => body["target"] = "".into(),
                _ => {}
            }
            command_line(&parse(&body, &cib).unwrap(), &cib).unwrap().replacen("crm ", "", 1)
        };
        let names = crate::schema::SCHEMAS["ActionName"]["enum"].as_array().unwrap();
        assert_eq!(
            names.iter().map(command).collect::<Vec<_>>().join("; "),
            "resource start 7; resource stop 7; resource restart 7; resource move 7 n1 10m; resource ban 7 n1 10m; \
             resource clear 7; resource promote 7; resource demote 7; resource cleanup 7; resource refresh 7; \
             resource manage 7; resource unmanage 7; maintenance on 7; maintenance off 7; \
             resource param 7 set out 192.0.2.1:80; resource param 7 delete out; node standby 7; node online 7; \
             node maintenance 7; node ready 7; node fence 7; node clearstate 7; site ticket grant 7; \
             site ticket revoke 7; site ticket standby 7; site ticket activate 7; configure undo 7; \
             configure rollback 7; configure confirm"
        );
    }
}
