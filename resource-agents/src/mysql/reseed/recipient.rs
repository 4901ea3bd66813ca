//! The replica's part of a reseed. Its data stays as it is until the copy is complete.
//!
//! This runs in a background [worker](super::worker). It publishes its [`State`] in a node attribute, and the primary
//! replies with an [`Answer`] in one of its own:
//!
//! 1. It publishes `Waiting` with the certificate of a new [`Identity`], and waits for the primary's [`Offer`].
//! 2. It receives the copy into the [`workspace`]. A MariaDB primary connects and sends a backup; from MySQL, the
//!    replica fetches the copy with the clone plug-in.
//! 3. It *commits* the copy: from then on, any start replaces the data with it. It then restarts the server.
//!
//! After a reset of the primary's binary log, the cluster [lists](log_reset) the nodes that need a copy. `begin_copy`
//! and `end_copy` take this node off that list, unless the log is reset again during the copy.

use std::net::TcpListener;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use super::backup::Backup;
use super::channel::{self, Identity, Incoming};
use super::state::{Answer, State};
use super::{Explain as _, Reseed, clone, failure, workspace};
use crate::attribute;
use crate::declare::Failure;
use crate::mysql::{REPLICATED, log_reset, pause, percent, places, record, space};

/// How long the primary may take to answer, which it does in a monitor, and to connect.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(300);
/// How often the progress is measured.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The answer of a primary that is ready to be copied.
struct Offer {
    /// The approximate size of its data.
    bytes: u64,
    certificate: String,
}

struct Recipient<'a> {
    reseed: Reseed<'a>,
    primary: &'a str,
    identity: Identity,
}

/// Replaces the data with a copy of the primary's, and publishes the outcome.
pub fn run(reseed: Reseed<'_>, primary: &str) -> Result<(), Failure> {
    let identity = Identity::new().explain("cannot make a key");
    let result = identity.and_then(|identity| Recipient { reseed, primary, identity }.replace());

    // Remove the temporary files and an incomplete copy. A committed copy is not affected.
    if let Err(failure) = reseed.on_files(|workspace| workspace.discard()) {
        crate::warn(&failure.reason);
    }

    let state = match &result {
        Ok(()) => {
            let old_files = reseed.workspace().kept().pop().unwrap_or_default();
            State::Done(old_files.display().to_string())
        }
        Err(failure) => State::Failed(failure.reason.clone()),
    };
    reseed.publish(&state);
    result
}

