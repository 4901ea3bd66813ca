//! Derives the plan for MariaDB or MySQL on DRBD from the request and the facts of the nodes, without any I/O.
//!
//! Each disk is either *kept*, as a copy of the DRBD resource that it already is, or *claimed* for a new copy. Only a
//! claimed disk is erased, and only with `erase=true`. `data` decides which database the stack then serves.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::ops::RangeInclusive;

use crm_api::task::Task;
use crm_api::task::database::{DATA, DatabaseFacts, DatabaseTask, FileSystem, Storage, VolumeCopy};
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

/// Where the search for a free replication port begins.
const FIRST_PORT: u16 = 7789;

/// The facts about one node of the stack.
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

/// The values of the request that the database tasks need.
pub fn storage(request: &Request) -> Storage {
    Storage {
        resource: request.text("drbd_resource").into(),
        fstype: request.text("fstype").into(),
        directory: request.text("directory").into(),
        config: request.text("config").into(),
        local: request.text("source").into(),
        options: request.text("options").into(),
        set_aside: None,
    }
}

/// Makes the plan, and fills in the values that the request has left open. The error has a line for each mistake.
///
/// At least two of the `nodes` must have a disk. `now` is in seconds of the epoch, and becomes part of the names of
/// backups.
pub fn plan(request: &mut Request, nodes: &[Node], now: i64) -> Result<Plan, String> {
    let name = request.text("drbd_resource").to_owned();
    let stores =
        Vec::from_iter(nodes.iter().filter_map(|node| Some((&*node.name, node.store.as_ref()?))));
    let layout = choose_layout(request, nodes)?;
    let (kept, claimed): (Vec<_>, Vec<_>) =
        stores.iter().copied().partition(|(_, store)| is_kept(request, store));

    let mut plan = Plan::default();
    check_nodes_and_claim_disks(&mut plan, request, nodes, &stores, &claimed)?;

    // Decide which database is served, and with which options.
    let volume = Volume::of(&name, &kept)?;
    let origin = data::origin(request, &volume, &stores)?;
    adopt_file_system(request, &volume)?;
    plan.remarks.extend(data::remarks(origin, &volume, &stores));
    plan.reminder = data::reminder(origin, &stores);
    plan.remarks.extend(server_options::choose(request, origin, &stores)?);
    request.set_if_absent("device", format!("/dev/drbd{}", layout.minor));

    // Bring DRBD up.
    define(&mut plan, &name, &layout, nodes, now);
    connect(&mut plan, &name, nodes, &claimed);

    // One node prepares the volume.
    let first_node = match origin {
        Origin::Node(node, _) => node,
        Origin::Volume | Origin::Empty => volume.holders.first().copied().unwrap_or(stores[0].0),
    };
    if volume.holders.is_empty() {
        plan.add(first_node, Task::Drbd(name.clone(), first_sync(&stores)));
    }
    if volume.file_system.is_none() {
        plan.add(first_node, Task::Database(DatabaseTask::Format(storage(request))));
    }

    // The units are stopped as late as possible: a database that is moved in serves its clients up to here.
    let hosts = Vec::from_iter(nodes.iter().map(|node| (&*node.name, &node.host)));
    plan.take_over_units(&hosts);
    let set_aside = volume.database().map(|_| format!("{DATA}.before-{now}"));
    if let Some(task) = fill_task(origin, Storage { set_aside, ..storage(request) }) {
        plan.add(first_node, Task::Database(task));
    }

    plan.remarks.extend(summary(request, &layout.hosts, &stores));
    Ok(plan)
}

/// Collects the errors of all nodes, so that the administrator sees them in one run.
fn check_nodes_and_claim_disks(
    plan: &mut Plan,
    request: &Request,
    nodes: &[Node],
    stores: &Stores<'_>,
    claimed: &Stores<'_>,
) -> Result<(), String> {
    let mut results = Vec::new();
    for node in nodes {
        results.push(check_node(request, node, nodes));
    }
    for store in stores {
        results.push(check_server(*store, stores[0]));
    }
    for (node, store) in claimed {
        results.push(claim(plan, request, node, store));
    }

    let mut errors: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    errors.dedup();
    if errors.is_empty() { Ok(()) } else { Err(errors.join("\n")) }
}

