//! Shadow CIBs: copies of the configuration to try things on.

use std::path::{Path, PathBuf};

use crm_client::access::shadow::revision_of;
use crm_client::access::{FileAccess, origin, shadow};
use crm_client::failure::{Failure, Outcome};
use crm_client::{Before, Client};
use crm_core::cib::{self, Element};
use crm_core::model::status;
use crm_language::configuration::Configuration;
use crm_language::message::Message;

use crate::command::{Action, Argument, Call, Command};
use crate::editor;
use crate::level::Level;
use crate::levels::configure::print_changes;
use crate::request::{terms, with_client};
use crate::session::Session;
use crate::usage::Given;

const SHADOW: &[Argument] = &[Argument::Shadow];

/// Its commands.
pub const COMMANDS: &[Command] = &[
    Command::new(
        "new",
        "new [<name>] [withstatus] [force] [empty]",
        "make a copy and use it",
        (0, Some(4)),
        &[Argument::Any, Argument::OneOf(&["withstatus", "force", "empty"])],
        Action::Run(new),
    )
    .unlisted("[--force]"),
    Command::new(
        "use",
        "use [<name>]",
        "work on a copy; without a name, on the cluster again",
        (0, Some(2)),
        SHADOW,
        Action::Run(use_shadow),
    ),
    Command::new("list", "list", "list the shadow copies", (0, Some(0)), &[], Action::Run(list)),
    Command::new(
        "diff",
        "diff",
        "compare the shadow copy with the cluster",
        (0, Some(0)),
        &[],
        Action::Run(diff),
    ),
    Command::new(
        "commit",
        "commit [<name>] [--dry-run]",
        "commit a shadow copy to the cluster",
        (0, Some(2)),
        SHADOW,
        Action::Run(commit),
    ),
    Command::new(
        "reset",
        "reset <name>",
        "make a copy equal to the cluster again",
        (1, Some(1)),
        SHADOW,
        Action::Run(reset),
    ),
    Command::new(
        "delete",
        "delete <name>",
        "delete a copy",
        (1, Some(1)),
        SHADOW,
        Action::Run(delete),
    ),
    Command::new(
        "import",
        "import {<file>|<transition>} [<name>]",
        "make a copy of a file, or of the input of a past transition, and use it",
        (1, Some(2)),
        &[Argument::File, Argument::Any],
        Action::Run(import),
    ),
    Command::new(
        "cibstatus",
        "cibstatus [<command>]",
        "a simulated status for testing the configuration",
        (0, None),
        &[],
        Action::Level(Level::CibStatus),
    ),
];

fn path(name: &str) -> Result<PathBuf, Failure> {
    let good = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "._-".contains(c));
    if !good || name.starts_with('.') {
        return Err(format!(
            "Invalid name '{name}' for a copy; expected letters, digits, '-' and '_'"
        )
        .into());
    }
    Ok(shadow::path(name))
}

fn existing(call: &Call<'_>, name: &str) -> Result<PathBuf, Failure> {
    let file = path(name)?;
    if file.is_file() {
        return Ok(file);
    }
    Err(Message::error(format!("shadow CIB {name} does not exist")).at(call.place(0)).into())
}

fn write(file: &Path, cib: &Element) -> Outcome {
    if let Some(dir) = file.parent() {
        std::fs::create_dir_all(dir)
            .map_err(|e| Failure::from(format!("could not open {}: {e}", dir.display())))?;
    }
    crm_client::files::replace(file, cib.to_pretty().as_bytes(), true)
        .map_err(|e| format!("could not open {}: {e}", file.display()).into())
}

/// The copy of this name.
///
/// # Errors
/// There is none, or it cannot be read.
pub fn stored(name: &str) -> Result<Element, Failure> {
    let file = path(name)?;
    let text = crm_client::files::read_saved(&file)
        .map_err(|e| Failure::from(format!("could not open {}: {e}", file.display())))?;
    cib::parse(&text).map_err(|e| format!("{}: {e}", file.display()).into())
}

