//! Watches the stand-ins' state files from outside the nodes, and records when each role was held.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crm_lab::Lab;

use super::history::Life;
use crate::lock;
use crate::node::{self, Role};

const INTERVAL: Duration = Duration::from_millis(20);
const LARGE_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
struct Record {
    /// For each role, the lives by boot and state file.
    lives: BTreeMap<Role, BTreeMap<(PathBuf, u64), Life>>,
    longest_stall: Duration,
}

/// Observes until it is dropped.
pub struct Observer {
    record: Arc<Mutex<Record>>,
    stop: Arc<AtomicBool>,
}

impl Observer {
    /// Times count from `start`.
    pub fn start(lab: Arc<Lab>, start: Instant) -> Observer {
        let observer = Observer { record: Arc::default(), stop: Arc::default() };
        let (record, stop) = (observer.record.clone(), observer.stop.clone());
        let interval = if lab.names().len() > node::LARGE { LARGE_INTERVAL } else { INTERVAL };
        std::thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                for host in &lab.names() {
                    look(&lab, host, start, &record);
                }

                let asleep = Instant::now();
                std::thread::sleep(interval);
                let stall = asleep.elapsed().saturating_sub(interval);
                let mut record = lock(&record);
                record.longest_stall = record.longest_stall.max(stall);
            }
        });
        observer
    }

    pub fn lives(&self, role: &Role) -> Vec<Life> {
        let record = lock(&self.record);
        let all = record.lives.get(role).into_iter().flat_map(BTreeMap::values);
        all.filter(|life| life.first <= life.last).cloned().collect()
    }

    /// The longest time for which the machine did not run the observer when it was due.
    pub fn longest_stall(&self) -> Duration {
        lock(&self.record).longest_stall
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// A life counts from the end of the first look to the beginning of the last, so a slow machine cannot make two
/// lives appear to overlap.
fn look(lab: &Lab, host: &str, start: Instant, record: &Mutex<Record>) {
    let Some(root) = lab.root(host) else { return };
    let before = start.elapsed();
    let roles = node::roles(&root);
    let after = start.elapsed();
    let mut record = lock(record);
    for (role, file) in &roles {
        let life = record.lives.entry(role.clone()).or_default().entry((root.clone(), *file));
        life.or_insert_with(|| Life { host: host.to_owned(), first: after, last: before }).last =
            before;
    }
}
