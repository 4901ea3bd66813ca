//! The overview.

use std::collections::BTreeMap;
use std::sync::Arc;

use crm_api::proto::StateReply;
use crm_client::access::{Access, Sight};
use crm_client::overview;
use crm_client::permissions::Permissions;
use crm_client::problems::Problem;
use crm_client::revisions;
use crm_core::cib::Element;
use crm_language::is_member;
use schemars::JsonSchema;
use serde::Serialize;

use super::history::Masks;
use super::{Call, Json, objects};
use crate::app::Snapshot;
use crate::error::Result;

/// The output of `crm --json status`, and what the console needs besides.
#[derive(Serialize, JsonSchema)]
pub struct Overview {
    #[serde(flatten)]
    status: overview::Overview,
    /// What writes must name.
    revision: String,
    /// The node that answered.
    node: Option<String>,
    /// The clone or bundle that each cloned resource is in.
    inside: BTreeMap<String, String>,
    links: Vec<Link>,
    unconfirmed: Vec<Unconfirmed>,
    /// As in the summary.
    resources_running: usize,
    /// What the user's access control lists allow; null if they allow everything, or cannot be read.
    permissions: Option<Permissions>,
}

/// A link from the node that answered to another.
#[derive(Serialize, JsonSchema)]
struct Link {
    node: String,
    link: usize,
    up: bool,
    round_trip_ms: Option<f64>,
}

/// A commit that awaits its confirmation.
#[derive(Serialize, JsonSchema)]
struct Unconfirmed {
    revision: String,
    author: String,
    left_ms: u64,
}

#[derive(Serialize, JsonSchema)]
pub struct Summary {
    cluster: String,
    quorate: Option<bool>,
    nodes: usize,
    nodes_available: usize,
    resources: usize,
    resources_running: usize,
    troubles: Vec<Problem>,
}

pub(super) fn snapshot(call: &Call) -> Result<Arc<Snapshot>> {
    call.app.overviews.get(&call.identity.user, || call.app.changes.sequence(), || take(call))
}

fn take(call: &Call) -> Result<Snapshot> {
    let mut connection = call.connect();
    let (cib, revision) = connection.cib()?;
    let mut status = overview::take(connection.access.as_mut(), &cib)?;
    let masks = Masks::new(&connection)?;
    status.recent.iter_mut().for_each(|event| masks.apply(&mut event.text));
    let state = connection.access.state(None).ok();
    let unconfirmed = state.iter().flat_map(|state| &state.trials).map(|t| Unconfirmed {
        revision: revisions::number(t.version),
        author: t.author.clone(),
        left_ms: t.left_ms,
    });
    let whole = Overview {
        resources_running: running(&status),
        permissions: permissions(connection.access.as_mut(), &call.identity.user, &cib, &status)?,
        status,
        revision,
        node: state.as_ref().map(|state| state.local_node.clone()),
        inside: cloned_resources(&cib),
        links: state.iter().flat_map(links).collect(),
        unconfirmed: unconfirmed.collect(),
    };
    Ok(Snapshot { body: serde_json::to_vec(&whole)?.into(), overview: whole.status })
}

/// How many resources run and have no problem. A group counts by its members.
fn running(status: &overview::Overview) -> usize {
    let rows = status.resources.iter().filter(|row| row.kind != "group");
    rows.filter(|row| !row.places.is_empty() && !row.trouble).count()
}

fn permissions(
    access: &mut dyn Access,
    user: &str,
    seen: &Element,
    status: &overview::Overview,
) -> Result<Option<Permissions>> {
    // The lists may hide themselves.
    let sight = access.sight()?;
    let cib = if let Sight::PartOf(whole) = &sight { whole } else { seen };
    let tickets: Vec<&str> = status.tickets.iter().map(|ticket| &*ticket.name).collect();
    let all = objects::policy(user, cib).and_then(|policy| Permissions::of(&policy, cib, &tickets));
    Ok(all.map(|all| all.within(seen)))
}

fn links(state: &StateReply) -> Vec<Link> {
    let mut all = Vec::new();
    for peer in state.ring.iter().flat_map(|ring| &ring.peers) {
        for (number, link) in peer.links.iter().enumerate() {
            let round_trip_ms = link.round_trip_us.map(|us| us as f64 / 1000.0);
            all.push(Link { node: peer.name.clone(), link: number, up: link.up, round_trip_ms });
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

pub fn overview(call: &Call) -> Result<Json<Overview>> {
    Ok(Json::rendered(snapshot(call)?.body.clone()))
}

pub fn summary(call: &Call) -> Result<Summary> {
    let snapshot = snapshot(call)?;
    let overview::Overview { cluster, quorate, nodes, resources, troubles, .. } =
        &snapshot.overview;
    Ok(Summary {
        cluster: cluster.clone(),
        quorate: *quorate,
        nodes: nodes.len(),
        nodes_available: nodes.iter().filter(|node| node.available).count(),
        resources: resources.iter().filter(|row| row.kind != "group").count(),
        resources_running: running(&snapshot.overview),
        troubles: troubles.clone(),
    })
}
