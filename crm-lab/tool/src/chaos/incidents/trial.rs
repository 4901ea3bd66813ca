//! One fault from its injection to the verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant, UNIX_EPOCH};

use super::answer::{self, Incident};
use super::fault::{Injected, Length, Plan};
use super::inject;
use super::outages::{self, Comparison, Observed, Service, milliseconds};
use super::totals::Case;
use super::verdict::{self, Circumstances, Grade};
use crate::chaos::faults;
use crate::chaos::observer::{Condition, Observer};
use crate::cluster::{COMMAND_LIMIT, Cluster, Progress};
use crate::node::{self, Role};
use crate::{Result, failures};

/// The length of a short fault. A node is suspected after 0.5 s.
const SHORT: Duration = Duration::from_millis(1500);
/// A stall of the machine that is this long may make a node suspect another.
const STALL: Duration = Duration::from_millis(300);
/// How long the nodes may take to list the same incidents, once the cluster has settled.
const MERGE_LIMIT: Duration = Duration::from_secs(15);

/// The cluster that is judged.
pub struct Bench<'a> {
    pub cluster: &'a Cluster,
    /// How many instances had each role before the first fault.
    pub baseline: BTreeMap<Role, usize>,
    pub services: Vec<Service>,
    /// The IDs of the incidents of earlier faults.
    pub known: BTreeSet<String>,
}

/// The new incidents that a node has listed.
struct Answer {
    node: String,
    incidents: Vec<Incident>,
}

impl Answer {
    fn causes(&self) -> String {
        let causes = Vec::from_iter(self.incidents.iter().map(|it| it.cause.to_string()));
        if causes.is_empty() { "no incident".to_owned() } else { causes.join("; ") }
    }
}

/// A fault that has been injected.
struct Trial<'a> {
    bench: &'a Bench<'a>,
    fault: Injected,
    /// The root of each node before the fault, which identifies its boot.
    boots: BTreeMap<&'a str, Option<PathBuf>>,
    observer: Observer,
    start: Instant,
    /// The same moment, since the epoch.
    epoch: Duration,
}

impl Bench<'_> {
    pub fn remember(&mut self, incidents: &[Incident]) {
        self.known
            .extend(incidents.iter().flat_map(|it| it.aliases.iter().chain([&it.id])).cloned());
    }

    /// Injects and repairs one fault. Returns the verdicts, and a description of them with the incidents.
    pub fn play(&mut self, round: u64, plan: &Plan, log: Progress<'_>) -> Result<(Case, String)> {
        let cluster = self.cluster;
        let cib = cluster.cib()?;
        let fault = inject::aim(cluster, &cib, &self.services, plan)?;
        let role =
            if inject::coordinator(&cib) == Some(&fault.node) { " (coordinator)" } else { "" };
        let length = match plan.length {
            Length::Short => ", short",
            Length::Medium => ", repaired during the reaction",
            Length::Long => "",
        };
        let title = format!("round {round}: {fault}{role}{length}");
        log(title.clone())?;

        let boots = cluster.nodes().map(|name| (name, cluster.lab.root(name))).collect();
        let (start, epoch) = (Instant::now(), UNIX_EPOCH.elapsed()?);
        let observer = Observer::start(cluster.lab.clone(), start);
        let trial = Trial { bench: self, fault, boots, observer, start, epoch };
        // The repair also happens after an error, so that the lab stays usable.
        let early = trial.disturb(plan, log);
        let repair_ms = trial.now_ms();
        inject::repair(cluster, &trial.fault, &self.baseline, &|line| log(line).or(Ok(())))?;
        let early = early?;
        let (late, other) = trial.ask_when_merged()?;

        let around = trial.circumstances(repair_ms);
        let grade = |answer: &Answer| verdict::grade(&trial.fault, &around, &answer.incidents);
        let reported = Vec::from_iter(late.incidents.iter().flat_map(|incident| &incident.outages));
        let (stretches, stall) = (trial.observer.stretches(), trial.observer.longest_stall());
        let observed = Observed { start: epoch, stretches, stall };
        let case = Case {
            kind: plan.kind,
            early: early.as_ref().map(grade),
            // Only the survivor has to be specific, but no node may be wrong.
            grade: if grade(&other) == Grade::Wrong { Grade::Wrong } else { grade(&late) },
            outages: outages::compare(&self.services, &observed, &reported),
        };

        let mut lines = vec![format!("{}: {}", case.grade, late.causes())];
        if other.causes() != late.causes() {
            lines.push(format!("{} disagrees: {}", other.node, other.causes()));
        }
        if let Some(early) = early.as_ref().filter(|_| case.early == Some(Grade::Wrong)) {
            lines.push(format!("WRONG before the repair, on {}: {}", early.node, early.causes()));
        }
        lines.extend(case.outages.iter().map(describe));
        lines.extend(
            around
                .has_stalled
                .then(|| format!("this machine stalled for {} ms", stall.as_millis())),
        );
        lines.iter().try_for_each(|line| log(format!("  {line}")))?;
        lines.insert(0, format!("{title}, at {} ms of the epoch", milliseconds(epoch)));
        if !case.is_flawless() {
            lines.extend(late.incidents.iter().map(|incident| trial.text(&late.node, incident)));
        }
        drop(trial);
        self.remember(&late.incidents);
        self.remember(&other.incidents);
        Ok((case, lines.join("\n  ")))
    }
}

