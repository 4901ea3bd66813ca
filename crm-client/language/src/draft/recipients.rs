//! The recipients of alarms. `crm cluster notify add` stores them in the configuration, so most files do not have them.

use std::collections::BTreeSet;

use crm_core::alerts::{MAIL, WEBHOOK};
use crm_core::cib::Element;

use crate::configuration::Configuration;
use crate::message::Message;

fn is_notification(element: &Element) -> bool {
    element.name() == "alert" && matches!(element.attr("path"), Some(MAIL | WEBHOOK))
}

fn ids(configuration: &Configuration) -> BTreeSet<String> {
    let alerts = configuration.root().child("alerts").into_iter().flat_map(Element::children);
    alerts
        .filter(|alert| is_notification(alert))
        .filter_map(Element::id)
        .map(String::from)
        .collect()
}

/// The alerts that pruning spares: all recipients, unless the files manage recipients themselves.
pub(super) fn spared<'a>(
    current: &Configuration,
    mut stated: impl Iterator<Item = &'a Element>,
) -> BTreeSet<String> {
    let are_managed = stated.any(is_notification);
    if are_managed { BTreeSet::new() } else { ids(current) }
}

/// The warning about the recipients that a change removes.
pub(super) fn lost(before: &Configuration, after: &Configuration) -> Option<Message> {
    let remaining = ids(after);
    let removed = Vec::from_iter(&ids(before) - &remaining).join(", ");
    if removed.is_empty() {
        return None;
    }

    let text = match remaining.is_empty() {
        true => format!("this removes {removed}, so nobody is notified of alarms any more"),
        false => format!("this removes {removed} from the recipients of alarms"),
    };
    Some(Message::warning(text).help("'crm cluster notify add' adds a recipient"))
}
