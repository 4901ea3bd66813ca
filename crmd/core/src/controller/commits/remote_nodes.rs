//! Refuses commits that would define or delete a remote or guest node unsafely.
//!
//! Such a node is defined by a resource. That resource must not be cloned, the node must not have a member's name, and
//! the node must not be deleted while it may still have to be fenced.
//!
//! That resource is the node's *connection*. The member that runs it passes orders on to the node.

use std::collections::BTreeSet;

use crm_core::cib::{Element, remote};
use crm_core::model::status::remote_state::{self, RemoteState};

use crate::controller::context::Context;

/// Why the document cannot become `new` yet: the cluster would forget a remote node that it has still to fence.
pub(super) fn deletion_obstacle(cx: &Context, new: &Element) -> Option<String> {
    let current = cx.document();
    let is_deleted = |name: &&str| {
        remote::connection(new, name).is_none() && remote::connection(current, name).is_some()
    };

    let unclean = remote_state::all(current).filter(|state| is_unclean(cx, *state));
    let name = unclean.map(RemoteState::name).find(is_deleted)?;
    // With fencing disabled, the node would never be fenced, so its deletion need not wait.
    if !cx.is_fencing_enabled() {
        return None;
    }

    Some(format!(
        "{name} cannot be removed yet: it is not connected and may still run resources. Wait until it is fenced, or \
         make sure that it is powered off and confirm that with 'crm node clearstate {name}'"
    ))
}

/// Whether a remote node may run resources that its history lacks, and no member holds its connection.
fn is_unclean(cx: &Context, state: RemoteState<'_>) -> bool {
    match state.phase().is_accounted_for() {
        // It has been stopped or fenced.
        Some(true) => false,
        // No member has ever seen it.
        None => false,
        Some(false) => cx.holder_of(state).is_none(),
    }
}

/// Why the change from `before` to `new` is refused. Faults that exist already do not block other changes.
pub(super) fn obstacle(before: &Element, new: &Element, members: &[String]) -> Option<String> {
    const RESOURCES: &[&str] = &["configuration", "resources"];
    if before.at(RESOURCES) == new.at(RESOURCES) {
        return None;
    }

    let mut new_faults = faults(new, members);
    if !new_faults.is_empty() {
        let old_faults = faults(before, members);
        new_faults.retain(|fault| !old_faults.contains(fault));
    }
    new_faults.into_iter().next()
}

/// A message for each fault in the definitions of remote and guest nodes.
fn faults(cib: &Element, members: &[String]) -> Vec<String> {
    let Some(configuration) = cib.child("configuration") else { return Vec::new() };
    let nodes = remote::nodes(configuration);
    let mut faults = Vec::new();

    // `nodes` omits the resources in clones, which `remote_resources` includes.
    let uncloned: BTreeSet<&str> = nodes.iter().filter_map(|node| node.resource.id()).collect();
    for id in remote::remote_resources(configuration) {
        if !uncloned.contains(&id) {
            faults.push(format!(
                "{id} defines a remote or guest node, so it cannot be in a clone: define one resource for each node"
            ));
        }
    }

    for node in &nodes {
        let name = &node.name;
        if members.iter().any(|member| member.eq_ignore_ascii_case(name)) {
            faults.push(format!(
                "{name} is a cluster member: give the remote or guest node another name"
            ));
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::cib::parse;

    #[test]
    fn a_connection_is_neither_cloned_nor_named_after_a_member() {
        let cib = |resources: &str| {
            let resources =
                resources.replace('@', "class='ocf' provider='pacemaker' type='remote'");
            parse(&format!(
                "<cib><configuration><resources>{resources}</resources></configuration></cib>"
            ))
            .unwrap()
        };
        let check = |before, new| obstacle(&cib(before), &cib(new), &["n2".to_string()]);
        assert_eq!(check("", "<primitive id='r1' @/>"), None);
        assert!(check("", "<primitive id='N2' @/>").unwrap().contains("cluster member"));
        let cloned = "<clone id='c'><primitive id='r1' @/></clone>";
        assert!(check("<primitive id='r1' @/>", cloned).unwrap().contains("clone"));
        assert_eq!(
            check(cloned, "<clone id='c'><primitive id='r1' @/></clone><primitive id='p'/>"),
            None
        );
    }
}
