//! Actions on resources, nodes, tickets and revisions, and their previews.

use crm_client::access::Note;
use crm_client::predict::Outlook;
use crm_client::resources::names::named;
use crm_client::{Action, Preview, Scope, Terms, TicketChange, revisions};
use crm_core::cib::Element;
use crm_language::configuration::Configuration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::objects::{self, Change};
use super::{Call, Written, forecast, name, written};
use crate::connection::Connection;
use crate::error::{Error, Message, Result};

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum ActionName {
    Start,
    Stop,
    Restart,
    Move,
    Ban,
    Clear,
    Promote,
    Demote,
    Cleanup,
    Refresh,
    Manage,
    Unmanage,
    MaintenanceOn,
    MaintenanceOff,
    Drain,
    Restore,
    Standby,
    Online,
    NodeMaintenance,
    NodeReady,
    Fence,
    ConfirmFencing,
    TicketGrant,
    TicketRevoke,
    TicketStandby,
    TicketActivate,
    Undo,
    Rollback,
    Confirm,
}

impl std::fmt::Display for ActionName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ActionRequest {
    action: ActionName,
    /// A resource, node, ticket or revision.
    target: Option<String>,
    /// Qualifies move, ban, clear, cleanup and refresh.
    node: Option<String>,
    /// Qualifies move and ban.
    lifetime: Option<String>,
    /// The real server to drain or restore.
    server: Option<String>,
    /// Required, except in a preview.
    revision: Option<String>,
    /// That of a preview. The action is refused if the nodes, the quorum or the predicted outcome have changed since.
    forecast: Option<String>,
    #[serde(default)]
    reason: String,
    #[serde(default)]
    force: bool,
    /// Answer when the cluster has carried the action out, and fail unless it has the intended result.
    #[serde(default)]
    wait: bool,
}

#[derive(Serialize, JsonSchema)]
pub struct ActionPreview {
    forecast: String,
    revision: String,
    command: String,
    changes: Vec<Change>,
    outlook: Outlook,
    /// Predicts a refusal by the ACLs; the daemon decides when the change is applied.
    denied: Option<String>,
    messages: Vec<Message>,
}

/// The fields of a request that are given and not yet used. Its action must use them all.
struct Fields<'a> {
    action: ActionName,
    unused: Vec<(&'static str, &'a str)>,
}

