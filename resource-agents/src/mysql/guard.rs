//! The commit guard: a process beside a semi-synchronous primary that releases commits while no monitor can.
//!
//! A commit may complete without a replica only when no replica can be promoted. A timeout in the server cannot ensure
//! that, because a replica cannot tell a dead primary from one that has continued alone.
//!
//! The action that supervises the primary starts the guard, which stands by for as long as that action's process lives.
//! A recurring monitor's process lives until the monitor is canceled or the daemon exits. The next action replaces the
//! guard before it changes anything, so only one of them acts at a time.

use std::io;
use std::os::fd::AsFd as _;
use std::process::Stdio;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, poll};

use super::client::Client;
use super::primary::{Mode, Primary};
use super::semi_sync::{Acknowledgements, SemiSync};
use super::server::Server;
use super::sessions::Sessions;
use super::{AGENT, identity, load, login, record};
use crate::declare::{Code, Context, Failure};
use crate::launch::Launch;
use crate::resident::Resident;
use crate::state::StateFile;
use crate::{attribute, process};

/// The variable that makes the action `serve` run the guard.
pub const JOB: &str = "CRM_COMMIT_GUARD";
/// Milliseconds between two checks of the connection, while the guard stands by.
const STANDBY_MS: u16 = 5000;
/// The pause between two checks while it is in charge.
const PAUSE: Duration = Duration::from_millis(500);

/// Controls the guard of the local instance.
pub struct Guard<'a> {
    context: &'a Context,
    launch: Launch,
    /// Holds the stamp of the process that supervises the primary.
    supervisor: StateFile,
}

impl<'a> Guard<'a> {
    /// That of the resource which `context` describes.
    pub fn new(context: &'a Context) -> Self {
        let name = format!("mysql-{}-guard", context.resource());
        Self {
            context,
            launch: Launch::new(context, &name),
            supervisor: StateFile::in_place(context, &name),
        }
    }

    /// Puts this process in charge, with a guard that takes over when it exits.
    pub fn stand_by(&self) -> Result<(), Failure> {
        let own = identity::stamp(std::process::id().cast_signed());
        if self.supervisor.read()? == own && self.launch.is_running()? {
            return Ok(());
        }
        self.stop()?;
        self.supervisor.write(&own.unwrap_or_default())?;

        let log = Resident::new(self.context, AGENT.name).open_log();
        // The link in /proc ends with this process, but is all that an upgrade leaves of its executable.
        let installed = std::env::current_exe().ok().filter(|path| path.exists());
        let program =
            installed.unwrap_or_else(|| format!("/proc/{}/exe", std::process::id()).into());
        let mut command = Launch::command(program);
        command.args(["agent", crate::PROVIDER, AGENT.name, "serve"]).current_dir("/");
        command.env_clear().envs(self.context.environment()).env(JOB, "1");
        // It repeats its work, and so needs the timeouts of a recurring action.
        command.env("OCF_RESKEY_CRM_meta_interval", STANDBY_MS.to_string());
        command.stdout(Stdio::piped()).stderr(log.map_or_else(|_| Stdio::null(), Stdio::from));
        let mut child = self.launch.spawn(&mut command)?;

        // The thread keeps the pipe open, whose end tells the guard that this process has exited.
        let waiter = std::thread::Builder::new().spawn(move || child.wait());
        waiter.map(drop).map_err(|error| Failure::new(Code::Error, error))
    }

    /// Puts the guard in charge, because the monitor cannot log in.
    pub fn hand_over(&self) -> Result<(), Failure> {
        self.supervisor.remove()
    }

    /// Ends the guard and the commands that it runs.
    pub fn stop(&self) -> Result<(), Failure> {
        let limit = self.context.timeout() / 8;
        process::terminate("the commit guard", || self.launch.processes(), Duration::ZERO, limit)?;
        self.launch.forget()
    }

