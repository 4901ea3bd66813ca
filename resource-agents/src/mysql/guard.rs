//! The commit guard: a process beside a semi-synchronous primary that releases commits while no monitor can.
//!
//! A commit may complete without a replica only when no replica can be promoted. A timeout in the server cannot by
//! itself ensure that, because a replica cannot tell a dead primary from one that has continued alone.
//!
//! The action that supervises the primary starts the guard, which stands by for as long as that action's process lives.
//! A recurring monitor's process lives until the monitor is canceled or the daemon exits. The next action replaces the
//! guard before it changes anything, so only one of them acts at a time.
//!
//! [`Guard`] is the actions' side, and [`Watch`] is the guard's own process. The *supervisor* is the action's process,
//! identified by its *stamp* (PID and start time). Once the guard is in charge, it releases commits in two steps:
//!
//! 1. It *rules out a failover*: it writes [`Mode::Alone`] into the cluster's [record of the last primary](Primary),
//!    which forbids the promotion of any replica. An unreachable node has not seen that, and must have been fenced.
//! 2. It *suspends* the server's waiting for replicas, or, in maintenance, gives that waiting a timeout. A timeout
//!    is safe at this point, because after step 1 no replica can be promoted, whenever the server stops waiting.

use std::io;
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, poll};

use super::client::Client;
use super::primary::{Mode, Primary};
use super::semi_sync::{Acknowledgements, SemiSync, Wait};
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
/// The pause between two checks while the guard is in charge.
const PAUSE: Duration = Duration::from_millis(500);

/// Controls the guard of the local instance.
pub struct Guard<'a> {
    context: &'a Context,
    launch: Launch,
    /// Holds the stamp of the process that supervises the primary.
    supervisor: StateFile,
}

impl<'a> Guard<'a> {
    /// The guard of the resource that `context` describes.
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
        let own_stamp = identity::stamp(std::process::id().cast_signed());
        let is_already_supervisor = self.supervisor.read()? == own_stamp;
        if is_already_supervisor && self.launch.is_running()? {
            return Ok(());
        }

        self.stop()?;
        self.supervisor.write(&own_stamp.unwrap_or_default())?;
        let mut child = self.launch.spawn(&mut self.command())?;

        // The thread owns `child`, and with it the reading end of the guard's standard output. That pipe stays open
        // until this process exits, which is how the guard notices the exit.
        let waiter = std::thread::Builder::new().spawn(move || child.wait());
        waiter.map(drop).map_err(|error| Failure::new(Code::Error, error))
    }

    /// The command that runs the guard's process.
    fn command(&self) -> Command {
        let log = Resident::new(self.context, AGENT.name).open_log();

        let mut command = Launch::command(own_executable());
        command.args(["agent", crate::PROVIDER, AGENT.name, "serve"]).current_dir("/");
        command.env_clear().envs(self.context.environment()).env(JOB, "1");
        // With an interval, the guard counts as a recurring action, which waits only briefly for a free connection.
        command.env("OCF_RESKEY_CRM_meta_interval", STANDBY_MS.to_string());
        command.stdout(Stdio::piped()).stderr(log.map_or_else(|_| Stdio::null(), Stdio::from));
        command
    }

    /// Puts the guard in charge, because the monitor cannot log in. The guard stands by only while the file exists.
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
            is_prepared_for_maintenance: false,
            last_message: String::new(),
        };

        // Stand by until the supervisor hands over or exits.
        while self.supervisor.read()?.is_some() {
            if let Err(failure) = watch.reserve_connection() {
                watch.log(&failure.reason);
            }
            if wait_for_supervisor_exit() {
                break;
            }
        }

        // Supervise the commits in its place.
        loop {
            match watch.check() {
                Ok(Next::Exit) => return Ok(()),
                Ok(Next::KeepWatching) => {}
                Err(failure) => watch.log(&failure.reason),
            }
            if server.process().is_none() {
                return Ok(());
            }
            std::thread::sleep(PAUSE);
        }
    }
}

/// The path of this program. The installed file is preferred, because the link in /proc disappears with this process.
/// After an upgrade has replaced that file, only the link still leads to this program.
fn own_executable() -> PathBuf {
    match std::env::current_exe() {
        Ok(installed) if installed.exists() => installed,
        _ => format!("/proc/{}/exe", std::process::id()).into(),
    }
}

/// Waits for at most [`STANDBY_MS`], and returns whether the process that started the guard has exited.
fn wait_for_supervisor_exit() -> bool {
    // The supervisor has the other end of this pipe. `poll` reports its closing even if no event is requested.
    let pipe = io::stdout();
    poll(&mut [PollFd::new(pipe.as_fd(), PollFlags::empty())], STANDBY_MS)
        .is_ok_and(|ready| ready > 0)
}

