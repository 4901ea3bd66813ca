//! Changes that are in force at once, without `commit`.

use crm_client::failure::{Failure, Outcome};
use crm_client::resources::names::no_such_resource;
use crm_language::configuration::Configuration;

use crate::command::Call;
use crate::editor;
use crate::request::with_client;
use crate::session::Session;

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
    with_client(session, |client| client.with_value(&before, id, tag, name, Some(value)))?;
    Ok(())
}

/// The refusal of a resource that does not exist, the argument at `at`.
pub fn not_found(configuration: &Configuration, id: &str, call: &Call<'_>, at: usize) -> Failure {
    no_such_resource(configuration, id).to_message().at(call.place(at)).into()
}
