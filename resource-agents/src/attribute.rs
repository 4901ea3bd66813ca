//! Attributes of the node that agents set, for rules and for the health strategy.

use std::io::{self, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::declare::Context;

/// The health of a node as the cluster knows it: values of `#health-...` attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Colour {
    /// Well.
    Green,
    /// To be watched.
    Yellow,
    /// Resources should leave.
    Red,
}

impl Colour {
    /// The attribute's value.
    pub fn name(self) -> &'static str {
        match self {
            Self::Green => "green",
            Self::Yellow => "yellow",
            Self::Red => "red",
        }
    }
}

/// Sets an attribute of this node; the parameter `dampen` says after which time it is passed on.
pub fn set(context: &Context, name: &str, value: &str) {
    tell(context, name, &["-U", value]);
}

/// Deletes it.
pub fn delete(context: &Context, name: &str) {
    tell(context, name, &["-D"]);
}

/// Without a cluster there is nobody to tell: that is said, and no failure.
fn tell(context: &Context, name: &str, arguments: &[&str]) {
    let dampen = context.text("dampen").unwrap_or("0");
    let status = Command::new(directory(context).join("attrd_updater"))
        .args(["-n", name, "-d", dampen])
        .args(arguments)
        .env_clear()
        .envs(context.environment())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .status();
    if !status.is_ok_and(|status| status.success()) {
        let _ = writeln!(io::stderr(), "WARNING: the attribute {name} could not be set");
    }
}

/// Says how much this instance wants to be promoted; `None`: it must not be.
pub fn promotion(context: &Context, score: Option<u32>) {
    if score.is_some_and(|score| is_repeated(context, score)) {
        return;
    }
    let score = score.map(|score| score.to_string());
    let arguments = score.as_deref().map_or(vec!["-D"], |score| vec!["-v", score]);
    let status = Command::new(directory(context).join("crm_master"))
        .args(["-Q", "-l", "reboot"])
        .args(arguments)
        .env_clear()
        .envs(context.environment())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .status();
    if !status.is_ok_and(|status| status.success()) {
        let _ = writeln!(io::stderr(), "WARNING: the promotion score could not be set");
    }
}

/// Whether a recurring monitor states the score that the daemon has already. The daemon's file may be a moment late,
/// which only an operation that recurs can afford.
fn is_repeated(context: &Context, score: u32) -> bool {
    let recurs = context.meta("interval").is_some_and(|interval| interval != "0");
    let Some(run) = context.variable("CRM_RUN_DIR").filter(|_| recurs) else { return false };
    let known = std::fs::read_to_string(Path::new(run).join("promotion-scores"));
    let own = format!("{} {score}\n", context.instance());
    known.is_ok_and(|known| known.split_inclusive('\n').any(|line| line == own))
}

/// Where the commands of the cluster are.
fn directory(context: &Context) -> &Path {
    Path::new(context.variable("HA_SBIN_DIR").unwrap_or("/usr/sbin"))
}

/// An attribute of every node that has it: the node and the value.
pub fn everywhere(context: &Context, name: &str) -> Vec<(String, String)> {
    let output = Command::new(directory(context).join("attrd_updater"))
        .args(["-n", name, "-Q", "-A"])
        .env_clear()
        .envs(context.environment())
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .output();
    let text = output.map(|output| output.stdout).unwrap_or_default();
    String::from_utf8_lossy(&text).lines().filter_map(host_and_value).collect()
}

/// A line like `name="x" host="node1" value="5"`.
fn host_and_value(line: &str) -> Option<(String, String)> {
    let part = |name: &str| {
        let (_, rest) = line.split_once(&format!("{name}=\""))?;
        Some(rest.split_once('"')?.0.to_owned())
    };
    Some((part("host")?, part("value")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_of_others_are_read() {
        let line = "name=\"pos\" host=\"node1\" value=\"0-1-7\"";
        assert_eq!(host_and_value(line), Some(("node1".into(), "0-1-7".into())));
        assert_eq!(host_and_value("Could not query"), None);
    }
}
