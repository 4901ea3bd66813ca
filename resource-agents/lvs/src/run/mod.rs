//! The director process: an event loop that checks the real servers and keeps the kernel's IPVS table up to date.
//!
//! A *director* distributes the connections to a *virtual service* among its *real servers*. [`Director`] makes the
//! decisions, and this module does the I/O for it. This file has the startup, the loop, the updates of the kernel and
//! the shutdown. The other parts are:
//!
//! - `checks`: runs the health checks, and logs the resulting events.
//! - [`control`]: the socket through which the resource agent and `crm lvs` send requests.
//! - `requests`: handles those requests, and changes of the configuration.
//! - `source`, `watched_files`: read the configuration, and poll it and the maintenance directory for changes.
//! - `keeper`: changes the kernel's table, and records which services belong to this director.
//! - `sync`: manages the kernel's sync daemons, which replicate connections to the backup directors.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{Id, JoinSet};
use tokio::time::MissedTickBehavior;

use crate::config::{Config, Note};
use crate::director::{Director, Selector, Target};
use crate::kernel::{SyncDaemon, SyncRole};
use crate::probe::Weighed;

mod checks;
pub mod control;
mod keeper;
mod log;
mod requests;
mod source;
mod sync;
mod watched_files;

pub use checks::perform;
use control::{Answer, Request};
use keeper::Keeper;
pub use keeper::{Balancer, Refusal};
use log::Log;
pub use source::Source;
use sync::Claim;
pub use sync::SyncProblem;
use watched_files::FileState;

/// How often the configuration file and the maintenance directory are polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The kernel's table and sync daemons are read again at every tenth poll.
const POLLS_PER_KERNEL_REFRESH: u32 = 10;
/// How many messages may wait for the event loop.
const INBOX_CAPACITY: usize = 16;

/// Whether a director is active or on standby.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// It distributes connections.
    Director,
    /// It checks the real servers too, so that it is ready for a failover.
    Backup,
}

/// The settings with which a director starts.
pub struct Settings {
    /// The director's name, which is that of its resource.
    pub name: String,
    /// The directory for the control socket and the state files.
    pub place: PathBuf,
    /// Where the configuration comes from.
    pub source: Source,
    /// The initial role.
    pub role: Role,
    /// The real servers that an administrator has taken out of service.
    pub out: Vec<Selector>,
    /// The network interface and sync ID for connection synchronization, if that is enabled.
    pub sync: Option<(String, u8)>,
    /// The log file, unless the configuration names another.
    pub log: PathBuf,
}

/// What other tasks send to the event loop.
enum Message {
    /// A request from the control socket, and the channel for its answer.
    Request(Request, oneshot::Sender<Answer>),
    /// The result of reading the configuration again, and the client that waits for it, if any.
    ConfigRead(Result<(Config, Vec<Note>), String>, Option<oneshot::Sender<Answer>>),
    /// The result of polling the watched files.
    FilesPolled(FileState),
}

/// Runs a director until the process receives SIGTERM.
pub fn run(settings: Settings, balancer: impl Balancer) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())?;

    runtime.block_on(async {
        let (sender, inbox) = mpsc::channel(INBOX_CAPACITY);
        let running = Running::new(settings, balancer, sender)?;
        running.serve(inbox).await
    })
}

/// Whether a director that is not running has left services or a sync daemon in the kernel.
pub fn has_leftovers(place: &Path, name: &str) -> bool {
    services_file(place, name).exists() || Claim::of(place, name).exists()
}

/// Removes what a killed director has left behind: its sync daemon, its services and its socket.
pub fn clean(place: &Path, name: &str, mut balancer: impl Balancer) -> Result<(), String> {
    // An error is ignored: a spare sync daemon is harmless, whereas a failed stop gets the node fenced.
    let _ = Claim::of(place, name).release(&mut balancer);

    let services_file = services_file(place, name);
    if services_file.exists() {
        Keeper::open(balancer, services_file)?.set_owned(BTreeSet::new())?;
    }

    let _ = std::fs::remove_file(control::socket_path(place, name));
    Ok(())
}