/// Plans to create metadata on the claimed disks, to start DRBD on all nodes, and to wait until it has connected.
fn connect(plan: &mut Plan, name: &str, nodes: &[Node], claimed: &Stores<'_>) {
    for (node, _) in claimed {
        plan.add(node, Task::Drbd(name.into(), DrbdTask::CreateMetadata));
    }
    for node in nodes {
        plan.add(&node.name, Task::Drbd(name.into(), DrbdTask::Adjust));
    }
    for node in nodes {
        plan.add(&node.name, Task::Drbd(name.into(), DrbdTask::AwaitPeers));
    }
}

/// The first synchronization is skipped only if all disks were blank.
///
/// Erasing a disk leaves most of its blocks as they are, and `drbdadm verify` would report those as different.
fn first_sync(stores: &Stores<'_>) -> DrbdTask {
    let are_all_blank = stores.iter().all(|(_, store)| store.disk.content.is_none());
    if are_all_blank { DrbdTask::SkipFirstSync } else { DrbdTask::StartFirstSync }
}

/// Whether a disk stays a copy of the resource.
fn is_kept(request: &Request, store: &Store) -> bool {
    let disk = &store.disk;
    if !disk.has_metadata {
        return false;
    }

    match &disk.drbd_resource {
        Some(resource) => resource == request.text("drbd_resource"),
        // DRBD's metadata does not name its resource, so a disk that no file mentions is reused only on request.
        None => request.get("data").is_some() && !disk.is_busy,
    }
}

/// Checks that a disk may become a new copy, and plans to erase it if it has content.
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

        let could_be_kept = !disk.is_busy && disk.drbd_resource.is_none();
        if !may_erase && could_be_kept {
            return Err(format!(
                "{node}: {path} has data ({content}); add data=keep to use it again, or erase=true to destroy it"
            ));
        }
        disk.content = Some(content);
    }

    plan.claim_disk(node, (path, &disk), request.text("drbd_resource"), may_erase)
}

/// Sets `fstype` to the file system that the volume already has. Fails if the administrator has asked for another.
fn adopt_file_system(request: &mut Request, volume: &Volume<'_>) -> Result<(), String> {
    let Some(FileSystem { fstype, .. }) = volume.file_system else { return Ok(()) };
    if let Some(other) = request.given("fstype").filter(|given| given != fstype) {
        return Err(format!("the volume has {fstype}, not {other}; omit fstype to use it"));
    }

    request.set("fstype", fstype);
    Ok(())
}

/// Writes DRBD's file where it is missing or describes another layout. A file that fits keeps the administrator's
/// additions.
fn define(plan: &mut Plan, name: &str, layout: &Layout, nodes: &[Node], now: i64) {
    let Layout { minor, hosts } = layout;
    let drbd = |task| Task::Drbd(name.into(), task);
    let file = format!("/etc/drbd.d/{name}.res");
    let (fitting, others): (Vec<_>, Vec<_>) =
        nodes.iter().partition(|node| layout::is_defined(name, *minor, hosts, &node.drbd));

    // A file with another layout is saved, and its resource is taken down.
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

    let fitting_text = fitting.iter().find_map(|node| node.drbd.text.clone());
    let text = fitting_text.unwrap_or_else(|| layout::file(name, *minor, hosts, &nodes[0].drbd));
    let write_file = drbd(DrbdTask::Define { file, text });
    for node in &others {
        plan.add(&node.name, write_file.clone());
    }
}

/// The task that puts the database on the volume, unless it is there already.
fn fill_task(origin: Origin<'_>, storage: Storage) -> Option<DatabaseTask> {
    match origin {
        Origin::Volume => None,
        Origin::Empty => Some(DatabaseTask::Initialize(storage)),
        Origin::Node(_, Store { database: DatabaseFacts { server, .. }, .. }) => {
            Some(DatabaseTask::MoveIn(Storage {
                local: server.directory.clone(),
                options: server.in_use.clone(),
                ..storage
            }))
        }
    }
}

