//! The overview.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use axum::http::StatusCode;
use crm_api::proto::StateReply;
use crm_client::overview::{self, Overview};
use crm_client::revisions;
use crm_core::cib::Element;
use crm_language::is_member;
use serde_json::{Value, json};

use super::{Call, Reply};
use crate::app::App;
use crate::connection::Connection;
use crate::error::Result;
use crate::overviews::Snapshot;

pub(super) fn snapshot(app: &App, user: &str) -> Result<Arc<Snapshot>> {
    app.overviews.get(user, app.changes.sequence(), || take(app, user))
}

fn take(app: &App, user: &str) -> Result<Snapshot> {
    let sequence = app.changes.sequence();
    let mut connection = Connection::new(app, user);
    let (cib, revision) = connection.cib()?;
    let overview = overview::take(connection.access.as_mut(), &cib)?;
    let state = connection.access.state(None).ok();
    let node = state.as_ref().map(|state| state.local_node.clone());
    let inside = cloned_resources(&cib);
    let mut body = serde_json::to_value(&overview)?;
    body["revision"] = revision.into();
    body["node"] = json!(node);
    body["inside"] = json!(inside);
    body["links"] = state.iter().flat_map(links).collect();
    body["unconfirmed"] = (state.iter().flat_map(|state| &state.trials))
        .map(|t| json!({ "revision": revisions::number(t.version), "author": t.author, "left_ms": t.left_ms }))
        .collect();
    Ok(Snapshot {
        sequence,
        taken: Instant::now(),
        overview,
        cib,
        instances: OnceLock::new(),
        node,
        body: body.to_string().into(),
    })
}

fn links(state: &StateReply) -> Vec<Value> {
    let mut all = Vec::new();
    for peer in state.ring.iter().flat_map(|ring| &ring.peers) {
        for (number, link) in peer.links.iter().enumerate() {
            let round_trip_ms = link.round_trip_us.map(|us| us as f64 / 1000.0);
            all.push(json!({ "node": peer.name, "link": number, "up": link.up, "round_trip_ms": round_trip_ms }));
        }
    }
    all
}

/// The clone or bundle of every resource that is in one. The overview has rows only for those.
fn cloned_resources(cib: &Element) -> BTreeMap<String, String> {
    let top = cib.at(&["configuration", "resources"]).into_iter().flat_map(Element::children);
    let mut all = BTreeMap::new();
    for clone in top.filter(|e| matches!(e.name(), "clone" | "master" | "bundle")) {
        let members = clone.children().filter(|e| is_member(e));
        let members = members.flat_map(|e| e.children().filter(|e| is_member(e)).chain([e]));
        let id = clone.id().unwrap_or_default();
        all.extend(members.filter_map(Element::id).map(|member| (member.into(), id.into())));
    }
    all
}

pub fn overview(call: &Call) -> Result<Reply> {
    let body = snapshot(&call.app, &call.identity.user)?.body.clone();
    Ok(Reply { status: StatusCode::OK, body, cookie: None })
}

pub fn summary(call: &Call) -> Result<Reply> {
    let snapshot = snapshot(&call.app, &call.identity.user)?;
    let Overview { cluster, quorate, nodes, resources, troubles, .. } = &snapshot.overview;
    let resources = || resources.iter().filter(|row| row.kind != "group");
    Ok(json!({
        "cluster": cluster, "quorate": quorate, "troubles": troubles,
        "nodes": nodes.len(), "nodes_available": nodes.iter().filter(|node| node.available).count(),
        "resources": resources().count(),
        "resources_running": resources().filter(|row| !row.places.is_empty() && !row.trouble).count(),
    })
    .into())
}
