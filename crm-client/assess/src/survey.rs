//! All scenarios of a cluster: simulated on every core, and condensed into a report.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::thread;

use crm_core::cib::Element;

use crate::baseline::Baseline;
use crate::excerpts::Excerpts;
use crate::fault::Fault;
use crate::report::{Cause, Finding, Impact, Report, Scenario, ServiceSummary, Verdict};
use crate::rules::Settings;
use crate::words::list;
use crate::{Error, dates};

/// The most pairs of failures that a report describes.
const PAIRS: usize = 2_000;
/// The scheduler recurses along chains of constraints, so workers get the stack of a main thread.
pub const STACK_BYTES: usize = 8 << 20;

/// What to assess.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// Also every pair of failures.
    pub pairs: bool,
    /// Only the services that these resources belong to; empty for all.
    pub resources: Vec<String>,
}

/// Is called before each scenario, from any thread, with the number of finished ones and of all. False cancels the rest.
pub type Progress<'a> = &'a (dyn Fn(usize, usize) -> bool + Sync);

/// Counts the scenarios of several batches.
struct Runner<'a> {
    total: usize,
    done: AtomicUsize,
    is_cancelled: AtomicBool,
    progress: Progress<'a>,
}

impl<'a> Runner<'a> {
    fn new(total: usize, progress: Progress<'a>) -> Runner<'a> {
        Runner { total, done: AtomicUsize::new(0), is_cancelled: AtomicBool::new(false), progress }
    }

    /// The first `limit` results, in the order of the items, and the number of the others.
    fn run<T: Send>(
        &self,
        items: impl Iterator<Item = T> + Send,
        limit: usize,
        simulate: impl Fn(T) -> Result<Option<Scenario>, Error> + Sync,
    ) -> Result<(Vec<Scenario>, usize), Error> {
        let queue = Mutex::new(items.enumerate());
        let results = Mutex::new((BTreeMap::new(), 0));
        let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
        let work = || {
            while let Some((index, item)) = next() {
                if self.is_cancelled.load(Relaxed)
                    || !(self.progress)(self.done.load(Relaxed), self.total)
                {
                    self.is_cancelled.store(true, Relaxed);
                    break;
                }
                let result =
                    simulate(item).inspect_err(|_| self.is_cancelled.store(true, Relaxed))?;
                self.done.fetch_add(1, Relaxed);
                let (kept, dropped) = &mut *results.lock().unwrap_or_else(PoisonError::into_inner);
                kept.extend(result.map(|scenario| (index, scenario)));
                if kept.len() > limit {
                    kept.pop_last();
                    *dropped += 1;
                }
            }
            Ok::<(), Error>(())
        };
        let cores = thread::available_parallelism().map_or(1, usize::from).min(self.total);
        thread::scope(|scope| {
            // If a thread cannot be created, the others do its share.
            let spawn =
                |_| thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work).ok();
            let workers: Vec<_> = (0..cores).filter_map(spawn).collect();
            let own = if workers.is_empty() { work() } else { Ok(()) };
            let join = |worker: thread::ScopedJoinHandle<'_, _>| {
                worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            };
            workers.into_iter().map(join).fold(own, Result::and)
        })?;
        let (kept, dropped) = results.into_inner().unwrap_or_else(PoisonError::into_inner);
        Ok((kept.into_values().collect(), dropped))
    }
}

/// The indices of every pair of faults, those of the infrastructure first. A resource pairs with itself: its restart
/// fails too.
fn pairs(faults: &[Fault]) -> impl Iterator<Item = (usize, usize)> + Send {
    let all = (0..faults.len()).flat_map(|second| (0..=second).map(move |first| (first, second)));
    all.filter(|&(first, second)| match first == second {
        true => matches!(faults[first], Fault::Resource { .. }),
        false => faults[first].combines_with(&faults[second]),
    })
}

