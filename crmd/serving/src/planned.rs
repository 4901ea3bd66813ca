//! The CIB as the daemon plans with it.

use crm_api::trouble::Trouble;
use crm_core::cib::Element;
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::properties::{Properties, name, override_value};
use crm_core::model::status::planning::hold_on_remote_node;
use crm_rules::plan::Situation;

/// The CIB [corrected](Situation::corrected), and with the restrictions that the daemon reports.
///
/// The Corosync engine needs fencing, because Corosync does not guarantee that an isolated node learns promptly that it
/// has lost quorum. With `stonith-enabled=false`, the daemon therefore *manages nothing*. It plans with two properties
/// overridden: maintenance mode is on, so that it acts on no resource, and fencing is *on*, so that the scheduler does
/// not assume that the resources of an offline node have stopped.
pub fn as_planned(cib: &Element, troubles: &[Trouble]) -> Element {
    let mut planned = Situation::corrected(cib);
    let properties = Properties::in_force(cib);

    // The daemon's report is about the configuration that it has, so it does not apply if `cib` enables fencing.
    if troubles.contains(&Trouble::NeedsFencing) && !properties.is_fencing_enabled() {
        override_value(&mut planned, name::MAINTENANCE, "true");
        override_value(&mut planned, name::FENCING, "true");
    }

    for trouble in troubles {
        // It names an offline member or remote node, and the unmanaged resources that may still run there.
        let Trouble::HeldUnmanaged { resources, node } = trouble else { continue };

        // This makes the resources count as active on a remote node. It does nothing for a member.
        hold_on_remote_node(&mut planned, node, |id| resources.iter().any(|left| left == id));

        // Outside of maintenance, the scheduler would fence either kind of node for those resources.
        if properties.is_fencing_enabled() && !properties.is_in_maintenance() {
            put_node_in_maintenance(&mut planned, node);
        }
    }

    planned
}

fn put_node_in_maintenance(cib: &mut Element, node: &str) {
    let change = AttributeChange {
        node,
        name: "maintenance",
        value: Some("true"),
        ..AttributeChange::default()
    };
    set_attribute(cib, &change);
}
