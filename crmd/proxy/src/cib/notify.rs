//! Notifications for clients that keep a copy of the CIB, such as `crm_mon` and sbd.

use crm_core::cib::{Element, Patch, Version, parse};
use crm_core::edit;

/// The notification that turns `old` into `new`; none if they are equal. A client that cannot apply it queries the
/// whole CIB again.
pub(super) fn between(old: &Element, new: &Element) -> Option<Element> {
    let patch = Some(Patch::between(old, new)).filter(|patch| !patch.is_empty())?;
    let mut diff = parse(&patch.to_xml(Version::of(old), Version::of(new))).ok()?;
    // Pacemaker applies a modification from the resulting element, not from the list of changed attributes.
    for change in diff.children_mut().filter(|change| change.attr("operation") == Some("modify")) {
        let result = edit::without_children(follow(new, change.attr("path")?)?);
        change.push(Element::new("change-result").with_child(result));
    }
    let notification =
        Element::new("notify").with("t", "cib_notify").with("subt", "cib_diff_notify");
    let notification = notification.with("cib_op", "cib_apply_diff").with("cib_rc", "0");
    Some(notification.with_child(Element::new("cib_update_result").with_child(diff)))
}

/// The element at a patch's path, whose steps have the form `tag` or `tag[@id='ID']`.
fn follow<'a>(root: &'a Element, path: &str) -> Option<&'a Element> {
    path.split('/').skip(2).try_fold(root, |parent, step| {
        let (tag, id) = match step.split_once("[@id='") {
            Some((tag, id)) => (tag, id.strip_suffix("']")),
            None => (step.split('[').next()?, None),
        };
        parent.children().find(|child| child.name() == tag && child.id() == id)
    })
}
