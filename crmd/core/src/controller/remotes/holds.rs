//! Without fencing: the resources that were unmanaged when the connection to their remote node ended. Nothing has stopped
//! them, so they start nowhere else until the node is connected again or confirmed as off.
//!
//! They are stored beside the holds of members, each with the last entry of its history:
//!
//! ```xml
//! <leases>
//!   <lease remote="r1"><lrm_resource id="db" …><lrm_rsc_op id="db_last_0" …/></lrm_resource></lease>
//! </leases>
//! ```

use std::cell::LazyCell;
use std::collections::BTreeSet;

use crm_api::trouble::Trouble;
use crm_core::cib::Element;
use crm_core::cib::planning::hold_on_remote_node;
use crm_core::model::properties::clock;
use crm_core::rules::Moment;
use crm_core::scalar::is_true;
use crm_core::scheduler::{self, Input};

use crate::controller::cib::remote_state::{self, Phase, RemoteState};
use crate::controller::context::{Context, StatusWriter};
use crate::controller::holds::SECTION;
use crate::controller::membership::Capability;
use crate::controller::outbox::Outbox;
use crate::controller::status::Standing;
use crate::controller::{history, status};

const NODE: &str = "remote";

fn entries(cib: &Element) -> impl Iterator<Item = (&str, &Element)> {
    let all = cib.at(&["status", SECTION]).into_iter().flat_map(Element::children);
    all.filter_map(|entry| Some((entry.attr(NODE)?, entry)))
}

fn entry<'a>(cib: &'a Element, node: &str) -> Option<&'a Element> {
    entries(cib).find_map(|(name, entry)| (name == node).then_some(entry))
}

fn put(cx: &mut StatusWriter<'_>, node: &str, new: Option<Element>, out: &mut Outbox) {
    if entry(cx.document(), node) == new.as_ref() || !cx.all_support(Capability::Release03) {
        return;
    }
    cx.update(|cib| {
        let status = cib.child_or_insert("status");
        let section = status.child_or_insert(SECTION);
        section.retain(|entry| entry.attr(NODE) != Some(node));
        new.into_iter().for_each(|entry| section.push(entry));
        status.retain(|part| part.name() != SECTION || part.children().next().is_some());
    });
    cx.persist(out);
}

/// A node is connected again, or off.
pub(super) fn release(cx: &mut StatusWriter<'_>, node: &str, out: &mut Outbox) {
    put(cx, node, None, out);
}

/// The connections to these nodes are ending; the status still names their holders. `time_s` is 0 if the members have
/// no common time for that.
pub(super) fn record(cx: &mut StatusWriter<'_>, nodes: &[&str], time_s: u64, out: &mut Outbox) {
    let cib = cx.document().clone();
    let unmanages = |pair: &Element| {
        matches!(pair.attr("name"), Some("maintenance" | "maintenance-mode" | "is-managed"))
    };
    if nodes.is_empty() || !cx.relies_on_leases() {
        return;
    }
    let is_plain = cib.child("configuration").is_none_or(|all| !all.descendants().any(unmanages));
    let cluster = LazyCell::new(|| {
        let mut input = cib.clone();
        input.retain(|part| part.name() != "status");
        clock::pin(&cib, &mut input);
        let epoch = clock::last_commit(&cib).max(i64::try_from(time_s).unwrap_or(0));
        scheduler::status(&Input::new(&input, Moment { epoch, offset: 0 }))
    });
    let is_unmanaged = |id: &str| {
        !is_plain && cluster.resources.iter().any(|r| !r.managed && &*r.xml_id == history::base(id))
    };
    let is_in_maintenance = |name: &str| {
        let state = cib.child("status").into_iter().flat_map(Element::children);
        let id = state.filter(|state| state.attr("uname") == Some(name)).find_map(Element::id);
        let permanent = || cluster[cluster.node_named(name)?].attr("maintenance");
        is_true(id.and_then(|id| status::transient(&cib, id, "maintenance")))
            || (!is_plain && is_true(permanent()))
    };
    // What runs in a guest ends with its machine, which has a hold of its own.
    let states = nodes.iter().filter_map(|name| remote_state::find(&cib, name));
    for state in states.filter(|state| state.container().is_none()) {
        let name = state.name();
        let is_left_alone = is_unmanaged(name)
            || is_in_maintenance(name)
            || state.holder().is_some_and(is_in_maintenance);
        let empty = || Element::new("lease").with(NODE, name);
        let mut new = entry(&cib, name).cloned().unwrap_or_else(empty);
        for recorded in remote_state::active_resources(&cib, name) {
            let id = recorded.id().unwrap_or_default();
            if (is_left_alone || is_unmanaged(id)) && new.children().all(|h| h.id() != Some(id)) {
                let mut hold = recorded.clone();
                hold.retain(|op| op.id().is_some_and(|id| id.ends_with("_last_0")));
                new.push(hold);
            }
        }
        if new.children().next().is_some() {
            put(cx, name, Some(new), out);
        }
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

fn in_force(cx: &Context) -> impl Iterator<Item = (&str, &Element)> {
    entries(cx.document()).filter(|(node, _)| {
        cx.relies_on_leases() && cx.holder_of_node(node).is_none() && cx.is_remote_node(node)
    })
}

/// Whether the scheduler sees a node's connection as running, and so has a use for all of the node's history.
fn seems_connected(cx: &Context, node: &str, is_left_alone: impl Fn(&str) -> bool) -> bool {
    remote_state::histories(cx.document(), node).any(|(member, name, _)| {
        (cx.is_member(member) || is_left_alone(name))
            && remote_state::is_started_on(cx.document(), node, member)
    })
}

/// Makes the scheduler see the held resources as running. `is_left_alone` selects the absent members that it sees as online.
pub(in crate::controller) fn show(
    cx: &Context,
    input: &mut Element,
    is_left_alone: impl Fn(&str) -> bool,
) {
    for (node, entry) in in_force(cx) {
        if remote_state::phase(input, node) == Phase::Unseen {
            remote_state::set_phase(input, node, Phase::Released);
        }
        let lrm = remote_state::state_mut(input, node).child_or_insert("lrm");
        let histories = lrm.child_or_insert("lrm_resources");
        let is_held = |id: &str| entry.children().any(|hold| hold.id() == Some(id));
        histories.retain(|recorded| !recorded.id().is_some_and(is_held));
        entry.children().for_each(|hold| histories.push(hold.clone()));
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
    let held = in_force(cx).filter(move |(node, _)| !holder(node).is_some_and(is_awaited));
    held.map(|(node, entry)| {
        let ids: BTreeSet<&str> = entry.children().filter_map(Element::id).collect();
        Trouble::HeldUnmanaged {
            resources: ids.into_iter().map(String::from).collect(),
            node: node.into(),
        }
    })
}
