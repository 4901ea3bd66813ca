//! For `crm why`: how checks add up to a placement.
//!
//! An agent that sets the node attribute NAME explains it in the attribute `NAME-why`.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::status;
use serde::Serialize;

/// The explanation of an attribute on one node.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Explanation {
    node: String,
    attribute: String,
    value: String,
    reason: String,
}

/// The attributes that place a resource or the group that it is in, or that it sets itself.
fn attributes<'a>(configuration: &'a Element, id: &'a str) -> BTreeSet<&'a str> {
    let contains = |it: &&Element| it.descendants().any(|inner| inner.id() == Some(id));
    let top =
        configuration.child("resources").into_iter().flat_map(Element::children).find(contains);
    let is_placed = |it: &&Element| {
        it.attr("rsc").is_some_and(|rsc| rsc == id || top.and_then(Element::id) == Some(rsc))
    };
    let locations =
        configuration.descendants().filter(|it| it.name() == "rsc_location").filter(is_placed);
    let used = locations
        .flat_map(Element::descendants)
        .filter_map(|it| it.attr("score-attribute").or(it.attr("attribute")));
    let inside = || top.into_iter().flat_map(Element::descendants);
    let named = inside()
        .filter(|it| matches!(it.attr("name"), Some("attribute" | "name")))
        .filter_map(|it| it.attr("value"));
    used.chain(named).chain(inside().filter_map(Element::id)).collect()
}

/// The explanations for a resource, on one node or on all. Each is followed by those of the failed checks that it names.
pub fn explanations(cib: &Element, id: &str, on: Option<&str>) -> Vec<Explanation> {
    let Some(configuration) = cib.child("configuration") else { return Vec::new() };
    let (wanted, mut all) = (attributes(configuration, id), Vec::new());
    for state in status::node_states(cib) {
        let Some(node) = state.name().filter(|node| on.is_none_or(|on| on == *node)) else {
            continue;
        };
        let value = |name: &str| state.attribute(name).map(str::to_owned);
        let explain = |name: &str| {
            let reason = value(&format!("{name}-why"))?;
            Some(Explanation {
                node: node.into(),
                attribute: name.into(),
                value: value(name).unwrap_or("unset".into()),
                reason,
            })
        };
        for explanation in wanted.iter().filter_map(|name| explain(name)) {
            let words: BTreeSet<&str> = explanation
                .reason
                .split([' ', '('])
                .filter(|word| !wanted.contains(word))
                .collect();
            let checks: Vec<_> = words
                .into_iter()
                .filter_map(explain)
                .filter(|it| it.value == "0" && it.reason != "0")
                .collect();
            all.push(explanation);
            all.extend(checks);
        }
    }
    all
}

/// The same for people.
pub fn render(explanations: &[Explanation]) -> String {
    let line = |it: &Explanation| {
        format!("  {}: {} is {} ({})\n", it.node, it.attribute, it.value, it.reason)
    };
    let lines: String = explanations.iter().map(line).collect();
    format!("Checks and priorities:\n{lines}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_of_a_group_is_explained_by_the_score_and_its_failed_checks() {
        let pairs = [
            ("s", "40011"),
            ("s-why", "BACKUP: priority 100 - 60 (web failed) + 0 (db passed) = 40"),
            ("web", "0"),
            ("web-why", "failed: exit status: 1"),
            ("db", "1"),
            ("db-why", "passed"),
        ];
        let pairs: String = pairs
            .iter()
            .map(|(name, value)| format!("<nvpair name='{name}' value='{value}'/>"))
            .collect();
        let text = format!(
            "<cib><configuration><resources><group id='g'><primitive id='ip'/></group><primitive id='other'/></resources>\
             <constraints><rsc_location id='l' rsc='g'><rule score-attribute='s'/></rsc_location></constraints></configuration>\
             <status><node_state uname='n1'><transient_attributes><instance_attributes>{pairs}</instance_attributes>\
             </transient_attributes></node_state></status></cib>"
        );
        let cib = crm_core::cib::parse(&text).unwrap();
        assert_eq!(
            render(&explanations(&cib, "ip", None)),
            "Checks and priorities:\n  n1: s is 40011 (BACKUP: priority 100 - 60 (web failed) + 0 (db passed) = 40)\n  \
             n1: web is 0 (failed: exit status: 1)\n"
        );
        assert_eq!(explanations(&cib, "other", None), []);
        assert_eq!(explanations(&cib, "ip", Some("n2")), []);
    }
}
