//! What a change of the configuration is for. A partition that cannot acknowledge commits accepts only some changes.

use std::collections::BTreeSet;

use super::{Kind, recognize, remove};
use crate::cib::Element;
use crate::model::change::resources;
use crate::model::properties::{name, older_name, written};

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// It changes only holds, fence devices, fencing levels, or the action and timeout of fencing.
    Recovery,
    /// It changes what agents and handlers record, and otherwise no more than that.
    Record,
    /// Any other change.
    Other,
}

impl Purpose {
    /// Compares two `configuration` sections.
    pub fn of(before: &Element, after: &Element) -> Purpose {
        if remainder(before) != remainder(after) {
            Purpose::Other
        } else if records(before) == records(after) {
            Purpose::Recovery
        } else {
            Purpose::Record
        }
    }
}

fn records(configuration: &Element) -> Vec<&Element> {
    let entries = recognize::entries(configuration, &resources(configuration));
    entries.iter().filter(|it| it.describes_data()).map(|it| it.element).collect()
}

/// A configuration without holds, records and fencing.
fn remainder(configuration: &Element) -> Element {
    let resources = resources(configuration);
    let is_device = |agent: &Element| {
        let template = agent.attr("template").and_then(|id| resources.get(id).copied());
        template.unwrap_or(agent).attr("class") == Some("stonith")
    };
    let has_only_devices = |resource: &Element| {
        let parts = std::iter::once(resource).chain(resource.descendants());
        let mut agents =
            parts.filter(|it| matches!(it.name(), "primitive" | "template")).peekable();
        agents.peek().is_some() && agents.all(is_device)
    };
    let devices: BTreeSet<&str> =
        resources.iter().filter(|(_, it)| has_only_devices(it)).map(|(id, _)| *id).collect();

    let mut rest = configuration.clone();
    remove(&mut rest, &[Kind::Hold, Kind::Record]);
    written::retain(&mut rest, |property, _| {
        !matches!(
            older_name(property).unwrap_or(property),
            name::FENCING_ACTION | name::FENCING_TIMEOUT
        )
    });
    prune(&mut rest, &devices);
    rest
}

/// Removes the devices, their location constraints, the fencing levels, and sets that have become empty.
fn prune(parent: &mut Element, devices: &BTreeSet<&str>) {
    parent.children_mut().for_each(|child| prune(child, devices));
    let is_device = |id: Option<&str>| id.is_some_and(|id| devices.contains(id));
    parent.retain(|child| match child.name() {
        "fencing-topology" => false,
        "rsc_location" => !is_device(child.attr("rsc")),
        name if name.ends_with("_attributes") || written::is_set(child) => {
            child.children().next().is_some() || child.attr("id-ref").is_some()
        }
        _ => !is_device(child.id()),
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    const BEFORE: &str = "<configuration><crm_config></crm_config><nodes><node id='1' uname='n1'></node></nodes>\
        <resources><primitive id='db' class='ocf' type='mysql'/>\
        <primitive id='bmc' class='stonith' type='fence_a'/></resources><constraints></constraints></configuration>";

    fn after_adding(parent: &str, text: &str) -> Purpose {
        let end = format!("</{parent}>");
        let after = BEFORE.replace(&end, &format!("{text}{end}"));
        Purpose::of(&parse(BEFORE).unwrap(), &parse(&after).unwrap())
    }

    #[test]
    fn only_holds_records_and_fencing_have_a_special_purpose() {
        use Purpose::{Other, Record, Recovery};
        let set =
            |tag, name| format!("<{tag} id='s'><nvpair id='p' name='{name}' value='on'/></{tag}>");
        let property = |name| after_adding("crm_config", &set("cluster_property_set", name));
        let names = ["maintenance-mode", "fencing-timeout", "db_REPL_INFO", "stonith-enabled"];
        assert_eq!(names.map(property), [Recovery, Recovery, Record, Other]);

        let attribute = |name| after_adding("node", &set("instance_attributes", name));
        assert_eq!(["standby", "rack"].map(attribute), [Recovery, Other]);

        let resource = |class| {
            after_adding("resources", &format!("<primitive id='x' class='{class}' type='x'/>"))
        };
        assert_eq!(["stonith", "lsb"].map(resource), [Recovery, Other]);

        let location = |(id, resource)| {
            after_adding(
                "constraints",
                &format!("<rsc_location id='{id}' rsc='{resource}' node='n1' score='1'/>"),
            )
        };
        let all = [
            ("l", "bmc"),
            ("cli-prefer-db", "db"),
            ("drbd-fence-by-handler-r0-db", "db"),
            ("l", "db"),
        ];
        assert_eq!(all.map(location), [Recovery, Recovery, Record, Other]);

        let levels = "<fencing-topology><fencing-level id='f' index='1' target='n1' devices='bmc'/></fencing-topology>";
        assert_eq!(after_adding("configuration", levels), Recovery);
    }
}
