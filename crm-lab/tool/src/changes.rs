//! What loading a configuration into a running lab has changed.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::model::properties::name::LAST_REFRESH;
use crm_core::model::properties::written;

use crate::protocol::HeldRole;
use crate::stand_ins::DROPPED_PROPERTIES;

/// One line for each role that was given up, taken again, or taken.
pub fn actions(before: &[HeldRole], after: &[HeldRole]) -> Vec<String> {
    let has = |all: &[HeldRole], role: &HeldRole| {
        all.iter().any(|it| {
            (&it.node, &it.resource, it.promoted) == (&role.node, &role.resource, role.promoted)
        })
    };
    let line = |role: &HeldRole, verbs: [&str; 2]| {
        format!("{} {} on {}", verbs[usize::from(role.promoted)], role.resource, role.node)
    };
    let ended = before.iter().filter(|role| !has(after, role));
    let begun = after.iter().filter(|role| !before.contains(role));
    let begun = begun.map(|role| match has(before, role) {
        true => line(role, ["restarted", "demoted and promoted"]),
        false => line(role, ["started", "promoted"]),
    });
    ended.map(|role| line(role, ["stopped", "demoted"])).chain(begun).collect()
}

/// The objects and properties of a CIB's configuration, by name.
fn objects(cib: &Element) -> BTreeMap<&str, &Element> {
    let sections = cib.child("configuration").into_iter().flat_map(Element::children);
    let mut all: BTreeMap<&str, &Element> = written::elements(cib).collect();
    let objects = sections.flat_map(Element::children).filter(|it| !written::is_set(it));
    all.extend(objects.filter_map(|e| Some((e.attr("uname").or(e.id())?, e))));
    // The cluster sets these itself.
    all.retain(|name, _| !DROPPED_PROPERTIES.contains(name) && *name != LAST_REFRESH);
    all
}

/// The names of the objects and properties that differ between two CIBs.
pub fn edited<'a>(old: &'a Element, new: &'a Element) -> Vec<&'a str> {
    let (old, new) = (objects(old), objects(new));
    let names: BTreeSet<&str> = old.keys().chain(new.keys()).copied().collect();
    names.into_iter().filter(|name| old.get(name) != new.get(name)).collect()
}

/// The `--duration` arguments in `old` for actions that have none in `new`.
pub fn dropped_durations<'a>(old: &'a [String], new: &[String]) -> Vec<&'a str> {
    fn action(word: &str) -> Option<&str> {
        Some(word.strip_prefix("--duration=")?.split_once('=')?.0)
    }
    let is_dropped = |it: &str| !new.iter().any(|word| action(word) == Some(it));
    old.iter().map(String::as_str).filter(|word| action(word).is_some_and(is_dropped)).collect()
}
