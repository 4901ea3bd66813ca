//! Writes, recognizes and edits the wizard's DRBD resource file in /etc/drbd.d.
//!
//! The file has one `on HOST { ... }` *section* for each node. Its other statements depend on the version of DRBD.

use crm_api::task::drbd::DrbdFacts;
use crm_api::task::host::HostFacts;
use crm_drbd::definition::Host;

/// The first line of the file, which distinguishes it from a hand-written one.
pub const HEADER: &str = "# Created by the wizard mysql-drbd. Keep this file equal on all nodes.";
/// By default, DRBD throttles a resynchronization to 250 kB/s while the database writes.
const RATES: &str = "c-plan-ahead 0; c-min-rate 0; resync-rate 50M;";
/// `drbdadm verify` needs an algorithm. DRBD itself depends on this one, so the kernel has it.
const NET: &str = "protocol C; verify-alg crc32c;";
/// DRBD gives up a silent peer after 3 s instead of 10.5 s, and tolerates a pause of 2 s instead of 0.5 s. Without the
/// last option, each connection would wait for a whole `ping-timeout`.
const PINGS: &str = "ping-int 1; ping-timeout 20; socket-check-timeout 5;";

/// The fast path of DRBD 8.4's `fence-peer` handler. Exit status 7 reports to DRBD that the peer is fenced.
const SHORTCUT: &str = "crm drbd-ban-peer && exit 7";
/// The start of the statement that connects all hosts. Only a file for DRBD 9 has it.
const MESH: &str = "connection-mesh { hosts";

/// The text of the whole file, with the fence handlers for the installed version of DRBD.
pub fn file(name: &str, minor: u32, hosts: &[Host], drbd: &DrbdFacts) -> String {
    // The setup has checked with `require_handlers` that the directory is known.
    let handlers = drbd.handlers.as_deref().unwrap_or_default();

    // The administrator's own timeouts stay in force.
    let common = drbd.common.iter().flat_map(|text| text.lines());
    let has_timeouts =
        common.filter_map(|line| line.split('#').next()).any(|line| line.contains("ping-"));
    let net = if has_timeouts { NET.into() } else { format!("{NET} {PINGS}") };

    let mut lines = vec![format!("device /dev/drbd{minor}; meta-disk internal;")];
    if drbd.version < 9 {
        lines.extend(drbd8_statements(hosts, &net, handlers));
    } else {
        lines.extend(drbd9_statements(hosts, &net, handlers));
    }
    format!("{HEADER}\nresource {name} {{\n    {}\n}}\n", lines.join("\n    "))
}

/// `handlers` is the directory of the fence handlers.
fn drbd8_statements(hosts: &[Host], net: &str, handlers: &str) -> Vec<String> {
    let mut lines = vec![
        format!("net {{ {net} }}"),
        format!("disk {{ fencing resource-and-stonith; {RATES} }}"),
        format!(
            r#"handlers {{ fence-peer "{SHORTCUT}; {handlers}/crm-fence-peer.sh"; after-resync-target "{handlers}/crm-unfence-peer.sh"; }}"#
        ),
    ];

    for host in hosts {
        lines.push(format!("{} }}", unclosed_section(host)));
    }
    lines
}

/// `handlers` is the directory of the fence handlers.
fn drbd9_statements(hosts: &[Host], net: &str, handlers: &str) -> Vec<String> {
    let mut lines = Vec::new();
    if hosts.len() > 2 {
        // A copy that misses writes has no quorum, so no fence handler has to ban it with a constraint.
        lines.push("options { auto-promote no; quorum majority; on-no-quorum io-error; }".into());
        lines.push(format!("net {{ {net} }}"));
    } else {
        lines.push("options { auto-promote no; }".into());
        lines.push(format!("net {{ {net} fencing resource-and-stonith; }}"));
        lines.push(format!(r#"handlers {{ fence-peer "{handlers}/crm-fence-peer.9.sh"; unfence-peer "{handlers}/crm-unfence-peer.9.sh"; }}"#));
    }
    lines.push(format!("disk {{ {RATES} }}"));

    for (id, host) in hosts.iter().enumerate() {
        lines.push(format!("{} node-id {id}; }}", unclosed_section(host)));
    }

    let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    lines.push(format!("{MESH} {} ; }}", names.join(" ")));
    lines
}

/// Whether a node's file describes this device and these hosts for the installed version, whatever else was added to
/// it.
pub fn is_defined(name: &str, minor: u32, hosts: &[Host], drbd: &DrbdFacts) -> bool {
    let Some(definition) = drbd.definitions.iter().find(|definition| definition.name == name)
    else {
        return false;
    };

    let has_same_hosts = definition.hosts.len() == hosts.len()
        && hosts.iter().all(|host| definition.hosts.contains(host));
    let needs_mesh = drbd.version >= 9;
    let fits_version = drbd.text.as_ref().is_some_and(|text| text.contains(MESH) == needs_mesh);
    definition.minors.contains(&minor) && has_same_hosts && fits_version
}

/// A host's section without the closing brace, before which DRBD 9 also needs a node ID.
fn unclosed_section(host: &Host) -> String {
    let disk = match host.disks.first() {
        Some(path) => format!("\"{path}\""),
        None => "none".into(),
    };

    let mut section = format!("on {} {{ disk {disk};", host.name);
    if let Some(address) = host.address {
        let family = if address.is_ipv6() { "ipv6" } else { "ipv4" };
        section += &format!(" address {family} {address};");
    }
    section
}

/// Replaces one host in the text of a file, and keeps what an administrator has added.
///
/// Returns `None` if the section of `old` is not as the wizard writes it.
pub fn with_host(text: &str, old: &Host, new: &Host) -> Option<String> {
    let (before, after) = text.split_once(&unclosed_section(old))?;
    let mut edited = format!("{before}{}", unclosed_section(new));

    // The connection mesh follows the sections, and names the host too.
    let old_name = format!(" {} ", old.name);
    let new_name = format!(" {} ", new.name);
    for line in after.split_inclusive('\n') {
        if line.contains(MESH) {
            edited += &line.replace(&old_name, &new_name);
        } else {
            edited += line;
        }
    }
    Some(edited)
}

/// Checks that a path is absolute, and needs no escapes.
pub fn require_plain(path: &str) -> Result<(), String> {
    let is_plain =
        |character: char| character.is_ascii_alphanumeric() || "/-_.:+@".contains(character);
    if path.starts_with('/') && path.chars().all(is_plain) {
        return Ok(());
    }
    Err(format!("'{path}' must be an absolute path without blanks or special characters"))
}

/// Checks that DRBD's fence handlers can work on a node.
pub fn require_handlers(node: &str, host: &HostFacts, drbd: &DrbdFacts) -> Result<(), String> {
    if host.host_name != node {
        return Err(format!(
            "{node} has the host name {}, but DRBD and its handlers need the two to be equal",
            host.host_name
        ));
    }
    if drbd.handlers.is_none() {
        return Err(format!(
            "{node} lacks DRBD's crm-fence-peer.sh; install the package drbd-pacemaker"
        ));
    }
    if !drbd.has_links {
        return Err(format!(
            "DRBD's handlers would not find the cluster's commands on {node}; run 'crm links /usr/sbin' there"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeouts_are_left_to_an_administrator_who_has_set_one() {
        for (common, has_ours) in [("net {\n# ping-int\n}", true), ("net { ping-int 5; }", false)] {
            let drbd = DrbdFacts { common: Some(common.into()), ..DrbdFacts::default() };
            assert_eq!(file("r0", 0, &[], &drbd).contains(PINGS), has_ours, "{common}");
        }
    }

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
