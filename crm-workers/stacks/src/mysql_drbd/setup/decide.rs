//! The plan for MariaDB or MySQL on DRBD, as a function of the request and of what the nodes have.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use crm_api::task::Task;
use crm_api::task::database::{DATA, DatabaseTask, FileSystem, Storage, VolumeCopy};
use crm_api::task::drbd::{DrbdFacts, DrbdTask};
use crm_api::task::host::{Address, HostFacts};
use crm_drbd::definition::{Definition, Host};
use crm_language::vocabulary::boolean;

use super::data::{self, Origin, Volume};
use super::store::{Store, Stores};
use super::{disk_of, server_options};
use crate::address;
use crate::mysql_drbd::layout;
use crate::plan::{Plan, size};
use crate::request::Request;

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

pub fn storage(request: &Request) -> Storage {
    let [resource, fstype, directory, config, local] =
        ["drbd_resource", "fstype", "directory", "config", "source"]
            .map(|name| request.text(name).into());
    Storage {
        resource,
        fstype,
        directory,
        config,
        local,
        options: request.text("options").into(),
        set_aside: None,
    }
}

/// Also fills in the values that were left open. There are at least two nodes with a disk. The error has a line for each mistake.
/// `now` is in seconds of the epoch, and names what is set aside.
pub fn plan(request: &mut Request, nodes: &[Node], now: i64) -> Result<Plan, String> {
    let mut plan = Plan::default();
    let name = request.text("drbd_resource").to_owned();
    let stores =
        Vec::from_iter(nodes.iter().filter_map(|node| Some((&*node.name, node.store.as_ref()?))));
    let (minor, hosts) = layout(request, nodes)?;
    let (kept, new): (Vec<_>, Vec<_>) =
        stores.iter().copied().partition(|(_, store)| is_kept(request, store));

    let mut errors =
        Vec::from_iter(nodes.iter().filter_map(|node| check_node(request, node, nodes).err()));
    errors.extend(stores.iter().filter_map(|store| check_server(*store, stores[0]).err()));
    errors.extend(
        new.iter().filter_map(|(node, store)| claim(&mut plan, request, node, store).err()),
    );
    errors.dedup();
    if !errors.is_empty() {
        return Err(errors.join("\n"));
    }

    let volume = Volume::of(&name, &kept)?;
    let origin = data::origin(request, &volume, &stores)?;
    adopt_file_system(request, &volume)?;
    plan.remarks.extend(data::remarks(origin, &volume, &stores));
    plan.reminder = data::reminder(origin, &stores);
    plan.remarks.extend(server_options::choose(request, origin, &stores)?);
    request.fill("device", format!("/dev/drbd{minor}"));

    let drbd = |task| Task::Drbd(name.clone(), task);
    define(&mut plan, &name, minor, &hosts, nodes, now);
    new.iter().for_each(|(node, _)| plan.add(node, drbd(DrbdTask::CreateMetadata)));
    nodes.iter().for_each(|node| plan.add(&node.name, drbd(DrbdTask::Adjust)));
    nodes.iter().for_each(|node| plan.add(&node.name, drbd(DrbdTask::AwaitPeers)));

    let first = match origin {
        Origin::Node(node, _) => node,
        Origin::Volume | Origin::Empty => volume.holders.first().copied().unwrap_or(stores[0].0),
    };
    if volume.holders.is_empty() {
        // Erasing leaves most blocks as they are, and `drbdadm verify` would report those.
        let are_equal = stores.iter().all(|(_, store)| store.disk.content.is_none());
        plan.add(
            first,
            drbd(if are_equal { DrbdTask::SkipFirstSync } else { DrbdTask::StartFirstSync }),
        );
    }
    if volume.file_system.is_none() {
        plan.add(first, Task::Database(DatabaseTask::Format(storage(request))));
    }

    // A database that is moved in serves its clients up to here.
    plan.take_over_units(&Vec::from_iter(nodes.iter().map(|node| (&*node.name, &node.host))));
    let set_aside = volume.database().map(|_| format!("{DATA}.before-{now}"));
    if let Some(task) = filling(origin, Storage { set_aside, ..storage(request) }) {
        plan.add(first, Task::Database(task));
    }

    plan.remarks.extend(remarks(request, &hosts, &stores));
    Ok(plan)
}

/// Whether a disk stays a copy of the resource. The metadata has no name, so one that no file mentions is used only on request.
fn is_kept(request: &Request, Store { disk, .. }: &Store) -> bool {
    disk.has_metadata
        && match &disk.drbd_resource {
            Some(resource) => resource == request.text("drbd_resource"),
            None => request.get("data").is_some() && !disk.is_busy,
        }
}

fn claim(plan: &mut Plan, request: &Request, node: &str, store: &Store) -> Result<(), String> {
    let may_erase = boolean(request.text("erase")) == Some(true);
    let path = &store.path;
    let mut disk = store.disk.clone();

    if let Some(copy) = &store.copy {
        let content = match copy {
            VolumeCopy::Formatted(FileSystem { database: Some(database), .. }) => {
                format!("a DRBD volume with a database: {}", data::listed(&database.schemas))
            }
            _ => "a DRBD volume".into(),
        };
        if !may_erase && !disk.is_busy && disk.drbd_resource.is_none() {
            return Err(format!(
                "{node}: {path} has data ({content}); add data=keep to use it again, or erase=true to destroy it"
            ));
        }
        disk.content = Some(content);
    }
    plan.claim_disk(node, (path, &disk), request.text("drbd_resource"), may_erase)
}

