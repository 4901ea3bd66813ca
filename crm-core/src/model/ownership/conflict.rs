//! What the configuration records when a node has returned with changes or data of its own.
//!
//! A property set lists the changes that were set aside, until an administrator deletes it. A clone that was promoted on
//! both sides gets a constraint that keeps the other side's copies from being promoted.

use crate::cib::Element;
use crate::cib::schema::Schema;
use crate::model::properties::written;

/// The ID of the property set. Those of the constraints begin with it.
pub const MARKER: &str = "crm-conflict";
const BAN: &str = "crm-conflict-promotion-";
const REVISION: &str = "revision-";
/// How many conflicts the set lists. The oldest are dropped.
const LISTED: usize = 20;

pub(super) fn is_marker(element: &Element) -> bool {
    element.id().is_some_and(|id| id == MARKER || id.starts_with(BAN))
}

/// The unresolved conflicts, oldest first: the revision that has set changes aside, and a description of them.
pub fn listed(root: &Element) -> Vec<(&str, &str)> {
    let own = written::values(root, MARKER).unwrap_or_default();
    let pairs = written::pairs(root).filter(|(name, _)| own.contains_key(name));
    pairs.filter_map(|(name, what)| Some((name.strip_prefix(REVISION)?, what))).collect()
}

/// Adds a conflict to that list.
pub fn record(configuration: &mut Element, revision: &str, what: &str) {
    let before = configuration.clone();
    let mut all = listed(&before);
    all.push((revision, what));
    replace(configuration, &all);
}

/// Replaces that list.
pub fn replace(configuration: &mut Element, conflicts: &[(&str, &str)]) {
    let all: Vec<_> =
        conflicts.iter().map(|(revision, what)| (format!("{REVISION}{revision}"), *what)).collect();
    let newest = all.iter().skip(all.len().saturating_sub(LISTED));
    let pairs: Vec<_> = newest.map(|(name, what)| (name.as_str(), *what)).collect();
    written::replace_set(configuration, MARKER, &pairs);
}

/// Forbids the promotion of a clone on these nodes, in addition to those on which a conflict forbids it already.
pub fn ban_promotion(cib: &mut Element, clone: &str, nodes: &[&str]) {
    let before = cib.clone();
    let earlier = bans(&before).find(|ban| ban.clone == clone);
    // Release 0.4 has named the nodes that may be promoted instead. An administrator has to end that restriction.
    if earlier.as_ref().is_some_and(|ban| ban.nodes.is_empty()) {
        return;
    }

    let mut banned = earlier.map(|ban| ban.nodes).unwrap_or_default();
    banned.extend(nodes);
    banned.sort_unstable();
    banned.dedup();
    forbid_promotion(cib, &format!("{BAN}{clone}"), clone, &banned);
}

/// Adds or replaces the constraint with this ID, which forbids the promotion of a clone on these nodes.
pub fn forbid_promotion(cib: &mut Element, id: &str, clone: &str, nodes: &[&str]) {
    let schema = cib.attr("validate-with").and_then(Schema::named);
    let has_old_roles =
        schema.is_some_and(|schema| (Schema::OLDEST..Schema::Release(3, 7)).contains(&schema));
    let role = if has_old_roles { "Master" } else { "Promoted" };

    let mut rule = Element::new("rule")
        .with("id", format!("{id}-rule"))
        .with("role", role)
        .with("score", "-INFINITY")
        .with("boolean-op", "or");
    for (number, node) in nodes.iter().enumerate() {
        let expression = Element::new("expression")
            .with("id", format!("{id}-expression-{number}"))
            .with("attribute", "#uname")
            .with("operation", "eq")
            .with("value", *node);
        rule.push(expression);
    }

    let constraints = cib.child_or_insert("configuration").child_or_insert("constraints");
    constraints.retain(|constraint| constraint.id() != Some(id));
    constraints
        .push(Element::new("rsc_location").with("id", id).with("rsc", clone).with_child(rule));
}

/// A constraint that restricts the promotion of a clone after a conflict.
#[derive(Debug, PartialEq, Eq)]
pub struct Ban<'a> {
    /// The ID of the constraint.
    pub id: &'a str,
    /// The clone.
    pub clone: &'a str,
    /// The nodes whose copies are not promoted; empty if release 0.4 has made the constraint.
    pub nodes: Vec<&'a str>,
}

/// Those of a CIB.
pub fn bans(cib: &Element) -> impl Iterator<Item = Ban<'_>> {
    let all = cib.at(&["configuration", "constraints"]).into_iter().flat_map(Element::children);
    all.filter(|constraint| is_marker(constraint)).filter_map(|constraint| {
        let names_node = |part: &&Element| part.attr("operation") == Some("eq");
        let expressions = constraint.descendants().filter(names_node);
        Some(Ban {
            id: constraint.id()?,
            clone: constraint.attr("rsc")?,
            nodes: expressions.filter_map(|expression| expression.attr("value")).collect(),
        })
    })
}
