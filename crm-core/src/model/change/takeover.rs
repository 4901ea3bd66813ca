//! Whether the running instances of a renamed primitive can go on under its new ID.

use std::collections::BTreeSet;

use super::identity::Identity;
use super::tree::{Resources, contained_in, resources};
use crate::agents::{Facts, IdUse};
use crate::cib::Element;
use crate::cib::attributes::value_in;
use crate::model::status::history::base;
use crate::model::status::{self, Standing, changes};

/// The providers whose agents the table describes. Another one's agent may only share the name.
const KNOWN_PROVIDERS: [&str; 4] = ["crm", "heartbeat", "linbit", "pacemaker"];

/// The primitives of a configuration whose agents are known to ignore the ID.
pub fn ignoring_their_ids(configuration: &Element) -> BTreeSet<&str> {
    let all = resources(configuration);
    let cloned = contained_in(&all, &["clone", "master"]);
    let bundled = contained_in(&all, &["bundle"]);

    let is_free = |id: &str, primitive: &Element| {
        let is_guest = value_in(primitive, "meta_attributes", "remote-node").is_some();
        match id_use(primitive, &all) {
            _ if is_guest || bundled.contains(id) => false,
            IdUse::Ignored => true,
            IdUse::InClone => !cloned.contains(id),
            IdUse::Possible => false,
        }
    };
    all.iter().filter(|(id, primitive)| is_free(id, primitive)).map(|(id, _)| *id).collect()
}

fn id_use(primitive: &Element, all: &Resources<'_>) -> IdUse {
    let Some(Identity { class, provider, kind, .. }) = Identity::of(primitive, all) else {
        return IdUse::Possible;
    };
    match &*class {
        "systemd" | "service" | "lsb" | "stonith" => IdUse::Ignored,
        "ocf" if KNOWN_PROVIDERS.contains(&&*provider) => Facts::of(&kind).id_use,
        _ => IdUse::Possible,
    }
}

/// Whether every node that runs a resource can follow its rename at once.
pub(super) fn is_at_rest(cib: &Element, old: &str, new: &str) -> bool {
    status::node_states(cib).all(|state| {
        let is_member = state.number().is_some() && state.standing() == Some(Standing::Member);
        let mut running = state.resources().filter(|history| changes::may_run(*history));
        running.all(|history| match base(history.id()) {
            id if id == old => is_member && !history.is_busy(),
            id => id != new,
        })
    })
}

/// Whether no node has an instance of a resource that runs, or may.
pub(super) fn runs_nowhere(cib: &Element, id: &str) -> bool {
    let mut histories = status::node_states(cib).flat_map(|state| state.resources());
    !histories.any(|history| base(history.id()) == id && changes::may_run(history))
}
