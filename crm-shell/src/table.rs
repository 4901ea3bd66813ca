//! The one table of levels and commands: what dispatch, help, completion and the manual are made of.

use crm_language::vocabulary::nearest;

use crate::help;
use crate::levels::{
    assist, cib, cibstatus, cluster, configure, corosync, history, maintenance, navigate, node,
    options, ra, repair, resource, root, sbd, script, site, template,
};

pub use crate::command::{Action, Argument, Command};
pub use crate::level::Level;

impl Level {
    /// Its own commands.
    pub fn commands(self) -> &'static [Command] {
        match self {
            Level::Root => root::COMMANDS,
            Level::Configure => configure::COMMANDS,
            Level::Resource => resource::COMMANDS,
            Level::Node => node::COMMANDS,
            Level::Cluster => cluster::COMMANDS,
            Level::Cib => cib::COMMANDS,
            Level::Ra => ra::COMMANDS,
            Level::Options => options::COMMANDS,
            Level::Maintenance => maintenance::COMMANDS,
            Level::Site => site::COMMANDS,
            Level::Corosync => corosync::COMMANDS,
            Level::History => history::COMMANDS,
            Level::Script => script::COMMANDS,
            Level::Template => template::COMMANDS,
            Level::CibStatus => cibstatus::COMMANDS,
            Level::Assist => assist::COMMANDS,
            Level::Sbd => sbd::COMMANDS,
            Level::Repair => repair::COMMANDS,
        }
    }
}

/// Commands that every level has.
pub const EVERYWHERE: &[Command] = &[
    Command::new("help", "help [<topic>] [<command>]", "what a level or command does", (0, None), &[Argument::Topic], Action::Run(help::show))
        .aliases(&["?"])
        .help("Without arguments: the commands of this level. 'help topics' lists everything there is help for."),
    Command::new("ls", "ls", "list the levels and commands that can be used here", (0, Some(0)), &[], Action::Run(help::list)),
    Command::new("cd", "cd [<level>]", "go to another level: 'cd ..', 'cd ../resource', 'cd /node'", (0, Some(1)), &[Argument::Topic], Action::Navigate(navigate::change)),
    Command::new("up", "up", "go back to the level above", (0, Some(0)), &[], Action::Navigate(navigate::up))
        .aliases(&["back", ".."])
        .old(&["end"]),
    Command::new("quit", "quit", "leave the shell", (0, Some(0)), &[], Action::Navigate(navigate::quit))
        .aliases(&["exit", "bye"]),
];

/// The result of a look-up.
pub enum Found {
    /// It has this name, or a unique beginning of it.
    Exact(&'static Command),
    /// It had this name once.
    Old(&'static Command),
    /// Its letters are in this order in one name only; for people, never for batches.
    Guess(&'static Command),
    /// There is none, or there are several; names that come near.
    None(Vec<&'static str>),
}

/// Released abbreviations that several commands begin with, each with the command that it means.
const KEPT_ABBREVIATIONS: &[(Level, &str, &str)] = &[
    (Level::Root, "m", "maintenance"),
    (Level::Root, "rep", "report"),
    (Level::Cluster, "co", "copy"),
    (Level::Cluster, "e", "enable"),
    (Level::Cluster, "i", "init"),
    (Level::Cluster, "res", "restart"),
    (Level::Cluster, "rest", "restart"),
    (Level::Configure, "ro", "role"),
    (Level::Configure, "rol", "role"),
    (Level::Node, "r", "ready"),
    (Level::Node, "re", "ready"),
    (Level::Sbd, "c", "cd"),
];

/// Everything that can be used at a level.
pub fn available(level: Level) -> impl Iterator<Item = &'static Command> {
    level.commands().iter().chain(EVERYWHERE)
}

/// Looks a word up: exact, then a unique beginning, then (for people) letters in order.
pub fn find(level: Level, word: &str, guess: bool) -> Found {
    let lower = word.to_lowercase();
    for c in available(level) {
        if c.name == lower || c.aliases.contains(&lower.as_str()) {
            return Found::Exact(c);
        }
        if c.old.contains(&lower.as_str()) {
            return Found::Old(c);
        }
    }
    let beginning: Vec<&Command> =
        available(level).filter(|c| !lower.is_empty() && c.name.starts_with(&lower)).collect();
    match beginning.as_slice() {
        [one] => return Found::Exact(one),
        [] => {}
        several => {
            let meant =
                several.iter().find(|c| KEPT_ABBREVIATIONS.contains(&(level, &lower, c.name)));
            return match meant {
                Some(command) => Found::Exact(command),
                None => Found::None(several.iter().map(|c| c.name).collect()),
            };
        }
    }
    if guess {
        let fits: Vec<&Command> =
            available(level).filter(|c| is_subsequence(&lower, c.name)).collect();
        if let [one] = fits.as_slice() {
            return Found::Guess(one);
        }
    }
    Found::None(nearest(&lower, available(level).map(|c| c.name)).into_iter().collect())
}

/// What to use for a verb that users know from pcs. The command with the nearest spelling often does the opposite.
pub fn advice_instead_of(level: Level, word: &str) -> Option<&'static str> {
    Some(match (level, word) {
        (Level::Resource, "delete" | "remove") => "'configure delete ID' deletes a resource",
        (Level::Resource, "reload") => {
            "'resource restart ID' makes it read its files again; a unit can also get 'systemctl reload' on its node"
        }
        (Level::Resource | Level::Configure, "ungroup") => {
            "'configure delete GROUP' dissolves a group, and its members keep running"
        }
        (Level::Resource | Level::Configure, "unclone") => {
            "'configure delete --force CLONE' deletes only the clone, and one instance of its resource keeps running"
        }
        _ => return None,
    })
}

/// Whether a word is a command of a level, or its unique beginning.
pub fn names_command(level: Level, word: &str) -> bool {
    matches!(find(level, word, false), Found::Exact(_) | Found::Old(_))
}

fn is_subsequence(letters: &str, name: &str) -> bool {
    let mut rest = name.chars();
    !letters.is_empty() && letters.chars().all(|l| rest.any(|c| c == l))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_every_command_has_help() {
        for level in Level::ALL {
            let mut names: Vec<&str> = Vec::new();
            for c in available(*level) {
                assert!(!c.about.is_empty() && !c.usage.is_empty(), "{} {}", level.name(), c.name);
                assert!(c.usage.starts_with(c.name), "{} {}", level.name(), c.name);
                for name in std::iter::once(c.name)
                    .chain(c.aliases.iter().copied())
                    .chain(c.old.iter().copied())
                {
                    assert!(!names.contains(&name), "{} {name} is there twice", level.name());
                    names.push(name);
                }
            }
        }
    }

    #[test]
    fn beginnings_are_accepted_and_guesses_only_for_people() {
        assert!(
            matches!(find(Level::Configure, "prim", false), Found::Exact(c) if c.name == "primitive")
        );
        assert!(
            matches!(find(Level::Configure, "primitve", false), Found::None(n) if n == ["primitive"])
        );
        assert!(matches!(find(Level::Configure, "primitve", true), Found::Guess(_)));
        assert!(matches!(find(Level::Configure, "e", false), Found::None(n) if n.len() > 1));
        assert!(
            matches!(find(Level::Root, "cfg", false), Found::Exact(c) if c.name == "configure")
        );
    }
}
