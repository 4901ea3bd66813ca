//! What the ring's thread acts on: sockets, disk and the layer above.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use nix::errno::Errno;

use super::super::StartError;
use super::super::disk::Disk;
use super::super::events::EventSender;
use super::super::handle::{Command, Shared};
use super::super::net::{Group, Link};
use super::super::peers::Peers;
use super::super::station::Outside;
use super::addresses::{Own, Presence};
use super::{arp, carrier};
use crate::address::is_missing;
use crate::config::Multicast;
use crate::group::{Event, ListId, NodeId, Silence};
use crate::totem::Effect;

/// Names a socket of the link with that number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Socket {
    /// That of this node's address.
    Own(usize),
    /// That of the multicast or broadcast address.
    Group(usize),
}

#[derive(Debug)]
pub(super) struct Wires {
    pub(super) links: Vec<Link>,
    /// What these are bound to.
    pub(super) own: Vec<Own>,
    /// What cluster.conf says about multicast, and the groups that are joined, by link.
    pub(super) multicast: BTreeMap<usize, Multicast>,
    pub(super) groups: BTreeMap<usize, Group>,
    pub(super) peers: Peers,
    pub(super) disk: Disk,
    pub(super) events: EventSender,
    pub(super) shared: Arc<Shared>,
    /// See [`carrier`].
    pub(super) isolates_without_carrier: bool,
    /// The thread is to go on.
    pub(super) up: bool,
}

impl Outside for Wires {
    fn send(&mut self, to: NodeId, link: usize, packets: &[u8], segment: usize) {
        let is_usable = self.own.get(link).is_some_and(|own| own.presence != Presence::Awaited);
        let Some(socket) = self.links.get_mut(link).filter(|_| is_usable) else { return };
        for address in self.peers.routes(to, link) {
            socket.send(address, packets, segment);
        }
    }

    fn multicast(&mut self, link: usize, packets: &[u8], segment: usize) {
        if let (Some(socket), Some(group)) = (self.links.get_mut(link), self.groups.get(&link)) {
            socket.send(&group.address, packets, segment);
        }
    }

    fn restored(&mut self) {
        let why = "this machine was restored from a snapshot, so the daemon's state is out of date; \
             the node rejoins when the daemon restarts";
        self.give_up(why.to_owned());
    }

    fn refused(&mut self) {
        self.shared.is_refused.send_replace(true);
    }

    fn announce(&mut self) {
        arp::announce(self.own.iter().map(|own| own.address.ip()));
    }

    fn effect(&mut self, effect: Effect) {
        match effect {
            Effect::Deliver { from, data } => self.events.push(Event::Message { from, data }),
            Effect::Gap => self.events.push(Event::Gap),
            Effect::View(view) => {
                tracing::debug!(?view, "new view");
                self.shared.quorate.store(view.quorate, Ordering::Relaxed);
                if view.members.len() > 1 {
                    self.shared.update_stats(|stats| stats.is_unplugged = false);
                }
                self.events.push(Event::View(view));
            }
            Effect::Silence(silence) => {
                self.check_carrier(silence);
                self.events.push(Event::Silence(silence));
            }
            Effect::Reserve(upto) => {
                self.disk.reserve(upto);
                // A restarted peer begins beyond this node's bound. If a failed disk kept the two apart, the node with that
                // disk would fence the healthy one. Every ring of the two follows the numbers of both.
                if self.is_one_of_two() {
                    self.shared.command(Command::UseNumbers(upto));
                }
            }
            Effect::Ordered { messages, bytes } => self.shared.ordered(messages, bytes),
            Effect::Stopped => self.up = false,
            Effect::Failed => self.give_up("an internal check of the ring has failed".to_owned()),
            // The station seals and sends these.
            Effect::Send { .. } => {}
        }
    }

    fn store(&mut self, electorates: String) {
        self.disk.keep_electorates(electorates);
    }

    fn counts(&mut self, list: ListId) {
        self.events.push(Event::ListInForce(list));
    }
}

impl Wires {
    fn is_one_of_two(&self) -> bool {
        self.peers.links().count() == 1
    }

    fn check_carrier(&self, silence: Silence) {
        match silence {
            Silence::Began { node, .. } => {
                let isolates = self.isolates_without_carrier;
                if isolates || self.is_one_of_two() {
                    let own = self.own.iter().map(|own| own.address.ip()).collect();
                    carrier::check(isolates.then_some(node), own, Arc::clone(&self.shared));
                }
            }
            Silence::Ended { .. } => self.shared.update_stats(|stats| stats.is_unplugged = false),
            Silence::Revised { .. } | Silence::Restarted { .. } | Silence::Paused { .. } => {}
        }
    }

    /// The sockets of a node's addresses.
    pub(super) fn open(addresses: &[SocketAddr]) -> Result<Vec<Link>, StartError> {
        let failed = |address: SocketAddr| move |source| StartError::Socket { address, source };
        addresses.iter().map(|address| Link::open(*address).map_err(failed(*address))).collect()
    }

    /// Joins the groups of the links that have their address and no group yet. Returns what has failed, in words.
    pub(super) fn join_groups(&mut self) -> Vec<String> {
        let mut troubles = Vec::new();
        for (index, (link, own)) in self.links.iter().zip(&self.own).enumerate() {
            let wanted = self.multicast.get(&index).filter(|_| !self.groups.contains_key(&index));
            let Some(multicast) = wanted.filter(|_| own.is_present()) else { continue };
            match link.join(own.address, multicast) {
                Ok(group) => drop(self.groups.insert(index, group)),
                Err(error) => troubles.push(format!(
                    "link {index} cannot use {}: {error}; it uses unicast until `mcastaddr` or \
                     `broadcast` in cluster.conf is corrected",
                    multicast.address(own.address.ip())
                )),
            }
        }
        troubles
    }

    /// Every socket that receives. Groups come first, because messages are sent before the token that counts them.
    pub(super) fn sockets(&self) -> impl Iterator<Item = (Socket, &Link)> {
        let groups =
            self.groups.iter().map(|(link, group)| (Socket::Group(*link), &group.receiver));
        groups
            .chain(self.links.iter().enumerate().map(|(link, socket)| (Socket::Own(link), socket)))
    }

    /// Opens the sockets of addresses that are new. One that cannot be used does not replace one that works.
    pub(super) fn bind(&mut self, addresses: &[SocketAddr]) -> Result<(), String> {
        for (index, &address) in addresses.iter().enumerate() {
            let old = self.own.get(index).copied();
            if old.is_some_and(|old| old.address == address) {
                continue;
            }
            let opened = match old.is_some_and(|old| old.is_present()) && is_missing(address) {
                true => Err(Errno::EADDRNOTAVAIL.into()),
                false => Link::open(address),
            };
            match opened {
                Ok(link) if old.is_some() => {
                    self.links[index] = link;
                    self.groups.remove(&index);
                    self.own[index] = Own::new(index, address);
                }
                Ok(link) => {
                    self.links.push(link);
                    self.own.push(Own::new(index, address));
                }
                Err(error) => {
                    let kept = old.map_or("no link".into(), |old| old.address.to_string());
                    return Err(format!(
                        "cannot receive on {address}, the new address of this node: {error}; \
                         still using {kept}"
                    ));
                }
            }
        }
        self.links.truncate(addresses.len());
        self.own.truncate(addresses.len());
        self.groups.retain(|link, _| *link < addresses.len());
        Ok(())
    }
}
