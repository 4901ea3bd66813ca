//! Results that are expensive to compute, kept for each user until the cluster changes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::error::Result;
use crate::lock;

/// A value is reused for this long, unless the cluster changes.
const MAX_AGE: Duration = Duration::from_secs(5);

struct Kept<T> {
    sequence: u64,
    taken: Instant,
    value: Arc<T>,
}

type Slot<T> = Arc<Mutex<Option<Kept<T>>>>;

/// The last value of each user. However many pages a user has open, it is computed once for a change.
pub struct Cache<T>(Mutex<BTreeMap<String, Slot<T>>>);

impl<T> Default for Cache<T> {
    fn default() -> Cache<T> {
        Cache(Mutex::default())
    }
}

impl<T> Cache<T> {
    /// The value of a user as of the present change or later. `sequence` counts the changes, and `take` computes a value.
    pub fn get(
        &self,
        user: &str,
        sequence: impl Fn() -> u64,
        take: impl FnOnce() -> Result<T>,
    ) -> Result<Arc<T>> {
        let wanted = sequence();
        let is_fresh = |kept: &Kept<T>| kept.sequence >= wanted && kept.taken.elapsed() < MAX_AGE;
        let slot = {
            let mut slots = lock(&self.0);
            slots.retain(|_, slot| {
                Arc::strong_count(slot) > 1 || lock(slot).as_ref().is_some_and(is_fresh)
            });
            slots.entry(user.into()).or_default().clone()
        };
        let mut slot = lock(&slot);
        if let Some(kept) = slot.take().filter(is_fresh) {
            return Ok(slot.insert(kept).value.clone());
        }
        let sequence = sequence();
        let value = Arc::new(take()?);
        Ok(slot.insert(Kept { sequence, taken: Instant::now(), value }).value.clone())
    }
}
