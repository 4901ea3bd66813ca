//! The cluster properties, and the check of a value that is entered for one.

pub use crm_core::model::properties::{Kind, PROPERTIES, Property, find, names};

use crate::vocabulary::boolean;

/// Why a value does not fit a property; `None` if it does.
pub fn wrong_value(property: &Property, value: &str) -> Option<String> {
    let number = || value.parse::<i64>().is_err();
    match property.kind {
        Kind::Boolean => boolean(value).is_none().then(|| "expected true or false".into()),
        Kind::Integer => number().then(|| "expected a number".into()),
        Kind::Score => {
            crate::numeric_score(value).is_none().then(|| "expected a number or INFINITY".into())
        }
        Kind::Time => {
            let known = crm_core::scalar::milliseconds(value.trim_start_matches('-'));
            known.is_none().then(|| "expected a duration such as 60s".into())
        }
        Kind::OneOf(words) => {
            (!words.contains(&value)).then(|| format!("expected one of {}", words.join(", ")))
        }
        Kind::Text | Kind::Internal => None,
    }
}
