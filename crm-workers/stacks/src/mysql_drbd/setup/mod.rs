//! The setup of MariaDB or MySQL on DRBD: examines the nodes, and returns the plan and the cluster configuration.
//!
//! A *store* is a node with a disk, and a *voter* is a diskless node that only counts for DRBD's quorum. This module
//! gathers the facts, and `decide` derives the plan from them.

mod data;
mod decide;
mod server_options;
mod store;
#[cfg(test)]
mod tests;

use std::net::{IpAddr, ToSocketAddrs as _};

use crm_api::task::Task;
use crm_api::task::database::{DatabaseFacts, DatabaseTask};
use crm_api::task::drbd::{DrbdFacts, DrbdTask};
use crm_api::task::host::{DiskFacts, HostTask};
use crm_client::dialog::Dialog;
use crm_client::failure::Failure;
use crm_client::problems::{Assessment, Code};
use crm_core::agents::{self, Facts, Manages};
use crm_core::model::properties::Properties;
use crm_core::scheduler::model::Agent;
use crm_language::wizard::Expanded;

use self::decide::Node;
use self::store::Store;
use super::layout;
use crate::dispatch;
use crate::plan::{Plan, Sequel};
use crate::request::{Request, require_available};
use crate::{account, address, wait};

const MYSQL_PORT: u16 = 3306;

/// Returns the steps that prepare the nodes, and the configuration to commit afterwards.
pub fn plan(dialog: &mut dyn Dialog, mut request: Request) -> Result<(Plan, Expanded), Failure> {
    request.set_if_absent("drbd_resource", request.text("id").to_owned());
    request.set_if_absent("nodes", "all");
    layout::require_plain(request.text("directory"))?;

    let mut stores = request.nodes("nodes")?;
    let voters = request.nodes("diskless")?;
    stores.retain(|node| !voters.contains(node));
    let drbd_nodes = [&stores[..], &voters].concat();

    let assessment = wait::assess(dialog)?;
    require_available(&assessment, &stores)?;
    require_available(&assessment, &drbd_nodes)?;
    require_cluster(&assessment, request.text("drbd_resource"))?;

    dialog.note(format!("checking {}", drbd_nodes.join(", ")));
    let nodes = examine(dialog, &request, &drbd_nodes, &stores)?;
    let mut plan = decide::plan(&mut request, &nodes, jiff::Timestamp::now().as_second())?;
    plan.remarks.push(format!(
        "The monitor gets the database account {}, whose password is stored as a secret.",
        account::MONITOR
    ));
    plan.sequel = Some(Sequel::MonitorAccount { server: request.text("id").into() });
    address::require_unused(dialog, &request, (&nodes[0].name, &nodes[0].host), MYSQL_PORT)?;

    let mut expanded = request.expand()?;
    expanded.configuration += &clone_and_constraints(&request, &drbd_nodes, &stores, &voters);
    if let Some(reminder) = plan.reminder {
        expanded.after += &format!("{reminder}\n");
    }
    Ok((plan, expanded))
}

/// The statements that complete the wizard's template: the DRBD clone, and the constraints of the stack.
fn clone_and_constraints(
    request: &Request,
    drbd_nodes: &[String],
    stores: &[String],
    voters: &[String],
) -> String {
    let id = request.text("id");
    let clone = format!("{id}-drbd-clone");
    let group = format!("{id}-stack");

    let mut statements = format!(
        "clone {clone} {id}-drbd meta promotable=true promoted-max=1 promoted-node-max=1 clone-max={} clone-node-max=1 notify=true\n\
         colocation {id}-on-primary inf: {group} {clone}:Promoted\n\
         order {id}-after-promotion Mandatory: {clone}:promote {group}:start\n",
        drbd_nodes.len()
    );
    statements += &request.confinement(&clone, drbd_nodes);
    statements += &request.confinement(&group, stores);
    for node in voters {
        statements +=
            &format!("location {id}-only-votes-on-{node} {clone} role=Promoted -inf: {node}\n");
    }
    statements
}

