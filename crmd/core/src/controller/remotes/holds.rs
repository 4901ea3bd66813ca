//! Without fencing: the resources that were unmanaged when the connection to their remote node ended. Nothing has stopped
//! them, so they start nowhere else until the node is connected again or confirmed as off.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use crm_api::trouble::Trouble;
use crm_core::cib::Element;
use crm_core::model::properties::clock;
use crm_core::model::properties::name::MAINTENANCE;
use crm_core::model::status::planning::hold_on_remote_node;
use crm_core::model::status::remote_state::{Phase, RemoteState};
use crm_core::model::status::{self, Standing, StatusMut, history, holds, remote_state};
use crm_core::rules::Moment;
use crm_core::scalar::is_true;
use crm_core::scheduler::{self, Input};
use crm_messaging::group::NodeId;

use crate::controller::context::{Context, StatusWriter};
use crate::controller::outbox::Outbox;

/// Changes the holds, and writes them to disk if they differ afterwards.
fn edit(cx: &mut StatusWriter<'_>, out: &mut Outbox, change: impl FnOnce(&mut StatusMut<'_>)) {
    if cx.update(change) {
        cx.persist(out);
    }
}

/// A node is connected again, or off.
pub(super) fn release(cx: &mut StatusWriter<'_>, node: &str, out: &mut Outbox) {
    edit(cx, out, |status| status.release_remote_node(node));
}

/// The connections to these nodes are ending; the status still names their holders. `time_s` is 0 if the members have
/// no common time for that.
pub(super) fn record(cx: &mut StatusWriter<'_>, nodes: &[&str], time_s: u64, out: &mut Outbox) {
    let cib = cx.document().clone();
    let unmanages = |pair: &Element| {
        matches!(pair.attr("name"), Some("maintenance" | MAINTENANCE | "is-managed"))
    };
    if nodes.is_empty() || !cx.relies_on_leases() {
        return;
    }
    let is_plain = cib.child("configuration").is_none_or(|all| !all.descendants().any(unmanages));
    let cluster = LazyCell::new(|| {
        let mut input = cib.clone();
        status::remove_section(&mut input);
        clock::pin(&cib, &mut input);
        // Not the local time, because every member must get the same result.
        let epoch = clock::last_commit(&cib).max(i64::try_from(time_s).unwrap_or(0));
        scheduler::status(&Input::new(&input, Moment { epoch, offset: 0 }))
    });
    let is_unmanaged = |id: &str| {
        !is_plain && cluster.resources.iter().any(|r| !r.managed && &*r.xml_id == history::base(id))
    };
    let is_in_maintenance = |name: &str| {
        let permanent = || cluster[cluster.node_named(name)?].attr("maintenance");
        is_true(status::node_named(&cib, name).and_then(|state| state.attribute("maintenance")))
            || (!is_plain && is_true(permanent()))
    };
    // What runs in a guest ends with its machine, which has a hold of its own.
    let states = nodes.iter().filter_map(|name| remote_state::find(&cib, name));
    for state in states.filter(|state| state.container().is_none()) {
        let name = state.name();
        let is_left_alone = is_unmanaged(name)
            || is_in_maintenance(name)
            || state.holder().is_some_and(is_in_maintenance);
        let active = state.node().resources().filter(|recorded| recorded.is_active());
        let held = active.filter(|recorded| is_left_alone || is_unmanaged(recorded.id()));
        edit(cx, out, |status| status.hold_on_remote_node(name, held));
    }
}

/// The members are in sync. A holder that has departed could not announce the end of its connections.
pub(super) fn follow_holders(cx: &mut StatusWriter<'_>, out: &mut Outbox) {
    let cib = cx.document().clone();
    let standing = |state: RemoteState<'_>| cx.standing(cx.node_named(state.holder()?)?);
    let (mut connected, mut abandoned) = (Vec::new(), Vec::new());
    for state in remote_state::all(&cib) {
        match standing(state) {
            Some(Standing::Member) => connected.push(state.name()),
            Some(Standing::Leased | Standing::Away | Standing::Left) => {
                abandoned.push(state.name())
            }
            _ => {}
        }
    }
    connected.into_iter().for_each(|name| release(cx, name, out));
    record(cx, &abandoned, 0, out);
}

fn in_force(cx: &Context) -> impl Iterator<Item = &str> {
    holds::remote_nodes(cx.document()).filter(|node| {
        cx.relies_on_leases() && cx.holder_of_node(node).is_none() && cx.is_remote_node(node)
    })
}

/// Whether the scheduler sees a node's connection as running, and so has a use for all of the node's history.
fn seems_connected(cx: &Context, node: &str, is_left_alone: impl Fn(&str) -> bool) -> bool {
    remote_state::histories(cx.document(), node).any(|(member, name, history)| {
        (cx.is_member(NodeId(member)) || is_left_alone(name)) && history.is_started()
    })
}

/// Makes the scheduler see the held resources as running. `is_left_alone` selects the absent members that it sees as online.
pub(in crate::controller) fn show(
    cx: &Context,
    input: &mut Element,
    is_left_alone: impl Fn(&str) -> bool,
) {
    for node in in_force(cx) {
        let mut status = StatusMut::new(input);
        if remote_state::phase(status.document(), node) == Phase::Unseen {
            status.remote(node).set_phase(Phase::Released);
        }
        status.show_remote_holds(node);
        let is_held = |id: &str| holds::on_remote_node(cx.document(), node).any(|it| it.id() == id);
        let keeps_all = seems_connected(cx, node, &is_left_alone);
        hold_on_remote_node(input, node, |id| keeps_all || is_held(id));
    }
}

pub(super) fn warnings(cx: &Context) -> impl Iterator<Item = Trouble> {
    let is_awaited = |member: &str| {
        let standing = cx.node_named(member).and_then(|member| cx.standing(member));
        matches!(standing, Some(Standing::Leased | Standing::Away))
    };
    let holder = |node| remote_state::find(cx.document(), node)?.holder();
    let held = in_force(cx).filter(move |node| !holder(node).is_some_and(is_awaited));
    held.map(|node| {
        let ids: BTreeSet<&str> =
            holds::on_remote_node(cx.document(), node).map(|it| it.id()).collect();
        Trouble::HeldUnmanaged {
            resources: ids.into_iter().map(String::from).collect(),
            node: node.into(),
        }
    })
}
