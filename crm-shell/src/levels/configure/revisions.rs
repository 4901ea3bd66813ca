//! The configuration's own history: who changed it, when, how and why; and the ways back.

use std::time::Duration;

use crm_api::proto::{Revision, Version};
use crm_client::access::Note;
use crm_client::render::status::offset_time;
use crm_core::cib::{Element, merge, parse};
use crm_core::scalar::milliseconds;
use crm_language::configuration::Configuration;
use crm_language::message::Message;
use serde_json::json;

use crate::command::Call;
use crate::conflict;
use crate::editor::{self, Editor, open};
use crate::failure::{Failure, Outcome};
use crate::revision::{number, version};
use crate::session::Session;
use crate::what_if::preview;

/// Revisions that are listed if nobody asks for all.
const SHOWN: usize = 20;
/// Commits of the cluster itself begin so.
const BY_ITSELF: &str = "crmd";

/// The words of a command without `--reason TEXT` (or `-m TEXT`), and the text.
///
/// # Errors
/// There is none.
pub fn with_reason(call: &Call<'_>) -> Result<(Vec<String>, String), Failure> {
    let (mut words, mut reason) = (Vec::new(), String::new());
    let mut all = call.texts().into_iter().enumerate();
    while let Some((at, word)) = all.next() {
        if let Some(text) = word.strip_prefix("--reason=") {
            reason = text.to_string();
        } else if matches!(word.as_str(), "--reason" | "-m") {
            let missing = || Message::error(format!("{word} requires a text")).at(call.place(at));
            reason = all.next().map(|(_, text)| text).ok_or_else(missing)?;
        } else {
            words.push(word);
        }
    }
    Ok((words, reason))
}

/// How long a commit is on trial, as `commit confirmed` has it.
///
/// # Errors
/// It is no time.
pub fn trial(text: Option<&str>) -> Result<Duration, Failure> {
    let time = text.and_then(milliseconds).map(Duration::from_millis);
    time.filter(|time| *time >= Duration::from_secs(1)).ok_or_else(|| {
        Message::error("commit confirmed: expected a time")
            .help("for example 'commit confirmed 5m': the commit is rolled back after five minutes unless you run \
                   'confirm'")
            .into()
    })
}

fn named(call: &Call<'_>, word: &str) -> Result<Version, Failure> {
    version(word).ok_or_else(|| {
        let text = format!("{}: '{word}' is not a revision", call.command.name);
        let at = call.texts().iter().position(|w| w == word).unwrap_or(0);
        Message::error(text)
            .at(call.place(at))
            .help("a revision is a number; 'configure history' lists them")
            .into()
    })
}

fn in_json(revision: &Revision) -> serde_json::Value {
    json!({
        "revision": number(revision.version),
        "time": revision.time_ms / 1000,
        "author": revision.author,
        "node": revision.node,
        "command": revision.command,
        "reason": Some(&revision.reason).filter(|r| !r.is_empty()),
        "objects": revision.objects,
        "trial_s": Some(revision.trial_s).filter(|s| *s > 0),
        "settles": revision.settles.map(|v| number(Some(v))),
    })
}

fn line(revision: &Revision) -> String {
    let seconds = i64::try_from(revision.time_ms / 1000).unwrap_or(i64::MAX);
    let who = match revision.node.as_str() {
        "" => revision.author.clone(),
        node => format!("{}@{node}", revision.author),
    };
    let objects = revision.objects.join(" ");
    let mut text =
        format!("{:>6}  {}  {who}  {objects}", number(revision.version), offset_time(seconds));
    text.truncate(text.trim_end().len());
    text.push_str(&format!("\n        {}\n", revision.command));
    if !revision.reason.is_empty() {
        text.push_str(&format!("        why: {}\n", revision.reason));
    }
    text
}

/// `configure history`: the list of revisions, or one with its difference.
pub fn history(session: &mut Session, call: &Call<'_>) -> Outcome {
    editor::settle(session)?;
    match call.get(0) {
        None | Some("all") => list(session, call.get(0).is_some()),
        Some(word) => {
            let version = named(call, word)?;
            one(session, version)
        }
    }
}

