//! The plan for MariaDB or MySQL on DRBD, as a function of the request and of what the nodes have.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use crm_api::task::Task;
use crm_api::task::database::{DatabaseFacts, DatabaseTask, Storage};
use crm_api::task::drbd::{DrbdFacts, DrbdTask};
use crm_api::task::host::{Address, DiskFacts, HostFacts};
use crm_drbd::definition::{Definition, Host};
use crm_language::vocabulary::boolean;

use crate::stack::plan::{Plan, size};
use crate::stack::request::Request;
use crate::stack::{address, layout};

const FIRST_PORT: u16 = 7789;

#[derive(Default)]
pub struct Node {
    pub name: String,
    /// The addresses of its cluster links.
    pub ring: Vec<IpAddr>,
    pub host: HostFacts,
    pub drbd: DrbdFacts,
    /// None on a diskless node.
    pub store: Option<Store>,
}

#[derive(Default)]
pub struct Store {
    pub path: String,
    pub disk: DiskFacts,
    pub database: DatabaseFacts,
}

type Stores<'a> = [(&'a str, &'a Store)];

pub fn storage(request: &Request) -> Storage {
    let [resource, fstype, directory, config, local] =
        ["drbd_resource", "fstype", "directory", "config", "source"]
            .map(|name| request.text(name).into());
    Storage { resource, fstype, directory, config, local }
}

/// Also fills in the values that were left open. There are at least two nodes with a disk. The error has a line for each mistake.
pub fn plan(request: &mut Request, nodes: &[Node]) -> Result<Plan, String> {
    let (storage, mut plan) = (storage(request), Plan::default());
    let (name, may_erase) = (&storage.resource, boolean(request.text("erase")) == Some(true));
    let drbd = |task| Task::Drbd(name.clone(), task);
    let stores =
        Vec::from_iter(nodes.iter().filter_map(|it| Some((&*it.name, it.store.as_ref()?))));
    let (minor, hosts) = layout(request, nodes)?;
    let text = layout::file(name, minor, &hosts, &nodes[0].drbd);
    let (kept, new): (Vec<_>, Vec<_>) = stores
        .iter()
        .copied()
        .partition(|(_, it)| it.disk.has_metadata && it.disk.drbd_resource.as_ref() == Some(name));

    let mut errors =
        Vec::from_iter(nodes.iter().filter_map(|node| check_node(request, node, nodes).err()));
    errors.extend(stores.iter().filter_map(|store| check_server(*store, stores[0]).err()));
    errors.extend(new.iter().filter_map(|(node, it)| {
        plan.claim_disk(node, (&it.path, &it.disk), name, may_erase).err()
    }));
    let source = source(request, &stores).map_err(|error| errors.push(error)).unwrap_or_default();
    errors.dedup();
    if !errors.is_empty() {
        return Err(errors.join("\n"));
    }

    let changed = || nodes.iter().filter(|node| node.drbd.text.as_ref() != Some(&text));
    changed()
        .filter(|node| node.drbd.text.is_some())
        .for_each(|node| plan.add(&node.name, drbd(DrbdTask::Down)));
    let define = DrbdTask::Define { file: format!("/etc/drbd.d/{name}.res"), text: text.clone() };
    changed().for_each(|node| plan.add(&node.name, drbd(define.clone())));
    new.iter().for_each(|(node, _)| plan.add(node, drbd(DrbdTask::CreateMetadata)));
    nodes.iter().for_each(|node| plan.add(&node.name, drbd(DrbdTask::Adjust)));
    nodes.iter().for_each(|node| plan.add(&node.name, drbd(DrbdTask::AwaitPeers)));
    let first = source.unwrap_or(stores[0].0);
    plan.add(first, drbd(DrbdTask::SkipFirstSync));
    plan.add(first, Task::Database(DatabaseTask::Format(storage.clone())));
    // A database that is moved in serves its clients up to here.
    plan.take_over_units(&Vec::from_iter(nodes.iter().map(|node| (&*node.name, &node.host))));
    let fill = if source.is_some() { DatabaseTask::MoveIn } else { DatabaseTask::Initialize };
    plan.add(first, Task::Database(fill(storage.clone())));

    // Existing accounts may have host names.
    let names = if source.is_some() { "" } else { " --skip-name-resolve" };
    let any = if request.parsed::<IpAddr>("ip")?.is_ipv6() { "::" } else { "0.0.0.0" };
    request.fill("options", format!("--bind-address={any}{names}"));
    request.fill("device", format!("/dev/drbd{minor}"));
    plan.remarks.extend(kept.iter().map(|(node, it)| {
        format!("{} of {node} belongs to {name} already, and its data is kept.", it.path)
    }));
    plan.remarks.extend(remarks(request, &hosts, &stores, source));
    Ok(plan)
}

fn remarks(
    request: &Request,
    hosts: &[Host],
    stores: &Stores<'_>,
    source: Option<&str>,
) -> Vec<String> {
    let disks = Vec::from_iter(
        stores.iter().map(|(node, it)| format!("{} of {node} ({})", it.path, size(it.disk.bytes))),
    );
    let addresses = Vec::from_iter(hosts.iter().filter_map(|host| Some(host.address?.to_string())));
    let mut all = vec![
        format!(
            "{} mirrors {}, over {}.",
            request.text("device"),
            disks.join(" and "),
            addresses.join(" and ")
        ),
        format!(
            "The cluster then runs the server with '{}', and gives its node the address {}.",
            request.text("options"),
            request.text("ip")
        ),
    ];
    match source {
        Some(node) => all.push(format!("The database of {node} is down from the stop of its unit until the cluster has started it.")),
        None if !stores[0].1.database.is_mariadb => all.push("MySQL's account root@localhost has no password until you set one.".into()),
        None => {}
    }
    all
}

