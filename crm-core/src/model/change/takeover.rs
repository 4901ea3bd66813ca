//! Decides whether a primitive can be renamed in place, so that its instances keep running under the new ID.
//!
//! [`carry_out`](super::carry_out) requires both of these, and otherwise stops the old resource and starts the new one:
//!
//! - The ID does not matter to a running instance: the agent [ignores it](ignoring_their_ids), or the resource
//!   [runs nowhere](runs_nowhere). An agent that names a PID file after the ID would lose track of its process.
//! - The resource [is at rest](is_at_rest), so that every node can move its operation history to the new ID.

use std::collections::BTreeSet;

use super::identity::Identity;
use super::tree::{Resources, contained_in, resources};
use crate::agents::{Facts, IdUse};
use crate::cib::Element;
use crate::cib::attributes::value_in;
use crate::model::status::history::base;
use crate::model::status::{self, Standing, changes};

/// The primitives of a configuration whose agents are known to ignore the ID. Guest nodes and primitives in bundles are
/// never among them.
pub fn ignoring_their_ids(configuration: &Element) -> BTreeSet<&str> {
    let resources = resources(configuration);
    let cloned = contained_in(&resources, &["clone", "master"]);
    let bundled = contained_in(&resources, &["bundle"]);

    let mut ids = BTreeSet::new();
    for (&id, primitive) in &resources {
        let is_guest = value_in(primitive, "meta_attributes", "remote-node").is_some();
        if is_guest || bundled.contains(id) {
            continue;
        }

        let ignores_id = match id_use(primitive, &resources) {
            IdUse::Ignored => true,
            IdUse::InClone => !cloned.contains(id),
            IdUse::Possible => false,
        };
        if ignores_id {
            ids.insert(id);
        }
    }
    ids
}

/// How the agent of a primitive uses the resource's ID. An unknown agent may use it.
fn id_use(primitive: &Element, resources: &Resources<'_>) -> IdUse {
    let Some(Identity { class, provider, kind, .. }) = Identity::of(primitive, resources) else {
        return IdUse::Possible;
    };

    match class.as_str() {
        "systemd" | "service" | "lsb" | "stonith" => IdUse::Ignored,
        "ocf" => Facts::of_name(&class, &provider, &kind).id_use,
        _ => IdUse::Possible,
    }
}

/// Whether every node can follow a rename at once. A node that may run the resource has to be a member, and must have
/// no operation of it in progress. No node may run anything under the new ID.
pub(super) fn is_at_rest(cib: &Element, old_id: &str, new_id: &str) -> bool {
    for node in status::node_states(cib) {
        // A remote or guest node has no number.
        let is_member = node.number().is_some() && node.standing() == Some(Standing::Member);

        // `may_run`: the instance needs a stop, or has an operation in progress. `base` drops its instance number.
        for history in node.resources().filter(|history| changes::may_run(*history)) {
            let id = base(history.id());
            if id == old_id {
                let can_follow = is_member && !history.is_busy();
                if !can_follow {
                    return false;
                }
            } else if id == new_id {
                // The histories of two resources would be mixed.
                return false;
            }
        }
    }
    true
}

/// Whether a resource has no instance that runs or may be running.
pub(super) fn runs_nowhere(cib: &Element, id: &str) -> bool {
    let mut histories = status::node_states(cib).flat_map(|node| node.resources());
    !histories.any(|history| base(history.id()) == id && changes::may_run(history))
}
