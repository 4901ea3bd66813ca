//! When the second half of a [restart](crm_core::cib::restart) begins.

use std::collections::BTreeSet;

use crm_core::cib::{Element, restart};
use crm_core::model::status::history::{self, ResourceHistory};
use crm_core::model::status::{self, NodeState};

use crate::controller::context::StatusWriter;

/// The resources whose requests can be removed. An idle cluster has stopped all that it can.
pub(super) fn due(cib: &Element, is_idle: bool) -> Vec<&str> {
    let mut pending = restart::pending_in(cib);
    if !is_idle && !status::are_restarts_abandoned(cib) {
        let resources = cib.at(&["configuration", "resources"]);
        let find = |id: &str| resources?.descendants().find(|part| part.id() == Some(id));
        pending.retain(|id| find(id).is_some_and(|resource| has_stopped(cib, resource)));
    }
    pending
}

/// Whether the history shows a stop of the resource, and no part of it as active.
fn has_stopped(cib: &Element, resource: &Element) -> bool {
    // The containers of a bundle have names that the configuration lacks.
    if resource.name() == "bundle" {
        return false;
    }
    let primitives = resource.descendants().filter(|part| part.name() == "primitive");
    let ids: BTreeSet<&str> = primitives.filter_map(Element::id).collect();
    let all = || status::node_states(cib).flat_map(NodeState::resources);
    let own = || all().filter(|recorded| ids.contains(history::base(recorded.id())));
    !own().any(ResourceHistory::is_active)
        && own().flat_map(ResourceHistory::operations).any(|op| op.name() == "stop")
}

/// The members are in sync. If they cannot commit, they abandon the restarts that are in progress.
pub fn abandon_if_read_only(cx: &mut StatusWriter<'_>) {
    let abandons = !cx.may_commit() || status::are_restarts_abandoned(cx.document());
    mark(cx, abandons);
}

/// A commit has been applied. Once it has removed the abandoned requests, new ones count again.
pub fn forget_abandoned(cx: &mut StatusWriter<'_>) {
    if status::are_restarts_abandoned(cx.document()) {
        mark(cx, true);
    }
}

fn mark(cx: &mut StatusWriter<'_>, abandons: bool) {
    let abandoned = abandons && !restart::pending_in(cx.document()).is_empty();
    if abandoned != status::are_restarts_abandoned(cx.document()) {
        cx.update(|status| status.set_restarts_abandoned(abandoned));
    }
}

#[cfg(test)]
mod tests {
    use crm_core::model::status::{StatusMut, planning};

    use crm_core::cib::parse;

    use super::*;

    /// Restarts of the group `g` (`a` and `b`) and of `p`, with the last operation and its status for each primitive.
    fn restarting(histories: &[(&str, &str, i32)]) -> Element {
        let recorded = |(id, operation, status): &(&str, &str, i32)| {
            format!(
                "<lrm_resource id='{id}'><lrm_rsc_op id='{id}_last_0' operation='{operation}' interval='0' \
                 call-id='1' rc-code='0' op-status='{status}'/></lrm_resource>"
            )
        };
        let mut cib = parse(&format!(
            "<cib><configuration><resources><group id='g'><primitive id='a'/><primitive id='b'/></group>\
             <primitive id='p'/></resources></configuration><status><node_state id='1' uname='n1'><lrm>\
             <lrm_resources>{}</lrm_resources></lrm></node_state></status></cib>",
            histories.iter().map(recorded).collect::<String>()
        ))
        .unwrap();
        ["g", "p"].into_iter().for_each(|id| restart::request(cib.find_id_mut(id).unwrap()));
        cib
    }

    #[test]
    fn a_restart_waits_only_for_its_own_stops() {
        let cib = restarting(&[("a", "stop", 0), ("b", "stop", 0), ("p", "stop", -1)]);
        assert_eq!(due(&cib, false), ["g"]);
        let cib = restarting(&[("a", "start", 0), ("b", "stop", 0), ("p", "stop", 0)]);
        assert_eq!(due(&cib, false), ["p"]);
        assert_eq!(due(&cib, true), ["g", "p"]);
        assert!(due(&restarting(&[]), false).is_empty(), "they have not been probed");
    }

    #[test]
    fn an_abandoned_restart_stops_nothing() {
        let mut cib = restarting(&[("a", "start", 0), ("b", "start", 0), ("p", "start", 0)]);
        StatusMut::new(&mut cib).set_restarts_abandoned(true);
        assert_eq!(due(&cib, false), ["g", "p"]);
        planning::remove_abandoned_restarts(&mut cib);
        assert!(restart::pending_in(&cib).is_empty());
    }
}
