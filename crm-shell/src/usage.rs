//! Reads the options of a call as its command declares them: in its usage, and in [`Command::unlisted`].
//!
//! | declaration | meaning |
//! | --- | --- |
//! | `--all` | a flag |
//! | `--cib <file>`, `--timeout=<seconds>`, `--depth 2` | an option with a value, which follows it or an equals sign |
//! | `--rollback[=<time>]` | an option that may have a value after an equals sign |
//! | `-m\|--reason <text>` | a short form, which is read as the long one |

use crm_client::failure::Failure;
use crm_language::message::Message;

use crate::command::{Call, Command};

/// Ends the options.
const END: &str = "--";

/// Whether an option has a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Value {
    Never,
    Optional,
    Required,
}

/// An option of a command.
#[derive(Clone, Copy)]
pub struct Declared {
    /// As it is typed.
    pub spelling: &'static str,
    /// Its long form, if it has one.
    name: &'static str,
    value: Value,
}

/// The options in a usage.
pub fn options_in(usage: &'static str) -> impl Iterator<Item = Declared> {
    let starts = usage.match_indices('-').map(|(at, _)| at);
    let starts = starts.filter(move |at| usage[..*at].ends_with(is_separator));

    starts.map(move |at| declaration(&usage[at..])).filter(|option| option.name != END)
}

fn is_separator(symbol: char) -> bool {
    !symbol.is_ascii_alphanumeric() && symbol != '-' && symbol != '_'
}

/// The option with which a text begins.
fn declaration(text: &'static str) -> Declared {
    let (name, rest) = text.split_at(text.find(is_separator).unwrap_or(text.len()));

    if let Some(long) = rest.strip_prefix('|').filter(|next| next.starts_with("--")) {
        return Declared { spelling: name, ..declaration(long) };
    }

    let begins_value = |symbol: char| symbol.is_ascii_alphanumeric() || "<\"{".contains(symbol);
    let value = match rest.strip_prefix([' ', '=']) {
        Some(next) if next.starts_with(begins_value) => Value::Required,
        _ if rest.starts_with("[=") => Value::Optional,
        _ => Value::Never,
    };
    Declared { spelling: name, name, value }
}

fn find(command: &Command, spelling: &str) -> Option<Declared> {
    let mut all = options_in(command.unlisted).chain(options_in(command.usage));
    all.find(|option| option.spelling == spelling)
}

/// A word of a call, or the value of an option.
#[derive(Clone, Copy)]
pub struct Operand<'a> {
    /// Its position among the arguments.
    pub at: usize,
    /// What was typed.
    pub text: &'a str,
}

/// The arguments of a call, divided into the command's options and the rest.
pub struct Given<'a> {
    call: Call<'a>,
    /// Each option by its long form, in the order of the call.
    options: Vec<(&'static str, Option<Operand<'a>>)>,
    /// All other words, including `--` and whatever follows it. The dispatcher has refused unknown options among them.
    pub operands: Vec<Operand<'a>>,
}

impl<'a> Given<'a> {
    /// Divides the arguments.
    ///
    /// # Errors
    /// An option lacks its value, or a flag has one.
    pub fn read(call: &Call<'a>) -> Result<Given<'a>, Failure> {
        let mut given = Given { call: *call, options: Vec::new(), operands: Vec::new() };
        let numbered = call.arguments.iter().enumerate();
        let mut words = numbered.map(|(at, word)| Operand { at, text: &word.text });

        while let Some(word) = words.next() {
            let (spelling, attached) = match word.text.split_once('=') {
                Some((spelling, text)) => (spelling, Some(Operand { text, ..word })),
                None => (word.text, None),
            };

            let Some(option) = find(call.command, spelling) else {
                given.operands.push(word);
                if word.text == END {
                    given.operands.extend(words.by_ref());
                }
                continue;
            };

            let value = match option.value {
                Value::Required => attached.or_else(|| words.next()),
                Value::Optional | Value::Never => attached,
            };
            let mistake = match (option.value, value) {
                (Value::Required, None) => "requires a value",
                (Value::Never, Some(_)) => "takes no value",
                _ => {
                    given.options.push((option.name, value));
                    continue;
                }
            };

            let message = Message::error(format!("{spelling} {mistake}")).at(call.place(word.at));
            return Err(message.help(format!("usage: {}", call.typed_usage())).into());
        }
        Ok(given)
    }

    /// Whether an option is there.
    pub fn has(&self, name: &str) -> bool {
        self.options.iter().any(|(found, _)| *found == name)
    }

    /// The values of an option that may be repeated.
    pub fn values(&self, name: &str) -> Vec<Operand<'a>> {
        let own = self.options.iter().filter(|(found, _)| *found == name);
        own.filter_map(|(_, value)| *value).collect()
    }

