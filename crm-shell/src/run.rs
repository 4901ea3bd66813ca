//! The command line of the shell: options, one-shot commands, batches, or a prompt.

use std::io::IsTerminal;
use std::process::ExitCode;

use crm_client::access;
use crm_client::files::read_text;
use crm_language::agents::Installed;
use crm_language::message::{Message, Source};
use crm_language::words;
use crm_lrm::BuiltIn;

use crate::levels::{cib, options};
use crate::printer::Printer;
use crate::session::{JSON, Session};
use crate::settings;
use crate::settings::Options;

/// What the command line asks for.
#[derive(Default)]
struct Line {
    file: Option<String>,
    shadow: Option<String>,
    history: Option<String>,
    colour: Option<String>,
    settings: Vec<(String, String)>,
    options: Options,
    json: bool,
    words: Vec<String>,
}

enum Parsed {
    Go(Box<Line>),
    Print(String),
    Wrong(String),
}

/// Runs the shell; `carried` are the agents that are in this executable.
pub fn run(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    let line = match parse(arguments) {
        Parsed::Go(line) => line,
        Parsed::Print(text) => {
            Printer::default().print(&text);
            return ExitCode::SUCCESS;
        }
        Parsed::Wrong(text) => {
            let json = arguments.iter().any(|a| a == JSON);
            let mut printer = Printer::default();
            printer.json = json;
            printer.say(&Message::error(text).help("'crm --help' has all options"));
            return ExitCode::from(2);
        }
    };
    let mut session =
        Session::new(access::open(), Box::new(Installed::new(carried)), line.options.clone());
    session.shadow = access::shadow::in_use();
    session.printer.json = line.json;
    session.printer.terminal = std::io::stderr().is_terminal();
    session.printer.paint("color");
    options::load(&mut session);
    for (name, value) in &line.settings {
        if let Err(message) = options::apply(&mut session, name, value) {
            session.printer.say(&message.help("'crm options show' has all options"));
            return ExitCode::from(2);
        }
    }
    session.options.debug |= line.options.debug;
    session.options.force |= line.options.force;
    session.options.answer = line.options.answer;
    session.options.reason.clone_from(&line.options.reason);
    session.options.wait |= line.options.wait;
    if let Some(mode) = &line.colour {
        session.printer.paint(mode);
    }
    if let Some(name) = &line.shadow
        && let Err(failure) = cib::switch(&mut session, Some(name))
    {
        session.report(failure, None);
        return ExitCode::from(1);
    }
    if let Some(source) = &line.history
        && let Err(failure) = session.history.set_source(source)
    {
        session.report(failure.into(), None);
        return ExitCode::from(1);
    }
    ExitCode::from(go(&mut session, &line))
}

fn go(session: &mut Session, line: &Line) -> u8 {
    if let Some(file) = &line.file {
        if !line.words.is_empty() && !enter(session, &line.words) {
            return session.finish();
        }
        return match read_text(file) {
            Ok(text) => {
                let name = if file == "-" { "standard input".to_string() } else { file.clone() };
                session.run_text(Source { name: Some(name), text });
                session.finish()
            }
            Err(text) => {
                session.printer.say(&Message::error(text));
                2
            }
        };
    }
    let terminal = std::io::stdin().is_terminal();
    session.attended = terminal;
    if line.words.is_empty() {
        return if terminal { crate::repl::run(session) } else { batch(session) };
    }
    if !enter(session, &line.words) {
        return session.finish();
    }
    // The words led into a level and named no command of it.
    if terminal { crate::repl::run(session) } else { batch(session) }
}

fn batch(session: &mut Session) -> u8 {
    match read_text("-") {
        Ok(text) => {
            session.run_text(Source { name: Some("stdin".into()), text: text.clone() });
            let status = session.finish();
            if session.lost && !text.trim().is_empty() {
                keep(session, &text);
            }
            status
        }
        Err(text) => {
            session.printer.say(&Message::error(text));
            2
        }
    }
}

/// A batch that the cluster did not take is written to a file, since it may be nowhere else.
fn keep(session: &mut Session, text: &str) {
    use std::os::unix::fs::OpenOptionsExt as _;

    let directory = crate::repl::cache().unwrap_or_else(std::env::temp_dir);
    let path = directory.join(format!("batch-{}.crm", std::process::id()));
    let mut open = std::fs::OpenOptions::new();
    // It may have passwords in it. A file of that name is of an earlier process with our number.
    let written = std::fs::create_dir_all(&directory).and_then(|()| {
        let _ = std::fs::remove_file(&path);
        let mut file = open.write(true).create_new(true).mode(0o600).open(&path)?;
        std::io::Write::write_all(&mut file, text.as_bytes())
    });
    match written {
        Ok(()) => session.note(format!("the batch is kept in {}", path.display())),
        Err(e) => session.warn(format!("the batch could not be kept in {}: {e}", path.display())),
    }
}

