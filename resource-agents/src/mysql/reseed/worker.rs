//! The background process that makes a copy: the agent's action `serve`. An ordinary action that lasted as long as a
//! copy would hold up the cluster's recoveries.
//!
//! A monitor or a start calls [`Worker::start`], which runs this executable again with the job in the variable [`JOB`].
//! The new process enters [`serve`], and writes the file `ready` when it has taken the job. [`Launch`] lets later
//! actions find and kill the worker's processes, and [`Resident`] provides its log and that file.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::state::State;
use super::{Reseed, donor, failure, recipient};
use crate::declare::{Context, Failure};
use crate::launch::Launch;
use crate::mysql::{AGENT, pause};
use crate::process;
use crate::resident::Resident;

/// The environment variable with the worker's name and arguments.
const JOB: &str = "CRM_RESEED";
/// The worker's timeout for the stop and for the start of a server.
const TIMEOUT: Duration = Duration::from_secs(900);

/// A node's part in a reseed.
#[derive(Clone, Copy)]
pub enum Worker {
    /// Sends the copy. Its arguments are the replica's node and certificate.
    Donor,
    /// Receives and installs the copy. Its argument is the primary's node.
    Recipient,
}

impl Worker {
    fn name(self) -> &'static str {
        match self {
            Self::Donor => "donor",
            Self::Recipient => "recipient",
        }
    }

    fn launch(self, context: &Context) -> Launch {
        Launch::new(context, &format!("mysql-{}-{}", context.resource(), self.name()))
    }

    /// Whether the worker's process is known to exist.
    pub fn is_running(self, context: &Context) -> bool {
        self.launch(context).is_running().unwrap_or(false)
    }

    /// Starts the worker in place of any earlier one, and waits until it has taken the job. The wait also ends, without
    /// a failure, if the worker exits or after a quarter of the action's timeout.
    pub fn start(self, context: &Context, arguments: &[&str]) -> Result<(), Failure> {
        self.kill(context)?;
        let resident = Resident::new(context, AGENT.name);
        resident.file("ready").remove()?;

        let mut command = self.command(context, arguments);
        let log = || resident.open_log().map_or_else(|_| Stdio::null(), Stdio::from);
        let mut child = self.launch(context).spawn(command.stdout(log()).stderr(log()))?;

        // A recurring monitor's process keeps running, so a thread must reap the worker.
        let reaper = std::thread::Builder::new().spawn(move || child.wait()).map_err(failure)?;

        let begin = Instant::now();
        while resident.file("ready").read()?.is_none()
            && !reaper.is_finished()
            && begin.elapsed() < context.timeout() / 4
        {
            pause(begin);
        }
        Ok(())
    }

    /// Runs the executable of this process as the worker.
    fn command(self, context: &Context, arguments: &[&str]) -> Command {
        let mut command = Launch::command(format!("/proc/{}/exe", std::process::id()));
        command.args(["agent", crate::PROVIDER, AGENT.name, "serve"]);
        command.env_clear().envs(context.environment()).current_dir("/");

        command.env(JOB, format!("{} {}", self.name(), arguments.join(" ")));
        command.env("OCF_RESKEY_CRM_meta_timeout", TIMEOUT.as_millis().to_string());
        // Unlike a recurring monitor, the worker needs each change of an attribute confirmed.
        command.env("OCF_RESKEY_CRM_meta_interval", "0");
        command
    }

    /// Kills the worker and its programs, but not a server that it has started.
    pub fn kill(self, context: &Context) -> Result<(), Failure> {
        let launch = self.launch(context);
        process::terminate(
            "the reseed",
            || launch.processes(),
            Duration::ZERO,
            context.timeout() / 8,
        )?;
        launch.forget()
    }
}

/// The worker's process.
pub fn serve(reseed: Reseed<'_>) -> Result<(), Failure> {
    let resident = Resident::new(reseed.context, AGENT.name);
    let job = Vec::from_iter(reseed.context.variable(JOB).unwrap_or_default().split(' '));

    match job[..] {
        ["donor", replica, certificate] => {
            resident.log(&format!("serving a copy to {replica}"));
            resident.report_ready()?;
            donor::run(reseed, replica, certificate)
        }
        ["recipient", primary] => {
            resident.log(&format!("reseeding from {primary}"));
            // This precedes `ready`, so that the action that waits for this worker finds the reseed in progress.
            reseed.publish(&State::Checking);
            resident.report_ready()?;
            recipient::run(reseed, primary)
        }
        _ => Err(failure("this action is for the agent itself; see 'crm help repair reseed'")),
    }
}
