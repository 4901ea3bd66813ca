//! Names and values of meta attributes.

use crm_core::cib::Element;
use crm_core::scalar::{parse_bool, parse_duration};

use super::Finding;
use crate::properties::{Kind, Property};
use crate::vocabulary::nearest;

/// Checks the pairs of one set. An unknown name may be the user's own attribute and gets a warning. A value that
/// does not fit its type is an error, because the scheduler would silently use another one.
pub(super) fn check(id: &str, set: &Element, known: &[&[Property]], what: &str) -> Vec<Finding> {
    let known = || known.iter().flat_map(|list| list.iter());
    let finding = |pair: &Element| {
        let name = pair.attr("name")?;
        let finding = match known().find(|property| property.name == name) {
            Some(property) if is_old_default(name, pair.attr("value")?) => {
                let text =
                    format!("{id}: {name}=default is deprecated, and means {}", property.default);
                Finding::warning(text).help("write that value, or delete the attribute")
            }
            Some(property) => {
                let value = pair.attr("value")?;
                Finding::error(format!("{id}: {name}='{value}': {}", wrong_value(property, value)?))
            }
            None => {
                let near = nearest(name, known().map(|property| property.name));
                let near = near.map(|c| format!("; did you mean '{c}'?")).unwrap_or_default();
                Finding::warning(format!("{id}: '{name}' is not a known {what}{near}"))
            }
        };
        Some(finding.about_attribute(name))
    };
    set.children_named("nvpair").filter_map(finding).collect()
}

/// Accepts every spelling that the scheduler reads.
fn wrong_value(property: &Property, value: &str) -> Option<String> {
    if matches!(property.kind, Kind::Time) && super::has_unknown_unit(value) {
        return Some("expected a duration such as 60s, 5min or 2h".into());
    }
    let is_score = || {
        crate::numeric_score(&value.to_uppercase()).is_some()
            || matches!(value, "red" | "yellow" | "green")
    };
    let is_valid = match property.kind {
        _ if value.is_empty() || value == "#default" => true,
        Kind::Boolean => parse_bool(value).is_some(),
        Kind::Score => is_score(),
        Kind::Integer => property.name == "priority" && is_score(),
        Kind::Time => parse_duration(value).is_some(),
        Kind::OneOf(words) => words.iter().any(|word| word.eq_ignore_ascii_case(value)),
        Kind::Text | Kind::Internal => true,
    };
    let wrong = crate::properties::wrong_value(property, value).filter(|_| !is_valid)?;
    let words: &[&str] = match property.kind {
        Kind::OneOf(words) => words,
        Kind::Boolean => &["true", "false"],
        _ => &[],
    };
    Some(match nearest(value, words.iter().copied()) {
        Some(near) => format!("{wrong}; did you mean '{near}'?"),
        None => wrong,
    })
}

/// The scheduler reads the word `default` in these attributes as their built-in default.
fn is_old_default(name: &str, value: &str) -> bool {
    matches!(name, "is-managed" | "maintenance" | "migration-threshold" | "resource-stickiness")
        && value.eq_ignore_ascii_case("default")
}
