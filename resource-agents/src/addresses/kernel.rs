//! Reads, changes and announces the addresses of a set.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crm_netlink::{Request, route};
use nix::libc;

use super::change::{self, Present, Step};
use super::entry::Entry;
use crate::declare::{Code, Failure};
use crate::ipaddr2::announce::Announcer;
use crate::ipaddr2::netlink::{Link, Netlink, Plan, addition};
use crate::ipaddr2::network::broadcast_address;
use crate::ipaddr2::{open, promote_secondaries, with_step};

/// A second batch puts back what the kernel has removed together with a primary address.
const BATCHES: usize = 2;

/// A netlink socket, and the interfaces that the last list named.
pub struct Kernel {
    netlink: Netlink,
    links: BTreeMap<String, Link>,
    announcer: Announcer,
}

/// The addresses by themselves.
pub fn entries(present: &[Present]) -> Vec<Entry> {
    present.iter().map(|it| it.entry.clone()).collect()
}

impl Kernel {
    /// Opens one.
    pub fn open() -> Result<Self, Failure> {
        Ok(Self { netlink: open()?, links: BTreeMap::new(), announcer: Announcer::default() })
    }

    fn look_up(&mut self, entries: &[Entry]) -> Result<(), Failure> {
        self.links.clear();
        let names: BTreeSet<&str> = entries.iter().map(|entry| &*entry.nic).collect();
        for name in names.into_iter().filter(|name| !name.is_empty()) {
            let link = with_step(self.netlink.link(name), || format!("looking up {name}"))?;
            self.links.extend(link.map(|link| (name.to_owned(), link)));
        }
        Ok(())
    }

    /// Fails if an interface does not exist.
    pub fn require_links(&mut self, entries: &[Entry]) -> Result<(), Failure> {
        self.look_up(entries)?;
        let absent = entries.iter().find(|entry| !self.links.contains_key(&entry.nic));
        absent.map_or(Ok(()), |Entry { nic, .. }| {
            Err(Failure::new(Code::Args, format!("this node has no network interface \"{nic}\"")))
        })
    }

    /// All addresses on the interfaces of these entries, in their families.
    pub fn present(&mut self, entries: &[Entry]) -> Result<Vec<Present>, Failure> {
        self.look_up(entries)?;
        let names: BTreeMap<_, _> = self.links.iter().map(|(name, it)| (it.index, name)).collect();
        let mut all = Vec::new();
        for family in [IpAddr::from(Ipv4Addr::UNSPECIFIED), Ipv6Addr::UNSPECIFIED.into()] {
            if entries.iter().any(|entry| entry.ip.is_ipv4() == family.is_ipv4()) {
                let found =
                    with_step(self.netlink.addresses(family), || "listing addresses".into())?;
                all.extend(found.into_iter().filter_map(|it| {
                    let entry = Entry::plain(it.ip, it.prefix, names.get(&it.index)?);
                    Some(Present { entry, is_secondary: it.secondary })
                }));
            }
        }
        Ok(all)
    }

    /// Adds `wanted` and removes `dropped`, until the kernel's list agrees. Returns what it has added. The addresses
    /// of an interface that does not exist are left out.
    pub fn establish(
        &mut self,
        wanted: &[Entry],
        mut earlier: &[Entry],
        dropped: &[Entry],
    ) -> Result<Vec<Entry>, Failure> {
        let (all, mut added) = ([wanted, dropped].concat(), Vec::new());
        let (mut refusal, mut batches) = (None, 0);
        loop {
            let present = self.present(&all)?;
            let steps = change::steps(wanted, earlier, dropped, &present);
            let (steps, requests): (Vec<_>, Vec<_>) =
                steps.into_iter().filter_map(|step| Some((step, self.request(step)?))).unzip();
            let Some(first) = steps.first() else { return Ok(added) };
            if batches == BATCHES {
                let unexplained = || format!("{} had no lasting effect", describe(*first));
                return Err(refusal.unwrap_or_else(|| Failure::new(Code::Error, unexplained())));
            }
            self.prepare(&steps);
            let errors =
                with_step(self.netlink.change_all(&requests), || "changing addresses".into())?;
            refusal = errors.into_iter().next().and_then(|(at, error)| {
                with_step::<()>(Err(error), || {
                    steps.get(at).copied().map(describe).unwrap_or_default()
                })
                .err()
            });
            added.extend(steps.iter().filter_map(|step| match step {
                Step::Add(entry) => Some((*entry).clone()),
                Step::Remove(_) => None,
            }));
            (earlier, batches) = (&[], batches + 1);
        }
    }

    /// Switches on the interfaces that are off, as IPaddr2 does at a start.
    pub fn switch_on(&mut self) -> Result<(), Failure> {
        self.links.values().try_for_each(|link| {
            with_step(self.netlink.set_up(link.index), || format!("bringing {} up", link.name))
        })
    }

    fn prepare(&self, steps: &[Step<'_>]) {
        let primaries = steps.iter().filter_map(|step| match step {
            Step::Remove(it) if it.entry.ip.is_ipv4() && !it.is_secondary => Some(&it.entry.nic),
            _ => None,
        });
        let links = primaries.collect::<BTreeSet<_>>().into_iter();
        for link in links.filter_map(|name| self.links.get(name)) {
            promote_secondaries(link);
        }
    }

    fn request(&self, step: Step<'_>) -> Option<Request> {
        Some(match step {
            Step::Add(entry) => {
                addition(&self.plan(entry)?, (entry.ip.is_ipv6(), entry.noprefixroute))
            }
            Step::Remove(Present { entry, .. }) => {
                let index = self.links.get(&entry.nic)?.index;
                route::address(libc::RTM_DELADDR, entry.ip, entry.prefix, index)
            }
        })
    }

    fn plan(&self, entry: &Entry) -> Option<Plan> {
        let link = self.links.get(&entry.nic)?;
        Some(Plan {
            ip: entry.ip,
            prefix: entry.prefix,
            nic: link.name.clone(),
            index: link.index,
            hardware: link.hardware.clone(),
            broadcast: match entry.ip {
                IpAddr::V4(ip) => entry.broadcast.or(broadcast_address(ip, entry.prefix)),
                IpAddr::V6(_) => None,
            },
            label: entry.full_label(),
            preferred: entry.preferred,
        })
    }

    /// Announces those of the entries that are on this node, and returns their number.
    pub fn announce(&mut self, wanted: &[Entry]) -> Result<usize, Failure> {
        let present = self.present(wanted)?;
        let here: BTreeSet<_> = present.iter().map(|it| (it.entry.ip, &it.entry.nic)).collect();
        let own = wanted.iter().filter(|entry| here.contains(&(entry.ip, &entry.nic)));
        let plans: Vec<Plan> = own.filter_map(|entry| self.plan(entry)).collect();
        self.announcer.all(&plans);
        Ok(plans.len())
    }
}

fn describe(step: Step<'_>) -> String {
    match step {
        Step::Add(entry) => format!("adding {}", entry.place()),
        Step::Remove(it) => format!("removing {}", it.entry.place()),
    }
}
