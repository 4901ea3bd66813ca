//! Services, and how a sequence of operations affects their availability.
//!
//! A *service* is a top-level resource. It consists of *parts*, one for each primitive, and is available while every
//! part has an active *instance*. [`Services::impacts`] replays the [`Event`]s of a simulated recovery to find the
//! outages.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::scheduler::model::{Cluster, Resource, Role, RscIx, View};
use crm_rules::parts::primitives;

use crate::report::{Cause, Impact, Verdict};
use crate::words::list;
use crate::{Ms, Name};

/// A name for a primitive that is the same in every run of the scheduler. The ID of an anonymous clone instance is not,
/// because the scheduler renumbers those.
pub fn key(resource: &Resource) -> &Name {
    if resource.unique { &resource.id } else { &resource.xml_id }
}

/// What an [`Event`] does to an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Start,
    Stop,
    Promote,
    Demote,
}

/// Something that changes what runs.
#[derive(Clone, Debug)]
pub struct Event {
    pub begins: Ms,
    pub ends: Ms,
    /// The [`key`] of the primitive. An event without one stops everything on the node.
    pub resource: Option<Name>,
    pub node: Name,
    pub change: Change,
    /// It is the failure itself, and not the cluster's reaction.
    pub is_fault: bool,
}

impl Event {
    /// The failure of a primitive, or of the whole node, with which a scenario begins.
    pub fn fault(resource: Option<Name>, node: Name) -> Event {
        Event { begins: 0, ends: 0, resource, node, change: Change::Stop, is_fault: true }
    }

    /// When clients notice it: a service is unavailable from the beginning of its stop to the end of its start.
    fn time(&self) -> Ms {
        match self.change {
            Change::Start | Change::Promote => self.ends,
            Change::Stop | Change::Demote => self.begins,
        }
    }
}

/// A primitive that a service needs at least one instance of.
pub struct Part {
    /// The keys of its instances.
    pub keys: BTreeSet<Name>,
    /// The instance has to be promoted.
    pub is_promoted: bool,
    /// More (promoted) instances than this are a split brain.
    limit: usize,
}

/// A primitive on a node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Instance {
    key: Name,
    node: Name,
}

/// Active instances, and whether each is promoted.
type Instances = BTreeMap<Instance, bool>;

/// How much of a service runs. The number of parts is compared first.
#[derive(PartialEq, PartialOrd)]
struct Extent {
    parts: usize,
    promoted_parts: usize,
}

/// A top-level resource that runs.
pub struct Service {
    pub name: Name,
    /// Only those that have an active instance.
    parts: Vec<Part>,
    instances: Instances,
}

/// A guest node, which stops with its container.
struct Guest {
    container: Name,
    /// The node on which the container runs.
    host: Name,
    node: Name,
}

impl Guest {
    /// Whether an event stops its container, or everything on its host.
    fn is_stopped_by(&self, event: &Event) -> bool {
        let includes_container = event.resource.as_ref().is_none_or(|key| *key == self.container);
        event.change == Change::Stop && event.node == self.host && includes_container
    }
}

/// The services of a cluster.
#[derive(Default)]
pub struct Services {
    pub running: Vec<Service>,
    /// What should run and does not, in words, by service: all of it, some members, or a promoted instance.
    pub down: BTreeMap<Name, String>,
    /// The service of every configured resource.
    pub owners: BTreeMap<Name, Name>,
    /// The index in `running` for the [`key`] of each primitive.
    by_key: BTreeMap<Name, usize>,
    guests: Vec<Guest>,
}

/// The nodes on which an instance works.
pub fn hosts<'a>(cluster: &'a Cluster, resource: &'a Resource) -> impl Iterator<Item = &'a Name> {
    let nodes = resource.active_on.iter().map(|&node| &cluster[node]);
    nodes.filter(|node| node.online && !node.unclean && !resource.failed).map(|node| &node.name)
}

