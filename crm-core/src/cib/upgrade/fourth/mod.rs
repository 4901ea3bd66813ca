//! From schema 3.10 to 4.0 (N-7). What the new schema cannot say is lost, and each loss is told; but
//! nothing comes into force that was not, and nothing that is meant for a time ends without a word.

mod classes;
mod constraints;
mod sets;

use std::collections::BTreeSet;

use crate::cib::Element;
use crate::rules::Moment;

pub(super) use classes::{has_former, without_former};
pub use sets::{Fate as PairFate, fate as pair_fate};

/// How the ids of what this upgrade adds begin, as in Pacemaker.
const NEW_ID: &str = "pcmk__3_10_upgrade-";

/// An upgrade under way.
struct Upgrade<'a> {
    /// The document as it was.
    old: &'a Element,
    now: Moment,
    /// What was taken out, for references that lead to it.
    removed: Vec<Element>,
    /// What is lost, as sentences.
    lost: Vec<String>,
}

/// The document in the words of schema 4.0, and what is lost.
pub(super) fn fourth_generation(old: &Element, now: Moment) -> Option<(Element, Vec<String>)> {
    let mut new = old.clone();
    let mut upgrade = Upgrade { old, now, removed: Vec::new(), lost: Vec::new() };
    let configuration = new.child_mut("configuration")?;
    upgrade.sets(configuration, "");
    upgrade.topology(configuration);
    constraints::ping_nodes(configuration);
    if let Some(resources) = configuration.child_mut("resources") {
        promotable(resources);
    }
    upgrade.constraints(configuration);
    upgrade.former_resources(configuration);
    mend_references(configuration, &upgrade.removed);
    constraints::permissions(configuration, old);
    if configuration
        .descendants()
        .any(|e| e.name() == "acl_permission" && e.attr("xpath").is_some())
    {
        upgrade.lost.push(
            "permissions (ACLs) that name places by xpath may no longer fit what has changed: look at them"
                .to_string(),
        );
    }
    Some((new, upgrade.lost))
}

impl Upgrade<'_> {
    /// Levels above 9 never counted.
    fn topology(&mut self, configuration: &mut Element) {
        let Some(topology) = configuration.child_mut("fencing-topology") else { return };
        topology.retain(|level| {
            let index = level.attr("index").and_then(crate::scalar::parse_int);
            index.is_none_or(|index| index <= 9)
        });
    }
}

/// What was called `master` is a clone that is promotable, whatever else it says.
fn promotable(resources: &mut Element) {
    for resource in resources.children_mut() {
        for container in resource.children_mut() {
            if let Some(number) = container.remove_attr("masters") {
                container.set_attr("promoted-max", number);
            }
        }
        if resource.name() != "master" {
            continue;
        }
        let id = format!(
            "{NEW_ID}promotable-legacy-{}-meta_attributes",
            resource.id().unwrap_or_default()
        );
        let pair = Element::new("nvpair")
            .with("id", format!("{id}-promotable"))
            .with("name", "promotable")
            .with("value", "true");
        let set = Element::new("meta_attributes").with("id", id).with("score", "INFINITY");
        resource.rename("clone");
        let own = std::mem::take(resource.nodes_mut());
        resource.push(set.with_child(pair));
        resource.nodes_mut().extend(own);
    }
}

/// What refers to something that was taken out gets it itself; what else refers to that, follows.
fn mend_references(configuration: &mut Element, removed: &[Element]) {
    fn mend(element: &mut Element, removed: &[Element], known: &mut BTreeSet<String>) {
        if let Some(id) = element.attr("id-ref").map(String::from)
            && !known.contains(&id)
            && let Some(found) = removed
                .iter()
                .flat_map(Element::descendants)
                .find(|e| e.id() == Some(&id) && e.name() == element.name())
        {
            *element = found.clone();
            known.insert(id);
        }
        element.children_mut().for_each(|child| mend(child, removed, known));
    }
    if removed.is_empty() || !configuration.descendants().any(|e| e.attr("id-ref").is_some()) {
        return;
    }
    let ids = configuration.descendants().filter_map(|e| e.id().map(String::from));
    let mut known = ids.collect();
    mend(configuration, removed, &mut known);
}

