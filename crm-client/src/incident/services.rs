//! Which primitives form a service, according to the current configuration and the recorded changes of it.

use std::collections::{HashMap, HashSet};

use crm_api::event::Code;
use crm_core::agents::{Facts, Manages};
use crm_core::cib::{Element, remote};
use crm_core::model::status::history::{ResourceHistory, base};
use crm_core::model::status::{self, NodeState, Standing};
use crm_core::scalar::condition::{NO_GREETING, VOLUME_STALLED};
use crm_core::scalar::{self, Implementation, semi_sync};
use crm_lrm::operation::signals_failures;
use crm_serving::record::Status;
use serde::Deserialize;

use super::log::{CONDITION_LAG_MS, Fact, Log};
use super::renames::Lineage;
use super::spans::{OPEN, Span};

/// A top-level resource.
pub struct Service {
    pub name: String,
    /// It is the same for services that constraints connect, so that one may have to wait for another.
    pub circle: usize,
    /// Only promoted instances provide it.
    pub is_promotable: bool,
    /// More instances than this are a split brain.
    pub limit: Option<usize>,
    /// Otherwise only the history mentions it.
    pub is_configured: bool,
}

/// A primitive, with all of its instances.
#[derive(Clone, Copy)]
pub struct Part {
    /// Its present service. [`Catalog::memberships`] has the earlier ones.
    pub service: usize,
    /// The service needs an instance of it. Fence devices and connections serve only the cluster.
    pub is_needed: bool,
    /// The configuration wants it stopped.
    pub is_disabled: bool,
    /// Its failure is noticed at once, except perhaps on a remote node.
    signals_failures: bool,
}

/// An instance that is active on an online node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Running {
    pub node: String,
    pub resource: String,
}

/// See the module.
#[derive(Default)]
pub struct Catalog {
    pub services: Vec<Service>,
    pub parts: Vec<Part>,
    /// Services have their present names.
    pub lineage: Lineage,
    /// What the status has as active.
    pub running: Vec<Running>,
    /// Otherwise all services are those that the history mentions.
    has_configuration: bool,
    /// The configuration has rules about the time.
    pub has_time_rules: bool,
    by_name: HashMap<String, usize>,
    services_by_name: HashMap<String, usize>,
    /// For each regrouped part, until when it belonged to which service. Oldest first.
    former_services: HashMap<usize, Vec<(u64, usize)>>,
    /// The parts that are configured for semi-synchronous replication.
    semi_synchronous: HashSet<usize>,
    /// The longest interval of each part's monitors.
    monitor_intervals: HashMap<usize, u64>,
    /// The remote and guest nodes.
    remote_nodes: HashSet<String>,
    /// The guest node in each container.
    guests: HashMap<String, String>,
    /// The part that stands for all containers of a bundle.
    bundles: HashMap<String, usize>,
}

fn setting<'a>(resource: &'a Element, set: &'static str, name: &str) -> Option<&'a str> {
    let mut pairs = resource.children_named(set).flat_map(Element::children);
    pairs.find(|pair| pair.attr("name") == Some(name))?.attr("value")
}

fn meta<'a>(resource: &'a Element, name: &str) -> Option<&'a str> {
    setting(resource, "meta_attributes", name)
}

/// `agent` is the primitive itself, or its template.
fn is_semi_synchronous(cib: &Element, primitive: &Element, agent: &Element) -> bool {
    let is_substituted = |history: ResourceHistory<'_>| {
        Some(base(history.id())) == primitive.id()
            && history.implementation() == Some(Implementation::BuiltIn)
    };
    let is_built_in = || {
        agent.attr("provider") == Some("crm")
            || status::node_states(cib).flat_map(NodeState::resources).any(is_substituted)
    };

    let mut sources = [primitive, agent].into_iter();
    let value =
        sources.find_map(|source| setting(source, "instance_attributes", semi_sync::PARAMETER));
    let is_on = scalar::parse_bool(value.unwrap_or(semi_sync::DEFAULT)) == Some(true);

    agent.attr("type") == Some("mysql") && is_on && is_built_in()
}

/// In milliseconds, and 0 without a monitor.
fn longest_monitor_interval(primitive: &Element, agent: &Element) -> u64 {
    let sections = [primitive, agent].into_iter().filter_map(|source| source.child("operations"));
    let operations = sections.flat_map(Element::children);
    let monitors = operations.filter(|op| op.attr("name") == Some("monitor"));
    monitors.map(|op| scalar::parse_interval(op.attr("interval"))).max().map_or(0, u64::from)
}

