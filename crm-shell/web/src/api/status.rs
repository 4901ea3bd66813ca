//! The overview and the health checks.

use std::collections::BTreeMap;
use std::sync::Arc;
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
use crate::auth::users;
use crate::connection::Connection;
use crate::error::Result;
use crate::overviews::Snapshot;

fn snapshot(app: &App, user: &str) -> Result<Arc<Snapshot>> {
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
        inside,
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

/// Why a check has failed. Anybody can ask, so the reasons are fixed texts.
type Check<T> = std::result::Result<T, &'static str>;

fn verdict(check: Check<()>) -> Result<Reply> {
    let status = if check.is_ok() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    Ok(Reply {
        status,
        ..json!({ "healthy": check.is_ok(), "reason": check.err().unwrap_or("ok") }).into()
    })
}

fn quorate(app: &App) -> Check<Arc<Snapshot>> {
    let is_available = app.cluster.is_live() && app.changes.is_available();
    let snapshot = is_available.then(|| snapshot(app, users::own()).ok()).flatten();
    let snapshot = snapshot.ok_or("the daemon does not answer")?;
    if snapshot.overview.quorate == Some(true) { Ok(snapshot) } else { Err("no quorum") }
}

pub fn health(call: &Call) -> Result<Reply> {
    verdict(quorate(&call.app).map(drop))
}

pub fn resource_health(call: &Call) -> Result<Reply> {
    verdict(
        quorate(&call.app).and_then(|snapshot| {
            is_active(&snapshot, call.parameter("name"), call.parameter("role"))
        }),
    )
}

fn is_active(snapshot: &Snapshot, name: &str, role: &str) -> Check<()> {
    const INACTIVE: &str = "the resource is not active on this node";
    let name = snapshot.inside.get(name).map_or(name, String::as_str);
    let mut rows = snapshot.overview.resources.iter().skip_while(|row| row.name != name);
    let resource = rows.next().ok_or(INACTIVE)?;
    // A group needs all its members.
    for row in rows.take_while(|row| row.depth > resource.depth).chain([resource]) {
        let place = row
            .places
            .iter()
            .find(|place| Some(&place.node) == snapshot.node.as_ref())
            .ok_or(INACTIVE)?;
        if matches!(&*row.state, "FAILED" | "starting" | "stopping") {
            return Err(INACTIVE);
        }
        let wanted =
            if role.is_empty() && row.kind == "promotable clone" { "promoted" } else { role };
        if !matches!(wanted, "" | "started" | "Started") && !place.role.eq_ignore_ascii_case(wanted)
        {
            return Err("the resource has another role on this node");
        }
    }
    Ok(())
}