/// What the guard does after a check.
enum Next {
    KeepWatching,
    /// Commits no longer depend on the guard.
    Exit,
}

/// The state of the guard's process.
struct Watch<'a> {
    context: &'a Context,
    server: &'a Server<'a>,
    /// Connected in advance, because blocked commits soon use up all connections.
    client: Option<Client<'a>>,
    /// The instance was found in maintenance, and every node that could promote a replica knows that it must not.
    is_prepared_for_maintenance: bool,
    last_message: String,
}

impl Watch<'_> {
    /// Logs a message, unless it repeats the last one.
    fn log(&mut self, message: &str) {
        if self.last_message != message {
            Resident::new(self.context, AGENT.name).log(&format!("commit guard: {message}"));
            message.clone_into(&mut self.last_message);
        }
    }

    /// Keeps a connection, because none may be free when it is needed.
    fn reserve_connection(&mut self) -> Result<(), Failure> {
        if let Some(client) = &self.client {
            if client.rows("DO 1").is_ok() {
                return Ok(());
            }
            self.client = None;
        }

        let client = login::client(self.context, self.server)?.connected()?;
        // The server's extra connection for administrators must stay free for the monitor and the administrator.
        // The server admits only that one beyond `max_connections`, so if the sessions exceed the limit with this new
        // client among them, the client is taken to have got it.
        let is_extra_connection =
            load::reached_limit(&client, &Sessions::list(&client)?)?.is_some();
        if !is_extra_connection {
            self.client = Some(client);
        }
        Ok(())
    }

    /// One check while the guard is in charge. The guard exits only after a failover has been ruled out:
    ///
    /// - In maintenance, it leaves the release of commits to a timeout in the server.
    /// - If the server waits for replicas, it keeps watching until an acknowledgement is overdue, and then suspends
    ///   the waiting.
    /// - If the server does not wait, there is nothing to release.
    ///
    /// After an error, the caller logs it and checks again.
    fn check(&mut self) -> Result<Next, Failure> {
        self.prepare_for_maintenance();

        self.reserve_connection()?;
        // Without a reserved connection, each statement logs in anew.
        let fallback_client = login::client(self.context, self.server)?;
        let semi_sync = SemiSync::open(self.client.as_ref().unwrap_or(&fallback_client))?;
        let limit = self.context.time("semi_sync_timeout");

        if self.is_prepared_for_maintenance {
            // No replica can be promoted, so the server may stop waiting by itself.
            semi_sync.limit_wait(limit)?;
            self.log("the primary is not monitored: commits wait for semi_sync_timeout at most, and no replica can be promoted");
            return Ok(Next::Exit);
        }

        if semi_sync.wait_when_opened == Wait::Off {
            return self.exit_once_failover_is_ruled_out();
        }
        if semi_sync.await_acknowledgement(limit)? == Acknowledgements::Timely {
            return Ok(Next::KeepWatching);
        }

        self.release_blocked_commits(&semi_sync)?;
        self.log("no replica acknowledges commits: semi-synchronous replication is suspended");
        self.exit_once_failover_is_ruled_out()
    }

    /// In maintenance, rules out a failover at once, and not only when a commit blocks: daemons may be stopped then,
    /// and unreachable nodes are not fenced.
    ///
    /// A failure is not reported. The check continues as it does outside maintenance, and the next one tries again.
    fn prepare_for_maintenance(&mut self) {
        if self.is_unmanaged() && !self.is_prepared_for_maintenance {
            self.is_prepared_for_maintenance = self.rule_out_failover().is_ok();
        }
    }

    /// Rules out a failover, and then suspends the waiting. If the first step fails, the commits stay blocked.
    fn release_blocked_commits(&self, semi_sync: &SemiSync<'_>) -> Result<(), Failure> {
        if let Err(Failure { code, reason }) = self.rule_out_failover() {
            let reason =
                format!("commits are blocked, because a replica may be promoted: {reason}");
            return Err(Failure::new(code, reason));
        }
        semi_sync.suspend()?;
        Ok(())
    }

    /// The last step when commits do not wait: the record must forbid a failover before the guard exits. If the guard
    /// has just released the commits itself, this only confirms that.
    fn exit_once_failover_is_ruled_out(&self) -> Result<Next, Failure> {
        self.rule_out_failover()?;
        Ok(Next::Exit)
    }

    /// Whether the cluster is known not to manage this instance, as in maintenance.
    fn is_unmanaged(&self) -> bool {
        let node = self.context.node();
        let Ok(status) = attribute::cluster_status(self.context) else { return false };
        status.is_unmanaged(attribute::current_id(self.context), &node)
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