fn is_stopped(resource: &Element) -> bool {
    meta(resource, "target-role").is_some_and(|role| role.eq_ignore_ascii_case("stopped"))
}

/// Whether a top-level resource is promotable, and how many instances may provide it.
fn shape(top: &Element) -> (bool, Option<usize>) {
    let number = |text: Option<&str>| text?.parse::<usize>().ok();
    let promoted_max = match top.name() {
        "primitive" | "group" => return (false, Some(1)),
        "bundle" => top
            .children()
            .find_map(|it| number(it.attr("promoted-max").or(it.attr("masters"))))
            .filter(|max| *max > 0),
        kind => {
            let flag = meta(top, "promotable").and_then(scalar::parse_bool);
            let max = number(meta(top, "promoted-max").or(meta(top, "master-max")));
            (kind == "master" || flag == Some(true)).then_some(max.unwrap_or(1))
        }
    };
    (promoted_max.is_some(), promoted_max)
}

impl Catalog {
    pub fn new(cib: Option<&Element>, log: &Log<'_>) -> Catalog {
        let mut catalog = Catalog::default();
        if let Some(cib) = cib {
            catalog.has_configuration = true;
            catalog.read_configuration(cib);
            catalog.read_status(cib);

            let mut objects = cib.child("configuration").into_iter().flat_map(Element::descendants);
            catalog.has_time_rules = objects.any(|element| element.name() == "date_expression");
        }

        let is_configured = |id: &str| catalog.named(id).or(catalog.part_of(id)).is_some();
        catalog.lineage = Lineage::new(log, is_configured);

        let is_rename = |fact: &&Fact<'_>| fact.is(Code::Renamed) || fact.is(Code::RenamedInPlace);
        for fact in log.facts.iter().rev().filter(is_rename) {
            catalog.add_rename(&fact.resource, &fact.action);
        }
        for fact in log.facts.iter().filter(|fact| fact.is(Code::Regrouped)) {
            catalog.add_former_service(fact);
        }

        for fact in &log.facts {
            if Status::of_event(fact).is_some() {
                fact.active.iter().for_each(|name| catalog.add_recorded(name, fact.time));
                continue;
            }
            if fact.kind == "service" {
                let outage = fact.is(Code::ServiceDown).then_some(&fact.resource);
                outage.into_iter().for_each(|name| catalog.add_recorded(name, fact.time));
                continue;
            }

            let is_result = fact.is(Code::Result);
            let named = (is_result || fact.is(Code::FencingOrdered)).then_some(&fact.resource);
            for name in named.into_iter().chain(&fact.active) {
                let part = catalog.known_part(name);
                let service = &mut catalog.services[catalog.parts[part].service];
                if !service.is_configured {
                    service.is_promotable |= is_result && fact.action == "promote";
                    catalog.parts[part].is_needed &= !fact.is(Code::FencingOrdered);
                    catalog.parts[part].signals_failures |=
                        is_result && signals_failures(&fact.detail);
                }
            }
        }
        catalog
    }

    /// The part of a resource or of an instance.
    pub fn part_of(&self, resource: &str) -> Option<usize> {
        self.by_name.get(base(resource)).copied()
    }

    /// The service to which a resource or an instance belonged at `time`.
    pub fn service_of(&self, resource: &str, time: u64) -> Option<usize> {
        self.part_of(resource).map(|part| self.service_at(part, time))
    }

    /// The service to which a part belonged at `time`.
    pub fn service_at(&self, part: usize, time: u64) -> usize {
        let membership = self.memberships(part).find(|(span, _)| time < span.1);
        membership.map_or(self.parts[part].service, |(_, service)| service)
    }

    /// When a part belonged to which service. The periods are consecutive, and cover all time.
    pub fn memberships(&self, part: usize) -> impl Iterator<Item = (Span, usize)> {
        let former = self.former_services.get(&part).into_iter().flatten().copied();
        let ends = former.chain([(OPEN, self.parts[part].service)]);
        ends.scan(0, |from, (until, service)| {
            Some(((std::mem::replace(from, until), until), service))
        })
    }

    /// The service with this name.
    pub fn named(&self, service: &str) -> Option<usize> {
        self.services_by_name.get(service).copied()
    }

