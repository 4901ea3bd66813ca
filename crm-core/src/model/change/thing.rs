//! Things that can exist only once, such as an address, and the primitives that manage them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use super::identity::Identity;
use super::tree::{Resources, in_order, primitives, resources};
use crate::agents::{Database, Facts, Manages};
use crate::cib::Element;
use crate::cib::attributes::value_in;
use crate::scalar::secret::STORED;

/// What a primitive starts and stops, by its meaning and not by its spelling.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Thing {
    /// An IP address, and its network namespace if it has one.
    Address(String, Option<String>),
    /// A mount point.
    MountPoint(PathBuf),
    /// A systemd unit or an init script, without `.service`.
    Unit(String),
    /// A DRBD resource.
    Drbd(String),
    /// An LVM volume group, or one of its volumes as `group/volume`.
    Volumes(String),
    /// The data directory of a database.
    DataDirectory(PathBuf),
    /// A server that has no stated data directory: its agent's type, and its configuration file unless that is the default.
    Server(String, Option<PathBuf>),
}

impl Thing {
    /// None if the agent is not known, or a parameter depends on a rule, a reference or a secret.
    pub fn of(primitive: &Element, all: &Resources<'_>) -> Option<Thing> {
        let Identity { class, kind, .. } = Identity::of(primitive, all)?;
        if matches!(&*class, "systemd" | "service" | "lsb") {
            return Some(Thing::Unit(kind.strip_suffix(".service").unwrap_or(&kind).into()));
        }
        if class != "ocf" {
            return None;
        }

        let parameters = Parameters::of(primitive, all)?;
        let text = |name| parameters.get(name).map(String::from);
        let path = |name| parameters.get(name).map(|value| Path::new(value).components().collect());
        let server = |file| Thing::Server(kind.clone(), path(file));
        let thing = match Facts::of(&kind).manages {
            Manages::Address => {
                let written = text("ip").filter(|ip| ip != STORED)?;
                let ip = written.parse::<IpAddr>().map_or(written.clone(), |ip| ip.to_string());
                Thing::Address(ip, text("network_namespace"))
            }
            Manages::FileSystem => Thing::MountPoint(path("directory")?),
            Manages::Drbd => Thing::Drbd(text("drbd_resource")?),
            Manages::VolumeGroup => {
                let group = text("vgname").or_else(|| text("volgrpname"))?;
                let volume = text("lvname").map(|name| format!("/{name}")).unwrap_or_default();
                Thing::Volumes(group + &volume)
            }
            Manages::Database(Database::MySql | Database::Redis) => {
                path("datadir").map_or_else(|| server("config"), Thing::DataDirectory)
            }
            Manages::Database(Database::PostgreSql) => {
                let directory = path("datadir").or_else(|| path("pgdata"));
                directory.map_or_else(|| server("config"), Thing::DataDirectory)
            }
            Manages::WebServer => server("configfile"),
            _ => return None,
        };
        Some(thing)
    }
}

impl fmt::Display for Thing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Thing::Address(ip, _) => write!(f, "the address {ip}"),
            Thing::MountPoint(path) => write!(f, "the mount point {}", path.display()),
            Thing::Unit(name) => write!(f, "the unit {name}"),
            Thing::Drbd(name) => write!(f, "the DRBD resource {name}"),
            Thing::Volumes(name) => write!(f, "{name} in LVM"),
            Thing::DataDirectory(path) => write!(f, "the data directory {}", path.display()),
            Thing::Server(kind, None) => write!(f, "the default {kind} server"),
            Thing::Server(kind, Some(file)) => write!(f, "the {kind} server of {}", file.display()),
        }
    }
}

/// The parameters of a primitive and of its template.
struct Parameters<'a>(Vec<&'a Element>);

impl<'a> Parameters<'a> {
    /// None if they cannot be read without evaluating a rule or a reference.
    fn of(primitive: &'a Element, all: &Resources<'a>) -> Option<Parameters<'a>> {
        let template = primitive.attr("template").and_then(|id| all.get(id).copied());
        let owners = Vec::from_iter([primitive].into_iter().chain(template));
        let sets = owners.iter().flat_map(|owner| owner.children_named("instance_attributes"));
        let mut parts = sets.flat_map(Element::descendants);
        let is_indirect = parts.any(|part| part.name() == "rule" || part.attr("id-ref").is_some());
        drop(parts);
        (!is_indirect).then_some(Parameters(owners))
    }

    fn get(&self, name: &str) -> Option<&'a str> {
        let value = self.0.iter().find_map(|owner| value_in(owner, "instance_attributes", name));
        value.filter(|value| !value.is_empty())
    }
}

