//! The state that all requests share.

use std::sync::{Arc, Mutex};

use crm_lrm::BuiltIn;
use tokio::sync::Semaphore;

use crate::auth::sessions::Sessions;
use crate::auth::throttle::Throttle;
use crate::auth::tokens::Tokens;
use crate::changes::Changes;
use crate::cluster::Cluster;
use crate::http::limits;
use crate::overviews::Cache;

/// Checks a user's password.
pub type PasswordCheck = fn(user: &str, password: &str) -> Result<(), String>;

pub struct App {
    pub cluster: Cluster,
    pub built_in: Vec<BuiltIn>,
    /// The name of the session cookie. Browsers share cookies between ports, so it includes the port.
    pub cookie: String,
    pub tls: bool,
    /// The origins of other clusters' consoles.
    pub clusters: Vec<String>,
    /// None where only links log in.
    pub passwords: Option<PasswordCheck>,
    pub sessions: Mutex<Sessions>,
    pub throttle: Mutex<Throttle>,
    pub tokens: Mutex<Tokens>,
    pub changes: Changes,
    pub overviews: Cache,
    /// Separate pools, so that slow logins or a long restart cannot hold up the pages.
    pub readers: Arc<Semaphore>,
    pub writers: Arc<Semaphore>,
    pub logins: Arc<Semaphore>,
    pub queue: Semaphore,
    pub subscribers: Arc<Semaphore>,
}

impl App {
    /// A console without TLS, passwords or stored tokens.
    pub fn new(cluster: Cluster, built_in: Vec<BuiltIn>, port: u16) -> App {
        App {
            cluster,
            built_in,
            cookie: format!("crm-session-{port}"),
            tls: false,
            clusters: Vec::new(),
            passwords: None,
            sessions: Mutex::default(),
            throttle: Mutex::default(),
            tokens: Mutex::default(),
            changes: Changes::default(),
            overviews: Cache::default(),
            readers: Semaphore::new(limits::READERS).into(),
            writers: Semaphore::new(limits::WRITERS).into(),
            logins: Semaphore::new(limits::LOGINS).into(),
            queue: Semaphore::new(limits::REQUESTS),
            subscribers: Semaphore::new(limits::SUBSCRIBERS).into(),
        }
    }
}
