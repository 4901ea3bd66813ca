//! Writes out what Corosync would have assumed for a corosync.conf, so that the cluster behaves as before.

use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs as _};
use std::time::Duration;

use crm_messaging::config::{ClusterConf, DEFAULT_PORT, Editor, TotemConf, entries};
use crm_messaging::totem::Timing;

/// The default `token` of Corosync 3.1. Earlier releases have a shorter one.
pub(super) const COROSYNC_TOKEN: Duration = Duration::from_secs(3);

/// The IPv4 address of a host, unless it is a loopback address, which would differ among the nodes.
pub(super) fn resolve(host: &str) -> Option<Ipv4Addr> {
    (host, DEFAULT_PORT).to_socket_addrs().ok()?.find_map(|address| match address.ip() {
        IpAddr::V4(ip) if !ip.is_loopback() => Some(ip),
        _ => None,
    })
}

/// Gives each node that has only a host name the ID that its address would give it, as Corosync 2 does.
pub(super) fn with_node_ids(text: &str, resolve: impl Fn(&str) -> Option<Ipv4Addr>) -> String {
    let (all, mut editor) = (entries(text), Editor::new(text));
    for address in all.iter().filter(|entry| entry.path == "nodelist.node.ring0_addr") {
        let has_id =
            all.iter().any(|it| it.block == address.block && it.path == "nodelist.node.nodeid");
        if !has_id
            && address.value.parse::<IpAddr>().is_err()
            && let Some(ip) = resolve(&address.value)
        {
            editor.add_below(address, "nodeid", &(ip.to_bits() & 0x7fff_ffff).max(1).to_string());
        }
    }
    editor.apply()
}

/// The text with Corosync's `token`, if it sets no timeout and this program's default would be shorter.
pub(super) fn with_token(conf: &ClusterConf) -> Option<String> {
    let totem = Some(&conf.totem).filter(|it| it.token.is_none() && it.profile.is_none())?;
    // Written out, the timeout grows with the number of nodes as it does there.
    let theirs = TotemConf { token: Some(COROSYNC_TOKEN), ..totem.clone() };
    let [ours, theirs] =
        [totem, &theirs].map(|it| Timing::from_conf(it, conf.nodes.len()).dead_after);
    let mut editor = Editor::new(conf.text());
    editor.add("totem.token", &COROSYNC_TOKEN.as_millis().to_string(), None).ok()?;
    (ours < theirs).then(|| editor.apply())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(totem: &str, nodes: usize) -> ClusterConf {
        let nodes: String =
            (1..=nodes).map(|id| format!("node {{\nring0_addr: n{id}\n}}\n")).collect();
        let text = format!("totem {{\n{totem}\n}}\nnodelist {{\n{nodes}}}\n");
        let resolve = |host: &str| Some(Ipv4Addr::new(192, 0, 2, host[1..].parse().ok()?));
        ClusterConf::parse("corosync.conf", &with_node_ids(&text, resolve)).unwrap()
    }

    #[test]
    fn a_host_name_gets_the_id_that_its_address_would_get() {
        let literal =
            ClusterConf::parse("f", "nodelist {\nnode {\nring0_addr: 192.0.2.2\n}\n}\n").unwrap();
        assert_eq!(conf("", 2).nodes[1].id, literal.nodes[0].id);
    }

    #[test]
    fn no_node_is_declared_failed_sooner_than_under_corosync() {
        for (totem, nodes, millis) in [
            ("", 2, 3300),
            ("", 3, 3650),
            ("", 16, 12_100),
            ("token: 1000", 2, 1000),
            ("profile: default", 5, 3300),
        ] {
            let before = conf(totem, nodes);
            let after =
                with_token(&before).map_or(before, |text| ClusterConf::parse("f", &text).unwrap());
            assert_eq!(
                Timing::from_conf(&after.totem, nodes).dead_after.as_millis(),
                millis,
                "{totem} {nodes}"
            );
        }
    }
}
