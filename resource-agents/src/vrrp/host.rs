//! What a router knows about its own node: checks, links, addresses, and whether it can speak VRRP.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::{fmt, io};

use super::Settings;
use super::election::Local;
use super::socket::{Endpoint, Sockets};
use super::track::{self, Health};
use crate::addresses::entry::Entry;
use crate::addresses::record;
use crate::check::Verdict;
use crate::declare::Context;
use crate::ipaddr2::announce::Announcer;
use crate::ipaddr2::netlink::{Address, Link, Netlink, Plan, is_link_local};
use crate::ipaddr2::restore;
use crate::state::StateFile;

/// Why a router that must speak VRRP cannot. It would not hear a master, so this is a fault.
pub enum Deafness {
    /// This interface does not exist.
    Interface(String),
    /// It has no address of its own.
    Address(String),
    /// The node does not have the configured source address.
    Source(IpAddr),
    /// The sockets cannot be opened.
    Socket(io::Error),
}

impl Deafness {
    /// Its name and subject in the node attribute, from which `crm status` reads them.
    pub fn word(&self) -> String {
        match self {
            Self::Interface(name) => format!("interface,{name}"),
            Self::Address(name) => format!("address,{name}"),
            Self::Source(ip) => format!("source,{ip}"),
            Self::Socket(_) => "socket,".to_owned(),
        }
    }
}

impl fmt::Display for Deafness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interface(name) => write!(f, "there is no interface {name} for VRRP"),
            Self::Address(name) => write!(f, "{name} has no address of its own for VRRP"),
            Self::Source(ip) => write!(f, "this node does not have the source address {ip}"),
            Self::Socket(error) => write!(f, "cannot open the sockets for VRRP: {error}"),
        }
    }
}

/// What is known about this node.
pub struct Host<'a> {
    /// The parameters as they were given.
    pub context: &'a Context,
    /// The parameters, checked.
    pub settings: Settings,
    /// The interface and the source address, if there are both.
    pub endpoint: Option<Endpoint>,
    /// Open while VRRP is spoken.
    pub sockets: Option<Sockets>,
    /// Why they are not, although they should be.
    pub deafness: Option<Deafness>,
    netlink: Netlink,
    /// The virtual addresses that are on this node.
    held: Vec<Address>,
    holds: bool,
}

impl<'a> Host<'a> {
    /// For a router that `continues` the work of a master, a part of the addresses is enough: the list may have grown.
    pub fn new(context: &'a Context, mut settings: Settings, continues: bool) -> io::Result<Self> {
        let mut netlink = Netlink::open()?;
        let link = context.text("interface").map(|name| netlink.link(name)).transpose()?;
        if let Some((group, link)) = settings.group.as_mut().zip(link.flatten()) {
            group.fit(link.mtu);
        }
        let (endpoint, sockets, deafness, held) = (None, None, None, Vec::new());
        Ok(Self { context, settings, endpoint, sockets, deafness, netlink, held, holds: continues })
    }

    /// Looks at everything again.
    pub fn observe(&mut self) -> io::Result<Health> {
        for track in &mut self.settings.tracks {
            track.verdict = match track.is_interface {
                true if self.netlink.is_up(&track.name)? => Some(Verdict::Passed),
                true => Some(Verdict::Failed),
                // The last verdict of a check that has stopped remains.
                false => Verdict::of(self.context, &track.name).or(track.verdict),
            };
        }
        let addresses = self.netlink.addresses(self.settings.family)?;
        let set = self.context.text("resource").and_then(|id| record::of(self.context, id));
        self.find_held(&addresses, set.as_deref())?;
        let link =
            self.context.text("interface").map(|name| self.netlink.link(name)).transpose()?;
        let endpoint = self.find_endpoint(link.flatten(), &addresses);
        self.endpoint = endpoint.as_ref().ok().copied();
        self.deafness = self.settings.group.is_some().then(|| self.open(endpoint).err()).flatten();
        let mut health = track::add_up(self.settings.priority, &self.settings.tracks);
        if let Some(deafness) = &self.deafness {
            health.is_faulty = true;
            health.explanation = format!("{deafness}; {}", health.explanation);
        }
        Ok(health)
    }

