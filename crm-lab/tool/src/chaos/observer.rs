//! Watches the stand-ins' state files from outside the nodes, and records when each role was held.

use std::collections::{BTreeMap, VecDeque};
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
/// Far more than one fault causes.
const MAX_STRETCHES: usize = 4096;

/// A role that a stand-in has on a host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sighting {
    pub role: Role,
    pub host: String,
    pub condition: Condition,
}

/// What the lab is doing to a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    Normal,
    /// Its cable is pulled, or there is a partition.
    Separated,
    Paused,
}

/// Consecutive scans of all hosts that saw the same.
#[derive(Clone, Debug)]
pub struct Stretch {
    pub sightings: Vec<Sighting>,
    /// The end of the first scan.
    pub first: Duration,
    /// The beginning of the last scan. It precedes `first` if there was only one.
    pub last: Duration,
}

#[derive(Default)]
struct Record {
    /// The newest stretches, oldest first.
    stretches: VecDeque<Stretch>,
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
                scan(&lab, start, &record);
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

    pub fn stretches(&self) -> Vec<Stretch> {
        lock(&self.record).stretches.iter().cloned().collect()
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

fn scan(lab: &Lab, start: Instant, record: &Mutex<Record>) {
    let (before, names) = (start.elapsed(), lab.names());
    let is_partitioned = names.iter().any(|host| lab.partition(host) != 0);
    let mut sightings = Vec::new();
    for host in &names {
        let condition = match (lab.is_paused(host), is_partitioned || lab.is_cut(host)) {
            (true, _) => Condition::Paused,
            (false, true) => Condition::Separated,
            (false, false) => Condition::Normal,
        };
        let roles = look(lab, host, start, record).into_iter();
        sightings.extend(roles.map(|role| Sighting { role, host: host.clone(), condition }));
    }
    sightings.sort();
    let after = start.elapsed();
    let stretches = &mut lock(record).stretches;
    match stretches.back_mut().filter(|stretch| stretch.sightings == sightings) {
        Some(stretch) => stretch.last = before,
        None => stretches.push_back(Stretch { sightings, first: after, last: before }),
    }
    if stretches.len() > MAX_STRETCHES {
        stretches.pop_front();
    }
}

/// A life counts from the end of the first look to the beginning of the last, so a slow machine cannot make two
/// lives appear to overlap.
fn look(lab: &Lab, host: &str, start: Instant, record: &Mutex<Record>) -> Vec<Role> {
    let Some(root) = lab.root(host) else { return Vec::new() };
    let before = start.elapsed();
    let roles = node::roles(&root);
    let after = start.elapsed();
    let mut record = lock(record);
    for (role, file) in &roles {
        let life = record.lives.entry(role.clone()).or_default().entry((root.clone(), *file));
        life.or_insert_with(|| Life { host: host.to_owned(), first: after, last: before }).last =
            before;
    }
    roles.into_iter().map(|(role, _)| role).collect()
}
