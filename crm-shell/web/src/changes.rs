//! Notices that the cluster has changed. Subscribers learn only that; they fetch the data under their own ACLs.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use tokio::sync::watch;

use crate::lock;

/// A daemon that has not answered for this long counts as unavailable.
const SILENCE: Duration = Duration::from_secs(3);

#[derive(Default)]
pub struct Changes {
    sequence: watch::Sender<u64>,
    /// When the source last answered.
    answered: Mutex<Option<Instant>>,
}

impl Changes {
    pub fn announce(&self) {
        self.sequence.send_modify(|sequence| *sequence += 1);
    }

    pub fn sequence(&self) -> u64 {
        *self.sequence.borrow()
    }

    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.sequence.subscribe()
    }

    pub fn set_available(&self, has_answered: bool) {
        *lock(&self.answered) = has_answered.then(Instant::now);
    }

    pub fn is_available(&self) -> bool {
        lock(&self.answered).is_some_and(|at| at.elapsed() < SILENCE)
    }
}