fn check_node(request: &Request, node: &Node, all: &[Node]) -> Result<(), String> {
    let (name, version, first) = (&node.name, node.drbd.version, &all[0]);
    layout::require_handlers(name, &node.host, &node.drbd)?;
    if version != first.drbd.version {
        return Err(format!(
            "{name} has DRBD {version}, but {} has DRBD {}; install the same",
            first.name, first.drbd.version
        ));
    }
    if version < 9 && all.len() > 2 {
        return Err(format!(
            "DRBD 8.4 connects only two nodes, and none is diskless; name them as in nodes={},{}",
            first.name, all[1].name
        ));
    }
    if node.drbd.text.as_ref().is_some_and(|text| !text.starts_with(layout::HEADER)) {
        let resource = request.text("drbd_resource");
        return Err(format!(
            "{name} has a hand-written DRBD configuration for {resource}; omit disk to use it, or choose another drbd_resource"
        ));
    }
    node.store.as_ref().map_or(Ok(()), |_| address::interface(request, name, &node.host).map(drop))
}

fn check_server(
    (node, store): (&str, &Store),
    (first, model): (&str, &Store),
) -> Result<(), String> {
    let (own, model) = (&store.database, &model.database);
    if (own.is_mariadb, &own.series) != (model.is_mariadb, &model.series) {
        return Err(format!(
            "the server has version {} on {node}, but {} on {first}; install the same",
            own.series, model.series
        ));
    }
    let (user, group) = model.owner;
    (own.owner == model.owner).then_some(()).ok_or_else(|| {
        format!(
            "the user mysql has other IDs on {node} than on {first}, so it could not read the data after a failover. On {node}, stop the \
             server, run 'groupmod -g {group} mysql; usermod -u {user} mysql', and correct the owner of its files"
        )
    })
}

/// The node whose database is moved in.
fn source<'a>(request: &Request, stores: &Stores<'a>) -> Result<Option<&'a str>, String> {
    let directory = request.text("source");
    let from = match (
        request.get("from"),
        stores.iter().find(|(_, it)| !it.database.local_schemas.is_empty()),
    ) {
        (None, Some((node, it))) => {
            let schemas = it.database.local_schemas.join(", ");
            return Err(format!(
                "{node} has a database in {directory} ({schemas}); add from={node} to move it in, or from=none to stop it and begin with an empty one"
            ));
        }
        (None | Some("none"), _) => return Ok(None),
        (Some(from), _) => from,
    };
    let (node, store) = stores
        .iter()
        .find(|(node, _)| *node == from)
        .ok_or_else(|| format!("from: {from} is none of the nodes with a disk"))?;
    let bytes = store.database.local_bytes.ok_or_else(|| {
        format!("{node} has no database in {directory}; name its data directory with source=PATH")
    })?;
    // The file system needs some space for itself.
    match stores.iter().find(|(_, it)| it.disk.bytes / 10 * 9 < bytes) {
        Some((small, it)) => Err(format!(
            "the database has {}, which does not fit on {} of {small} ({})",
            size(bytes),
            it.path,
            size(it.disk.bytes)
        )),
        None => Ok(Some(node)),
    }
}

/// The minor number of the device, and the hosts.
fn layout(request: &Request, nodes: &[Node]) -> Result<(u32, Vec<Host>), String> {
    let all = nodes.iter().flat_map(|node| &node.drbd.definitions);
    let others: Vec<&Definition> =
        all.filter(|it| it.name != request.text("drbd_resource")).collect();
    let mut minors = match request.get("device") {
        Some(path) => path
            .strip_prefix("/dev/drbd")
            .and_then(|it| it.parse().ok())
            .map(|it| it..=it)
            .ok_or("device: expected a name such as /dev/drbd0")?,
        None => 0..=u32::MAX,
    };
    let mut ports = match request.get("drbd_port") {
        Some(_) => request.parsed("drbd_port").map(|port: NonZeroU16| port.get()..=port.get())?,
        None => FIRST_PORT..=u16::MAX,
    };
    let minor = minors
        .find(|minor| others.iter().all(|it| !it.minors.contains(minor)))
        .ok_or("device: another DRBD resource has it")?;
    let port = ports
        .find(|port| others.iter().all(|it| !it.ports.contains(port)))
        .ok_or("drbd_port: another DRBD resource has it")?;
    let host = |node: &Node| {
        let address =
            Some(SocketAddr::new(replication_address(request.get("network"), node)?, port));
        Ok(Host {
            name: node.name.clone(),
            disks: node.store.iter().map(|it| it.path.clone()).collect(),
            address,
        })
    };
    Ok((minor, nodes.iter().map(host).collect::<Result<_, String>>()?))
}

fn replication_address(network: Option<&str>, node: &Node) -> Result<IpAddr, String> {
    let mut own = node.host.addresses.iter().map(|it| it.ip).filter(|ip| !ip.is_loopback());
    let Some(text) = network else {
        let found = node.ring.iter().copied().find(|ip| own.clone().any(|it| it == *ip));
        return found.ok_or_else(|| {
            format!("{} has no address for the replication; add network=ADDRESS/LENGTH", node.name)
        });
    };
    let read = |(ip, prefix): (&str, &str)| {
        Some(Address {
            interface: String::new(),
            ip: ip.parse().ok()?,
            prefix: prefix.parse().ok()?,
        })
    };
    let network = text
        .split_once('/')
        .and_then(read)
        .ok_or_else(|| format!("network: expected ADDRESS/LENGTH, not '{text}'"))?;
    own.find(|ip| network.is_near(*ip))
        .ok_or_else(|| format!("{} has no address in {text}", node.name))
}
