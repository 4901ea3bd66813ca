//! Things that can exist only once, such as an address, and the primitives that manage them.
//!
//! Two primitives for the same [`Thing`] are [`Twins`], unless they can coexist.
//!
//! The table of known agents ([`Facts`]) has the kind of thing that an agent manages, and [`Thing::of`] reads from the
//! parameters which one it is. That serves to recognize renames, and to find primitives that would collide ([`twins`]).
//! To make a new manager of a thing wait until the previous one has stopped ([`handed_over`]), it is enough that the
//! thing is [presumed](Thing::presumed).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use super::identity::Identity;
use super::tree::{Resources, in_order, primitives, resources, section, template_of};
use crate::agents::{Database, Facts, Manages};
use crate::cib::Element;
use crate::cib::attributes::value_in;
use crate::model::properties::{self, name};
use crate::scalar::parse_bool;
use crate::scalar::secret::STORED;

/// The `datadir` of the MySQL agents, if none is set.
const DEFAULT_MYSQL_DATA: &str = "/var/lib/mysql";
/// The `configfile` of the web servers' agents, if none is set.
const DEFAULT_WEB_FILES: [&str; 4] = [
    "/etc/nginx/nginx.conf",
    "/etc/apache2/apache2.conf",
    "/etc/apache2/httpd.conf",
    "/etc/httpd/conf/httpd.conf",
];

/// What a primitive starts and stops. Addresses and paths are normalized, so different spellings compare as equal.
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
    /// A server that has no stated data directory: its agent's type, and its configuration file unless that is the
    /// default.
    Server(String, Option<PathBuf>),
}

impl Thing {
    /// The thing that a primitive manages. `None` if the agent is not known, or a parameter depends on a rule, a
    /// reference or a secret.
    pub fn of(primitive: &Element, resources: &Resources<'_>) -> Option<Thing> {
        let Identity { class, provider, kind, .. } = Identity::of(primitive, resources)?;
        let is_unknown = Facts::of_name(&class, &provider, &kind).manages == Manages::Unknown;
        if class == "ocf" && is_unknown {
            return None;
        }
        Thing::presumed(primitive, resources).map(Thing::with_defaults)
    }

    /// Makes a server that relies on its agent's default equal to one that states it.
    fn with_defaults(self) -> Thing {
        match self {
            Thing::Server(kind, _)
                if Facts::presumed(&kind).manages == Manages::Database(Database::MySql) =>
            {
                Thing::DataDirectory(DEFAULT_MYSQL_DATA.into())
            }
            Thing::Server(kind, Some(file))
                if DEFAULT_WEB_FILES.iter().any(|default| file == Path::new(default)) =>
            {
                Thing::Server(kind, None)
            }
            other => other,
        }
    }

    /// As [`of`](Self::of), but an agent of an unknown provider is [presumed](Facts::presumed) to be a copy of the known
    /// one. What members write into the status depends on this, so the answers must be those of the previous release.
    pub(super) fn presumed(primitive: &Element, resources: &Resources<'_>) -> Option<Thing> {
        let Identity { class, kind, .. } = Identity::of(primitive, resources)?;
        match class.as_str() {
            "systemd" | "service" | "lsb" => {
                let unit = kind.strip_suffix(".service").unwrap_or(&kind);
                Some(Thing::Unit(unit.into()))
            }
            "ocf" => Thing::of_ocf_agent(kind, &Parameters::of(primitive, resources)?),
            _ => None,
        }
    }

    /// The thing that the OCF agent of type `kind` manages with these parameters.
    fn of_ocf_agent(kind: String, parameters: &Parameters<'_>) -> Option<Thing> {
        let thing = match Facts::presumed(&kind).manages {
            Manages::Address => {
                // `STORED` is the placeholder that the CIB has for a secret, so the address is unknown.
                let ip = parameters.get("ip").filter(|ip| *ip != STORED)?;
                Thing::Address(normalized_ip(ip), parameters.text("network_namespace"))
            }
            Manages::FileSystem => Thing::MountPoint(parameters.path("directory")?),
            Manages::Drbd => Thing::Drbd(parameters.text("drbd_resource")?),
            Manages::VolumeGroup => {
                let group = parameters.text("vgname").or_else(|| parameters.text("volgrpname"))?;
                match parameters.get("lvname") {
                    Some(volume) => Thing::Volumes(format!("{group}/{volume}")),
                    None => Thing::Volumes(group),
                }
            }
            Manages::Database(Database::MySql | Database::Redis) => {
                match parameters.path("datadir") {
                    Some(directory) => Thing::DataDirectory(directory),
                    None => Thing::Server(kind, parameters.path("config")),
                }
            }
            Manages::Database(Database::PostgreSql) => {
                match parameters.path("datadir").or_else(|| parameters.path("pgdata")) {
                    Some(directory) => Thing::DataDirectory(directory),
                    None => Thing::Server(kind, parameters.path("config")),
                }
            }
            Manages::WebServer => Thing::Server(kind, parameters.path("configfile")),
            _ => return None,
        };
        Some(thing)
    }
}

