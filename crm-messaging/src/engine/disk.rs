//! What the ring keeps on disk, written by a thread of its own: the ring never waits for a disk.
//!
//! The file `ring-number` says below which number all that was ever used lies. Numbers are taken
//! from a range that was stored before, so a slow disk delays nothing but the thousandth ring. The
//! file `electorates` says who counts for quorum, where options let that change.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::StartError;
use super::handle::Shared;
use crate::group::ListId;
use crate::quorum::Electorates;
use crate::totem::RESERVE;

/// A full disk may be emptied.
pub(super) const RETRY: Duration = Duration::from_secs(5);

/// What a disk writes in one step, at least.
const SECTOR: usize = 512;

const NUMBER: &str = "ring-number";
const ELECTORATES: &str = "electorates";

/// Something to store.
#[derive(Debug)]
enum Order {
    Number(u64),
    Electorates(String),
}

/// The way to the thread that stores.
#[derive(Debug)]
pub(super) struct Disk {
    orders: Sender<Order>,
}

/// The numbers this start may use: from the first, below the second. `last_ring` is one that this node is known to
/// have been in, or 0.
pub(super) fn load(
    state_dir: &Path,
    last_ring: u64,
    now: SystemTime,
) -> Result<(u64, u64), StartError> {
    let path = state_dir.join(NUMBER);
    let failed = |source| StartError::State { path: path.clone(), source };
    fs::create_dir_all(state_dir).map_err(failed)?;
    let stored = match fs::read_to_string(&path) {
        Ok(text) => text.trim().parse::<u64>().map_err(|_| {
            failed(std::io::Error::other(
                "it holds no number; if the disk was damaged, remove the file and start the daemon again",
            ))
        })?,
        Err(error) if error.kind() == ErrorKind::NotFound => 1,
        Err(error) => return Err(failed(error)),
    };
    let first = if stored > last_ring {
        stored
    } else {
        // The file was lost, or is from a backup. No cluster forms a ring every millisecond, so the
        // clock is ahead of every number that was used.
        let millis = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        u64::try_from(millis).unwrap_or(0).max(last_ring + RESERVE)
    };
    let upto = first + RESERVE;
    store(state_dir, NUMBER, &format!("{upto}\n")).map_err(failed)?;
    Ok((first, upto))
}

/// Reserves the ring numbers with which another engine starts. All engines share the file, so that eras stay ordered
/// when a cluster changes its engine. `last_ring` is a ring that this node is known to have been in, or 0.
///
/// # Errors
/// The file cannot be read or written.
pub fn reserve_ring_numbers(
    state_dir: &Path,
    last_ring: u64,
) -> Result<std::ops::Range<u64>, StartError> {
    load(state_dir, last_ring, SystemTime::now()).map(|(first, upto)| first..upto)
}

/// Stores that ring numbers below `upto` may be used.
///
/// # Errors
/// The file cannot be written.
pub fn store_ring_number(state_dir: &Path, upto: u64) -> std::io::Result<()> {
    store(state_dir, NUMBER, &format!("{upto}\n"))
}

/// Who counts for quorum, as far as an earlier start has stored it.
pub(super) fn load_electorates(state_dir: &Path) -> Result<Option<Electorates>, StartError> {
    let path = state_dir.join(ELECTORATES);
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StartError::Electorates { path, why: error.to_string() }),
    };
    match text.parse() {
        Ok(electorates) => Ok(Some(electorates)),
        Err(error) => Err(StartError::Electorates { path, why: format!("{error}") }),
    }
}

/// The node list that counts, as far as an earlier start has stored it; see
/// [`Event::ListInForce`](crate::group::Event::ListInForce).
pub fn list_in_force_on_disk(state_dir: &Path) -> ListId {
    let known = load_electorates(state_dir).ok().flatten();
    known.and_then(|known| known.in_force).map_or(ListId::default(), |e| e.list)
}

/// Whether this node has agreed to count by a node list, though it may not be in force yet.
pub fn has_agreed_to(state_dir: &Path, list: ListId) -> bool {
    load_electorates(state_dir).ok().flatten().is_some_and(|known| known.knows(list))
}

/// Stores a text so that after a crash the file holds either the old or the new one.
fn store(state_dir: &Path, name: &str, text: &str) -> std::io::Result<()> {
    let path = &state_dir.join(name);
    crm_text::atomic::put(path, text.as_bytes(), 0o644)
        .or_else(|error| store_after(error, path, text))
}

/// A daemon that restarts must be able to join with a full disk, or its node loses its services.
fn store_after(error: std::io::Error, path: &Path, text: &str) -> std::io::Result<()> {
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            overwrite(path, text).map_err(|_| error)
        }
        _ => Err(error),
    }
}

