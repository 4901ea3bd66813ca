//! Objects of the configuration as JSON, and the prediction of a refusal by the ACLs.

use crm_client::history::report::masked;
use crm_core::acl::Policy;
use crm_core::cib::Element;
use crm_language::configuration::{Configuration, Object};
use crm_language::{Style, is_member};
use serde_json::{Map, Value, json};

use crate::auth::users;

/// The style in which text loses nothing but secrets.
pub fn style(configuration: &Configuration, hidden: Vec<String>) -> Style {
    Style { hidden, ids: true, unicode: true, ..configuration.style() }
}

pub fn describe(configuration: &Configuration, object: &Object<'_>, style: &Style) -> Value {
    json!({
        "kind": object.kind.keyword(),
        "id": object.element.attr("uname").unwrap_or(object.id),
        "parent": object.parent.and_then(Element::id),
        "text": configuration.show(object, style),
        "element": tree(&masked(object.element, &style.hidden), true),
    })
}

pub fn describe_all(configuration: &Configuration, hidden: Vec<String>) -> Value {
    let style = style(configuration, hidden);
    configuration.objects().iter().map(|object| describe(configuration, object, &style)).collect()
}

/// Members of groups and clones are objects of their own, so their content is left out.
fn tree(element: &Element, is_top: bool) -> Value {
    let attributes: Map<String, Value> =
        element.attrs().map(|(name, value)| (name.into(), value.into())).collect();
    let children = element.children().filter(|_| is_top || !is_member(element));
    let children: Value = children.map(|child| tree(child, false)).collect();
    json!({ "tag": element.name(), "attributes": attributes, "children": children })
}

/// The user's ACLs; none if they do not apply, or if the user cannot read them.
pub fn policy(user: &str, cib: &Element) -> Option<Policy> {
    cib.at(&["configuration", "acls"])?
        .children()
        .next()
        .filter(|_| !users::is_administrator(user))?;
    Policy::of(cib, user, |group| users::is_in_group(user, group))
}

/// Why the daemon will refuse a change, as far as that can be predicted.
pub fn denial(user: &str, before: &Element, after: &Element) -> Option<String> {
    let policy = policy(user, before)?;
    // The new version is not the user's change.
    let mut changed = before.clone();
    for section in after.children() {
        *changed.child_or_insert(section.name()) = section.clone();
    }
    policy.allows(before, &changed).err().map(|denied| denied.to_string())
}
