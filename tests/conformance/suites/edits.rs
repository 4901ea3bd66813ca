//! An edit changes only what was edited. The objects of the regression suite are opened as text, as the words of a
//! form and as typed JSON, and saved again: first as they are, then with one value changed.

use std::collections::BTreeSet;

use crm_core::cib::{self, Element};
use crm_language::agents::Installed;
use crm_language::configuration::{Configuration, Object};
use crm_language::draft::{self, Checks, Draft, Editing};
use crm_language::{Kind, Style, is_member, secrets};
use crm_lrm::AgentPaths;
use crm_tests::conformance::Suite;
use crm_tests::harness::Test;
use crm_web::typed;
use libtest_mimic::Failed;

/// The tests of this suite.
pub fn tests() -> Vec<Test> {
    vec![Test::needing("only_what_was_edited_changes", Suite::find, |suite| all(&suite))]
}

#[derive(Clone, Copy, Debug)]
enum Editor {
    Text,
    Form,
    Typed,
}

/// What an object consists of, without its values and repetitions. One object of each shape is enough.
fn shape(element: &Element) -> String {
    let names: Vec<&str> = element.attrs().map(|(name, _)| name).collect();
    let parts =
        element.children().map(|it| if is_member(it) { it.name().into() } else { shape(it) });
    let mut parts: Vec<String> = parts.collect();
    parts.dedup();
    let has_comment = element.nodes().len() > element.children().count();
    format!("{} {names:?} {has_comment} ({})", element.name(), parts.concat())
}

/// The ID of an element of the object, and an attribute of it that takes a number.
fn field(object: &Object<'_>) -> Option<(String, &'static str)> {
    let mut own = object.element.clone();
    own.retain(|it| !is_member(it));
    let count = |name: Option<&str>| own.descendants().filter(|it| it.attr("name") == name).count();
    let attribute = |it: &Element| match it.name() {
        "nvpair" if count(it.attr("name")) == 1 => Some("value"),
        "op" => Some("timeout"),
        "rsc_location" | "rsc_colocation" | "rule" => Some("score"),
        _ => None,
    };
    let mut fields = own.descendants().filter_map(|it| {
        let name = attribute(it).filter(|name| it.attr(name).is_some())?;
        Some((it.id()?.to_string(), name))
    });
    fields.next()
}

/// Saves an object as `wanted` has it, in the way of an editor. None if the editor cannot show the object or the change.
fn save(
    editor: Editor,
    editing: &mut Editing<'_>,
    object: &Object<'_>,
    wanted: &Element,
) -> Option<draft::Result<()>> {
    let (start, hidden) = (&editing.draft.start, editing.hidden.to_vec());
    let ids = [object.element.attr("uname").unwrap_or(object.id).to_string()];
    let masked = |element: &Element| {
        let mut copy = element.clone();
        secrets::mask(&mut copy, &hidden);
        copy
    };
    let (mut old, new) = (masked(object.element), masked(wanted));
    let is_changed = object.element != wanted;
    if is_changed && old == new {
        return None;
    }
    let text = |ids| {
        let style = Style { ids, unicode: true, hidden: hidden.clone(), ..start.style() };
        start.show(&Object { element: wanted, ..object.clone() }, &style)
    };
    match editor {
        Editor::Text => Some(editing.replace(&ids, text(true), false)),
        Editor::Form => {
            let text = text(false);
            let words: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
            (!text.starts_with("xml ")).then(|| editing.replace_fields(&ids, words.join("\n")))
        }
        Editor::Typed => {
            let read = |element| typed::read(object.kind, element).map_err(|e| e.to_string());
            let value = read(&new);
            if object.kind == Kind::User || is_changed && read(&old) == value {
                return None;
            }
            let written = value
                .and_then(|it| typed::write(object.kind, it, &mut old).map_err(|e| e.to_string()));
            Some(written.map_err(Into::into).and_then(|()| editing.put_element(object.kind, &old)))
        }
    }
}

/// Returns what went wrong for each edit that was possible.
fn edits(
    start: &Configuration,
    object: &Object<'_>,
    agents: &mut Installed,
) -> Vec<Option<String>> {
    let hidden = [crm_core::redact::RULE.to_string()];
    let mut goals = vec![(start.root().clone(), object.element.clone())];
    if let Some((id, name)) = field(object) {
        let (mut root, mut element) = goals[0].clone();
        for copy in [&mut root, &mut element] {
            copy.find_id_mut(&id).into_iter().for_each(|it| it.set_attr(name, "4711"));
        }
        goals.push((root, element));
    }
    let (mut outcomes, mut draft) = (Vec::new(), Draft::new(start.clone()));
    for (at, (root, wanted)) in goals.iter().enumerate() {
        for editor in [Editor::Text, Editor::Form, Editor::Typed] {
            let (hidden, checks, messages) = (&hidden[..], Checks::Never, Vec::new());
            let mut editing = Editing {
                draft: &mut draft,
                agents,
                hidden,
                checks,
                force: false,
                is_live: false,
                messages,
            };
            let Some(outcome) = save(editor, &mut editing, object, wanted) else { continue };
            let is_right = outcome.is_ok() && draft.now.root() == root;
            outcomes.push((!is_right).then(|| {
                let found = draft.now.find(object.id).map(|it| it.element.to_string());
                format!(
                    "{editor:?} with {at} changes: {outcome:?}\n{wanted}\n{}",
                    found.unwrap_or_default()
                )
            }));
            if draft.now.root() != start.root() {
                draft.now = start.clone();
            }
        }
    }
    outcomes
}

fn all(suite: &Suite) -> Result<(), Failed> {
    let mut agents =
        Installed::new(&[]).with_paths(AgentPaths { ocf: Vec::new(), ..AgentPaths::default() });
    let (mut shapes, mut count, mut wrong) = (BTreeSet::new(), 0, Vec::new());
    for case in &suite.cases {
        let text = std::fs::read_to_string(suite.input(case))?;
        let start = Configuration::new(&cib::parse(&text)?);
        for object in start.objects().iter().filter(|it| shapes.insert(shape(it.element))) {
            let outcomes = edits(&start, object, &mut agents);
            count += outcomes.len();
            wrong.extend(
                outcomes
                    .into_iter()
                    .flatten()
                    .map(|it| format!("{} {}: {it}", case.name, object.id)),
            );
        }
    }
    if count < 2000 {
        return Err(format!("only {count} edits were made").into());
    }
    match wrong.len() {
        0 => Ok(()),
        n => {
            Err(format!("{n} of {count} edits are wrong\n{}", wrong[..n.min(40)].join("\n")).into())
        }
    }
}