/// Writes in place, which needs no free block unless the file system copies on write. That is atomic only for a text
/// that fits one sector and covers the old one.
fn overwrite(path: &Path, text: &str) -> std::io::Result<()> {
    let mut file = File::options().write(true).open(path)?;
    if text.len() > SECTOR || file.metadata()?.len() > text.len() as u64 {
        return Err(ErrorKind::InvalidInput.into());
    }
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

impl Disk {
    /// Starts the thread; what cannot be stored is tried again after `retry`.
    pub(super) fn start(
        state_dir: PathBuf,
        shared: Arc<Shared>,
        retry: Duration,
    ) -> std::io::Result<Disk> {
        let (orders, queue) = channel();
        std::thread::Builder::new().name("ring-disk".to_owned()).spawn(move || {
            while let Ok(order) = queue.recv() {
                let (name, text) = match &order {
                    Order::Number(upto) => (NUMBER, format!("{upto}\n")),
                    Order::Electorates(text) => (ELECTORATES, text.clone()),
                };
                while let Err(error) = store(&state_dir, name, &text) {
                    shared.failed(format!(
                        "cannot store {name} in {}: {error}; repair that disk \
                         before any node restarts",
                        state_dir.display()
                    ));
                    std::thread::sleep(retry);
                }
                match order {
                    Order::Number(upto) => shared.stored(upto),
                    Order::Electorates(_) => shared.stored_electorates(),
                }
            }
        })?;
        Ok(Disk { orders })
    }

    /// Stores that numbers below `upto` may be used; the answer comes through the inbox.
    pub(super) fn reserve(&self, upto: u64) {
        // The thread ends only with this sender.
        let _ = self.orders.send(Order::Number(upto));
    }

    /// Stores who counts for quorum; the answer comes through the inbox.
    pub(super) fn keep_electorates(&self, text: String) {
        let _ = self.orders.send(Order::Electorates(text));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_number_is_given_twice() {
        let dir = tempfile::tempdir().unwrap();
        let (first, upto) = load(dir.path(), 0, UNIX_EPOCH).unwrap();
        assert_eq!((first, upto), (1, 1 + RESERVE));
        assert_eq!(load(dir.path(), 0, UNIX_EPOCH).unwrap().0, upto);
    }

    #[test]
    fn a_file_that_is_lost_again_and_again_repeats_no_number() {
        let dir = tempfile::tempdir().unwrap();
        let day = |day: u64| UNIX_EPOCH + Duration::from_secs(day * 86_400);
        let mut used = 0;
        for today in 20_000..20_003 {
            // Only the first of the rings since then has left a trace elsewhere.
            for _ in 0..5 {
                let (first, upto) = load(dir.path(), used.min(1), day(today)).unwrap();
                assert!(first >= used, "{first} after {used}");
                used = upto;
            }
            fs::remove_file(dir.path().join(NUMBER)).unwrap();
        }
        assert!(load(dir.path(), used, day(0)).unwrap().0 > used, "with a clock that is not set");
    }

    #[test]
    fn a_disk_that_fails_is_tried_again_and_reported() {
        let dir = tempfile::tempdir().unwrap();
        // In place of the directory's file there is a directory: it cannot be renamed to.
        let name = dir.path().join(NUMBER);
        fs::create_dir(&name).unwrap();
        fs::write(name.join("x"), "").unwrap();
        let shared = Arc::new(Shared::new().unwrap());
        let disk =
            Disk::start(dir.path().to_path_buf(), Arc::clone(&shared), Duration::from_millis(20))
                .unwrap();
        disk.reserve(5000);
        let failure = loop {
            if let Some(failure) = shared.take().failure {
                break failure;
            }
            std::thread::yield_now();
        };
        assert!(failure.contains("cannot store"), "{failure}");
        fs::remove_dir_all(&name).unwrap();
        while shared.take().stored != Some(5000) {
            std::thread::sleep(Duration::from_millis(10));
        }
        assert_eq!(fs::read_to_string(&name).unwrap().trim(), "5000");
    }

    #[test]
    fn a_full_disk_does_not_prevent_a_start() {
        let dir = tempfile::tempdir().unwrap();
        let (_, used) = load(dir.path(), 0, UNIX_EPOCH).unwrap();
        let store =
            |text: &str| store_after(ErrorKind::StorageFull.into(), &dir.path().join(NUMBER), text);
        store(&format!("{}\n", used + 1)).unwrap();
        assert_eq!(load(dir.path(), 0, UNIX_EPOCH).unwrap().0, used + 1);
        let shorter = store("1\n").unwrap_err();
        assert_eq!(shorter.kind(), ErrorKind::StorageFull);
    }

    #[test]
    fn a_damaged_file_is_no_zero() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(NUMBER), "").unwrap();
        assert!(load(dir.path(), 0, UNIX_EPOCH).is_err());
        assert!(load_electorates(dir.path()).unwrap().is_none());
        fs::write(dir.path().join(ELECTORATES), "").unwrap();
        assert!(load_electorates(dir.path()).is_err());
    }
}
