//! Which of the [leases and holds](crm_core::model::status::holds) in the status are in force, and what causes a hold.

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

/// An entry that cannot be read may stand for the longest lease.
fn lease_in(entry: &Lease) -> Duration {
    entry.duration().map_or(lease::MAX, |duration| duration.min(lease::MAX))
}

pub(super) fn is_default(entry: &Lease) -> bool {
    lease_in(entry) == lease::DEFAULT && !entry.has_holds()
}

/// Replaces or removes the entry of a node. The default needs none.
pub(in crate::controller) fn put(status: &mut StatusMut<'_>, node: NodeId, new: Option<Lease>) {
    status.set_lease(node, new.filter(|entry| !is_default(entry)));
}

/// The lease in the current configuration.
pub(super) fn configured_lease(cib: &Element) -> Duration {
    lease::duration(&Properties::in_force(cib))
}

/// The lease to wait for. An unreachable node does not know that the property has been lowered.
pub(super) fn lease_of(cib: &Element, node: NodeId) -> Duration {
    holds::lease(cib, node).as_ref().map_or(lease::DEFAULT, lease_in).max(configured_lease(cib))
}

/// The lease of a node has expired. A resource whose stop failed there is not assumed to have stopped, nor are the
/// resources that have to stop after it.
pub(in crate::controller) fn hold_failed_stops(status: &mut StatusMut<'_>, node: NodeId) {
    let cib = status.document();
    let all = history::resources(cib, node);
    let active: BTreeMap<&str, _> =
        all.filter_map(|it| Some((it.id(), (it.agent(), it.activity()?)))).collect();
    let blocks = |id: &str| !ignores_failed_stop(cib, base(id));
    let failed = active.iter().filter(|(id, (_, activity))| activity.has_failed_stop && blocks(id));
    let failed: Vec<&str> = failed.map(|(id, _)| *id).collect();
    if failed.is_empty() {
        return;
    }
    let mut configuration = cib.clone();
    status::remove_section(&mut configuration);
    // A fixed time, because every member must get the same result.
    let input = scheduler::Input::new(&configuration, Moment::default());
    let order = StopOrder::of(&scheduler::check(&input));
    let mut new = holds::lease(cib, node).unwrap_or_else(|| Lease::new(node, lease::DEFAULT));
    new.retain(|hold| hold.failed_stop.is_none());
    for cause in failed {
        let waiting = order.waiting_for([step(base(cause), "stop").as_str()]);
        for (&resource, &(agent, Activity { is_promoted, .. })) in &active {
            if resource == cause || waiting.contains(step(base(resource), "stop").as_str()) {
                new.push(Hold { resource, agent, is_promoted, failed_stop: Some(cause) });
            }
        }
    }
    put(status, node, Some(new));
}

fn ignores_failed_stop(cib: &Element, resource: &str) -> bool {
    let primitive = cib.at(&["configuration", "resources"]).and_then(|all| all.find_id(resource));
    let operations = primitive.and_then(|primitive| primitive.child("operations"));
    let ignores =
        |op: &Element| op.attr("name") == Some("stop") && op.attr("on-fail") == Some("ignore");
    operations.is_some_and(|operations| operations.children().any(ignores))
}

/// Removes the holds that failed stops of the selected resources cause on a node. Returns those resources.
pub(super) fn clean_up(
    status: &mut StatusMut<'_>,
    node: NodeId,
    is_selected: impl Fn(&str) -> bool,
) -> Vec<String> {
    let Some(mut new) = holds::lease(status.document(), node) else { return Vec::new() };
    let mut cleaned = Vec::new();
    new.retain(|hold| {
        let cause = hold.failed_stop.filter(|cause| is_selected(cause));
        cleaned.extend(cause.map(str::to_string));
        cause.is_none()
    });
    cleaned.dedup();
    put(status, node, Some(new));
    cleaned
}