impl Recipient<'_> {
    /// Receives the copy, and restarts the server on it.
    fn replace(&self) -> Result<(), Failure> {
        let server = self.reseed.server;
        self.require_same_primary()?;
        if let Some(option) = places::misplaced(&server.options()?) {
            return Err(failure(format!(
                "the option {option} names another directory than datadir; reseed this server by hand"
            )));
        }

        self.reseed.on_files(|workspace| workspace.prepare())?;
        if server.is_mariadb()? {
            self.receive_backup()?;
        } else {
            let offer = self.request_copy()?;
            self.with_progress(offer.bytes, || clone::fetch(self.reseed, self.primary))?;
        }
        self.require_same_primary()?;

        // Forbid the promotion and keep readers away, before the server is stopped.
        self.reseed.withdraw();
        self.reseed.on_files(|workspace| workspace.commit())?;
        self.reseed.start_with(|| server.start(REPLICATED))?;
        log_reset::end_copy(self.reseed.context)
    }

    /// Fails unless the node that is being copied is still the running primary.
    fn require_same_primary(&self) -> Result<(), Failure> {
        let node = self.reseed.source()?;
        if node != self.primary {
            return Err(failure(format!("{node} has become the primary meanwhile")));
        }
        Ok(())
    }

    /// MariaDB: waits for the primary to connect, and receives and prepares its backup.
    fn receive_backup(&self) -> Result<(), Failure> {
        let backup = Backup::new(self.reseed)?;
        let port = self.reseed.port();
        let listener = channel::listen(port)
            .explain(&format!("cannot listen on port {port} (reseed_port)"))?;

        let offer = self.request_copy()?;
        let stream = self.poll(|_| self.accept(&listener, &offer.certificate))?;
        drop(listener);

        let copy = self.reseed.workspace().copy();
        if let Err(failure) = self.with_progress(offer.bytes, || backup.receive(stream, &copy)) {
            // If the primary has published a failure, its reason takes precedence.
            self.read_answer()?;
            return Err(failure);
        }
        backup.prepare(&copy)
    }

    /// Accepts a pending connection, if there is one and its peer has this certificate.
    fn accept(&self, listener: &TcpListener, certificate: &str) -> Option<Incoming> {
        let (stream, address) = listener.accept().ok()?;

        match self.identity.accept(stream, certificate) {
            Ok(stream) => Some(stream),
            Err(error) => {
                crate::warn(&format!("refused {address}: {error}"));
                None
            }
        }
    }

    /// The primary's offer, once it has answered. Fails if it has answered with a failure.
    fn read_answer(&self) -> Result<Option<Offer>, Failure> {
        let context = self.reseed.context;
        // If the cluster does not answer, the caller asks again.
        let Ok(answers) = attribute::everywhere(context, &record::name(context, Answer::SUFFIX))
        else {
            return Ok(None);
        };
        let Some((_, text)) = answers.into_iter().find(|(node, _)| node == self.primary) else {
            return Ok(None);
        };

        match Answer::read(&text, &self.identity.certificate()) {
            Some(Answer::Ready(bytes, certificate)) => Ok(Some(Offer { bytes, certificate })),
            Some(Answer::Failed(reason)) => Err(failure(format!("{}: {reason}", self.primary))),
            None => Ok(None),
        }
    }

    /// Calls `attempt` with the primary's offer, if any, until it returns a value. Fails if the primary publishes a
    /// failure or is replaced, or after [`ANSWER_TIMEOUT`].
    fn poll<T>(&self, attempt: impl Fn(Option<Offer>) -> Option<T>) -> Result<T, Failure> {
        let begin = Instant::now();
        while begin.elapsed() < ANSWER_TIMEOUT {
            if let Some(result) = attempt(self.read_answer()?) {
                return Ok(result);
            }
            self.require_same_primary()?;
            pause(begin);
        }

        Err(failure(format!(
            "{} does not answer: it serves another replica, or has no monitor",
            self.primary
        )))
    }

    /// Asks the primary for a copy, waits for its offer, and checks that the copy fits on the disk.
    fn request_copy(&self) -> Result<Offer, Failure> {
        self.reseed.publish(&State::Waiting(self.identity.certificate()));
        let offer = self.poll(|offer| offer)?;
        log_reset::begin_copy(self.reseed.context)?;

        // The size is an estimate, so require 10 % more.
        let needed = offer.bytes.saturating_add(offer.bytes / 10);
        let data = self.reseed.server.data();
        if let Some(free) = space::free(data)
            && free < needed
        {
            return Err(failure(format!(
                "the copy needs {} MiB beside the old files, but {} has {} MiB free",
                needed >> 20,
                data.display(),
                free >> 20
            )));
        }
        Ok(offer)
    }

    /// Runs `copy`, while a thread publishes how much of `total` bytes has arrived. After a success, it publishes
    /// `Installing`, which makes the agent's other actions leave the server alone.
    fn with_progress(
        &self,
        total: u64,
        copy: impl FnOnce() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let reseed = self.reseed;
        reseed.publish(&State::Copying(percent(0, total)));

        // Dropping `done` ends the thread.
        let (done, running) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                while running.recv_timeout(PROGRESS_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let received = workspace::size(&reseed.workspace().copy());
                    reseed.publish(&State::Copying(percent(received, total)));
                }
            });

            let result = copy();
            drop(done);
            result
        })?;

        reseed.publish(&State::Installing);
        Ok(())
    }
}
