//! The tasks that concern a DRBD resource on this machine. Throughout, `name` is the name of that resource.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::time::{Duration, Instant};

use crm_api::task::drbd::{COMMON_FILE, DrbdFacts, DrbdTask};
use crm_client::files::replace;
use crm_drbd::definition::{self, Definition};
use crm_drbd::{Disk, MODULE, Peer, Status};
use serde_json::{Value, json};

use super::first_sync;
use crate::machine::program::{about, find, run};
use crate::machine::{Result, disk};

const DIRECTORY: &str = "/etc/drbd.d";
const HANDLERS: &str = "/usr/lib/drbd";
/// Where the handlers look for commands.
const KERNEL_PATH: [&str; 4] = ["/sbin", "/usr/sbin", "/bin", "/usr/bin"];
/// How long DRBD may take to reach an awaited state.
const TIMEOUT: Duration = Duration::from_secs(45);
const POLL: Duration = Duration::from_millis(250);

/// Runs a task. Returns the result of a query, or null after a change.
pub fn perform(name: &str, task: DrbdTask) -> Result<Value> {
    match task {
        DrbdTask::Inspect => return Ok(json!(inspect(name)?)),
        DrbdTask::Status => return Ok(json!(status(name)?)),
        DrbdTask::Define { file, text } => define(name, Path::new(&file), &text)?,
        DrbdTask::Detach => detach(name)?,
        DrbdTask::CreateMetadata => create_metadata(name)?,
        DrbdTask::Adjust => adjust(name)?,
        DrbdTask::AwaitPeers => await_peers(name)?,
        DrbdTask::SkipFirstSync => first_sync::skip(name)?,
        DrbdTask::StartFirstSync => first_sync::start(name)?,
        DrbdTask::DiscardChanges => discard_changes(name)?,
        DrbdTask::Accept => accept(name)?,
        DrbdTask::Down => down(name)?,
    }
    Ok(Value::Null)
}

/// Runs `drbdadm` for one resource or volume. Refuses a name that it would take for all resources, or for an option.
pub fn drbdadm(arguments: &[&str], name: &str) -> Result<String> {
    if name == "all" || name.starts_with('-') {
        return Err(format!("'{name}' cannot be the name of a DRBD resource"));
    }
    run("drbdadm", &[arguments, &[name]].concat())
}

/// Makes the resource secondary on this node.
pub fn demote(resource: &str) -> Result {
    // udev examines a device that has changed, and keeps it open meanwhile.
    let _ = run("udevadm", &["settle", "--timeout=10"]);
    drbdadm(&["secondary"], resource).map(drop)
}

pub fn host_name() -> Result<String> {
    let name = nix::unistd::gethostname().map_err(|error| error.to_string())?;
    Ok(name.to_string_lossy().into())
}

/// All resources in DRBD's configuration.
fn definitions() -> Result<Vec<Definition>> {
    find("drbdadm").ok_or("DRBD's tools are missing; install the package drbd-utils")?;
    Ok(definition::read(&run("drbdadm", &["dump"])?))
}

fn definition(name: &str) -> Result<Definition> {
    definitions()?
        .into_iter()
        .find(|resource| resource.name == name)
        .ok_or_else(|| format!("/etc/drbd.conf does not include a resource {name}"))
}

/// The resource that has this backing device on this node, under any of the device's names.
pub fn user_of(path: &str) -> Result<Option<String>> {
    let host_name = host_name()?;
    let Ok(device) = fs::canonicalize(path) else { return Ok(None) };

    for resource in definitions()? {
        let Some(host) = resource.host(&host_name) else { continue };
        let mut disks = host.disks.iter().filter_map(|disk| fs::canonicalize(disk).ok());
        if disks.any(|disk| disk == device) {
            return Ok(Some(resource.name));
        }
    }
    Ok(None)
}

fn inspect(name: &str) -> Result<DrbdFacts> {
    let definitions = definitions()?;

    // The version of the loaded module, or else of the installed one.
    let version_text =
        fs::read_to_string(MODULE).or_else(|_| run("modinfo", &["-F", "version", "drbd"]));
    let [major_version, ..] = version_text.ok().and_then(|text| crm_drbd::version(&text)).ok_or(
        "the running kernel has no module drbd; install the kernel's extra modules, or drbd-dkms",
    )?;

    let file = match definitions.iter().find(|resource| resource.name == name) {
        Some(resource) => resource.file.clone(),
        None => format!("{DIRECTORY}/{name}.res"),
    };
    let has_handlers = Path::new(HANDLERS).join("crm-fence-peer.sh").exists();
    let has_links =
        KERNEL_PATH.iter().any(|directory| Path::new(directory).join("cibadmin").exists());

    Ok(DrbdFacts {
        version: major_version,
        handlers: has_handlers.then(|| HANDLERS.into()),
        has_links,
        text: read_text(&file),
        common: read_text(COMMON_FILE),
        definitions,
    })
}

/// A file's content, with invalid UTF-8 replaced. `None` if it cannot be read.
fn read_text(path: &str) -> Option<String> {
    let bytes = fs::read(path).ok()?;
    Some(String::from_utf8_lossy(&bytes).into())
}

/// The resource's state in the kernel. Without the module, no resource is up.
pub fn status(name: &str) -> Result<Status> {
    let text = if Path::new(MODULE).exists() {
        run("drbdsetup", &crm_drbd::QUERY)?
    } else {
        String::new()
    };
    Ok(crm_drbd::read_one(&text, name))
}

