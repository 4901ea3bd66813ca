//! Help, made from the table of commands.

mod examples;

use std::path::Path;
use std::process::ExitCode;

use crm_client::failure::Outcome;
use crm_language::message::Message;

use crate::command::{Action, Call, Command};
use crate::level::Level;
use crate::printer::{Printer, wrap};
use crate::session::Session;
use crate::table::{EVERYWHERE, available};

/// The help of the command line.
pub const USAGE: &str = "\
Usage: crm [OPTION ...] [LEVEL ...] [COMMAND [ARGUMENT ...]]

Without a command, crm opens a prompt on a terminal, or reads commands from standard input.

  -f, --file FILE          run the commands in FILE ('-': standard input)
  -F, --force              commit despite failed checks; answer yes to all questions
  -y, --yes / -n, --no     answer all questions with yes / no
  -c, --cib NAME           work on a shadow CIB
  -H, --history SOURCE     the report that 'history' reads (or live)
      --scriptdir DIR      a directory with additional wizards
  -m, --reason TEXT        a comment for the configuration history
  -w, --wait               wait for the cluster after each change
  -D, --display MODE       plain, color, color-always, uppercase
  -d, --debug              print each command and its duration
  -o, --opt NAME=VALUE     set an option of the shell (core.check_mode=relaxed)
      --json               output and messages as JSON, one value a line
  -h, --help               print this text; 'crm help' lists levels and commands
      --version            print the version

Exit status: 0 success, 1 failure, 2 usage error.
";

/// The commands that the guides teach, with the question that each one answers.
const FIRST_COMMANDS: [(&str, &str); 5] = [
    ("status", "What runs where, and is it protected?"),
    ("cluster health", "Is anything wrong, and what should I do?"),
    ("why", "Why does a resource run there, or nowhere?"),
    ("incident", "What has happened, and for how long were services down?"),
    ("assess", "What would happen if something failed?"),
];

/// The help of a level: its commands, one a line.
pub fn level(level: Level) -> String {
    let mut out = format!("{}\n\n", title(level));
    if level == Level::Root {
        out.push_str("Start with:\n");
        for (command, question) in FIRST_COMMANDS {
            out.push_str(&format!("  {command:14}  {question}\n"));
        }
        out.push('\n');
    }

    let width = available(level).map(|c| c.name.len()).max().unwrap_or(0);
    let line = |c: &Command| format!("  {:width$}  {}\n", c.name, c.about);
    let (levels, commands): (Vec<&Command>, Vec<&Command>) =
        level.commands().iter().partition(|c| matches!(c.action, Action::Level(_)));
    if !levels.is_empty() {
        out.push_str("Levels:\n");
        levels.iter().for_each(|c| out.push_str(&line(c)));
        out.push('\n');
    }
    let (absent, commands): (Vec<&Command>, Vec<&Command>) =
        commands.into_iter().partition(|c| c.is_absent());
    out.push_str("Commands:\n");
    commands.iter().for_each(|c| out.push_str(&line(c)));
    if !absent.is_empty() {
        out.push_str("\nNot available here ('help COMMAND' explains why):\n");
        absent.iter().for_each(|c| out.push_str(&line(c)));
    }
    out.push_str("\nEverywhere:\n");
    EVERYWHERE.iter().for_each(|c| out.push_str(&line(c)));
    if level == Level::Root {
        out.push_str(&format!("\n{}", crate::programs::overview()));
    }
    out.push_str("\n'help COMMAND' describes a command; 'COMMAND --help' does the same.\n");
    out
}

fn title(level: Level) -> String {
    match level {
        Level::Root => "crm: the cluster shell".to_string(),
        other => format!("{}: {}", other.name(), other.about()),
    }
}

/// The help of a command.
pub fn command(level: Level, command: &Command) -> String {
    let at = if level == Level::Root { String::new() } else { format!("{} ", level.name()) };
    let mut out =
        format!("{at}{}: {}\n\nUsage:\n  {}\n", command.name, command.about, command.usage);
    if !command.aliases.is_empty() {
        out.push_str(&format!("\nAliases: {}\n", command.aliases.join(", ")));
    }
    if !command.old.is_empty() {
        out.push_str(&format!("\nDeprecated names: {}\n", command.old.join(", ")));
    }
    if !command.help.is_empty() {
        out.push_str(&format!("\n{}\n", command.help));
    }
    if let Some(lesson) = examples::of(level, command.name) {
        out.push_str(&format!("\n{}\n\nExamples:\n{}", lesson.text, indented(lesson.examples, 2)));
    }
    if let Action::Absent(why) = command.action {
        out.push_str(&format!("\nNot available: {why}\n"));
    }
    out
}

