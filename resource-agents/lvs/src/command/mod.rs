//! `crm lvs`: what is distributed to whom, and why somebody gets nothing.

use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

use crate::config::{self, names::Names};
use crate::director::Selector;
use crate::kernel::Kernel;
use crate::run::control::{self, Answer, PLACE, Report, Request};
use crate::table;

mod out;
pub mod view;

const USAGE: &str = "\
Usage: crm lvs [--json]              services, real servers, connections, and why one is out
       crm lvs out SERVER[:PORT]...  take real servers out; their connections may end
       crm lvs in SERVER[:PORT]...   bring them back
       crm lvs check FILE            what an ldirectord.cf or keepalived.conf means here
       crm lvs save                  the kernel's table, as ipvsadm --save -n
       crm lvs restore FILE          make the kernel's table hold these services
       crm lvs reload                have the directors of this node read their files again";

/// What was wrong with the words of a command.
const WRONG: u8 = 64;

/// The command, with the words behind `lvs`.
pub fn main(words: &[String]) -> ExitCode {
    let json = words.iter().any(|word| word == "--json");
    let words: Vec<&str> =
        words.iter().map(String::as_str).filter(|word| *word != "--json").collect();
    let done = match words.as_slice() {
        [] | ["status"] => status(json),
        ["out", servers @ ..] if !servers.is_empty() => {
            selectors(servers).and_then(|s| out::change(&s, true))
        }
        ["in", servers @ ..] if !servers.is_empty() => {
            selectors(servers).and_then(|s| out::change(&s, false))
        }
        ["check", file] => check(Path::new(file)),
        ["save"] => Kernel::find().map_err(text).and_then(|kernel| match kernel {
            Some(mut kernel) => kernel.table().map(|table| table::write(&table)).map_err(text),
            None => Ok(String::new()),
        }),
        ["restore", file] => restore(Path::new(file)),
        ["reload"] => reload(),
        ["help" | "--help" | "-h"] => Ok(format!("{USAGE}\n")),
        _ => {
            say_error(USAGE);
            return ExitCode::from(WRONG);
        }
    };
    match done {
        Ok(text) => {
            // Whoever closed the pipe has read enough.
            let _ = std::io::stdout().write_all(text.as_bytes());
            ExitCode::SUCCESS
        }
        Err(text) => {
            say_error(&format!("ERROR: {text}"));
            ExitCode::FAILURE
        }
    }
}

fn say_error(text: &str) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

fn text(error: std::io::Error) -> String {
    match error.kind() {
        std::io::ErrorKind::PermissionDenied => format!("{error}: only root may ask the kernel"),
        _ => error.to_string(),
    }
}

fn selectors(words: &[&str]) -> Result<Vec<Selector>, String> {
    words.iter().map(|word| word.parse()).collect()
}

/// What every director of this node says.
fn reports() -> Result<Vec<Report>, String> {
    let mut reports = Vec::new();
    for name in control::names(Path::new(PLACE)) {
        match control::ask(Path::new(PLACE), &name, &Request::Report) {
            Some(Ok(Answer::Report(report))) => reports.push(report),
            Some(Err(error)) => return Err(error),
            // It was killed, and its socket is still there; or it is of another release.
            None | Some(Ok(_)) => {}
        }
    }
    Ok(reports)
}

/// Whether a director has been started on this node. Asking the kernel instead would load its module.
pub fn has_director() -> bool {
    !control::names(Path::new(PLACE)).is_empty()
}

/// What the kernel and the directors of this node say now.
pub fn look() -> Result<view::View, String> {
    let reports = reports()?;
    let kernel = Kernel::find().map_err(text)?;
    let state = kernel.map_or_else(|| Ok(Vec::new()), |mut kernel| kernel.state()).map_err(text)?;
    Ok(view::View::new(&reports, &state))
}

fn status(json: bool) -> Result<String, String> {
    let view = look()?;
    if json {
        let text = serde_json::to_string(&view).map_err(|error| error.to_string())?;
        return Ok(text + "\n");
    }
    Ok(view.to_string())
}

fn check(file: &Path) -> Result<String, String> {
    let (config, notes) = config::read_file(file, &Names::of_this_host())?;
    let notes = notes.iter().map(|note| format!("WARNING: {note}\n"));
    Ok(notes.collect::<String>() + &view::plan(&config))
}

fn restore(file: &Path) -> Result<String, String> {
    let named = |error: String| format!("{}: {error}", file.display());
    let saved = crm_text::read(file).map_err(|error| named(error.to_string()))?.lenient();
    let wanted = table::read(&saved).map_err(named)?;
    let mut kernel = Kernel::open().map_err(text)?;
    let present = kernel.table().map_err(text)?;
    for change in table::difference(&present, &wanted, &Default::default()) {
        kernel.apply(&change).map_err(|error| format!("{change}: {error}"))?;
    }
    Ok(String::new())
}

fn reload() -> Result<String, String> {
    let names = control::names(Path::new(PLACE));
    for name in &names {
        if let Some(answer) = control::ask(Path::new(PLACE), name, &Request::Read) {
            answer?;
        }
    }
    if names.is_empty() { Err(out::NOBODY.to_owned()) } else { Ok(String::new()) }
}