/// Polls the resource's status until `is_done` holds. Returns false if it does not within [`TIMEOUT`].
pub fn wait_until(name: &str, is_done: impl Fn(&Status) -> bool) -> Result<bool> {
    let started = Instant::now();
    while !is_done(&status(name)?) {
        if started.elapsed() >= TIMEOUT {
            return Ok(false);
        }
        std::thread::sleep(POLL);
    }
    Ok(true)
}

/// Applies the configuration to the running resource, and brings it up if it is down.
fn adjust(name: &str) -> Result {
    load_module()?;
    drbdadm(&["adjust"], name).map(drop)
}

fn down(name: &str) -> Result {
    if status(name)?.is_up() {
        drbdadm(&["down"], name)?;
    }
    Ok(())
}

fn load_module() -> Result {
    if !Path::new(MODULE).exists() {
        let options = run("drbdadm", &["sh-mod-parms"])?;
        let mut arguments = vec!["drbd"];
        arguments.extend(options.split_whitespace());
        run("modprobe", &arguments)?;
    }
    Ok(())
}

/// Writes the resource's file. If `drbdadm` does not find the resource afterwards, the file is rolled back, because
/// an invalid file would make `drbdadm` fail for every resource.
fn define(name: &str, file: &Path, text: &str) -> Result {
    if file.parent() != Some(Path::new(DIRECTORY)) {
        return Err(format!(
            "{} is not in {DIRECTORY}; copy it to this node yourself",
            file.display()
        ));
    }

    let old_content = match fs::read(file) {
        Ok(content) => Some(content),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => return Err(about(file)(error)),
    };
    replace(file, text.as_bytes(), true).map_err(about(file))?;
    let Err(error) = definition(name) else { return Ok(()) };

    let rolled_back = match old_content {
        Some(content) => replace(file, &content, true),
        None => fs::remove_file(file),
    };
    rolled_back.map_err(about(file))?;
    Err(error)
}

/// Detaches the backing disks. Refused if the resource is primary here, unless its disk is lost already.
fn detach(name: &str) -> Result {
    let status = status(name)?;
    if status.primary && !status.disk().is_lost() {
        return Err(format!("{name} has become primary here, so its disk stays"));
    }

    for volume in status.volumes.iter().filter(|volume| volume.disk != Disk::Diskless) {
        drbdadm(&["detach"], &format!("{name}/{}", volume.number))?;
    }

    let is_detached = |status: &Status| status.disks().all(|disk| disk == Disk::Diskless);
    if !wait_until(name, is_detached)? {
        return Err(format!("the disk of {name} is still attached; see 'dmesg'"));
    }
    Ok(())
}

/// Writes new DRBD metadata, provided that all of this node's backing disks are blank.
fn create_metadata(name: &str) -> Result {
    let resource = definition(name)?;
    for path in own_disks(&resource, &host_name()?)? {
        let is_blank = disk::signatures(path)?.is_empty() && disk::begins_blank(path)?;
        if !is_blank {
            return Err(format!("{path} has data, and was not changed"));
        }
    }

    load_module()?;
    drbdadm(&["create-md", "--force"], name).map(drop)
}

/// The backing disks of this host. Without a section for it they are unknown, although `drbdadm` may find some by address.
fn own_disks<'a>(resource: &'a Definition, host_name: &str) -> Result<&'a [String]> {
    let Some(host) = resource.host(host_name) else {
        let Definition { name, file, .. } = resource;
        return Err(format!(
            "{name} has no section 'on {host_name}' in {file}, so no disk was changed"
        ));
    };

    Ok(&host.disks)
}

/// Waits until all peers are connected, and the states of their disks are known.
fn await_peers(name: &str) -> Result {
    let is_known = |peer: &Peer| peer.is_connected() && peer.disk() != Disk::DUnknown;
    if wait_until(name, |status| status.is_up() && status.peers.iter().all(is_known))? {
        return Ok(());
    }

    let hosts = definition(name)?.hosts;
    let addresses: Vec<String> =
        hosts.iter().filter_map(|host| host.address).map(|address| address.to_string()).collect();
    Err(format!(
        "DRBD has not connected within {} s. The firewalls must allow TCP to {}; 'dmesg' shows other reasons",
        TIMEOUT.as_secs(),
        addresses.join(" and ")
    ))
}

/// Resolves a split brain at this node's expense: reconnects, and lets the peer overwrite the local changes.
fn discard_changes(name: &str) -> Result {
    let status = status(name)?;
    if status.primary {
        return Err(format!("{name} is primary here, so nothing was discarded"));
    }

    if status.peers.iter().any(|peer| peer.connection != crm_drbd::Connection::StandAlone) {
        drbdadm(&["disconnect"], name)?;
    }
    drbdadm(&["connect", "--discard-my-data"], name).map(drop)
}

/// Declares this node's copy up to date, by a forced promotion and a demotion. The copy must be complete.
fn accept(name: &str) -> Result {
    let status = status(name)?;
    if !status.is_complete() {
        return Err(format!("the copy of {name} has become {}", status.disk()));
    }

    drbdadm(&["primary", "--force"], name)?;
    drbdadm(&["secondary"], name).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_disks_of_a_host_without_a_section_are_unknown() {
        let host = definition::Host {
            name: "n1".into(),
            disks: vec!["/dev/sdb".into()],
            ..Default::default()
        };
        let resource = Definition { hosts: vec![host], ..Definition::default() };

        assert_eq!(own_disks(&resource, "n1").unwrap(), ["/dev/sdb"]);
        assert!(own_disks(&resource, "n2").unwrap_err().contains("'on n2'"));
    }
}
