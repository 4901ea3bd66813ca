//! Facts about nodes: a removal, a clean departure, a loss without fencing, and the watchdog of a remote node.

use std::collections::BTreeMap;

use crm_core::cib::{Element, remote};
use crm_core::model::status::remote_state::{self, RemoteState};
use crm_core::model::status::saved::Memory;
use crm_core::model::status::{self, Standing};
use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;

use super::{Fact, all, edit, edit_in_memory};
use crate::controller::Listing;
use crate::controller::cib::configuration;
use crate::controller::context::{Context, StatusWriter};
use crate::controller::events::FencedNode;
use crate::controller::membership::{Occupancy, occupancy};
use crate::controller::outbox::Outbox;
use crate::controller::roster::removed::in_status;
use crate::controller::wire::ring_from_wire;

/// A node list has been delivered. The nodes that it removes are recorded before it can take effect.
pub fn on_node_list(cx: &mut StatusWriter<'_>, list: &Listing, out: &mut Outbox) {
    if list.id < cx.roster.agreed() {
        return;
    }
    let cib = cx.document();
    let removed: Vec<Fact> = in_status(cib)
        .filter(|(node, _)| !list.contains(*node) && occupancy(cx, *node) == Occupancy::MayRun)
        .map(|(node, name)| Fact::Removed { node, name: name.into() })
        .collect();
    edit(cx, out, |facts| {
        facts.retain(|fact| match fact {
            Fact::Removed { node, .. } => !list.contains(*node) && !removed.contains(fact),
            Fact::Departed { node } => list.contains(*node),
            _ => true,
        });
        facts.extend(removed);
    });
}

/// Forgets the removed nodes that run nothing any more.
pub(super) fn forget_stopped(cx: &mut StatusWriter<'_>, out: &mut Outbox) {
    let is_stopped = |fact: &Fact| match fact {
        // A removed node is unknown only if its state has been dropped for being idle: a cold start recalls the others.
        Fact::Removed { node, .. } => occupancy(cx, *node) != Occupancy::MayRun,
        _ => false,
    };
    let stopped: Vec<Fact> = all(cx.document()).filter(is_stopped).collect();
    edit(cx, out, |facts| facts.retain(|fact| !stopped.contains(fact)));
}

/// The removed nodes of which the replica has no state, because all daemons have restarted. A power loss may have come
/// before a member stored the fact, so those of all members in the latest era count.
pub fn forgotten(cx: &Context, hellos: &BTreeMap<NodeId, Hello>) -> BTreeMap<NodeId, String> {
    let era = |hello: &Hello| Some(ring_from_wire(hello.copy.as_ref()?.era.as_ref()));
    let latest = hellos.values().map(era).max();
    let current = hellos.values().filter(|hello| Some(era(hello)) == latest);
    let memories: Vec<Memory> = current.filter_map(|hello| Memory::parse(&hello.memory)).collect();
    let facts = all(cx.document()).chain(memories.iter().flat_map(Memory::facts));
    let is_unseen = |node| cx.standing(node).is_none();
    let forgotten = |fact| match fact {
        Fact::Removed { node, name } if is_unseen(node) => Some((node, name)),
        _ => None,
    };
    facts.filter_map(forgotten).collect()
}

/// Gives those nodes the state of members. The view then shows them as lost, unless they are present.
pub(super) fn recall_removed(cx: &mut StatusWriter<'_>, hellos: &BTreeMap<NodeId, Hello>) {
    for (node, name) in forgotten(cx, hellos) {
        cx.update(|status| {
            status.set_standing(node, &name, Standing::Member);
            // Without fencing, only a node that has a history is given a lease.
            status.node(node, &name).assume_history();
        });
        let fact = Fact::Removed { node, name };
        edit_in_memory(cx, |facts| facts.extend((!facts.contains(&fact)).then_some(fact)));
    }
}

