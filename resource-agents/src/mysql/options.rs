//! The options that a server gets from its configuration files and from `additional_parameters`.

use std::path::Path;
use std::process::{Command, Stdio};

use super::settings;

/// Keeps a server that only prints its help from opening the files of a database.
const NO_DATA: &str = "--datadir=/proc/none";

/// The words of a command line. Later ones override earlier ones.
pub struct Options(pub String);

impl Options {
    /// The arguments with which a server prints the options in a configuration file and in those that it includes.
    /// It opens no other file for that.
    pub fn query(config: &str) -> [String; 2] {
        [format!("--defaults-file={config}"), "--print-defaults".into()]
    }

    /// Runs [`Self::query`] with a server program.
    ///
    /// # Errors
    /// Why the server has not printed its options.
    pub fn read(server: &Path, config: &str) -> Result<Options, String> {
        let [file, query] = Options::query(config);
        Options::ask(server, &[&file, &query]).map(Options)
    }

    /// Asks a server program for its defaults of the [settings](super::settings) that matter for safety.
    ///
    /// # Errors
    /// It has not printed them.
    pub fn defaults(server: &Path) -> Result<Options, String> {
        Options::ask(server, &Options::HELP).map(|help| Options::defaults_in(&help))
    }

    /// The arguments with which a server prints its help.
    pub const HELP: [&str; 4] = ["--no-defaults", NO_DATA, "--verbose", "--help"];

    /// The same defaults, from the table of names and values at the end of that help.
    pub fn defaults_in(help: &str) -> Options {
        let mut words = Vec::new();
        for (name, value) in help.lines().filter_map(|line| line.split_once(' ')) {
            if settings::ALL.iter().any(|setting| setting.option_name() == name) {
                let value = value.trim().replace("(No default value)", "OFF");
                words.push(format!("--{name}={value}"));
            }
        }
        Options(words.join(" "))
    }

    /// Runs a server program with arguments that make it print something and exit.
    pub(super) fn ask(server: &Path, arguments: &[&str]) -> Result<String, String> {
        let command_line = format!("{} {}", server.display(), arguments.join(" "));
        let failed = |reason: &str| format!("'{command_line}' fails: {reason}");
        let output = Command::new(server).args(arguments).stdin(Stdio::null()).output();
        let output = output.map_err(|error| failed(&error.to_string()))?;

        if !output.status.success() {
            let complaint = String::from_utf8_lossy(&output.stderr);
            return Err(failed(complaint.lines().next().unwrap_or("it gives no reason")));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Adds options that override these.
    #[must_use]
    pub fn then(self, later: &str) -> Options {
        Options(format!("{} {later}", self.0))
    }

    /// Only the named options. Others may contain passwords.
    #[must_use]
    pub fn only(&self, names: impl Iterator<Item = impl AsRef<str>>) -> Options {
        let word = |name: &str| Some(format!("--{name}={}", self.value(name)?));
        let words = names.filter_map(|name| word(name.as_ref()));
        Options(Vec::from_iter(words).join(" "))
    }

    /// Each option with its value, the last one first. The server does not quote values that contain blanks.
    fn latest_first(&self) -> impl Iterator<Item = &str> {
        let text = self.0.as_str();
        let hyphens = text.rmatch_indices('-').map(|(offset, _)| offset);

        // An option starts at a hyphen that begins a word, and extends to the start of the following option.
        let starts =
            hyphens.filter(|&offset| offset == 0 || text[..offset].ends_with(char::is_whitespace));
        let mut end = text.len();
        starts.map(move |start| {
            let option = &text[start..end];
            end = start;
            option.trim_end()
        })
    }

    /// The value of an option, named with hyphens. It is empty if the option has none, and `0` if it is negated.
    pub fn value(&self, wanted: &str) -> Option<&str> {
        self.values(wanted).next()
    }

    /// The values of an option that may be repeated, the last one first.
    pub fn values(&self, wanted: &str) -> impl Iterator<Item = &str> {
        self.latest_first().filter_map(move |word| {
            let (name, value) = word.split_once(['=', ' ']).unwrap_or((word, ""));
            let name = name.strip_prefix("--")?.replace('_', "-");
            let prefix = name.strip_prefix("loose-").unwrap_or(&name).strip_suffix(wanted)?;

            match prefix {
                "" | "enable-" => Some(value),
                "skip-" | "disable-" => Some("0"),
                _ => None,
            }
        })
    }

    /// Whether an option is turned off, as with `--skip-log-bin`.
    pub fn is_negated(&self, name: &str) -> bool {
        self.value(name) == Some("0")
    }

    /// The file or directory that an option names.
    pub fn path(&self, name: &str) -> Option<&str> {
        self.value(name).filter(|value| !value.is_empty() && !self.is_negated(name))
    }

    /// Whether a switch is set that is off by default.
    pub fn is_on(&self, name: &str) -> bool {
        let is_true = |value: &str| ["", "1", "on", "true"].contains(&&*value.to_ascii_lowercase());
        self.value(name).is_some_and(is_true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_spelling_counts() {
        let is_on = |text: &str| Options(text.into()).is_on("a-b");
        assert!(is_on("--a_b") && is_on("--a-b=0 --loose_a_b=ON") && is_on("--a-b=1 --x-a-b=0"));
        assert!(!is_on("") && !is_on("--a-b --skip-a-b") && !is_on("--a-b=OFF") && !is_on("a-b"));
    }
}