/// Keeps a document as a copy of this name (made fit to be one); the name it got.
///
/// # Errors
/// The name cannot be one, or the file cannot be written.
pub fn store(name: &str, cib: &Element) -> Result<String, Failure> {
    let fit = |c: char| if c.is_alphanumeric() || "._-".contains(c) { c } else { '-' };
    let name: String = name.chars().map(fit).collect();
    write(&path(&name)?, cib)?;
    Ok(name)
}

/// Writes what belongs into the CIB in use. For a copy, that includes the changes that are not committed yet.
fn settle(session: &mut Session) -> Outcome {
    if session.shadow.is_some() {
        editor::leave(session, true)?;
    }
    editor::settle(session)
}

/// Works on a copy from now on, or without a name on what copies are made of. Uncommitted changes of the latter stay
/// uncommitted, and apply to the copy.
pub fn switch(session: &mut Session, name: Option<&str>) -> Outcome {
    settle(session)?;
    let staged =
        session.editor.take().filter(|editor| editor.is_changed() && session.shadow.is_none());

    match name {
        Some(name) => {
            session.access = Box::new(FileAccess::new(path(name)?));
            session.shadow = Some(name.to_string());
        }
        None => {
            session.access = origin();
            session.shadow = None;
        }
    }

    let Some(staged) = staged else { return Ok(()) };
    editor::carry_over(session, &staged)?;
    if let Some(name) = name {
        session.note(format!("the changes that are not committed now apply to the copy {name}"));
    }
    Ok(())
}

fn new(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let words = given.words();
    let has = |keyword: &str| words.contains(&keyword);
    let named = words.iter().find(|word| !matches!(**word, "withstatus" | "force" | "empty"));
    let name = named.map_or("test", |name| *name).to_string();
    let file = path(&name)?;
    if file.exists() && !has("force") && !given.has("--force") && !session.options.force {
        return Err(Message::error(format!("shadow CIB {name} already exists"))
            .at(call.place(0))
            .help("use 'force' to replace it, or 'cib use' to continue with it")
            .into());
    }
    settle(session)?;
    let mut cib = if has("empty") { origin().cib()? } else { copy_of_origin()? };
    if has("empty") {
        status::remove_section(&mut cib);
        if let Some(configuration) = cib.child_mut("configuration") {
            configuration.children_mut().for_each(|s| s.nodes_mut().clear());
        }
    }
    write(&file, &cib)?;
    switch(session, Some(&name))
}

fn use_shadow(session: &mut Session, call: &Call<'_>) -> Outcome {
    match call.get(0) {
        None | Some("live") => switch(session, None),
        Some(name) => {
            existing(call, name)?;
            switch(session, Some(name))
        }
    }
}

fn list(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let names = shadow::names();
    if session.printer.json {
        return session.printer.print_json(&names);
    }
    session.printer.print(&names.join("\n"));
    Ok(())
}

fn diff(session: &mut Session, _call: &Call<'_>) -> Outcome {
    if session.shadow.is_none() {
        return Err("no copy is in use ('cib use <name>')".into());
    }
    let (live, shadow) = (origin().cib()?, session.access.cib()?);
    print_changes(session, &Configuration::new(&live), &Configuration::new(&shadow))
}

fn commit(session: &mut Session, call: &Call<'_>) -> Outcome {
    let given = Given::read(call)?;
    let named = given.operand()?.map(|name| name.text.to_string());
    let Some(name) = named.or(session.shadow.clone()) else {
        return Err("no copy is in use, and none is named".into());
    };
    let file = existing(call, &name)?;
    settle(session)?;
    let text = crm_client::files::read_saved(&file)
        .map_err(|e| Failure::from(format!("could not open {}: {e}", file.display())))?;
    let shadow =
        cib::parse(&text).map_err(|e| Failure::from(format!("{}: {e}", file.display())))?;
    if given.has("--dry-run") {
        return preview_copy(session, &shadow);
    }
    let in_use = std::mem::replace(&mut session.access, origin());
    let committed = commit_copy(session, &shadow, &name);
    session.access = in_use;
    let before = committed?;
    if revision_of(&shadow).is_some() {
        // The next commit of the copy starts from here.
        session.editor.take_if(|editor| !editor.is_changed() || session.shadow.is_some());
        write(&file, &copy_of_origin()?)?;
    }
    let in_use = std::mem::replace(&mut session.access, origin());
    let outcome = with_client(session, |client| client.await_change(&before));
    session.access = in_use;
    Ok(outcome?)
}

