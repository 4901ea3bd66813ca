//! Many devices take one session at a time: who asks waits for whoever is at it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The agents that run on this node. Status queries are counted apart, so that nothing has to wait for one.
#[derive(Debug, Default)]
pub struct Sessions {
    /// Up to `pcmk_action_limit` for each device.
    pub actions: Turns,
    /// One for each device.
    pub queries: Turns,
}

/// The devices at work, each with the number of agents that may run at a time.
#[derive(Debug, Default)]
pub struct Turns {
    devices: Mutex<BTreeMap<String, (usize, Arc<Semaphore>)>>,
}

impl Turns {
    /// Waits until fewer than `limit` agents of this device run. What is returned is the turn; dropping
    /// it ends it.
    pub async fn take(&self, device: &str, limit: usize) -> Option<OwnedSemaphorePermit> {
        // It is never closed.
        self.of(device, limit).acquire_owned().await.ok()
    }

    /// The same, unless that would mean waiting.
    pub fn try_take(&self, device: &str, limit: usize) -> Option<OwnedSemaphorePermit> {
        self.of(device, limit).try_acquire_owned().ok()
    }

    fn of(&self, device: &str, limit: usize) -> Arc<Semaphore> {
        let limit = limit.min(Semaphore::MAX_PERMITS);
        let mut devices = self.devices.lock().unwrap_or_else(PoisonError::into_inner);
        // A changed limit applies to new turns. Running agents keep theirs.
        devices.retain(|id, (known, turns)| {
            let used = Arc::strong_count(turns) > 1;
            used && (id != device || *known == limit)
        });
        let new = || (limit, Arc::new(Semaphore::new(limit)));
        Arc::clone(&devices.entry(device.to_owned()).or_insert_with(new).1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A turn, if nobody has to be waited for.
    async fn at_once(turns: &Turns, device: &str, limit: usize) -> Option<OwnedSemaphorePermit> {
        tokio::select! {
            biased;
            turn = turns.take(device, limit) => turn,
            () = std::future::ready(()) => None,
        }
    }

    #[tokio::test]
    async fn one_at_a_time_or_as_many_as_may() {
        let turns = Turns::default();
        let first = at_once(&turns, "a", 1).await;
        assert!(first.is_some() && at_once(&turns, "a", 1).await.is_none());
        assert!(at_once(&turns, "b", 1).await.is_some());
        drop(first);
        let next = at_once(&turns, "a", 2).await;
        assert!(next.is_some() && at_once(&turns, "a", 2).await.is_some());
        let devices = turns.devices.lock().unwrap();
        assert_eq!(devices.len(), 1, "who has no device at work is forgotten");
    }
}
