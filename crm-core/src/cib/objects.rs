//! Which objects of the configuration a change is about, by name.

use std::collections::{BTreeMap, BTreeSet};

use super::{Child, Element};

/// The names that a list has at most; what is more is counted.
const NAMED: usize = 12;

/// Whether a resource contains others.
pub fn is_container(element: &Element) -> bool {
    matches!(element.name(), "group" | "clone" | "master" | "bundle")
}

/// What differs between two `configuration` elements: `+` with the name of what is new, `~` of what has
/// changed, `-` of what is gone. A container has not changed when one of its members has; of sets of
/// properties each property is named. Takes time for what differs, and hardly any for the rest.
pub fn changed_objects(old: &Element, new: &Element) -> Vec<String> {
    let mut names = Vec::new();
    let empty = Element::new("none");
    for before in old.children() {
        let after = new.child(before.name()).unwrap_or(&empty);
        compare(before, after, &mut names);
    }
    for after in new.children().filter(|s| old.child(s.name()).is_none()) {
        compare(&empty, after, &mut names);
    }
    merge_moves(old, new, &mut names);
    if names.len() > NAMED {
        let more = names.split_off(NAMED).len();
        names.push(format!("and {more} more"));
    }
    names
}

/// A resource that moved into or out of a container is neither new nor gone. It is listed only if it also changed.
fn merge_moves(old: &Element, new: &Element, names: &mut Vec<String>) {
    fn resources(configuration: &Element) -> BTreeMap<&str, &Element> {
        let all = configuration.child("resources").into_iter().flat_map(Element::descendants);
        all.filter(|e| is_member(e)).filter_map(|e| Some((e.id()?, e))).collect()
    }
    let with = |sign: char| -> BTreeSet<String> {
        names.iter().filter_map(|name| name.strip_prefix(sign)).map(str::to_string).collect()
    };
    let moved = &with('+') & &with('-');
    if moved.is_empty() {
        return;
    }
    let (before, after) = (resources(old), resources(new));
    names.retain(|name| !moved.contains(&name[1..]));
    let is_same =
        |id: &str| before.get(id).zip(after.get(id)).is_some_and(|(a, b)| own(a) == own(b));
    names.extend(moved.iter().filter(|id| !is_same(id)).map(|id| format!("~{id}")));
}

/// Compares the elements inside of two.
fn compare(old: &Element, new: &Element, names: &mut Vec<String>) {
    let (_, before, after) = old.differing(new);
    let (before, after) = (by_name(before), by_name(after));
    for (name, element) in &after {
        match before.get(name) {
            None => appeared('+', element, name, names),
            Some(was) if was != element => changed(was, element, name, names),
            Some(_) => {}
        }
    }
    for (name, element) in before.iter().filter(|(name, _)| !after.contains_key(*name)) {
        appeared('-', element, name, names);
    }
}

fn is_set(element: &Element) -> bool {
    matches!(element.name(), "cluster_property_set" | "meta_attributes")
}

fn appeared(sign: char, element: &Element, name: &str, names: &mut Vec<String>) {
    if is_set(element) {
        names.extend(by_name(element.nodes()).keys().map(|pair| format!("{sign}{pair}")));
        return;
    }
    names.push(format!("{sign}{name}"));
    if is_container(element) {
        let members = element.children().filter(|c| is_member(c));
        members.for_each(|m| appeared(sign, m, m.id().unwrap_or_default(), names));
    }
}

fn changed(old: &Element, new: &Element, name: &str, names: &mut Vec<String>) {
    if is_set(new) {
        return compare(old, new, names);
    }
    if !is_container(new) {
        return names.push(format!("~{name}"));
    }
    if own(old) != own(new) {
        names.push(format!("~{name}"));
    }
    let members = |e: &Element| {
        let mut only = e.clone();
        only.retain(is_member);
        only
    };
    compare(&members(old), &members(new), names);
}

fn is_member(element: &Element) -> bool {
    is_container(element) || element.name() == "primitive"
}

/// An element with the names of its members instead of what they are.
fn own(element: &Element) -> Element {
    let mut own = element.clone();
    for node in own.nodes_mut() {
        if let Child::Element(e) = node
            && is_member(e)
        {
            let name = Element::new(e.name()).with("id", e.id().unwrap_or_default());
            *node = Child::Element(name.into());
        }
    }
    own
}

/// Elements by the names that people know: of nodes and of properties that is not the id.
fn by_name(nodes: &[Child]) -> BTreeMap<&str, &Element> {
    fn named(node: &Child) -> Option<(&str, &Element)> {
        let Child::Element(element) = node else { return None };
        let name = match element.name() {
            "node" => element.attr("uname"),
            "nvpair" => element.attr("name"),
            _ => None,
        };
        Some((name.or(element.id()).unwrap_or(element.name()), element))
    }
    nodes.iter().filter_map(named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    fn changes(old: &str, new: &str) -> String {
        let configuration =
            |inside: &str| parse(&format!("<configuration>{inside}</configuration>")).unwrap();
        changed_objects(&configuration(old), &configuration(new)).join(" ")
    }

    #[test]
    fn objects_are_named_as_people_know_them() {
        let old = "<crm_config><cluster_property_set id='o'><nvpair id='1' name='a' value='1'/>\
                   <nvpair id='2' name='b' value='1'/></cluster_property_set></crm_config>\
                   <nodes><node id='1' uname='n1'/></nodes>\
                   <resources><primitive id='x'/><primitive id='y'/><primitive id='z'/></resources>";
        let new = old
            .replace("<nvpair id='2' name='b' value='1'/>", "<nvpair id='2' name='b' value='2'/>")
            .replace("uname='n1'/>", "uname='n1'><instance_attributes id='i'/></node>")
            .replace("<primitive id='y'/>", "<primitive id='q'/>");
        assert_eq!(changes(old, &new), "~b ~n1 +q -y");
        assert_eq!(changes(old, old), "");
        assert_eq!(changes("", old), "+a +b +n1 +x +y +z");
    }

    #[test]
    fn a_container_and_its_members_are_told_apart() {
        let group = |own: &str, members: &str| {
            format!("<resources><group id='g'{own}>{members}</group></resources>")
        };
        let old = group("", "<primitive id='a'/><primitive id='b'/>");
        assert_eq!(changes(&old, &group("", "<primitive id='a' x='1'/><primitive id='b'/>")), "~a");
        assert_eq!(changes(&old, &group(" x='1'", "<primitive id='a'/><primitive id='b'/>")), "~g");
        assert_eq!(changes(&old, &group("", "<primitive id='a'/>")), "~g -b");
        assert_eq!(changes(&old, ""), "-g -a -b");
        let ungrouped = "<resources><primitive id='a'/><primitive id='b' x='1'/></resources>";
        assert_eq!(changes(&old, ungrouped), "-g ~b");
        assert_eq!(changes(ungrouped, &old), "+g ~b");
    }

    #[test]
    fn a_long_list_is_counted() {
        let many: String = (10..50).map(|n| format!("<primitive id='p{n}'/>")).collect();
        let names = changes("", &format!("<resources>{many}</resources>"));
        assert!(names.starts_with("+p10 +p11") && names.ends_with("+p21 and 28 more"), "{names}");
    }
}
