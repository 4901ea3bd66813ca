//! Runs `drbdadm`, `drbdsetup` and the other programs that the agent needs.
//!
//! A *stacked* resource is one whose backing device is another DRBD resource. `drbdadm` needs `--stacked` for it.

use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crm_drbd::Status;

use super::{Device, RETRY_INTERVAL, Stacking};
use crate::declare::{Code, Failure};
use crate::web::daemon::is_program;

/// The file that `drbdadm` reads without the option `-c`.
const DEFAULT_CONFIG_FILE: &str = "/etc/drbd.conf";
/// The exit status of `drbdsetup` for a resource that the kernel does not know.
const UNKNOWN_RESOURCE: i32 = 10;
/// The exit status of `drbdadm` if it cannot run a helper, or has stopped waiting for one.
const HELPER_UNFINISHED: i32 = 20;
/// The timeouts of `drbdadm` for its helpers are whole seconds, so a faster failure is not a timeout.
const SHORTEST_HELPER_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of a program, with its output trimmed.
pub(super) struct ProgramOutput {
    /// The exit status, or -1 if a signal has killed the program.
    pub(super) code: i32,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

impl ProgramOutput {
    pub(super) fn is_success(&self) -> bool {
        self.code == 0
    }
}

impl Device<'_> {
    /// Runs a program in the environment of this call. Fails only if the program cannot be started.
    pub(super) fn run_program(
        &self,
        program: &str,
        arguments: &[&str],
    ) -> Result<ProgramOutput, Failure> {
        let mut command = Command::new(self.find_program(program));
        command.arg0(program).args(arguments).stdin(Stdio::null());

        command.env_clear().envs(self.context.environment());
        // The unfence handler reads this variable, and does not know the parameter's default.
        if let Some(extra_args) = self.context.text("unfence_extra_args") {
            command.env("OCF_RESKEY_unfence_extra_args", extra_args);
        }
        command.env("DRBD_DONT_WARN_ON_VERSION_MISMATCH", "1");

        let output = command.output().map_err(|error| {
            Failure::new(Code::NotInstalled, format!("{program}: {error}; install drbd-utils"))
        })?;
        Ok(ProgramOutput {
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8_lossy(&output.stdout).trim().to_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        })
    }

    /// Looks a program up in `PATH`. Given a bare name and a changed environment, the standard library would fork,
    /// which costs more than the rest of the call.
    fn find_program(&self, program: &str) -> PathBuf {
        let search_path = self.context.variable("PATH").unwrap_or("");
        std::env::split_paths(search_path)
            .map(|directory| directory.join(program))
            .find(|path| is_program(path))
            .unwrap_or_else(|| program.into())
    }

    /// Queries the kernel for the state of the resource. Without the module, the resource is down.
    pub(super) fn status(&self) -> Result<Status, Failure> {
        if !self.is_module_loaded() {
            return Ok(Status::default());
        }

        let query = ["events2", "--now", "--statistics", self.resource];
        let output = self.run_program("drbdsetup", &query)?;
        // A query that fails must not be mistaken for a resource that is down.
        if !output.is_success() && output.code != UNKNOWN_RESOURCE {
            let reason =
                format!("drbdsetup events2 failed with status {}: {}", output.code, output.stderr);
            return Err(Failure::new(Code::Error, reason));
        }
        Ok(crm_drbd::read_one(&output.stdout, self.resource))
    }

    /// How the configuration defines the resource; `None` if it does not. `sh-dev` only prints the device, and succeeds
    /// only if `--stacked` is given or omitted correctly.
    pub(super) fn defined_stacking(&self) -> Result<Option<Stacking>, Failure> {
        if self.stacking.get().is_none() {
            if self.drbdadm_unstacked(self.resource, &["sh-dev"])?.is_success() {
                self.stacking.set(Some(Stacking::Unstacked));
            } else if self.drbdadm_stacked(&["sh-dev"])?.is_success() {
                self.stacking.set(Some(Stacking::Stacked));
            }
        }
        Ok(self.stacking.get())
    }

    /// Runs `drbdadm` for the resource, with `--stacked` if it needs that. The caller checks the exit status.
    pub(super) fn drbdadm(&self, arguments: &[&str]) -> Result<ProgramOutput, Failure> {
        match self.stacking.get() {
            Some(Stacking::Stacked) => return self.drbdadm_stacked(arguments),
            Some(Stacking::Unstacked) => return self.drbdadm_unstacked(self.resource, arguments),
            None => {}
        }

        // Few resources are stacked, so that is checked only after a failure. Without `--stacked`, `drbdadm` refuses a
        // stacked resource and changes nothing.
        let output = self.drbdadm_unstacked(self.resource, arguments)?;
        if !output.is_success() && self.defined_stacking()? == Some(Stacking::Stacked) {
            return self.drbdadm_stacked(arguments);
        }
        Ok(output)
    }

    /// Like [`Self::drbdadm`], but fails unless the exit status is 0.
    pub(super) fn drbdadm_checked(&self, arguments: &[&str]) -> Result<(), Failure> {
        let output = self.drbdadm(arguments)?;
        self.require_success(arguments, output)
    }

    /// Runs `drbdadm` without `--stacked`. `target` is a resource, `RESOURCE:PEER` or `all`.
    pub(super) fn drbdadm_unstacked(
        &self,
        target: &str,
        arguments: &[&str],
    ) -> Result<ProgramOutput, Failure> {
        self.run_drbdadm(&[], arguments, target)
    }

    fn drbdadm_stacked(&self, arguments: &[&str]) -> Result<ProgramOutput, Failure> {
        self.run_drbdadm(&["--stacked"], arguments, self.resource)
    }

    fn run_drbdadm(
        &self,
        options: &[&str],
        arguments: &[&str],
        target: &str,
    ) -> Result<ProgramOutput, Failure> {
        let mut command_line = options.to_vec();
        if self.config_file() != DEFAULT_CONFIG_FILE {
            command_line.extend(["-c", self.config_file()]);
        }
        command_line.extend(arguments);
        command_line.push(target);

        self.run_program("drbdadm", &command_line)
    }

    /// Runs `drbdadm adjust`, which applies the configuration to the kernel.
    ///
    /// `drbdadm` gives some of its helpers only 5 s. A helper that exceeds this keeps running and can make the next
    /// attempt fail too, so after such a timeout the command is retried until the operation's timeout.
    pub(super) fn adjust(&self, options: &[&str]) -> Result<(), Failure> {
        let arguments = [&["adjust"], options].concat();
        let began = Instant::now();
        let mut output = self.drbdadm(&arguments)?;

        let has_helper_timed_out =
            output.code == HELPER_UNFINISHED && began.elapsed() >= SHORTEST_HELPER_TIMEOUT;
        if has_helper_timed_out {
            while !output.is_success() && self.has_time_to_retry() {
                sleep(RETRY_INTERVAL);
                output = self.drbdadm(&arguments)?;
            }
        }
        self.require_success(&arguments, output)
    }

    fn require_success(&self, arguments: &[&str], output: ProgramOutput) -> Result<(), Failure> {
        if output.is_success() {
            return Ok(());
        }

        let command = arguments.join(" ");
        let message = if output.stderr.is_empty() { output.stdout } else { output.stderr };
        Err(Failure::new(Code::Error, format!("drbdadm {command} {}: {message}", self.resource)))
    }
}
