//! Definitions of remote and guest nodes that cannot be made safe.

use std::collections::BTreeSet;

use crm_core::cib::{Element, remote};
use crm_core::model::status::remote_state::{self, RemoteState};

use crate::controller::context::Context;

/// Why the document cannot become `new` yet: the cluster would forget a remote node that it has still to fence.
pub(super) fn deletion_obstacle(cx: &Context, new: &Element) -> Option<String> {
    let is_unclean = |state: &RemoteState<'_>| {
        state.phase().is_accounted_for() == Some(false) && cx.holder_of(*state).is_none()
    };
    let is_defined = |cib, name| remote::connection(cib, name).is_some();
    let mut unclean = remote_state::all(cx.document()).filter(is_unclean).map(RemoteState::name);
    let name = unclean.find(|name| !is_defined(new, name) && is_defined(cx.document(), name))?;
    cx.is_fencing_enabled().then(|| {
        format!(
            "{name} cannot be removed yet: it is not connected and may still run resources. Wait until it is fenced, or \
             make sure that it is powered off and confirm that with 'crm node clearstate {name}'"
        )
    })
}

/// Why the change from `before` to `new` is refused. Faults that exist already do not hold up other changes.
pub(super) fn obstacle(before: &Element, new: &Element, members: &[String]) -> Option<String> {
    const RESOURCES: &[&str] = &["configuration", "resources"];
    if before.at(RESOURCES) == new.at(RESOURCES) {
        return None;
    }
    let mut found = faults(new, members);
    if !found.is_empty() {
        let known = faults(before, members);
        found.retain(|fault| !known.contains(fault));
    }
    found.into_iter().next()
}

fn faults(cib: &Element, members: &[String]) -> Vec<String> {
    let Some(configuration) = cib.child("configuration") else { return Vec::new() };
    let nodes = remote::nodes(configuration);
    let defining: BTreeSet<&str> = nodes.iter().filter_map(|node| node.resource.id()).collect();
    let cloned =
        remote::remote_resources(configuration).into_iter().filter(|id| !defining.contains(id));
    let cloned = cloned.map(|id| {
        format!("{id} defines a remote or guest node, so it cannot be in a clone: define one resource for each node")
    });
    let is_member = |name: &str| members.iter().any(|member| member.eq_ignore_ascii_case(name));
    let clashing = nodes.iter().filter(|node| is_member(&node.name)).map(|node| {
        format!("{} is a cluster member: give the remote or guest node another name", node.name)
    });
    cloned.chain(clashing).collect()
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