/// The file in which a director records the services that it has in the kernel.
pub fn services_file(place: &Path, name: &str) -> PathBuf {
    place.join(format!("{name}.services"))
}

/// The state of the event loop.
struct Running<B> {
    name: String,
    /// The directory for the control socket and the state files.
    state_dir: PathBuf,
    role: Role,
    director: Director,
    log: Log,
    /// Lets other tasks send messages to the loop.
    sender: mpsc::Sender<Message>,

    source: Source,
    /// Why the last reload failed. An older configuration is then in force.
    config_problem: Option<String>,
    /// The modification time of the configuration file when it was last polled.
    config_modified: Option<SystemTime>,

    /// The real servers that the cluster's configuration takes out of service.
    out_by_cluster: Vec<Selector>,
    /// The real servers that files in the maintenance directory take out of service.
    out_by_files: Vec<Selector>,

    keeper: Keeper<B>,
    /// Whether the services belong in the kernel's table. On a backup, they may not.
    has_table: bool,
    /// The network interface and sync ID for connection synchronization, if that is enabled.
    sync: Option<(String, u8)>,
    sync_problem: Option<SyncProblem>,

    /// The health checks in progress.
    checks: JoinSet<Weighed>,
    /// What each of those tasks is checking.
    check_targets: HashMap<Id, Target>,
}

impl<B: Balancer> Running<B> {
    /// Reads the configuration and the kernel's table, and assumes the initial role.
    fn new(settings: Settings, balancer: B, sender: mpsc::Sender<Message>) -> Result<Self, String> {
        let Settings { name, place: state_dir, source, role, out, sync, log: default_log } =
            settings;
        std::fs::create_dir_all(&state_dir)
            .map_err(|error| format!("{}: {error}", state_dir.display()))?;

        let (config, notes) = source.read()?;
        let mut log = Log::new(config.log.clone().unwrap_or(default_log));
        for note in &notes {
            log.write(&note.to_string());
        }

        let keeper = Keeper::open(balancer, services_file(&state_dir, &name))?;
        let director = Director::new(config, keeper.kernel_table(), Instant::now());
        let config_modified = source.file().and_then(watched_files::modified);

        let mut running = Self {
            name,
            state_dir,
            role,
            director,
            log,
            sender,
            source,
            config_problem: None,
            config_modified,
            out_by_cluster: out,
            out_by_files: Vec::new(),
            keeper,
            has_table: false,
            sync,
            sync_problem: None,
            checks: JoinSet::new(),
            check_targets: HashMap::new(),
        };
        running.take_role(role)?;
        running.apply_out_lists();
        Ok(running)
    }

    /// Runs the event loop until SIGTERM. SIGHUP reloads the configuration.
    async fn serve(mut self, mut inbox: mpsc::Receiver<Message>) -> Result<(), String> {
        let socket = control::socket_path(&self.state_dir, &self.name);
        let listener = control::listen(&socket)?;
        tokio::spawn(control::serve(listener, self.sender.clone()));

        let mut sigterm = signal(SignalKind::terminate()).map_err(|error| error.to_string())?;
        let mut sighup = signal(SignalKind::hangup()).map_err(|error| error.to_string())?;

        let mut poll_timer = tokio::time::interval(POLL_INTERVAL);
        poll_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut polls = 0;

        loop {
            self.start_due_checks();
            self.update_kernel();

            let wakeup = self.next_wakeup();
            tokio::select! {
                Some(finished) = self.checks.join_next_with_id() => {
                    self.record_check(finished);
                    while let Some(finished) = self.checks.try_join_next_with_id() {
                        self.record_check(finished);
                    }
                }
                () = tokio::time::sleep_until(wakeup.into()) => {}
                Some(message) = inbox.recv() => self.handle(message),
                _ = poll_timer.tick() => {
                    self.start_file_poll();
                    polls += 1;
                    if polls % POLLS_PER_KERNEL_REFRESH == 0 {
                        self.refresh_from_kernel();
                    }
                }
                _ = sighup.recv() => self.start_reload(None),
                _ = sigterm.recv() => break,
            }
        }

        let _ = std::fs::remove_file(&socket);
        self.stop();
        Ok(())
    }

