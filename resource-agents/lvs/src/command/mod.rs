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
pub(crate) mod plan;
pub mod view;

/// The help of the command.
pub const USAGE: &str = "\
Usage: crm lvs [--json]              show services, real servers, connections and failed checks
       crm lvs out SERVER[:PORT]...  drain real servers: they get no new connections
       crm lvs in SERVER[:PORT]...   put them back into service
       crm lvs check FILE            show how an ldirectord.cf or keepalived.conf is understood
           --host NAME               ... on that host (keepalived's @ lines)
           --table                   ... as a table in the format of ipvsadm --save -n
       crm lvs save                  print the kernel's table, as ipvsadm --save -n does
       crm lvs restore FILE          load services that ipvsadm --save wrote into the kernel
       crm lvs reload                make the directors of this node read their files again";

/// What was wrong with the words of a command.
const WRONG: u8 = 64;

/// The command, with the words behind `lvs`.
pub fn main(words: &[String]) -> ExitCode {
    let json = words.iter().any(|word| word == "--json");
    let words: Vec<&str> =
        words.iter().map(String::as_str).filter(|word| *word != "--json").collect();
    let done = match words.as_slice() {
        ["help"] | [.., "--help" | "-h"] => Ok(format!("{USAGE}\n")),
        [] | ["status"] => status(json),
        ["out", servers @ ..] if !servers.is_empty() => {
            selectors(servers).and_then(|s| out::change(&s, true))
        }
        ["in", servers @ ..] if !servers.is_empty() => {
            selectors(servers).and_then(|s| out::change(&s, false))
        }
        ["check", rest @ ..] if let Some(options) = CheckOptions::read(rest) => check(&options),
        ["save"] => Kernel::find().map_err(text).and_then(|kernel| match kernel {
            Some(mut kernel) => kernel.table().map(|table| table::write(&table)).map_err(text),
            None => Ok(String::new()),
        }),
        ["restore", file] => restore(Path::new(file)),
        ["reload"] => reload(),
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

#[derive(Default)]
struct CheckOptions<'a> {
    file: &'a str,
    host: Option<&'a str>,
    table: bool,
}

impl<'a> CheckOptions<'a> {
    fn read(words: &[&'a str]) -> Option<Self> {
        let (mut options, mut words) = (Self::default(), words.iter().copied());
        while let Some(word) = words.next() {
            match word {
                "--host" => options.host = Some(words.next()?),
                "--table" => options.table = true,
                file if options.file.is_empty() => options.file = file,
                _ => return None,
            }
        }
        (!options.file.is_empty()).then_some(options)
    }
}

fn check(options: &CheckOptions<'_>) -> Result<String, String> {
    let mut names = Names::of_this_host();
    if let Some(host) = options.host {
        names = names.on_host(host);
    }
    let (config, notes) = config::read_file(Path::new(options.file), &names)?;
    let warnings = notes.iter().map(|note| format!("WARNING: {note}\n")).collect::<String>();
    if !options.table {
        return Ok(warnings + &plan::plan(&config));
    }
    // The table is for programs.
    let _ = std::io::stderr().write_all(warnings.as_bytes());
    Ok(table::write(&config.table()))
}

fn restore(file: &Path) -> Result<String, String> {
    let named = |error: String| format!("{}: {error}", file.display());
    let saved = crm_text::read(file).map_err(|error| named(error.to_string()))?.lenient();
    let wanted = table::read_named(&saved, &Names::of_this_host()).map_err(named)?;
    let mut kernel = Kernel::open().map_err(text)?;
    let present = kernel.table().map_err(text)?;
    for change in table::difference(&present, &wanted, &Default::default()) {
        kernel.apply(&change).map_err(|error| format!("{change}: {error}"))?;
    }
    Ok(String::new())
}

fn reload() -> Result<String, String> {
    let names = control::names(Path::new(PLACE));
    let ask = |name: &String| {
        Some(match control::ask(Path::new(PLACE), name, &Request::Read)? {
            Ok(Answer::Refused(why)) => Some(format!("{name}: {why}")),
            Ok(_) => None,
            Err(error) => {
                Some(format!("{error}; it may still be resolving host names, see its log"))
            }
        })
    };
    let results: Vec<Option<String>> = names.iter().filter_map(ask).collect();
    if results.is_empty() {
        return Err(out::NOBODY.to_owned());
    }
    let errors: Vec<String> = results.into_iter().flatten().collect();
    if errors.is_empty() { Ok(String::new()) } else { Err(errors.join("\n")) }
}
