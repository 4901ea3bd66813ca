//! Runs the checks on threads, so that one that hangs, as on a dead network mount, delays no other.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

use crm_api::observation::{Check, Need};
use crm_core::scheduler::model::RscIx;

use super::host::{Finding, Host};
use super::mysql::Database;
use super::storage::Storage;

/// How long the last job may take. Programs get less, so that they are killed before the observer exits.
pub const TIMEOUT: Duration = Duration::from_secs(10);
/// Another thread is started when no job has ended for this long.
const STALL: Duration = Duration::from_millis(250);
const MAX_THREADS: usize = 16;

type Work = Box<dyn FnOnce(&mut Host<'_>) + Send>;

/// Work that may block. Jobs with the same need and subject must do the same, because only one of them is run.
pub struct Job {
    need: Need,
    subject: String,
    work: Work,
}

impl Job {
    pub fn new(
        need: Need,
        subject: &str,
        work: impl FnOnce(&mut Host<'_>) + Send + 'static,
    ) -> Job {
        Job { need, subject: subject.into(), work: Box::new(work) }
    }

    /// For something without which a start certainly fails.
    pub fn required(self) -> Job {
        let work = self.work;
        Job { work: Box::new(|host| host.required(work)), ..self }
    }

    /// A check that the setup does not allow.
    pub fn skipped(need: Need, subject: &str, reason: &str) -> Job {
        Job::found(Finding::skipped(need, subject, reason))
    }

    /// A check whose result is known already.
    pub fn found(finding: Finding) -> Job {
        let (need, subject) = finding.key();
        Job::new(need, &subject, |host| host.found.push(finding))
    }

    pub fn path(path: &Path) -> Job {
        let owned = path.to_path_buf();
        Job::new(Need::File, &path.to_string_lossy(), move |host| host.path(&owned))
    }

    pub fn program(name: &str) -> Job {
        let owned = name.to_string();
        Job::new(Need::Program, name, move |host| {
            if let Some(program) = host.program(&[&owned]) {
                host.program_size(&program);
            }
        })
    }

    pub fn user(name: &str) -> Job {
        let owned = name.to_string();
        Job::new(Need::User, name, move |host| host.user(&owned))
    }

    pub fn group(name: &str) -> Job {
        let subject = format!("the group {name}");
        let name = name.to_string();
        Job::new(Need::Resource, &subject.clone(), move |host| host.group(&subject, &name))
    }

    /// Compares the IDs of a user if one of its paths is on storage that moves.
    pub fn owner(id: &str, name: &str, paths: Vec<PathBuf>) -> Job {
        let subject = format!("{name} as the owner of the files of {id}");
        let name = name.to_string();
        Job::new(Need::Resource, &subject, move |host| {
            if paths.iter().any(|path| host.storage.is_managed(path)) {
                host.owner(&name);
            }
        })
    }

    pub fn mysql(database: Database) -> Job {
        let subject = format!("the configuration of {}", database.id);
        Job::new(Need::Resource, &subject, move |host| host.mysql(&database))
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    need: Need,
    subject: String,
    /// An earlier resource may mount or create what the job looks for.
    may_be_prepared: bool,
}

/// The jobs of all resources.
pub struct Jobs<Resource = RscIx> {
    work: BTreeMap<Key, Work>,
    users: Vec<(Resource, Key)>,
}

impl<Resource> Default for Jobs<Resource> {
    fn default() -> Self {
        Jobs { work: BTreeMap::new(), users: Vec::new() }
    }
}

impl<Resource: Copy> Jobs<Resource> {
    pub fn add(&mut self, resource: Resource, jobs: Vec<Job>, may_be_prepared: bool) {
        for Job { need, subject, work } in jobs {
            let key = Key { need, subject, may_be_prepared };
            self.work.entry(key.clone()).or_insert(work);
            self.users.push((resource, key));
        }
    }

    /// `previous` are the results of the last run. A thread that hangs is left behind, and ends with the process.
    pub fn run(
        self,
        storage: Storage,
        previous: Vec<Check>,
        timeout: Duration,
    ) -> Vec<(Resource, Finding)> {
        let count = self.work.len();
        let pool = Arc::new(Pool { waiting: Mutex::new(self.work), storage, previous });
        let done = pool.run(count, timeout);

        let mut all = Vec::new();
        for (resource, key) in self.users {
            match done.get(&key) {
                Some(findings) => {
                    all.extend(findings.iter().map(|finding| (resource, finding.clone())))
                }
                None => {
                    let reason = format!("the check has not ended within {} s", timeout.as_secs());
                    all.push((resource, Finding::unknown(key.need, &key.subject, &reason)));
                }
            }
        }
        all
    }
}

struct Pool {
    waiting: Mutex<BTreeMap<Key, Work>>,
    storage: Storage,
    previous: Vec<Check>,
}

impl Pool {
    fn run(self: Arc<Pool>, count: usize, timeout: Duration) -> BTreeMap<Key, Vec<Finding>> {
        let (sender, receiver) = mpsc::channel();
        let start_thread = || {
            let pool = Arc::clone(&self);
            let sender = sender.clone();
            // Without a thread, the jobs are left to the others or time out.
            let _ = std::thread::Builder::new().spawn(move || pool.work(&sender));
        };
        start_thread();

        let mut done = BTreeMap::new();
        let mut threads = 1;
        let mut last_start = Instant::now();
        let mut waiting = count;
        while done.len() < count && last_start.elapsed() < timeout {
            let result = receiver.recv_timeout(STALL).ok();

            let still_waiting = self.waiting.lock().map_or(0, |jobs| jobs.len());
            if still_waiting < waiting {
                last_start = Instant::now();
                waiting = still_waiting;
            }
            if result.is_none() && waiting > 0 && threads < MAX_THREADS {
                start_thread();
                threads += 1;
            }
            done.extend(result);
        }
        done
    }

    fn work(&self, results: &mpsc::Sender<(Key, Vec<Finding>)>) {
        let cautious = self.storage.without_other_mounts();
        let next = || self.waiting.lock().ok()?.pop_first();

        while let Some((key, work)) = next() {
            let storage = if key.may_be_prepared { &cautious } else { &self.storage };
            let mut host = Host::new(storage, &self.previous);
            host.may_be_prepared = key.may_be_prepared;
            work(&mut host);

            if results.send((key, host.found)).is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crm_api::observation::Outcome;

    use super::*;

    #[test]
    fn a_job_that_hangs_could_not_tell_and_delays_no_other() {
        let (_release, blocked) = mpsc::channel::<()>();
        let hanging = Job::new(Need::File, "a", move |_| _ = blocked.recv());
        let failed = || Outcome::Failed("b is broken".into());
        let failing = Job::new(Need::File, "b", move |host| host.add(Need::File, "b", failed()));

        let mut jobs = Jobs::default();
        jobs.add("app", vec![hanging, failing], false);
        let found = jobs.run(Storage::default(), Vec::new(), Duration::from_secs(3));

        let unknown = Finding::unknown(Need::File, "a", "the check has not ended within 3 s");
        assert_eq!(found, [("app", unknown), ("app", Finding::new(Need::File, "b", failed()))]);
    }
}
