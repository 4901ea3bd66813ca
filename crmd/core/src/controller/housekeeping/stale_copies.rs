//! Keeps a DRBD copy that has missed writes from being promoted, whatever the agent and DRBD's configuration.
//!
//! A disconnected secondary stays `UpToDate`, because it cannot tell whether its primary has died or is still writing.
//! When a primary reports that it writes alone, the cluster therefore commits a [ban](drbd_bans) on all other nodes.
//! As a part of the configuration, the ban outlasts any restart, and plans and predictions read it alike. A primary
//! that has died reports nothing, so an ordinary failover is not affected.
//!
//! Only the node that the ban allows can end it, by reporting that its peer is up to date. Its reports arrive in order,
//! whereas the peer's last one may be from before the disconnection. For the same reason, the ban of a fence handler is
//! never removed here: the handler is faster than the report.

use crm_core::cib::Element;
use crm_core::model::ownership::drbd_bans;
use crm_drbd::Status;
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Commit;

use crate::controller::Observations;
use crate::controller::commits::by_cluster;
use crate::controller::context::Context;
use crate::controller::facts::promotions::is_promoted;

/// What is to happen to the daemon's ban on a clone.
enum Change {
    /// It is to allow only the node that has reported.
    Set,
    /// It is removed, because the peer has all data.
    Lift,
    /// It is removed, because a fence handler or `crm repair accept` has set another.
    Yield,
}

/// The document after the first change of a ban that the members' reports call for. `has_ban` is whether there is a ban
/// of the daemon.
pub fn due(cx: &Context, observations: &Observations, has_ban: bool) -> Option<(Element, Commit)> {
    let mut relevant = observations.drbd().filter(|(_, status)| has_ban || status.writes_alone());

    relevant.find_map(|(node, status)| {
        drbd_bans::clones_of(cx.document(), &status.name).find_map(|clone| {
            let change = decide(cx, clone, node, status)?;
            Some(apply(cx, change, clone.id()?, &cx.name_of(node)))
        })
    })
}

/// Judges one node's report about the DRBD resource of a clone.
fn decide(cx: &Context, clone: &Element, node: NodeId, status: &Status) -> Option<Change> {
    let (own, others): (Vec<&Element>, Vec<&Element>) = drbd_bans::all(cx.document())
        .filter(|ban| ban.attr("rsc") == clone.id())
        .partition(|ban| ban.id().is_some_and(drbd_bans::is_by_daemon));
    if !others.is_empty() {
        return (!own.is_empty()).then_some(Change::Yield);
    }

    let allowed = own.first().and_then(|ban| drbd_bans::allowed_node(ban));
    if allowed.and_then(|name| cx.node_named(name)) == Some(node) {
        return status.has_replicated_all().then_some(Change::Lift);
    }

    let has_left_peer_behind =
        status.writes_alone() && is_only_primary(cx, clone, node) && !has_one_instance(clone);
    has_left_peer_behind.then_some(Change::Set)
}

/// A ban must not demote another primary, and a report may be older than a switchover.
fn is_only_primary(cx: &Context, clone: &Element, node: NodeId) -> bool {
    let primaries = cx.nodes().keys().filter(|other| is_promoted(cx.document(), **other, clone));
    primaries.eq([&node])
}

/// The peer of such a clone is outside the cluster, as with a stacked resource, and all its nodes share one copy.
fn has_one_instance(clone: &Element) -> bool {
    let mut pairs = clone.children_named("meta_attributes").flat_map(Element::children);
    pairs.any(|pair| pair.attr("name") == Some("clone-max") && pair.attr("value") == Some("1"))
}

fn apply(cx: &Context, change: Change, clone: &str, node: &str) -> (Element, Commit) {
    let mut new = cx.document().clone();
    let constraints = new.child_or_insert("configuration").child_or_insert("constraints");
    constraints.retain(|ban| {
        ban.attr("rsc") != Some(clone) || !ban.id().is_some_and(drbd_bans::is_by_daemon)
    });

    let command = match change {
        Change::Set => {
            constraints.push(drbd_bans::by_daemon(node, clone));
            format!("crmd: only {node} has the newest data of {clone}")
        }
        Change::Lift => format!("crmd: the copies of {clone} are up to date again"),
        Change::Yield => format!("crmd: another constraint names the newest copy of {clone}"),
    };
    (new, by_cluster(command))
}