fn list(session: &mut Session, all: bool) -> Outcome {
    let revisions = session.access.revisions(None)?.revisions;
    if session.printer.json {
        let values: Vec<_> = revisions.iter().map(in_json).collect();
        return session.printer.print_json(&values);
    }
    let shown = if all { revisions.len() } else { SHOWN };
    let mut text: String = revisions.iter().take(shown).map(line).collect();
    if revisions.len() > shown {
        let more = revisions.len() - shown;
        text.push_str(&format!("... and {more} older ones: 'configure history all'\n"));
    }
    if revisions.is_empty() {
        text.push_str("no commit is remembered yet\n");
    }
    session.page(&text);
    Ok(())
}

/// A revision with the configuration before and after it.
struct Step {
    revision: Revision,
    before: Element,
    after: Element,
}

fn step(session: &mut Session, version: Version) -> Result<Step, Failure> {
    let reply = session.access.revisions(Some(version))?;
    let document = |text: &str| {
        parse(text).map_err(|e| Failure::from(format!("the daemon's answer cannot be read: {e}")))
    };
    let (before, after) = (document(&reply.before)?, document(&reply.after)?);
    let revision = reply.revisions.into_iter().next().unwrap_or_default();
    Ok(Step { revision, before, after })
}

fn one(session: &mut Session, version: Version) -> Outcome {
    let Step { revision, before, after } = step(session, version)?;
    let (before, after) = (Configuration::new(&before), Configuration::new(&after));
    let hidden = session.options.hidden();
    if session.printer.json {
        let mut value = in_json(&revision);
        value["changes"] = json!(crm_language::diff::changes(&before, &after, &hidden));
        return session.printer.print_json(&value);
    }
    let mut text = format!("{}\n", line(&revision));
    text.push_str(&crm_language::diff::configurations(&before, &after, &hidden));
    if before.schema_name() != after.schema_name() {
        let (old, new) = (before.schema_name(), after.schema_name());
        text.push_str(&format!("- schema {old}\n+ schema {new}\n"));
    }
    session.page(&text);
    Ok(())
}

// === the ways back ===

/// `configure undo`: takes one commit back and keeps what came since.
pub fn undo(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (words, reason) = with_reason(call)?;
    let (words, dry) = without_dry_run(words);
    let version = match words.as_slice() {
        [] => last(session)?,
        [word] => named(call, word)?,
        _ => return Err(call.usage()),
    };
    begin(session)?;
    let Step { revision, before, after } = step(session, version)?;
    let hidden = session.options.hidden();
    let editor = open(session)?;
    let current = editor.now.clone();
    let (old, new) = (Configuration::new(&before), Configuration::new(&after));
    let merged = merge(new.root(), current.root(), old.root()).map_err(|both| {
        let sides = conflict::sides(&new, &current, &old, &hidden);
        let sides = sides.replace("  theirs:\n", "  since then:\n").replace("  yours:\n", "  reverted:\n");
        let number = number(revision.version);
        let text = format!(
            "revision {number} cannot be reverted: {} was changed again since then:\n{sides}",
            both.join(", ")
        );
        Message::error(text.trim_end().to_string()).help(format!(
            "take the later changes back first ('configure history' lists them), or all of them at once: \
             'configure rollback' with the revision before {number}"
        ))
    })?;
    let schema = match old.schema_name() == new.schema_name() {
        true => current.schema_name(),
        false => old.schema_name(),
    };
    put(editor, &merged, schema);
    let is_it = move |trial: Version| trial == version;
    let done = format!(
        "revision {} is reverted ({}); 'configure undo' applies it again",
        number(revision.version),
        revision.command
    );
    finish(session, Back { reason, dry, ends_trial: &is_it, done })
}

/// `configure rollback`: everything as it was at a revision.
pub fn rollback(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (words, reason) = with_reason(call)?;
    let (words, dry) = without_dry_run(words);
    let [word] = words.as_slice() else { return Err(call.usage()) };
    let version = named(call, word)?;
    begin(session)?;
    let Step { revision, after, .. } = step(session, version)?;
    let then = Configuration::new(&after);
    put(open(session)?, then.root(), then.schema_name());
    let key = |v: Version| (v.admin_epoch, v.epoch);
    let is_later = move |trial: Version| key(trial) > key(version);
    let done = format!(
        "the configuration is as it was at revision {}; 'configure undo' reverts the rollback",
        number(revision.version)
    );
    finish(session, Back { reason, dry, ends_trial: &is_later, done })
}

