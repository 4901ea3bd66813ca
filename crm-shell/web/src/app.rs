//! The state that all requests share.

use std::sync::Arc;

use axum::body::Bytes;
use crm_client::incident::Analysis;
use crm_client::overview::Overview;
use crm_lrm::BuiltIn;
use tokio::sync::Semaphore;

use crate::broker::Link;
use crate::cache::Cache;
use crate::changes::Changes;
use crate::cluster::Cluster;
use crate::health::Health;
use crate::http::limits;

/// An overview, and the response that has it.
pub struct Snapshot {
    pub overview: Overview,
    pub body: Bytes,
}

pub struct App {
    pub cluster: Cluster,
    pub built_in: Vec<BuiltIn>,
    /// The name of the session cookie. Browsers share cookies between ports, so it includes the port.
    pub cookie: String,
    pub tls: bool,
    /// The origins of other clusters' consoles.
    pub clusters: Vec<String>,
    /// False where only links log in.
    pub has_passwords: bool,
    pub broker: Link,
    pub health: Health,
    pub changes: Changes,
    pub overviews: Cache<Snapshot>,
    pub analyses: Cache<Analysis>,
    /// Separate pools, so that slow logins or a long restart cannot hold up the pages.
    pub readers: Arc<Semaphore>,
    pub writers: Arc<Semaphore>,
    pub logins: Arc<Semaphore>,
    /// For checks of credentials.
    pub checks: Arc<Semaphore>,
    pub queue: Semaphore,
    pub subscribers: Arc<Semaphore>,
}

impl App {
    /// A console without TLS or passwords.
    pub fn new(cluster: Cluster, broker: Link, built_in: Vec<BuiltIn>, port: u16) -> App {
        App {
            cluster,
            built_in,
            cookie: format!("crm-session-{port}"),
            tls: false,
            clusters: Vec::new(),
            has_passwords: false,
            broker,
            health: Health::default(),
            changes: Changes::default(),
            overviews: Cache::default(),
            analyses: Cache::default(),
            readers: Semaphore::new(limits::READERS).into(),
            writers: Semaphore::new(limits::WRITERS).into(),
            logins: Semaphore::new(limits::LOGINS).into(),
            checks: Semaphore::new(limits::CHECKS).into(),
            queue: Semaphore::new(limits::REQUESTS),
            subscribers: Semaphore::new(limits::SUBSCRIBERS).into(),
        }
    }

    /// Whether a daemon has answered lately.
    pub fn has_daemon(&self) -> bool {
        self.cluster.is_live() && self.changes.is_available()
    }
}
