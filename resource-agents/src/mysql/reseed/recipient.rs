//! The replica's part of a reseed. Its data stays as it is until the copy is complete.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use super::backup::Backup;
use super::channel::{self, Identity};
use super::state::{Answer, State};
use super::{Explain as _, Reseed, clone, failure, workspace};
use crate::attribute;
use crate::declare::Failure;
use crate::mysql::{REPLICATED, log_reset, pause, percent, places, record, space};

/// How long the primary may take to answer, which it does in a monitor, and to connect.
const ANSWER: Duration = Duration::from_secs(300);
/// How often the progress is measured.
const PROGRESS: Duration = Duration::from_secs(2);

struct Recipient<'a> {
    reseed: Reseed<'a>,
    primary: &'a str,
    identity: Identity,
}

/// Replaces the data with a copy of the primary's, and publishes the outcome.
pub fn run(reseed: Reseed<'_>, primary: &str) -> Result<(), Failure> {
    let identity = Identity::new().explain("cannot make a key");
    let result = identity.and_then(|identity| Recipient { reseed, primary, identity }.replace());
    if let Err(failure) = reseed.on_files(|workspace| workspace.discard()) {
        crate::warn(&failure.reason);
    }
    reseed.publish(&match &result {
        Ok(()) => {
            State::Done(reseed.workspace().kept().pop().unwrap_or_default().display().to_string())
        }
        Err(failure) => State::Failed(failure.reason.clone()),
    });
    result
}

impl Recipient<'_> {
    fn replace(&self) -> Result<(), Failure> {
        let Reseed { server, .. } = self.reseed;
        self.require_primary()?;
        if let Some(option) = places::misplaced(&server.options()?) {
            return Err(failure(format!(
                "the option {option} names another directory than datadir; reseed this server by hand"
            )));
        }
        self.reseed.on_files(|workspace| workspace.prepare())?;
        if server.is_mariadb()? {
            self.receive_backup()?;
        } else {
            let (bytes, _) = self.ask()?;
            self.with_progress(bytes, || clone::fetch(self.reseed, self.primary))?;
        }
        self.require_primary()?;
        self.reseed.withdraw();
        self.reseed.on_files(|workspace| workspace.commit())?;
        self.reseed.start_with(|| server.start(REPLICATED))?;
        log_reset::end_copy(self.reseed.context)
    }

    fn require_primary(&self) -> Result<(), Failure> {
        match self.reseed.source()? {
            node if node == self.primary => Ok(()),
            node => Err(failure(format!("{node} has become the primary meanwhile"))),
        }
    }

    fn receive_backup(&self) -> Result<(), Failure> {
        let (backup, port) = (Backup::new(self.reseed)?, self.reseed.port());
        let listener = channel::listen(port)
            .explain(&format!("cannot listen on port {port} (reseed_port)"))?;
        let (bytes, certificate) = self.ask()?;
        let stream = self.wait(|_| {
            let (stream, address) = listener.accept().ok()?;
            let stream = self.identity.accept(stream, &certificate);
            stream.inspect_err(|error| crate::warn(&format!("refused {address}: {error}"))).ok()
        })?;
        drop(listener);
        let copy = self.reseed.workspace().copy();
        let received = self.with_progress(bytes, || backup.receive(stream, &copy));
        received.or_else(|own| self.answer().and(Err(own)))?;
        backup.prepare(&copy)
    }

    /// The size of the primary's data and its certificate, once it has answered.
    fn answer(&self) -> Result<Option<(u64, String)>, Failure> {
        let context = self.reseed.context;
        let all = attribute::everywhere(context, &record::name(context, Answer::SUFFIX));
        let found = all.unwrap_or_default().into_iter().find(|(node, _)| node == self.primary);
        match found.and_then(|(_, text)| Answer::read(&text, &self.identity.certificate())) {
            Some(Answer::Ready(bytes, certificate)) => Ok(Some((bytes, certificate))),
            Some(Answer::Failed(reason)) => Err(failure(format!("{}: {reason}", self.primary))),
            None => Ok(None),
        }
    }

    fn wait<T>(&self, step: impl Fn(Option<(u64, String)>) -> Option<T>) -> Result<T, Failure> {
        let begin = Instant::now();
        while begin.elapsed() < ANSWER {
            if let Some(result) = step(self.answer()?) {
                return Ok(result);
            }
            self.require_primary()?;
            pause(begin);
        }
        Err(failure(format!(
            "{} does not answer: it serves another replica, has no monitor, or runs an older release",
            self.primary
        )))
    }

    fn ask(&self) -> Result<(u64, String), Failure> {
        self.reseed.publish(&State::Waiting(self.identity.certificate()));
        let (bytes, certificate) = self.wait(|answer| answer)?;
        log_reset::begin_copy(self.reseed.context)?;

        let (data, needed) = (self.reseed.server.data(), bytes.saturating_add(bytes / 10));
        match space::free(data).filter(|free| *free < needed) {
            Some(free) => Err(failure(format!(
                "the copy needs {} MiB beside the old files, but {} has {} MiB free",
                needed >> 20,
                data.display(),
                free >> 20
            ))),
            None => Ok((bytes, certificate)),
        }
    }

    fn with_progress(
        &self,
        total: u64,
        copy: impl FnOnce() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let (reseed, (done, wait)) = (self.reseed, mpsc::channel::<()>());
        reseed.publish(&State::Copying(percent(0, total)));
        std::thread::scope(|scope| {
            scope.spawn(move || {
                while wait.recv_timeout(PROGRESS) == Err(RecvTimeoutError::Timeout) {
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