    /// The last value of an option.
    pub fn value(&self, name: &str) -> Option<&'a str> {
        self.values(name).pop().map(|value| value.text)
    }

    /// Converts every value of an option.
    ///
    /// # Errors
    /// What `convert` says about a value, with a mark under it.
    pub fn all<T>(
        &self,
        name: &str,
        convert: impl Fn(&'a str) -> Result<T, String>,
    ) -> Result<Vec<T>, Failure> {
        let converted =
            |value: Operand<'a>| convert(value.text).map_err(|text| self.error_at(value, text));
        self.values(name).into_iter().map(converted).collect()
    }

    /// The last of [`all`](Given::all).
    ///
    /// # Errors
    /// As there.
    pub fn last<T>(
        &self,
        name: &str,
        convert: impl Fn(&'a str) -> Result<T, String>,
    ) -> Result<Option<T>, Failure> {
        Ok(self.all(name, convert)?.pop())
    }

    /// The texts of the operands.
    pub fn words(&self) -> Vec<&'a str> {
        self.operands.iter().map(|operand| operand.text).collect()
    }

    /// The operand of a command that takes at most one.
    ///
    /// # Errors
    /// There are more.
    pub fn operand(&self) -> Result<Option<Operand<'a>>, Failure> {
        match self.operands[..] {
            [] => Ok(None),
            [only] => Ok(Some(only)),
            _ => Err(self.call.usage()),
        }
    }

    /// The text of `--reason`, which is empty without one.
    pub fn reason(&self) -> String {
        self.value("--reason").unwrap_or_default().to_string()
    }

    /// An error with a mark under a word.
    pub fn error_at(&self, word: Operand<'_>, text: String) -> Failure {
        Message::error(text).at(self.call.place(word.at)).into()
    }
}

/// Converts the value of an option such as `--timeout`.
///
/// # Errors
/// It is no whole number.
pub fn seconds(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| format!("expected a number of seconds, found '{text}'"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Action;

    static COMMAND: Command = Command::new(
        "try",
        "try [--all] [--depth 2] [--back[=<time>]] [--reason <text>] <name> -- <command>",
        "",
        (0, None),
        &[],
        Action::Absent(""),
    )
    .unlisted("[-m|--reason <text>]");

    /// The options, a semicolon and the operands; or the error.
    fn read(line: &str) -> String {
        let words = crm_language::words(line, 0).unwrap();
        let source = std::rc::Rc::default();
        let call =
            Call { command: &COMMAND, name: &words[0], arguments: &words[1..], source: &source };

        let given = match Given::read(&call) {
            Ok(given) => given,
            Err(failure) => return format!("{failure:?}"),
        };
        let options = given.options.iter().map(|(name, value)| match value {
            Some(value) => format!("{name}={}", value.text),
            None => name.to_string(),
        });
        format!("{}; {}", Vec::from_iter(options).join(" "), given.words().join(" "))
    }

    #[test]
    fn options_are_read_as_the_usage_declares_them() {
        assert_eq!(read("try --depth 1 a --depth=2 --all"), "--depth=1 --depth=2 --all; a");
        assert_eq!(read("try --back 5m --back=9m"), "--back --back=9m; 5m");
        assert_eq!(read("try -m --all x=1"), "--reason=--all; x=1");
        assert_eq!(read("try a -- ls --all"), "; a -- ls --all");
    }

    #[test]
    fn a_missing_or_surplus_value_is_refused() {
        assert!(read("try a --depth").contains("--depth requires a value"));
        assert!(read("try --all=no").contains("--all takes no value"));
    }
}