/// Describes where the DRBD resource of an existing stack differs from the request.
pub fn differences(request: &Request, definition: &Definition) -> Result<Vec<String>, String> {
    let mut differences = host_differences(request, definition)?;
    differences.extend(membership_differences(request, definition)?);

    if request.get("data") == Some("replace") {
        let text = "data=replace does not apply to a database that the cluster manages";
        differences.push(text.into());
    }
    Ok(differences)
}

/// Compares the disk and the replication address of each host.
fn host_differences(request: &Request, definition: &Definition) -> Result<Vec<String>, String> {
    let Definition { name, hosts, .. } = definition;
    let network = match request.get("network") {
        Some(text) => Some(parse_network(text)?),
        None => None,
    };
    let port = match request.get("drbd_port") {
        Some(_) => Some(request.parsed::<u16>("drbd_port")?),
        None => None,
    };

    let mut differences = Vec::new();
    for host in hosts {
        if let Some(disk) = host.disks.first()
            && disk_of(request, &host.name).as_ref() != Ok(disk)
        {
            differences.push(format!("{name} uses {disk} on {}", host.name));
        }

        let Some(address) = host.address else { continue };
        let has_other_network =
            network.as_ref().is_some_and(|network| !network.is_near(address.ip()));
        let has_other_port = port.is_some_and(|port| port != address.port());
        if has_other_network || has_other_port {
            differences.push(format!("{name} uses {address} on {}", host.name));
        }
    }
    Ok(differences)
}

/// Compares which nodes have a copy, and which are diskless.
fn membership_differences(
    request: &Request,
    definition: &Definition,
) -> Result<Vec<String>, String> {
    let name = &definition.name;
    let stores = request.nodes("nodes")?;
    let voters = request.nodes("diskless")?;

    let mut differences = Vec::new();
    for node in &request.members {
        let host = definition.host(node);
        let is_diskless = host.is_some_and(|host| host.disks.is_empty());
        let has_copy = host.is_some_and(|host| !host.disks.is_empty());
        let should_have_copy = stores.contains(node);

        if voters.contains(node) {
            if !is_diskless {
                differences.push(format!("{node} is no diskless node of {name}"));
            }
        } else if !stores.is_empty() && should_have_copy != has_copy {
            let article = if should_have_copy { "no" } else { "a" };
            differences.push(format!("{node} has {article} copy of {name}"));
        }
    }
    Ok(differences)
}

