//! The API. One table of routes drives dispatch, validation and the OpenAPI document.

mod account;
mod actions;
mod assessment;
mod catalog;
mod configuration;
mod details;
mod forecast;
mod health;
mod history;
mod objects;
pub mod openapi;
mod simulation;
mod stacks;
pub mod status;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use axum::body::Bytes;
use axum::http::StatusCode;
use serde_json::Value;

use crate::app::App;
use crate::auth::{Credential, Identity};
use crate::connection::Connection;
use crate::error::{Error, Result};

/// Who may make a request, and which workers run it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Needs no login.
    Public,
    Login,
    /// Changes nothing.
    Read,
    /// Opens the event stream.
    Stream,
    /// Changes the user's sessions or tokens.
    Account,
    /// Changes the cluster.
    Write,
}

impl Class {
    pub fn is_public(self) -> bool {
        matches!(self, Class::Public | Class::Login)
    }
}

/// A request whose parameters and body are valid for its route.
pub struct Call {
    pub app: Arc<App>,
    pub identity: Identity,
    pub credential: Option<Credential>,
    pub address: IpAddr,
    /// From the path and the query.
    pub parameters: BTreeMap<String, String>,
    pub body: Value,
}

impl Call {
    fn parameter(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    /// A string in the body; empty if it is absent.
    fn text(&self, field: &str) -> &str {
        self.body[field].as_str().unwrap_or_default()
    }

    fn flag(&self, field: &str) -> bool {
        self.body[field] == true
    }

    fn connect(&self) -> Connection {
        Connection::new(&self.app, &self.identity.user)
    }
}

/// Refuses a name that the equivalent command would take for an option.
fn name(text: &str) -> Result<&str> {
    match text.is_empty() || text.starts_with('-') || text.contains(char::is_control) {
        true => Err(Error::invalid(format!("{text:?} is not a valid name"))),
        false => Ok(text),
    }
}

/// The items of an optional array.
fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn strings(array: &Value) -> Vec<String> {
    items(array).iter().filter_map(Value::as_str).map(str::to_string).collect()
}

/// A JSON response.
pub struct Reply {
    pub status: StatusCode,
    pub body: Bytes,
    pub cookie: Option<String>,
}

impl From<Value> for Reply {
    fn from(value: Value) -> Reply {
        Reply { status: StatusCode::OK, body: value.to_string().into(), cookie: None }
    }
}

/// The response to a write. The write has succeeded even if the new revision cannot be read.
fn written(mut connection: Connection) -> Reply {
    let revision = connection.cib().ok().map(|(_, revision)| revision);
    serde_json::json!({ "revision": revision, "messages": connection.messages }).into()
}

type Handler = fn(&Call) -> Result<Reply>;

/// An operation. Types are expressions over the declarations in `api.d.ts`.
pub struct Route {
    pub method: &'static str,
    pub path: &'static str,
    pub class: Class,
    pub query: &'static [(&'static str, &'static str)],
    pub request: Option<&'static str>,
    pub response: &'static str,
    /// Pages of other origins may call it.
    pub cross_origin: bool,
    pub handler: Handler,
    pub summary: &'static str,
}

/// A GET that needs a login, until the methods below change that.
const fn route(
    path: &'static str,
    response: &'static str,
    handler: Handler,
    summary: &'static str,
) -> Route {
    let class = Class::Read;
    Route {
        method: "GET",
        path,
        class,
        query: &[],
        request: None,
        response,
        cross_origin: false,
        handler,
        summary,
    }
}

impl Route {
    const fn post(self, request: &'static str) -> Route {
        Route { method: "POST", request: Some(request), ..self }
    }

    const fn delete(self) -> Route {
        Route { method: "DELETE", ..self }
    }

    const fn class(self, class: Class) -> Route {
        Route { class, ..self }
    }

    const fn query(self, query: &'static [(&'static str, &'static str)]) -> Route {
        Route { query, ..self }
    }

