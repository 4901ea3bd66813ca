//! The state behind the health checks. One thread reads it when a check asks; a check uses no worker and no lock that
//! a page uses.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::timeout;

use crate::broker::instances::{Reading, Roles};
use crate::lock;

/// How long a check waits for a reading that began after it arrived.
const FRESH_WAIT: Duration = Duration::from_millis(400);
/// After that, it accepts a reading of this age, and waits no longer than this for one.
const MAX_AGE: Duration = Duration::from_secs(3);
/// Between two readings, so that anonymous requests cannot keep the daemon busy.
const PAUSE: Duration = Duration::from_millis(50);

/// The state of this node.
#[derive(Clone)]
pub struct Local {
    pub quorate: bool,
    pub roles: Arc<Roles>,
}

struct Taken {
    begun: Instant,
    ended: Instant,
    /// None if the daemon has not answered.
    local: Option<Local>,
}

impl Taken {
    fn is_recent(&self) -> bool {
        self.ended.elapsed() < MAX_AGE
    }
}

#[derive(Default)]
pub struct Health {
    is_wanted: Mutex<bool>,
    wake: Condvar,
    latest: watch::Sender<Option<Taken>>,
}

impl Health {
    /// Waits, within limits, until [`Health::current`] has a state that is not older than this call.
    pub async fn refresh(&self) {
        let (asked, mut latest) = (Instant::now(), self.latest.subscribe());
        *lock(&self.is_wanted) = true;
        self.wake.notify_one();
        let is_fresh = |it: &Option<Taken>| it.as_ref().is_some_and(|it| it.begun >= asked);
        if timeout(FRESH_WAIT, latest.wait_for(is_fresh)).await.is_err() {
            let is_recent = |it: &Option<Taken>| it.as_ref().is_some_and(Taken::is_recent);
            drop(timeout(MAX_AGE - FRESH_WAIT, latest.wait_for(is_recent)).await);
        }
    }

    /// None if the daemon does not answer.
    pub fn current(&self) -> Option<Local> {
        self.latest.borrow().as_ref().filter(|it| it.is_recent())?.local.clone()
    }

    /// Takes readings as long as the process runs. `read` gets the version whose roles are known.
    pub fn keep_reading(&self, mut read: impl FnMut(Option<String>) -> Option<Reading>) {
        let (mut version, mut roles) = (None, Arc::default());
        loop {
            let wanted = self.wake.wait_while(lock(&self.is_wanted), |is_wanted| !*is_wanted);
            *wanted.unwrap_or_else(PoisonError::into_inner) = false;
            let begun = Instant::now();
            let local = read(version.take()).map(|reading| {
                version = Some(reading.version);
                roles = reading.roles.map_or_else(|| Arc::clone(&roles), Arc::new);
                Local { quorate: reading.quorate, roles: Arc::clone(&roles) }
            });
            self.latest.send_replace(Some(Taken { begun, ended: Instant::now(), local }));
            std::thread::sleep(PAUSE);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::instances::{Instance, Role};

    #[tokio::test]
    async fn a_reading_keeps_unchanged_roles_and_does_not_outlive_a_hung_daemon() {
        let health = Arc::new(Health::default());
        let (daemon, readings) = std::sync::mpsc::channel();
        let reader = health.clone();
        std::thread::spawn(move || reader.keep_reading(|_| readings.recv().ok()));
        let roles =
            Roles::from([("db".into(), Instance { role: Role::Promoted, is_monitored: true })]);
        for (quorate, sent) in [(false, Some(roles.clone())), (true, None)] {
            daemon.send(Reading { quorate, version: "1".into(), roles: sent }).unwrap();
            while health.current().is_none_or(|local| local.quorate != quorate) {
                health.refresh().await;
            }
            assert_eq!(
                *health.latest.borrow().as_ref().unwrap().local.clone().unwrap().roles,
                roles
            );
        }
        health.latest.send_modify(|taken| taken.iter_mut().for_each(|it| it.ended -= MAX_AGE));
        assert!(health.current().is_none());
    }
}
