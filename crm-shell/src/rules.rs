//! The rules that the dispatcher applies to every command: which options it takes, and whether it may run after an error.

use crm_client::failure::Failure;
use crm_language::Word;
use crm_language::message::Message;
use crm_language::vocabulary::nearest;

use crate::arguments;
use crate::command::{Argument, Call, Command};
use crate::level::Level;
use crate::usage::{self, Given, Operand};

const DRY_RUN: &str = "--dry-run";

/// Names of commands, by level.
type Commands = &'static [(Level, &'static [&'static str])];

/// Commands that change nothing outside this run of the shell. Any other command is assumed to.
const HARMLESS: Commands = &[
    (
        Level::Root,
        &["status", "why", "incident", "simulate", "assess", "lint", "verify", "metrics"],
    ),
    (Level::Resource, &["status", "locate", "constraints", "why", "operations", "scores"]),
    (Level::Node, &["status", "show", "why", "server"]),
    (Level::Cluster, &["status", "wait", "wait_for_startup", "health", "diff"]),
    (Level::Cib, &["use", "list", "diff"]),
    (Level::Ra, &["classes", "list", "providers", "info", "validate"]),
    (Level::Corosync, &["show", "get", "status", "diff", "log"]),
    (Level::Script, &["list", "show", "verify"]),
    (Level::Template, &["list", "show", "load"]),
    (Level::Sbd, &["status"]),
];

/// Levels whose commands only read, or only edit what a later commit writes, with their exceptions.
const MOSTLY_HARMLESS: Commands = &[
    (Level::Configure, &["save", "confirm", "undo", "rollback", "rsctest"]),
    (Level::Assist, &[]),
    (Level::CibStatus, &["save"]),
    (Level::History, &["session"]),
    (Level::Options, &["save", "reset"]),
];

/// Commands with a second argument that is `show` or a verb that changes something.
const WITH_VERB: Commands = &[
    (Level::Resource, &["failcount", "meta", "param", "utilization", "secret"]),
    (Level::Node, &["attribute", "status-attr", "utilization"]),
];

/// Commands that refuse unknown options themselves, and accept many of crmsh's that their usage does not list.
const OWN_PARSER: Commands =
    &[(Level::Root, &["status"]), (Level::Cluster, &["init", "crash_test", "health"])];

/// The position of an argument that may be any text.
const FREE_TEXT: &[(Level, &str, usize)] = &[
    (Level::Configure, "set", 1),
    (Level::Options, "set", 1),
    (Level::Corosync, "set", 1),
    (Level::History, "exclude", 0),
];

fn is_among(commands: Commands, level: Level, command: &Command) -> bool {
    commands.iter().any(|(at, names)| *at == level && names.contains(&command.name))
}

/// Whether a call may change the cluster, this machine or a file.
pub fn changes(level: Level, call: &Call<'_>) -> bool {
    let command = call.command;
    if level.commands().iter().all(|own| own.name != command.name) {
        // Help, navigation, and the status.
        return false;
    }
    if level == Level::Root && command.name == "lvs" {
        return crate::lvs::changes(call);
    }
    let is_preview = Given::read(call).is_ok_and(|given| given.has(DRY_RUN));
    let only_shows =
        is_among(WITH_VERB, level, command) && matches!(call.get(1), Some("show" | "check"));
    match MOSTLY_HARMLESS.iter().any(|(at, _)| *at == level) {
        _ if is_preview || only_shows => false,
        true => is_among(MOSTLY_HARMLESS, level, command),
        false => !is_among(HARMLESS, level, command),
    }
}

/// Whether a call only prints something. A check such as `verify` or `cluster health` is none: a batch may depend on it.
pub fn is_query(level: Level, call: &Call<'_>) -> bool {
    let only_prints = matches!(level, Level::Resource | Level::Node)
        || matches!(
            call.command.name,
            "why" | "incident" | "get_property" | "info" | "list" | "get"
        );
    only_prints && !changes(level, call) && call.get(1) != Some("check")
}

/// Drops the empty arguments that cannot mean anything. crmsh drops all, so that `resource cleanup "$UNSET"` acts on
/// every resource, and no value can be empty.
pub fn without_empty_arguments(command: &Command, given: &[Word]) -> Vec<Word> {
    let is_statement = matches!(command.complete, [Argument::Statement(_)]);
    let is_comparison = |word: &Word| {
        let operator = word.text.rsplit(':').next().unwrap_or_default();
        ["eq", "ne", "lt", "lte", "gt", "gte"]
            .iter()
            .any(|known| operator.eq_ignore_ascii_case(known))
    };

    let mut kept: Vec<Word> = Vec::new();
    for word in given {
        let is_surplus = command.arguments.1.is_some_and(|most| kept.len() >= most);
        let is_filler = is_statement && kept.last().is_some_and(|last| !is_comparison(last));
        let is_dropped = arguments::is_empty(word) && (is_surplus || is_filler);
        if !is_dropped {
            kept.push(word.clone());
        }
    }
    kept
}

/// A negative number or score is none.
fn is_option(word: &str, allows_short: bool) -> bool {
    let is_name = |text: &str| text.starts_with(|c: char| c.is_ascii_alphabetic());
    let is_score = word.get(..4).is_some_and(|it| it.eq_ignore_ascii_case("-inf"));
    word.strip_prefix("--").is_some_and(is_name)
        || (allows_short && !is_score && word.strip_prefix('-').is_some_and(is_name))
}

/// An option of the shell that may also follow a command.
#[derive(Clone, Copy, Debug)]
pub enum ShellOption {
    /// `-w`
    Wait,
    /// `-F`
    Force,
    /// `-y`
    Yes,
}

impl ShellOption {
    fn named(word: &str) -> Option<ShellOption> {
        match word {
            "-w" | "--wait" => Some(ShellOption::Wait),
            "-F" | "--force" => Some(ShellOption::Force),
            "-y" | "--yes" => Some(ShellOption::Yes),
            _ => None,
        }
    }
}

/// Refuses an option that the command does not have, before it runs. Returns those of the shell, with their positions.
///
/// # Errors
/// There is one.
pub fn check_options(level: Level, call: &Call<'_>) -> Result<Vec<(usize, ShellOption)>, Failure> {
    let command = call.command;
    let is_statement = matches!(command.complete, [Argument::Statement(_)]);
    let is_free = |at: usize| {
        FREE_TEXT.contains(&(level, command.name, at))
            || (at == 3 && is_among(WITH_VERB, level, command))
    };

    let mut own = Vec::new();
    let operands = Given::read(call)?.operands.into_iter();
    for Operand { at, text } in operands.take_while(|word| word.text != "--") {
        let option = text.split('=').next().unwrap_or(text);
        let is_help =
            matches!(option, "--help" | "-h") && matches!(command.name, "property" | "help");
        let is_left_to_command = is_among(OWN_PARSER, level, command) && option != DRY_RUN;
        if call.arguments[at].quoted
            || (is_free(at) && !matches!(option, DRY_RUN | "--dryrun"))
            || is_help
            || is_left_to_command
            || !is_option(option, !is_statement)
        {
            continue;
        }

        let Some(shell_option) = ShellOption::named(text) else {
            return Err(unknown(call, option).at(call.place(at)).into());
        };
        own.push((at, shell_option));
    }
    Ok(own)
}

fn unknown(call: &Call<'_>, option: &str) -> Message {
    let listed = usage::options_in(call.command.usage).map(|declared| declared.spelling);
    let help = match (option, nearest(option, listed)) {
        (DRY_RUN, _) => "to preview a change, use 'configure commit --dry-run', 'apply --dry-run' or a shadow CIB".into(),
        ("--json", _) => format!("put it before the command: crm {option} ..."),
        (_, Some(near)) => format!("did you mean {near}?"),
        (_, None) => format!("usage: {}", call.typed_usage()),
    };
    Message::error(format!("{}: no such option: {option}; nothing was changed", call.typed_name()))
        .help(help)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_name_commands_that_exist() {
        let lists = [HARMLESS, MOSTLY_HARMLESS, WITH_VERB, OWN_PARSER].concat();
        let named = lists
            .into_iter()
            .flat_map(|(level, names)| names.iter().map(move |name| (level, *name)));
        let named = named.chain(FREE_TEXT.iter().map(|&(level, name, _)| (level, name)));
        for (level, name) in named {
            assert!(level.commands().iter().any(|it| it.name == name), "{level:?} {name}");
        }
    }

    #[test]
    fn an_empty_argument_stays_where_it_is_a_value_or_a_name() {
        for (level, name, given, expected) in [
            (Level::Configure, "primitive", "a|Dummy||params|x=1|", "a|Dummy|params|x=1"),
            (Level::Configure, "location", "l|a|rule|1:|site|eq||", "l|a|rule|1:|site|eq|"),
            (Level::Resource, "param", "a|set|x||", "a|set|x|"),
            (Level::Resource, "cleanup", "|n1", "|n1"),
        ] {
            let command = level.commands().iter().find(|command| command.name == name).unwrap();
            let (_, words) = arguments::read(&Vec::from_iter(given.split('|').map(String::from)));
            let kept = without_empty_arguments(command, &words).into_iter().map(|word| word.text);
            assert_eq!(Vec::from_iter(kept).join("|"), expected);
        }
    }

    /// Only the check runs, because many commands would change this machine.
    #[test]
    fn every_command_refuses_options_that_it_does_not_have() {
        for (level, command) in
            Level::ALL.iter().flat_map(|level| level.commands().iter().map(move |it| (*level, it)))
        {
            let is_accepted = |option: &str| {
                let text = format!("{} a b {option} c", command.name);
                let words = crm_language::words(&text, 0).unwrap();
                let source = std::rc::Rc::default();
                check_options(
                    level,
                    &Call { command, name: &words[0], arguments: &words[1..], source: &source },
                )
                .is_ok()
            };
            assert_eq!(
                is_accepted("--node=n2"),
                is_among(OWN_PARSER, level, command),
                "{}",
                command.usage
            );
            assert_eq!(is_accepted(DRY_RUN), command.usage.contains(DRY_RUN), "{}", command.usage);
            assert!(
                usage::options_in(command.usage).all(|option| is_accepted(option.spelling)),
                "{}",
                command.usage
            );
            assert!(is_accepted("-5") && is_accepted("-INFINITY"), "{}", command.usage);
        }
    }
}
