//! The cache of overviews.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use crm_client::overview::Overview;

use crate::error::Result;
use crate::lock;

/// An overview is reused for this long, unless the cluster changes.
const MAX_AGE: Duration = Duration::from_secs(5);

pub struct Snapshot {
    pub sequence: u64,
    pub taken: Instant,
    pub overview: Overview,
    pub body: Bytes,
}

type Slot = Arc<Mutex<Option<Arc<Snapshot>>>>;

/// The last overview of each user. However many pages a user has open, it is computed once for a change.
#[derive(Default)]
pub struct Cache(Mutex<BTreeMap<String, Slot>>);

impl Cache {
    /// The overview of a user as of change `sequence` or later. `take` computes a new one.
    pub fn get(
        &self,
        user: &str,
        sequence: u64,
        take: impl FnOnce() -> Result<Snapshot>,
    ) -> Result<Arc<Snapshot>> {
        let is_fresh = |s: &Arc<Snapshot>| s.sequence >= sequence && s.taken.elapsed() < MAX_AGE;
        let slot = {
            let mut slots = lock(&self.0);
            slots.retain(|_, slot| {
                Arc::strong_count(slot) > 1 || lock(slot).as_ref().is_some_and(is_fresh)
            });
            slots.entry(user.into()).or_default().clone()
        };
        let mut slot = lock(&slot);
        if let Some(snapshot) = slot.take().filter(is_fresh) {
            return Ok(slot.insert(snapshot).clone());
        }
        Ok(slot.insert(Arc::new(take()?)).clone())
    }
}