/// The help for some words: a level, a command of this level, or a level and a command.
pub fn topic(here: Level, words: &[String]) -> Option<String> {
    let find = |level: Level, name: &str| {
        available(level)
            .find(|c| c.name == name || c.aliases.contains(&name) || c.old.contains(&name))
    };
    match words {
        [] => Some(level(here)),
        [one] if one == "topics" || one == "overview" => Some(topics()),
        [one] | [_, one] if examples::topic(one).is_some() => examples::topic(one)
            .map(|t| format!("{}: {}\n\nExamples:\n{}", t.name, t.about, indented(t.examples, 2))),
        [first, ..] if first == "lvs" => {
            find(Level::Root, first).map(|found| command(Level::Root, found))
        }
        [one] => {
            if let Some(found) = find(here, one).filter(|c| !matches!(c.action, Action::Level(_))) {
                return Some(command(here, found));
            }
            if let Some(found) = Level::from_name(one) {
                return Some(level(found));
            }
            let anywhere = || Level::ALL.iter().find_map(|l| find(*l, one).map(|c| command(*l, c)));
            crate::programs::help(one).or_else(anywhere)
        }
        [first, second, ..] => {
            let level = Level::from_name(first)?;
            find(level, second).map(|c| command(level, c))
        }
    }
}

/// Everything there is help for.
pub fn topics() -> String {
    let mut out = String::from("Help is available for:\n");
    for l in Level::ALL {
        let names: Vec<&str> = l.commands().iter().map(|c| c.name).collect();
        let name = if *l == Level::Root { "crm" } else { l.name() };
        out.push_str(&format!("\n{name}: {}\n  {}\n", l.about(), wrap(&names, 76)));
    }
    let names: Vec<&str> = examples::TOPICS.iter().map(|t| t.name).collect();
    out.push_str(&format!("\nsyntax shared by several commands\n  {}\n", wrap(&names, 76)));
    out
}

fn indented(text: &str, columns: usize) -> String {
    text.lines().map(|line| format!("{:columns$}{line}\n", "")).collect()
}

/// Text for Markdown, where `<rsc>` would be taken for a tag.
fn markdown(text: &str) -> String {
    text.replace('<', "\\<")
}

/// The reference of all levels and commands, in Markdown.
pub fn reference() -> String {
    let mut out = String::from(
        "# Commands of the crm shell\n\n`crm help LEVEL COMMAND` prints the same text, from which this page is generated.\n",
    );
    for l in Level::ALL {
        let name = if *l == Level::Root { "crm".to_string() } else { format!("crm {}", l.name()) };
        out.push_str(&format!("\n## {name}\n\n{}.\n\n", capital(l.about())));
        for c in l.commands() {
            out.push_str(&format!("- `{}`: {}", c.usage, markdown(c.about)));
            if let Action::Absent(why) = c.action {
                out.push_str(&format!(" (not available: {why})"));
            }
            if !c.help.is_empty() {
                out.push_str(&format!(". {}", markdown(c.help)));
            }
            out.push('\n');
            if let Some(lesson) = examples::of(*l, c.name) {
                let text = format!("{}\n\n{}", lesson.text, lesson.examples);
                out.push_str(&format!(
                    "  ```text\n{}  ```\n",
                    indented(&text, 2).replace("  \n", "\n")
                ));
            }
        }
    }
    for t in examples::TOPICS {
        let (name, about) = (capital(t.name), capital(t.about));
        out.push_str(&format!("\n## {name}\n\n{about}.\n\n```text\n{}\n```\n", t.examples));
    }
    out.push_str("\n## Everywhere\n\n");
    for c in EVERYWHERE {
        out.push_str(&format!("- `{}`: {}\n", c.usage, c.about));
    }
    out
}

