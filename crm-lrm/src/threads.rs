//! Keeps a runtime usable while the system refuses new threads.

use std::time::Duration;

/// Shorter than the time after which tokio ends an idle thread.
const INTERVAL: Duration = Duration::from_secs(4);

/// Keeps a thread in the blocking pool of the current runtime. If no further one can be created, `spawn_blocking` then
/// queues its work. With an empty pool it panics.
pub async fn keep_one_ready() {
    loop {
        drop(tokio::task::spawn_blocking(|| ()));
        tokio::time::sleep(INTERVAL).await;
    }
}