/// The closing remarks of the plan, which describe the finished stack.
fn summary(request: &Request, hosts: &[Host], stores: &Stores<'_>) -> Vec<String> {
    let disks = Vec::from_iter(
        stores
            .iter()
            .map(|(node, store)| format!("{} of {node} ({})", store.path, size(store.disk.bytes))),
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

/// Checks the DRBD installation of a node, and on a store the interface for the service address.
fn check_node(request: &Request, node: &Node, nodes: &[Node]) -> Result<(), String> {
    let name = &node.name;
    let version = node.drbd.version;
    let first = &nodes[0];

    layout::require_handlers(name, &node.host, &node.drbd)?;
    if version != first.drbd.version {
        return Err(format!(
            "{name} has DRBD {version}, but {} has DRBD {}; install the same",
            first.name, first.drbd.version
        ));
    }
    if version < 9 && nodes.len() > 2 {
        return Err(format!(
            "DRBD 8.4 connects only two nodes, and none is diskless; name them as in nodes={},{}",
            first.name, nodes[1].name
        ));
    }
    if node.drbd.text.as_ref().is_some_and(|text| !text.starts_with(layout::HEADER)) {
        let resource = request.text("drbd_resource");
        return Err(format!(
            "{name} has a hand-written DRBD configuration for {resource}; omit disk to use it, or choose another drbd_resource"
        ));
    }

    if node.store.is_some() {
        address::interface(request, name, &node.host)?;
    }
    Ok(())
}

/// Checks that a store has the same server version, and the same IDs for the user mysql, as the first store.
fn check_server(
    (node, store): (&str, &Store),
    (first, first_store): (&str, &Store),
) -> Result<(), String> {
    let actual = &store.database;
    let expected = &first_store.database;

    if actual.is_mariadb != expected.is_mariadb || actual.series != expected.series {
        return Err(format!(
            "the server has version {} on {node}, but {} on {first}; install the same",
            actual.series, expected.series
        ));
    }
    if actual.owner != expected.owner {
        let (user, group) = expected.owner;
        return Err(format!(
            "the user mysql has other IDs on {node} than on {first}, so it could not read the data after a failover. On {node}, stop the \
             server, run 'groupmod -g {group} mysql; usermod -u {user} mysql', and correct the owner of its files"
        ));
    }
    Ok(())
}

/// What DRBD's file has to describe.
struct Layout {
    /// The minor number of the device.
    minor: u32,
    hosts: Vec<Host>,
}

/// Chooses a device and a port that no other DRBD resource uses on any node, and each node's replication address.
fn choose_layout(request: &Request, nodes: &[Node]) -> Result<Layout, String> {
    let other_resources: Vec<&Definition> = nodes
        .iter()
        .flat_map(|node| &node.drbd.definitions)
        .filter(|definition| definition.name != request.text("drbd_resource"))
        .collect();

    let mut minors = candidate_minors(request)?;
    let mut ports = candidate_ports(request)?;
    let minor = minors
        .find(|minor| other_resources.iter().all(|other| !other.minors.contains(minor)))
        .ok_or("device: another DRBD resource has it")?;
    let port = ports
        .find(|port| other_resources.iter().all(|other| !other.ports.contains(port)))
        .ok_or("drbd_port: another DRBD resource has it")?;

    let mut hosts = Vec::new();
    for node in nodes {
        let ip = replication_address(request.get("network"), node)?;
        hosts.push(Host {
            name: node.name.clone(),
            disks: node.store.iter().map(|store| store.path.clone()).collect(),
            address: Some(SocketAddr::new(ip, port)),
        });
    }
    Ok(Layout { minor, hosts })
}

/// The minor number of the requested device, or else all minor numbers.
fn candidate_minors(request: &Request) -> Result<RangeInclusive<u32>, String> {
    let Some(path) = request.get("device") else { return Ok(0..=u32::MAX) };

    let minor: u32 = path
        .strip_prefix("/dev/drbd")
        .and_then(|digits| digits.parse().ok())
        .ok_or("device: expected a name such as /dev/drbd0")?;
    Ok(minor..=minor)
}

/// The requested port, or else all from [`FIRST_PORT`] on.
fn candidate_ports(request: &Request) -> Result<RangeInclusive<u16>, String> {
    if request.get("drbd_port").is_none() {
        return Ok(FIRST_PORT..=u16::MAX);
    }

    let port = request.parsed::<NonZeroU16>("drbd_port")?.get();
    Ok(port..=port)
}

/// The node's address in the requested `network`, or else that of its first cluster link.
fn replication_address(network: Option<&str>, node: &Node) -> Result<IpAddr, String> {
    let own_ips: Vec<IpAddr> = node
        .host
        .addresses
        .iter()
        .map(|address| address.ip)
        .filter(|ip| !ip.is_loopback())
        .collect();

    let Some(text) = network else {
        let link_ip = node.ring.iter().copied().find(|ip| own_ips.contains(ip));
        return link_ip.ok_or_else(|| {
            format!("{} has no address for the replication; add network=ADDRESS/LENGTH", node.name)
        });
    };

    let network = parse_network(text)?;
    let network_ip = own_ips.into_iter().find(|ip| network.is_near(*ip));
    network_ip.ok_or_else(|| format!("{} has no address in {text}", node.name))
}

fn parse_network(text: &str) -> Result<Address, String> {
    if let Some((ip, prefix)) = text.split_once('/')
        && let Ok(ip) = ip.parse()
        && let Ok(prefix) = prefix.parse()
    {
        return Ok(Address { interface: String::new(), ip, prefix });
    }
    Err(format!("network: expected ADDRESS/LENGTH, not '{text}'"))
}
