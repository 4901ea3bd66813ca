//! Checks whether this node has what a takeover would need. It runs no agent and changes nothing.
//!
//! A false alarm is worse than a missing check. Most results therefore count only in comparison with another node (see
//! [`Outcome`]), and nothing is checked on storage that the cluster mounts.

mod configuration;
mod fstab;
mod host;
mod mysql;
mod needs;
mod nginx;
mod storage;

use std::collections::{BTreeMap, BTreeSet};

use crm_api::observation::{Check, Need, Order, Outcome};
use crm_client::access::Access;
use crm_client::notifications;
use crm_client::predict::as_it_is;
use crm_core::alerts;
use crm_core::scheduler::model::Role;
use crm_lrm::{AgentPaths, BuiltIn, Catalog};

use self::host::Host;
use self::needs::Survey;
use self::storage::Storage;

/// Every member keeps the reports of all others. Beyond this number, the comparisons go first.
const MAX_CHECKS: usize = 1000;

pub fn check(
    access: &mut dyn Access,
    order: &Order,
    built_in: Vec<BuiltIn>,
) -> crate::Result<Vec<Check>> {
    let cib = access.cib_without_history()?;
    let cluster = as_it_is(&cib)?;
    let node = cluster.node_named(&order.node);
    let mut seen = BTreeSet::new();
    let all = cluster
        .all_resources()
        .filter(|&rsc| cluster[rsc].is_primitive() && seen.insert(&cluster[rsc].xml_id));
    let all: Vec<_> = all.map(|rsc| (rsc, cluster.params(rsc, node))).collect();
    let managed = all.iter().filter_map(|(rsc, params)| match &*cluster[*rsc].agent.kind {
        "Filesystem" => params.get("directory"),
        "symlink" => params.get("link"),
        _ => None,
    });
    let storage =
        Storage::new(&String::from_utf8_lossy(&std::fs::read("/proc/self/mountinfo")?), managed);
    let catalog =
        Catalog { paths: AgentPaths { any_fence_name: true, ..AgentPaths::default() }, built_in };
    // A user who asks may have repaired something that is not among the inputs of a check, such as a plug-in.
    let mut previous = order.checks.clone();
    previous.retain(|it| !order.is_urgent || matches!(it.outcome, Outcome::Present(_)));
    let mut survey = Survey::new(&cib, &cluster, catalog, Host::new(storage, &previous))?;
    let mut checks = Checks::default();
    for (rsc, params) in &all {
        let (resource, mode) = (&cluster[*rsc], cluster[*rsc].meta.get("readiness-checks"));
        if mode == Some("none")
            || resource.goal == Some(Role::Stopped)
            || resource.is_remote_connection
            || cluster.bundle_of(*rsc).is_some()
        {
            continue;
        }
        let params =
            params.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        for mut check in survey.of(*rsc, &params) {
            if let Outcome::Present(digest) = &mut check.outcome
                && mode == Some("presence")
                && check.need != Need::Owner
            {
                digest.clear();
            }
            checks.add(&resource.xml_id, check);
        }
    }
    for recipient in alerts::all(&cib, cluster.now) {
        if let Some(reason) = notifications::defect(&recipient) {
            checks.add(
                &recipient.id,
                host::check(Need::Alert, &recipient.id, Outcome::Failed(reason)),
            );
        }
    }
    let mut all: Vec<Check> = checks.0.into_values().collect();
    all.sort_by_key(|it| matches!(it.outcome, Outcome::Present(_)));
    all.truncate(MAX_CHECKS);
    Ok(all)
}

/// Resources that need the same thing share its check.
#[derive(Default)]
struct Checks(BTreeMap<(Need, String), Check>);

impl Checks {
    fn add(&mut self, id: &str, check: Check) {
        let resources =
            &mut self.0.entry((check.need, check.subject.clone())).or_insert(check).resources;
        if resources.last().is_none_or(|last| last != id) {
            resources.push(id.into());
        }
    }
}
