//! The exit codes that all cluster commands share, and their words.

use crm_client::describe::exit_status_text;

/// How a command ended, in the numbers that Pacemaker's commands use (reference O-20).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exit(pub u8);

impl From<Exit> for std::process::ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.0)
    }
}

impl Exit {
    /// All is well.
    pub const OK: Exit = Exit(0);
    /// Something failed that has no code of its own.
    pub const ERROR: Exit = Exit(1);
    /// The command line is wrong.
    pub const USAGE: Exit = Exit(64);
    /// Wrong data was given.
    pub const DATA: Exit = Exit(65);
    /// An input file is missing or no CIB.
    pub const NO_INPUT: Exit = Exit(66);
    /// The name of a host is unknown.
    pub const NO_HOST: Exit = Exit(68);
    /// What Pacemaker answers to input it cannot read.
    pub const SOFTWARE: Exit = Exit(70);
    /// An output file cannot be created.
    pub const CANNOT_CREATE: Exit = Exit(73);
    /// An output file cannot be written.
    pub const IO: Exit = Exit(74);
    /// Not a complete CIB.
    pub const PROTOCOL: Exit = Exit(76);
    /// The configuration is invalid.
    pub const CONFIG: Exit = Exit(78);
    /// There is no connection to the cluster.
    pub const DISCONNECTED: Exit = Exit(102);
    /// No such object.
    pub const NO_SUCH: Exit = Exit(105);
    /// What aborting with signal 6 looks like to a shell.
    pub const ABORTED: Exit = Exit(134);

    /// The words that go with the code, as `status message=` has them.
    pub fn text(self) -> &'static str {
        exit_status_text(self.0)
    }
}