/// Simulates every failure in the scope.
///
/// # Errors
/// The scope names an unknown resource, or the CIB is inconsistent.
pub fn assess(baseline: &Baseline, scope: &Scope, progress: Progress<'_>) -> Result<Report, Error> {
    let owner = |name: &String| {
        let service = baseline.services.owners.get(name.as_str());
        service.map(|service| &**service).ok_or_else(|| Error::UnknownService(name.clone()))
    };
    let chosen: BTreeSet<&str> = scope.resources.iter().map(owner).collect::<Result<_, _>>()?;
    let is_chosen = |service: &str| chosen.is_empty() || chosen.contains(service);
    let faults = baseline.faults();
    let at = |now| {
        let cib = crm_core::model::properties::clock::at(&baseline.cib, now);
        Baseline::new(&cib, &Settings { now, ..baseline.settings.clone() })
    };
    let times = dates::other_times(&baseline.cib, baseline.settings.now).into_iter();
    let later: Vec<Baseline> = times.map(at).collect::<Result<_, _>>()?;
    let losses =
        later.iter().flat_map(|then| then.node_faults().into_iter().map(move |it| (then, it)));
    let losses: Vec<(&Baseline, Fault)> = losses.collect();
    let pair_count = if scope.pairs { pairs(&faults).count() } else { 0 };
    let runner = Runner::new(faults.len() + losses.len() + pair_count, progress);
    let excerpts = Excerpts::of(baseline)?;
    let single = |fault: &Fault| {
        let is_wanted = |impact: &Impact| is_chosen(&impact.service);
        match excerpts.simulate(fault, &is_wanted)? {
            None => baseline.simulate_for(std::slice::from_ref(fault), &is_wanted).map(Some),
            restart => Ok(restart),
        }
    };
    let (mut scenarios, _) = runner.run(faults.iter(), usize::MAX, single)?;
    let singles = scenarios.len();
    let later_loss = |(then, fault): (&Baseline, Fault)| {
        let faults = [fault];
        let now =
            scenarios.iter().filter(|now| now.faults == faults).flat_map(Scenario::casualties);
        let known: BTreeSet<&String> = now.map(|impact| &impact.service).collect();
        let is_new = |it: &Impact| {
            !it.verdict.survives() && is_chosen(&it.service) && !known.contains(&it.service)
        };
        let mut scenario = then.simulate_for(&faults, &is_new)?;
        scenario.failure += &format!(" at {}", dates::text(then.settings.now));
        Ok((!scenario.impacts.is_empty()).then_some(scenario))
    };
    let (dated, _) = runner.run(losses.into_iter(), usize::MAX, later_loss)?;
    scenarios.extend(dated);
    let services = summaries(baseline, &scenarios, is_chosen);
    let mut down: BTreeMap<&str, &str> =
        baseline.services.down.iter().map(|(service, text)| (&**service, text.as_str())).collect();
    // A service that is stopped on purpose counts only if it was asked for.
    for name in chosen.iter().filter(|name| services.iter().all(|own| own.service != **name)) {
        down.insert(name, name);
    }
    let mut warnings = Vec::new();
    if !down.is_empty() {
        let names = list(down.values());
        warnings.push(format!("Not running, and not assessed: {names} (see 'crm why')."));
    }
    down.retain(|service, _| is_chosen(service));
    warnings.extend(baseline.warnings());
    if scope.pairs && singles == faults.len() {
        let casualties: Vec<BTreeSet<&str>> = scenarios
            .iter()
            .map(|single| single.casualties().map(|i| i.service.as_str()).collect())
            .collect();
        let pair = |(first, second): (usize, usize)| {
            let other = match faults[second].clone() {
                Fault::Resource { resource, node } if first == second => {
                    Fault::Restart { resource, node }
                }
                other => other,
            };
            let is_new = |impact: &Impact| {
                let is_known = [first, second]
                    .iter()
                    .any(|&at| casualties[at].contains(impact.service.as_str()));
                !impact.verdict.survives() && is_chosen(&impact.service) && !is_known
            };
            let scenario = baseline.simulate_for(&[faults[first].clone(), other], &is_new)?;
            Ok((!scenario.impacts.is_empty()).then_some(scenario))
        };
        let (fatal, dropped) = runner.run(pairs(&faults), PAIRS, pair)?;
        scenarios.extend(fatal);
        warnings
            .extend((dropped > 0).then(|| format!("{dropped} more fatal pairs are not listed.")));
    }
    let (findings, simulated) = (findings(&scenarios), runner.done.into_inner());
    let is_running = down.is_empty() && !services.is_empty() && baseline.unclean.is_empty();
    Ok(Report {
        resilient: findings.is_empty() && simulated == runner.total && is_running,
        down: down.len(),
        unclean: baseline.unclean.iter().map(ToString::to_string).collect(),
        depth: 1 + usize::from(scope.pairs),
        total: runner.total,
        simulated,
        findings,
        services,
        scenarios,
        warnings,
        assumptions: baseline.assumptions(),
    })
}

