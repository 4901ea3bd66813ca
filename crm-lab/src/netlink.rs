//! The few network changes the lab makes, over rtnetlink.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::{AsRawFd, BorrowedFd};

use crm_netlink::route::{self, named};
use crm_netlink::{Answer, Connection, NETLINK_ROUTE, NLM_F_CREATE, NLM_F_EXCL, Request, Writer};
use nix::libc;

use crate::{Doing, LabError, Result};

/// A conversation with the network of the namespace in which it was opened.
pub(crate) struct Netlink {
    connection: Connection,
}

impl Netlink {
    pub(crate) fn open() -> Result<Netlink> {
        Ok(Netlink {
            connection: Connection::open(NETLINK_ROUTE).doing("opening a netlink socket")?,
        })
    }

    /// Creates a bridge and switches it on.
    ///
    /// It gets an address of its own: by default it would take that of a port, and change it
    /// whenever a host comes or goes, so that others would send into the void until their
    /// neighbour tables notice.
    pub(crate) fn add_bridge(&mut self, name: &str, hardware: [u8; 6]) -> Result<()> {
        let bridge = route::new_bridge(named(name).put(libc::IFLA_ADDRESS, hardware));
        self.change(&bridge, &format!("creating the switch {name}"))?;
        self.set_up(name, true)
    }

    /// Creates a cable: `port` on the bridge here, `far` in the namespace behind `namespace`.
    pub(crate) fn add_cable(
        &mut self,
        bridge: &str,
        port: &str,
        far: &str,
        namespace: BorrowedFd<'_>,
    ) -> Result<()> {
        let near = named(port).put(libc::IFLA_MASTER, self.index(bridge)?.to_ne_bytes());
        let far = named(far).put(libc::IFLA_NET_NS_FD, namespace.as_raw_fd().to_ne_bytes());
        self.change(&route::new_veth(near, &far), &format!("plugging in the cable {port}"))?;
        self.set_up(port, true)
    }

    /// Moves a port to another bridge.
    pub(crate) fn set_bridge(&mut self, port: &str, bridge: &str) -> Result<()> {
        let master = Writer::default().put(libc::IFLA_MASTER, self.index(bridge)?.to_ne_bytes());
        let request = route::link(libc::RTM_SETLINK, self.index(port)?, master);
        self.change(&request, &format!("moving {port} to {bridge}"))
    }

    /// Takes a cable away, both ends at once; none may be there any more.
    pub(crate) fn remove(&mut self, port: &str) -> Result<()> {
        let Ok(index) = self.index(port) else { return Ok(()) };
        let request = route::link(libc::RTM_DELLINK, index, Writer::default());
        match self.change(&request, &format!("unplugging {port}")) {
            // The kernel was faster: it takes a cable away with the namespace at its other end.
            Err(_) if self.index(port).is_err() => Ok(()),
            done => done,
        }
    }

    /// Switches an interface on or off.
    pub(crate) fn set_up(&mut self, name: &str, up: bool) -> Result<()> {
        let request = route::switch(self.index(name)?, Writer::default(), up);
        self.change(&request, &format!("switching {name} {}", if up { "on" } else { "off" }))
    }

    /// Adds an IPv4 address to an interface.
    pub(crate) fn add_address(&mut self, name: &str, address: Ipv4Addr, prefix: u8) -> Result<()> {
        let mut request =
            route::address(libc::RTM_NEWADDR, address.into(), prefix, self.index(name)?);
        let broadcast = u32::from(address) | u32::MAX.checked_shr(u32::from(prefix)).unwrap_or(0);
        request.attributes = request.attributes.put(libc::IFA_BROADCAST, broadcast.to_be_bytes());
        request.flags |= NLM_F_CREATE | NLM_F_EXCL;
        self.change(&request, &format!("adding {address} to {name}"))
    }

    /// All addresses of the namespace.
    pub(crate) fn addresses(&mut self) -> Result<Vec<IpAddr>> {
        let mut found = Vec::new();
        for family in [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()] {
            self.ask(&route::addresses(family), "listing addresses", &mut |_, attributes| {
                found.extend(route::ip(&attributes, libc::IFA_LOCAL));
                Ok(())
            })?;
        }
        Ok(found)
    }

    fn index(&mut self, name: &str) -> Result<u32> {
        let (what, mut index) = (format!("looking up {name}"), None);
        self.ask(&route::link(libc::RTM_GETLINK, 0, named(name)), &what, &mut |header, _| {
            index = route::index(header);
            Ok(())
        })?;
        index.ok_or_else(|| LabError::Netlink { what, reason: "no such interface".into() })
    }

    fn change(&mut self, request: &Request, what: &str) -> Result<()> {
        self.ask(request, what, &mut |_, _| Ok(()))
    }

    fn ask(&mut self, request: &Request, what: &str, answer: Answer<'_>) -> Result<()> {
        let outcome = self.connection.ask(request, answer);
        outcome.map_err(|error| LabError::Netlink { what: what.into(), reason: error.to_string() })
    }
}
