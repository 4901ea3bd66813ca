//! `resource secret`: parameters whose values are kept out of the configuration.
//!
//! The values are stored in files on the nodes; the configuration, and so every backup and log, has only a reference.
//! The daemon replicates the files. With `CIB_file` there is no daemon, and only the local file is written.

use std::io::{BufRead as _, IsTerminal as _, Read as _, Write as _};

use crm_api::proto::{CleanupRequest, SecretUpdate};
use crm_api::trouble::Trouble;
use crm_client::failure::{Failure, Outcome};
use crm_client::paths;
use crm_client::problems::Daemon;
use crm_client::resources::places::Places;
use crm_language::MASK;
use crm_language::message::Message;
use crm_lrm::secrets::{self, REFERENCE};
use nix::sys::termios::{LocalFlags, SetArg, tcgetattr, tcsetattr};

use crate::change::{change, check_value, not_found};
use crate::command::Call;
use crate::editor::open;
use crate::session::Session;

/// What can be done with a secret.
pub const ACTIONS: &[&str] = &["set", "stash", "unstash", "delete", "show", "check", "sync"];

const SET: &str = "instance_attributes";

/// `secret <rsc> <action> <param> [<value>]`.
pub fn secret(session: &mut Session, call: &Call<'_>) -> Outcome {
    let words = call.texts();
    let (id, action, name) = (words[0].as_str(), words[1].as_str(), words[2].as_str());
    let given = configured(session, call, id, name)?;
    // Recorded by position, so that neither an abbreviated command nor the form of the value can expose it.
    let mask = if words.len() > 3 { format!(" {MASK}") } else { String::new() };
    session.line = format!("resource secret {id} {action} {name}{mask}");
    if matches!(action, "sync" | "check" | "show" | "unstash") {
        require_current_files(session)?;
    }
    match (action, words.get(3)) {
        ("set", value) => {
            check_value(session, id, SET, name, REFERENCE)?;
            let value = value.cloned().map_or_else(|| read_value(id, name), Ok)?;
            keep(session, id, name, Some(&value))?;
            if given.as_deref() == Some(REFERENCE) && is_started_service(session, id) {
                session.note(format!(
                    "{id} is not restarted; its agent gets the new {name} from now on. If it is read only at a start, run 'crm resource restart {id}'"
                ));
            }
            refer(session, id, name, REFERENCE)?;
            try_again(session, id)
        }
        ("stash", None) => {
            let value = given.ok_or_else(|| missing(call, id, name))?;
            if value == REFERENCE {
                return Err(format!("{id}: {name} is a secret already").into());
            }
            keep(session, id, name, Some(&value))?;
            refer(session, id, name, REFERENCE)?;
            if session.access.is_live() {
                session.warn(format!(
                    "{id}: earlier revisions, transition inputs and backups still contain the value of {name}; to \
                     make them useless, change it and run 'crm resource secret {id} set {name}'"
                ));
            }
            Ok(())
        }
        ("unstash", None) => {
            let value = value(id, name)?;
            refer(session, id, name, &value)?;
            keep(session, id, name, None)
        }
        ("delete", None) => {
            if given.as_deref() == Some(REFERENCE) {
                change(session, |session| {
                    open(session)?.now.delete_value(id, SET, name)?;
                    Ok(())
                })?;
            }
            let known = value(id, name).is_ok();
            keep(session, id, name, None)?;
            if known || given.as_deref() == Some(REFERENCE) {
                return Ok(());
            }
            Err(missing(call, id, name))
        }
        ("sync", None) => {
            let value = value(id, name)?;
            keep(session, id, name, Some(&value))?;
            session.note(format!("{id}: every node has this node's {name} now"));
            Ok(())
        }
        ("show", None) => {
            let value = value(id, name)?;
            session.printer.print(&value);
            Ok(())
        }
        ("check", None) => {
            value(id, name)?;
            if given.as_deref() != Some(REFERENCE) {
                return Err(format!(
                    "{id}: this node has the secret {name}, but the configuration does not refer to it; run: \
                     resource param {id} set {name} {REFERENCE}"
                )
                .into());
            }
            session.note(format!("{id}: this node has the secret {name}"));
            Ok(())
        }
        _ => Err(call.usage()),
    }
}

/// Whether a resource runs, and is no fence device: those read their secrets for each request.
fn is_started_service(session: &mut Session, id: &str) -> bool {
    let Ok(cib) = session.access.cib() else { return false };
    let definition = cib.child("configuration").and_then(|configuration| configuration.find_id(id));
    let is_device = definition.is_some_and(|primitive| primitive.attr("class") == Some("stonith"));
    !is_device && Places::of(&cib).is_running(id)
}

/// Clears the failures of a resource that is down, which the lack of its secret may have caused.
fn try_again(session: &mut Session, id: &str) -> Outcome {
    let cib = session.access.cib()?;
    if !session.access.is_live() || Places::of(&cib).is_running(id) {
        return Ok(());
    }

    let request = CleanupRequest { resource: id.into(), failed_only: true, ..Default::default() };
    let cleaned = session.access.cleanup(&request)?;
    if !cleaned.is_empty() {
        session.note(format!("cleared the failures of {}", cleaned.join(", ")));
    }
    Ok(())
}

