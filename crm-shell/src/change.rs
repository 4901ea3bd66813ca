//! Changes that are in force at once, without `commit`.

use crm_client::resources::validation::new_findings;
use crm_language::configuration::Configuration;
use crm_language::message::Message;

use crate::command::Call;
use crate::editor;
use crate::failure::{Failure, Outcome};
use crate::session::{Checks, Session};

/// Changes the configuration and commits at once.
pub fn change(session: &mut Session, edit: impl FnOnce(&mut Session) -> Outcome) -> Outcome {
    editor::settle(session)?;
    session.editor = None;
    edit(session)?;
    let Some(editor) = &mut session.editor else { return Ok(()) };
    if editor.is_changed() {
        editor.pending = Some(editor.now.clone());
        editor::flush(session)?;
        session.editor = None;
        if session.options.wait {
            crate::daemon::wait_idle(session)?;
        }
    }
    Ok(())
}

/// Sets a parameter, meta attribute or utilization value in the open configuration, if `configure` would accept it.
pub fn set_checked(session: &mut Session, id: &str, tag: &str, name: &str, value: &str) -> Outcome {
    check_value(session, id, tag, name, value)?;
    Ok(editor::open(session)?.now.set_value(id, tag, name, value)?)
}

/// Prints what `configure` would find wrong with a value, and fails if it would refuse it.
pub fn check_value(session: &mut Session, id: &str, tag: &str, name: &str, value: &str) -> Outcome {
    let before = editor::open(session)?.now.clone();
    let mut after = before.clone();
    after.set_value(id, tag, name, value)?;
    check_change(
        session,
        &before,
        &after,
        id,
        &format!("{name} of {id} was not set"),
        "-F sets it anyway",
    )
}

/// Deletes a value from the open configuration, if `configure` would accept the resource without it.
pub fn delete_checked(session: &mut Session, id: &str, tag: &str, name: &str) -> Outcome {
    let before = editor::open(session)?.now.clone();
    let mut after = before.clone();
    after.delete_value(id, tag, name)?;
    check_change(
        session,
        &before,
        &after,
        id,
        &format!("{name} of {id} was not deleted"),
        "-F deletes it anyway",
    )?;
    editor::open(session)?.now.delete_value(id, tag, name)?;
    Ok(())
}

/// Prints the findings that a change of `id` adds, and fails with `refusal` if one of them blocks.
fn check_change(
    session: &mut Session,
    before: &Configuration,
    after: &Configuration,
    id: &str,
    refusal: &str,
    help: &str,
) -> Outcome {
    if session.options.checks != Checks::Never {
        let findings = new_findings(before, after, id, session.agents.as_mut());
        let is_enforced = session.options.checks == Checks::Strict && !session.options.force;
        let is_refused = is_enforced && findings.iter().any(|finding| finding.blocks);
        for finding in findings {
            let say = if is_refused && finding.blocks { Message::error } else { Message::warning };
            session.printer.say(&Message { help: finding.help, ..say(finding.text) });
        }
        if is_refused {
            return Err(Message::error(refusal.to_string()).help(help.to_string()).into());
        }
    }
    Ok(())
}

/// The refusal of a resource that does not exist, the argument at `at`.
pub fn not_found(id: &str, call: &Call<'_>, at: usize) -> Failure {
    Message::error(format!("resource {id} does not exist")).at(call.place(at)).into()
}
