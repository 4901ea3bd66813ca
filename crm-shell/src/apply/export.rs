//! `apply --export`: the configuration as a file for `apply`, without holds, records and secrets.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::ownership::{self, Kind as Owned};
use crm_language::draft::Secret;
use crm_language::{Kind, Style, is_member, matches_glob};

use crate::editor::open;
use crate::failure::Outcome;
use crate::session::Session;

/// The value of a parameter that is stored outside the CIB.
const STORED_ELSEWHERE: &str = "lrm://";

pub(super) fn print(session: &mut Session) -> Outcome {
    let (hidden, mut variables) = (session.options.hidden(), BTreeSet::new());
    let mut exported = open(session)?.now.clone();
    exported.edit(|root| {
        ownership::remove(root, &[Owned::Hold, Owned::Record, Owned::Fact]);
        for object in root.children_mut().flat_map(Element::children_mut) {
            let id = object.id().unwrap_or_default().to_string();
            refer_to_secrets(object, &id, &hidden, &mut variables);
        }
    });
    let style = Style { ids: true, ..exported.style() };
    let mut objects = exported.select(&[], &exported)?.objects;
    // The cluster maintains the entries of its members.
    objects.retain(|it| {
        it.kind != Kind::Node || it.element.children().any(|set| !set.nodes().is_empty())
    });
    let texts: Vec<String> = objects.iter().map(|object| exported.show(object, &style)).collect();
    session.printer.print(&texts.join("\n"));
    if !variables.is_empty() {
        let names = Vec::from_iter(variables).join(", ");
        session.note(format!(
            "secrets are not exported; to apply the file, set the environment variables {names}"
        ));
    }
    Ok(())
}

fn refer_to_secrets(
    element: &mut Element,
    object: &str,
    hidden: &[String],
    variables: &mut BTreeSet<String>,
) {
    let is_secret = |name: &&str| hidden.iter().any(|pattern| matches_glob(pattern, name));
    let has_value = element.attr("value").is_some_and(|value| value != STORED_ELSEWHERE);
    if let Some(name) = element.attr("name").filter(is_secret).filter(|_| has_value) {
        let plain = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
        let mut variable: String = format!("{object}_{name}").chars().map(plain).collect();
        while !variables.insert(variable.clone()) {
            variable.push('_');
        }
        return element.set_attr("value", Secret::Variable(&variable).to_string());
    }
    for child in element.children_mut() {
        let owner = child.id().filter(|_| is_member(child)).unwrap_or(object).to_string();
        refer_to_secrets(child, &owner, hidden, variables);
    }
}