fn adopt_file_system(request: &mut Request, volume: &Volume<'_>) -> Result<(), String> {
    let Some(FileSystem { fstype, .. }) = volume.file_system else { return Ok(()) };
    if let Some(other) = request.given("fstype").filter(|given| given != fstype) {
        return Err(format!("the volume has {fstype}, not {other}; omit fstype to use it"));
    }

    request.set("fstype", fstype);
    Ok(())
}

/// Writes DRBD's file where it is missing or describes another layout. A file that fits keeps the administrator's additions.
fn define(plan: &mut Plan, name: &str, minor: u32, hosts: &[Host], nodes: &[Node], now: i64) {
    let drbd = |task| Task::Drbd(name.into(), task);
    let file = format!("/etc/drbd.d/{name}.res");
    let (fitting, others): (Vec<_>, Vec<_>) =
        nodes.iter().partition(|node| layout::is_defined(name, minor, hosts, &node.drbd));

    for node in &others {
        let Some(text) = node.drbd.text.clone() else { continue };
        let backup = format!("{file}.before-{now}");
        plan.remarks.push(format!(
            "{file} of {} is replaced; options that were added to it remain only in {backup}.",
            node.name
        ));
        plan.add(&node.name, drbd(DrbdTask::Define { file: backup, text }));
        plan.add(&node.name, drbd(DrbdTask::Down));
    }

    let text = fitting.iter().find_map(|node| node.drbd.text.clone());
    let text = text.unwrap_or_else(|| layout::file(name, minor, hosts, &nodes[0].drbd));
    let task = drbd(DrbdTask::Define { file, text });
    others.iter().for_each(|node| plan.add(&node.name, task.clone()));
}

/// The task that puts the database on the volume.
fn filling(origin: Origin<'_>, storage: Storage) -> Option<DatabaseTask> {
    match origin {
        Origin::Volume => None,
        Origin::Empty => Some(DatabaseTask::Initialize(storage)),
        Origin::Node(_, Store { server, .. }) => Some(DatabaseTask::MoveIn(Storage {
            local: server.directory.clone(),
            options: server.in_use.clone(),
            ..storage
        })),
    }
}

/// The given values that the DRBD resource of an existing stack does not have.
pub fn differences(request: &Request, definition: &Definition) -> Result<Vec<String>, String> {
    let Definition { name, hosts, .. } = definition;
    let network = request.get("network").map(parse_network).transpose()?;
    let port = request.get("drbd_port").map(|_| request.parsed::<u16>("drbd_port")).transpose()?;
    let mut differences = Vec::new();

    for host in hosts {
        if let Some(disk) = host.disks.first()
            && disk_of(request, &host.name).as_ref() != Ok(disk)
        {
            differences.push(format!("{name} uses {disk} on {}", host.name));
        }
        if let Some(address) = host.address
            && (network.as_ref().is_some_and(|network| !network.is_near(address.ip()))
                || port.is_some_and(|port| port != address.port()))
        {
            differences.push(format!("{name} uses {address} on {}", host.name));
        }
    }

    let stores = request.nodes("nodes")?;
    let voters = request.nodes("diskless")?;
    for node in &request.members {
        let has_disk = definition.host(node).map(|host| !host.disks.is_empty());
        if voters.contains(node) {
            if has_disk != Some(false) {
                differences.push(format!("{node} is no diskless node of {name}"));
            }
        } else if !stores.is_empty() && stores.contains(node) != (has_disk == Some(true)) {
            let amount = if stores.contains(node) { "no" } else { "a" };
            differences.push(format!("{node} has {amount} copy of {name}"));
        }
    }

    if request.get("data") == Some("replace") {
        differences
            .push("data=replace does not apply to a database that the cluster manages".into());
    }
    Ok(differences)
}

fn remarks(request: &Request, hosts: &[Host], stores: &Stores<'_>) -> Vec<String> {
    let disks = Vec::from_iter(
        stores.iter().map(|(node, it)| format!("{} of {node} ({})", it.path, size(it.disk.bytes))),
    );
    let addresses = Vec::from_iter(hosts.iter().filter_map(|host| Some(host.address?.to_string())));
    vec![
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
    ]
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
    let network = parse_network(text)?;
    own.find(|ip| network.is_near(*ip))
        .ok_or_else(|| format!("{} has no address in {text}", node.name))
}

fn parse_network(text: &str) -> Result<Address, String> {
    let read = |(ip, prefix): (&str, &str)| {
        Some(Address {
            interface: String::new(),
            ip: ip.parse().ok()?,
            prefix: prefix.parse().ok()?,
        })
    };
    text.split_once('/')
        .and_then(read)
        .ok_or_else(|| format!("network: expected ADDRESS/LENGTH, not '{text}'"))
}
