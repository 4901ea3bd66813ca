//! `crm lvs`: what is distributed to whom, and why somebody gets nothing.

use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

use crate::config;
use crate::config::names::{Names, split_port};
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
           --wait                    ... and wait until their connections have ended
       crm lvs in SERVER[:PORT]...   put them back into service
       crm lvs check FILE            show how an ldirectord.cf or keepalived.conf is understood
           --host NAME               ... on that host (keepalived's @ lines)
           --table                   ... as a table in the format of ipvsadm --save -n
       crm lvs save                  print the kernel's table, as ipvsadm --save -n does
       crm lvs restore FILE          load services that ipvsadm --save wrote into the kernel
       crm lvs reload                make the directors of this node read their files again";

/// What was wrong with the words of a command.
const WRONG: u8 = 64;

/// A parsed command line. The shell runs the same commands as the program `crm lvs`.
pub enum Command<'a> {
    /// Prints [`USAGE`].
    Help,
    /// Shows the [view](look).
    Status,
    /// `out` or `in`.
    Drain {
        /// As they were typed.
        servers: &'a [&'a str],
        /// False puts them back.
        out: bool,
        /// The caller is to wait until their connections have ended.
        waits: bool,
    },
    /// Explains a configuration file.
    Check(CheckOptions<'a>),
    /// Prints the kernel's table.
    Save,
    /// Loads a table into the kernel.
    Restore(&'a Path),
    /// Makes the directors read their files again.
    Reload,
}

impl<'a> Command<'a> {
    /// Parses the words behind `lvs`.
    pub fn parse(words: &'a [&'a str]) -> Option<Self> {
        Some(match words {
            ["help"] | [.., "--help" | "-h"] => Self::Help,
            [] | ["status"] => Self::Status,
            ["out", "--wait", servers @ ..] | ["out", servers @ .., "--wait"] => {
                (!servers.is_empty()).then_some(Self::Drain { servers, out: true, waits: true })?
            }
            [verb @ ("out" | "in"), servers @ ..] if !servers.is_empty() => {
                Self::Drain { servers, out: *verb == "out", waits: false }
            }
            ["check", rest @ ..] => Self::Check(CheckOptions::read(rest)?),
            ["save"] => Self::Save,
            ["restore", file] => Self::Restore(Path::new(*file)),
            ["reload"] => Self::Reload,
            _ => return None,
        })
    }

    /// Whether it changes the cluster or this node.
    pub fn changes(&self) -> bool {
        matches!(self, Self::Drain { .. } | Self::Restore(_) | Self::Reload)
    }

    /// Carries it out, and returns its output.
    pub fn run(&self) -> Result<String, String> {
        match self {
            Self::Help => Ok(format!("{USAGE}\n")),
            Self::Status => Ok(look()?.to_string()),
            Self::Drain { servers, out, .. } => out::change(&selectors(servers)?, *out),
            Self::Check(options) => check(options),
            Self::Save => save(),
            Self::Restore(file) => restore(file),
            Self::Reload => reload(),
        }
    }
}

/// The program, with the words behind `lvs`.
pub fn main(words: &[String]) -> ExitCode {
    let json = words.iter().any(|word| word == "--json");
    let words: Vec<&str> =
        words.iter().map(String::as_str).filter(|word| *word != "--json").collect();

    let done = match Command::parse(&words) {
        Some(Command::Status) if json => status_as_json(),
        Some(command) => command.run(),
        None => {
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

/// Fails unless every director of this node has these servers out, or has them in.
pub fn confirm_drain(servers: &[&str], out: bool) -> Result<(), String> {
    let servers = selectors(servers)?;
    let reports = reports()?;
    if reports.is_empty() {
        return Err(out::NOBODY.to_owned());
    }

    match reports.iter().find(|report| !out::is_applied(report, &servers, out)) {
        Some(report) => Err(format!(
            "the change is stored, but {} has not applied it: \"crm status\" shows whether it is in maintenance, and which ports are still drained",
            report.name
        )),
        None => Ok(()),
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

/// Each word is an address or a host name, with or without a port.
///
/// # Errors
/// A name cannot be resolved.
pub fn selectors(words: &[impl AsRef<str>]) -> Result<Vec<Selector>, String> {
    let by_name = |word: &str| {
        let names = Names::of_this_host();
        let (host, port) = split_port(word);
        let port = port.map(|port| names.port(port)).transpose()?;
        Ok(Selector { ip: names.strict_host(host)?, port })
    };
    words.iter().map(AsRef::as_ref).map(|word| word.parse().or_else(|_| by_name(word))).collect()
}

/// The open connections to these real servers. None unless an active director of this node has one of them.
///
/// # Errors
/// A director or the kernel does not answer.
pub fn count_connections(servers: &[String]) -> Result<Option<u64>, String> {
    if !has_director() {
        return Ok(None);
    }
    Ok(look()?.connections_to(&selectors(servers)?))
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

fn status_as_json() -> Result<String, String> {
    let json = serde_json::to_string(&look()?).map_err(|error| error.to_string())?;
    Ok(json + "\n")
}

fn save() -> Result<String, String> {
    let Some(mut kernel) = Kernel::find().map_err(text)? else { return Ok(String::new()) };
    Ok(table::write(&kernel.table().map_err(text)?))
}

/// The arguments of `crm lvs check`.
#[derive(Default)]
pub struct CheckOptions<'a> {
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
    match reload_directors()? {
        0 => Err(out::NOBODY.to_owned()),
        _ => Ok(String::new()),
    }
}

/// Makes the directors of this node read their files again, and returns how many have.
///
/// # Errors
/// A director refuses its file, or does not answer.
pub fn reload_directors() -> Result<usize, String> {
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
    let count = results.len();
    let errors: Vec<String> = results.into_iter().flatten().collect();
    if errors.is_empty() { Ok(count) } else { Err(errors.join("\n")) }
}