fn without_dry_run(mut words: Vec<String>) -> (Vec<String>, bool) {
    let before = words.len();
    words.retain(|w| w != "--dry-run");
    let dry = words.len() < before;
    (words, dry)
}

/// The newest commit that somebody has made, and that changed something.
fn last(session: &mut Session) -> Result<Version, Failure> {
    let revisions = session.access.revisions(None)?.revisions;
    let by_people = |r: &&Revision| !r.objects.is_empty() && !r.command.starts_with(BY_ITSELF);
    revisions
        .iter()
        .find(by_people)
        .and_then(|r| r.version)
        .ok_or_else(|| "there is nothing to undo: the history has no commits".into())
}

/// A way back is a commit of its own: what is typed and not committed would go along.
fn begin(session: &mut Session) -> Outcome {
    editor::settle(session)?;
    if session.editor.as_ref().is_some_and(Editor::is_changed) {
        return Err(Message::error("there are changes that are not committed")
            .help("'commit' or 'refresh' first")
            .into());
    }
    session.editor = None;
    Ok(())
}

fn put(editor: &mut Editor, configuration: &Element, schema: &str) {
    let mut document = editor.base.clone();
    *document.child_or_insert("configuration") = configuration.clone();
    document.set_attr("validate-with", schema);
    editor.now = Configuration::new(&document);
}

/// What a way back has to know beside the configuration that it leads to.
struct Back<'a> {
    reason: String,
    dry: bool,
    /// Which commits on trial it takes back.
    ends_trial: &'a dyn Fn(Version) -> bool,
    /// What is said in the end.
    done: String,
}

/// Shows what would come of it, and commits it.
fn finish(session: &mut Session, back: Back<'_>) -> Outcome {
    let trials = session.access.state(None).map(|state| state.trials).unwrap_or_default();
    let settles = trials.iter().filter_map(|t| t.version).find(|v| (back.ends_trial)(*v));
    let editor = open(session)?;
    if !editor.is_changed() && settles.is_none() {
        session.editor = None;
        session.note("the configuration is like that already");
        return Ok(());
    }
    editor.note = Note { reason: back.reason, settles, ..Note::default() };
    if back.dry {
        let outcome = preview(session);
        session.editor = None;
        return outcome;
    }
    if !session.interactive && !session.printer.json {
        // At the prompt every commit shows it.
        let disturbs = editor::announce(session)?;
        let question = "This affects running resources. Continue";
        if disturbs && session.attended && !session.ask(question) {
            session.editor = None;
            session.note("nothing was changed");
            return Ok(());
        }
    }
    let outcome = editor::commit(session, false).and_then(|()| editor::flush(session));
    if outcome.is_err() || session.editor.as_ref().is_some_and(Editor::is_changed) {
        // Refused, or somebody said no: what was wanted is not left in the editor.
        session.editor = None;
        return outcome;
    }
    session.note(back.done);
    Ok(())
}

/// `configure confirm`: what is on trial stays.
pub fn confirm(session: &mut Session, call: &Call<'_>) -> Outcome {
    let (words, reason) = with_reason(call)?;
    if !words.is_empty() {
        return Err(call.usage());
    }
    editor::settle(session)?;
    let trials = session.access.state(None)?.trials;
    if trials.is_empty() {
        return Err(Message::error("no commit waits to be confirmed")
            .help("'configure history' shows the outcome of the last one")
            .into());
    }
    for trial in trials {
        let version = trial.version.unwrap_or_default();
        let note = Note {
            command: "crm configure confirm".into(),
            reason: reason.clone(),
            ..Note::default()
        };
        session.access.confirm(version, &note)?;
        session.note(format!("revision {} stays", number(Some(version))));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_needs_a_time() {
        assert_eq!(trial(Some("5m")).unwrap(), Duration::from_secs(300));
        assert_eq!(trial(Some("90")).unwrap(), Duration::from_secs(90));
        for text in [None, Some("0"), Some("soon")] {
            assert!(trial(text).is_err(), "{text:?}");
        }
    }
}
