//! Which running services would not survive the loss of a node, and whether the administrator has chosen that.
//!
//! A risk is *chosen* if the same configuration would also have it in the *intact* cluster, in which nothing has
//! failed. Otherwise a failure has caused it.
//!
//! [`protection`] simulates the loss of each node, first in the actual cluster. Only if a service would not survive
//! does it repeat that in the intact one, to classify the risk. For example, `db` runs on A, and B is the only other
//! node. If the administrator has banned `db` from B, the risk is chosen. If `db` has failed to start on B, it is not.
//!
//! - A [`Baseline`] is a cluster that has carried out all pending actions. The simulations start from it.
//! - A [`Scenario`] is the result of one simulated failure, with an [`Impact`] on each service.
//! - A [`Finding`] groups the services that do not survive for the same cause. An [`Exposure`] is the chosen part of a
//!   finding, or the rest of it.
//! - A *hold* is an operator's temporary instruction, such as standby. Here, a service is *held* if it is unmanaged.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::scalar::step::Step;
use crm_core::scheduler::model::{Cluster, View as _};
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::baseline::Baseline;
use crate::intact::without_failures;
use crate::obstacles;
use crate::report::{Finding, Impact, Scenario, Verdict};
use crate::rules::Settings;
use crate::survey::findings;

/// Services that would not survive the loss of a node, for one cause.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Exposure {
    /// The services.
    pub services: Vec<String>,
    /// Each of these failures has that effect.
    pub failures: Vec<String>,
    /// Why, in one clause each.
    pub reasons: Vec<String>,
    /// What to do.
    pub steps: Vec<Step>,
    /// It follows from the configuration or a hold, and not from a failure.
    pub is_chosen: bool,
}

/// The effect of losing any one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Protection {
    /// A service that is not listed survives.
    pub exposures: Vec<Exposure>,
    /// The nodes that cannot be fenced, if a device has failed a test, each with the reason.
    pub unfenceable: Vec<(String, String)>,
    /// The nodes on which each service would be started or promoted. One that needs neither is not listed.
    pub takeovers: BTreeMap<String, BTreeSet<String>>,
}

/// Simulates the loss of each node, on the calling thread. Returns `None` if `may_continue` cancels the simulation.
///
/// # Errors
/// See [`Baseline::new`].
pub fn protection(
    cib: &Element,
    settings: &Settings,
    may_continue: &dyn Fn() -> bool,
) -> Result<Option<Protection>, Error> {
    let actual = Baseline::new(cib, settings)?;
    let Some(scenarios) = node_losses(&actual, may_continue)? else { return Ok(None) };
    let findings = findings(&scenarios);

    let mut protection = Protection {
        exposures: Vec::new(),
        takeovers: takeovers(&actual, &scenarios),
        unfenceable: unfenceable_members(&actual, settings),
    };
    if findings.is_empty() {
        return Ok(Some(protection));
    }

    let Some(intact) = Intact::simulate(cib, &actual.cluster, settings, may_continue)? else {
        return Ok(None);
    };
    protection.exposures = exposures(&findings, &actual, &intact);
    Ok(Some(protection))
}

/// The members that cannot be fenced, each with the reason. Empty unless a member reports a failed test of a device.
fn unfenceable_members(baseline: &Baseline, settings: &Settings) -> Vec<(String, String)> {
    let has_failed_test =
        settings.failed_tests.iter().any(|test| baseline.members.contains(test.from.as_str()));
    if !has_failed_test {
        return Vec::new();
    }

    let mut unfenceable = Vec::new();
    for node in &baseline.members {
        if let Some(cause) = baseline.why_unfenceable(node, &[]) {
            unfenceable.push((node.to_string(), cause.reasons.join("; ")));
        }
    }
    unfenceable
}