fn describe(outage: &Comparison) -> String {
    let Comparison { service, kind, observed_ms, at_least_ms, at_most_ms, error } = outage;
    let error = error.as_ref().map(|error| format!("; WRONG: {error}")).unwrap_or_default();
    format!(
        "{service} {kind}: observed {observed_ms} ms, reported {at_least_ms} to {at_most_ms} ms{error}"
    )
}

impl Trial<'_> {
    fn now_ms(&self) -> u64 {
        milliseconds(self.epoch + self.start.elapsed())
    }

    /// Injects the fault and lets it last. Returns the answer from before the repair.
    fn disturb(&self, plan: &Plan, log: Progress<'_>) -> Result<Option<Answer>> {
        let cluster = self.bench.cluster;
        inject::inject(cluster, &self.fault, plan.choices[1])?;
        let length = match plan.length {
            Length::Short => SHORT,
            Length::Medium => cluster.token().mul_f64(1.25).max(SHORT),
            Length::Long => return self.await_reaction(log).and_then(|()| self.ask_early()),
        };
        // A slow answer must not prolong the fault.
        std::thread::scope(|scope| {
            let early = scope.spawn(|| {
                std::thread::sleep(length.saturating_sub(SHORT / 3));
                self.ask_early()
            });
            std::thread::sleep(length);
            let undone = self
                .fault
                .side
                .iter()
                .try_for_each(|name| faults::repair(&cluster.lab, name).map(drop));
            let early = early.join().map_err(|_| "the query of 'crm incident' has panicked")?;
            undone.and(early)
        })
    }

    /// Waits until the cluster is idle. While a service is down it may still be waiting for a lease, so it must then stay
    /// idle for a while.
    fn await_reaction(&self, log: Progress<'_>) -> Result {
        let cluster = self.bench.cluster;
        let is_timed = self.fault.kind.has_length();
        std::thread::sleep(if is_timed { cluster.token().max(SHORT) } else { SHORT });
        let mut idle_since = None;
        cluster.wait_for("the cluster to react", cluster.settle_limit(), log, || {
            if !failures::are_noticed(cluster) || !cluster.is_settled() {
                idle_since = None;
                return Ok(false);
            }
            let is_served = self.observer.stretches().last().is_some_and(|now| {
                let mut services = self.bench.services.iter();
                !services.any(|service| service.is_down(&now.sightings, Condition::Normal))
            });
            Ok(is_served || idle_since.get_or_insert_with(Instant::now).elapsed() > SHORT)
        })
    }

    fn has_rebooted(&self, name: &str) -> bool {
        self.boots.get(name) != Some(&self.bench.cluster.lab.root(name))
    }

    /// A node that has been running all the time, if possible one without the fault.
    fn survivor(&self) -> Option<&str> {
        let names = self.fault.rest.iter().chain(&self.fault.side).map(String::as_str);
        names
            .filter(|name| self.bench.cluster.has_daemon(name))
            .min_by_key(|name| self.has_rebooted(name))
    }

    fn ask(&self, name: &str) -> Result<Answer> {
        let mut incidents = answer::ask(&self.bench.cluster.lab, name)?;
        let known = &self.bench.known;
        // A loss is dated from the last sign of life, which can be a failure timeout ago.
        let earliest_ms =
            milliseconds(self.epoch.saturating_sub(self.bench.cluster.token() + SHORT));
        incidents
            .retain(|incident| incident.began_ms >= earliest_ms && !known.contains(&incident.id));
        Ok(Answer { node: name.to_owned(), incidents })
    }

    /// None if no node is left, or the one that was asked has been fenced.
    fn ask_early(&self) -> Result<Option<Answer>> {
        let Some(name) = self.survivor() else { return Ok(None) };
        match self.ask(name) {
            Err(_) if self.has_rebooted(name) => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// The answers of a survivor and of a node on the other side, once they agree. Waiting never depends on the verdict.
    fn ask_when_merged(&self) -> Result<(Answer, Answer)> {
        let survivor = self.survivor().ok_or("no daemon is running")?;
        let other = self.fault.side.iter().chain(&self.fault.rest).find(|name| *name != survivor);
        let other = other.ok_or("the lab has only one node")?;
        let start = Instant::now();
        loop {
            let (theirs, own) = (self.ask(other)?, self.ask(survivor)?);
            if own.causes() == theirs.causes() || start.elapsed() > MERGE_LIMIT {
                return Ok((own, theirs));
            }
            std::thread::sleep(Duration::from_secs(1));
        }
    }

    fn circumstances(&self, repair_ms: u64) -> Circumstances {
        let rebooted = self.boots.keys().filter(|name| self.has_rebooted(name));
        Circumstances {
            repair_ms,
            rebooted: rebooted.map(|name| (*name).to_owned()).collect(),
            is_unchanged: self.observer.stretches().len() == 1,
            has_stalled: self.observer.longest_stall() >= STALL,
        }
    }

    /// What `crm incident ID` prints, indented.
    fn text(&self, name: &str, incident: &Incident) -> String {
        let command = ["crm", "incident", &incident.id];
        let text = node::run(&self.bench.cluster.lab, name, COMMAND_LIMIT, &command);
        let text = text.unwrap_or_else(|error| error.to_string());
        format!("crm incident {}, on {name}:\n    {}", incident.id, text.replace('\n', "\n    "))
    }
}