impl<'a> Fields<'a> {
    fn new(request: &'a ActionRequest) -> Fields<'a> {
        let ActionRequest { target, node, lifetime, server, .. } = request;
        let all = [("target", target), ("node", node), ("lifetime", lifetime), ("server", server)];
        let given = all.into_iter().filter_map(|(field, text)| Some((field, text.as_deref()?)));
        Fields {
            action: request.action,
            unused: given.filter(|(_, text)| !text.is_empty()).collect(),
        }
    }

    fn optional(&mut self, field: &str) -> Result<Option<String>> {
        let at = self.unused.iter().position(|(unused, _)| *unused == field);
        at.map(|at| name(self.unused.remove(at).1).map(str::to_string)).transpose()
    }

    fn required(&mut self, field: &str) -> Result<String> {
        self.optional(field)?
            .ok_or_else(|| Error::invalid(format!("the action {} needs a {field}", self.action)))
    }

    fn target(&mut self) -> Result<String> {
        self.required("target")
    }

    fn revision(&mut self) -> Result<crm_api::proto::Version> {
        let text = self.target()?;
        let invalid = || format!("{}: '{text}' is not a revision", self.action);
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

fn parse(request: &ActionRequest, cib: &Element) -> Result<Action> {
    use ActionName as A;
    let (mut f, kind) = (Fields::new(request), request.action);
    let action = match kind {
        A::Start => Action::Start(vec![f.target()?]),
        A::Stop => Action::Stop(vec![f.target()?]),
        A::Restart => Action::Restart(vec![f.target()?]),
        A::Move | A::Ban => {
            let (resource, node) = (f.target()?, Some(f.required("node")?));
            let lifetime = f.optional("lifetime")?.map(|text| text.parse()).transpose()?;
            match kind {
                A::Move => Action::Move { resource, node, lifetime, wait: request.wait },
                _ => Action::Ban { resource, node, lifetime },
            }
        }
        A::Clear => Action::Clear { resource: f.target()?, node: f.optional("node")? },
        A::Promote => Action::Promote(f.target()?),
        A::Demote => Action::Demote(f.target()?),
        A::Cleanup => Action::Cleanup(f.scope(cib)?),
        A::Refresh => Action::Refresh(f.scope(cib)?),
        A::Manage => Action::Manage(f.target()?),
        A::Unmanage => Action::Unmanage(f.target()?),
        A::MaintenanceOn => Action::Maintenance { resource: f.optional("target")?, on: true },
        A::MaintenanceOff => Action::Maintenance { resource: f.optional("target")?, on: false },
        A::Drain | A::Restore => Action::Drain {
            director: f.target()?,
            server: f.required("server")?,
            drained: kind == A::Drain,
        },
        A::Standby => Action::Standby { nodes: vec![f.target()?], until_reboot: false },
        A::Online => Action::Online(vec![f.target()?]),
        A::NodeMaintenance => Action::NodeMaintenance { nodes: vec![f.target()?], on: true },
        A::NodeReady => Action::NodeMaintenance { nodes: vec![f.target()?], on: false },
        A::Fence => Action::Fence(f.target()?),
        A::ConfirmFencing => Action::ConfirmFencing(f.target()?),
        A::TicketGrant => Action::Ticket(f.target()?, TicketChange::Grant),
        A::TicketRevoke => Action::Ticket(f.target()?, TicketChange::Revoke),
        A::TicketStandby => Action::Ticket(f.target()?, TicketChange::Standby),
        A::TicketActivate => Action::Ticket(f.target()?, TicketChange::Activate),
        A::Undo => Action::Undo(Some(f.revision()?)),
        A::Rollback => Action::Rollback(f.revision()?),
        A::Confirm => Action::Confirm,
    };
    match f.unused.first() {
        Some((field, _)) => Err(Error::invalid(format!("the action {kind} takes no {field}"))),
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

fn connect(call: &Call, request: &ActionRequest) -> Connection {
    let mut connection = call.connect();
    connection.settings.force = request.force;
    connection.settings.wait = request.wait;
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

pub fn apply(call: &Call, request: ActionRequest) -> Result<Written> {
    carry_out(call, request)
}

fn carry_out(call: &Call, request: ActionRequest) -> Result<Written> {
    let expected = request.revision.as_deref().ok_or_else(|| {
        Error::invalid("an action needs the revision that it is based on; the overview and the preview have it")
    })?;
    let mut connection = connect(call, &request);
    let (cib, current) = connection.cib()?;
    let action = parse(&request, &cib)?;
    let command = command_line(&action, &cib)?;
    if expected != current {
        return Err(crm_client::Error::Outdated { expected: expected.into(), current }.into());
    }
    forecast::check(request.forecast.as_deref(), || {
        Ok(forecast::of(&cib, &predict(&mut connection, &cib, &action)?.outlook))
    })?;
    connection.messages.clear();
    let note = Note { command, reason: request.reason, ..Note::default() };
    connection.with(|client| client.apply(&action, Terms { expected: Some(current), note }))?;
    if matches!(action, Action::ConfirmFencing(_)) {
        connection.messages.extend(call.ask::<Vec<_>>(crate::broker::Task::ResumeImport)?);
    }
    Ok(written(connection))
}

pub fn preview(call: &Call, request: ActionRequest) -> Result<ActionPreview> {
    let mut connection = connect(call, &request);
    let (cib, revision) = connection.cib()?;
    let action = parse(&request, &cib)?;
    let command = command_line(&action, &cib)?;
    let Preview { written, changes, outlook } = predict(&mut connection, &cib, &action)?;
    let is_fencing = matches!(action, Action::Fence(_) | Action::ConfirmFencing(_));
    let denied = match objects::policy(&call.identity.user, &cib) {
        Some(policy) if is_fencing && !policy.changes_all(&cib) => {
            Some("fencing requires write access to the whole CIB".into())
        }
        _ => objects::denial(&call.identity.user, &cib, &written),
    };
    Ok(ActionPreview {
        forecast: forecast::of(&cib, &outlook),
        revision,
        command,
        changes: objects::changes(changes),
        outlook,
        denied,
        messages: connection.messages,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::openapi::DOCUMENT;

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
            let request = serde_json::from_value(body).unwrap();
            command_line(&parse(&request, &cib).unwrap(), &cib).unwrap().replacen("crm ", "", 1)
        };
        let names = DOCUMENT["components"]["schemas"]["ActionName"]["enum"].as_array().unwrap();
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
