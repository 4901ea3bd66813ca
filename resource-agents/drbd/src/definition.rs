//! Parses the definitions of DRBD resources from the output of `drbdadm dump`, which has one statement on each line.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// The configuration of one resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    /// Its name.
    pub name: String,
    /// The file that defines it.
    pub file: String,
    /// Its `on` sections.
    pub hosts: Vec<Host>,
    /// The minor numbers of its devices, on any host.
    pub minors: Vec<u32>,
    /// Its TCP ports, on any host.
    pub ports: Vec<u16>,
    /// The metadata is at the end of the backing devices.
    pub has_internal_metadata: bool,
}

/// A node of a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    /// Its host name.
    pub name: String,
    /// Its backing devices; none on a diskless node.
    pub disks: Vec<String>,
    /// Its address, unless a `connection` section has that.
    pub address: Option<SocketAddr>,
}

impl Definition {
    /// Returns the `on` section of the node with this name.
    pub fn host(&self, name: &str) -> Option<&Host> {
        self.hosts.iter().find(|host| host.name.eq_ignore_ascii_case(name))
    }

    /// Returns an address that the kernel uses but no host of this definition has. `shown` is the output of
    /// `drbdsetup show`.
    ///
    /// Definitions with further addresses, as for a proxy or in `connection` sections, are not compared.
    pub fn unknown_address(&self, shown: &str) -> Option<SocketAddr> {
        let mut defined = Vec::new();
        for host in &self.hosts {
            defined.push(host.address?);
        }

        let has_further_addresses = defined.len() != self.ports.len();
        if has_further_addresses {
            return None;
        }

        let words = shown.split_whitespace().map(|word| word.trim_end_matches(';'));
        words.filter_map(|word| word.parse().ok()).find(|address| !defined.contains(address))
    }

    /// Records a statement that concerns the whole resource, in whichever section it appears.
    fn read_statement(&mut self, words: &[&str]) {
        match words {
            ["device", .., "minor", minor] => {
                if let Ok(minor) = minor.parse() {
                    self.minors.push(minor);
                }
            }
            ["host", _, "port", port] => {
                if let Ok(port) = port.parse() {
                    self.ports.push(port);
                }
            }
            ["meta-disk", "internal"] => self.has_internal_metadata = true,
            _ => {}
        }

        for word in words {
            if let Ok(address) = word.parse::<SocketAddr>() {
                self.ports.push(address.port());
            }
        }
    }
}

impl Host {
    /// Records a statement of this host's `on` section.
    fn read_statement(&mut self, words: &[&str]) {
        match words {
            ["disk", path] if path.starts_with('/') => self.disks.push((*path).into()),
            ["address", .., address] => self.address = address.parse().ok(),
            _ => {}
        }
    }
}

/// Parses all resources in the output of `drbdadm dump`.
pub fn read(dump: &str) -> Vec<Definition> {
    let mut definitions: Vec<Definition> = Vec::new();
    let mut file = "";
    let mut is_in_host = false;

    for line in dump.lines() {
        let words: Vec<&str> =
            line.split_whitespace().map(|word| word.trim_matches(['"', ';'])).collect();

        // A comment with `FILE:LINE` precedes each resource.
        match words[..] {
            ["#", "defined", "at", location] => {
                file = location.rsplit_once(':').map_or(location, |(path, _line)| path);
            }
            ["resource", name, "{"] => definitions.push(Definition {
                name: name.into(),
                file: file.into(),
                ..Definition::default()
            }),
            _ => {}
        }
        let Some(definition) = definitions.last_mut() else { continue };

        // Braces are not counted: the section of a host lasts until another one of these sections begins.
        match words[..] {
            ["on", name, "{"] => {
                definition.hosts.push(Host { name: name.into(), ..Host::default() });
                is_in_host = true;
            }
            ["on" | "floating" | "stacked-on-top-of" | "connection", ..] => is_in_host = false,
            _ => {}
        }

        if is_in_host && let Some(host) = definition.hosts.last_mut() {
            host.read_statement(&words);
        }
        definition.read_statement(&words);
    }
    definitions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_has_its_own_disks() {
        let all = read(
            "common {\n disk {\n }\n}\n# defined at /etc/drbd.d/t.res:1\nresource t {\n on a {\n volume 0 {\n device minor 3;\n disk /dev/x;\n\
             }\n address ipv6 [fd00::1]:7789;\n }\n on b {\n device /dev/drbd3 minor 3;\n disk none;\n }\n\
             floating ipv4 192.0.2.1:7790 {\n disk /dev/y;\n }\n}\n",
        );
        let hosts = vec![
            Host {
                name: "a".into(),
                disks: vec!["/dev/x".into()],
                address: "[fd00::1]:7789".parse().ok(),
            },
            Host { name: "b".into(), ..Host::default() },
        ];
        let (name, file) = ("t".into(), "/etc/drbd.d/t.res".into());
        assert_eq!(
            all,
            [Definition {
                name,
                file,
                hosts,
                minors: vec![3, 3],
                ports: vec![7789, 7790],
                has_internal_metadata: false
            }]
        );
    }

    #[test]
    fn a_changed_port_is_found() {
        let dump = "resource t {\n on a {\n address ipv4 192.0.2.1:7789;\n }\n}\n";
        let unknown = |dump: &str| read(dump)[0].unknown_address("address\tipv4 192.0.2.1:7789;");
        assert_eq!(unknown(dump), None);

        let changed = dump.replace("7789", "7790");
        assert_eq!(unknown(&changed), "192.0.2.1:7789".parse().ok());
        assert_eq!(unknown(&format!("{changed} connection {{\n host a port 7789;\n")), None);
    }
}
