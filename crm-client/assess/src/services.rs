//! Services, and how a sequence of operations affects their availability.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::scheduler::model::{Cluster, Resource, Role, RscIx, View};

use crate::report::{Cause, Impact, Verdict};
use crate::words::list;
use crate::{Ms, Name};

/// The name of a primitive that is the same in every run of the scheduler, which renumbers anonymous instances.
pub fn key(resource: &Resource) -> &Name {
    if resource.unique { &resource.id } else { &resource.xml_id }
}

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
    /// None stops everything on the node.
    pub resource: Option<Name>,
    pub node: Name,
    pub change: Change,
    /// It is the failure itself, and not the cluster's reaction.
    pub is_fault: bool,
}

impl Event {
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

/// Active instances by key and node, and whether each is promoted.
type Instances = BTreeMap<(Name, Name), bool>;

/// A top-level resource that runs.
pub struct Service {
    pub name: Name,
    parts: Vec<Part>,
    instances: Instances,
}

/// A guest node, which stops with its container.
struct Guest {
    container: Name,
    host: Name,
    node: Name,
}

/// The services of a cluster.
#[derive(Default)]
pub struct Services {
    pub running: Vec<Service>,
    /// What should run and does not, in words, by service: all of it, some members, or a promoted instance.
    pub down: BTreeMap<Name, String>,
    /// The service of every configured resource.
    pub owners: BTreeMap<Name, Name>,
    by_key: BTreeMap<Name, usize>,
    guests: Vec<Guest>,
}

/// The primitives that provide a service, grouped by what they are instances of.
pub fn primitives(cluster: &Cluster, top: RscIx) -> Vec<Vec<RscIx>> {
    if let Some(bundle) = cluster[top].bundle_data() {
        return vec![bundle.replicas.iter().map(|r| r.child.unwrap_or(r.container)).collect()];
    }
    let mut parts: Vec<Vec<RscIx>> = Vec::new();
    for leaf in cluster.leaves(top) {
        let resource = &cluster[leaf];
        if resource.is_fence_device || resource.is_remote_connection {
            continue;
        }
        match parts.iter_mut().find(|part| cluster[part[0]].xml_id == resource.xml_id) {
            Some(part) => part.push(leaf),
            None => parts.push(vec![leaf]),
        }
    }
    parts
}

/// The nodes on which an instance works.
pub fn hosts<'a>(cluster: &'a Cluster, resource: &'a Resource) -> impl Iterator<Item = &'a Name> {
    let nodes = resource.active_on.iter().map(|&node| &cluster[node]);
    nodes.filter(|node| node.online && !node.unclean && !resource.failed).map(|node| &node.name)
}

impl Services {
    /// With `actual`, the state before the pending actions, a service that depends on those counts as down.
    pub fn read(cluster: &Cluster, actual: Option<&Services>) -> Services {
        let mut all = Services::default();
        for &top in cluster.top.iter().filter(|&&top| !cluster[top].orphan) {
            let primitives = primitives(cluster, top);
            if primitives.is_empty() {
                continue;
            }
            let name = &cluster[top].id;
            let members = cluster.descendants(top).into_iter();
            all.owners.extend(members.map(|rsc| (cluster[rsc].xml_id.clone(), name.clone())));
            let service = Service::read(cluster, top, &primitives);
            let is_wanted = |leaf: &RscIx| cluster[*leaf].goal != Some(Role::Stopped);
            let is_waiting = actual.is_some_and(|actual| {
                let now = actual.running.iter().find(|own| own.name == *name);
                now.is_none_or(|now| now.extent() < service.extent())
            });
            if !service.parts.is_empty() && !is_waiting {
                let lacking = service.lacking(cluster, top, &primitives);
                all.down.extend(lacking.map(|text| (name.clone(), text)));
                let keys = service.parts.iter().flat_map(|part| &part.keys);
                all.by_key.extend(keys.map(|key| (key.clone(), all.running.len())));
                all.running.push(service);
            } else if primitives.iter().flatten().any(is_wanted) {
                all.down.insert(name.clone(), name.to_string());
            }
        }
        for &node in &cluster.node_order {
            let Some(container) = cluster.guest_container(node).map(|rsc| &cluster[rsc]) else {
                continue;
            };
            all.guests.extend(hosts(cluster, container).map(|host| Guest {
                container: key(container).clone(),
                host: host.clone(),
                node: cluster[node].name.clone(),
            }));
        }
        all
    }

