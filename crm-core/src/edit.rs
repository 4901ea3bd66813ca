//! The editing primitives behind Pacemaker's CIB operations, shared by `cibadmin` and the proxy for remote hosts.

use crate::cib::{Child, Element};
use crate::xpath;

/// The sections of `configuration`.
pub const SECTIONS: [&str; 10] = [
    "crm_config",
    "nodes",
    "resources",
    "constraints",
    "rsc_defaults",
    "op_defaults",
    "acls",
    "fencing-topology",
    "tags",
    "alerts",
];

/// A `configuration` element with only the required sections.
pub fn empty_configuration() -> Element {
    let sections = ["crm_config", "nodes", "resources", "constraints"].map(Element::new);
    sections.into_iter().fold(Element::new("configuration"), Element::with_child)
}

/// The named section, if the document has it. Any other name selects the whole document.
pub fn section<'a>(cib: &'a Element, name: &str) -> Option<&'a Element> {
    match name {
        "configuration" | "status" => cib.child(name),
        _ if SECTIONS.contains(&name) => cib.at(&["configuration", name]),
        _ => Some(cib),
    }
}

/// The named section, created if it is missing; the whole document for `all`. None for an unknown name.
pub fn section_mut<'a>(cib: &'a mut Element, name: &str) -> Option<&'a mut Element> {
    match name {
        "all" => Some(cib),
        "configuration" | "status" => Some(cib.child_or_insert(name)),
        _ if SECTIONS.contains(&name) => {
            Some(cib.child_or_insert("configuration").child_or_insert(name))
        }
        _ => None,
    }
}

/// The objects in an input: the children of a section, or else the input itself.
pub fn objects(input: &Element) -> Vec<Element> {
    if SECTIONS.contains(&input.name()) {
        input.children().cloned().collect()
    } else {
        vec![input.clone()]
    }
}

/// A copy of an element without its content.
pub fn without_children(element: &Element) -> Element {
    let mut bare = element.clone();
    bare.nodes_mut().clear();
    bare
}

/// The result of an XPath query: a single match as it is, several inside `xpath-query`.
pub fn query_result(mut matches: Vec<Element>) -> Element {
    match matches.len() {
        1 => matches.remove(0),
        _ => matches.into_iter().fold(Element::new("xpath-query"), Element::with_child),
    }
}

/// The XPath of the element at a path of child positions.
pub fn node_path(root: &Element, path: &[usize]) -> String {
    (0..=path.len())
        .filter_map(|n| xpath::at(root, &path[..n]))
        .map(|e| match e.id() {
            Some(id) => format!("/{}[@id='{id}']", e.name()),
            None => format!("/{}", e.name()),
        })
        .collect()
}

fn same(a: &Element, b: &Element) -> bool {
    a.name() == b.name() && a.id() == b.id()
}

/// The first element with the tag and ID of `wanted`, `root` included.
pub fn find_same<'a>(root: &'a mut Element, wanted: &Element) -> Option<&'a mut Element> {
    if same(root, wanted) {
        return Some(root);
    }
    let inside = root.find_child_mut(|c| c.descendants().any(|e| same(e, wanted)))?;
    find_same(inside, wanted)
}

/// Sets the attributes of `new` on `old`, and merges its children into those with the same tag and ID, or adds them.
pub fn update(old: &mut Element, new: &Element) {
    for (name, value) in new.attrs() {
        old.set_attr(name, counted(name, value, old.attr(name)));
    }
    for child in new.children() {
        match old.find_child_mut(|c| same(c, child)) {
            Some(known) => update(known, child),
            None => old.push(child.clone()),
        }
    }
}

/// Expands `NAME++` and `NAME+=N` in the new value of the attribute `name`. Any other text is returned unchanged.
pub fn counted(name: &str, text: &str, old: Option<&str>) -> String {
    let step = match text.strip_prefix(name) {
        Some("++") => Some(1),
        Some(rest) => rest.strip_prefix("+=").and_then(|n| n.parse::<i64>().ok()),
        None => None,
    };
    let Some(step) = step else { return text.to_string() };
    let old: i64 = match old {
        Some("INFINITY") => 1_000_000,
        Some(number) => number.parse().unwrap_or(0),
        None => 0,
    };
    let sum = old.saturating_add(step);
    if sum >= 1_000_000 { "INFINITY".into() } else { sum.to_string() }
}

/// The element at a path of child positions.
pub fn at_mut<'a>(root: &'a mut Element, path: &[usize]) -> Option<&'a mut Element> {
    path.iter().try_fold(root, |e, at| e.children_mut().nth(*at))
}

/// Removes the element at a path of child positions.
pub fn remove_at(root: &mut Element, path: &[usize]) {
    let Some((last, parents)) = path.split_last() else { return };
    let Some(parent) = at_mut(root, parents) else { return };
    let mut elements =
        parent.nodes().iter().enumerate().filter(|(_, n)| matches!(n, Child::Element(_)));
    if let Some((at, _)) = elements.nth(*last) {
        parent.nodes_mut().remove(at);
    }
}

/// Removes the first element below `root` that has the tag and all attributes of `pattern`.
pub fn remove_matching(root: &mut Element, pattern: &Element) {
    let matches = |e: &Element| {
        e.name() == pattern.name()
            && pattern.attrs().all(|(name, value)| e.attr(name) == Some(value))
    };
    if let Some(at) = root.position(matches) {
        root.nodes_mut().remove(at);
    } else if let Some(inside) = root.find_child_mut(|c| c.descendants().skip(1).any(matches)) {
        remove_matching(inside, pattern);
    }
}
