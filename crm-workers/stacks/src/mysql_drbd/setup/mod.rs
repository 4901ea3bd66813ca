//! Gathers what the plan for MariaDB or MySQL on DRBD depends on.

mod data;
mod decide;
mod server_options;
mod store;
#[cfg(test)]
mod tests;

use std::net::ToSocketAddrs as _;

use crm_api::task::Task;
use crm_api::task::database::{DatabaseFacts, DatabaseTask};
use crm_api::task::drbd::{DrbdFacts, DrbdTask};
use crm_api::task::host::{DiskFacts, HostTask};
use crm_client::dialog::Dialog;
use crm_client::failure::Failure;
use crm_client::problems::{Assessment, Code};
use crm_core::agents::{self, Facts, Manages};
use crm_core::model::properties::Properties;
use crm_language::wizard::Expanded;

use self::decide::Node;
use self::store::Store;
use super::layout;
use crate::dispatch;
use crate::plan::Plan;
use crate::request::{Request, require_available};
use crate::{address, wait};

const PORT: u16 = 3306;

pub fn plan(dialog: &mut dyn Dialog, mut request: Request) -> Result<(Plan, Expanded), Failure> {
    request.fill("drbd_resource", request.text("id").to_owned());
    request.fill("nodes", "all");
    layout::require_plain(request.text("directory"))?;
    let (mut stores, voters) = (request.nodes("nodes")?, request.nodes("diskless")?);
    stores.retain(|node| !voters.contains(node));
    let (all, it) = ([&stores[..], &voters].concat(), wait::assess(dialog)?);
    [&stores, &all].into_iter().try_for_each(|nodes| require_available(&it, nodes))?;
    require_cluster(&it, request.text("drbd_resource"))?;
    dialog.note(format!("checking {}", all.join(", ")));
    let nodes = examine(dialog, &request, &all, &stores)?;
    let plan = decide::plan(&mut request, &nodes, jiff::Timestamp::now().as_second())?;
    address::require_unused(dialog, &request, (&nodes[0].name, &nodes[0].host), PORT)?;
    let (id, mut made) = (request.text("id"), request.expand()?);
    let (clone, group) = (format!("{id}-drbd-clone"), format!("{id}-stack"));
    made.configuration += &format!(
        "clone {clone} {id}-drbd meta promotable=true promoted-max=1 promoted-node-max=1 clone-max={} clone-node-max=1 notify=true\n\
         colocation {id}-on-primary inf: {group} {clone}:Promoted\n\
         order {id}-after-promotion Mandatory: {clone}:promote {group}:start\n{}{}",
        all.len(),
        request.confinement(&clone, &all),
        request.confinement(&group, &stores)
    );
    made.configuration.extend(voters.iter().map(|node| {
        format!("location {id}-only-votes-on-{node} {clone} role=Promoted -inf: {node}\n")
    }));
    made.after.extend(plan.reminder.map(|reminder| format!("{reminder}\n")));
    Ok((plan, made))
}

/// The given values that an existing stack does not have, among those that are not in the cluster's configuration.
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
        match dispatch::on::<DrbdFacts>(dialog, &member.name, inspection) {
            Ok(facts) => {
                if let Some(found) = facts.definitions.iter().find(|found| found.name == resource) {
                    return Ok(decide::differences(request, found)?);
                }
            }
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

fn require_cluster(it: &Assessment, resource: &str) -> Result<(), String> {
    let cluster = &it.cluster;
    let has_device = cluster.resources.iter().any(|it| &*it.agent.class == "stonith")
        || !it.problems.iter().any(|it| it.code == Code::NoFenceDevice);
    if !Properties::in_force(&it.cib).is_fencing_enabled() || !has_device {
        return Err("DRBD needs fencing, or a split brain loses data: define a fence device, set stonith-enabled=true, and run 'crm cluster fence-test'".into());
    }
    if let Some(user) = it.replicated.iter().find(|it| it.drbd.as_deref() == Some(resource)) {
        return Err(format!("{} manages the DRBD resource {resource} already", user.id));
    }
    let is_server = |kind: &str| {
        let name = kind.trim_end_matches(".service");
        name == "mysqld" || Facts::of(name).manages == Manages::Database(agents::Database::MySql)
    };
    match cluster.resources.iter().find(|it| !it.orphan && is_server(&it.agent.kind)) {
        Some(other) => Err(format!(
            "the cluster has the database server {} already; a second one needs its own port and files, so set it up by hand",
            other.xml_id
        )),
        None => Ok(()),
    }
}

fn disk_of(request: &Request, node: &str) -> Result<String, String> {
    let words = request.words("disk");
    let path = match words[..] {
        [path] if path.starts_with('/') => Some(path),
        _ => words.iter().find_map(|word| word.strip_prefix(node)?.strip_prefix(':')),
    };
    let path = path
        .ok_or_else(|| format!("disk: expected one absolute path, or a list with {node}:PATH"))?;
    layout::require_plain(path).map(|()| path.into())
}

fn examine_store(
    dialog: &mut dyn Dialog,
    node: &str,
    path: String,
    mut database: DatabaseFacts,
) -> Result<Store, Failure> {
    let server = database.server.take().ok_or_else(|| {
        format!("{node} runs an older release, which cannot report where the database has its files; upgrade it first")
    })?;

    let disk: DiskFacts =
        dispatch::on(dialog, node, Task::Host(HostTask::InspectDisk(path.clone())))?;
    let inspection = Task::Database(DatabaseTask::InspectCopy(path.clone()));
    let copy = disk.has_metadata.then(|| dispatch::on(dialog, node, inspection)).transpose()?;
    Ok(Store { path, disk, copy, database, server })
}

/// `all` begins with the `stores`, which have a disk.
fn examine(
    dialog: &mut dyn Dialog,
    request: &Request,
    all: &[String],
    stores: &[String],
) -> Result<Vec<Node>, Failure> {
    let (storage, conf) = (decide::storage(request), crm_client::cluster_conf::read_nodes()?);
    let installations =
        dispatch::on_all(dialog, all, Task::Drbd(storage.resource.clone(), DrbdTask::Inspect))?;
    let mut databases =
        dispatch::on_all(dialog, stores, Task::Database(DatabaseTask::Inspect(storage)))?
            .into_iter();
    let mut nodes = Vec::new();
    for (name, drbd) in all.iter().zip(installations) {
        let mut store = None;
        if let Some(database) = databases.next() {
            store = Some(examine_store(dialog, name, disk_of(request, name)?, database)?);
        }
        let links = conf
            .nodes
            .iter()
            .filter(|node| node.name == *name)
            .flat_map(|node| node.links().map(|link| link.1));
        let ring = links
            .flat_map(|host| (host.as_str(), 0).to_socket_addrs())
            .flatten()
            .map(|it| it.ip())
            .collect();
        nodes.push(Node {
            name: name.clone(),
            host: dispatch::on(dialog, name, Plan::inspection(store.is_some()))?,
            ring,
            drbd,
            store,
        });
    }
    Ok(nodes)
}
