//! Objects of the configuration as JSON, and the prediction of a refusal by the ACLs.

use std::collections::BTreeMap;

use crm_core::acl::Policy;
use crm_core::cib::Element;
use crm_core::redact::masked;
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
    pub kind: &'static str,
    pub id: String,
    /// The name of a node, and otherwise the ID.
    title: String,
    pub before: Option<String>,
    pub after: Option<String>,
    /// The names of the masked values that are new or have changed.
    pub secrets: Vec<String>,
}

pub fn changes(all: Vec<diff::Change>) -> Vec<Change> {
    let change = |c: diff::Change| Change {
        change: c.change,
        kind: c.kind,
        id: c.id,
        before: c.before,
        after: c.after,
        title: c.title,
        secrets: c.secrets,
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

#[cfg(test)]
mod tests {
    use crm_client::access::FileAccess;
    use crm_client::{Action, Client};

    #[test]
    fn a_role_that_may_only_stop_is_told_that_it_may_not_restart() {
        let cib = crate::tests::CIB
            .replace(r#"name="stonith-enabled" value="false""#, r#"name="enable-acl" value="true""#)
            .replace(
                "<constraints/>",
                r#"<constraints/><acls><acl_role id="operator"><acl_permission id="r" kind="read" xpath="/cib"/>
                <acl_permission id="w" kind="write" xpath="//nvpair[@name='target-role']"/></acl_role>
                <acl_target id="an-operator"><role id="operator"/></acl_target></acls>"#,
            );
        let cib = crm_core::cib::parse(&cib).unwrap();
        let denial = |action| {
            let preview =
                Client::new(&mut FileAccess::in_memory(cib.clone())).preview(&cib, &action);
            super::denial("an-operator", &cib, &preview.unwrap().written)
        };
        assert_eq!(denial(Action::Stop(vec!["db".into()])), None);
        assert!(denial(Action::Restart(vec!["db".into()])).unwrap().contains("cli-restart-db"));
    }
}
