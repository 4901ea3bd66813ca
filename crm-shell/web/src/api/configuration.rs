//! Drafts. The client keeps a draft as a list of edits on top of a revision, and the server replays it.

use crm_client::predict::outlook::Outlook;
use crm_client::predict::{document, now};
use crm_core::cib::{Element, parse};
use crm_language::configuration::{Configuration, merge};
use crm_language::diff::{self, Change};
use crm_shell::failure::Failure;
use crm_shell::levels::configure::{load, rename_object, revisions};
use crm_shell::session::Session;
use crm_shell::{conflict, editor, revision};
use serde_json::{Value, json};

use super::{Call, Reply, forecast, items, objects, strings, written};
use crate::error::{Error, Result};
use crate::guard::{outdated, revision_of};
use crate::http::limits;
use crate::shell::{Shell, statement};

pub fn show(call: &Call) -> Result<Reply> {
    let mut shell = call.reading();
    let (cib, revision) = shell.cib()?;
    let objects = objects::describe_all(&Configuration::new(&cib), shell.session.options.hidden());
    Ok(json!({ "revision": revision, "objects": objects }).into())
}

fn apply_edit(session: &mut Session, edit: &Value) -> std::result::Result<(), Failure> {
    if let Some(new) = edit["rename"].as_str() {
        let has_more = ["text", "words", "merge"].iter().any(|field| edit.get(field).is_some());
        return match &strings(&edit["replace"])[..] {
            [old] if !has_more => {
                rename_object(session, old, new)?;
                editor::open(session)?.now.follow_rename(old, new);
                Ok(())
            }
            _ => Err("a rename needs one object in replace, and no other field".into()),
        };
    }
    let words = strings(&edit["words"]);
    if edit.get("text").is_some() && !words.is_empty() {
        return Err("an edit has either text or words".into());
    }
    if words.iter().any(|word| word.contains(['\n', '\r'])) {
        return Err("a word cannot contain a line break".into());
    }
    let text = edit["text"]
        .as_str()
        .map_or_else(|| statement(words.iter().map(String::as_str)), str::to_string);
    let editor = editor::open(session)?;
    let replaced = strings(&edit["replace"]);
    if let Some(id) =
        replaced.iter().find(|id| editor.now.find(id).or(editor.now.find_node(id)).is_none())
    {
        return Err(format!("{id} does not exist").into());
    }
    // A mask stands for the value so far, which an earlier edit may have set.
    editor.start = editor.now.clone();
    match (edit["merge"] == true, replaced.is_empty()) {
        (false, _) => load::put_back(session, text, &replaced, false),
        (true, true) => load::add_text(session, "edited text", text),
        (true, false) => Err("an edit cannot both merge and replace".into()),
    }
}

/// The configuration of an earlier revision, if the user may read the history and it is still there.
fn earlier(shell: &mut Shell, revision: &str) -> Option<Configuration> {
    let reply = shell.session.access.revisions(Some(revision::version(revision)?)).ok()?;
    parse(&reply.after).ok().map(|cib| Configuration::new(&cib))
}

/// Applies the edits in the session's editor, and merges them with later commits as the shell does. Returns the
/// current revision, and the error of an edit that cannot be applied.
fn replay(shell: &mut Shell, call: &Call) -> Result<(String, Option<Error>)> {
    let (expected, edits) = (call.text("revision"), items(&call.body["edits"]));
    if edits.len() > limits::EDITS {
        return Err(Error::invalid(format!(
            "a draft has at most {} edits; commit it in parts",
            limits::EDITS
        )));
    }
    let cib = shell.with(|session| Ok((*editor::open(session)?.base).clone()))?;
    let revision = revision_of(&cib, shell.session.access.as_mut())?;
    let current = Configuration::new(&cib);
    let base = match expected == revision {
        true => current.clone(),
        false => earlier(shell, expected)
            .ok_or_else(|| Error::conflict(outdated(expected, &revision)))?,
    };
    editor::open(&mut shell.session)?.now = base.clone();
    for edit in edits {
        if let Err(error) = shell.with(|session| apply_edit(session, edit)) {
            return Ok((revision, Some(error)));
        }
    }
    let hidden = shell.session.options.hidden();
    let editor = editor::open(&mut shell.session)?;
    if expected != revision {
        let merged = merge(base.root(), current.root(), editor.now.root()).map_err(|both| {
            let sides = conflict::sides(&base, &current, &editor.now, &hidden);
            Error::conflict(format!(
                "{} was also changed after revision {expected}:\n{sides}",
                both.join(", ")
            ))
        })?;
        let mut cib = cib;
        *cib.child_or_insert("configuration") = merged;
        editor.now = Configuration::new(&cib);
    }
    editor.start = current;
    Ok((revision, None))
}