    /// The service that had this name at `time`.
    pub fn named_at(&self, service: &str, time: u64) -> Option<usize> {
        self.named(self.lineage.present_id(service, time))
    }

    /// Whether only the history has a service.
    pub fn is_deleted(&self, service: usize) -> bool {
        self.has_configuration && !self.services[service].is_configured
    }

    /// Whether a node runs no daemon of its own.
    pub fn is_remote(&self, node: &str) -> bool {
        self.remote_nodes.contains(node) || self.guests.values().any(|guest| guest == node)
    }

    /// Whether the monitor of a part on a node runs as soon as the part fails.
    pub fn is_watched(&self, part: usize, node: &str) -> bool {
        self.parts[part].signals_failures && !self.remote_nodes.contains(node)
    }

    /// Whether the instances of a part count only while they are promoted.
    pub fn needs_promotion(&self, part: usize) -> bool {
        let service = &self.services[self.parts[part].service];
        service.is_promotable && self.bundles.get(&service.name) != Some(&part)
    }

    /// Whether the primary of a part acknowledges a commit only after a replica has.
    pub fn awaits_replica(&self, part: usize) -> bool {
        self.needs_promotion(part) && self.semi_synchronous.contains(&part)
    }

    /// The earliest time at which a reported condition may have begun. An agent measures a fault only from the run of
    /// its monitor that meets it.
    pub fn earliest_onset(&self, report: &Fact<'_>) -> u64 {
        let is_from_agent = [NO_GREETING, VOLUME_STALLED].contains(&report.action.as_str());
        let part = self.part_of(&report.resource).filter(|_| is_from_agent);
        let interval = part.and_then(|part| self.monitor_intervals.get(&part).copied());

        report.time.saturating_sub(report.duration + interval.unwrap_or(0) + CONDITION_LAG_MS)
    }

    fn add_service(&mut self, name: &str, shape: (bool, Option<usize>), is_configured: bool) {
        let (circle, (is_promotable, limit)) = (self.services.len(), shape);
        self.services_by_name.insert(name.into(), circle);
        let name = name.into();
        self.services.push(Service { name, circle, is_promotable, limit, is_configured });
    }

    fn add_part(&mut self, name: &str, part: Part) -> usize {
        self.by_name.insert(name.into(), self.parts.len());
        self.parts.push(part);
        self.parts.len() - 1
    }

    /// The part of a resource, which is added if necessary.
    fn known_part(&mut self, resource: &str) -> usize {
        self.part_of(resource).unwrap_or_else(|| self.add_unknown(base(resource)))
    }

    /// Both IDs stand for one part. The configuration still has the old one if the commit was not kept.
    fn add_rename(&mut self, old: &str, new: &str) {
        let known = self.part_of(new).or(self.part_of(old));
        let part = known.unwrap_or_else(|| self.add_unknown(new));
        for id in [old, new] {
            self.by_name.entry(id.into()).or_insert(part);
        }
    }

    /// The service that some parts had before a commit.
    fn add_former_service(&mut self, regrouping: &Fact<'_>) {
        let present = self.lineage.present_id(&regrouping.resource, regrouping.time).to_owned();
        for name in &regrouping.active {
            let part = self.known_part(name);
            let service = self.named(&present).unwrap_or_else(|| {
                let service = self.services.len();
                self.add_service(&present, (false, None), false);
                self.services[service].circle = self.services[self.parts[part].service].circle;
                service
            });
            self.former_services.entry(part).or_default().push((regrouping.time, service));
        }
    }

    /// A service in the coordinator's record, which may have been deleted since.
    fn add_recorded(&mut self, name: &str, time: u64) {
        let present = self.lineage.present_id(name, time).to_owned();
        if self.named(&present).is_some() {
            return;
        }

        match self.part_of(&present) {
            Some(_) => self.add_service(&present, (false, None), false),
            None => _ = self.add_unknown(&present),
        }
    }

