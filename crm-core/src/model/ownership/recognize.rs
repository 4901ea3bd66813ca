//! The names by which holds and records are recognized.

use super::{Entry, Holder, Kind, PROPERTIES, RENAME, ROLL, conflict};
use crate::agents::{self, DRBD_CONSTRAINT, Facts, Place, Record};
use crate::cib::{Child, Element, requests, restart};
use crate::model::change::tree::Resources;
use crate::model::properties::name;
use crate::scalar::{is_true, parse_bool};

/// The sets in which agents store their properties.
const AGENT_SETS: [&str; 2] = ["mysql_replication", "redis_replication"];
/// The agents and hooks of SAP HANA name their properties and attributes after the database, not after a resource.
const HANA_AGENT: &str = "SAPHana";
const HANA_NAMES: [&str; 2] = ["hana_", "lpa_"];

/// Whether an element as a whole is the record of a command in progress, or of an unresolved conflict.
pub(super) fn is_progress(set: &Element) -> bool {
    matches!(set.id(), Some(ROLL | RENAME))
        || restart::is_part_of_request(set)
        || conflict::is_marker(set)
}

/// Whether the records in a set stay when their resource is deleted. Its agent still writes them while it stops, and needs
/// them if the deletion is reverted.
pub(super) fn outlives_resources(set: &Element) -> bool {
    set.id().is_some_and(|id| AGENT_SETS.contains(&id))
}

pub(super) fn children(parent: &Element) -> impl Iterator<Item = (usize, &Element)> {
    parent.nodes().iter().enumerate().filter_map(|(index, child)| match child {
        Child::Element(element) => Some((index, &**element)),
        Child::Comment(_) | Child::Text(_) => None,
    })
}

/// The kind of an entry, the resource with which it ends, and whether it is binding.
type Class<'a> = (Kind, Option<&'a str>, bool);

pub(super) fn entries<'a>(configuration: &'a Element, resources: &Resources<'a>) -> Vec<Entry<'a>> {
    let section = |name| configuration.child(name).into_iter();
    let nodes = section("nodes").flat_map(Element::children);
    let holders = section(PROPERTIES)
        .map(|it| (Holder::Properties, it))
        .chain(section("constraints").map(|it| (Holder::Constraints, it)))
        .chain(nodes.filter_map(|it| Some((Holder::Node(it.attr("uname")?), it))))
        .chain(resources.iter().map(|(id, it)| (Holder::Resource(id), *it)));
    let mut all = Vec::new();
    for (holder, parent) in holders {
        let mut add = |set, (index, element), (kind, resource, is_binding)| {
            all.push(Entry { kind, holder, set, index, element, resource, is_binding });
        };
        for child in children(parent) {
            if let Some(class) = of_element(holder, child.1) {
                add(None, child, class);
            } else if child.1.child("rule").is_none() {
                // No command or agent writes into a set with a rule.
                for pair in children(child.1).filter(|(_, it)| it.name() == "nvpair") {
                    if let Some(class) = of_pair(holder, child.1, pair.1, resources) {
                        add(Some(child), pair, class);
                    }
                }
            }
        }
    }
    all
}

pub(super) fn of_element<'a>(holder: Holder<'a>, element: &'a Element) -> Option<Class<'a>> {
    let resource = match holder {
        Holder::Resource(id) => Some(id),
        _ => element.attr("rsc"),
    };
    let is_by_handler = holder == Holder::Constraints && element.id()?.starts_with(DRBD_CONSTRAINT);
    if is_by_handler || is_progress(element) {
        Some((Kind::Record, resource, true))
    } else {
        requests::is_request(element).then_some((Kind::Hold, resource, true))
    }
}

fn of_pair<'a>(
    holder: Holder<'a>,
    set: &Element,
    pair: &'a Element,
    resources: &Resources<'a>,
) -> Option<Class<'a>> {
    let (name, value) = (pair.attr("name")?, pair.attr("value"));
    let record = |place| Some((Kind::Record, Some(writer(name, place, resources)?), true));
    let is_one_of =
        |words: &[&str]| words.iter().any(|it| value.is_some_and(|v| v.eq_ignore_ascii_case(it)));
    match (holder, set.name(), name) {
        (Holder::Properties, _, name::MAINTENANCE | name::STOP_ALL)
        | (Holder::Node(_), "instance_attributes", "standby" | "maintenance") => {
            Some((Kind::Hold, None, is_true(value)))
        }
        // An administrator may name the cluster.
        (Holder::Properties, ..) if name::MAINTAINED.contains(&name) => {
            Some((Kind::Fact, None, name != name::CLUSTER_NAME))
        }
        (Holder::Properties, ..) if outlives_resources(set) => {
            let id = agents::records(Place::Property).find_map(|record| record.id_in(name))?;
            Some((Kind::Record, Some(id), true))
        }
        (Holder::Properties, ..) => record(Place::Property),
        (Holder::Node(_), "instance_attributes", _) => record(Place::NodeAttribute),
        (Holder::Resource(id), "meta_attributes", _) => {
            let is_in_force = match name {
                "target-role" => is_one_of(&["Stopped", "Slave", "Unpromoted"]),
                "is-managed" => value.and_then(parse_bool) == Some(false),
                "maintenance" => is_true(value),
                _ => return None,
            };
            Some((Kind::Hold, Some(id), is_in_force))
        }
        // The real servers that have been drained.
        (Holder::Resource(id), "instance_attributes", "out")
            if agent(id, resources) == Some("ipvs") =>
        {
            Some((Kind::Hold, Some(id), true))
        }
        _ => None,
    }
}

fn agent<'a>(id: &str, resources: &Resources<'a>) -> Option<&'a str> {
    let primitive = resources.get(id)?;
    primitive.attr("type").or_else(|| resources.get(primitive.attr("template")?)?.attr("type"))
}

/// The resource whose agent writes the property or attribute with this name.
fn writer<'a>(name: &'a str, place: Place, resources: &Resources<'a>) -> Option<&'a str> {
    let by_id = |record: &Record| {
        let id = record.id_in(name)?;
        Facts::presumed(agent(id, resources)?).records.contains(record).then_some(id)
    };
    let is_hana = |id: &&str| agent(id, resources).is_some_and(|it| it.starts_with(HANA_AGENT));
    match HANA_NAMES.iter().any(|prefix| name.starts_with(prefix)) {
        true => resources.keys().copied().find(is_hana),
        false => agents::records(place).find_map(by_id),
    }
}
