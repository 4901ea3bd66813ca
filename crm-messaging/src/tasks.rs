//! The fixed shell commands that `crm` itself runs on other nodes.
//!
//! They travel like the commands of `crm cluster run`, so nodes of every release execute them. A node with
//! `security.allow_remote_commands: no` runs these and nothing else. The text must match exactly.

/// Stops the daemon cleanly. The daemon is the parent of the shell.
pub const STOP_DAEMON: &str = "kill -TERM $PPID";
/// Prints the process ID of the daemon.
pub const DAEMON_PID: &str = "echo $PPID";
/// Restarts the daemon while services keep running.
pub const RESTART_DAEMON: &str = r#"PATH="${CRM_RUN_DIR:-/run/crm}/bin:$PATH" setsid -f crm -F cluster restart < /dev/null > /dev/null 2>&1"#;
/// Prints the IP addresses of the node.
pub const LIST_ADDRESSES: &str = "cat /proc/net/fib_trie /proc/net/if_inet6 2> /dev/null";

/// A command that is allowed on every node.
#[derive(Clone, Copy, Debug)]
pub struct Task {
    /// The shell command.
    pub command: &'static str,
    /// What the history records; `None` for a query that changes nothing.
    pub action: Option<&'static str>,
}

/// All of them.
pub const BUILT_IN: &[Task] = &[
    Task { command: STOP_DAEMON, action: Some("stop the daemon") },
    Task { command: DAEMON_PID, action: None },
    Task { command: RESTART_DAEMON, action: Some("restart the daemon") },
    Task { command: LIST_ADDRESSES, action: None },
];

/// The built-in task with exactly this command.
pub fn find(command: &str) -> Option<&'static Task> {
    BUILT_IN.iter().find(|task| task.command == command)
}
