//! Serves past and live events.

use std::pin::Pin;
use std::sync::Arc;

use crm_api::proto::{Event, EventQuery, WatchRequest};
use tokio::sync::broadcast;
use tokio_stream::wrappers::BroadcastStream;
use tokio_stream::{Stream, StreamExt as _};
use tonic::Status;

use crate::journal::{self, Archive};

/// How many events a slow watcher may fall behind before it loses some.
const WATCH_BUFFER: usize = 4096;

pub(super) type EventStream = Pin<Box<dyn Stream<Item = Result<Event, Status>> + Send>>;

/// Distributes live events to the clients that watch.
#[derive(Clone, Debug)]
pub struct Watchers {
    /// The channel allocates all its slots at once, so they hold pointers.
    live: broadcast::Sender<Arc<Event>>,
}

impl Default for Watchers {
    fn default() -> Watchers {
        Watchers { live: broadcast::channel(WATCH_BUFFER).0 }
    }
}

impl Watchers {
    /// Sends an event that the archive already has.
    pub fn publish(&self, event: Event) {
        // This fails only if no client is watching.
        let _ = self.live.send(Arc::new(event));
    }
}

pub(super) struct History {
    watchers: Watchers,
    archive: Archive,
}

impl History {
    pub(super) fn new(watchers: Watchers, archive: Archive) -> History {
        History { watchers, archive }
    }

    /// Reads the archive on the thread pool.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Archive) -> T + Send + 'static,
    ) -> Result<T, Status> {
        let archive = self.archive.clone();
        tokio::task::spawn_blocking(move || work(&archive))
            .await
            .map_err(|e| Status::internal(format!("the history could not be read: {e}")))
    }

    /// The requested past events, followed by live ones.
    pub(super) async fn watch(&self, request: WatchRequest) -> Result<EventStream, Status> {
        // Subscribe first. Events that arrive while the archive is read are deduplicated by sequence number.
        let live = self.watchers.live.subscribe();
        let past = match request {
            WatchRequest { after: Some(number), .. } => {
                self.read(move |archive| archive.since(number)).await?
            }
            WatchRequest { history: true, .. } => {
                self.archive.events(&EventQuery { recent_only: true, ..EventQuery::default() })
            }
            WatchRequest { .. } => Vec::new(),
        };
        let seen = past.last().map_or(0, |e| e.seq);
        let live = BroadcastStream::new(live).filter_map(move |e| match e {
            Ok(event) => (event.seq > seen).then(|| Ok(Arc::unwrap_or_clone(event))),
            Err(lagged) => {
                Some(Ok(Event { text: format!("events were lost: {lagged}"), ..journal::gap() }))
            }
        });
        let stream = tokio_stream::iter(past.into_iter().map(Ok)).chain(live);
        Ok(Box::pin(stream))
    }
}