    /// The running service that a primitive belongs to.
    pub fn of_key(&self, key: &str) -> Option<&Service> {
        self.by_key.get(key).map(|&at| &self.running[at])
    }

    /// The services that the events affect, each with the part that it lacks in the end.
    pub fn impacts(&self, mut events: Vec<Event>) -> Vec<(Impact, Option<&Part>)> {
        self.stop_guests(&mut events);
        events.sort_by_key(|event| event.time());
        let mut relevant: BTreeMap<usize, Vec<&Event>> = BTreeMap::new();
        for event in &events {
            let services = match &event.resource {
                Some(key) => self.by_key.get(key).map_or(0..0, |&at| at..at + 1),
                None => 0..self.running.len(),
            };
            services.for_each(|at| relevant.entry(at).or_default().push(event));
        }
        relevant.iter().filter_map(|(&at, events)| self.running[at].impact(events)).collect()
    }

    fn stop_guests(&self, events: &mut Vec<Event>) {
        let mut running: Vec<&Guest> = self.guests.iter().collect();
        let mut next = 0;
        while let Some(event) = events.get(next).filter(|_| !running.is_empty()).cloned() {
            next += 1;
            let is_hit = |guest: &mut &Guest| {
                let is_container =
                    event.resource.as_ref().is_none_or(|key| *key == guest.container);
                event.change == Change::Stop && event.node == guest.host && is_container
            };
            let stop =
                |guest: &Guest| Event { resource: None, node: guest.node.clone(), ..event.clone() };
            events.extend(running.extract_if(.., is_hit).map(stop));
        }
    }
}

impl Part {
    /// The nodes with an instance that counts.
    fn nodes<'a>(&'a self, instances: &'a Instances) -> impl Iterator<Item = &'a Name> {
        let own = instances.iter().filter(|((key, _), _)| self.keys.contains(key));
        own.filter(|(_, promoted)| **promoted || !self.is_promoted).map(|((_, node), _)| node)
    }
}

impl Service {
    fn read(cluster: &Cluster, top: RscIx, primitives: &[Vec<RscIx>]) -> Service {
        let whole = &cluster[top];
        let promoted_max = whole.clone_data().map(|clone| clone.promoted_max);
        let promoted_max = promoted_max.or(whole.bundle_data().map(|bundle| bundle.promoted_max));
        let mut service =
            Service { name: whole.id.clone(), parts: Vec::new(), instances: Instances::new() };
        for leaves in primitives {
            let resources = || leaves.iter().map(|&leaf| &cluster[leaf]);
            let mut active = Instances::new();
            for resource in resources() {
                let instance = |node: &Name| {
                    ((key(resource).clone(), node.clone()), resource.role == Role::Promoted)
                };
                active.extend(hosts(cluster, resource).map(instance));
            }
            let promoted = active.values().filter(|promoted| **promoted).count();
            let limit = match promoted_max {
                None => active.len(),
                Some(max) if promoted > 0 => promoted.max(max as usize),
                Some(_) => usize::MAX,
            };
            if !active.is_empty() {
                let keys = resources().map(|resource| key(resource).clone()).collect();
                service.parts.push(Part { keys, is_promoted: promoted > 0, limit });
                service.instances.append(&mut active);
            }
        }
        service
    }

    /// The number of its parts that run, and of those that are promoted.
    fn extent(&self) -> (usize, usize) {
        (self.parts.len(), self.parts.iter().filter(|part| part.is_promoted).count())
    }