impl Services {
    /// Reads the services of a cluster.
    ///
    /// If `cluster` is the state after the pending actions, `actual` can be the state before them. A service that
    /// depends on those actions then counts as down.
    pub fn read(cluster: &Cluster, actual: Option<&Services>) -> Services {
        let mut services = Services { guests: guests(cluster), ..Services::default() };
        for &top in cluster.top.iter().filter(|&&top| !cluster[top].orphan) {
            services.add(cluster, top, actual);
        }
        services
    }

    /// Adds a top-level resource, if it is a service.
    fn add(&mut self, cluster: &Cluster, top: RscIx, actual: Option<&Services>) {
        let primitives = primitives(cluster, top);
        if primitives.is_empty() {
            return;
        }

        let name = &cluster[top].id;
        for rsc in cluster.descendants(top) {
            self.owners.insert(cluster[rsc].xml_id.clone(), name.clone());
        }

        let service = Service::read(cluster, top, &primitives);
        let awaits_actions = actual.is_some_and(|actual| actual.runs_less_of(&service));
        if service.parts.is_empty() || awaits_actions {
            let is_wanted =
                primitives.iter().flatten().any(|&leaf| cluster[leaf].goal != Some(Role::Stopped));
            if is_wanted {
                self.down.insert(name.clone(), name.to_string());
            }
            return;
        }

        if let Some(lacking) = service.lacking(cluster, top, &primitives) {
            self.down.insert(name.clone(), lacking);
        }

        let index = self.running.len();
        for key in service.parts.iter().flat_map(|part| &part.keys) {
            self.by_key.insert(key.clone(), index);
        }
        self.running.push(service);
    }

    /// Whether the service with the same name does not run here, or runs to a smaller extent.
    fn runs_less_of(&self, service: &Service) -> bool {
        let own = self.running.iter().find(|own| own.name == service.name);
        own.is_none_or(|own| own.extent() < service.extent())
    }

    /// The running service that a primitive belongs to.
    pub fn of_key(&self, key: &str) -> Option<&Service> {
        self.by_key.get(key).map(|&index| &self.running[index])
    }

    /// The services that the events affect, each with the part that it lacks in the end.
    pub fn impacts(&self, mut events: Vec<Event>) -> Vec<(Impact, Option<&Part>)> {
        self.add_guest_stops(&mut events);
        events.sort_by_key(|event| event.time());

        let mut by_service: BTreeMap<usize, Vec<&Event>> = BTreeMap::new();
        for event in &events {
            let Some(key) = &event.resource else {
                // The loss of a node can affect any service.
                for index in 0..self.running.len() {
                    by_service.entry(index).or_default().push(event);
                }
                continue;
            };

            if let Some(&index) = self.by_key.get(key) {
                by_service.entry(index).or_default().push(event);
            }
        }

        by_service
            .iter()
            .filter_map(|(&index, events)| self.running[index].impact(events))
            .collect()
    }

    /// Appends an event for each guest node that stops with its container. The new events are examined too, because
    /// they can stop further guests.
    fn add_guest_stops(&self, events: &mut Vec<Event>) {
        let mut running: Vec<&Guest> = self.guests.iter().collect();
        let mut next = 0;

        while next < events.len() && !running.is_empty() {
            let event = events[next].clone();
            next += 1;

            for guest in running.extract_if(.., |guest| guest.is_stopped_by(&event)) {
                events.push(Event { resource: None, node: guest.node.clone(), ..event.clone() });
            }
        }
    }
}

/// The guest nodes whose container works.
fn guests(cluster: &Cluster) -> Vec<Guest> {
    let mut guests = Vec::new();
    for &node in &cluster.node_order {
        let Some(container) = cluster.guest_container(node) else { continue };
        let container = &cluster[container];

        for host in hosts(cluster, container) {
            guests.push(Guest {
                container: key(container).clone(),
                host: host.clone(),
                node: cluster[node].name.clone(),
            });
        }
    }
    guests
}

impl Part {
    /// The nodes with an instance of this part in the role that it needs.
    fn nodes<'a>(&'a self, instances: &'a Instances) -> impl Iterator<Item = &'a Name> {
        instances
            .iter()
            .filter(|(instance, _)| self.keys.contains(&instance.key))
            .filter(|(_, is_promoted)| **is_promoted || !self.is_promoted)
            .map(|(instance, _)| &instance.node)
    }
}

