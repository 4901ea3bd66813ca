//! Which running services would not survive the loss of a node, and whether the administrator has chosen that.
//!
//! A risk is *chosen* if the same configuration would have it in a cluster in which nothing has failed.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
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
    pub remedies: Vec<String>,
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

/// Simulates the loss of each node, on the calling thread. None if `may_continue` has ended that.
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
    let found = findings(&scenarios);

    let mut protection =
        Protection { takeovers: takeovers(&actual, &scenarios), ..Protection::default() };
    if settings.failed_tests.iter().any(|it| actual.members.contains(it.from.as_str())) {
        let reason = |node: &crate::Name| {
            Some((node.to_string(), actual.why_unfenceable(node, &[])?.reasons.join("; ")))
        };
        protection.unfenceable = actual.members.iter().filter_map(reason).collect();
    }
    if found.is_empty() {
        return Ok(Some(protection));
    }
    let Some(intended) = Intended::simulate(cib, &actual.cluster, settings, may_continue)? else {
        return Ok(None);
    };
    let is_held = |name: &str| {
        let mut leaves =
            actual.cluster.resource(name).into_iter().flat_map(|top| actual.cluster.leaves(top));
        leaves.any(|leaf| !actual.cluster[leaf].managed && !actual.cluster[leaf].blocked)
    };
    // The intact cluster starts from nothing, so it runs neither a held service nor what depends on one.
    let has_holds = actual.services.running.iter().any(|service| is_held(&service.name));
    let is_lost = |name: &String| {
        let is_explained = has_holds && !intended.running.contains(name);
        !intended.exposed.contains(name) && !is_held(name) && !is_explained
    };

    for Finding { services, failures, cause, .. } in found {
        let (lost, chosen): (Vec<_>, Vec<_>) = services.into_iter().partition(is_lost);
        for (services, is_chosen) in
            [(lost, false), (chosen, true)].into_iter().filter(|it| !it.0.is_empty())
        {
            let (failures, reasons, remedies) =
                (failures.clone(), cause.reasons.clone(), cause.remedies.clone());
            protection.exposures.push(Exposure {
                services,
                failures,
                reasons,
                remedies,
                is_chosen,
            });
        }
    }
    Ok(Some(protection))
}

/// Each scenario has only the services that move, or do not survive.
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

fn takeovers(baseline: &Baseline, scenarios: &[Scenario]) -> BTreeMap<String, BTreeSet<String>> {
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for impact in scenarios.iter().flat_map(|scenario| &scenario.impacts) {
        if impact.verdict == Verdict::Moved {
            all.entry(impact.service.clone()).or_default().extend(impact.nodes.iter().cloned());
        }
    }

    for service in &baseline.services.running {
        if let Some(nodes) = all.get_mut(&*service.name) {
            let current = service.nodes();
            nodes.retain(|node| !current.contains(node));
        }
    }
    all
}

/// The services if nothing had failed.
struct Intended {
    running: BTreeSet<String>,
    /// Those that would run, and not survive the loss of a node.
    exposed: BTreeSet<String>,
}

impl Intended {
    fn simulate(
        cib: &Element,
        actual: &Cluster,
        settings: &Settings,
        may_continue: &dyn Fn() -> bool,
    ) -> Result<Option<Intended>, Error> {
        let mut chosen_losses = settings.lossy_instances.clone();
        chosen_losses.retain(|instance| instance.is_chosen);

        let settings =
            Settings { now: settings.now, conf: settings.conf.clone(), ..Settings::default() };
        let mut intended = without_failures(cib, actual, &settings);
        obstacles::apply_lossy(&mut intended, actual, &chosen_losses);

        let intact = Baseline::new(&intended, &settings)?;
        let Some(scenarios) = node_losses(&intact, may_continue)? else { return Ok(None) };

        let running = intact.services.running.iter().map(|service| service.name.to_string());
        let exposed = findings(&scenarios).into_iter().flat_map(|finding| finding.services);
        Ok(Some(Intended { running: running.collect(), exposed: exposed.collect() }))
    }
}
