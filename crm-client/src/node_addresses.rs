//! Resources that would manage the address with which a node takes part in the ring.
//!
//! A probe finds such a resource running, so nothing looks wrong until it is stopped and takes the address with it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crm_core::agents::{Facts, Manages};
use crm_core::cib::Element;
use crm_core::cib::attributes::value_of;
use crm_language::message::Message;
use crm_messaging::config::ClusterConf;

/// The address resources of a `configuration` element.
fn managed(configuration: &Element) -> BTreeSet<(&str, IpAddr)> {
    let resources = configuration.child("resources").into_iter().flat_map(Element::descendants);
    resources
        .filter(|resource| {
            resource.name() == "primitive"
                && Facts::of_element(resource).manages == Manages::Address
        })
        .filter_map(|it| Some((it.id()?, value_of(it, "ip")?.parse().ok()?)))
        .collect()
}

/// A warning for each such resource that `after` has added. `conf` is called only if it has a new address.
pub(crate) fn newly_managed(
    before: &Element,
    after: &Element,
    conf: impl FnOnce() -> Option<ClusterConf>,
) -> Vec<Message> {
    let new = &managed(after) - &managed(before);
    let Some(conf) = (!new.is_empty()).then(conf).flatten() else { return Vec::new() };
    let warning = |(id, address): (&str, IpAddr)| {
        let is_same = |text: &String| text.parse() == Ok(address);
        let node = &conf.nodes.iter().find(|node| node.addresses.iter().any(is_same))?.name;
        let text =
            format!("{id} manages {address}, which is the address of {node} in cluster.conf");
        Some(Message::warning(text).help(format!(
            "stopping, changing or deleting {id} would remove that address, and {node} could then be fenced"
        )))
    };
    new.into_iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::*;

    fn with_address(address: &str) -> Element {
        parse(&format!(
            "<configuration><resources><group id='g'><primitive id='vip' class='ocf' provider='crm' type='IPaddr2'><instance_attributes id='a'>\
             <nvpair id='p' name='ip' value='{address}'/></instance_attributes></primitive></group></resources></configuration>"
        ))
        .unwrap()
    }

    #[test]
    fn only_a_new_resource_with_the_address_of_a_node_is_reported() {
        let conf = "nodelist {\nnode {\nname: n1\nnodeid: 1\nring0_addr: 192.0.2.11\nring1_addr: 2001:db8::1\n}\n}\n";
        let conf = || Some(ClusterConf::parse("cluster.conf", conf).unwrap());
        let warnings =
            |before, after| newly_managed(&with_address(before), &with_address(after), conf).len();
        assert_eq!(warnings("192.0.2.100", "192.0.2.11"), 1);
        assert_eq!(warnings("192.0.2.100", "2001:DB8:0::1"), 1);
        assert_eq!(warnings("192.0.2.11", "192.0.2.11"), 0);
        assert_eq!(warnings("192.0.2.11", "192.0.2.110"), 0);
    }
}
