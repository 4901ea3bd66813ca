//! Statements in older notation, on their way into the configuration that is being edited.

use std::collections::BTreeSet;

use crm_language::notation::{convert, whole_of};
use crm_language::{Kind, Statement, World as _};

use crate::editor::{open, say_consequences};
use crate::failure::{Failure, Outcome};
use crate::session::Session;

/// Converts a statement for the schema in use, and reports each conversion.
///
/// # Errors
/// The CIB cannot be read.
pub fn converted(session: &mut Session, statement: Statement) -> Result<Vec<Statement>, Failure> {
    let converted = convert(statement, open(session)?.now.schema());
    converted.messages.iter().for_each(|message| session.printer.say(message));
    Ok(converted.statements)
}

/// Deletes the locations that were split off an earlier definition of a loaded location, and are no longer part of it.
///
/// # Errors
/// The CIB cannot be read.
pub fn drop_stale_parts(session: &mut Session, loaded: &[String]) -> Outcome {
    let now = &mut open(session)?.now;
    let loaded: BTreeSet<&str> = loaded.iter().map(String::as_str).collect();
    let is_stale = |id: &&str| {
        !loaded.contains(id) && whole_of(id).is_some_and(|whole| loaded.contains(whole))
    };
    let locations = now.objects().into_iter().filter(|object| object.kind == Kind::Location);
    let stale: Vec<String> = locations.map(|o| o.id).filter(is_stale).map(str::to_string).collect();
    if stale.is_empty() {
        return Ok(());
    }
    let consequences = now.delete(&stale)?;
    session
        .warn(format!("{} deleted: the loaded location no longer has that rule", stale.join(", ")));
    say_consequences(session, &consequences);
    Ok(())
}