#[cfg(test)]
mod tests {
    use crate::cib::{Element, Upgraded, parse, upgrade_fully};
    use crate::rules::Moment;

    /// The upgrade of a configuration, on the first day of 2030.
    fn upgraded(configuration: &str) -> Upgraded {
        let text = format!(
            "<cib validate-with='pacemaker-3.9' epoch='1' num_updates='0' admin_epoch='0'>\
             <configuration><crm_config/><nodes/>{configuration}</configuration><status/></cib>"
        );
        let now = Moment { epoch: 1_893_456_000, offset: 0 };
        upgrade_fully(&parse(&text).unwrap(), now).unwrap()
    }

    fn date(id: &str, end: &str) -> String {
        format!("<rule id='{id}'><date_expression id='{id}-d' operation='lt' end='{end}'/></rule>")
    }

    fn lifetime(id: &str, end: &str) -> String {
        format!("<lifetime>{}</lifetime>", date(id, end))
    }

    fn names(cib: &Element) -> Vec<&str> {
        let constraints = cib.at(&["configuration", "constraints"]).unwrap();
        constraints.children().filter_map(Element::id).collect()
    }

    const RESOURCES: &str = "<resources><primitive id='a' class='lsb' type='x'/>\
                             <primitive id='b' class='lsb' type='x'/></resources>";

    #[test]
    fn what_has_no_end_stays_as_it_is_without_a_word() {
        let new = upgraded(&format!(
            "{RESOURCES}<constraints><rsc_colocation id='c' rsc='a' with-rsc='b' score='5'/>\
             <rsc_order id='o' first='a' then='b'/><rsc_location id='l' rsc='a' node='n' score='1'/>\
             </constraints>"
        ));
        assert_eq!(new.document.attr("validate-with"), Some("pacemaker-4.0"));
        assert_eq!(names(&new.document), ["c", "o", "l"]);
        assert!(new.lost.is_empty(), "{:?}", new.lost);
    }

    #[test]
    fn a_ban_for_a_time_keeps_its_score_and_its_end() {
        let ban = lifetime("t", "2031-01-01");
        let new = upgraded(&format!(
            "{RESOURCES}<constraints><rsc_location id='l' rsc='a' node='n' score='-INFINITY'>{ban}\
             </rsc_location></constraints>"
        ));
        let location = new.document.find_id("l").unwrap();
        let rule = location.child("rule").unwrap();
        assert_eq!(rule.attr("score"), Some("-INFINITY"));
        assert!(rule.find_id("t-d").is_some() && location.child("lifetime").is_none());
    }

    #[test]
    fn a_colocation_that_is_over_does_not_come_back() {
        let (over, holds) = (lifetime("t", "2029-01-01"), lifetime("u", "2031-01-01"));
        let new = upgraded(&format!(
            "{RESOURCES}<constraints><rsc_colocation id='c' rsc='a' with-rsc='b' score='5'>{over}\
             </rsc_colocation><rsc_colocation id='d' rsc='a' with-rsc='b' score='5'>{holds}\
             </rsc_colocation></constraints>"
        ));
        assert_eq!(names(&new.document), ["d"]);
        assert_eq!(new.lost.len(), 2);
    }

    #[test]
    fn a_phase_of_the_moon_is_never_there() {
        let new = upgraded(&format!(
            "{RESOURCES}<constraints><rsc_location id='l' rsc='a'><rule id='r' score='INFINITY'>\
             <date_expression id='d' operation='date_spec'><date_spec id='s' moon='0'/>\
             </date_expression></rule></rsc_location></constraints>"
        ));
        let date = new.document.find_id("s").unwrap();
        assert_eq!((date.attr("moon"), date.attr("years")), (None, Some("1")));
        assert_eq!(new.lost.len(), 1);
    }
}