/// A file that this node could not replace has an old value.
fn require_current_files(session: &mut Session) -> Outcome {
    let Ok(state) = session.access.state(None) else { return Ok(()) };
    let troubles = Daemon::ask(session.access.as_mut()).map(|it| it.troubles()).unwrap_or_default();
    match troubles
        .iter()
        .find(|it| matches!(it, Trouble::SecretNotStored { node, .. } if *node == state.local_node))
    {
        Some(trouble) => Err(Message::error(trouble.to_string())
            .help("repair that disk, or use another node")
            .into()),
        None => Ok(()),
    }
}

/// Reads the value from standard input, where neither `ps` nor the shell history can see it.
fn read_value(id: &str, name: &str) -> Result<String, Failure> {
    let value = read_secret(&format!("Value of {name} for {id}: "));
    match value.map_err(|error| format!("cannot read the value of {name}: {error}"))? {
        value if value.is_empty() => {
            Err(Message::error(format!("{id}: no value was given for {name}"))
                .help("type it at the prompt, or pass it as one line on standard input")
                .into())
        }
        value => Ok(value),
    }
}

/// Reads a password in the same way. It is empty at the end of the input.
pub(crate) fn read_password(prompt: &str) -> Result<String, Failure> {
    read_secret(prompt).map_err(|error| format!("cannot read the password: {error}").into())
}

fn read_secret(prompt: &str) -> std::io::Result<String> {
    if std::io::stdin().is_terminal() { read_hidden(prompt) } else { read_line() }
}

fn read_line() -> std::io::Result<String> {
    let mut line = String::new();
    // Long enough for a value that exceeds the limit to be refused rather than cut.
    std::io::stdin().lock().take(secrets::LENGTH_MAX as u64 + 3).read_line(&mut line)?;
    let value = line.strip_suffix('\n').unwrap_or(&line);
    Ok(value.strip_suffix('\r').unwrap_or(value).to_string())
}

/// Reads a line from the terminal without echo. Ctrl-C ends the line instead of raising a signal, so that the echo is
/// always restored.
fn read_hidden(prompt: &str) -> std::io::Result<String> {
    use nix::sys::termios::SpecialCharacterIndices::{VEOL, VINTR};
    let stdin = std::io::stdin();
    let normal = tcgetattr(&stdin)?;
    let interrupt = normal.control_chars[VINTR as usize];
    let mut silent = normal.clone();
    silent.local_flags.remove(LocalFlags::ECHO | LocalFlags::ISIG);
    silent.control_chars[VEOL as usize] = interrupt;
    tcsetattr(&stdin, SetArg::TCSANOW, &silent)?;
    let _ = write!(std::io::stderr(), "{prompt}");
    // A terminal delivers one line per read, of at most 4096 bytes.
    let mut line = [0; 4096];
    let length = nix::unistd::read(&stdin, &mut line);
    tcsetattr(&stdin, SetArg::TCSANOW, &normal)?;
    let _ = writeln!(std::io::stderr());
    match line[..length?].strip_suffix(b"\n") {
        Some(value) => String::from_utf8(value.to_vec()).map_err(std::io::Error::other),
        None => Err(std::io::Error::other("cancelled")),
    }
}

/// What the configuration says; an error if there is no such resource.
fn configured(
    session: &mut Session,
    call: &Call<'_>,
    id: &str,
    name: &str,
) -> Result<Option<String>, Failure> {
    let editor = open(session)?;
    if editor.now.find_resource(id).is_none() {
        return Err(not_found(&editor.now, id, call, 0));
    }
    Ok(editor.now.value(id, SET, name).map(str::to_string))
}

fn refer(session: &mut Session, id: &str, name: &str, value: &str) -> Outcome {
    change(session, |session| Ok(open(session)?.now.set_value(id, SET, name, value)?))
}

fn value(id: &str, name: &str) -> Result<String, Failure> {
    secrets::read(&paths::secrets(), id, name).map_err(|error| Failure::from(error.to_string()))
}

fn missing(call: &Call<'_>, id: &str, name: &str) -> Failure {
    Message::error(format!("{id}: {name} not found")).at(call.place(2)).into()
}

/// Sets or deletes a secret: on every node, nodes that are down when they join.
fn keep(session: &mut Session, id: &str, name: &str, value: Option<&str>) -> Outcome {
    if session.access.is_live() {
        return Ok(session.access.update_secret(&SecretUpdate {
            resource: id.to_string(),
            parameter: name.to_string(),
            value: value.map(str::to_string),
        })?);
    }
    let kept = match value {
        Some(value) => secrets::store(&paths::secrets(), id, name, value),
        None => secrets::remove(&paths::secrets(), id, name).map(drop),
    };
    kept.map_err(|error| Failure::from(format!("{id}: {name}: {error}")))
}
