//! The configuration's own history: who changed it, when, how and why; and the ways back.

use crm_api::proto::{Revision, Version};
use crm_client::access::Note;
use crm_client::describe::offset_time;
use crm_client::failure::{Failure, Outcome};
use crm_client::revisions::{Step, number, to_json, version};
use crm_client::{Action, Client, Reversion, Terms};
use crm_core::cib::Element;
use crm_language::message::Message;

use crate::command::Call;
use crate::editor::{self, Editor, open};
use crate::request::with_client;
use crate::session::Session;
use crate::usage::Given;
use crate::what_if::preview;

/// Revisions that are listed if nobody asks for all.
const SHOWN: usize = 20;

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
        let values: Vec<_> = revisions.iter().map(to_json).collect();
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

fn one(session: &mut Session, version: Version) -> Outcome {
    let step = Step::read(session.access.as_mut(), version)?;
    let hidden = session.options.hidden();
    if session.printer.json {
        return session.printer.print_json(&step.to_json(&hidden));
    }
    let Step { revision, before, after } = step;
    let mut text = format!("{}\n", line(&revision));
    text.push_str(&crm_language::diff::configurations(&before, &after, &hidden));
    if before.schema_name() != after.schema_name() {
        let (old, new) = (before.schema_name(), after.schema_name());
        text.push_str(&format!("- schema {old}\n+ schema {new}\n"));
    }
    session.page(&text);
    Ok(())
}

/// `configure undo`: takes one commit back and keeps what came since.
pub fn undo(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let version = given.operand()?.map(|word| named(call, word.text)).transpose()?;
    revert(session, &given, |client, cib| client.undo(cib, version))
}

/// `configure rollback`: everything as it was at a revision.
pub fn rollback(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let word = given.operand()?.ok_or_else(|| call.usage())?;
    let version = named(call, word.text)?;
    revert(session, &given, |client, cib| client.rollback(cib, version))
}

/// Puts an undo or rollback into the editor, shows what it would cause, and commits it.
fn revert(
    session: &mut Session,
    given: &Given<'_>,
    compute: impl FnOnce(&mut Client<'_>, &Element) -> crm_client::Result<Reversion>,
) -> Outcome {
    editor::settle(session)?;
    // They would be committed with it.
    if session.editor.as_ref().is_some_and(Editor::is_changed) {
        return Err(Message::error("there are changes that are not committed")
            .help("'commit' or 'refresh' first")
            .into());
    }
    session.editor = None;
    let cib = Element::clone(&open(session)?.base);
    let Reversion { configuration, settles, since_ms, summary } =
        with_client(session, |client| compute(client, &cib))?;
    let editor = open(session)?;
    editor.now = configuration;
    if !editor.is_changed() && settles.is_none() {
        session.editor = None;
        session.note(Reversion::UNCHANGED);
        return Ok(());
    }
    editor.note =
        Note { reason: given.reason(), settles, reverts_since_ms: since_ms, ..Note::default() };
    if given.has("--dry-run") {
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
    session.note(summary);
    Ok(())
}

/// `configure confirm`: what is on trial stays.
pub fn confirm(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let reason = given.reason();
    if !given.operands.is_empty() {
        return Err(call.usage());
    }
    editor::settle(session)?;
    let note = Note { command: "crm configure confirm".into(), reason, ..Note::default() };
    let terms = Terms { expected: None, note };
    Ok(with_client(session, |client| client.apply(&Action::Confirm, terms)).map(drop)?)
}