impl Service {
    fn read(cluster: &Cluster, top: RscIx, primitives: &[Vec<RscIx>]) -> Service {
        let top = &cluster[top];
        // Only clones and bundles have this limit.
        let promoted_max = match top.clone_data() {
            Some(clone) => Some(clone.promoted_max),
            None => top.bundle_data().map(|bundle| bundle.promoted_max),
        };

        let mut service =
            Service { name: top.id.clone(), parts: Vec::new(), instances: Instances::new() };
        for leaves in primitives {
            let mut active = active_instances(cluster, leaves);
            if active.is_empty() {
                continue;
            }

            let promoted_count = active.values().filter(|is_promoted| **is_promoted).count();
            let limit = match promoted_max {
                None => active.len(),
                Some(max) if promoted_count > 0 => promoted_count.max(max as usize),
                // Any number of unpromoted instances may run.
                Some(_) => usize::MAX,
            };

            let keys = leaves.iter().map(|&leaf| key(&cluster[leaf]).clone()).collect();
            service.parts.push(Part { keys, is_promoted: promoted_count > 0, limit });
            service.instances.append(&mut active);
        }
        service
    }

    fn extent(&self) -> Extent {
        let promoted_parts = self.parts.iter().filter(|part| part.is_promoted).count();
        Extent { parts: self.parts.len(), promoted_parts }
    }

    /// In words, what should run and does not: some members, or a promoted instance.
    fn lacking(&self, cluster: &Cluster, top: RscIx, primitives: &[Vec<RscIx>]) -> Option<String> {
        // The first instance stands for its primitive.
        let members: Vec<&Resource> = primitives
            .iter()
            .filter_map(|leaves| leaves.first())
            .map(|&leaf| &cluster[leaf])
            .collect();

        // The members of a group after a disabled one are stopped on purpose.
        let wanted = members.iter().take_while(|member| member.goal != Some(Role::Stopped));
        let stopped: Vec<&Name> =
            wanted.filter(|member| !self.runs(member)).map(|member| &member.xml_id).collect();
        if !stopped.is_empty() {
            return Some(format!("{} in {}", list(stopped), self.name));
        }

        let may_promote = cluster[top].clone_data().is_some_and(|clone| clone.promoted_max > 0)
            && members.iter().all(|member| member.promotable && member.goal.is_none());
        let lacks_promotion = may_promote && self.extent().promoted_parts == 0;
        lacks_promotion.then(|| format!("the promoted role of {}", self.name))
    }

    /// Whether a primitive has an active instance.
    fn runs(&self, primitive: &Resource) -> bool {
        self.parts.iter().any(|part| part.keys.contains(key(primitive)))
    }

    /// The keys of its instances on a node.
    pub fn keys_on<'a>(&'a self, node: &'a Name) -> impl Iterator<Item = &'a Name> {
        self.instances
            .keys()
            .filter(move |instance| instance.node == *node)
            .map(|instance| &instance.key)
    }

    /// Where it runs, or is promoted.
    pub fn nodes(&self) -> Vec<String> {
        self.nodes_in(&self.instances)
    }

    fn nodes_in(&self, instances: &Instances) -> Vec<String> {
        let nodes: BTreeSet<&Name> =
            self.parts.iter().flat_map(|part| part.nodes(instances)).collect();
        nodes.into_iter().map(ToString::to_string).collect()
    }

    /// The first part that has none of `instances` in the role that it needs.
    fn missing_part(&self, instances: &Instances) -> Option<&Part> {
        self.parts.iter().find(|part| part.nodes(instances).next().is_none())
    }

    /// The effect of `events`, which must be ordered by time, and the part that it lacks in the end. None if they have
    /// no effect on this service.
    fn impact(&self, events: &[&Event]) -> Option<(Impact, Option<&Part>)> {
        let mut replay = Replay::new(self);
        for event in events {
            replay.apply(event);
        }

        let verdict = replay.verdict()?;
        let nodes =
            if verdict == Verdict::Lost { Vec::new() } else { self.nodes_in(&replay.instances) };
        let impact = Impact {
            service: self.name.to_string(),
            verdict,
            nodes,
            outage_ms: verdict.survives().then_some(replay.outage),
            collateral: replay.failed.is_empty(),
            restarted: replay.restarted,
            cause: Cause::default(),
        };
        Some((impact, self.missing_part(&replay.instances)))
    }
}