/// Splits each finding into the services whose risk a failure has caused, and those whose risk is chosen.
fn exposures(findings: &[Finding], actual: &Baseline, intact: &Intact) -> Vec<Exposure> {
    let cluster = &actual.cluster;
    let has_holds = actual.services.running.iter().any(|service| is_held(cluster, &service.name));
    let is_chosen = |name: &String| {
        // The intact cluster starts from nothing, so it runs neither a held service nor what depends on one.
        let may_depend_on_hold = has_holds && !intact.running.contains(name);
        intact.exposed.contains(name) || is_held(cluster, name) || may_depend_on_hold
    };

    let mut exposures = Vec::new();
    for finding in findings {
        let (chosen, caused_by_failure): (Vec<_>, Vec<_>) =
            finding.services.iter().cloned().partition(is_chosen);

        for (services, is_chosen) in [(caused_by_failure, false), (chosen, true)] {
            if services.is_empty() {
                continue;
            }
            exposures.push(Exposure {
                services,
                failures: finding.failures.clone(),
                reasons: finding.cause.reasons.clone(),
                steps: finding.cause.remedies.clone(),
                is_chosen,
            });
        }
    }
    exposures
}

/// Whether the administrator has made a part of a service unmanaged. A part that a failure has blocked does not count.
fn is_held(cluster: &Cluster, service: &str) -> bool {
    let mut leaves = cluster.resource(service).into_iter().flat_map(|top| cluster.leaves(top));
    leaves.any(|leaf| !cluster[leaf].managed && !cluster[leaf].blocked)
}

/// One scenario for the loss of each node, with only the services that move or do not survive. Returns `None` if
/// `may_continue` cancels the simulation.
fn node_losses(
    baseline: &Baseline,
    may_continue: &dyn Fn() -> bool,
) -> Result<Option<Vec<Scenario>>, Error> {
    let is_relevant =
        |impact: &Impact| impact.verdict == Verdict::Moved || !impact.verdict.survives();

    let mut scenarios = Vec::new();
    for fault in baseline.node_faults() {
        if !may_continue() {
            return Ok(None);
        }
        scenarios.push(baseline.simulate_for(&[fault], &is_relevant)?);
    }
    Ok(Some(scenarios))
}

/// The nodes to which each service moves in any of the scenarios, other than those on which it already runs.
fn takeovers(baseline: &Baseline, scenarios: &[Scenario]) -> BTreeMap<String, BTreeSet<String>> {
    let mut takeovers: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for impact in scenarios.iter().flat_map(|scenario| &scenario.impacts) {
        if impact.verdict == Verdict::Moved {
            takeovers
                .entry(impact.service.clone())
                .or_default()
                .extend(impact.nodes.iter().cloned());
        }
    }

    for service in &baseline.services.running {
        if let Some(nodes) = takeovers.get_mut(&*service.name) {
            let current = service.nodes();
            nodes.retain(|node| !current.contains(node));
        }
    }
    takeovers
}

/// The services of the intact cluster.
struct Intact {
    /// Those that would run.
    running: BTreeSet<String>,
    /// Those that would run, and not survive the loss of a node.
    exposed: BTreeSet<String>,
}

impl Intact {
    /// Removes the failures from `cib`, and simulates the loss of each node. Returns `None` if `may_continue` cancels.
    fn simulate(
        cib: &Element,
        actual: &Cluster,
        settings: &Settings,
        may_continue: &dyn Fn() -> bool,
    ) -> Result<Option<Intact>, Error> {
        // A lossy instance could take over only with a loss of data. If the administrator has configured that, as
        // with a replication filter, it is no failure, so the intact cluster keeps the ban that stands for it.
        let mut chosen_losses = settings.lossy_instances.clone();
        chosen_losses.retain(|instance| instance.is_chosen);

        // The other settings report faults, such as failed tests and stale copies, and are left out.
        let settings =
            Settings { now: settings.now, conf: settings.conf.clone(), ..Settings::default() };
        let mut intact_cib = without_failures(cib, actual, &settings);
        obstacles::apply_lossy(&mut intact_cib, actual, &chosen_losses);

        let intact = Baseline::new(&intact_cib, &settings)?;
        let Some(scenarios) = node_losses(&intact, may_continue)? else { return Ok(None) };

        let running = intact.services.running.iter().map(|service| service.name.to_string());
        let exposed = findings(&scenarios).into_iter().flat_map(|finding| finding.services);
        Ok(Some(Intact { running: running.collect(), exposed: exposed.collect() }))
    }
}
