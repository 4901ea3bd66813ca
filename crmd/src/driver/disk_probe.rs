//! Tests the disk of the state directory now and then, so that a bad disk is known before a failover needs it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use crm_api::trouble::Trouble;
use crmd_core::storage::space::{self, Access, Space};

/// With the timeout, less than the 15 s in which a monitor that runs every 10 s is expected to notice a fault.
const INTERVAL_S: u64 = 3;
/// Every 40th probe writes, which is one in two minutes, or 15 MB a day.
const PROBES_PER_WRITE: u64 = 40;
/// Longer than the timeout of a commit's write, because nothing waits for a probe.
const TIMEOUT_S: u64 = 10;

/// The main loop's end of the thread that probes.
pub struct DiskProbe {
    results: Receiver<io::Result<Space>>,
    /// Seconds since the last result. Counting them leaves out a pause of the machine.
    silent_s: u64,
    space: Space,
    has_failed: bool,
}

impl DiskProbe {
    /// Starts the thread.
    ///
    /// # Errors
    /// It cannot be created.
    pub fn start(cib_directory: PathBuf) -> io::Result<DiskProbe> {
        let (sender, results) = sync_channel(1);
        let thread = std::thread::Builder::new().name("disk-probe".into());
        thread.spawn(move || probe_until_closed(&cib_directory, &sender))?;
        Ok(DiskProbe { results, silent_s: 0, space: Space::Enough, has_failed: false })
    }

    /// A second has passed. Returns a new failure. The controller finds out by its own writes when that has ended.
    pub(super) fn every_second(&mut self) -> Option<String> {
        let result = self.results.try_recv().ok();
        self.silent_s = if result.is_some() { 0 } else { self.silent_s + 1 };
        let error = match result {
            Some(Ok(space)) => {
                (self.space, self.has_failed) = (space, false);
                return None;
            }
            Some(Err(error)) => error.to_string(),
            None if self.silent_s < INTERVAL_S + TIMEOUT_S => return None,
            None => format!("it has not answered for {TIMEOUT_S} s"),
        };
        (!std::mem::replace(&mut self.has_failed, true)).then_some(error)
    }

    /// The warning about a lack of space.
    pub(super) fn trouble(&self, node: &str) -> Option<Trouble> {
        let left = match self.space {
            Space::Enough => return None,
            Space::Full => return Some(Trouble::DiskFull { node: node.into() }),
            Space::FewBytes(limit) => format!("less than {} MiB", limit.div_ceil(1 << 20)),
            Space::FewInodes(limit) => format!("fewer than {limit} inodes"),
        };
        Some(Trouble::DiskLow { node: node.into(), left })
    }
}

fn probe_until_closed(cib_directory: &Path, results: &SyncSender<io::Result<Space>>) {
    let mut has_failed = false;
    for number in 0.. {
        // A read cannot show that writes work again.
        let is_write_due = has_failed || number % PROBES_PER_WRITE == 0;
        let access = if is_write_due { Access::Write } else { Access::Read };

        let result = space::probe(cib_directory, access);
        has_failed = matches!(result, Err(_) | Ok(Space::Full));
        if results.send(result).is_err() {
            return;
        }
        std::thread::sleep(Duration::from_secs(INTERVAL_S));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_that_hangs_or_fails_is_reported_once() {
        let (sender, results) = sync_channel(1);
        let mut probe = DiskProbe { results, silent_s: 0, space: Space::Enough, has_failed: false };
        assert_eq!(Vec::from_iter((1..60).filter(|_| probe.every_second().is_some())), [13]);
        let failure = || Err(io::Error::other("read-only"));
        let reported = [Ok(Space::Full), failure(), failure()].map(|result| {
            sender.send(result).unwrap();
            probe.every_second()
        });
        assert_eq!(reported, [None, Some("read-only".into()), None]);
        assert_eq!(probe.trouble("n1"), Some(Trouble::DiskFull { node: "n1".into() }));
    }
}
