//! Writes secrets in a thread of its own, and repeats a write until it succeeds. Meanwhile the agents of this process get
//! the new value from memory, so a full or hung disk never makes them use an old password.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::{Secret, keep, place};

const RETRY: Duration = Duration::from_secs(1);
/// A write that takes longer counts as failed until it ends.
const TIMEOUT: Duration = Duration::from_secs(10);

struct Entry {
    secret: Secret,
    since: Instant,
    error: Option<String>,
}

/// What is newer than its file. Like the files, it is shared by all readers in the process.
static UNSTORED: Mutex<BTreeMap<PathBuf, Entry>> = Mutex::new(BTreeMap::new());

fn entries() -> MutexGuard<'static, BTreeMap<PathBuf, Entry>> {
    UNSTORED.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn unstored(path: &Path) -> Option<Secret> {
    entries().get(path).map(|it| it.secret.clone())
}

/// See the module's description. The thread ends with it.
pub struct Writer {
    directory: PathBuf,
    wake: SyncSender<()>,
}

impl Writer {
    /// Starts the thread. `report` gets each secret when it is stored, and with the error when its first write fails.
    ///
    /// # Errors
    /// The thread cannot be created.
    pub fn start(
        directory: PathBuf,
        report: impl Fn(Secret, Option<String>) + Send + 'static,
    ) -> io::Result<Writer> {
        let ((wake, woken), own) = (sync_channel(1), directory.clone());
        std::thread::Builder::new().name("secrets".into()).spawn(move || {
            while woken.recv().is_ok() {
                while !write_all(&own, &report)
                    && woken.recv_timeout(RETRY) != Err(RecvTimeoutError::Disconnected)
                {
                }
            }
        })?;
        Ok(Writer { directory, wake })
    }

    /// Queues a secret that has passed its [check](Secret::check). Never waits.
    pub fn store(&self, secret: Secret) {
        if let Ok(path) = place(&self.directory, &secret.resource, &secret.parameter) {
            entries().insert(path, Entry { secret, since: Instant::now(), error: None });
            // If the channel is full, the thread is about to look.
            let _ = self.wake.try_send(());
        }
    }

    /// The name of the first secret that could not be stored so far, and the reason.
    pub fn failure(&self) -> Option<(String, String)> {
        entries().iter().filter(|(path, _)| path.starts_with(&self.directory)).find_map(
            |(_, it)| {
                let error = it.error.clone().or_else(|| {
                    (it.since.elapsed() > TIMEOUT).then(|| "the disk does not respond".into())
                })?;
                Some((format!("{} of {}", it.secret.parameter, it.secret.resource), error))
            },
        )
    }
}

/// Returns whether every write has succeeded.
fn write_all(directory: &Path, report: &impl Fn(Secret, Option<String>)) -> bool {
    let due = Vec::from_iter(
        entries()
            .iter()
            .filter(|(path, _)| path.starts_with(directory))
            .map(|(path, it)| (path.clone(), it.secret.clone())),
    );
    let mut is_complete = true;
    for (path, secret) in due {
        let (error, mut all) = (keep(directory, &secret).err().map(|it| it.to_string()), entries());
        is_complete &= error.is_none();
        let is_news = match (all.get_mut(&path).filter(|it| it.secret == secret), &error) {
            (None, _) => false,
            (Some(entry), Some(error)) => entry.error.replace(error.clone()).is_none(),
            (Some(_), None) => all.remove(&path).is_some(),
        };
        drop(all);
        if is_news {
            report(secret, error);
        }
    }
    is_complete
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secrets::{Hidden, read};

    #[test]
    fn a_failed_write_is_reported_and_repeated_while_agents_get_the_new_value() {
        let (directory, (sender, reports)) = (tempfile::tempdir().unwrap(), sync_channel(9));
        let writer =
            Writer::start(directory.path().into(), move |_, error| sender.send(error).unwrap())
                .unwrap();
        let obstacle = directory.path().join("db");
        std::fs::write(&obstacle, "").unwrap();
        writer.store(Secret {
            resource: "db".into(),
            parameter: "passwd".into(),
            stamp_ms: 1,
            value: Some(Hidden("second".into())),
        });
        assert!(reports.recv().unwrap().is_some());
        assert_eq!(writer.failure().unwrap().0, "passwd of db");
        assert_eq!(read(directory.path(), "db", "passwd").unwrap(), "second");
        std::fs::remove_file(&obstacle).unwrap();
        assert_eq!((reports.recv().unwrap(), writer.failure()), (None, None));
        assert_eq!(std::fs::read_to_string(obstacle.join("passwd")).unwrap(), "second");
    }
}
