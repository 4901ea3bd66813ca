//! The file in /etc/drbd.d that the wizard writes.

use crm_api::task::drbd::DrbdFacts;
use crm_api::task::host::HostFacts;
use crm_drbd::definition::Host;

/// The first line of such a file.
pub const HEADER: &str = "# Created by the wizard mysql-drbd. Keep this file equal on all nodes.";
/// By default, DRBD throttles a resynchronization to 250 kB/s while the database writes.
const RATES: &str = "c-plan-ahead 0; c-min-rate 0; resync-rate 50M;";
/// `drbdadm verify` needs an algorithm. DRBD itself depends on this one, so the kernel has it.
const NET: &str = "protocol C; verify-alg crc32c;";

/// The status 7 tells DRBD that the peer is fenced.
const SHORTCUT: &str = "crm drbd-ban-peer && exit 7";

/// The whole file. It has the fence handlers for the installed version.
pub fn file(name: &str, minor: u32, hosts: &[Host], drbd: &DrbdFacts) -> String {
    let handlers = drbd.handlers.as_deref().unwrap_or_default();
    let mut lines = vec![format!("device /dev/drbd{minor}; meta-disk internal;")];
    if drbd.version < 9 {
        lines.push(format!("net {{ {NET} }}"));
        lines.push(format!("disk {{ fencing resource-and-stonith; {RATES} }}"));
        lines.push(format!(r#"handlers {{ fence-peer "{SHORTCUT}; {handlers}/crm-fence-peer.sh"; after-resync-target "{handlers}/crm-unfence-peer.sh"; }}"#));
        lines.extend(hosts.iter().map(|host| format!("{} }}", section(host))));
    } else {
        if hosts.len() > 2 {
            // A copy that misses writes has no quorum, so it needs no constraint.
            lines.push(
                "options { auto-promote no; quorum majority; on-no-quorum io-error; }".into(),
            );
            lines.push(format!("net {{ {NET} }}"));
        } else {
            lines.push("options { auto-promote no; }".into());
            lines.push(format!("net {{ {NET} fencing resource-and-stonith; }}"));
            lines.push(format!(r#"handlers {{ fence-peer "{handlers}/crm-fence-peer.9.sh"; unfence-peer "{handlers}/crm-unfence-peer.9.sh"; }}"#));
        }
        lines.push(format!("disk {{ {RATES} }}"));
        lines.extend(
            hosts
                .iter()
                .enumerate()
                .map(|(id, host)| format!("{} node-id {id}; }}", section(host))),
        );
        lines.push(format!(
            "{MESH} {} ; }}",
            Vec::from_iter(hosts.iter().map(|host| &*host.name)).join(" ")
        ));
    }
    format!("{HEADER}\nresource {name} {{\n    {}\n}}\n", lines.join("\n    "))
}

const MESH: &str = "connection-mesh { hosts";

/// Whether a node's file describes this device and these hosts for the installed version, whatever else was added to it.
pub fn is_defined(name: &str, minor: u32, hosts: &[Host], drbd: &DrbdFacts) -> bool {
    let Some(found) = drbd.definitions.iter().find(|found| found.name == name) else {
        return false;
    };

    found.minors.contains(&minor)
        && found.hosts.len() == hosts.len()
        && hosts.iter().all(|host| found.hosts.contains(host))
        && drbd.text.as_ref().is_some_and(|text| text.contains(MESH) == (drbd.version >= 9))
}

/// Without its end.
fn section(host: &Host) -> String {
    let disk = host.disks.first().map_or("none".into(), |path| format!("\"{path}\""));
    let address = host
        .address
        .map(|it| format!(" address {} {it};", if it.is_ipv6() { "ipv6" } else { "ipv4" }));
    format!("on {} {{ disk {disk};{}", host.name, address.unwrap_or_default())
}

/// Replaces one host, and keeps what an administrator has added. None if its section is not as the wizard writes it.
pub fn with_host(text: &str, old: &Host, new: &Host) -> Option<String> {
    let (before, after) = text.split_once(&section(old))?;
    let (after, [from, to]) =
        (after.split_inclusive('\n'), [old, new].map(|host| format!(" {} ", host.name)));
    let after: String = after
        .map(|line| if line.contains(MESH) { line.replace(&from, &to) } else { line.into() })
        .collect();
    Some(format!("{before}{}{after}", section(new)))
}

/// Checks that a path needs no escapes.
pub fn require_plain(path: &str) -> Result<(), String> {
    let is_plain = path.starts_with('/')
        && path.chars().all(|c| c.is_ascii_alphanumeric() || "/-_.:+@".contains(c));
    is_plain.then_some(()).ok_or_else(|| {
        format!("'{path}' must be an absolute path without blanks or special characters")
    })
}

/// Checks what DRBD's fence handlers need of a node.
pub fn require_handlers(node: &str, host: &HostFacts, drbd: &DrbdFacts) -> Result<(), String> {
    match () {
        () if host.host_name != node => Err(format!(
            "{node} has the host name {}, but DRBD and its handlers need the two to be equal",
            host.host_name
        )),
        () if drbd.handlers.is_none() => Err(format!(
            "{node} lacks DRBD's crm-fence-peer.sh; install the package drbd-pacemaker"
        )),
        () if !drbd.has_links => Err(format!(
            "DRBD's handlers would not find the cluster's commands on {node}; run 'crm links /usr/sbin' there"
        )),
        () => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_host_leaves_the_rest_of_the_file() {
        let host = |name: &str| Host {
            name: name.into(),
            disks: vec![format!("/dev/{name}")],
            address: "[fd00::1]:7789".parse().ok(),
        };
        for version in [8, 9] {
            let text = |last| {
                file(
                    "r0",
                    0,
                    &[host("a"), host(last)],
                    &DrbdFacts { version, ..DrbdFacts::default() },
                ) + "# on b too\n"
            };
            assert_eq!(with_host(&text("b"), &host("b"), &host("c")), Some(text("c")));
            assert_eq!(with_host(&text("b"), &host("c"), &host("b")), None);
            assert_eq!(text("b").contains("fence-peer.9.sh"), version == 9);
        }
    }
}