    /// A resource that was deleted, or that the scheduler creates for a bundle or a guest node.
    fn add_unknown(&mut self, name: &str) -> usize {
        if let Some((stem, number)) = name.rsplit_once('-') {
            let container =
                ["-docker", "-podman", "-rkt"].iter().find_map(|it| stem.strip_suffix(it));
            if let Some((bundle, &part)) = container.and_then(|it| self.bundles.get_key_value(it)) {
                self.guests.insert(name.into(), format!("{bundle}-{number}"));
                self.by_name.insert(name.into(), part);
                return part;
            }
            if let Some(&part) = self.bundles.get(stem.strip_suffix("-ip").unwrap_or(stem)) {
                return self.add_part(name, Part { is_needed: false, ..self.parts[part] });
            }
        }
        let is_needed = !self.guests.values().any(|guest| guest == name);
        let part = Part {
            service: self.services.len(),
            is_needed,
            is_disabled: true,
            signals_failures: false,
        };
        self.add_service(name, (false, None), false);
        self.add_part(name, part)
    }

    fn read_configuration(&mut self, cib: &Element) {
        let Some(resources) = cib.at(&["configuration", "resources"]) else { return };
        let remote_nodes = cib.child("configuration").into_iter().flat_map(remote::nodes);
        self.remote_nodes = remote_nodes.map(|node| node.name.to_string()).collect();
        let mut owners: HashMap<&str, usize> = HashMap::new();
        for top in resources.children().filter(|it| it.name() != "template") {
            let (Some(name), service) = (top.id(), self.services.len()) else { continue };
            self.add_service(name, shape(top), true);
            let mut is_disabled = is_stopped(top);
            if top.name() == "bundle" {
                let part = self.add_part(
                    name,
                    Part { service, is_needed: true, is_disabled, signals_failures: false },
                );
                self.bundles.insert(name.into(), part);
            }
            owners.insert(name, service);
            for inner in top.descendants().filter(|it| matches!(it.name(), "primitive" | "group")) {
                let Some(id) = inner.id() else { continue };
                owners.insert(id, service);
                // The members of a group after a disabled one are stopped with it.
                is_disabled |= is_stopped(inner);
                if inner.name() == "primitive" {
                    let is_template = |it: &&Element| it.id() == inner.attr("template");
                    let template =
                        inner.attr("template").and_then(|_| resources.children().find(is_template));
                    let agent = template.unwrap_or(inner);
                    let is_needed =
                        agent.attr("class") != Some("stonith") && !remote::names_connection(agent);
                    let signals_failures = agent.attr("class").is_some_and(signals_failures);
                    let part = self
                        .add_part(id, Part { service, is_needed, is_disabled, signals_failures });
                    self.semi_synchronous
                        .extend(is_semi_synchronous(cib, inner, agent).then_some(part));
                    // The executor follows DRBD by itself, and not through its monitors.
                    if Facts::of_element(agent).manages != Manages::Drbd {
                        self.monitor_intervals.insert(part, longest_monitor_interval(inner, agent));
                    }
                    self.guests.extend(meta(inner, "remote-node").map(|it| (id.into(), it.into())));
                }
            }
        }
        for constraint in
            cib.at(&["configuration", "constraints"]).into_iter().flat_map(Element::children)
        {
            let direct = ["rsc", "with-rsc", "first", "then"].map(|name| constraint.attr(name));
            let listed = constraint.descendants().filter(|it| it.name() == "resource_ref");
            let named = direct.into_iter().flatten().chain(listed.filter_map(Element::id));
            let services: Vec<usize> = named.filter_map(|id| owners.get(id).copied()).collect();
            if matches!(constraint.name(), "rsc_colocation" | "rsc_order") {
                services.windows(2).for_each(|pair| self.connect(pair[0], pair[1]));
            }
        }
        for at in 0..self.services.len() {
            self.services[at].circle = self.services[self.services[at].circle].circle;
        }
    }

    /// Each `circle` names the service itself or an earlier one.
    fn connect(&mut self, one: usize, other: usize) {
        let [one, other] = [one, other].map(|mut at| {
            while self.services[at].circle != at {
                at = self.services[at].circle;
            }
            at
        });
        self.services[one.max(other)].circle = one.min(other);
    }

    fn read_status(&mut self, cib: &Element) {
        for state in status::node_states(cib).filter(|it| it.standing() == Some(Standing::Member)) {
            let Some(node) = state.name() else { continue };

            for history in state.resources() {
                let has_failed = history
                    .last()
                    .is_some_and(|op| op.is_pending() || !matches!(op.exit_code(), Some(0 | 8)));
                if history.activity().is_some() && !has_failed {
                    self.running.push(Running { node: node.into(), resource: history.id().into() });
                }
            }
        }
    }
}
