//! The tasks that concern this machine's network, disks and systemd units.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use crm_api::task::host::{Address, DiskFacts, HostFacts, HostTask, MachineFacts};
use crm_client::systemd::{has_systemd, systemctl};
use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use serde_json::{Value, json};

use crate::machine::program::{about, find, run};
use crate::machine::{Result, disk};
use crate::mysql_drbd::tasks::drbd;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const PRODUCT_UUID: &str = "/sys/class/dmi/id/product_uuid";
const SYSCTL_FILE: &str = "/etc/sysctl.d/60-crm-lvs.conf";
const FORWARDING: &str = "net.ipv4.ip_forward = 1\nnet.ipv4.conf.*.send_redirects = 0\n";

/// Runs a task. Returns the result of a query, or null after a change.
pub(super) fn perform(task: HostTask) -> Result<Value> {
    match task {
        HostTask::Inspect(units) => return Ok(json!(inspect(&units)?)),
        HostTask::InspectDisk(path) => return Ok(json!(inspect_disk(&path)?)),
        HostTask::InspectMachine { programs, files } => {
            return Ok(json!(inspect_machine(programs, files)?));
        }
        HostTask::IsAnswered(address) => return Ok(json!(is_answered(address))),
        HostTask::CountConnections(servers) => {
            return Ok(json!(crm_lvs::command::count_connections(&servers)?));
        }
        HostTask::EraseDisk(path) => disk::erase(&path)?,
        HostTask::DisableUnits(units) => control("disable", &units, |facts| facts.enabled_units)?,
        HostTask::StopUnits(units) => control("stop", &units, |facts| facts.active_units)?,
        HostTask::EnableForwarding => enable_forwarding()?,
    }
    Ok(Value::Null)
}

fn inspect_disk(path: &str) -> Result<DiskFacts> {
    let drbd_resource = drbd::user_of(path)?;
    Ok(DiskFacts { drbd_resource, ..disk::inspect(path)? })
}

fn inspect_machine(mut programs: Vec<String>, mut files: Vec<String>) -> Result<MachineFacts> {
    let uuid = match std::fs::read_to_string(PRODUCT_UUID) {
        Ok(text) => Some(text.trim().to_owned()),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => return Err(about(PRODUCT_UUID)(error)),
    };

    programs.retain(|program| find(program).is_none());
    files.retain(|file| !Path::new(file).is_file());
    Ok(MachineFacts { uuid, missing_programs: programs, missing_files: files })
}

/// Whether a host has this address. One that refuses the connection has answered, too.
fn is_answered(address: SocketAddr) -> bool {
    match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
        Ok(_) => true,
        Err(error) => error.kind() == ErrorKind::ConnectionRefused,
    }
}

/// Turns IPv4 forwarding on and ICMP redirects off, both for later boots and in the running kernel.
fn enable_forwarding() -> Result {
    crm_client::files::replace(Path::new(SYSCTL_FILE), FORWARDING.as_bytes(), false)
        .map_err(about(SYSCTL_FILE))?;

    // systemd expands the file's pattern at boot, but older versions of sysctl do not, so each value is written here.
    if let Ok(interfaces) = std::fs::read_dir("/proc/sys/net/ipv4/conf") {
        for interface in interfaces.flatten() {
            let path = interface.path().join("send_redirects");
            std::fs::write(&path, "0").map_err(about(&path))?;
        }
    }

    let path = "/proc/sys/net/ipv4/ip_forward";
    std::fs::write(path, "1").map_err(about(path))
}

fn inspect(units: &[String]) -> Result<HostFacts> {
    let host_name = drbd::host_name()?;
    let entries = getifaddrs().map_err(|error| format!("its addresses cannot be read: {error}"))?;
    let addresses = entries.filter_map(address).collect();
    let has_ipvs = Path::new("/proc/net/ip_vs").exists() || run("modinfo", &["ip_vs"]).is_ok();

    Ok(HostFacts { host_name, addresses, has_ipvs, ..unit_states(units)? })
}

/// Converts an entry of `getifaddrs`. `None` if it is neither IPv4 nor IPv6.
fn address(entry: InterfaceAddress) -> Option<Address> {
    let address = entry.address?;
    let mask = entry.netmask?;
    // Drops the label of an alias such as `eth0:1`.
    let interface = entry.interface_name.split(':').next()?.into();

    if let (Some(address), Some(mask)) = (address.as_sockaddr_in(), mask.as_sockaddr_in()) {
        let prefix = mask.ip().to_bits().count_ones();
        return Some(Address { interface, ip: IpAddr::V4(address.ip()), prefix });
    }

    let ip = IpAddr::V6(address.as_sockaddr_in6()?.ip());
    let prefix = mask.as_sockaddr_in6()?.ip().to_bits().count_ones();
    Some(Address { interface, ip, prefix })
}

/// Finds out which of these units are enabled, and which are active. The other facts have their defaults.
fn unit_states(units: &[String]) -> Result<HostFacts> {
    let mut facts = HostFacts::default();
    for unit in units {
        if !has_systemd() {
            continue;
        }

        let output = systemctl(&["show", "--property=Id,ActiveState,UnitFileState", "--", unit])?;
        // An alias is left out, because it disappears when its unit is disabled.
        if property(&output, "Id=") != unit {
            continue;
        }

        if property(&output, "UnitFileState=") == "enabled" {
            facts.enabled_units.push(unit.clone());
        }
        if !matches!(property(&output, "ActiveState="), "inactive" | "failed") {
            facts.active_units.push(unit.clone());
        }
    }
    Ok(facts)
}

/// The value after `prefix` in the output of `systemctl show`. Empty if no line has that prefix.
fn property<'a>(output: &'a str, prefix: &str) -> &'a str {
    output.lines().find_map(|line| line.strip_prefix(prefix)).unwrap_or_default()
}

/// Runs `systemctl VERB` on the units, and verifies the result. `unchanged` selects the units that it has not affected.
fn control(verb: &str, units: &[String], unchanged: fn(HostFacts) -> Vec<String>) -> Result {
    let mut arguments = vec![verb, "--"];
    arguments.extend(units.iter().map(String::as_str));
    systemctl(&arguments)?;

    // A unit that is enabled again after a power loss would compete with the cluster.
    run("sync", &["--file-system", "/etc"])?;

    match unchanged(unit_states(units)?).first() {
        Some(unit) => Err(format!("'systemctl {verb} {unit}' has had no effect")),
        None => Ok(()),
    }
}
