//! Whether a replicated database would listen on its service address. Many guides bind a server to its node's own address.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crm_core::agents::{Facts, Manages};
use crm_core::cib::Element;
use crm_core::scheduler::model::Cluster;
use resource_agents::mysql::options::Options;

/// What a server has to listen on.
#[derive(Default)]
pub struct Binding {
    pub addresses: Vec<IpAddr>,
    /// The agent's options, which override those of the configuration.
    pub arguments: String,
}

impl Binding {
    /// Why clients could not connect to one of the addresses. A host name or a wildcard may stand for any.
    pub fn obstacle(&self, configured: &Options) -> Option<String> {
        let options = Options(configured.0.clone()).then(&self.arguments);
        let list = options.value("bind-address")?;
        let bound: Vec<IpAddr> =
            list.split(',').map(|word| word.parse().ok()).collect::<Option<_>>()?;

        // The agent reports a server that listens only on loopback.
        if bound.iter().any(IpAddr::is_unspecified) || bound.iter().all(IpAddr::is_loopback) {
            return None;
        }

        let missing = self.addresses.iter().find(|address| !bound.contains(address))?;
        Some(format!(
            "with bind_address={list}, the server refuses clients of {missing} until it is restarted with 0.0.0.0 or ::"
        ))
    }
}

/// The addresses that follow the promoted instance of each clone. One in a group may be meant for another server.
pub fn primary_addresses<'a>(
    cib: &'a Element,
    cluster: &Cluster,
) -> BTreeMap<&'a str, Vec<IpAddr>> {
    let address_of = |id: &str| {
        let resource =
            cluster.resource(id).filter(|&resource| cluster[resource].parent.is_none())?;
        let is_address = Facts::of(&cluster[resource].agent).manages == Manages::Address;
        cluster.params(resource, None).get("ip").filter(|_| is_address)?.parse::<IpAddr>().ok()
    };

    let mut all: BTreeMap<&str, Vec<IpAddr>> = BTreeMap::new();
    let constraints =
        cib.at(&["configuration", "constraints"]).into_iter().flat_map(Element::children);
    for constraint in constraints {
        let follows_primary =
            matches!(constraint.attr("with-rsc-role"), Some("Promoted" | "Master"))
                && constraint.attr("score").is_some_and(|score| !score.starts_with('-'));
        if follows_primary
            && let Some(clone) = constraint.attr("with-rsc")
            && let Some(address) = constraint.attr("rsc").and_then(address_of)
        {
            all.entry(clone).or_default().push(address);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_other_specific_addresses_are_an_obstacle() {
        let is_obstacle = |configured: &str, arguments: &str| {
            let binding = Binding {
                addresses: vec!["192.0.2.9".parse().unwrap()],
                arguments: arguments.into(),
            };
            binding.obstacle(&Options(configured.into())).is_some()
        };

        assert!(is_obstacle("--bind_address=192.0.2.1", ""));
        assert!(!is_obstacle("--bind_address=192.0.2.1", "--bind-address=0.0.0.0"));
        for value in ["*", "::", "db.example", "127.0.0.1", "192.0.2.1,192.0.2.9"] {
            assert!(!is_obstacle(&format!("--bind-address={value}"), ""), "{value}");
        }
    }
}
