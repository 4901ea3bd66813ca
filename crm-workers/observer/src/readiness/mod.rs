//! Checks whether this node has what a takeover would need. It runs no agent and changes nothing.
//!
//! `needs` derives the jobs of each resource, and `jobs` runs them. Every job leaves a result, or the reason why it could
//! not tell. `docs/reference/readiness.md` lists the checks.

mod address_lists;
mod binding;
mod command;
mod configuration;
mod fstab;
mod host;
mod jobs;
mod mysql;
mod needs;
mod results;
mod routes;
mod sandbox;
mod storage;
mod strays;
mod units;
mod web_server;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use crm_api::observation::UNKNOWN_IMPORT;
use crm_api::observation::{Need, Order, Outcome, Output};
use crm_client::imported_files::Imported;
use crm_client::notifications;
use crm_client::predict::as_it_is;
use crm_core::agents::{Facts, Manages};
use crm_core::alerts;
use crm_core::cib::Element;
use crm_core::scheduler::model::{Cluster, Role, RscIx};
use crm_lrm::systemd::mount_point;
use crm_lrm::{AgentPaths, BuiltIn, Catalog};

use self::host::Finding;
use self::jobs::Jobs;
use self::needs::{Params, Survey};
use self::results::Results;
use self::storage::Storage;
use self::units::Units;
use crate::ports;

const MODE: &str = "readiness-checks";

/// Makes the readiness checks of this machine for the resources of a configuration.
///
/// # Errors
/// The configuration or the table of mounts cannot be read.
pub fn check(cib: &Element, order: &Order, built_in: Vec<BuiltIn>) -> crate::Result<Output> {
    let checked_at = jiff::Timestamp::now().as_second();
    let cluster = as_it_is(cib)?;
    let primitives = primitives(&cluster, &order.node);

    let mut results = Results::default();
    let mut wanted = Vec::new();
    for (rsc, params) in &primitives {
        let id = &*cluster[*rsc].xml_id;
        match exemption(&cluster, *rsc) {
            Some(reason) => results.add(id, Finding::skipped(Need::Resource, id, reason)),
            None => wanted.push((*rsc, params)),
        }
    }

    let paths = AgentPaths { any_fence_name: true, ..AgentPaths::default() };
    let catalog = Arc::new(Catalog { paths, built_in });
    let agents = wanted.iter().map(|(rsc, _)| &cluster[*rsc].agent);
    let with_units = agents.filter(|agent| {
        units::is_unit(&catalog, agent) || units::is_redirected_script(&catalog, agent)
    });
    let kinds = with_units.map(|agent| &*agent.kind);
    let units = Units::read(kinds, order)?;

    let managed =
        primitives.iter().filter_map(|(rsc, params)| managed_path(&cluster, *rsc, params));
    let storage = Storage::new(&storage::mounts()?, managed.collect(), units.mounts());

    let survey = Survey::new(cib, &cluster, catalog, &units);
    let mut jobs = Jobs::default();
    for (rsc, params) in wanted {
        jobs.add(rsc, survey.of(rsc, params), survey.may_be_prepared(rsc));
    }

    // A user who asks may have repaired something that is not among the inputs of a check, such as a plug-in.
    let mut previous = order.checks.clone();
    previous.retain(|check| !order.is_urgent || matches!(check.outcome, Outcome::Present(_)));

    for (rsc, finding) in jobs.run(storage, previous, jobs::TIMEOUT) {
        let finding = if may_differ(&cluster, rsc) { finding.without_digest() } else { finding };
        results.add(&cluster[rsc].xml_id, finding);
    }

    for recipient in alerts::all(cib, cluster.now) {
        if let Some(reason) = notifications::defect(&recipient) {
            let finding = Finding::new(Need::Alert, &recipient.id, Outcome::Failed(reason));
            results.add(&recipient.id, finding);
        }
    }
    check_imports(&mut results);

    Ok(Output {
        checked_at: Some(checked_at),
        installed_at: installed_at(),
        held_addresses: strays::held_addresses(&cluster, &primitives),
        ports: ports::of_units(&cluster),
        cache: units.cache()?,
        ..results.into_output()
    })
}

/// None on a file system that does not record when a file was created.
fn installed_at() -> Option<i64> {
    let created = std::fs::metadata(crm_client::paths::state()).ok()?.created().ok()?;
    Some(jiff::Timestamp::try_from(created).ok()?.as_second())
}

fn check_imports(results: &mut Results) {
    let imports = match Imported::all(&crm_client::paths::state()) {
        Ok(imports) => imports,
        Err(reason) => return results.add_fault(Need::Import, UNKNOWN_IMPORT, reason),
    };
    for imported in imports.values() {
        if let Some(reason) = imported.change() {
            results.add_fault(Need::Import, &imported.command(), reason);
        }
    }
}

/// One instance of each primitive, with its parameters on a node.
fn primitives(cluster: &Cluster, node: &str) -> Vec<(RscIx, Params)> {
    let node = cluster.node_named(node);
    let params = |rsc| {
        let all = cluster.params(rsc, node);
        all.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    };

    let mut seen = BTreeSet::new();
    let all = cluster.all_resources();
    let first = all.filter(|&rsc| cluster[rsc].is_primitive() && seen.insert(&cluster[rsc].xml_id));
    first.map(|rsc| (rsc, params(rsc))).collect()
}

/// Whether the administrator accepts that the nodes have different files or addresses for a primitive.
fn may_differ(cluster: &Cluster, rsc: RscIx) -> bool {
    cluster[rsc].meta.get(MODE) == Some("presence")
}

/// Why a primitive is not checked.
fn exemption(cluster: &Cluster, rsc: RscIx) -> Option<&'static str> {
    let resource = &cluster[rsc];
    if resource.meta.get(MODE) == Some("none") {
        Some("its checks are turned off with readiness-checks=none")
    } else if resource.goal == Some(Role::Stopped) {
        Some("it is disabled")
    } else if resource.is_remote_connection {
        Some("the connection to a remote node is not checked")
    } else if cluster.bundle_of(rsc).is_some() {
        Some("the contents of a bundle are not checked")
    } else {
        None
    }
}

/// The directory that a resource mounts, or the link that it creates.
fn managed_path(cluster: &Cluster, rsc: RscIx, params: &Params) -> Option<PathBuf> {
    let agent = &cluster[rsc].agent;
    let path = match Facts::of(agent).manages {
        Manages::FileSystem => params.get("directory")?.into(),
        Manages::Link => params.get("link")?.into(),
        _ => mount_point(&agent.kind)?,
    };
    Some(path).filter(|path: &PathBuf| path.is_absolute())
}