fn summaries(
    baseline: &Baseline,
    singles: &[Scenario],
    is_chosen: impl Fn(&str) -> bool,
) -> Vec<ServiceSummary> {
    let mut all = BTreeMap::new();
    for service in baseline.services.running.iter().filter(|service| is_chosen(&service.name)) {
        let (name, nodes) = (service.name.to_string(), service.nodes());
        all.insert(
            &*service.name,
            ServiceSummary { service: name, nodes, fatal: Vec::new(), outage_ms: 0, failure: None },
        );
    }
    for scenario in singles.iter().filter(|scenario| scenario.faults != [Fault::Quorum]) {
        for impact in &scenario.impacts {
            let Some(summary) = all.get_mut(impact.service.as_str()) else { continue };
            match impact.outage_ms {
                None => summary.fatal.push(scenario.failure.clone()),
                Some(time) if time > summary.outage_ms => {
                    (summary.outage_ms, summary.failure) = (time, Some(scenario.failure.clone()));
                }
                Some(_) => {}
            }
        }
    }
    let mut all: Vec<ServiceSummary> = all.into_values().collect();
    all.sort_by_key(|summary| Reverse((summary.fatal.len(), summary.outage_ms)));
    all
}

/// Merges services that share a cause, and then failures that have the same effect.
pub(crate) fn findings(scenarios: &[Scenario]) -> Vec<Finding> {
    let mut all: Vec<Finding> = Vec::new();
    let mut known = BTreeMap::new();
    for scenario in scenarios {
        let mut groups: BTreeMap<(Verdict, &Cause), Vec<String>> = BTreeMap::new();
        for impact in scenario.casualties() {
            groups.entry((impact.verdict, &impact.cause)).or_default().push(impact.service.clone());
        }
        for ((verdict, cause), mut services) in groups {
            services.sort();
            let depth = scenario.faults.len();
            let at = *known.entry((depth, verdict, cause, services.clone())).or_insert(all.len());
            if at == all.len() {
                all.push(Finding {
                    depth,
                    failures: Vec::new(),
                    faults: Vec::new(),
                    services,
                    verdict,
                    cause: cause.clone(),
                });
            }
            all[at].failures.push(scenario.failure.clone());
            all[at].faults.push(scenario.faults.clone());
        }
    }
    all.sort_by_key(|finding| (finding.depth, Reverse((finding.verdict, finding.services.len()))));
    all
}

/// The node losses that services survive in the CIB `before`, and not in the CIB `after`. None if it was cancelled.
///
/// # Errors
/// See [`Baseline::new`].
pub fn regressions(
    before: &Element,
    after: &Element,
    settings: &Settings,
    progress: Progress<'_>,
) -> Result<Option<Vec<Finding>>, Error> {
    let after = Baseline::new(after, settings)?;
    let faults = after.node_faults();
    let runner = Runner::new(2 * faults.len(), progress);
    let fatal = |fault: &Fault| {
        let scenario = after
            .simulate_for(std::slice::from_ref(fault), &|impact| !impact.verdict.survives())?;
        Ok((!scenario.impacts.is_empty()).then_some(scenario))
    };
    let (mut scenarios, _) = runner.run(faults.iter(), usize::MAX, fatal)?;
    if !scenarios.is_empty() && !runner.is_cancelled.load(Relaxed) {
        let before = Baseline::new(before, settings)?;
        let worsened = |mut scenario: Scenario| {
            let old =
                before.simulate_for(&scenario.faults, &|impact| !impact.verdict.survives())?;
            scenario.impacts.retain(|impact| {
                let ran =
                    before.services.running.iter().any(|service| *service.name == *impact.service);
                ran && old.impacts.iter().all(|old| old.service != impact.service)
            });
            Ok(Some(scenario))
        };
        (scenarios, _) = runner.run(scenarios.into_iter(), usize::MAX, worsened)?;
    }
    Ok((!runner.is_cancelled.into_inner()).then(|| findings(&scenarios)))
}