    /// The guard's process.
    pub fn serve(&self, server: &'a Server<'a>) -> Result<(), Failure> {
        let mut watch = Watch {
            context: self.context,
            server,
            client: None,
            is_recorded: false,
            last_message: String::new(),
        };
        while self.supervisor.read()?.is_some() {
            if let Err(failure) = watch.prepare() {
                watch.log(&failure.reason);
            }
            if has_starter_exited() {
                break;
            }
        }

        loop {
            match watch.check() {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(failure) => watch.log(&failure.reason),
            }
            if server.process().is_none() {
                return Ok(());
            }
            std::thread::sleep(PAUSE);
        }
    }
}

/// Waits for that, for at most [`STANDBY_MS`].
fn has_starter_exited() -> bool {
    let pipe = io::stdout();
    poll(&mut [PollFd::new(pipe.as_fd(), PollFlags::empty())], STANDBY_MS)
        .is_ok_and(|ready| ready > 0)
}

/// The state of the guard's process.
struct Watch<'a> {
    context: &'a Context,
    server: &'a Server<'a>,
    /// Connected in advance, because blocked commits soon use up all connections.
    client: Option<Client<'a>>,
    /// Every node that could promote a replica knows that it must not.
    is_recorded: bool,
    last_message: String,
}

impl Watch<'_> {
    fn log(&mut self, message: &str) {
        if self.last_message != message {
            Resident::new(self.context, AGENT.name).log(&format!("commit guard: {message}"));
            message.clone_into(&mut self.last_message);
        }
    }

    /// Keeps a connection, because none may be free when it is needed.
    fn prepare(&mut self) -> Result<(), Failure> {
        self.client.take_if(|client| client.rows("DO 1").is_err());
        if self.client.is_none() {
            let client = login::client(self.context, self.server)?.connected()?;
            // The reserved connection must stay free for the monitor and the administrator.
            let is_reserved = load::reached_limit(&client, &Sessions::list(&client)?)?.is_some();
            self.client = (!is_reserved).then_some(client);
        }
        Ok(())
    }

    /// Returns whether commits no longer depend on the guard.
    fn check(&mut self) -> Result<bool, Failure> {
        // This cannot wait for a blocked commit: in maintenance, daemons may be stopped and lost nodes are not fenced.
        let node = self.context.node();
        let status = attribute::cluster_status(self.context).ok();
        let is_held = status
            .is_some_and(|status| status.is_unmanaged(attribute::current_id(self.context), &node));
        if is_held && !self.is_recorded {
            self.is_recorded = self.rule_out_failover().is_ok();
        }

        self.prepare()?;
        let temporary = login::client(self.context, self.server)?;
        let semi_sync = SemiSync::open(self.client.as_ref().unwrap_or(&temporary))?;
        let limit = self.context.time("semi_sync_timeout");
        if self.is_recorded {
            semi_sync.limit_wait(limit)?;
            self.log("the primary is not monitored: commits wait for semi_sync_timeout at most, and no replica can be promoted");
            return Ok(true);
        }

        if semi_sync.was_waiting {
            if semi_sync.watch(limit)? == Acknowledgements::Timely {
                return Ok(false);
            }
            if let Err(failure) = self.rule_out_failover() {
                return Err(Failure::new(
                    failure.code,
                    format!(
                        "commits are blocked, because a replica may be promoted: {}",
                        failure.reason
                    ),
                ));
            }
            semi_sync.suspend()?;
            self.log("no replica acknowledges commits: semi-synchronous replication is suspended");
        }
        self.rule_out_failover().map(|()| true)
    }

    /// Records that no replica may be promoted, and fails unless all nodes that could do that know it.
    fn rule_out_failover(&self) -> Result<(), Failure> {
        let refusal = |reason| Failure::new(Code::Error, reason);
        let primary = record::read(self.context)?
            .filter(|primary| primary.node == self.context.node() && primary.is_active())
            .ok_or_else(|| refusal("the cluster does not record this node as the primary"))?;
        if primary.mode != Mode::Alone {
            record::write(self.context, &Primary { mode: Mode::Alone, ..primary })?;
        }

        if attribute::cluster_status(self.context)?.has_unfenced_node() {
            return Err(refusal("an unreachable node has not been fenced"));
        }
        Ok(())
    }
}
