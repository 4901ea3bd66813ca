//! Finds the resources that other hosts, or an earlier import, have made for a host's instances.
//!
//! Instances belong together by their addresses and router ID, never by name.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;

use super::VRRP;
use super::read::Instance;
use crate::config::{Config, Index, Pairs, Primitive, Statement, listed_addresses};

/// What two routers have in common.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Common {
    /// An address that is not link-local.
    Address,
    /// A link-local address, which routers commonly have on every link.
    LinkLocal,
    /// The address family.
    Family,
}

/// The signs of a match, the strongest first: what is common, and whether the router ID and the interface are too.
const SIGNS: [(Common, bool, bool); 8] = [
    (Common::Address, true, true),
    (Common::Address, true, false),
    (Common::Address, false, true),
    (Common::Address, false, false),
    (Common::Family, true, true),
    (Common::LinkLocal, true, false),
    (Common::Family, true, false),
    (Common::LinkLocal, false, true),
];

/// What identifies a router on one host.
struct Identity {
    addresses: Vec<IpAddr>,
    params: Pairs,
}

type Key<'a> = (Option<IpAddr>, bool, Option<&'a str>, Option<&'a str>);

impl Identity {
    fn keys(&self, (common, same_id, same_interface): (Common, bool, bool)) -> Vec<Key<'_>> {
        let is_ipv6 = self.addresses.first().is_some_and(IpAddr::is_ipv6);
        let id = self.params.get("router_id").filter(|_| same_id);
        let interface = self.params.get("interface").filter(|_| same_interface);
        if common == Common::Family {
            return vec![(None, is_ipv6, id, interface)];
        }
        let fits = |ip: &&IpAddr| is_link_local(**ip) == (common == Common::LinkLocal);
        self.addresses.iter().filter(fits).map(|ip| (Some(*ip), is_ipv6, id, interface)).collect()
    }
}

fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

/// The addresses that an instance lists in its advertisements.
pub fn advertised(instance: &Instance) -> Vec<IpAddr> {
    instance.addresses.iter().filter(|it| it.is_advertised).map(|it| it.ip).collect()
}

/// The resources so far, as one host has them.
pub struct Known<'a> {
    pub index: Index<'a>,
    /// The group of each member.
    groups: BTreeMap<&'a str, &'a str>,
    /// The group that each score attribute places.
    elected: BTreeMap<&'a str, &'a str>,
    /// The members of groups, by their parameters.
    by_params: BTreeMap<Pairs, Vec<&'a str>>,
    routers: Vec<(&'a Primitive, Identity)>,
}

impl<'a> Known<'a> {
    pub fn new(config: &'a Config, host: &str) -> Self {
        let identity = |router: &'a Primitive| {
            let params = router.params_on(host);
            let addresses = listed_addresses(params.get("addresses").unwrap_or_default()).collect();
            (router, Identity { addresses, params })
        };
        let is_router = |it: &&Primitive| it.agent == VRRP && it.params.get("router_id").is_some();
        let mut known = Self {
            index: config.index(),
            groups: BTreeMap::new(),
            elected: BTreeMap::new(),
            by_params: BTreeMap::new(),
            routers: config.primitives().filter(is_router).map(identity).collect(),
        };
        for statement in &config.statements {
            match statement {
                Statement::Container { kind: "group", id, members, .. } => {
                    known.add_group(id, members, host);
                }
                Statement::Election { group, attributes, .. } => {
                    known.elected.extend(attributes.iter().map(|name| (&**name, &**group)));
                }
                _ => {}
            }
        }
        known
    }

    fn add_group(&mut self, id: &'a str, members: &'a [String], host: &str) {
        self.groups.extend(members.iter().map(|member| (&**member, id)));
        for member in members.iter().filter_map(|it| self.index.primitive(it)) {
            self.by_params.entry(member.params_on(host).sorted()).or_default().push(&member.id);
        }
    }

    /// For each instance, the router that is the same one. None is used twice.
    pub fn twins(&self, instances: &[Instance]) -> Vec<Option<&'a Primitive>> {
        let identity = |it| Identity { addresses: advertised(it), params: it.params.clone() };
        let own: Vec<Identity> = instances.iter().map(identity).collect();
        let (mut twins, mut taken) = (vec![None; own.len()], BTreeSet::new());
        for sign in SIGNS {
            let mut candidates: BTreeMap<Key<'_>, VecDeque<usize>> = BTreeMap::new();
            for (at, (_, it)) in self.routers.iter().enumerate().filter(|it| !taken.contains(&it.0))
            {
                it.keys(sign)
                    .into_iter()
                    .for_each(|key| candidates.entry(key).or_default().push_back(at));
            }
            let mut claims: BTreeMap<Key<'_>, usize> = BTreeMap::new();
            let open = own.iter().zip(&twins).filter(|(_, twin)| twin.is_none());
            open.flat_map(|(it, _)| it.keys(sign))
                .for_each(|key| *claims.entry(key).or_default() += 1);
            for (it, twin) in own.iter().zip(&mut twins).filter(|(_, twin)| twin.is_none()) {
                // Without a common address, only a router ID that leaves no choice counts.
                let keys = it.keys(sign).into_iter();
                let found =
                    keys.filter(|key| key.0.is_some() || claims[key] == 1).find_map(|key| {
                        let queue = candidates.get_mut(&key)?;
                        std::iter::from_fn(|| queue.pop_front()).find(|at| taken.insert(*at))
                    });
                *twin = found.map(|at| self.routers[at].0);
            }
        }
        twins
    }

    /// The group that a resource is in.
    pub fn group_of(&self, member: &str) -> Option<&'a str> {
        self.groups.get(member).copied()
    }

    /// The group that the router with this stem places.
    pub fn group_elected_by(&self, stem: &str) -> Option<&'a str> {
        self.elected.get(&*format!("{stem}-score")).copied()
    }

    /// The members of groups that have exactly these parameters.
    pub fn with_params(&self, params: &Pairs) -> &[&'a str] {
        self.by_params.get(&params.sorted()).map_or(&[], Vec::as_slice)
    }
}
