//! The API. One table of routes drives dispatch, validation and the OpenAPI document.

mod account;
mod actions;
mod assessment;
mod catalog;
pub mod configuration;
mod details;
mod diagnosis;
mod forecast;
mod health;
mod history;
mod objects;
pub mod openapi;
mod route;
mod simulation;
mod stacks;
pub mod status;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

use schemars::JsonSchema;
use serde::Serialize;

use crate::app::App;
use crate::auth::{Credential, Identity};
use crate::connection::Connection;
use crate::error::{Error, Message, Result};
pub use route::{Json, Reply, Route};
use route::{delete, get, post, query};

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

/// Who makes a request, and the parameters in its path.
pub struct Call {
    pub app: Arc<App>,
    pub identity: Identity,
    pub credential: Option<Credential>,
    pub address: IpAddr,
    pub parameters: BTreeMap<String, String>,
}

impl Call {
    fn parameter(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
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

#[derive(Default, Serialize, JsonSchema)]
pub struct Done {
    pub messages: Vec<Message>,
}

/// A change has been committed.
#[derive(Serialize, JsonSchema)]
pub struct Written {
    /// It was read after the write, and is null if the daemon did not answer then.
    revision: Option<String>,
    messages: Vec<Message>,
}

/// The response to a write. The write has succeeded even if the new revision cannot be read.
fn written(mut connection: Connection) -> Written {
    let revision = connection.cib().ok().map(|(_, revision)| revision);
    Written { revision, messages: connection.messages }
}

#[rustfmt::skip]
pub static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| vec![
    get("/health", health::node, "Whether this node is a member of a partition with quorum")
        .class(Class::Public).cross_origin(),
    query("/resources/{name}/health", health::resource, "Whether a resource is active on this node")
        .class(Class::Public),
    get("/api/v1/openapi.json", openapi::serve, "This document").class(Class::Public),

    post("/api/v1/session", account::log_in, "Log in").class(Class::Login),
    get("/api/v1/session", account::session, "The current user"),
    delete("/api/v1/session", account::log_out, "Log out").class(Class::Account),
    get("/api/v1/tokens", account::tokens, "List API tokens"),
    post("/api/v1/tokens", account::create_token, "Create an API token").class(Class::Account),
    delete("/api/v1/tokens/{name}", account::revoke_token, "Revoke an API token").class(Class::Account),

    get("/api/v1/overview", status::overview, "Problems, nodes and resources"),
    get("/api/v1/summary", status::summary, "Counts and problems").cross_origin(),
    get("/api/v1/stream", |_| Ok(String::new()), "Server-sent events that announce changes").class(Class::Stream),
    get("/api/v1/resources/{name}", details::resource, "A resource's placement and history"),
    get("/api/v1/nodes/{name}", details::node, "A node's state, attributes and history"),
    post("/api/v1/resources/{name}/output", diagnosis::agent_output, "An agent's log on a node, as a remote command")
        .class(Class::Write),
    post("/api/v1/fence-tests", diagnosis::fence_test, "Have every member query its fence devices").class(Class::Write),

    post("/api/v1/actions/preview", actions::preview, "Preview an action"),
    post("/api/v1/actions", actions::apply, "Carry out an action").class(Class::Write),
    post("/api/v1/simulations", simulation::simulate, "Simulate failures"),
    post("/api/v1/assessments", assessment::assess, "Find single points of failure"),

    get("/api/v1/configuration", configuration::show, "All objects of the configuration"),
    post("/api/v1/configuration/preview", configuration::preview, "Check and preview edits"),
    post("/api/v1/configuration", configuration::commit, "Commit edits").class(Class::Write),
    get("/api/v1/catalog", catalog::list, "Agents, properties, meta attributes and wizards"),
    get("/api/v1/agents/{name}", catalog::agent, "An agent's metadata"),
    get("/api/v1/wizards/{name}", catalog::wizard, "A wizard's parameters"),
    post("/api/v1/wizards/{name}", catalog::expand, "Expand a wizard"),

    get("/api/v1/revisions", history::revisions, "The commit history, newest first"),
    get("/api/v1/revisions/{revision}", history::revision, "A commit with its changes"),
    query("/api/v1/events", history::events, "Past events"),
    get("/api/v1/standby-periods", history::standby_periods, "When nodes were in standby, from the latest commits"),
    get("/api/v1/transitions/{number}", history::transition, "A past transition and its reasons"),

    get("/api/v1/stacks", stacks::local, "LVS and DRBD on this node"),
    post("/api/v1/stacks/query", stacks::query, "LVS or DRBD on other nodes, as a remote command").class(Class::Write),

    get("/api/v1/demo", simulation::demo, "The machines and the client of 'crm demo'"),
    post("/api/v1/demo", simulation::fault, "Inject a fault in 'crm demo'").class(Class::Write),
]);
