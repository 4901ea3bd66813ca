//! `apply --export`: the configuration as a file for `apply`, without holds, records and secrets.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::ownership::{self, Kind as Owned};
use crm_core::redact::{declared, secret_parts};
use crm_core::scalar::secret::{RULE, STORED, replace};
use crm_language::draft::{Secret, visit_values};
use crm_language::{Kind, Style, secrets};

use crate::editor::open;
use crate::failure::Outcome;
use crate::session::Session;

pub(super) fn print(session: &mut Session) -> Outcome {
    let (mut hidden, mut variables) = (session.options.hidden(), BTreeSet::new());
    hidden.extend(hidden.first().map(|_| RULE.to_string()));
    let mut exported = open(session)?.now.clone();
    exported.edit(|root| {
        ownership::remove(root, &[Owned::Hold, Owned::Record, Owned::Fact]);
        for declaration in root.descendants().filter_map(declared::declaration) {
            variables.extend(
                declaration
                    .split("${env:")
                    .skip(1)
                    .filter_map(|it| Some(it.split_once('}')?.0.to_string())),
            );
        }
        visit_values(root, "", &mut |pair, object| {
            refer_to_secrets(pair, object, &hidden, &mut variables)
        });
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
    pair: &mut Element,
    object: &str,
    hidden: &[String],
    variables: &mut BTreeSet<String>,
) {
    if let Some(id) = pair.attr("id-ref").map(|id| declared::plain_id(id).to_string()) {
        pair.set_attr("id-ref", id);
    }
    if let Some(value) = pair.attr("value").filter(|value| ![STORED, ""].contains(value)) {
        let variable = || Secret::new_variable(object, secrets::name(pair), variables);
        let value = declared::declaration(pair)
            .unwrap_or_else(|| replace(value, &secret_parts(pair, hidden), variable).into());
        pair.set_attr("value", value);
    }
    declared::mark(pair, None);
}