/// The canonical spelling of an IP address. Any other text is returned unchanged.
fn normalized_ip(text: &str) -> String {
    match text.parse::<IpAddr>() {
        Ok(ip) => ip.to_string(),
        Err(_) => text.to_string(),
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
struct Parameters<'a> {
    /// The primitive, and then its template if it has one.
    owners: Vec<&'a Element>,
}

impl<'a> Parameters<'a> {
    /// `None` if the parameters cannot be read without evaluating a rule or a reference.
    fn of(primitive: &'a Element, resources: &Resources<'a>) -> Option<Parameters<'a>> {
        let template = template_of(primitive, resources);
        let owners: Vec<&Element> = [primitive].into_iter().chain(template).collect();

        let is_indirect = owners
            .iter()
            .flat_map(|owner| owner.children_named("instance_attributes"))
            .flat_map(Element::descendants)
            .any(|part| part.name() == "rule" || part.attr("id-ref").is_some());
        if is_indirect { None } else { Some(Parameters { owners }) }
    }

    /// The value of a parameter. An empty value counts as unset.
    fn get(&self, name: &str) -> Option<&'a str> {
        let value =
            self.owners.iter().find_map(|owner| value_in(owner, "instance_attributes", name));
        value.filter(|value| !value.is_empty())
    }

    fn text(&self, name: &str) -> Option<String> {
        self.get(name).map(String::from)
    }

    /// The value of a parameter as a path without redundant slashes.
    fn path(&self, name: &str) -> Option<PathBuf> {
        self.get(name).map(|value| Path::new(value).components().collect())
    }
}

/// The primitives that stay configured, but leave their thing to another one, as when two swap their addresses.
pub(super) fn handed_over<'a>(before: &Resources<'a>, after: &Resources<'_>) -> Vec<&'a str> {
    // The primitives that no longer manage their old thing, each with that thing.
    let mut released = Vec::new();
    for (&id, old_primitive) in before {
        if let Some(new_primitive) = after.get(id)
            && new_primitive != old_primitive
            && let Some(old_thing) = Thing::presumed(old_primitive, before)
            && Thing::presumed(new_primitive, after).as_ref() != Some(&old_thing)
        {
            released.push((id, old_thing));
        }
    }
    if released.is_empty() {
        return Vec::new();
    }

    let still_managed: BTreeSet<Thing> =
        after.values().filter_map(|primitive| Thing::presumed(primitive, after)).collect();
    released
        .into_iter()
        .filter(|(_, thing)| still_managed.contains(thing))
        .map(|(id, _)| id)
        .collect()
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

/// A primitive is compared with at most this many earlier primitives for the same thing.
const MAX_COMPARED: usize = 64;

/// The primitives of a configuration that collide over a thing. Each is listed with one earlier twin at most.
pub fn twins(configuration: &Element) -> Vec<Twins<'_>> {
    let resources = resources(configuration);
    let mut primitives_by_thing: BTreeMap<Thing, Vec<&str>> = BTreeMap::new();

    let mut twins = Vec::new();
    for (second, primitive) in in_order(configuration) {
        let Some(thing) = Thing::of(primitive, &resources) else { continue };
        let earlier = primitives_by_thing.entry(thing.clone()).or_default();

        let mut candidates = earlier.iter().copied().take(MAX_COMPARED);
        let colliding =
            candidates.find(|first| !can_coexist(configuration, &resources, &thing, first, second));
        if let Some(first) = colliding {
            twins.push(Twins { first, second, thing });
        }
        earlier.push(second);
    }
    twins
}

/// The twins of `new` that `old` did not have.
pub fn new_twins<'a>(old: &Element, new: &'a Element) -> Vec<Twins<'a>> {
    let mut pairs = twins(new);
    if !pairs.is_empty() {
        let old_pairs = twins(old);
        pairs.retain(|pair| !old_pairs.contains(pair));
    }
    pairs
}

/// Whether two primitives for one thing can both be configured without a collision.
///
/// - An address can be on two different interfaces.
/// - A volume group can never have two managers.
/// - Each node has its own mount points, units and so on, so two primitives can coexist if they never share a node.
///   Two mounts must also have different devices.
fn can_coexist(
    configuration: &Element,
    resources: &Resources<'_>,
    thing: &Thing,
    first: &str,
    second: &str,
) -> bool {
    match thing {
        Thing::Address(..) => {
            let first_nic = parameter(resources, first, "nic");
            let second_nic = parameter(resources, second, "nic");
            match (first_nic, second_nic) {
                (Some(first_nic), Some(second_nic)) => first_nic != second_nic,
                // If only one of them names its interface, that has to be the loopback interface.
                (Some(nic), None) | (None, Some(nic)) => nic == "lo",
                (None, None) => false,
            }
        }
        Thing::Volumes(_) => false,
        Thing::MountPoint(_) => {
            let first_device = parameter(resources, first, "device");
            let second_device = parameter(resources, second, "device");
            first_device != second_device && are_kept_apart(configuration, resources, first, second)
        }
        _ => are_kept_apart(configuration, resources, first, second),
    }
}

