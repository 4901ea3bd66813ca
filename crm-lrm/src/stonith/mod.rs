//! STONITH devices: what their parameters mean, and what exactly a device is asked.
//!
//! Everything here is a pure function of a device's parameters and its agent's meta-data. The rules
//! are those of Pacemaker's fencer, with which the requests are compared (`tests/installed/fencer`); the
//! differences on purpose are in `docs/reference/fencing.md`.

mod hosts;
mod request;
mod settings;

use std::collections::BTreeMap;

use crate::metadata::Metadata;

pub use hosts::{HostCheck, host_check, is_static_host, listed, port};
pub use request::{Request, fence_input, library_words, plugin_environment, plugin_words};
pub use settings::{
    STATUS_QUERY, action_limit, allows_status_query, declares_status_query, has_configured_tries,
    timeout, tries, word,
};

/// Parameters of a device or resource.
pub type Params = BTreeMap<String, String>;

/// What a device is told to do with a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FenceAction {
    /// Power off (or cut from the fabric), and leave it so.
    Off,
    /// Power on (or unfence).
    On,
    /// Off, then on.
    Reboot,
}

impl FenceAction {
    /// The word for it in both interfaces' parameters.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::On => "on",
            Self::Reboot => "reboot",
        }
    }
}

/// Whether an agent says that it takes a parameter.
pub fn takes(metadata: Option<&Metadata>, name: &str) -> bool {
    let parameters = metadata.into_iter().flat_map(|m| &m.parameters);
    parameters.into_iter().any(|parameter| parameter.name.eq_ignore_ascii_case(name))
}

/// What a device that failed said last: for people, one line.
pub fn last_words(stdout: &[u8], stderr: &[u8]) -> String {
    let last = |bytes: &[u8]| {
        let text = String::from_utf8_lossy(bytes).into_owned();
        let lines = reasons(&text).into_iter().rev().map(|line| unstamped(line).trim());
        let line = lines.filter(|line| !line.is_empty()).find(|line| !line.starts_with(HINT))?;
        Some(line.chars().filter(|c| !c.is_control()).take(200).collect::<String>())
    };
    last(stderr).or_else(|| last(stdout)).unwrap_or_default()
}

/// Fence agents end with this, whatever the reason was.
const HINT: &str = "Please use '-h' for usage";

/// The lines without what Python says of a program's age: a warning, and the line of code that it is about.
fn reasons(text: &str) -> Vec<&str> {
    let mut was_warning = false;
    let is_reason = |line: &&str| {
        let is_code = std::mem::take(&mut was_warning) && line.starts_with(' ');
        was_warning = line.contains("DeprecationWarning: ");
        !is_code && !was_warning
    };
    text.lines().filter(is_reason).collect()
}

/// A line without the time and the word `ERROR` or `WARNING` with which fence agents begin it.
fn unstamped(line: &str) -> &str {
    let stamped = |(head, rest): (&str, _)| {
        let (_, level) = head.rsplit_once(' ')?;
        let is_stamp = head.starts_with(|c: char| c.is_ascii_digit())
            && level.chars().all(|c| c.is_ascii_uppercase());
        is_stamp.then_some(rest)
    };
    line.split_once(": ").and_then(stamped).unwrap_or(line)
}

#[cfg(test)]
fn params(pairs: &[(&str, &str)]) -> Params {
    pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::last_words;

    #[test]
    fn the_reason_is_what_a_fence_agent_said_before_its_hint() {
        let said = b"/usr/sbin/fence_a:5: DeprecationWarning: pipes\n\
            2026-12-20 14:20:00,123 ERROR: Failed: Unable to obtain correct plug status\n\n\
            2026-12-20 14:20:00,124 ERROR: Please use '-h' for usage\n\n";
        assert_eq!(last_words(b"", said), "Failed: Unable to obtain correct plug status");
        let only =
            b"/usr/sbin/fence_a:5: DeprecationWarning: 'pipes' is old\n  from pipes import quote\n";
        assert_eq!(last_words(b"", only), "");
        assert_eq!(last_words(b"10 lamps: red\n", b"\n"), "10 lamps: red");
        assert_eq!(last_words(b"", b"n1: no route to host"), "n1: no route to host");
    }
}
