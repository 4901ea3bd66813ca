//! The tasks that concern a DRBD resource on this machine.

use std::fs;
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
const TIMEOUT: Duration = Duration::from_secs(45);
const POLL: Duration = Duration::from_millis(250);

pub fn perform(name: &str, task: DrbdTask) -> Result<Value> {
    match task {
        DrbdTask::Inspect => return Ok(json!(inspect(name)?)),
        DrbdTask::Status => return Ok(json!(status(name)?)),
        DrbdTask::Define { file, text } => define(name, Path::new(&file), &text)?,
        DrbdTask::Detach => detach(name)?,
        DrbdTask::CreateMetadata => create_metadata(name)?,
        DrbdTask::Adjust => load_module().and_then(|()| adm(&["adjust"], name)).map(drop)?,
        DrbdTask::AwaitPeers => await_peers(name)?,
        DrbdTask::SkipFirstSync => first_sync::skip(name)?,
        DrbdTask::StartFirstSync => first_sync::start(name)?,
        DrbdTask::DiscardChanges => discard_changes(name)?,
        DrbdTask::Accept => accept(name)?,
        DrbdTask::Down if status(name)?.is_up() => drop(adm(&["down"], name)?),
        DrbdTask::Down => {}
    }
    Ok(Value::Null)
}

pub fn adm(arguments: &[&str], name: &str) -> Result<String> {
    if name == "all" || name.starts_with('-') {
        return Err(format!("'{name}' cannot be the name of a DRBD resource"));
    }
    run("drbdadm", &[arguments, &[name]].concat())
}

pub fn demote(resource: &str) -> Result {
    // udev examines a device that has changed, and keeps it open meanwhile.
    let _ = run("udevadm", &["settle", "--timeout=10"]);
    adm(&["secondary"], resource).map(drop)
}

pub fn host_name() -> Result<String> {
    Ok(nix::unistd::gethostname().map_err(|error| error.to_string())?.to_string_lossy().into())
}

fn definitions() -> Result<Vec<Definition>> {
    find("drbdadm").ok_or("DRBD's tools are missing; install the package drbd-utils")?;
    Ok(definition::read(&run("drbdadm", &["dump"])?))
}

fn definition(name: &str) -> Result<Definition> {
    definitions()?
        .into_iter()
        .find(|it| it.name == name)
        .ok_or_else(|| format!("/etc/drbd.conf does not include a resource {name}"))
}

/// The resource that has this backing device here, under any of its names.
pub fn user_of(path: &str) -> Result<Option<String>> {
    let (host, Ok(device)) = (host_name()?, fs::canonicalize(path)) else { return Ok(None) };
    let is_it = |disk: &String| fs::canonicalize(disk).is_ok_and(|it| it == device);
    Ok(definitions()?
        .into_iter()
        .find(|it| it.host(&host).is_some_and(|host| host.disks.iter().any(is_it)))
        .map(|it| it.name))
}

fn inspect(name: &str) -> Result<DrbdFacts> {
    let definitions = definitions()?;
    let module = fs::read_to_string(MODULE).or_else(|_| run("modinfo", &["-F", "version", "drbd"]));
    let [version, ..] = crm_drbd::version(&module.unwrap_or_default()).ok_or(
        "the running kernel has no module drbd; install the kernel's extra modules, or drbd-dkms",
    )?;
    let own = definitions.iter().find(|it| it.name == name);
    let file = own.map_or_else(|| format!("{DIRECTORY}/{name}.res"), |it| it.file.clone());
    Ok(DrbdFacts {
        version,
        handlers: Path::new(HANDLERS).join("crm-fence-peer.sh").exists().then(|| HANDLERS.into()),
        has_links: KERNEL_PATH
            .iter()
            .any(|directory| Path::new(directory).join("cibadmin").exists()),
        text: fs::read(file).ok().map(|bytes| String::from_utf8_lossy(&bytes).into()),
        common: fs::read(COMMON_FILE).ok().map(|bytes| String::from_utf8_lossy(&bytes).into()),
        definitions,
    })
}

