//! The shell commands that make the changes of a draft.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_language::configuration::{Configuration, Object};
use crm_language::draft::{Draft, Secret};
use crm_language::{Kind, Style, secrets, written};

use super::objects::Change;

fn subject<'a>(configuration: &'a Configuration, change: &Change) -> Option<Object<'a>> {
    match change.kind == Kind::Node.keyword() {
        true => configuration.find_node(&change.id),
        false => configuration.find(&change.id),
    }
}

/// The statement of an object in which each new secret is a reference to an environment variable.
fn with_variables(
    draft: &Draft,
    object: &Object<'_>,
    hidden: &[String],
    variables: &mut BTreeSet<String>,
) -> String {
    let mut element = object.element.clone();
    written::escape_values(&mut element);
    secrets::mask_unchanged(object.kind, &mut element, &draft.start, hidden, &mut |name| {
        Secret::new_variable(object.element.attr("uname").unwrap_or(object.id), name, variables)
    });
    let style = Style { unicode: true, verbatim: true, ..draft.now.style() };
    draft.now.show(&Object { element: &element, ..object.clone() }, &style)
}

/// Loading merges a set of properties or defaults, so the pairs that it loses are deleted one by one.
fn deletions(draft: &Draft, change: &Change) -> Vec<String> {
    let sets = subject(&draft.start, change).zip(subject(&draft.now, change));
    let Some((old, new)) = sets.filter(|(old, _)| old.kind.is_set()) else { return Vec::new() };
    let is_gone =
        |pair: &&Element| !new.element.children().any(|it| it.attr("name") == pair.attr("name"));
    let gone = old.element.children_named("nvpair").filter(is_gone).filter_map(Element::id);
    gone.map(|id| format!("cibadmin --delete --xml-text '<nvpair id=\"{id}\"/>'")).collect()
}

pub fn commands(
    draft: &Draft,
    renames: &[(&str, &str)],
    changes: &[Change],
    hidden: &[String],
) -> String {
    let mut commands: Vec<String> =
        renames.iter().map(|(old, new)| format!("crm configure rename {old} {new}")).collect();
    let mut variables = BTreeSet::new();
    let statement = |change: &Change| {
        let is_renamed = renames.iter().any(|(_, new)| *new == change.id);
        match subject(&draft.now, change).filter(|_| !change.secrets.is_empty() && !is_renamed) {
            Some(object) => Some(with_variables(draft, &object, hidden, &mut variables)),
            None => change.after.clone(),
        }
    };
    let defined = changes.iter().filter_map(statement).collect::<Vec<_>>().join("\n");
    if !variables.is_empty() {
        let names = Vec::from_iter(variables).join(", ");
        commands.push(format!(
            "# First export the new secrets as {names}.\ncrm apply - <<'EOF'\n{defined}\nEOF"
        ));
    } else if !defined.is_empty() {
        commands.push(format!("crm configure load update - <<'EOF'\n{defined}\nEOF"));
    }
    commands.extend(changes.iter().flat_map(|change| deletions(draft, change)));
    let mut deleted: Vec<&str> =
        changes.iter().filter(|c| c.after.is_none()).map(|c| c.id.as_str()).collect();
    deleted.retain(|id| renames.iter().all(|(old, _)| old != id));
    if !deleted.is_empty() {
        commands.push(format!("crm configure delete --force {}", deleted.join(" ")));
    }
    commands.join("\n")
}
