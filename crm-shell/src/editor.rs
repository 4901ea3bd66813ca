//! Editing the configuration in a session: opening, checking, committing.

mod state;
mod steps;

use std::rc::Rc;

use crm_client::Before;
use crm_client::access::shadow;
use crm_client::failure::{Failure, Outcome};
use crm_client::predict::{Outlook, Predictor, Snapshot};
use crm_core::cib::Element;
use crm_core::model::properties::name::{INFRASTRUCTURE, VERSION};
use crm_core::rules::Moment;
use crm_language::configuration::{Configuration, Consequence};
use crm_language::draft::{self, Editing, Verdict};
use crm_language::message::Source;
use crm_language::{Reference, SchemaVersion, Statement, Word, World as _, legacy};

use crate::request::{advise, with_client};
use crate::session::Session;

pub use state::Editor;
use steps::Step;

/// The configuration that is being edited; read now if it was not yet.
///
/// # Errors
/// The CIB cannot be read.
pub fn open(session: &mut Session) -> Result<&mut Editor, Failure> {
    if session.editor.is_none() {
        let cib = with_client(session, |client| client.cib_for_change())?;
        session.editor = Some(Editor::new(cib));
    }
    match &mut session.editor {
        Some(editor) => Ok(editor),
        None => Err("the configuration cannot be opened".into()),
    }
}