/// Shows what a commit of the copy would change and cause.
fn preview_copy(session: &mut Session, copy: &Element) -> Outcome {
    let in_use = std::mem::replace(&mut session.access, origin());
    let predicted = with_client(session, |client| {
        let changeset = client.changeset_of_copy(copy, revision_of(copy))?;
        let preview = client.preview_changeset(&changeset)?;
        Ok((changeset.draft, preview.outlook))
    });
    session.access = in_use;

    let (draft, outlook) = predicted?;
    editor::print_preview(session, &draft.start, &draft.now, &outlook)
}

/// Returns the CIB that it has replaced.
fn commit_copy(session: &mut Session, copy: &Element, name: &str) -> Result<Before, Failure> {
    let cib = session.access.cib()?;
    let before = Client::new(session.access.as_mut()).before(cib);
    let mut terms = terms(session);
    terms.note.command = format!("crm cib commit {name}");
    if session.access.is_live() {
        with_client(session, |client| {
            let changeset = client.changeset_of_copy(copy, revision_of(copy))?;
            client.commit(changeset.as_commit(), &terms)
        })?;
    } else {
        let mut base = Element::clone(&before);
        crm_client::access::take_versions(&mut base, copy);
        let configuration = copy.child("configuration").ok_or("the copy has no configuration")?;
        session.access.commit(&base, configuration, &terms.note.command)?;
    }
    Ok(before)
}

/// The cluster's CIB, with a comment that names its revision.
fn copy_of_origin() -> Result<Element, Failure> {
    let mut origin = origin();
    let mut cib = origin.cib()?;
    if origin.is_live() {
        let revision = Client::new(origin.as_mut()).revision(&cib)?;
        shadow::mark_as_copy(&mut cib, &revision);
    }
    Ok(cib)
}

fn reset(_session: &mut Session, call: &Call<'_>) -> Outcome {
    let name = &call.arguments[0].text;
    let file = existing(call, name)?;
    write(&file, &copy_of_origin()?)
}

fn delete(session: &mut Session, call: &Call<'_>) -> Outcome {
    let name = &call.arguments[0].text;
    if session.shadow.as_deref() == Some(name) {
        return Err(Message::error(format!(
            "shadow CIB {name} is in use; 'cib use' goes back to the cluster"
        ))
        .at(call.place(0))
        .into());
    }
    let file = existing(call, name)?;
    std::fs::remove_file(&file)
        .map_err(|e| format!("could not delete {}: {e}", file.display()).into())
}

fn import(session: &mut Session, call: &Call<'_>) -> Outcome {
    let source = &call.arguments[0].text;
    let of_transition = source.parse::<i64>().is_ok() || source.starts_with("pe-");
    if of_transition && !Path::new(source).exists() {
        let cib = crate::history::session::input(session, source)?;
        let transition = match source.parse::<i64>() {
            Ok(number) => format!("transition-{}", number.unsigned_abs()),
            Err(_) => source.clone(),
        };
        let name = store(call.get(1).unwrap_or(&transition), &cib)?;
        return switch(session, Some(&name));
    }
    let text = crm_client::files::read_saved(source)
        .map_err(|e| Message::error(format!("could not open {source}: {e}")).at(call.place(0)))?;
    let cib = cib::parse(&text).map_err(|e| Failure::from(format!("{source}: {e}")))?;
    let stem = Path::new(source).file_stem().and_then(|s| s.to_str()).unwrap_or("import");
    let name = call.get(1).unwrap_or(stem).to_string();
    write(&path(&name)?, &cib)?;
    switch(session, Some(&name))
}
