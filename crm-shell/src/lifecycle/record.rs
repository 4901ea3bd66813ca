//! The progress of an operation, kept in a property set so that any node can resume it.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::model::properties::written;

/// The values of a record by name.
pub type Values = BTreeMap<String, String>;

/// The record with this id, if there is one.
pub fn read(cib: &Element, id: &str) -> Option<Values> {
    let values = written::values(cib, id)?.into_iter();
    Some(values.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}
