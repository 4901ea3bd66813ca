//! Objects of the configuration as JSON, and the prediction of a refusal by the ACLs.

use std::collections::BTreeMap;

use crm_client::history::report::masked;
use crm_core::acl::Policy;
use crm_core::cib::Element;
use crm_language::configuration::{Configuration, Object};
use crm_language::{Style, diff, is_member};
use schemars::JsonSchema;
use serde::Serialize;

use crate::auth::users;

/// An element of the CIB.
#[derive(Serialize, JsonSchema)]
pub struct Xml {
    tag: String,
    attributes: BTreeMap<String, String>,
    children: Vec<Xml>,
}

/// An object of the configuration. Secrets are masked; a mask that is sent back stands for the current value.
#[derive(Serialize, JsonSchema)]
pub struct ConfigObject {
    kind: &'static str,
    id: String,
    parent: Option<String>,
    text: String,
    element: Xml,
}

/// What happens to one object.
#[derive(Serialize, JsonSchema)]
pub struct Change {
    #[schemars(with = "String", extend("enum" = ["added", "removed", "changed"]))]
    change: diff::Fate,
    kind: &'static str,
    pub id: String,
    title: String,
    secrets: Vec<String>,
    pub before: Option<String>,
    pub after: Option<String>,
}

pub fn changes(all: Vec<diff::Change>) -> Vec<Change> {
    let change = |c: diff::Change| Change {
        change: c.change,
        kind: c.kind,
        title: c.id.clone(),
        secrets: Vec::new(),
        id: c.id,
        before: c.before,
        after: c.after,
    };
    all.into_iter().map(change).collect()
}

/// The style in which text loses nothing but secrets.
pub fn style(configuration: &Configuration, hidden: Vec<String>) -> Style {
    Style { hidden, ids: true, unicode: true, ..configuration.style() }
}

pub fn describe(configuration: &Configuration, object: &Object<'_>, style: &Style) -> ConfigObject {
    ConfigObject {
        kind: object.kind.keyword(),
        id: object.element.attr("uname").unwrap_or(object.id).into(),
        parent: object.parent.and_then(Element::id).map(str::to_string),
        text: configuration.show(object, style),
        element: tree(&masked(object.element, &style.hidden), true),
    }
}

pub fn describe_all(configuration: &Configuration, hidden: Vec<String>) -> Vec<ConfigObject> {
    let style = style(configuration, hidden);
    configuration.objects().iter().map(|object| describe(configuration, object, &style)).collect()
}

/// Members of groups and clones are objects of their own, so their content is left out.
fn tree(element: &Element, is_top: bool) -> Xml {
    let children = element.children().filter(|_| is_top || !is_member(element));
    Xml {
        tag: element.name().into(),
        attributes: element.attrs().map(|(name, value)| (name.into(), value.into())).collect(),
        children: children.map(|child| tree(child, false)).collect(),
    }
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
