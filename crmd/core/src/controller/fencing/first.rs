//! In a large cluster, a lost node is fenced while the plan is still being made.
//!
//! Everything of that node waits for its fencing, and whether it has to be fenced does not depend on the services. So
//! the scheduler is asked about the nodes and the fence devices alone, which takes next to no time. The whole plan finds
//! the job under way.

use crm_core::cib::Element;
use crm_core::scalar::milliseconds;
use crm_core::scheduler::{Input, schedule};
use crm_core::transition::Action;

use super::super::status::property;
use super::super::{Controller, history};

/// Nodes times top-level resources from which a plan takes more than a few milliseconds.
pub(in crate::controller) const LARGE: usize = 1000;

impl Controller {
    /// Starts the fencing of lost nodes ahead of the plan: once in a view, as soon as a plan may be made.
    pub(in crate::controller) fn fence_first(&mut self) {
        if self.is_held() || self.duty.as_ref().is_none_or(|duty| duty.has_fenced_first) {
            return;
        }
        self.duty.iter_mut().for_each(|duty| duty.has_fenced_first = true);
        let cib = self.replica.cib();
        let resources = cib.at(&["configuration", "resources"]).map_or(0, |all| all.nodes().len());
        let is_large = resources * self.settings.nodes.len() >= self.large;
        // That delay depends on what runs where.
        let delay = property(cib, "priority-fencing-delay").and_then(milliseconds);
        if !is_large || delay.unwrap_or(0) > 0 || !self.has_lost_node() || self.misses_a_member() {
            return;
        }
        let Some(view) = without_services(self.scheduler_input()) else { return };
        let graph = schedule(&Input::new(&view, self.moment())).graph;
        let members = self.view.iter().flat_map(|view| &view.members);
        let mut spared: Vec<String> = members.map(|&member| self.name_of(member)).collect();
        // A device may have switched the node off already, with the record of that still on its way.
        spared.extend(self.witnessed.values().map(|order| order.target.clone()));
        let fences_the_lost = |action: &Action| {
            action.operation == "stonith"
                && action.meta("stonith_action") != Some("on")
                && action.node.as_ref().is_some_and(|node| !spared.contains(&node.name))
        };
        let now = self.now.mono;
        self.duty.iter_mut().for_each(|duty| duty.overdue.put_off(now));
        for (ix, action) in graph.included() {
            if fences_the_lost(action) && graph.inputs(ix).is_empty() {
                self.request_fencing(action);
            }
        }
    }
}

/// The document with no resources but fence devices. Nobody is fenced if nothing is managed, so all that decides
/// whether these are stays; none if they refer to something else.
fn without_services(mut cib: Element) -> Option<Element> {
    let configuration = cib.child_mut("configuration")?;
    if let Some(constraints) = configuration.child_mut("constraints") {
        constraints.retain(|constraint| constraint.name() == "rsc_ticket");
    }
    let resources = configuration.child_mut("resources")?;
    resources.retain(|top| top.descendants().any(|part| part.attr("class") == Some("stonith")));
    if resources.descendants().any(|part| part.attr("id-ref").is_some()) {
        return None;
    }
    let primitives = resources.descendants().filter(|part| part.name() == "primitive");
    let kept: Vec<String> = primitives.filter_map(Element::id).map(str::to_string).collect();
    let is_kept = |entry: &Element| kept.iter().any(|id| entry.id().map(history::base) == Some(id));
    for state in cib.child_mut("status")?.children_mut() {
        if let Some(histories) = state.at_mut(&["lrm", "lrm_resources"]) {
            histories.retain(is_kept);
        }
    }
    Some(cib)
}