/// The status has been written for a view, in which the nodes `left` are missing after a clean stop.
pub fn on_view(cx: &mut StatusWriter<'_>, left: &[NodeId], out: &mut Outbox) {
    let cib = cx.document();
    let has_watchdogs = all(cib).any(|fact| matches!(fact, Fact::Watchdog { .. }));
    let remotes = cib.child("configuration").filter(|_| has_watchdogs).map(remote::nodes);
    let remotes: Vec<String> = remotes.into_iter().flatten().map(|node| node.name).collect();
    let is_obsolete = |fact: &Fact| match fact {
        Fact::Departed { node } => cx.is_member(*node) || left.contains(node),
        Fact::Unfenced { node } => cx.is_member(*node) || !configuration::has_entry(cib, *node),
        Fact::Watchdog { node, .. } => {
            !remotes.contains(node) && remote_state::find(cib, node).is_none()
        }
        _ => false,
    };
    let obsolete: Vec<Fact> = all(cib).filter(is_obsolete).collect();
    let accepted: Vec<_> = remote_state::all(cib).filter_map(accepted_timeout).collect();
    let departed = left.iter().filter(|node| configuration::has_entry(cib, **node));
    let departed: Vec<Fact> = departed.map(|&node| Fact::Departed { node }).collect();
    let is_lost = |node: &NodeId| {
        let is_expected =
            cx.standing(*node) == Some(Standing::Lost) && status::is_expected(cib, *node);
        is_expected && cx.is_fencing_enabled() && configuration::has_entry(cib, *node)
    };
    let lost = in_status(cib).map(|(node, _)| node).filter(is_lost);
    let mut lost: Vec<Fact> = lost.map(|node| Fact::Unfenced { node }).collect();
    edit(cx, out, |facts| {
        facts.retain(|fact| !obsolete.contains(fact));
        lost.retain(|fact| !facts.contains(fact));
        facts.extend(lost);
        facts.extend(departed);
        accepted.into_iter().for_each(|(node, timeout)| set_watchdog(facts, node, timeout));
    });
}

/// A member that is confirmed as off no longer counts as having left by itself, nor as unfenced.
pub fn on_fenced(cx: &mut StatusWriter<'_>, target: &FencedNode, out: &mut Outbox) {
    if let Some(node) = target.member().filter(|_| target.confirmed_down.is_some()) {
        let ended = [Fact::Departed { node }, Fact::Unfenced { node }];
        edit(cx, out, |facts| facts.retain(|fact| !ended.contains(fact)));
    }
}

/// The state of a remote node has changed.
pub fn on_remote_change(cx: &mut StatusWriter<'_>, name: &str, out: &mut Outbox) {
    if let Some((node, timeout)) =
        remote_state::find(cx.document(), name).and_then(accepted_timeout)
    {
        edit(cx, out, |facts| set_watchdog(facts, node, timeout));
    }
}

fn accepted_timeout(state: RemoteState<'_>) -> Option<(String, String)> {
    Some((state.name().into(), state.watchdog_timeout()?.into()))
}

fn set_watchdog(facts: &mut Vec<Fact>, node: String, timeout: String) {
    let is_about = |fact: &Fact| matches!(fact, Fact::Watchdog { node: n, .. } if *n == node);
    let (at, is_armed) = (facts.iter().position(is_about), !matches!(&*timeout, "" | "0"));
    let fact = Fact::Watchdog { node, timeout };
    match (at, is_armed) {
        (Some(at), true) => facts[at] = fact,
        (Some(at), false) => _ = facts.remove(at),
        (None, true) => facts.push(fact),
        (None, false) => {}
    }
}

/// The value of `stonith-watchdog-timeout` that a remote node last accepted, even before a cold start.
pub fn watchdog_timeout(cib: &Element, name: &str) -> Option<String> {
    let current = remote_state::find(cib, name).and_then(accepted_timeout);
    current.map(|(_, timeout)| timeout).or_else(|| {
        all(cib).find_map(|fact| match fact {
            Fact::Watchdog { node, timeout } if node == name => Some(timeout),
            _ => None,
        })
    })
}
