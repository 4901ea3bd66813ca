//! Reads and updates the [leases and holds](crm_core::model::status::holds) in the status.
//!
//! A node's entry has its lease and its *holds*: the resources that may still run there after the lease has expired,
//! and so are not started elsewhere. A resource is held because it is unmanaged, or because of a failed stop.
//!
//! The *lease* is the time within which a node that has lost quorum stops its resources, in a cluster without fencing.
//! The type [`Lease`] is the whole entry. A node [publishes](super::terms) its own lease and unmanaged resources. The
//! holds of failed stops are added by the other members, when its lease [expires](super::expiry).

use std::collections::BTreeMap;
use std::time::Duration;

use crm_core::cib::Element;
use crm_core::lease::{self, StopOrder, step};
use crm_core::model::properties::Properties;
use crm_core::model::status::history::{Activity, base};
use crm_core::model::status::holds::{self, Hold, Lease};
use crm_core::model::status::{self, StatusMut, history};
use crm_core::rules::Moment;
use crm_core::scheduler;
use crm_messaging::group::NodeId;

/// The duration of an entry's lease. One that cannot be read is assumed to be the longest possible.
fn duration_of(entry: &Lease) -> Duration {
    entry.duration().map_or(lease::MAX, |duration| duration.min(lease::MAX))
}

/// Whether an entry has the default lease and no holds.
pub(super) fn is_default(entry: &Lease) -> bool {
    duration_of(entry) == lease::DEFAULT && !entry.has_holds()
}

/// Replaces or removes the entry of a node. A default entry is not stored.
pub(in crate::controller) fn put(status: &mut StatusMut<'_>, node: NodeId, entry: Option<Lease>) {
    status.set_lease(node, entry.filter(|entry| !is_default(entry)));
}

/// The lease in the current configuration.
pub(super) fn configured_lease(cib: &Element) -> Duration {
    lease::duration(&Properties::in_force(cib))
}

/// The lease to wait for: the longer of the published and the configured one. An unreachable node does not know that
/// the property has been lowered.
pub(super) fn lease_of(cib: &Element, node: NodeId) -> Duration {
    let published = holds::lease(cib, node).as_ref().map_or(lease::DEFAULT, duration_of);
    published.max(configured_lease(cib))
}

/// The lease of a node has expired. A resource whose stop failed there is not assumed to have stopped, nor are the
/// resources that have to stop after it.
pub(in crate::controller) fn hold_failed_stops(status: &mut StatusMut<'_>, node: NodeId) {
    let cib = status.document();
    // The resources that are active on the node, by instance ID. `base` strips the number of a clone instance.
    let mut active = BTreeMap::new();
    for history in history::resources(cib, node) {
        if let Some(activity) = history.activity() {
            active.insert(history.id(), (history.agent(), activity));
        }
    }

    let failed_stops: Vec<&str> = active
        .iter()
        .filter(|(id, (_, activity))| {
            activity.has_failed_stop && !ignores_failed_stop(cib, base(id))
        })
        .map(|(id, _)| *id)
        .collect();
    if failed_stops.is_empty() {
        return;
    }

    let mut entry = holds::lease(cib, node).unwrap_or_else(|| Lease::new(node, lease::DEFAULT));
    // Keep the holds of unmanaged resources, and replace those of failed stops.
    entry.retain(|hold| hold.failed_stop.is_none());

    let order = stop_order(cib);
    for cause in failed_stops {
        // A step is one operation of one resource in the stop order. These cannot run before the failed stop succeeds.
        let blocked_steps = order.waiting_for([step(base(cause), "stop").as_str()]);
        for (&resource, &(agent, Activity { is_promoted, .. })) in &active {
            let is_blocked = blocked_steps.contains(step(base(resource), "stop").as_str());
            if resource == cause || is_blocked {
                entry.push(Hold { resource, agent, is_promoted, failed_stop: Some(cause) });
            }
        }
    }
    put(status, node, Some(entry));
}

/// The order in which the configuration requires resources to stop.
fn stop_order(cib: &Element) -> StopOrder {
    let mut configuration = cib.clone();
    status::remove_section(&mut configuration);

    // A fixed time, because every member must get the same result.
    let input = scheduler::Input::new(&configuration, Moment::default());
    StopOrder::of(&scheduler::check(&input))
}

/// Whether the stop operation of a resource has `on-fail=ignore`.
fn ignores_failed_stop(cib: &Element, resource: &str) -> bool {
    let resources = cib.at(&["configuration", "resources"]);
    let primitive = resources.and_then(|resources| resources.find_id(resource));
    let Some(operations) = primitive.and_then(|primitive| primitive.child("operations")) else {
        return false;
    };

    operations
        .children()
        .any(|op| op.attr("name") == Some("stop") && op.attr("on-fail") == Some("ignore"))
}

/// Removes the holds on a node that are caused by the failed stop of a selected resource. Returns the selected
/// resources that had caused any.
pub(super) fn clean_up(
    status: &mut StatusMut<'_>,
    node: NodeId,
    is_selected: impl Fn(&str) -> bool,
) -> Vec<String> {
    let Some(mut entry) = holds::lease(status.document(), node) else { return Vec::new() };

    let mut cleaned = Vec::new();
    entry.retain(|hold| match hold.failed_stop {
        Some(cause) if is_selected(cause) => {
            cleaned.push(cause.to_string());
            false
        }
        _ => true,
    });
    // One failed stop can cause several holds, which `hold_failed_stops` has stored next to each other.
    cleaned.dedup();

    put(status, node, Some(entry));
    cleaned
}
