//! The progress of an operation, kept in a property set so that any node can resume it.

use std::collections::BTreeMap;

use crm_core::cib::Element;

/// The values of a record by name.
pub type Values = BTreeMap<String, String>;

/// The record with this id, if there is one.
pub fn read(cib: &Element, id: &str) -> Option<Values> {
    let set =
        cib.at(&["configuration", "crm_config"])?.children().find(|set| set.id() == Some(id))?;
    let value =
        |pair: &Element| Some((pair.attr("name")?.to_owned(), pair.attr("value")?.to_owned()));
    Some(set.children().filter_map(value).collect())
}

/// Replaces a record; without values, removes it.
pub fn write(cib: &mut Element, id: &str, values: &[(&str, &str)]) {
    let sets = cib.child_or_insert("configuration").child_or_insert("crm_config");
    sets.retain(|set| set.id() != Some(id));
    if values.is_empty() {
        return;
    }
    let mut set = Element::new("cluster_property_set").with("id", id);
    for (name, value) in values.iter().filter(|(_, value)| !value.is_empty()) {
        let pair = Element::new("nvpair").with("id", format!("{id}-{name}"));
        set.push(pair.with("name", name).with("value", value));
    }
    sets.push(set);
}
