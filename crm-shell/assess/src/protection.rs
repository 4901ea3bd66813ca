//! Which running services would not survive the loss of a node, and whether the administrator has chosen that.
//!
//! A risk is *chosen* if the same configuration would have it in a cluster in which nothing has failed.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::status::{self, StatusMut};
use crm_core::scheduler::model::{Cluster, View as _};
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::baseline::Baseline;
use crate::obstacles;
use crate::report::Finding;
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
    let Some(found) = casualties(&actual, may_continue)? else { return Ok(None) };
    let mut protection = Protection::default();
    if settings.failed_tests.iter().any(|it| actual.members.contains(it.from.as_str())) {
        let reason = |node: &crate::Name| {
            Some((node.to_string(), actual.why_unfenceable(node, &[])?.reasons.join("; ")))
        };
        protection.unfenceable = actual.members.iter().filter_map(reason).collect();
    }
    if found.is_empty() {
        return Ok(Some(protection));
    }
    let Some(intended) = intended_survivors(cib, &actual.cluster, settings, may_continue)? else {
        return Ok(None);
    };
    let is_held = |name: &str| {
        let mut leaves =
            actual.cluster.resource(name).into_iter().flat_map(|top| actual.cluster.leaves(top));
        leaves.any(|leaf| !actual.cluster[leaf].managed && !actual.cluster[leaf].blocked)
    };
    for Finding { services, failures, cause, .. } in found {
        let (lost, chosen): (Vec<_>, Vec<_>) =
            services.into_iter().partition(|it| intended.contains(it) && !is_held(it));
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

fn casualties(
    baseline: &Baseline,
    may_continue: &dyn Fn() -> bool,
) -> Result<Option<Vec<Finding>>, Error> {
    let mut scenarios = Vec::new();
    for fault in baseline.node_faults() {
        if !may_continue() {
            return Ok(None);
        }
        scenarios.push(baseline.simulate_for(&[fault], &|impact| !impact.verdict.survives())?);
    }
    Ok(Some(findings(&scenarios)))
}

/// The services that would be protected if nothing had failed.
fn intended_survivors(
    cib: &Element,
    actual: &Cluster,
    settings: &Settings,
    may_continue: &dyn Fn() -> bool,
) -> Result<Option<BTreeSet<String>>, Error> {
    let mut chosen_losses = settings.lossy_instances.clone();
    chosen_losses.retain(|instance| instance.is_chosen);

    let settings =
        Settings { now: settings.now, conf: settings.conf.clone(), ..Settings::default() };
    let mut intended = without_failures(cib, &settings);
    obstacles::apply_lossy(&mut intended, actual, &chosen_losses);

    let intact = Baseline::new(&intended, &settings)?;
    Ok(casualties(&intact, may_continue)?.map(|found| {
        let exposed: BTreeSet<&String> = found.iter().flat_map(|it| &it.services).collect();
        intact
            .services
            .running
            .iter()
            .map(|it| it.name.to_string())
            .filter(|it| !exposed.contains(it))
            .collect()
    }))
}

/// Keeps the configuration, the tickets and the holds on nodes.
fn without_failures(cib: &Element, settings: &Settings) -> Element {
    let mut intact = cib.clone();
    for state in status::node_states(cib) {
        let Some((id, node)) = state.id().zip(state.name()) else { continue };
        for name in
            ["standby", "maintenance"].into_iter().filter(|name| state.attribute(name).is_some())
        {
            let change = AttributeChange {
                node,
                name,
                value: state.attribute(name),
                delta: None,
                transient: false,
                set: "",
            };
            set_attribute(&mut intact, &change);
        }
        StatusMut::new(&mut intact).forget_node(id);
    }
    if let Some(constraints) = intact.at_mut(&["configuration", "constraints"]) {
        constraints.retain(|it| {
            !it.id().is_some_and(|id| id.starts_with(crm_core::model::ownership::DRBD_CONSTRAINT))
        });
    }
    if let Some((nodes, conf)) =
        intact.at_mut(&["configuration", "nodes"]).zip(settings.conf.as_ref())
    {
        let is_listed =
            |name: &str| conf.nodes.iter().any(|node| node.name.eq_ignore_ascii_case(name));
        nodes.retain(|node| {
            node.attr("type") == Some("remote") || node.attr("uname").is_some_and(is_listed)
        });
    }
    intact
}