/// The primitives that stay, but leave their thing to another one, as when two swap their addresses.
pub(super) fn handed_over<'a>(before: &Resources<'a>, after: &Resources<'_>) -> Vec<&'a str> {
    let mut left = Vec::new();
    for (&id, former) in before {
        let Some(present) = after.get(id).filter(|present| *present != former) else { continue };
        let thing = Thing::of(former, before);
        left.extend(
            thing.filter(|thing| Thing::of(present, after).as_ref() != Some(thing)).zip(Some(id)),
        );
    }
    if left.is_empty() {
        return Vec::new();
    }

    let managed =
        BTreeSet::from_iter(after.values().filter_map(|primitive| Thing::of(primitive, after)));
    left.into_iter().filter(|(thing, _)| managed.contains(thing)).map(|(_, id)| id).collect()
}

/// Two primitives that would start and stop the same thing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Twins<'a> {
    /// The one that comes first in the configuration.
    pub first: &'a str,
    /// The other one.
    pub second: &'a str,
    /// What they manage.
    pub thing: Thing,
}

/// How many earlier primitives for its thing a primitive is compared with.
const MAX_COMPARED: usize = 64;

/// The primitives of a configuration that get in each other's way. Each is listed with one earlier twin at most.
pub fn twins(configuration: &Element) -> Vec<Twins<'_>> {
    let all = resources(configuration);
    let mut users: BTreeMap<Thing, Vec<&str>> = BTreeMap::new();
    let mut found = Vec::new();
    for (second, primitive) in in_order(configuration) {
        let Some(thing) = Thing::of(primitive, &all) else { continue };
        let earlier = users.entry(thing.clone()).or_default();
        let collides = |first: &&&str| !can_coexist(configuration, &all, &thing, [first, second]);
        if let Some(&first) = earlier.iter().take(MAX_COMPARED).find(collides) {
            found.push(Twins { first, second, thing });
        }
        earlier.push(second);
    }
    found
}

/// The twins of `new` that `old` did not have.
pub fn new_twins<'a>(old: &Element, new: &'a Element) -> Vec<Twins<'a>> {
    let mut found = twins(new);
    if !found.is_empty() {
        let known = twins(old);
        found.retain(|pair| !known.contains(pair));
    }
    found
}

/// Whether two primitives for one thing are about different interfaces, or about each node's own copy of it.
fn can_coexist(
    configuration: &Element,
    all: &Resources<'_>,
    thing: &Thing,
    ids: [&str; 2],
) -> bool {
    let values = |name| ids.map(|id| Parameters::of(all.get(id)?, all)?.get(name));
    match thing {
        Thing::Address(..) => match values("nic") {
            [Some(one), Some(other)] => one != other,
            [one, other] => one.or(other) == Some("lo"),
        },
        Thing::Volumes(_) => false,
        Thing::MountPoint(_) => {
            let [one, other] = values("device");
            one != other && are_kept_apart(configuration, all, ids)
        }
        _ => are_kept_apart(configuration, all, ids),
    }
}

/// Whether constraints without rules or sets keep two primitives from ever sharing a node.
fn are_kept_apart(configuration: &Element, all: &Resources<'_>, ids: [&str; 2]) -> bool {
    // Constraints may name the primitive or one of its containers.
    let [one, other] = ids.map(|id| {
        let contains = |resource: &Element| primitives(resource).any(|member| member == id);
        let owners = all.iter().filter(|(_, resource)| contains(resource));
        BTreeSet::from_iter(owners.map(|(owner, _)| *owner))
    });
    let section = |name| configuration.child(name).into_iter().flat_map(Element::children);
    let prohibitions = || {
        section("constraints").filter(|constraint| {
            let has_role = ["role", "rsc-role", "with-rsc-role"]
                .iter()
                .any(|name| constraint.attr(name).is_some_and(|role| role != "Started"));
            constraint.attr("score") == Some("-INFINITY") && !has_role
        })
    };
    let names = |constraint: &Element, attribute: &str, owners: &BTreeSet<&str>| {
        constraint.attr(attribute).is_some_and(|id| owners.contains(id))
    };

    let is_separated = prohibitions().any(|colocation| {
        names(colocation, "rsc", &one) && names(colocation, "with-rsc", &other)
            || names(colocation, "rsc", &other) && names(colocation, "with-rsc", &one)
    });
    let is_closed_to_one = |node: &Element| {
        let is_here = |location: &&Element| location.attr("node") == node.attr("uname");
        prohibitions()
            .filter(is_here)
            .any(|location| names(location, "rsc", &one) || names(location, "rsc", &other))
    };
    is_separated || section("nodes").next().is_some() && section("nodes").all(is_closed_to_one)
}
