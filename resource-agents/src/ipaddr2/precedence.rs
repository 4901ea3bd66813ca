//! Keeps a restored address from becoming the source of the node's outgoing connections.
//!
//! The kernel makes the first IPv4 address of a network its primary one. A network manager removes all addresses of an
//! interface and then adds the node's own, and a watcher may be faster. The restored addresses are then removed once
//! more, so that their next restoration puts them behind the node's own.

use std::net::{IpAddr, Ipv4Addr};

use super::kernel::{link_by_index, promote_secondaries, with_step};
use super::netlink::{Address, Netlink};
use super::network::broadcast_address;
use crate::declare::Failure;

/// What a watcher knows about the order of the addresses.
pub struct Precedence {
    /// The addresses that were primary when the watcher started.
    primaries: Vec<IpAddr>,
    state: State,
}

/// A watcher gives way once for each removal by something else, so that two watchers cannot do so in turn for ever.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Settled,
    Restored,
    GivingWay,
}

impl Precedence {
    /// Records the present order.
    pub fn observe(netlink: &mut Netlink) -> Result<Self, Failure> {
        let addresses = list(netlink)?;
        let primaries = addresses.iter().filter(|address| !address.secondary);
        Ok(Self { primaries: primaries.map(|address| address.ip).collect(), state: State::Settled })
    }

    /// The watcher has added a missing address.
    pub fn on_restored(&mut self) {
        self.state = match self.state {
            State::GivingWay => State::Settled,
            State::Settled | State::Restored => State::Restored,
        };
    }

    /// Removes the watched addresses that have overtaken a primary one. The caller restores them.
    pub fn give_way(
        &mut self,
        netlink: &mut Netlink,
        is_watched: impl Fn(IpAddr) -> bool,
    ) -> Result<(), Failure> {
        if self.state != State::Restored {
            return Ok(());
        }

        let addresses = list(netlink)?;
        let is_overtaken = |address: &Address| {
            address.secondary && self.primaries.contains(&address.ip) && !is_watched(address.ip)
        };

        for (position, address) in addresses.iter().enumerate() {
            let mut later = addresses[position..].iter().filter(|other| is_overtaken(other));
            if !is_watched(address.ip) || !later.any(|other| is_same_network(address, other)) {
                continue;
            }

            // By default, the kernel would remove the node's own address together with the primary one.
            let Some(link) = link_by_index(netlink, address.index)? else { continue };
            if promote_secondaries(&link) {
                with_step(netlink.delete_address(address), || format!("removing {}", address.ip))?;
                self.state = State::GivingWay;
            }
        }
        Ok(())
    }
}

/// The IPv4 addresses, in the order in which the kernel would make them primary.
fn list(netlink: &mut Netlink) -> Result<Vec<Address>, Failure> {
    with_step(netlink.addresses(Ipv4Addr::UNSPECIFIED.into()), || "listing addresses".to_owned())
}

fn is_same_network(one: &Address, other: &Address) -> bool {
    let network = |address: &Address| match address.ip {
        IpAddr::V4(ip) => broadcast_address(ip, address.prefix),
        IpAddr::V6(_) => None,
    };
    (one.index, one.prefix, network(one)) == (other.index, other.prefix, network(other))
}
