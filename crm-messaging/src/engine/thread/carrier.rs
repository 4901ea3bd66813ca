//! `totem.isolate_without_carrier`: a node whose links have all lost their carrier does not wait for silent peers.

use std::net::IpAddr;
use std::sync::Arc;

use nix::net::if_::InterfaceFlags;

use super::super::handle::{Command, Shared};
use super::super::net::to_std;
use crate::group::NodeId;

/// Gives up `suspect` if none of this node's ring addresses is on an interface with a carrier.
///
/// Listing the interfaces can block, so another thread does it. If that fails, the failure timeout applies.
pub(super) fn check(suspect: NodeId, own: Vec<IpAddr>, shared: Arc<Shared>) {
    let look = move || match interfaces() {
        Ok(interfaces) if is_unplugged(&own, &interfaces) => {
            tracing::warn!(
                crm.kind = "link",
                "no link has a carrier, so the failure timeout for node {suspect} is not awaited"
            );
            shared.command(Command::DeclareDead(suspect));
        }
        Ok(_) => {}
        Err(error) => tracing::warn!("cannot list the network interfaces: {error}"),
    };
    if let Err(error) = std::thread::Builder::new().name("carrier".into()).spawn(look) {
        tracing::warn!("cannot check the carrier of the links: {error}");
    }
}

/// Every address of this machine, and whether its interface has a carrier.
fn interfaces() -> nix::Result<Vec<(IpAddr, bool)>> {
    let addresses = nix::ifaddrs::getifaddrs()?.filter_map(|entry| {
        let address = to_std(entry.address.as_ref()?)?.ip();
        Some((address, entry.flags.contains(InterfaceFlags::IFF_RUNNING)))
    });
    Ok(addresses.collect())
}

fn is_unplugged(own: &[IpAddr], interfaces: &[(IpAddr, bool)]) -> bool {
    !interfaces.iter().any(|(address, has_carrier)| *has_carrier && own.contains(address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_carriers_of_ring_links_count() {
        let [first, second, other] = [1, 2, 3].map(|host| IpAddr::from([192, 0, 2, host]));
        let own = [first, second];
        assert!(!is_unplugged(&own, &[(first, false), (second, true)]));
        assert!(is_unplugged(&own, &[(first, false), (second, false), (other, true)]));
        assert!(is_unplugged(&own, &[(other, true)]));
    }
}
