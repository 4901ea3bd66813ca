//! Replaces a replica's data with a copy of the primary's, and keeps the old files.
//!
//! The replica is the *recipient*, and the primary the *donor*. `crm repair reseed` only sets the replica's [`State`].
//! The monitors of both servers then start a background [`worker`] each, which is also how `auto_reseed` works. A
//! complete copy is *committed*: from then on it replaces the data, even if the installation is interrupted.
//!
//! A reseed of replica B from primary A has these steps. The nodes communicate through [node attributes](state).
//!
//! 1. B's monitor ([`Reseed::tend_replica`]) or start ([`Reseed::replaces_start`]) starts the [`recipient`]. That
//!    publishes `Waiting` with a new TLS certificate, which also identifies the attempt.
//! 2. A's monitor ([`Reseed::tend_primary`]) sees that state, and starts the [`donor`].
//! 3. B receives the copy into its [`workspace`], a directory within the data directory, and commits it.
//! 4. B stops its server, exchanges the files, and starts it again ([`Reseed::start_with`]).
//!
//! This file has the methods that the agent's actions call. A *note* is a run-time file in which one action leaves
//! state for later ones on the same node.

mod backup;
mod channel;
mod clone;
mod donor;
mod recipient;
mod rules;
mod state;
mod tool;
mod worker;
mod workspace;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::{fs, io};

use crm_scalar::condition::{Condition, Severity};
use crm_scalar::step::{Advice, Step};

use super::database::Database;
pub use super::errant::ERRANT_TRANSACTIONS;
use super::replication::{PROMOTED, uptime};
use super::server::Server;
use super::warn_on_failure;
use super::{login, record, resync, set_readable};
use crate::attribute;
use crate::declare::{Code, Context, Failure};
use crm_scalar::gtid::Position;
pub use rules::source;
pub use state::State;
use worker::Worker;
use workspace::{POSITION, Workspace};

// The names of three notes that outlast the server.
/// The last published [`State`].
const STATE: &str = "reseed";
/// The uptime at which the last reseed failed.
const FAILED: &str = "reseed-failed";
/// The certificate of the replica that this primary last served, so that it serves each attempt only once.
const SERVED: &str = "reseed-served";

fn failure(reason: impl Display) -> Failure {
    Failure::new(Code::Error, reason)
}

/// Turns an I/O error into a failure whose reason begins with `prefix`.
trait Explain<T> {
    fn explain(self, prefix: &str) -> Result<T, Failure>;
}

impl<T> Explain<T> for io::Result<T> {
    fn explain(self, prefix: &str) -> Result<T, Failure> {
        self.map_err(|error| failure(format!("{prefix}: {error}")))
    }
}

/// The local instance, as the recipient or the donor of a reseed.
#[derive(Clone, Copy)]
pub(super) struct Reseed<'a> {
    pub context: &'a Context,
    pub server: &'a Server<'a>,
}