/// The working instances of one primitive.
fn active_instances(cluster: &Cluster, leaves: &[RscIx]) -> Instances {
    let mut instances = Instances::new();
    for &leaf in leaves {
        let resource = &cluster[leaf];
        for node in hosts(cluster, resource) {
            let instance = Instance { key: key(resource).clone(), node: node.clone() };
            instances.insert(instance, resource.role == Role::Promoted);
        }
    }
    instances
}

/// The state of one service while events are applied to it.
struct Replay<'a> {
    /// The service before the events.
    service: &'a Service,
    instances: Instances,
    /// The instances that the fault itself has hit.
    failed: BTreeSet<Instance>,
    /// The keys of the primitives that the cluster has stopped or demoted although they had not failed.
    restarted: Vec<String>,
    /// The total length of the outages that have ended.
    outage: Ms,
    /// When the current outage began.
    down_since: Option<Ms>,
    has_started: bool,
}

impl<'a> Replay<'a> {
    fn new(service: &'a Service) -> Replay<'a> {
        Replay {
            service,
            instances: service.instances.clone(),
            failed: BTreeSet::new(),
            restarted: Vec::new(),
            outage: 0,
            down_since: None,
            has_started: false,
        }
    }

    fn apply(&mut self, event: &Event) {
        let affected = self.affected_by(event);

        if matches!(event.change, Change::Stop | Change::Demote) {
            for instance in &affected {
                self.record_interruption(instance, event);
            }
        }

        match &event.resource {
            Some(key) if event.change != Change::Stop => {
                self.has_started |= event.change == Change::Start;
                let instance = Instance { key: key.clone(), node: event.node.clone() };
                self.instances.insert(instance, event.change == Change::Promote);
            }
            _ => {
                for instance in &affected {
                    self.instances.remove(instance);
                }
            }
        }

        self.update_outage(event.time());
    }

    /// The active instances that an event applies to.
    fn affected_by(&self, event: &Event) -> Vec<Instance> {
        let on_node = self.instances.keys().filter(|instance| instance.node == event.node);
        on_node
            .filter(|instance| event.resource.as_ref().is_none_or(|key| *key == instance.key))
            .cloned()
            .collect()
    }

    /// Records that `event` stops or demotes an instance.
    fn record_interruption(&mut self, instance: &Instance, event: &Event) {
        if event.is_fault {
            self.failed.insert(instance.clone());
            return;
        }

        let is_listed = self.restarted.iter().any(|key| **key == *instance.key);
        if !self.failed.contains(instance) && !is_listed {
            self.restarted.push(instance.key.to_string());
        }
    }

    /// Begins an outage if a part is missing, or ends it if none is.
    fn update_outage(&mut self, time: Ms) {
        let is_down = self.service.missing_part(&self.instances).is_some();
        if is_down {
            self.down_since.get_or_insert(time);
        } else if let Some(since) = self.down_since.take() {
            self.outage += time - since;
        }
    }

    /// What the events have done to the service, if anything.
    fn verdict(&self) -> Option<Verdict> {
        let service = self.service;
        let runs_twice =
            service.parts.iter().any(|part| part.nodes(&self.instances).count() > part.limit);
        let nodes_before = service.nodes();
        let nodes_after = service.nodes_in(&self.instances);

        if runs_twice {
            Some(Verdict::RunsTwice)
        } else if service.missing_part(&self.instances).is_some() {
            Some(Verdict::Lost)
        } else if nodes_after.iter().any(|node| !nodes_before.contains(node)) {
            Some(Verdict::Moved)
        } else if self.outage == 0 && self.instances.len() < service.instances.len() {
            Some(Verdict::Degraded)
        } else if self.outage > 0 || self.has_started {
            Some(Verdict::Restarted)
        } else {
            None
        }
    }
}