/// Carries out the words of the command line; true if they only led into a level.
fn enter(session: &mut Session, given: &[String]) -> bool {
    let (text, read) = if session.options.is_set("add_quotes") {
        let (text, words) = crate::arguments::read(given);
        (text, Ok(words))
    } else {
        // As crmsh does: a word with blanks in it is several.
        let text = given.join(" ");
        let read = words(&text, 0);
        (text, read)
    };
    let source = std::rc::Rc::new(Source { name: None, text });
    let depth = session.levels.len();
    match read {
        Ok(words) => {
            if let Err(failure) = session.execute(&words, &source) {
                session.report(failure, None);
            }
        }
        Err(_) => session.report("syntax: a quote is never closed".into(), None),
    }
    session.failed == 0 && session.levels.len() > depth && !session.quit
}

fn parse(arguments: &[String]) -> Parsed {
    let mut line = Line::default();
    let mut rest = arguments.iter();
    while let Some(word) = rest.next() {
        let (name, attached) = match word.split_once('=') {
            Some((n, v)) if n.starts_with("--") => (n, Some(v.to_string())),
            _ => (word.as_str(), None),
        };
        let mut value = |what: &str| {
            attached
                .clone()
                .or_else(|| rest.next().cloned())
                .ok_or_else(|| format!("usage: {name} requires {what}"))
        };
        let taken: Result<(), String> = match name {
            "-F" | "--force" => {
                line.options.force = true;
                Ok(())
            }
            "-y" | "--yes" | "-n" | "--no" => {
                line.options.answer = Some(name.contains('y'));
                Ok(())
            }
            "-w" | "--wait" => {
                line.options.wait = true;
                Ok(())
            }
            // An unset variable in place of an option.
            "" if arguments.iter().any(|other| !other.is_empty()) => Ok(()),
            JSON => {
                line.json = true;
                Ok(())
            }
            "-d" | "--debug" => {
                line.options.debug = true;
                Ok(())
            }
            "-R" | "--regression-tests" => Err(format!(
                "{name}: there are no calls of other programs to log: this shell makes none; -d shows what it does"
            )),
            "-f" | "--file" => value("a file").map(|v| {
                line.file = Some(v);
            }),
            "-m" | "--reason" => value("a text").map(|v| {
                line.options.reason = v;
            }),
            "-c" | "--cib" => value("the name of a shadow CIB").map(|v| {
                line.shadow = Some(v);
            }),
            "-D" | "--display" => value("a mode").and_then(|v| {
                let known = settings::COLOURS.contains(&v.as_str());
                line.colour = Some(v);
                let all = settings::COLOURS.join(", ");
                if known { Ok(()) } else { Err(format!("usage: {name} requires one of {all}")) }
            }),
            "-H" | "--history" => value("a report, or live").map(|v| {
                line.history = Some(v);
            }),
            "--scriptdir" => value("a directory").map(|v| {
                line.settings.push(("script_dir".into(), v));
            }),
            "-X" => Err(format!(
                "{name}: there are no calls of Python to count: -d shows how long each command takes, and 'perf \
                 record crm ...' profiles it"
            )),
            "-o" | "--opt" => value("name=value").and_then(|v| match v.split_once('=') {
                Some((n, v)) => {
                    line.settings.push((n.to_string(), v.to_string()));
                    Ok(())
                }
                None => Err(format!("usage: -o requires name=value, not '{v}'")),
            }),
            "-h" | "--help" => {
                return Parsed::Print(format!(
                    "{}\n{}",
                    crate::help::USAGE,
                    crate::programs::overview()
                ));
            }
            "--version" => {
                return Parsed::Print(format!("crm {}\n", env!("CARGO_PKG_VERSION")));
            }
            other if other.starts_with('-') && other.len() > 1 => {
                Err(format!("usage: no such option: {other}"))
            }
            _ => {
                line.words.push(word.clone());
                line.words.extend(rest.cloned());
                break;
            }
        };
        if let Err(wrong) = taken {
            return Parsed::Wrong(wrong);
        }
    }
    if line.words.last().is_some_and(|w| w == JSON) {
        line.words.pop();
        line.json = true;
    }
    Parsed::Go(Box::new(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(words: &[&str]) -> Parsed {
        parse(&words.iter().map(|w| (*w).to_string()).collect::<Vec<_>>())
    }

    #[test]
    fn what_cannot_be_here_is_refused_with_the_reason() {
        for (option, why) in
            [("-R", "other programs"), ("--regression-tests", "none"), ("-X", "perf")]
        {
            match parsed(&[option, "status"]) {
                Parsed::Wrong(text) => assert!(text.contains(why), "{text}"),
                _ => panic!("{option} is taken"),
            }
        }
    }

    #[test]
    fn what_is_taken_is_kept() {
        match parsed(&["-d", "-F", "-w", "-n", "-c", "copy", "-H", "live", "-D", "plain", "status"])
        {
            Parsed::Go(line) => {
                let o = &line.options;
                assert!(o.debug && o.force && o.wait && o.answer == Some(false));
                assert_eq!(line.shadow.as_deref(), Some("copy"));
                assert_eq!(line.history.as_deref(), Some("live"));
                assert_eq!(line.colour.as_deref(), Some("plain"));
                assert_eq!(line.words, ["status"]);
            }
            _ => panic!("refused"),
        }
    }

    #[test]
    fn json_may_be_asked_for_at_either_end() {
        for words in [["--json", "node", "show"], ["node", "show", "--json"]] {
            match parsed(&words) {
                Parsed::Go(line) => assert!(line.json && line.words == ["node", "show"]),
                _ => panic!("refused: {words:?}"),
            }
        }
    }
}