    const fn cross_origin(self) -> Route {
        Route { cross_origin: true, ..self }
    }
}

#[rustfmt::skip]
pub const ROUTES: &[Route] = &[
    route("/health", "Health", health::node, "Whether this node is a member of a partition with quorum")
        .class(Class::Public).cross_origin(),
    route("/resources/{name}/health", "Health", health::resource, "Whether a resource is active on this node")
        .class(Class::Public).query(&[("role", r#""started" | "promoted" | "unpromoted" | "Started" | "Promoted" | "Unpromoted""#)]),
    route("/api/v1/openapi.json", "unknown", |_| Ok(openapi::document().into()), "This document").class(Class::Public),

    route("/api/v1/session", "Session", account::log_in, "Log in").post("LoginRequest").class(Class::Login),
    route("/api/v1/session", "Session", account::session, "The current user"),
    route("/api/v1/session", "Done", account::log_out, "Log out").delete().class(Class::Account),
    route("/api/v1/tokens", "Token[]", account::tokens, "List API tokens"),
    route("/api/v1/tokens", "NewToken", account::create_token, "Create an API token")
        .post("TokenRequest").class(Class::Account),
    route("/api/v1/tokens/{name}", "Done", account::revoke_token, "Revoke an API token").delete().class(Class::Account),

    route("/api/v1/overview", "Overview", status::overview, "Problems, nodes and resources"),
    route("/api/v1/summary", "Summary", status::summary, "Counts and problems").cross_origin(),
    route("/api/v1/stream", "string", |_| Ok(Value::Null.into()), "Server-sent events that announce changes")
        .class(Class::Stream),
    route("/api/v1/resources/{name}", "ResourceDetails", details::resource, "A resource's placement and history"),
    route("/api/v1/nodes/{name}", "NodeDetails", details::node, "A node's state, attributes and history"),

    route("/api/v1/actions/preview", "ActionPreview", actions::preview, "Preview an action").post("ActionRequest"),
    route("/api/v1/actions", "Written", actions::apply, "Carry out an action").post("ActionRequest").class(Class::Write),
    route("/api/v1/simulations", "Outlook", simulation::simulate, "Simulate failures").post("SimulationRequest"),
    route("/api/v1/assessments", "Assessment", assessment::assess, "Find single points of failure").post("AssessmentRequest"),

    route("/api/v1/configuration", "Configuration", configuration::show, "All objects of the configuration"),
    route("/api/v1/configuration/preview", "DraftPreview", configuration::preview, "Check and preview edits")
        .post("DraftRequest"),
    route("/api/v1/configuration", "Written", configuration::commit, "Commit edits")
        .post("CommitRequest").class(Class::Write),
    route("/api/v1/catalog", "Catalog", catalog::list, "Agents, properties, meta attributes and wizards"),
    route("/api/v1/agents/{name}", "Agent", catalog::agent, "An agent's metadata"),
    route("/api/v1/wizards/{name}", "Wizard", catalog::wizard, "A wizard's parameters"),
    route("/api/v1/wizards/{name}", "WizardResult", catalog::expand, "Expand a wizard").post("WizardRequest"),

    route("/api/v1/revisions", "Revision[]", history::revisions, "The commit history, newest first"),
    route("/api/v1/revisions/{revision}", "Revision", history::revision, "A commit with its changes"),
    route("/api/v1/events", "Events", history::events, "Past events")
        .query(&[("since_ms", "Count"), ("until_ms", "Count")]),
    route("/api/v1/transitions/{number}", "Transition", history::transition, "A past transition and its reasons"),

    route("/api/v1/stacks", "Stacks", stacks::local, "LVS and DRBD on this node"),
    route("/api/v1/stacks/query", "StackReport[]", stacks::query, "LVS or DRBD on other nodes, as a remote command")
        .post("StackRequest").class(Class::Write),

    route("/api/v1/demo", "Demo", simulation::demo, "The machines and the client of 'crm demo'"),
    route("/api/v1/demo", "Demo", simulation::fault, "Inject a fault in 'crm demo'")
        .post("FaultRequest").class(Class::Write),
];
