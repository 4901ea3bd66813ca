//! Which links use multicast or broadcast: `transport`, `mcastaddr`, `broadcast` and `ttl`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use ring::digest::{SHA256, digest};

use super::reader::Reader;
use super::syntax::Section;
use super::{Diagnostic, Multicast};

impl Reader {
    /// A wrong value does not keep the daemon from starting.
    pub(super) fn multicast(&mut self, root: &Section, name: &str) -> BTreeMap<usize, Multicast> {
        let before = self.errors.len();
        let hash = digest(&SHA256, name.as_bytes());
        let usual =
            Multicast { written: None, cluster: [hash.as_ref()[0], hash.as_ref()[1]], ttl: 1 };
        let transport = root.named("totem").filter_map(|totem| totem.setting("transport")).last();
        // Corosync 1 and 2 take `udp` if nothing is written, Corosync 3 takes `knet`: the address tells which is meant.
        let is_udp = transport.map(|transport| transport.value == "udp");
        let mut links = BTreeMap::new();
        if is_udp == Some(true) {
            links.insert(0, usual);
        }
        for interface in root.named("totem").flat_map(|totem| totem.named("interface")) {
            let written = self.group_address(interface);
            if is_udp.unwrap_or(written.is_some()) {
                let ttl = self.number(interface, "ttl", 0..=255).unwrap_or(usual.ttl);
                links.insert(self.link_number(interface), Multicast { written, ttl, ..usual });
                continue;
            }
            for setting in
                ["mcastaddr", "broadcast", "ttl"].iter().filter_map(|key| interface.setting(key))
            {
                let message = format!("`{}` has no effect: this link uses unicast", setting.key);
                self.remarks.push(Diagnostic::note(setting.key_span.clone(), message));
            }
        }
        self.forgive(before);
        links
    }

    fn group_address(&mut self, interface: &Section) -> Option<IpAddr> {
        if self.flag(interface, "broadcast", false) {
            return Some(Ipv4Addr::BROADCAST.into());
        }
        let setting = interface.setting("mcastaddr")?;
        let address = setting.value.parse().ok().filter(IpAddr::is_multicast);
        if address.is_none() {
            self.error(
                setting,
                "`mcastaddr` must be a multicast address, such as 239.255.1.1 or ff15::1",
            );
        }
        address
    }
}
