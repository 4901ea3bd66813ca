//! `crm lab chaos`: rounds of faults, with a repair and a check after every few.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use crm_core::cib::Element;
use crm_core::model::properties::Properties;

use super::clients::{Clients, properties};
use super::faults::{Fault, Random};
use super::footprint::Footprint;
use super::history::at_most;
use super::observer::Observer;
use super::upkeep::{
    await_recovery, counted, describe, limits, prepare, repair_all, replay, run_when_writable,
};
use crate::Result;
use crate::cluster::{Cluster, Progress};
use crate::node::Role;
use crate::protocol::Chaos;

/// The number of faults between two repairs.
const ROUNDS_PER_CHECK: u64 = 4;
/// A commit is checked for this many rounds and then deleted, so that the CIB does not grow.
const COMMIT_ROUNDS: u64 = 2 * ROUNDS_PER_CHECK;
/// What the clients' properties begin with; the round follows.
const PROPERTY: &str = "lab-chaos-";
/// When this many faults in a row are impossible, the lab is repaired early.
const ATTEMPTS: usize = 8;

/// Runs chaos and reports on it. Returns whether all invariants held.
pub fn run(
    cluster: &Cluster,
    options: &Chaos,
    say: Progress<'_>,
    is_interrupted: &dyn Fn() -> bool,
) -> Result<bool> {
    cluster.check(&options.spare)?;
    let targets: Vec<&str> =
        cluster.nodes().filter(|name| options.spare.as_deref() != Some(name)).collect();
    if targets.is_empty() {
        return Err("--spare leaves no node to inject faults on".into());
    }
    let baseline = prepare(cluster, say)?;
    let cib = cluster.cib()?;
    let start = Instant::now();
    let mut run = Run {
        cluster,
        options,
        say,
        start,
        targets,
        limits: limits(&cib),
        baseline,
        random: Random::new(options.seed),
        clients: Clients::default(),
        observer: Observer::start(cluster.lab.clone(), start),
        moved: BTreeSet::new(),
        failed: BTreeSet::new(),
        round: 0,
        commits: 0,
    };
    let footprints: Vec<_> =
        cluster.nodes().map(|name| Footprint::of(&cluster.lab, name)).collect();
    say(format!("seed {}", options.seed))?;
    let outcome = run.play(is_interrupted);
    if let Err(error) = run.report(&footprints, &outcome, &cib) {
        // The command was killed. Leave the lab usable.
        drop(run.restore(&|_| Ok(())));
        drop(run.delete_commits(u64::MAX));
        return Err(error);
    }
    Ok(outcome.is_ok())
}

struct Run<'a> {
    cluster: &'a Cluster,
    options: &'a Chaos,
    say: Progress<'a>,
    start: Instant,
    /// The nodes that get faults.
    targets: Vec<&'a str>,
    /// How many instances may have a role at once.
    limits: BTreeMap<Role, usize>,
    /// How many instances had each role before the first fault.
    baseline: BTreeMap<Role, usize>,
    random: Random,
    clients: Clients,
    observer: Observer,
    /// The resources that were moved, and those that were made to fail, since the last repair.
    moved: BTreeSet<String>,
    failed: BTreeSet<String>,
    round: u64,
    commits: u64,
}