/// Works on the configuration that is being edited, and prints the diagnostics.
///
/// # Errors
/// The CIB cannot be read, or `work` has failed.
pub fn edit<T>(
    session: &mut Session,
    work: impl FnOnce(&mut Editing<'_>) -> draft::Result<T>,
) -> Result<T, Failure> {
    open(session)?;
    let Session { editor: Some(editor), agents, options, access, printer, .. } = session else {
        return Err("the configuration cannot be opened".into());
    };
    let mut editing = Editing {
        draft: &mut editor.draft,
        agents: agents.as_mut(),
        hidden: &options.hidden(),
        checks: options.checks,
        force: options.force,
        is_live: access.is_live(),
        messages: Vec::new(),
    };
    let outcome = work(&mut editing);
    editing.messages.iter().for_each(|message| printer.say(message));
    Ok(outcome?)
}

/// Adds what a statement defines, and prints what its check finds.
///
/// # Errors
/// The statement is wrong, or cannot be added.
pub fn define(session: &mut Session, words: &[Word], source: &Rc<Source>) -> Outcome {
    let statements = edit(session, |editing| {
        let statement = editing.parse(words, source)?;
        let mut statements = editing.convert(statement);
        statements.iter_mut().for_each(|statement| editing.normalize(statement));
        Ok(statements)
    })?;
    let checks_at_once = session.options.value("check_frequency") != "on-verify";
    for mut statement in statements {
        if let Some(better) = &statement.deprecated {
            let old = words.first().map_or("ms", |w| &w.text);
            session.warn(format!("'{old}' is the old notation; write \"{better}\""));
        }
        crate::advice::follow(session, &mut statement.element);
        convert_old_properties(session, &mut statement)?;
        edit(session, |editing| {
            let id = editing.add(statement, words, source)?;
            if checks_at_once {
                editing.check_object(&id);
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// Converts the properties of old clusters as `load` does, and names each. A batch for a file whose schema refuses them
/// fails instead, as it does in crmsh.
fn convert_old_properties(session: &mut Session, statement: &mut Statement) -> Outcome {
    // Such a statement was printed by a cluster, not typed.
    let is_dump = statement.element.children().any(|pair| pair.attr("name") == Some(VERSION));
    let (schema, is_replaced) = (
        open(session)?.now.schema(),
        legacy::replaced_properties(&statement.element).next().is_some(),
    );
    let converts = is_dump && (session.interactive || session.access.is_live())
        || is_replaced && (session.access.is_live() || schema >= SchemaVersion(4, 0));
    if !converts || schema < SchemaVersion(3, 0) {
        return Ok(());
    }
    let (defaults, changes) = legacy::todays_properties(std::iter::once(&mut *statement));
    changes.into_iter().for_each(|change| session.note(change));
    if is_dump && session.access.is_live() {
        let own = [VERSION, INFRASTRUCTURE];
        statement.element.retain(|pair| pair.attr("name").is_none_or(|name| !own.contains(&name)));
        session.note(format!(
            "{VERSION} and {INFRASTRUCTURE} are left out: the cluster writes them itself"
        ));
    }
    for (kind, name, value) in defaults {
        let pair = Element::new("nvpair").with("name", name).with("value", value);
        let mut set = Statement::new(kind, Element::new(kind.tag()).with_child(pair));
        set.id = kind.default_id().map(Reference::unplaced);
        open(session)?.now.add(set).map_err(|e| e.to_string())?;
    }
    Ok(())
}

/// Checks everything; with `all`, objects that were not changed too.
///
/// # Errors
/// The CIB cannot be read.
pub fn verify(session: &mut Session, all: bool) -> Result<Verdict, Failure> {
    let interactive = session.interactive;
    open(session)?;
    let is_partial = session.access.sight().is_ok_and(|sight| sight.is_partial());
    edit(session, |editing| {
        editing.draft.is_partial = is_partial;
        if interactive {
            // What was reported when it was typed has scrolled away by now.
            editing.draft.forget_findings();
        }
        Ok(editing.verify(all, Moment::now()))
    })
}

/// `commit`: checks, and writes; in a batch it is written when the batch ends without an error.
///
/// # Errors
/// The checks found errors, or it cannot be written. The configuration in force is unchanged then.
pub fn commit(session: &mut Session, force: bool) -> Outcome {
    let editor = open(session)?;
    if !editor.is_changed() {
        if session.interactive {
            session.note("nothing to commit");
        }
        return Ok(());
    }
    pass_holds(session)?;

    let force = force || session.options.force;
    let verdict = verify(session, false)?;
    let may_ask = session.interactive && verdict.shape == 0 && verdict.other > 0;
    let insists = force || may_ask && session.ask("The checks found errors. Commit anyway");
    if let Some(refusal) = verdict.refusal(insists) {
        return Err(refusal.into());
    }
    if verdict.other > 0 && force {
        session.note("commit forced");
    }
    if session.interactive && !agreed(session)? {
        return Ok(());
    }
    let batch = !session.interactive;
    if let Some(editor) = &mut session.editor {
        editor.pending = Some(editor.now.clone());
    }
    if batch { Ok(()) } else { flush(session) }
}

/// Keeps the former members of a stopped or unmanaged container in that state, in a cluster or a shadow copy of one.
pub(crate) fn pass_holds(session: &mut Session) -> Outcome {
    let is_live = session.access.is_live();
    let editor = open(session)?;
    if !is_live && shadow::revision_of(&editor.base).is_none() {
        return Ok(());
    }

    let before = editor.pending.as_ref().unwrap_or(&editor.start).clone();
    if let Some(note) = draft::pass_holds(&before, &mut editor.now) {
        session.printer.say(&note);
    }
    Ok(())
}

/// Writes what was committed. With `-w`, each `commit` of a batch is carried out before the next one is written.
///
/// # Errors
/// It cannot be written, somebody else committed meanwhile, or the wait has failed.
pub fn flush(session: &mut Session) -> Outcome {
    let Some(mut editor) = session.editor.take_if(|editor| editor.pending.is_some()) else {
        return Ok(());
    };
    let mut steps = editor.take_steps(&session.line);
    for step in steps.iter_mut().filter(|step| step.note.reason.is_empty()) {
        step.note.reason.clone_from(&session.options.reason);
    }

    let mut previous: Option<&Step> = None;
    let mut outcome = Ok(());
    for (index, step) in steps.iter().enumerate() {
        if outcome.is_err() && (!session.options.force || session.lost) {
            warn_of_unwritten(session, &steps[index..]);
            return outcome;
        }
        if let Err(failure) = outcome {
            session.report(failure, None);
        }

        let before = match write(session, &editor, previous, step) {
            Ok(before) => before,
            Err(failure) if previous.is_none() => {
                // What was typed is kept, so that the user can inspect it and try again.
                session.editor = Some(editor);
                return Err(failure);
            }
            Err(failure) => {
                warn_of_unwritten(session, &steps[index..]);
                return Err(failure);
            }
        };
        outcome = await_step(session, step, &before);
        previous = Some(step);
    }

    if let Some(last) = previous.filter(|last| last.wanted.root() != editor.now.root()) {
        let next = open(session)?;
        next.now = steps::rebase(&next.start, &last.wanted, &editor.now).wanted;
        next.is_previewed = editor.is_previewed;
    }
    outcome
}

/// Applies the uncommitted changes of another editor to the CIB that is now in use, without committing them.
///
/// # Errors
/// The CIB cannot be read.
pub fn carry_over(session: &mut Session, staged: &Editor) -> Outcome {
    let editor = open(session)?;
    editor.now = steps::rebase(&editor.start, &staged.start, &staged.now).wanted;
    editor.is_previewed = staged.is_previewed;
    Ok(())
}

/// Commits one step, and returns the CIB before it.
fn write(
    session: &mut Session,
    editor: &Editor,
    previous: Option<&Step>,
    step: &Step,
) -> Result<Before, Failure> {
    let submitted = with_client(session, |client| {
        client.settings.wait |= step.is_awaited;
        match previous {
            None => step.submit(client, &editor.base, &editor.start),
            Some(previous) => step.submit_after(client, previous),
        }
    });
    let before = submitted.map_err(|error| advise(session, error))?;

    let start = previous.map_or(&editor.start, |previous| &previous.wanted);
    if !session.interactive && step.wanted.root() != start.root() {
        session.carried_out.push(step.note.command.clone());
    }
    Ok(before)
}

fn await_step(session: &mut Session, step: &Step, before: &Before) -> Outcome {
    Ok(with_client(session, |client| {
        client.settings.wait |= step.is_awaited;
        client.await_change(before)
    })?)
}

fn warn_of_unwritten(session: &mut Session, steps: &[Step]) {
    let commands: Vec<&str> = steps.iter().map(|step| step.note.command.as_str()).collect();
    session.warn(format!("not committed:\n  {}", commands.join("\n  ")));
}

/// Before a command that works on the configuration in force: write what a batch committed.
///
/// # Errors
/// See [`flush`].
pub fn settle(session: &mut Session) -> Outcome {
    if session.is_aborted() {
        return Ok(());
    }
    flush(session)
}

/// Leaving `configure`: changes are committed; at a prompt only after a question, unless the
/// line that made them led through `configure` and back.
///
/// # Errors
/// See [`commit`].
pub fn leave(session: &mut Session, ask: bool) -> Outcome {
    let Some(editor) = &session.editor else { return Ok(()) };
    if !editor.is_changed() || editor.is_previewed {
        return Ok(());
    }
    if session.interactive && ask {
        return match session.decide("There are changes that are not committed. Commit them") {
            Some(true) => commit(session, false),
            Some(false) => {
                session.editor = None;
                Ok(())
            }
            None => Err(Failure::Said),
        };
    }
    let earlier = session.failed;
    let outcome = commit(session, false);
    if earlier > 0 && outcome.is_ok() {
        return Ok(());
    }
    outcome
}

/// The end of a run: everything that was committed is written, unless there were errors.
///
/// # Errors
/// See [`flush`].
pub fn finish(session: &mut Session) -> Outcome {
    let changed = session.editor.as_ref().is_some_and(Editor::has_unwritten_commits);
    if session.is_aborted() {
        if changed {
            session.note("nothing was committed, because there were errors");
        }
        session.editor = None;
        return Ok(());
    }
    flush(session)?;
    if session.editor.as_ref().is_some_and(|editor| editor.is_previewed && editor.is_changed()) {
        session
            .note("nothing was committed after the dry run; only 'commit' would apply the changes");
    }
    Ok(())
}

/// Prints the side effects of a change.
pub fn say_consequences(session: &mut Session, report: &[Consequence]) {
    draft::consequences(report).for_each(|message| session.printer.say(&message));
}

/// Before a commit at the prompt: shows the difference and its consequences, and asks if
/// something that runs would be touched.
///
/// # Errors
/// The configuration cannot be read.
pub fn agreed(session: &mut Session) -> Result<bool, Failure> {
    let warnings = crate::assess::commit::check(session, crate::assess::commit::BUDGET)?;
    let disturbs = announce(session).map_err(|failure| {
        crm_client::failure::advise(
            failure,
            "nothing was committed, and what you typed is still here",
        )
    })?;
    warnings.iter().for_each(|warning| session.printer.say(warning));
    Ok(!disturbs || session.ask("This affects running resources. Commit"))
}

/// What a commit of the open configuration would cause.
///
/// # Errors
/// The configuration cannot be read.
pub fn outlook(session: &mut Session) -> Result<Outlook, Failure> {
    let (cib, wanted) = on_current_cib(session)?;

    let predictor = Predictor::new(session.access.as_mut(), &cib)?;
    Ok(predictor.commit(&wanted)?)
}

/// The current CIB, and the open configuration merged with what others have committed since it was read. A prompt can
/// stay open across a failover.
///
/// # Errors
/// The CIB cannot be read.
pub fn on_current_cib(session: &mut Session) -> Result<(Snapshot, Configuration), Failure> {
    let is_live = session.access.is_live();
    let editor = open(session)?;
    let (start, edited) = (editor.start.clone(), editor.now.clone());
    if !is_live {
        return Ok((Snapshot::new(Element::clone(&editor.base)), edited));
    }

    let cib = with_client(session, |client| client.cib())?;
    let merged = steps::rebase(&Configuration::new(&cib), &start, &edited).wanted;
    Ok((Snapshot::new(cib), merged))
}

/// Prints the result of a dry run.
///
/// # Errors
/// It has no form in JSON.
pub fn print_preview(
    session: &mut Session,
    start: &Configuration,
    wanted: &Configuration,
    outlook: &Outlook,
) -> Outcome {
    let hidden = session.options.hidden();
    if session.printer.json {
        let changes = crm_language::diff::changes(start, wanted, &hidden);
        let Outlook { effects, notes, .. } = outlook;
        let value = serde_json::json!({ "changes": changes, "effects": effects, "notes": notes });
        return session.printer.print_json(&value);
    }

    let difference = crm_language::diff::configurations(start, wanted, &hidden);
    session.printer.print(&format!("{difference}\nWhat it would cause:\n{}", outlook.text(false)));
    Ok(())
}

/// Shows the difference and its consequences; true if something that runs would be touched.
///
/// # Errors
/// The configuration cannot be read.
pub fn announce(session: &mut Session) -> Result<bool, Failure> {
    let hidden = session.options.hidden();
    let editor = open(session)?;
    let mut out = crm_language::diff::configurations(&editor.start, &editor.now, &hidden);
    let outlook = outlook(session)?;
    if !outlook.is_empty() {
        out.push_str(&format!("\nThis will cause:\n{}", outlook.text(false)));
    }
    session.printer.print(&out);
    Ok(outlook.disturbs())
}