/// The shell commands that make these changes.
fn equivalent(edits: &[Value], changes: &[Change]) -> String {
    let renames: Vec<(&str, &str)> =
        edits.iter().filter_map(|e| e["replace"][0].as_str().zip(e["rename"].as_str())).collect();
    let mut commands: Vec<String> =
        renames.iter().map(|(old, new)| format!("crm configure rename {old} {new}")).collect();
    let defined: Vec<&str> = changes.iter().filter_map(|change| change.after.as_deref()).collect();
    if !defined.is_empty() {
        commands.push(format!("crm configure load update - <<'EOF'\n{}\nEOF", defined.join("\n")));
    }
    let mut deleted: Vec<&str> =
        changes.iter().filter(|c| c.after.is_none()).map(|c| c.id.as_str()).collect();
    deleted.retain(|id| renames.iter().all(|(old, _)| old != id));
    if !deleted.is_empty() {
        commands.push(format!("crm configure delete --force {}", deleted.join(" ")));
    }
    commands.join("\n")
}

/// The CIB with the edited configuration, and what the cluster would do about it.
fn predict(base: &Element, edited: &Configuration) -> Result<(Element, Outlook)> {
    let changed = document(base, edited.root())?;
    let mut outlook = Outlook::of(&changed, &Default::default(), now())?.0;
    outlook.separate(base, now())?;
    Ok((changed, outlook))
}

pub fn preview(call: &Call) -> Result<Reply> {
    let mut shell = call.reading();
    let (revision, error) = replay(&mut shell, call)?;
    if let Some(error) = error {
        return Ok(json!({
            "revision": revision, "valid": false, "messages": error.messages, "objects": null, "changes": [],
            "command": "", "outlook": null, "denied": null, "forecast": null,
        })
        .into());
    }
    let verdict = shell.with(|session| editor::verify(session, false))?;
    let hidden = shell.session.options.hidden();
    let editor = editor::open(&mut shell.session)?;
    let changes = diff::changes(&editor.start, &editor.now, &hidden);
    let (mut outlook, mut denied) = (None, None);
    if verdict.shape == 0 && !call.flag("check_only") {
        let (changed, predicted) = predict(&editor.base, &editor.now)?;
        outlook = Some(predicted);
        denied = objects::denial(&call.identity.user, &editor.base, &changed);
    }
    let forecast = outlook.as_ref().map(|outlook| forecast::of(&editor.base, outlook));
    let command = equivalent(items(&call.body["edits"]), &changes);
    Ok(json!({
        "revision": revision, "valid": verdict.shape + verdict.other == 0, "messages": shell.messages,
        "objects": objects::describe_all(&editor.now, hidden), "command": command, "changes": changes,
        "outlook": outlook, "denied": denied, "forecast": forecast,
    })
    .into())
}

pub fn commit(call: &Call) -> Result<Reply> {
    let trial = call.body["confirm_within"]
        .as_str()
        .map(|time| revisions::trial(Some(time)))
        .transpose()?;
    let mut shell = call.writing();
    let (revision, error) = replay(&mut shell, call)?;
    if let Some(error) = error {
        return Err(error);
    }
    let editor = editor::open(&mut shell.session)?;
    forecast::check(call, || {
        Ok(forecast::of(&editor.base, &predict(&editor.base, &editor.now)?.1))
    })?;
    shell.terms.borrow_mut().expected = Some(revision);
    shell.terms.borrow_mut().note.command = "crm web: configure".into();
    shell.session.options.force = call.flag("force");
    shell.with(|session| {
        let note = &mut editor::open(session)?.note;
        (note.reason, note.trial) = (call.text("reason").into(), trial);
        editor::commit(session, false)?;
        editor::flush(session)
    })?;
    Ok(written(shell))
}