    /// What it should have and has not. The members of a group after a disabled one are stopped on purpose.
    fn lacking(&self, cluster: &Cluster, top: RscIx, primitives: &[Vec<RscIx>]) -> Option<String> {
        let firsts = || primitives.iter().filter_map(|leaves| Some(&cluster[*leaves.first()?]));
        let runs = |r: &&Resource| self.parts.iter().any(|part| part.keys.contains(key(r)));
        let wanted = firsts().take_while(|r| r.goal != Some(Role::Stopped));
        let stopped: Vec<&Name> = wanted.filter(|r| !runs(r)).map(|r| &r.xml_id).collect();
        if !stopped.is_empty() {
            return Some(format!("{} in {}", list(stopped), self.name));
        }
        let may_promote = cluster[top].clone_data().is_some_and(|clone| clone.promoted_max > 0)
            && firsts().all(|r| r.promotable && r.goal.is_none());
        (may_promote && self.extent().1 == 0).then(|| format!("the promoted role of {}", self.name))
    }

    /// The keys of its instances on a node.
    pub fn keys_on<'a>(&'a self, node: &'a Name) -> impl Iterator<Item = &'a Name> {
        self.instances.keys().filter(move |(_, own)| own == node).map(|(key, _)| key)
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

    fn missing(&self, instances: &Instances) -> Option<&Part> {
        self.parts.iter().find(|part| part.nodes(instances).next().is_none())
    }

    /// Plays events that are ordered by time.
    fn impact(&self, events: &[&Event]) -> Option<(Impact, Option<&Part>)> {
        let mut instances = self.instances.clone();
        let (mut failed, mut restarted) = (BTreeSet::new(), Vec::<String>::new());
        let (mut outage, mut down_since, mut has_started) = (0, None, false);
        for event in events {
            let is_meant = |(key, node): &&(Name, Name)| {
                *node == event.node && event.resource.as_ref().is_none_or(|own| own == key)
            };
            let meant: Vec<(Name, Name)> = instances.keys().filter(is_meant).cloned().collect();
            for instance in
                meant.iter().filter(|_| matches!(event.change, Change::Stop | Change::Demote))
            {
                if event.is_fault {
                    failed.insert(instance.clone());
                } else if !failed.contains(instance)
                    && !restarted.iter().any(|key| **key == *instance.0)
                {
                    restarted.push(instance.0.to_string());
                }
            }
            match (&event.resource, event.change) {
                (None, _) | (_, Change::Stop) => {
                    meant.iter().for_each(|instance| _ = instances.remove(instance))
                }
                (Some(key), change) => {
                    has_started |= change == Change::Start;
                    instances.insert((key.clone(), event.node.clone()), change == Change::Promote);
                }
            }
            match (self.missing(&instances), down_since) {
                (Some(_), None) => down_since = Some(event.time()),
                (None, Some(since)) => {
                    (outage, down_since) = (outage + (event.time() - since), None)
                }
                _ => {}
            }
        }
        let (before, nodes, missing) =
            (self.nodes(), self.nodes_in(&instances), self.missing(&instances));
        let verdict = if self.parts.iter().any(|part| part.nodes(&instances).count() > part.limit) {
            Verdict::RunsTwice
        } else if missing.is_some() {
            Verdict::Lost
        } else if nodes.iter().any(|node| !before.contains(node)) {
            Verdict::Moved
        } else if outage == 0 && instances.len() < self.instances.len() {
            Verdict::Degraded
        } else if outage > 0 || has_started {
            Verdict::Restarted
        } else {
            return None;
        };
        let impact = Impact {
            service: self.name.to_string(),
            verdict,
            nodes: if verdict == Verdict::Lost { Vec::new() } else { nodes },
            outage_ms: verdict.survives().then_some(outage),
            collateral: failed.is_empty(),
            restarted,
            cause: Cause::default(),
        };
        Some((impact, missing))
    }
}