pub fn status(name: &str) -> Result<Status> {
    let text = if Path::new(MODULE).exists() {
        run("drbdsetup", &crm_drbd::QUERY)?
    } else {
        String::new()
    };
    Ok(crm_drbd::read_one(&text, name))
}

/// Returns whether that has happened in time.
pub fn wait_until(name: &str, is_done: impl Fn(&Status) -> bool) -> Result<bool> {
    let begin = Instant::now();
    while !is_done(&status(name)?) {
        if begin.elapsed() >= TIMEOUT {
            return Ok(false);
        }
        std::thread::sleep(POLL);
    }
    Ok(true)
}

fn load_module() -> Result {
    if !Path::new(MODULE).exists() {
        let options = run("drbdadm", &["sh-mod-parms"])?;
        run("modprobe", &Vec::from_iter(["drbd"].into_iter().chain(options.split_whitespace())))?;
    }
    Ok(())
}

/// An invalid file would make `drbdadm` fail for every resource.
fn define(name: &str, file: &Path, text: &str) -> Result {
    if file.parent() != Some(Path::new(DIRECTORY)) {
        return Err(format!(
            "{} is not in {DIRECTORY}; copy it to this node yourself",
            file.display()
        ));
    }
    let before = fs::read(file).ok();
    replace(file, text.as_bytes(), true).map_err(about(file))?;
    let Err(error) = definition(name) else { return Ok(()) };
    before
        .map_or_else(|| fs::remove_file(file), |old| replace(file, &old, true))
        .map_err(about(file))?;
    Err(error)
}

fn detach(name: &str) -> Result {
    let is_detached = |status: &Status| status.disks().all(|disk| disk == Disk::Diskless);
    let status = status(name)?;
    if status.primary && !status.disk().is_lost() {
        return Err(format!("{name} has become primary here, so its disk stays"));
    }
    for volume in status.volumes.iter().filter(|it| it.disk != Disk::Diskless) {
        adm(&["detach"], &format!("{name}/{}", volume.number))?;
    }
    wait_until(name, is_detached)?
        .then_some(())
        .ok_or_else(|| format!("the disk of {name} is still attached; see 'dmesg'"))
}

fn create_metadata(name: &str) -> Result {
    for path in definition(name)?.host(&host_name()?).iter().flat_map(|host| &host.disks) {
        if !(disk::signatures(path)?.is_empty() && disk::begins_blank(path)?) {
            return Err(format!("{path} has data, and was not changed"));
        }
    }
    load_module()?;
    adm(&["create-md", "--force"], name).map(drop)
}

fn await_peers(name: &str) -> Result {
    let is_known = |peer: &Peer| peer.is_connected() && peer.disk() != Disk::DUnknown;
    if wait_until(name, |status| status.is_up() && status.peers.iter().all(is_known))? {
        return Ok(());
    }
    let addresses = Vec::from_iter(
        definition(name)?.hosts.iter().filter_map(|it| Some(it.address?.to_string())),
    );
    Err(format!(
        "DRBD has not connected within {} s. The firewalls must allow TCP to {}; 'dmesg' shows other reasons",
        TIMEOUT.as_secs(),
        addresses.join(" and ")
    ))
}

fn discard_changes(name: &str) -> Result {
    let status = status(name)?;
    if status.primary {
        return Err(format!("{name} is primary here, so nothing was discarded"));
    }
    if status.peers.iter().any(|peer| peer.connection != crm_drbd::Connection::StandAlone) {
        adm(&["disconnect"], name)?;
    }
    adm(&["connect", "--discard-my-data"], name).map(drop)
}

fn accept(name: &str) -> Result {
    let status = status(name)?;
    if !status.is_complete() {
        return Err(format!("the copy of {name} has become {}", status.disk()));
    }
    adm(&["primary", "--force"], name)?;
    adm(&["secondary"], name).map(drop)
}
