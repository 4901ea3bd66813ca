//! Finds out whether a peer is silent because this node's links have all lost their carrier.
//!
//! Such a node yields in a fence race. With `totem.isolate_without_carrier`, it also does not wait for the failure timeout.

use std::net::IpAddr;
use std::sync::Arc;

use nix::net::if_::InterfaceFlags;

use super::super::handle::{Command, Shared};
use super::super::net::to_std;
use crate::group::NodeId;

/// Publishes the finding, and gives up `suspect`, if none of this node's ring addresses is on an interface with a carrier.
///
/// Listing the interfaces can block, so another thread does it. If that fails, the failure timeout applies.
pub(super) fn check(suspect: Option<NodeId>, own: Vec<IpAddr>, shared: Arc<Shared>) {
    let look = move || match interfaces() {
        Ok(interfaces) if is_unplugged(&own, &interfaces) => {
            shared.update_stats(|stats| stats.is_unplugged = true);
            let Some(suspect) = suspect else { return };
            tracing::warn!(
                crm.kind = "link",
                "no link has a carrier, so the failure timeout for node {suspect} is not awaited"
            );
            shared.command(Command::DeclareDead(suspect));
        }
        Ok(_) => {}
        Err(error) => tracing::warn!("cannot list the network interfaces: {error}"),
    };
    if let Err(error) =
        std::thread::Builder::new().name("carrier".into()).stack_size(256 << 10).spawn(look)
    {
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
    // The loopback interface serves a whole network, but lists only one address.
    !own.iter().any(IpAddr::is_loopback)
        && !interfaces.iter().any(|(address, has_carrier)| *has_carrier && own.contains(address))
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
