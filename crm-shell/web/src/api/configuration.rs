//! Drafts. The browser keeps a draft as a list of edits on top of a revision, and the server replays it.

use crm_client::access::Note;
use crm_client::{Changeset, Edit, Terms, revisions};
use crm_language::configuration::Configuration;
use crm_language::diff::{self, Change};
use crm_language::message::Message;
use crm_language::{is_bare, quote_word};
use serde_json::{Value, json};

use super::{Call, Reply, forecast, items, objects, strings, written};
use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::http::limits;

pub fn show(call: &Call) -> Result<Reply> {
    let mut connection = call.connect();
    let (cib, revision) = connection.cib()?;
    let objects = objects::describe_all(&Configuration::new(&cib), connection.settings.hidden);
    Ok(json!({ "revision": revision, "objects": objects }).into())
}

/// Words as one line of the crm language.
fn statement(words: &[String]) -> String {
    let quoted = |word: &String| match word.split_once('=') {
        Some((name, value)) if is_bare(name) => format!("{name}={}", quote_word(value)),
        _ => quote_word(word),
    };
    words.iter().map(quoted).collect::<Vec<_>>().join(" ")
}

fn parse(edit: &Value) -> std::result::Result<Edit, &'static str> {
    let (ids, words) = (strings(&edit["replace"]), strings(&edit["words"]));
    if let Some(new) = edit["rename"].as_str() {
        let has_more = ["text", "words", "merge"].iter().any(|field| edit.get(field).is_some());
        return match &ids[..] {
            [old] if !has_more => Ok(Edit::Rename { old: old.clone(), new: new.into() }),
            _ => Err("a rename needs one object in replace, and no other field"),
        };
    }
    if edit.get("text").is_some() && !words.is_empty() {
        return Err("an edit has either text or words");
    }
    if words.iter().any(|word| word.contains(['\n', '\r'])) {
        return Err("a word cannot contain a line break");
    }
    let text = edit["text"].as_str().map_or_else(|| statement(&words), str::to_string);
    match (edit["merge"] == true, ids.is_empty()) {
        (false, _) => Ok(Edit::Replace { ids, text }),
        (true, true) => Ok(Edit::Merge(text)),
        (true, false) => Err("an edit cannot both merge and replace"),
    }
}

/// The current revision, and the request's edits on top of it. The inner error is that of an invalid edit.
fn replay(connection: &mut Connection, call: &Call) -> Result<(String, Result<Changeset>)> {
    let edits = items(&call.body["edits"]);
    if edits.len() > limits::EDITS {
        return Err(Error::invalid(format!(
            "a draft has at most {} edits; commit it in parts",
            limits::EDITS
        )));
    }
    let cib = connection.with(|client| client.cib_for_change())?;
    let revision = connection.with(|client| client.revision(&cib))?;
    let edits: Vec<Edit> = match edits.iter().map(parse).collect() {
        Ok(edits) => edits,
        Err(text) => return Ok((revision, Err(Message::error(text).into()))),
    };
    let outcome =
        connection.with(|client| match client.changeset(cib, call.text("revision"), &edits) {
            Err(crm_client::Error::Rejected(text)) => Ok(Err(text)),
            other => other.map(Ok),
        })?;
    let rejected = |text| Error { messages: connection.messages.clone(), ..Error::invalid(text) };
    Ok((revision, outcome.map_err(rejected)))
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

pub fn preview(call: &Call) -> Result<Reply> {
    let mut connection = call.connect();
    let (revision, mut changeset) = match replay(&mut connection, call)? {
        (revision, Ok(changeset)) => (revision, changeset),
        (revision, Err(error)) => {
            return Ok(json!({
                "revision": revision, "valid": false, "messages": error.messages, "objects": null, "changes": [],
                "command": "", "outlook": null, "denied": null, "forecast": null,
            })
            .into());
        }
    };
    let verdict = connection.with(|client| Ok(client.verify(&mut changeset)))?;
    let Changeset { cib, draft } = &changeset;
    let (changes, outlook, denied) = if verdict.shape == 0 && !call.flag("check_only") {
        let preview = connection.with(|client| client.preview_changeset(&changeset))?;
        let denied = objects::denial(&call.identity.user, cib, &preview.written);
        (preview.changes, Some(preview.outlook), denied)
    } else {
        (diff::changes(&draft.start, &draft.now, &connection.settings.hidden), None, None)
    };
    let forecast = outlook.as_ref().map(|outlook| forecast::of(cib, outlook));
    let command = equivalent(items(&call.body["edits"]), &changes);
    Ok(json!({
        "revision": revision, "valid": verdict.shape + verdict.other == 0, "messages": connection.messages,
        "objects": objects::describe_all(&draft.now, connection.settings.hidden), "command": command,
        "changes": changes, "outlook": outlook, "denied": denied, "forecast": forecast,
    })
    .into())
}

pub fn commit(call: &Call) -> Result<Reply> {
    let within = call.body["confirm_within"].as_str();
    let trial = within.map(|time| revisions::confirmation_time(Some(time))).transpose()?;
    let mut connection = call.connect();
    let (revision, changeset) = replay(&mut connection, call)?;
    let mut changeset = changeset?;
    forecast::check(call, || {
        let preview = connection.with(|client| client.preview_changeset(&changeset))?;
        Ok(forecast::of(&changeset.cib, &preview.outlook))
    })?;
    let (command, reason) = ("crm web: configure".into(), call.text("reason").into());
    let note = Note { command, reason, trial, ..Note::default() };
    let terms = Terms { expected: Some(revision), note };
    connection.settings.force = call.flag("force");
    connection.with(|client| client.commit_changeset(&mut changeset, &terms))?;
    Ok(written(connection))
}