/// The value of the parameter `name` of the primitive `id`.
fn parameter<'a>(resources: &Resources<'a>, id: &str, name: &str) -> Option<&'a str> {
    Parameters::of(resources.get(id)?, resources)?.get(name)
}

/// Whether constraints without sets keep two primitives from ever sharing a node.
fn are_kept_apart(
    configuration: &Element,
    resources: &Resources<'_>,
    first: &str,
    second: &str,
) -> bool {
    // Constraints may name the primitive or one of its containers.
    let first_ids = with_containers(first, resources);
    let second_ids = with_containers(second, resources);

    let mut prohibitions =
        section(configuration, "constraints").filter(|constraint| is_prohibition(constraint));
    let has_anti_colocation = prohibitions.any(|colocation| {
        separates(colocation, &first_ids, &second_ids)
            || separates(colocation, &second_ids, &first_ids)
    });
    if has_anti_colocation {
        return true;
    }

    // Otherwise, every node has to exclude at least one of the two.
    let nodes =
        Vec::from_iter(section(configuration, "nodes").filter_map(|node| node.attr("uname")));
    let excludes_one = |node: &&str| {
        excludes(configuration, node, &first_ids) || excludes(configuration, node, &second_ids)
    };
    !nodes.is_empty() && nodes.iter().all(excludes_one)
}

/// The IDs of a primitive and of the containers that it is in.
fn with_containers<'a>(id: &str, resources: &Resources<'a>) -> BTreeSet<&'a str> {
    resources
        .iter()
        .filter(|(_, resource)| primitives(resource).any(|member| member == id))
        .map(|(resource_id, _)| *resource_id)
        .collect()
}

/// Whether a constraint or a rule has the score `-INFINITY`, and is not limited to a role.
fn is_prohibition(element: &Element) -> bool {
    element.attr("score") == Some("-INFINITY") && !is_limited_to_role(element)
}

fn is_limited_to_role(element: &Element) -> bool {
    ["role", "rsc-role", "with-rsc-role"]
        .iter()
        .any(|name| element.attr(name).is_some_and(|role| role != "Started"))
}

/// Whether a prohibition is a colocation of one of the resources `ids` with one of `with_ids`.
fn separates(prohibition: &Element, ids: &BTreeSet<&str>, with_ids: &BTreeSet<&str>) -> bool {
    refers_to(prohibition, "rsc", ids) && refers_to(prohibition, "with-rsc", with_ids)
}

/// Whether a primitive can never run on a node: a location bans it, or the cluster is opt-in and no location enables it.
/// `ids` are the primitive and its containers.
fn excludes(configuration: &Element, node: &str, ids: &BTreeSet<&str>) -> bool {
    let mut may_be_enabled = !is_opt_in(configuration);

    for location in section(configuration, "constraints").filter(|it| it.name() == "rsc_location") {
        // A pattern or a set may include the primitive.
        let is_named = refers_to(location, "rsc", ids);
        if !is_named && location.attr("rsc").is_some() {
            continue;
        }

        let plain = location.attr("node").map(|name| (location, Some(name == node)));
        let rules = location.children_named("rule").map(|rule| (rule, selects(rule, node)));
        for (scored, is_selected) in plain.into_iter().chain(rules) {
            let bans = is_prohibition(scored) && !is_limited_to_role(location);
            if is_named && bans && is_selected == Some(true) {
                return true;
            }
            may_be_enabled |= is_selected != Some(false);
        }
    }
    !may_be_enabled
}

fn is_opt_in(configuration: &Element) -> bool {
    let section = configuration.child(properties::SECTION);
    let value =
        section.and_then(|section| value_in(section, "cluster_property_set", name::SYMMETRIC));
    value.and_then(parse_bool) == Some(false)
}

/// Whether a rule selects a node. `None` if that depends on more than the node's name.
fn selects(rule: &Element, node: &str) -> Option<bool> {
    let mut results = Vec::new();
    for expression in rule.children() {
        if expression.attr("attribute") != Some("#uname") {
            return None;
        }

        let is_equal = expression.attr("value")?.eq_ignore_ascii_case(node);
        results.push(match expression.attr("operation")? {
            "eq" => is_equal,
            "ne" => !is_equal,
            _ => return None,
        });
    }

    match rule.attr("boolean-op") {
        // A reference to another rule has no expressions.
        _ if results.is_empty() => None,
        Some("or") => Some(results.contains(&true)),
        _ => Some(!results.contains(&false)),
    }
}

fn refers_to(constraint: &Element, attribute: &str, ids: &BTreeSet<&str>) -> bool {
    constraint.attr(attribute).is_some_and(|id| ids.contains(id))
}