impl Run<'_> {
    fn log(&self, text: &str) -> Result {
        (self.say)(format!("{:7.1} s  {text}", self.start.elapsed().as_secs_f64()))
    }

    fn play(&mut self, is_interrupted: &dyn Fn() -> bool) -> Result {
        loop {
            self.round += 1;
            let mut attempts = 0;
            while !self.play_round()? {
                attempts += 1;
                if attempts % ATTEMPTS == 0 {
                    self.restore(self.say)?;
                }
            }
            self.check_overlaps()?;
            let is_last = is_interrupted()
                || self.options.rounds.is_some_and(|rounds| self.round >= rounds)
                || self
                    .options
                    .seconds
                    .is_some_and(|limit| self.start.elapsed().as_secs() >= limit);
            if is_last || self.round.is_multiple_of(ROUNDS_PER_CHECK) {
                self.check()?;
            }
            if is_last {
                return self.delete_commits(u64::MAX);
            }
        }
    }

    /// One fault, and the clients. Returns false if the choice was no fault, or an impossible one. No random choice
    /// depends on the cluster's state, so a seed repeats all of them.
    fn play_round(&mut self) -> Result<bool> {
        let (lab, nodes) = (&*self.cluster.lab, Vec::from_iter(self.cluster.nodes()));
        let (host, other) = (self.random.pick(&self.targets), self.random.pick(&self.targets));
        let roles = Vec::from_iter(self.baseline.keys());
        let role = self.random.pick(&roles);
        let single = roles.iter().filter(|role| !role.promoted && self.limits.contains_key(role));
        let movable = Vec::from_iter(single.map(|role| &*role.resource));
        let movable = movable.get(self.random.below(movable.len())).copied();
        let fault = match self.random.below(Fault::BASIC + 4).checked_sub(4) {
            Some(number) => Fault::numbered(number, movable.unwrap_or_default()),
            None => self.random.pick(&[
                Fault::Pause,
                Fault::Partition(if nodes.len() > 2 { other } else { host }),
                Fault::Fail(&role.resource),
                Fault::Crash,
            ]),
        };
        // From well below the failure detection time to beyond fencing.
        let pause = self.cluster.token().mul_f64(self.random.pick(&[0.0, 0.5, 1.5, 4.0]));
        let client = self.random.pick(&nodes);
        let at = self.start.elapsed().as_secs_f64();
        if fault == Fault::Reconnect {
            if nodes.iter().any(|name| lab.is_cut(name) || lab.partition(name) != 0) {
                fault.inject(lab, host)?;
                self.log(&fault.to_string())?;
            }
            return Ok(false);
        }
        let has_effect = match fault {
            Fault::PullCable | Fault::Partition(_) => lab.is_on(host) && !lab.is_cut(host),
            Fault::Pause => !lab.is_paused(host),
            _ => true,
        };
        let is_injected = has_effect && fault.inject(lab, host)?;
        match fault {
            Fault::Move(id) if !id.is_empty() => drop(self.moved.insert(id.to_owned())),
            Fault::Fail(id) if is_injected => drop(self.failed.insert(id.to_owned())),
            _ => {}
        }
        let what =
            if fault == Fault::Partition(host) { "partition".into() } else { fault.to_string() };
        if !is_injected {
            return self.log(&format!("skipped, not possible now: {host}: {what}")).map(|()| false);
        }
        (self.say)(format!("{at:7.1} s  round {}: {host}: {what}", self.round))?;
        let name = format!("{PROPERTY}{}", self.round);
        self.commits += u64::from(self.clients.commit(lab, client, &name));
        std::thread::sleep(pause);
        nodes.iter().for_each(|name| self.clients.read(lab, name));
        Ok(true)
    }

    fn check_overlaps(&self) -> Result {
        for (role, limit) in &self.limits {
            at_most(*limit, &self.observer.lives(role))
                .map_err(|overlap| format!("{} was {overlap}", describe(role)))?;
        }
        Ok(())
    }

    /// Repairs the nodes, and then does what an administrator would after a move or a resource failure.
    fn restore(&mut self, say: Progress<'_>) -> Result {
        let cluster = self.cluster;
        repair_all(cluster, say)?;
        let moved = std::mem::take(&mut self.moved).into_iter().map(|id| ("--clear", id));
        let failed = std::mem::take(&mut self.failed).into_iter().map(|id| ("--refresh", id));
        for (action, id) in moved.chain(failed) {
            run_when_writable(cluster, &["crm", "crm_resource", action, "-r", &id], say)?;
        }
        Ok(())
    }

    /// Repairs everything, and checks all invariants.
    fn check(&mut self) -> Result {
        let (cluster, say) = (self.cluster, self.say);
        self.restore(say)?;
        let recovered = await_recovery(cluster, &self.baseline, say, || self.check_overlaps());
        self.check_overlaps()?;
        recovered?;
        self.clients.check(&cluster.lab, &Vec::from_iter(cluster.nodes()))?;
        self.delete_commits(self.round.saturating_sub(COMMIT_ROUNDS))?;
        let spared =
            self.options.spare.as_ref().and_then(|name| {
                Some(format!("; {name} uses {}", Footprint::of(&cluster.lab, name)?))
            });
        self.log(&format!("repaired, and all invariants hold{}", spared.unwrap_or_default()))
    }

    /// Deletes the clients' properties up to that of round `last`.
    fn delete_commits(&mut self, last: u64) -> Result {
        let round = |name: &str| name.strip_prefix(PROPERTY)?.parse::<u64>().ok();
        for name in properties(&self.cluster.cib()?) {
            if round(name).is_some_and(|round| round <= last) {
                self.clients.forget_commit(name);
                let command = ["crm", "crm_attribute", "-D", "-n", name];
                run_when_writable(self.cluster, &command, &|_| Ok(()))?;
            }
        }
        Ok(())
    }

    fn report(&self, before: &[Option<Footprint>], outcome: &Result, cib: &Element) -> Result {
        let (say, lab) = (self.say, &self.cluster.lab);
        say("\ndaemons at the start and at the end:".into())?;
        for (name, before) in self.cluster.nodes().zip(before) {
            let change = before.as_ref().zip(Footprint::of(lab, name));
            let change = change.map(|(before, after)| before.compare(&after));
            say(format!("  {name}: {}", change.as_deref().unwrap_or("not running")))?;
        }
        let is_fencing = |event: &&crm_lab::PowerEvent| {
            event.verb == "off" && event.done && event.asked >= self.start
        };
        let fencings = lab.power_log().iter().filter(is_fencing).count();
        let stall = self.observer.longest_stall();
        say(format!(
            "{} s, {}, {}, {}; longest stall of this machine: {} ms",
            self.start.elapsed().as_secs(),
            counted(self.round, "fault"),
            counted(fencings as u64, "fencing action"),
            counted(self.commits, "acknowledged commit"),
            stall.as_millis()
        ))?;
        if stall > self.cluster.token() / 2 {
            say("WARNING: this machine is too busy for the failure detection timeout, so healthy nodes \
                 may have been fenced; raise --token"
                .into())?;
        }
        let Err(violation) = outcome else {
            return say("PASSED: no invariant was violated".into());
        };
        say(format!("FAILED in round {}: {violation}", self.round))?;
        if !Properties::in_force(cib).is_fencing_enabled() {
            say(
                "fencing is disabled, so nothing stops the resources of an unreachable node".into()
            )?;
        }
        say(format!("to replay the same faults (their timing varies):\n  {}", self.replay()))
    }

    /// The command that repeats this run in a new lab.
    fn replay(&self) -> String {
        let spare = self.options.spare.iter().map(|name| format!("--spare={name}"));
        replay(self.cluster, self.options.seed, self.round, spare)
    }
}