    /// When the loop has to run again even if nothing happens.
    fn next_wakeup(&self) -> Instant {
        match self.director.next() {
            // Waking up for a check that cannot start would make the loop spin.
            Some(due) if self.has_room_for_check() => due,
            _ => Instant::now() + POLL_INTERVAL,
        }
    }

    /// Writes the services that have changed to the kernel.
    fn update_kernel(&mut self) {
        let changed = self.director.changes(Instant::now());
        if !self.has_table || changed.is_empty() {
            return;
        }

        for problem in self.keeper.update(&changed) {
            self.log.write_once(&problem);
        }
    }

    /// Reads the kernel's state again, because another program may have changed it. The sync daemon is repaired at
    /// once, and the table at the next update.
    fn refresh_from_kernel(&mut self) {
        self.ensure_sync_daemon();

        match self.keeper.refresh() {
            Ok(()) => self.director.mark_all_changed(),
            Err(error) => self.log.write_once(&error),
        }
    }

    /// Assumes a role, or applies the current one again after the settings have changed. Services that are no longer
    /// needed leave the kernel at once, and the others are written at the next update.
    fn take_role(&mut self, role: Role) -> Result<(), String> {
        self.role = role;
        let config = self.director.config();
        self.has_table =
            role == Role::Director || (self.sync.is_some() && backup_needs_table(config));

        let owned = if self.has_table {
            config.services.iter().map(|service| service.id).collect()
        } else {
            BTreeSet::new()
        };
        self.keeper.set_owned(owned)?;
        self.director.mark_all_changed();

        self.ensure_sync_daemon();
        Ok(())
    }

    /// Makes sure that the sync daemon for the current role runs. A failure is only reported, because it must not
    /// prevent a promotion.
    fn ensure_sync_daemon(&mut self) {
        let Some((interface, id)) = &self.sync else { return };
        let role = match self.role {
            Role::Director => SyncRole::Director,
            Role::Backup => SyncRole::Backup,
        };
        let daemon = SyncDaemon { role, interface: interface.clone(), id: *id };

        let claim = Claim::of(&self.state_dir, &self.name);
        self.sync_problem = claim.hold(self.keeper.balancer(), &daemon).err();
        if let Some(problem) = &self.sync_problem {
            self.log.write_once(&problem.to_string());
        }
    }

    /// Stops the sync daemon, unless another director of this host needs it.
    fn release_sync_daemon(&mut self) {
        self.sync_problem = None;

        let claim = Claim::of(&self.state_dir, &self.name);
        if let Err(error) = claim.release(self.keeper.balancer()) {
            self.log.write(&format!("the kernel's sync daemon cannot be stopped: {error}"));
        }
    }

    /// Takes the real servers of both lists out of service, and restores all others.
    fn apply_out_lists(&mut self) {
        let out = [self.out_by_cluster.as_slice(), self.out_by_files.as_slice()].concat();
        let events = self.director.set_out(&out, Instant::now());
        self.report_events(&events);
    }

    /// Cleans up before the process exits. The services stay in the kernel unless the configuration has a clean stop.
    fn stop(&mut self) {
        if self.director.config().clean_stop
            && let Err(error) = self.keeper.set_owned(BTreeSet::new())
        {
            self.log.write(&error);
        }
        self.release_sync_daemon();
    }
}

/// Whether a backup that receives synchronized connections keeps the services in its kernel's table.
///
/// Persistent clients and tunnelled connections survive a failover only if their real servers were in the table when
/// the kernel received the connections. But a backup that is itself a real server must not have the table: it would
/// distribute again the packets that the active director sends to it.
fn backup_needs_table(config: &Config) -> bool {
    let mut servers = config.services.iter().flat_map(|service| &service.servers).peekable();
    let has_servers = servers.peek().is_some();
    let is_local = |address| std::net::UdpSocket::bind((address, 0)).is_ok();

    has_servers && !servers.any(|server| is_local(server.at.ip()))
}

#[cfg(test)]
#[path = "run_test.rs"]
mod tests;
