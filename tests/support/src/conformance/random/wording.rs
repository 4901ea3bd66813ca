//! Other words for what a document says already: spellings of truth, scores and intervals, and
//! blocks that are written once and referred to.

use crm_core::cib::{Child, Element};

use super::Draft;

pub(super) fn vary(draft: &mut Draft, configuration: &mut Element) {
    if draft.feature(12, "spellings") {
        respell(draft, configuration);
    }
    if draft.feature(10, "shared blocks") {
        share(draft, configuration);
    }
}

fn respell(draft: &mut Draft, element: &mut Element) {
    let attributes: Vec<(String, String)> =
        element.attrs().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    for (name, value) in attributes {
        let words = other_words(element.name(), &name, &value);
        if !words.is_empty() && draft.chance(50) {
            element.set_attr(&name, draft.pick(words));
        }
    }
    for child in element.children_mut() {
        respell(draft, child);
    }
}

/// What may stand for `value`. Attributes know two spellings of truth, values of pairs many.
fn other_words(element: &str, attribute: &str, value: &str) -> &'static [&'static str] {
    match (element, attribute, value) {
        ("nvpair", "value", "true") => &["yes", "on", "1", "y", "TRUE", "Yes"],
        ("nvpair", "value", "false") => &["no", "off", "0", "n", "FALSE", "No"],
        ("nvpair", "value", "INFINITY") => &["+INFINITY", "1000000", "4000000000"],
        ("nvpair", "value", "60s" | "60") => &["1m", "PT1M", "60000ms", "PT60S", " 60s"],
        ("nvpair", "value", "10s") => &["10", "PT10S", "10000ms", "10 s"],
        (_, "score", "INFINITY") => &["+INFINITY", "1000000", "2000000000"],
        (_, "score", "-INFINITY") => &["-1000000", "-1000001"],
        (_, "score", "100") => &["+100", "0100"],
        (_, "score", "500") => &["999999", "600000"],
        (_, "score", "-100") => &["-999999", "-400000"],
        ("op", "interval" | "timeout", "10s") => &["10", "PT10S", "10000ms", "10sec", "10000msec"],
        ("op", "interval" | "timeout", "30s") => &["30", "PT30S", "30000ms", "30000000us"],
        ("op", "interval" | "timeout", "1h") => &["60m", "PT1H", "3600", "60min", "1hr", "PT60M"],
        ("op", "interval", "0") => &["0s", "0ms", "PT0S"],
        (
            "op" | "resource_set" | "rsc_order",
            "enabled" | "sequential" | "require-all" | "symmetrical",
            "false",
        ) => &["0"],
        _ => &[],
    }
}

/// Lets resources use the blocks of others, and constraints the rules of others.
fn share(draft: &mut Draft, configuration: &mut Element) {
    for (tag, users) in [
        ("meta_attributes", &["primitive", "group", "clone"][..]),
        ("instance_attributes", &["primitive"]),
        ("operations", &["primitive"]),
        ("rule", &["rsc_location"]),
    ] {
        let owned = |e: &&Element| users.contains(&e.name());
        let blocks = configuration.descendants().filter(owned).flat_map(Element::children);
        let ids: Vec<String> = blocks
            .filter(|block| block.name() == tag && !makes_a_node(block))
            .filter_map(|block| block.id().map(String::from))
            .collect();
        if !ids.is_empty() {
            refer(draft, configuration, tag, users, &ids);
        }
    }
}

/// Two resources cannot be the same guest.
fn makes_a_node(block: &Element) -> bool {
    block.children().any(|pair| pair.attr("name") == Some("remote-node"))
}

fn refer(draft: &mut Draft, element: &mut Element, tag: &str, users: &[&str], ids: &[String]) {
    let own = element.child(tag).is_some();
    // Blocks may stand beside each other, a resource has one list of operations, and a rule takes
    // the place of another.
    let fits = match tag {
        "operations" => !own,
        "rule" => own,
        _ => true,
    };
    if users.contains(&element.name()) && fits && draft.chance(40) {
        let reference = Element::new(tag).with("id-ref", draft.pick(ids));
        element.push(reference);
        // Which stands behind all rules.
        element.nodes_mut().sort_by_key(
            |child| matches!(child, Child::Element(child) if child.name() == "lifetime"),
        );
    }
    for child in element.children_mut() {
        refer(draft, child, tag, users, ids);
    }
}
