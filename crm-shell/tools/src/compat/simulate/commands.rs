//! Which options go with a simulation, and which with `--profile`.

use super::options::GROUPS;
use crate::compat::options::commands::{Commands, command, warning};
use crate::compat::options::parse;

/// What only a simulation uses, but for `--why` and `--release`, which Pacemaker does not have.
const SIMULATION: &str = "run simulate in-place show-attrs show-failcounts show-scores \
    show-utilization node-up node-down node-fail op-inject op-fail quorum watchdog ticket-grant \
    ticket-revoke ticket-standby ticket-activate save-input save-output save-graph save-dotfile \
    all-actions live-check xml-file xml-pipe";

const COMMANDS: Commands = Commands::last_given(&[
    // Pending actions are always shown.
    command("")
        .uses(
            "run simulate in-place show-attrs show-failcounts show-scores show-utilization node-up \
             node-down node-fail op-inject op-fail quorum watchdog ticket-grant ticket-revoke \
             ticket-standby ticket-activate save-input save-output save-graph save-dotfile \
             all-actions live-check xml-file xml-pipe set-datetime why release",
        )
        .ignores(&["repeat pending"]),
    command("profile").uses("repeat set-datetime").ignores(&[SIMULATION, "pending"]),
])
.with(&[warning("why release", "--profile only measures the time")]);

/// The warnings about a command line, or why it is refused.
pub(super) fn check(arguments: &[String]) -> Result<Vec<String>, String> {
    COMMANDS.admit(&mut parse(GROUPS, arguments)?)
}

#[cfg(test)]
mod tests {
    use super::super::options::{Request, read};
    use super::{COMMANDS, GROUPS};

    #[test]
    fn every_option_is_declared_and_changes_the_request() {
        assert_eq!(COMMANDS.flaws(GROUPS), [""; 0]);
        let request = |line: String| match read(
            &line.split_whitespace().map(String::from).collect::<Vec<_>>(),
        ) {
            Ok(Request::Go(options)) => format!("{options:?}"),
            Ok(Request::Print(_)) | Err(_) => panic!("refused: {line}"),
        };
        for name in COMMANDS.declared().into_iter().flat_map(|(_, uses)| uses) {
            assert_ne!(request(format!("-x a --{name}=3")), request("-x a".into()), "{name}");
        }
    }
}
