//! The tasks that concern this machine's network, disks and systemd units.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use crm_api::task::host::{Address, DiskFacts, HostFacts, HostTask};
use crm_client::systemd::{has_systemd, systemctl};
use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use serde_json::{Value, json};

use crate::machine::program::{about, run};
use crate::machine::{Result, disk};
use crate::mysql_drbd::tasks::drbd;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const SYSCTL_FILE: &str = "/etc/sysctl.d/60-crm-lvs.conf";
const FORWARDING: &str = "net.ipv4.ip_forward = 1\nnet.ipv4.conf.*.send_redirects = 0\n";

pub(super) fn perform(task: HostTask) -> Result<Value> {
    match task {
        HostTask::Inspect(units) => return Ok(json!(inspect(&units)?)),
        HostTask::InspectDisk(path) => {
            return Ok(json!(DiskFacts {
                drbd_resource: drbd::user_of(&path)?,
                ..disk::inspect(&path)?
            }));
        }
        HostTask::IsAnswered(address) => {
            let error = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).err();
            return Ok(json!(
                error.is_none_or(|error| error.kind() == ErrorKind::ConnectionRefused)
            ));
        }
        HostTask::EraseDisk(path) => disk::erase(&path)?,
        HostTask::DisableUnits(units) => control("disable", &units, |facts| facts.enabled_units)?,
        HostTask::StopUnits(units) => control("stop", &units, |facts| facts.active_units)?,
        HostTask::EnableForwarding => {
            crm_client::files::replace(Path::new(SYSCTL_FILE), FORWARDING.as_bytes(), false)
                .map_err(about(SYSCTL_FILE))?;
            // Older versions of sysctl do not expand the pattern, which systemd does at boot.
            let interfaces =
                std::fs::read_dir("/proc/sys/net/ipv4/conf").into_iter().flatten().flatten();
            let redirects = interfaces.map(|it| (it.path().join("send_redirects"), "0"));
            for (path, value) in redirects.chain([("/proc/sys/net/ipv4/ip_forward".into(), "1")]) {
                std::fs::write(&path, value).map_err(about(&path))?;
            }
        }
    }
    Ok(Value::Null)
}

fn inspect(units: &[String]) -> Result<HostFacts> {
    Ok(HostFacts {
        host_name: drbd::host_name()?,
        addresses: getifaddrs()
            .map_err(|error| format!("its addresses cannot be read: {error}"))?
            .filter_map(address)
            .collect(),
        has_ipvs: Path::new("/proc/net/ip_vs").exists() || run("modinfo", &["ip_vs"]).is_ok(),
        ..unit_states(units)?
    })
}

fn address(entry: InterfaceAddress) -> Option<Address> {
    let (address, mask) = entry.address.zip(entry.netmask)?;
    let (ip, prefix) = match address.as_sockaddr_in().zip(mask.as_sockaddr_in()) {
        Some((address, mask)) => (IpAddr::V4(address.ip()), mask.ip().to_bits().count_ones()),
        None => (
            address.as_sockaddr_in6()?.ip().into(),
            mask.as_sockaddr_in6()?.ip().to_bits().count_ones(),
        ),
    };
    Some(Address { interface: entry.interface_name.split(':').next()?.into(), ip, prefix })
}

/// An alias is left out, because it ends when its unit is disabled.
fn unit_states(units: &[String]) -> Result<HostFacts> {
    let mut facts = HostFacts::default();
    for unit in units.iter().filter(|_| has_systemd()) {
        let shown = systemctl(&["show", "--property=Id,ActiveState,UnitFileState", "--", unit])?;
        let get =
            |name: &str| shown.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        if get("Id=") == unit {
            facts.enabled_units.extend((get("UnitFileState=") == "enabled").then(|| unit.clone()));
            facts.active_units.extend(
                (!matches!(get("ActiveState="), "inactive" | "failed")).then(|| unit.clone()),
            );
        }
    }
    Ok(facts)
}

fn control(verb: &str, units: &[String], remaining: fn(HostFacts) -> Vec<String>) -> Result {
    systemctl(&Vec::from_iter([verb, "--"].into_iter().chain(units.iter().map(String::as_str))))?;
    // A unit that is enabled again after a power loss would compete with the cluster.
    run("sync", &["--file-system", "/etc"])?;
    remaining(unit_states(units)?)
        .first()
        .map_or(Ok(()), |unit| Err(format!("'systemctl {verb} {unit}' has had no effect")))
}
