//! `configure delete` and `erase`

use crm_client::deletion::{Deletion, InUse};
use crm_client::failure::{Failure, Outcome};
use crm_language::Kind;
use crm_language::configuration::Configuration;
use crm_language::draft::erased;
use crm_language::message::Message;

use crate::command::Call;
use crate::editor::{open, say_consequences};
use crate::request::with_client;
use crate::session::Session;
use crate::usage::{Given, Operand};

/// The running resource that prevents the deletion of `ids` from the open configuration, which would leave `result`.
fn obstacle(
    session: &mut Session,
    ids: &[String],
    result: &Configuration,
    force: bool,
) -> Result<Option<InUse>, Failure> {
    let Some(editor) = session.editor.take() else { return Ok(None) };
    let deletion = Deletion {
        base: &editor.base,
        committed: editor.pending.as_ref(),
        draft: &editor.now,
        ids,
        result,
        force,
    };

    let found = with_client(session, |client| client.check_deletion(&deletion));
    session.editor = Some(editor);
    Ok(found?)
}

pub(super) fn delete(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let force = session.options.force || given.has("--force");

    let mut result = open(session)?.now.clone();
    let mut ids = Vec::new();
    let mut missing = None;
    for Operand { at, text: id } in given.operands {
        match result.require(id).map(drop) {
            Ok(()) => ids.push(id.to_string()),
            Err(_) if result.has_setting(id) => result.delete_setting(id),
            Err(_) if force => {}
            Err(error) => missing = Some(Message::error(error.to_string()).at(call.place(at))),
        }
    }
    if let Some(message) = missing {
        return Err(message.into());
    }

    let before = result.clone();
    let consequences = result.delete(&ids)?;

    // The deletion of a template takes its primitives along.
    let primitives = before.objects().into_iter().filter(|object| object.kind == Kind::Primitive);
    let is_further = |id: &String| result.find_resource(id).is_none() && !ids.contains(id);
    let further = Vec::from_iter(primitives.map(|object| object.id.to_string()).filter(is_further));
    ids.extend(further);

    if let Some(InUse { id, if_forced, is_blocked }) = obstacle(session, &ids, &result, force)? {
        let at = call.arguments.iter().position(|word| word.text == id).unwrap_or(0);
        let message = Message::error(format!("resource {id} is running, it cannot be deleted"));
        let help = if is_blocked {
            format!(
                "its stop has failed, so it may still run. Stop it by hand; 'delete --force {id}' and 'resource cleanup' then remove it"
            )
        } else {
            format!("run 'resource stop {id}' first; 'delete --force' {if_forced}")
        };
        return Err(message.at(call.place(at)).help(help).into());
    }

    open(session)?.now = result;
    say_consequences(session, &consequences);
    // By the time of the commit, the members may be in a new group, which hides that they have left the old one.
    crate::editor::pass_holds(session)
}

pub(super) fn erase(session: &mut Session, call: &Call<'_>) -> Outcome {
    let force = session.options.force;
    let editor = open(session)?;
    match call.get(0) {
        None => {}
        Some("nodes") => {
            editor.now.erase_nodes();
            return Ok(());
        }
        Some(_) => {
            let message = Message::error("erase: expected 'nodes' or nothing");
            return Err(message.at(call.place(0)).into());
        }
    }

    let objects = editor.now.objects().into_iter();
    let primitives = objects.filter(|object| object.kind == Kind::Primitive);
    let ids: Vec<String> = primitives.map(|object| object.id.to_string()).collect();
    let mut result = editor.now.clone();
    let gone = result.erase();
    let is_in_maintenance = editor.now.properties().is_in_maintenance();

    if let Some(InUse { id, if_forced, .. }) = obstacle(session, &ids, &result, force)? {
        let message = Message::error(format!("resource {id} is running; nothing was erased"));
        let resume = if is_in_maintenance { " maintenance-mode=false" } else { "" };
        let help = format!(
            "run 'configure property stop-all-resources=true{resume}' first; 'erase --force' {if_forced}"
        );
        return Err(message.help(help).into());
    }

    open(session)?.now = result;
    erased(gone, call.place(0)).for_each(|message| session.printer.say(&message));
    Ok(())
}
