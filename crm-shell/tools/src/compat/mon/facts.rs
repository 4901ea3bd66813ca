//! The properties that describe a running cluster, where its configuration lacks them.

use crm_api::proto::StateReply;
use crm_core::cib::Element;
use crm_core::model::properties::name::{INFRASTRUCTURE, VERSION};
use crm_core::model::properties::{Properties, written};

use crm_client::access::Access;

/// `configure erase` deletes these properties, and the coordinator writes them again only when it next takes over.
pub(super) fn add_missing(cib: &mut Element, access: &mut dyn Access) {
    if access.is_live()
        && !(has(cib, INFRASTRUCTURE) && has(cib, VERSION))
        && let Ok(state) = access.state(None)
    {
        add(cib, &state);
    }
}

fn has(cib: &Element, name: &str) -> bool {
    Properties::in_force(cib).text(name).is_some()
}

fn add(cib: &mut Element, state: &StateReply) {
    let dc = state.members.iter().find(|member| member.name == state.dc);
    let version = dc.map(|dc| (VERSION, dc.daemon_version.as_str()));
    let all = version.into_iter().chain([(INFRASTRUCTURE, "corosync")]);
    let missing: Vec<_> = all.filter(|(name, _)| !has(cib, name)).collect();
    written::replace_set(cib, "crm_mon", &missing);
}