    /// The interface on which an address counts. A list that no set shares does not tell, and so any will do, except for
    /// a link-local address, which other routers may have on other links.
    fn interface_of<'e>(&self, entry: &'e Entry) -> Option<&'e str>
    where
        'a: 'e,
    {
        let is_bound = self.context.text("resource").is_some() || is_link_local(entry.ip);
        let own = self.context.text("interface").filter(|_| is_bound);
        Some(&*entry.nic).filter(|name| !name.is_empty()).or(own)
    }

    /// `set` is the list of the resource that has the addresses, if that is active here.
    fn find_held(&mut self, addresses: &[Address], set: Option<&[Entry]>) -> io::Result<()> {
        let entries = set.unwrap_or(&self.settings.addresses);
        let places: Vec<_> = entries.iter().map(|it| (it.ip, self.interface_of(it))).collect();
        let mut indexes = BTreeMap::new();
        for name in places.iter().filter_map(|(_, name)| *name).collect::<BTreeSet<_>>() {
            indexes.insert(name, self.netlink.link(name)?.map(|link| link.index));
        }
        let mut by_ip: BTreeMap<IpAddr, Vec<&Address>> = BTreeMap::new();
        addresses.iter().for_each(|address| by_ip.entry(address.ip).or_default().push(address));
        // Until a takeover is complete, the addresses may be on the interface that keepalived's use_vmac has created.
        let candidates = places.iter().filter_map(|(ip, _)| by_ip.get(ip)).flatten();
        let mut lower = BTreeMap::new();
        for index in candidates.map(|it| it.index).collect::<BTreeSet<_>>() {
            lower.insert(index, self.netlink.link_by_index(index)?.and_then(|link| link.lower));
        }
        let find = |(ip, name): &(IpAddr, Option<&str>)| {
            by_ip.get(ip)?.iter().copied().find(|address| match name {
                Some(name) => indexes[name]
                    .is_some_and(|it| it == address.index || lower[&address.index] == Some(it)),
                None => !address.is_on_loopback(),
            })
        };
        let context = self.context;
        let is_here = |place: &(IpAddr, Option<&str>)| {
            find(place).is_some() || restore::is_kept(context, place.0, place.1.unwrap_or_default())
        };
        // The interface of a link-local address may be a guess, so the other addresses decide if there are any.
        let has_global = places.iter().any(|(ip, _)| !is_link_local(*ip));
        let mut signs = places.iter().filter(|(ip, _)| is_link_local(*ip) != has_global);
        self.holds = match context.text("follow") {
            Some(dummy) => {
                let file = StateFile::in_place(context, &format!("Dummy-{dummy}.state"));
                file.read().is_ok_and(|state| state.is_some())
            }
            None if set.is_some() => true,
            // All of them make a master, and it remains one until the last has gone.
            None if self.holds => signs.any(is_here),
            None => signs.all(is_here),
        };
        self.held = places.iter().filter_map(find).cloned().collect();
        Ok(())
    }

    fn find_endpoint(
        &self,
        link: Option<Link>,
        addresses: &[Address],
    ) -> Result<Endpoint, Deafness> {
        let name = || self.context.text("interface").unwrap_or_default().to_owned();
        let link = link.ok_or_else(|| Deafness::Interface(name()))?;
        // No socket can be bound to an address before its duplicate detection has ended.
        let mut usable = addresses.iter().filter(|it| !it.tentative && !it.dad_failed);
        if let Some(source) = self.settings.source {
            let found = usable.any(|address| address.ip == source);
            return found.then_some((link.index, source)).ok_or(Deafness::Source(source));
        }
        let listed = self.settings.addresses.iter().map(|entry| entry.ip);
        let moving: BTreeSet<IpAddr> = listed.chain(self.held.iter().map(|it| it.ip)).collect();
        let own = usable.filter(|it| it.index == link.index && !moving.contains(&it.ip));
        let is_multicast = self.settings.destinations.iter().any(IpAddr::is_multicast);
        let best = own.map(|it| it.ip).min_by_key(|ip| is_link_local(*ip) != is_multicast);
        best.map(|source| (link.index, source)).ok_or_else(|| Deafness::Address(name()))
    }

    /// Follows the interface, which may be recreated or get another address.
    fn open(&mut self, endpoint: Result<Endpoint, Deafness>) -> Result<(), Deafness> {
        self.sockets.take_if(|sockets| Some(sockets.endpoint) != self.endpoint);
        let endpoint = endpoint?;
        if self.sockets.is_none() {
            let interface = self.context.text("interface").unwrap_or_default();
            let sockets = Sockets::open(interface, endpoint, &self.settings.destinations);
            self.sockets = Some(sockets.map_err(Deafness::Socket)?);
        }
        Ok(())
    }

    /// The input of the election.
    pub fn local(&self, health: &Health) -> Local {
        let source = self.endpoint.map(|(_, source)| source);
        Local { priority: health.priority, is_faulty: health.is_faulty, holds: self.holds, source }
    }

    /// Tells the neighbours again where the addresses are, after another node has claimed them.
    pub fn announce(&mut self) {
        let indexes: BTreeSet<u32> = self.held.iter().map(|address| address.index).collect();
        let link = |index| Some((index, self.netlink.link_by_index(index).ok()??));
        let links: BTreeMap<u32, Link> = indexes.into_iter().filter_map(link).collect();
        let plan = |address: &Address| Some(Plan::of(address, links.get(&address.index)?));
        let plans: Vec<Plan> = self.held.iter().filter_map(plan).collect();
        // Closing a packet socket can take seconds.
        std::thread::spawn(move || Announcer::default().all(&plans));
    }
}