/// A manual page in troff, for a level; the root page is `crm(8)`. `usage` is the help of the
/// command line.
pub fn manual(level: Level, usage: &str) -> String {
    let name = page_name(level);
    let mut out = format!(
        ".TH {} 8 2026-11 \"crm {}\" \"Cluster administration\"\n.SH NAME\n{name} \\- {}\n",
        name.to_uppercase(),
        env!("CARGO_PKG_VERSION"),
        troff(level.about())
    );
    if level == Level::Root {
        let (synopsis, options) = usage.split_once("\n\n").unwrap_or((usage, ""));
        let synopsis = synopsis.trim_start_matches("Usage: ");
        out.push_str(&format!(".SH SYNOPSIS\n{}\n", troff(synopsis)));
        out.push_str(&format!(".SH OPTIONS\n.nf\n{}\n.fi\n", troff(options.trim_end())));
    } else {
        let word = level.name();
        out.push_str(&format!(".SH SYNOPSIS\ncrm {word} COMMAND [ARGUMENT ...]\n"));
    }
    out.push_str(".SH COMMANDS\n");
    for c in level.commands().iter().chain(EVERYWHERE) {
        out.push_str(&format!(".TP\n.B {}\n{}.\n", troff(c.usage), troff(&capital(c.about))));
        let names: Vec<&str> = c.aliases.iter().chain(c.old).copied().collect();
        if !names.is_empty() {
            out.push_str(&format!("Also: {}.\n", troff(&names.join(", "))));
        }
        if let Action::Absent(why) = c.action {
            out.push_str(&format!("Not available: {}.\n", troff(why)));
        }
        for line in c.help.lines() {
            out.push_str(&format!(".br\n{}\n", troff(line)));
        }
        if let Some(lesson) = examples::of(level, c.name) {
            out.push_str(&format!(
                ".nf\n{}\n\n{}\n.fi\n",
                troff(lesson.text),
                troff(lesson.examples)
            ));
        }
    }
    let others = Level::ALL.iter().filter(|l| **l != level);
    let others: Vec<String> = others.map(|l| format!("{}(8)", page_name(*l))).collect();
    out.push_str(&format!(".SH SEE ALSO\n{}\n", troff(&others.join(", "))));
    out
}

/// The name of the manual page of a level.
pub fn page_name(level: Level) -> String {
    if level == Level::Root { "crm".to_string() } else { format!("crm-{}", level.name()) }
}

/// `crm man DIR`: writes the manual pages `crm.8` and one for every level.
pub fn write_manual(arguments: &[String]) -> ExitCode {
    let mut printer = Printer::default();
    let [directory] = arguments else {
        printer.say(&Message::error("usage: crm man DIR"));
        return ExitCode::from(2);
    };
    if let Err(e) = std::fs::create_dir_all(directory) {
        printer.say(&Message::error(format!("man: {directory}: {e}")));
        return ExitCode::FAILURE;
    }
    for l in Level::ALL {
        let path = Path::new(directory).join(format!("{}.8", page_name(*l)));
        if let Err(e) = std::fs::write(&path, manual(*l, USAGE)) {
            printer.say(&Message::error(format!("man: {}: {e}", path.display())));
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}

/// `help`
pub fn show(session: &mut Session, call: &Call<'_>) -> Outcome {
    match topic(session.level(), &call.texts()) {
        Some(text) => {
            session.page(&text);
            Ok(())
        }
        None => {
            let what = call.texts().join(" ");
            Err(Message::error(format!("help: Not found: '{what}'"))
                .at(call.place(0))
                .help("'help topics' lists everything there is help for")
                .into())
        }
    }
}

/// `ls`
pub fn list(session: &mut Session, _call: &Call<'_>) -> Outcome {
    let level = session.level();
    let mut names: Vec<String> = level
        .commands()
        .iter()
        .chain(EVERYWHERE)
        .filter(|c| !c.is_absent())
        .map(|c| match c.action {
            Action::Level(_) => format!("{}/", c.name),
            _ => c.name.to_string(),
        })
        .collect();
    names.sort();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    session.printer.print(&format!("  {}", wrap(&names, 76)));
    Ok(())
}

fn troff(text: &str) -> String {
    let text = text.replace('\\', "\\e").replace('-', "\\-");
    // A dot or quote at the beginning of a line would be a request.
    let line = |l: &str| {
        if l.starts_with(['.', '\'']) { format!("\\&{l}") } else { l.to_string() }
    };
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

fn capital(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or(String::new(), |c| c.to_uppercase().collect::<String>() + chars.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_overview_begins_with_commands_that_exist() {
        let overview = level(Level::Root);
        assert!(overview.starts_with("crm: the cluster shell\n\nStart with:\n  status "));
        assert!(!level(Level::Cluster).contains("Start with:"));

        for (command, _) in FIRST_COMMANDS {
            let words: Vec<String> = command.split(' ').map(String::from).collect();
            let help = topic(Level::Root, &words).unwrap();
            assert!(help.starts_with(&format!("{command}: ")), "{help}");
        }
    }

    #[test]
    fn there_is_help_for_everything() {
        for l in Level::ALL {
            for c in l.commands() {
                let words = [l.name().to_string(), c.name.to_string()];
                let words = if *l == Level::Root { &words[1..] } else { &words[..] };
                assert!(topic(Level::Root, words).is_some(), "{words:?}");
            }
            let page = manual(*l, "Usage: crm\n\n  -f");
            for c in l.commands() {
                assert!(page.contains(&format!(".B {}\n", troff(c.usage))), "{}", c.name);
            }
        }
        assert!(topic(Level::Root, &["lvs".into(), "out".into()]).unwrap().contains("drain"));
        assert!(topic(Level::Root, &["nosuchtopic".into()]).is_none());
    }
}
