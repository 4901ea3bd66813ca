//! The configuration of DRBD's resources, as `drbdadm dump` prints it: one statement on each line.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// One resource.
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
    /// The section of a node.
    pub fn host(&self, name: &str) -> Option<&Host> {
        self.hosts.iter().find(|host| host.name.eq_ignore_ascii_case(name))
    }

    /// An address in the output of `drbdsetup show` that no host has. Definitions with further addresses, as for a proxy or in
    /// `connection` sections, are not compared.
    pub fn unknown_address(&self, shown: &str) -> Option<SocketAddr> {
        let defined: Vec<_> = self.hosts.iter().map(|host| host.address).collect::<Option<_>>()?;
        if defined.len() != self.ports.len() {
            return None;
        }

        let words = shown.split_whitespace().map(|word| word.trim_end_matches(';'));
        words.filter_map(|word| word.parse().ok()).find(|address| !defined.contains(address))
    }
}

/// All resources in a dump.
pub fn read(dump: &str) -> Vec<Definition> {
    let (mut all, mut file, mut is_in_host) = (Vec::<Definition>::new(), "", false);
    for line in dump.lines() {
        let words =
            Vec::from_iter(line.split_whitespace().map(|word| word.trim_matches(['"', ';'])));
        match words[..] {
            ["#", "defined", "at", place] => file = place.rsplit_once(':').map_or(place, |it| it.0),
            ["resource", name, "{"] => all.push(Definition {
                name: name.into(),
                file: file.into(),
                ..Definition::default()
            }),
            _ => {}
        }
        let Some(resource) = all.last_mut() else { continue };
        let host = resource.hosts.last_mut().filter(|_| is_in_host);
        match (&words[..], host) {
            (["on", name, "{"], _) => {
                resource.hosts.push(Host { name: (*name).into(), ..Host::default() });
                is_in_host = true;
            }
            (["on" | "floating" | "stacked-on-top-of" | "connection", ..], _) => is_in_host = false,
            (["device", .., "minor", minor], _) => resource.minors.extend(minor.parse::<u32>()),
            (["host", _, "port", port], _) => resource.ports.extend(port.parse::<u16>()),
            (["meta-disk", "internal"], _) => resource.has_internal_metadata = true,
            (["disk", path], Some(host)) if path.starts_with('/') => {
                host.disks.push((*path).into())
            }
            (["address", .., address], Some(host)) => host.address = address.parse().ok(),
            _ => {}
        }
        resource
            .ports
            .extend(words.iter().filter_map(|word| Some(word.parse::<SocketAddr>().ok()?.port())));
    }
    all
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