impl Reseed<'_> {
    fn workspace(&self) -> Workspace<'_> {
        Workspace { data: self.server.data() }
    }

    /// Runs file operations as the server's user.
    fn on_files<T>(self, work: impl FnOnce(Workspace<'_>) -> io::Result<T>) -> Result<T, Failure> {
        let result = workspace::as_owner(self.server.validate()?, || work(self.workspace()));
        result.explain(&self.workspace().root().to_string_lossy())
    }

    fn port(self) -> u16 {
        u16::try_from(self.context.integer("reseed_port")).unwrap_or_default()
    }

    /// The node to copy from. Fails if this node [may have the only good copy](rules::source).
    fn source(self) -> Result<String, Failure> {
        let record = attribute::property(self.context, &record::name(self.context, "primary"))?;
        let is_promoted =
            |node: &str| attribute::promotion_of(self.context, node) == Some(PROMOTED);
        source(&self.context.node(), record.as_deref(), is_promoted).map_err(failure)
    }

    /// The text of a note, if it exists and can be read.
    fn read_note(self, name: &str) -> Option<String> {
        self.server.note(name).read().ok()?
    }

    fn write_note(self, name: &str, text: &str) {
        warn_on_failure("reseed", self.server.note(name).write(text));
    }

    /// The state that the agent on this node has last published.
    fn state(self) -> Option<State> {
        State::read(&self.read_note(STATE)?)
    }

    /// The states in the attributes of all nodes. Empty if the cluster does not answer.
    fn states(self) -> BTreeMap<String, State> {
        let name = State::attribute(self.context.resource());
        let Ok(values) = attribute::everywhere(self.context, &name) else { return BTreeMap::new() };

        values.into_iter().filter_map(|(node, text)| Some((node, State::read(&text)?))).collect()
    }

    /// Stores the state locally, and sets this node's attribute.
    fn publish(self, state: &State) {
        if matches!(state, State::Failed(_)) {
            self.write_note(FAILED, &uptime().to_string());
        }

        let text = state.to_string();
        self.write_note(STATE, &text);
        attribute::set(self.context, &State::attribute(self.context.resource()), &text);
    }

    /// The primary from which an administrator has requested a copy for this node.
    fn requested(self) -> Option<String> {
        match self.states().remove(&self.context.node())? {
            State::Requested(primary) => Some(primary),
            _ => None,
        }
    }

    /// Takes the instance out of service: forbids its promotion, and clears the attribute that attracts readers.
    pub fn withdraw(self) {
        attribute::forbid_promotion(self.context);
        set_readable(self.context, false);
    }

    /// The action `serve`, which is the worker's process.
    pub fn serve(self) -> Result<(), Failure> {
        worker::serve(self)
    }

    /// Begins a requested reseed in place of a start, because the server may be unable to start on its old data.
    /// Returns whether a reseed is running, in which case the caller must not start the server.
    pub fn replaces_start(self) -> Result<bool, Failure> {
        if !Worker::Recipient.is_running(self.context) {
            let Some(primary) = self.requested() else { return Ok(false) };
            if self.workspace().is_committed() {
                // The start installs that copy.
                return Ok(false);
            }
            if let Err(refusal) = self.source() {
                self.publish(&State::Failed(refusal.reason));
                return Ok(false);
            }
            Worker::Recipient.start(self.context, &[&primary])?;
        }

        self.withdraw();
        Ok(true)
    }

    /// Starts the server with `start`. If a copy is committed, it first replaces the data.
    pub fn start_with(self, start: impl FnOnce() -> Result<(), Failure>) -> Result<(), Failure> {
        if self.workspace().is_committed() {
            self.server.stop()?;
            let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ").to_string();
            self.on_files(|workspace| workspace.exchange(&time))?;
        }

        start()?;
        self.restore_position()
    }

    /// Gives a server that runs on a new copy the GTID position of that copy, if that is still to be done.
    fn restore_position(self) -> Result<(), Failure> {
        let file = self.server.data().join(POSITION);
        if !file.exists() {
            return Ok(());
        }

        let text = self.on_files(|_| fs::read_to_string(&file))?;
        let Some(position) = Position::read(&text) else {
            return Err(failure(format!("{} is damaged", file.display())));
        };
        Database::open(login::client(self.context, self.server)?)?.continue_after(&position)?;

        self.on_files(|_| {
            fs::remove_file(&file)?;
            fs::File::open(self.server.data())?.sync_all()
        })
    }

    /// Whether the worker is in charge of the server, which other actions must then leave alone. That is so while it
    /// installs the copy, and while no server runs, as after [`Self::replaces_start`].
    pub fn owns_server(self) -> bool {
        Worker::Recipient.is_running(self.context)
            && (self.state() == Some(State::Installing) || self.server.process().is_none())
    }

    /// Fails if the installation of a copy was interrupted.
    pub fn require_settled(self) -> Result<(), Failure> {
        if self.workspace().is_unsettled() {
            return Err(failure("a reseed was interrupted; the next start completes it"));
        }
        Ok(())
    }

    /// Ends both workers, before a stop or a change of the role. A reseed that was in progress is published as failed.
    pub fn cancel(self) -> Result<(), Failure> {
        // The donor only reads, so it must not fail a demotion.
        warn_on_failure("reseed", Worker::Donor.kill(self.context));
        Worker::Recipient.kill(self.context)?;

        if self.state().is_some_and(|state| state.activity().is_some()) {
            self.publish(&State::Failed("it was interrupted".into()));
        }
        Ok(())
    }

    /// In the primary's monitor: serves a replica that waits for a copy, and refuses a request to reseed this node.
    pub fn tend_primary(self) -> Result<(), Failure> {
        for (node, state) in self.states() {
            let is_this_node = node == self.context.node();
            match state {
                State::Requested(_) if is_this_node => {
                    self.publish(&State::Failed(format!("{node} is the primary")));
                }
                State::Waiting(certificate) if !is_this_node => self.donate(&node, &certificate)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Starts the donor for a waiting replica, unless a donor is running or has already served this attempt.
    fn donate(self, replica: &str, certificate: &str) -> Result<(), Failure> {
        if Worker::Donor.is_running(self.context)
            || self.read_note(SERVED).as_deref() == Some(certificate)
        {
            return Ok(());
        }

        Worker::Donor.start(self.context, &[replica, certificate])?;
        self.server.note(SERVED).write(certificate)
    }

    /// In a replica's monitor: begins a reseed that is requested, or that `is_needed` and may be automatic.
    pub fn tend_replica(self, is_needed: bool) -> Result<(), Failure> {
        if Worker::Recipient.is_running(self.context) {
            return Ok(());
        }
        // If a worker has died in the middle of its work, this publishes the failure.
        self.cancel()?;

        let failed_at = self.failed_at();
        let is_automatic_due = is_needed
            && self.context.is_true("auto_reseed")
            && rules::is_automatic_due(
                failed_at.map(|time| uptime().saturating_sub(time)),
                self.workspace().kept().len(),
            );

        if let Some(primary) = self.requested() {
            return Worker::Recipient.start(self.context, &[&primary]);
        }
        if is_automatic_due && let Ok(primary) = self.source() {
            return Worker::Recipient.start(self.context, &[&primary]);
        }
        Ok(())
    }

    /// The uptime at which the last reseed failed, if it did.
    fn failed_at(self) -> Option<u64> {
        let noted = self.read_note(FAILED)?;
        match self.state()? {
            State::Failed(_) => noted.parse().ok(),
            _ => None,
        }
    }

    /// The condition of a replica that is being reseeded.
    pub fn progress(self) -> Option<Condition> {
        let state = self.state()?;
        if !Worker::Recipient.is_running(self.context) {
            return None;
        }

        let text = format!("this replica is being reseeded: {}", state.activity()?);
        Some(resync(text, state.progress()))
    }

    /// The advice for a replica that needs a copy.
    pub fn advice(self) -> Advice {
        let resource = self.context.resource();
        let reseed = Step::destructive(
            format!("crm repair reseed {resource} {}", self.context.node()),
            "make sure that the primary has the data that you want",
        );

        match self.state() {
            // The reason is left out: it is the output of another program, which may quote data.
            Some(State::Failed(_)) => reseed.with_warning(format!(
                "the last attempt has failed; see the node attribute {} and /var/log/crm/mysql.log on both nodes",
                State::attribute(resource)
            )),
            _ => reseed.which("copies it, and keeps the old files"),
        }
        .into()
    }

    /// The reminder of old files, which may hold the only copy of some rows.
    pub fn reminder(self) -> Option<Condition> {
        let newest = self.workspace().kept().pop()?;
        let text = format!("a reseed has kept the old data in {}", newest.display());

        Some(Condition::new(
            Severity::Notice,
            "old-data-kept",
            text,
            "save the rows that you need, and delete that directory",
        ))
    }
}
