//! Turns the states that [`crm_serving`] derives into the services of an assessment.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crm_core::checks;
use crm_core::scheduler::model::{Cluster, RscIx, View as _};
use crm_lvs::probe::url::usual_scheme;
use crm_serving::{Facts, Reason, State};

use super::{Assessment, Daemon};
use crate::service::{Evidence, Observed, Service, Serving};

/// The state of every service, without its protection.
pub(super) fn all(assessment: &Assessment, daemon: Option<&Daemon>, now: i64) -> Vec<Service> {
    let Assessment { cib, cluster, schedule, intent, .. } = assessment;
    let nothing_observed = Observed::default();
    let observed = daemon.map_or(&nothing_observed, |daemon| &daemon.observed);

    let facts = Facts {
        cib,
        cluster,
        schedule,
        intent,
        troubles: &daemon.map(Daemon::troubles).unwrap_or_default(),
        recorded: &observed.recorded,
        now,
    };
    facts.states().into_iter().map(|state| service(state, cluster, observed)).collect()
}

fn service(state: State, cluster: &Cluster, observed: &Observed) -> Service {
    let resources = cluster.descendants(state.top).into_iter().chain([state.top]);
    let parts: BTreeSet<String> = resources.map(|rsc| cluster[rsc].xml_id.to_string()).collect();
    let is_unasked = state.serving == Serving::Up && !state.answers && !state.has_check;

    Service {
        serving: state.serving,
        answers: state.answers,
        check_command: is_unasked.then(|| missing_check(state.top, cluster, observed)).flatten(),
        since: state.since,
        reason: state.reason.as_ref().map(Reason::to_string),
        wanted: state.is_wanted,
        protected: None,
        risk: None,
        evidence: Evidence::default(),
        lacks_monitor: state.lacks_monitor(),
        is_stopped_indirectly: matches!(state.reason, Some(Reason::Unwanted { .. })),
        is_partial: state.is_partial,
        parts: parts.into_iter().collect(),
        name: state.name,
    }
}

/// The command that adds a check to a service which has an address and a program. It has the port of the last member
/// that listens, or a placeholder if none is known.
fn missing_check(top: RscIx, cluster: &Cluster, observed: &Observed) -> Option<String> {
    let leaves = cluster.leaves(top);
    if !leaves.iter().any(|&leaf| checks::may_answer(&cluster[leaf])) {
        return None;
    }

    let host = match leaves.iter().find_map(|&leaf| checks::address_of(cluster, leaf))? {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => format!("[{address}]"),
    };

    let url = match leaves.iter().rev().find_map(|&leaf| port(leaf, cluster, observed)) {
        Some(port) => format!("{}://{host}:{port}/", usual_scheme(port)),
        None => format!("http://{host}:PORT/"),
    };
    Some(format!("crm resource meta {} set check {url}", cluster[top].xml_id))
}

/// The port on which an instance listens, as its node has reported it.
fn port(leaf: RscIx, cluster: &Cluster, observed: &Observed) -> Option<u16> {
    let instance = &cluster[leaf];
    let node = &cluster[*instance.active_on.first()?].name;
    observed.reports.get(&**node)?.ports.get(&*instance.xml_id).copied()
}

#[cfg(test)]
mod tests;
