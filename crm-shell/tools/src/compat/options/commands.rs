//! The commands of a program, and which options go with each.
//!
//! A command sees only the options that it declares to use. Those that Pacemaker accepts without effect for that command
//! are declared too, because scripts pass them. Any other option is refused before the command runs, so a new command
//! or option cannot be ignored by accident.
//!
//! Lists of options are their long names, separated by spaces.

use super::Parsed;

/// The options that shape the output of every command.
const GENERAL: &str = "output-as output-to text-fancy verbose quiet";

fn contains(list: &str, name: &str) -> bool {
    list.split_whitespace().any(|word| word == name)
}

/// One thing that a program can do.
#[derive(Clone, Copy, Debug)]
pub struct Command {
    chosen_by: &'static str,
    uses: &'static str,
    ignores: &'static [&'static str],
    is_default: bool,
    is_exclusive: bool,
}

/// A command that any of these options selects. Without any, it is the default.
pub const fn command(chosen_by: &'static str) -> Command {
    let is_default = chosen_by.is_empty();
    Command { chosen_by, uses: "", ignores: &[], is_default, is_exclusive: false }
}

impl Command {
    /// The options that it reads.
    #[must_use]
    pub const fn uses(self, uses: &'static str) -> Command {
        Command { uses, ..self }
    }

    /// The options that have no effect on it in Pacemaker, or whose effect it always has.
    #[must_use]
    pub const fn ignores(self, ignores: &'static [&'static str]) -> Command {
        Command { ignores, ..self }
    }

    /// It also runs if no command is named.
    #[must_use]
    pub const fn by_default(self) -> Command {
        Command { is_default: true, ..self }
    }

    /// It is not one of Pacemaker's, and cannot be combined with another command.
    #[must_use]
    pub const fn exclusive(self) -> Command {
        Command { is_exclusive: true, ..self }
    }

    fn is_ignored(&self, name: &str) -> bool {
        self.ignores.iter().any(|list| contains(list, name))
    }
}

/// What is reported about options that a command cannot honor.
#[derive(Clone, Copy, Debug)]
pub struct Objection {
    options: &'static str,
    beside: &'static str,
    text: &'static str,
    is_refusal: bool,
}

/// Refuses these options with every command that neither uses nor ignores them.
pub const fn refusal(options: &'static str, text: &'static str) -> Objection {
    Objection { options, beside: "", text, is_refusal: true }
}

/// As [`refusal`], but the command runs without these options.
pub const fn warning(options: &'static str, text: &'static str) -> Objection {
    Objection { is_refusal: false, ..refusal(options, text) }
}

impl Objection {
    /// It applies whenever one of these options is given too, whatever the command.
    #[must_use]
    pub const fn beside(self, beside: &'static str) -> Objection {
        Objection { beside, ..self }
    }

    fn applies(&self, name: &str, command: &Command, given: &[&str]) -> bool {
        contains(self.options, name)
            && match self.beside {
                "" => !contains(command.uses, name) && !command.is_ignored(name),
                beside => given.iter().any(|other| contains(beside, other)),
            }
    }
}

/// Which of several commands on one line runs. The original of each program decides that.
#[derive(Clone, Copy, Debug)]
pub enum Precedence {
    /// The last one on the line.
    LastGiven,
    /// The last one in the table.
    LastListed,
}

/// All commands of a program.
#[derive(Clone, Copy, Debug)]
pub struct Commands {
    /// Which of several runs.
    pub precedence: Precedence,
    /// The commands.
    pub all: &'static [Command],
    /// The first one that applies to an option counts.
    pub objections: &'static [Objection],
}

impl Commands {
    /// Commands of which the last one on the line runs.
    pub const fn last_given(all: &'static [Command]) -> Commands {
        Commands { precedence: Precedence::LastGiven, all, objections: &[] }
    }

    /// Commands of which the last one in the table runs.
    pub const fn last_listed(all: &'static [Command]) -> Commands {
        Commands { precedence: Precedence::LastListed, all, objections: &[] }
    }

    /// Adds objections.
    #[must_use]
    pub const fn with(self, objections: &'static [Objection]) -> Commands {
        Commands { objections, ..self }
    }

    /// Selects the command, and removes from `parsed` the options that it does not use. If there is no command, only
    /// those about the output remain. Returns warnings.
    ///
    /// # Errors
    /// Why an option is refused, without the program's name.
    pub fn admit(&self, parsed: &mut Parsed) -> Result<Vec<String>, String> {
        let mut given: Vec<&'static str> = parsed.options.iter().map(|(name, _)| *name).collect();
        let Some((chosen, command)) = self.choose(&given) else {
            parsed.options.retain(|(name, _)| contains(GENERAL, name));
            return Ok(Vec::new());
        };
        let is_overridden =
            |name: &str| name != chosen && !command.is_exclusive && self.chosen_by(name).is_some();
        given.retain(|name| !is_overridden(name));
        let (mut warnings, mut unused) = (Vec::new(), Vec::new());
        for objection in self.objections {
            for &name in given.iter().filter(|name| objection.applies(name, command, &given)) {
                if objection.is_refusal && !unused.contains(&name) {
                    return Err(objection.text.into());
                }
                if !unused.contains(&name) {
                    warnings.push(format!("warning: --{name} has no effect: {}", objection.text));
                    unused.push(name);
                }
            }
        }
        given.retain(|name| !unused.contains(name) && !command.is_ignored(name));
        let is_used =
            |name: &str| name == chosen || contains(command.uses, name) || contains(GENERAL, name);
        if let Some(name) = given.iter().find(|name| !is_used(name)) {
            return Err(match chosen {
                "" => format!("--{name} cannot be used without a command that it applies to"),
                chosen => format!("--{chosen} cannot be used with --{name}"),
            });
        }
        parsed.options.retain(|(name, _)| given.contains(name));
        parsed.command = chosen;
        Ok(warnings)
    }

    fn chosen_by(&self, name: &str) -> Option<&'static Command> {
        self.all.iter().find(|command| contains(command.chosen_by, name))
    }

    /// The command, and the option that stands for it.
    fn choose(&self, given: &[&'static str]) -> Option<(&'static str, &'static Command)> {
        let named = given.iter().filter_map(|&name| Some((name, self.chosen_by(name)?)));
        let rank = |name: &str| match self.precedence {
            Precedence::LastGiven => None,
            Precedence::LastListed => self.all.iter().position(|it| contains(it.chosen_by, name)),
        };
        // Of equal ones this returns the last.
        named.max_by_key(|(name, command)| (command.is_exclusive, rank(name))).or_else(|| {
            let default = self.all.iter().find(|command| command.is_default)?;
            Some((default.chosen_by.split_whitespace().next().unwrap_or_default(), default))
        })
    }
}

#[cfg(test)]
pub(crate) mod audit;
#[cfg(test)]
mod tests;
