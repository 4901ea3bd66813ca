//! Completion of `crm` in the shells of the system: `crm completion bash|zsh|fish` prints what to install,
//! and that asks `crm complete SHELL LINE` for every key, so that it knows the names of this cluster.

use std::process::ExitCode;

use crm_client::access;
use crm_language::agents::Installed;
use crm_language::message::Message;
use crm_lrm::BuiltIn;

use crate::level::Level;
use crate::printer::Printer;
use crate::repl::{Candidate, Facts, candidates};
use crate::session::Session;
use crate::settings::Options;

const BASH: &str = include_str!("completion/crm.bash");
const ZSH: &str = include_str!("completion/crm.zsh");
const FISH: &str = include_str!("completion/crm.fish");

/// `crm completion SHELL`: prints the file that makes a shell complete `crm`.
pub fn script(arguments: &[String]) -> ExitCode {
    let mut printer = Printer::default();
    let text = match arguments {
        [shell] if shell == "bash" => BASH,
        [shell] if shell == "zsh" => ZSH,
        [shell] if shell == "fish" => FISH,
        _ => {
            let usage = "usage: crm completion bash|zsh|fish";
            let place = "bash reads it in /usr/share/bash-completion/completions/crm";
            printer.say(&Message::error(usage).help(place));
            return ExitCode::from(2);
        }
    };
    printer.print(text);
    ExitCode::SUCCESS
}

/// `crm complete SHELL LINE`: the words that can follow, in the form that the shell wants.
pub fn complete(arguments: &[String], carried: &[BuiltIn]) -> ExitCode {
    let [shell, line] = arguments else { return ExitCode::from(2) };
    let Some(line) = after_options(line) else { return ExitCode::SUCCESS };
    let agents = || Box::new(Installed::new(carried));
    let mut session = Session::new(access::open(), agents(), Options::default());
    let mut facts = Facts::new(agents());
    facts.refresh(&mut session);
    let (start, found) = candidates(Level::Root, line, &facts);
    let typed = line.get(start..).unwrap_or_default();
    let lines: Vec<String> = found.iter().map(|c| form(shell, typed, c)).collect();
    session.printer.print(&lines.join("\n"));
    ExitCode::SUCCESS
}

/// The line without the name of the program and its options; none while an option is being typed.
fn after_options(line: &str) -> Option<&str> {
    /// Options that take the next word with them.
    const WITH_VALUE: &[&str] = &["-f", "-c", "-H", "-D", "-o"];
    let mut rest = next(line)?.1;
    while rest.starts_with('-') {
        let (option, after) = next(rest)?;
        rest = if WITH_VALUE.contains(&option) { next(after)?.1 } else { after };
    }
    Some(rest)
}

/// The first word, if it is complete, and what follows.
fn next(text: &str) -> Option<(&str, &str)> {
    let (word, rest) = text.trim_start().split_once([' ', '\t'])?;
    Some((word, rest.trim_start()))
}

/// One candidate for what was typed of the last word.
fn form(shell: &str, typed: &str, candidate: &Candidate) -> String {
    let note = candidate.note.lines().next().unwrap_or_default();
    match shell {
        // Bash takes ':' and '=' for the end of a word, and replaces only what follows.
        "bash" => {
            let kept = typed.rfind([':', '=']).map_or(0, |at| at + 1);
            candidate.text.get(kept..).unwrap_or_default().to_string()
        }
        "zsh" => format!("{}:{note}", candidate.text.replace(':', "\\:")),
        _ => format!("{}\t{note}", candidate.text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_of_the_program_are_passed_over() {
        assert_eq!(after_options("crm resource st"), Some("resource st"));
        assert_eq!(after_options("crm -c trial -F configure "), Some("configure "));
        assert_eq!(after_options("crm "), Some(""));
        assert_eq!(after_options("crm -"), None);
        assert_eq!(after_options("crm -c tri"), None);
    }

    #[test]
    fn each_shell_gets_what_it_can_insert() {
        let agent = Candidate::noted("ocf:heartbeat:IPaddr2", "an address");
        assert_eq!(form("bash", "ocf:heartbeat:IP", &agent), "IPaddr2");
        assert_eq!(form("bash", "oc", &agent), "ocf:heartbeat:IPaddr2");
        assert_eq!(form("zsh", "oc", &agent), "ocf\\:heartbeat\\:IPaddr2:an address");
        assert_eq!(form("fish", "oc", &agent), "ocf:heartbeat:IPaddr2\tan address");
    }
}