/// Describes where the DRBD resource of an existing stack differs from the request.
///
/// This covers the values that are not in the cluster's configuration, such as disks and ports.
pub fn differences(
    dialog: &mut dyn Dialog,
    request: &Request,
    resource: &str,
) -> Result<Vec<String>, Failure> {
    let members = dialog.access().state(None)?.members;
    let mut failure = Failure::from(format!("no online node has the DRBD resource {resource}"));

    // Members outside the stack need not have DRBD.
    for member in members.iter().filter(|member| member.online) {
        let inspection = Task::Drbd(resource.into(), DrbdTask::Inspect);
        match dispatch::run_on::<DrbdFacts>(dialog, &member.name, inspection) {
            Ok(facts) => {
                let definition =
                    facts.definitions.iter().find(|definition| definition.name == resource);
                if let Some(definition) = definition {
                    return Ok(decide::differences(request, definition)?);
                }
            }
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Checks that the cluster has fencing, and manages neither this DRBD resource nor a MySQL server yet.
fn require_cluster(assessment: &Assessment, drbd_resource: &str) -> Result<(), String> {
    require_fencing(assessment)?;

    let manager =
        assessment.replicated.iter().find(|data| data.drbd.as_deref() == Some(drbd_resource));
    if let Some(manager) = manager {
        return Err(format!("{} manages the DRBD resource {drbd_resource} already", manager.id));
    }
    require_no_server(assessment)
}

/// Checks that the cluster can fence its nodes.
pub fn require_fencing(assessment: &Assessment) -> Result<(), String> {
    let resources = &assessment.cluster.resources;

    let can_fence = resources.iter().any(|resource| &*resource.agent.class == "stonith")
        || !assessment.problems.iter().any(|problem| problem.code == Code::NoFenceDevice);
    if !Properties::in_force(&assessment.cib).is_fencing_enabled() || !can_fence {
        return Err("a database needs fencing, or a split brain loses data; 'crm script show fencing' describes the wizard for it".into());
    }
    Ok(())
}

/// Checks that the cluster manages no MySQL server yet.
pub fn require_no_server(assessment: &Assessment) -> Result<(), String> {
    let resources = &assessment.cluster.resources;
    let server =
        resources.iter().find(|resource| !resource.orphan && is_mysql_server(&resource.agent));
    if let Some(server) = server {
        return Err(format!(
            "the cluster has the database server {} already; a second one needs its own port and files, so set it up by hand",
            server.xml_id
        ));
    }
    Ok(())
}

/// Whether an agent or a systemd unit runs MariaDB or MySQL, or is named like one that does.
fn is_mysql_server(agent: &Agent) -> bool {
    let server = Manages::Database(agents::Database::MySql);
    Facts::of(agent).manages == server || Facts::presumed(&agent.kind).manages == server
}

/// The disk that the request names for a node. The value `disk` is one path for all nodes, or a list of `NODE:PATH`.
fn disk_of(request: &Request, node: &str) -> Result<String, String> {
    let words = request.words("disk");
    let path = match words[..] {
        [path] if path.starts_with('/') => Some(path),
        _ => words.iter().find_map(|word| word.strip_prefix(node)?.strip_prefix(':')),
    };
    let Some(path) = path else {
        return Err(format!("disk: expected one absolute path, or a list with {node}:PATH"));
    };

    layout::require_plain(path)?;
    Ok(path.into())
}

/// Inspects the disk `path` of a node, and the DRBD volume on it if there is one.
fn examine_store(
    dialog: &mut dyn Dialog,
    node: &str,
    path: String,
    database: DatabaseFacts,
) -> Result<Store, Failure> {
    let disk: DiskFacts =
        dispatch::run_on(dialog, node, Task::Host(HostTask::InspectDisk(path.clone())))?;
    let copy = if disk.has_metadata {
        let inspection = Task::Database(DatabaseTask::InspectCopy(path.clone()));
        Some(dispatch::run_on(dialog, node, inspection)?)
    } else {
        None
    };
    Ok(Store { path, disk, copy, database })
}

/// Gathers the facts of all `drbd_nodes`. That list must begin with the `stores`, in the same order.
fn examine(
    dialog: &mut dyn Dialog,
    request: &Request,
    drbd_nodes: &[String],
    stores: &[String],
) -> Result<Vec<Node>, Failure> {
    let storage = decide::storage(request);
    let cluster_conf = crm_client::cluster_conf::read_nodes()?;

    let inspect_drbd = Task::Drbd(storage.resource.clone(), DrbdTask::Inspect);
    let installations: Vec<DrbdFacts> = dispatch::run_on_all(dialog, drbd_nodes, inspect_drbd)?;
    let inspect_database = Task::Database(DatabaseTask::Inspect(storage));
    let mut databases = dispatch::run_on_all(dialog, stores, inspect_database)?.into_iter();

    let mut nodes = Vec::new();
    for (name, drbd) in drbd_nodes.iter().zip(installations) {
        // The stores come first, so no database is left for a voter.
        let store = match databases.next() {
            Some(database) => Some(examine_store(dialog, name, disk_of(request, name)?, database)?),
            None => None,
        };

        let mut ring = Vec::new();
        for entry in cluster_conf.nodes.iter().filter(|entry| entry.name == *name) {
            for (_, link_host) in entry.links() {
                ring.extend(resolve(link_host.as_str()));
            }
        }

        let host = dispatch::run_on(dialog, name, Plan::inspection(store.is_some()))?;
        nodes.push(Node { name: name.clone(), ring, host, drbd, store });
    }
    Ok(nodes)
}

/// The addresses of a host. A name that cannot be resolved has none.
fn resolve(host: &str) -> Vec<IpAddr> {
    match (host, 0).to_socket_addrs() {
        Ok(addresses) => addresses.map(|address| address.ip()).collect(),
        Err(_) => Vec::new(),
    }
}
