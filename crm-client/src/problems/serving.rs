//! Whether each service serves its clients, whatever the cluster is doing about it.

mod intent;

use std::collections::{BTreeMap, BTreeSet};

use crm_api::observation::{Need, Outcome};
use crm_api::trouble::Trouble;
use crm_core::model::status::{self, NodeState, history::base};
use crm_core::scalar::condition::Severity;
use crm_core::scheduler::model::{History, NodeIx, Role, RscIx, Task, View as _};

use self::intent::Intent;
use super::resources::is_enabled;
use super::{Assessment, Code, Daemon, Problem};
use crate::replicas::Replicated;
use crate::service::runs::is_promotable;
use crate::service::{Evidence, Service, Serving, is_monitored, since};

type Impairments = BTreeMap<(String, String), String>;

/// The state of an instance, a part or a service.
struct State {
    serving: Serving,
    since: Option<i64>,
    reason: Option<String>,
    /// It has been started, and nothing checks whether it still works.
    lacks_monitor: bool,
}

impl State {
    fn new(serving: Serving, reason: String) -> State {
        State { serving, since: None, reason: Some(reason), lacks_monitor: false }
    }
}

impl Daemon {
    /// Why primitives serve nobody although they may run, by ID and node.
    pub fn impairments(&self) -> Impairments {
        let mut all = BTreeMap::new();
        for trouble in self.troubles() {
            if let Trouble::Condition {
                resource, node, severity: Severity::Critical, text, ..
            } = trouble
            {
                all.insert((base(&resource).to_string(), node), text);
            }
        }
        for (node, report) in &self.observed.reports {
            for check in report.checks.iter().filter(|it| it.need == Need::Interface) {
                if let Outcome::Failed(reason) = &check.outcome {
                    all.extend(
                        check
                            .resources
                            .iter()
                            .map(|id| ((id.clone(), node.clone()), reason.clone())),
                    );
                }
            }
        }
        all
    }
}

/// What runs on a DRBD device that serves nobody does not serve either, whatever its monitors say.
fn with_users(mut all: Impairments, replicated: &[Replicated]) -> Impairments {
    for data in replicated.iter().filter(|it| it.drbd.is_some()) {
        for copy in &data.copies {
            let Some(reason) = all.get(&(data.id.clone(), copy.node.clone())).cloned() else {
                continue;
            };
            for user in &data.users {
                all.entry((user.clone(), copy.node.clone())).or_insert_with(|| reason.clone());
            }
        }
    }
    all
}

/// The node that a trouble is about, if its disk cannot be written.
fn failed_disk(trouble: Trouble) -> Option<String> {
    match trouble {
        Trouble::OwnDisk { node, .. }
        | Trouble::Disk { node, .. }
        | Trouble::SilentDisk { node } => Some(node),
        _ => None,
    }
}

struct Judge<'a> {
    it: &'a Assessment,
    impairments: Impairments,
    intent: Intent,
    /// Those of the active instances.
    histories: BTreeMap<(RscIx, NodeIx), &'a History>,
    /// The nodes whose daemon is restarting.
    away: BTreeSet<&'a str>,
    /// The nodes whose disk has failed or hangs. A monitor that writes nothing does not notice that.
    without_disk: BTreeSet<String>,
    subjects: BTreeSet<(Code, &'a str)>,
}

/// `problems` are those of the resources. For one that is down on purpose, a notice replaces the critical problem.
pub(super) fn all(
    it: &Assessment,
    daemon: Option<&Daemon>,
    problems: &mut [Problem],
) -> Vec<Service> {
    let intent = Intent::read(it, problems);
    intent.excuse(&it.schedule.plan, problems);

    let cluster = &*it.cluster;
    let histories = cluster
        .histories
        .iter()
        .filter_map(|history| Some(((history.rsc?, history.node), history)));
    let judge = Judge {
        it,
        intent,
        impairments: with_users(
            daemon.map(Daemon::impairments).unwrap_or_default(),
            &it.replicated,
        ),
        histories: histories
            .filter(|((rsc, node), _)| cluster[*rsc].active_on.contains(node))
            .collect(),
        without_disk: daemon
            .into_iter()
            .flat_map(Daemon::troubles)
            .filter_map(failed_disk)
            .collect(),
        away: status::away(&it.cib).filter_map(NodeState::name).collect(),
        subjects: problems
            .iter()
            .filter_map(|it| Some((it.code, base(it.subject.as_deref()?))))
            .collect(),
    };
    let mut all: Vec<Service> = cluster.top.iter().filter_map(|&top| judge.service(top)).collect();
    let Some(bulletin) = daemon.map(|it| &it.observed.bulletin) else { return all };
    for service in all.iter_mut().filter(|service| service.wanted && !service.is_running()) {
        let times =
            if service.has_outage() { &bulletin.down_since } else { &bulletin.unknown_since };
        service.since = times.get(&service.name).copied().or(service.since);
    }
    all
}

impl Judge<'_> {
    fn service(&self, top: RscIx) -> Option<Service> {
        let cluster = &*self.it.cluster;
        let primitives = crm_assess::primitives(cluster, top);
        if primitives.is_empty() || cluster[top].orphan || cluster[top].internal {
            return None;
        }
        let ids = cluster
            .descendants(top)
            .into_iter()
            .chain([top])
            .map(|rsc| cluster[rsc].xml_id.to_string());
        let parts = Vec::from_iter(BTreeSet::from_iter(ids));
        // The members of a group after a disabled one are stopped with it.
        let wanted = primitives
            .iter()
            .take_while(|leaves| leaves.iter().any(|&leaf| is_enabled(self.it, leaf)));
        let mut states: Vec<State> = Vec::new();
        let mut purpose = None;
        for leaves in wanted {
            let state = self.part(leaves);
            purpose = self.purpose(leaves).filter(|_| state.serving == Serving::Down);
            if purpose.is_some() {
                break;
            }
            states.push(state);
        }

        let serving = states.iter().map(|it| it.serving).min().unwrap_or(Serving::Down);
        let deciding = || states.iter().filter(|it| it.serving == serving);
        let times = deciding().filter_map(|it| it.since);
        let lacks_ticket =
            parts.iter().any(|id| self.subjects.contains(&(Code::ResourceAwaitsTicket, id)));
        let purpose = purpose.filter(|_| states.is_empty() && !lacks_ticket);
        let lacks_monitor =
            serving == Serving::Unknown && deciding().all(|part| part.lacks_monitor);
        // An operation that is under way says more than the parts that wait for it.
        let decisive = deciding().min_by_key(|part| (part.lacks_monitor, part.since.is_none()));

        Some(Service {
            name: cluster[top].xml_id.to_string(),
            serving,
            since: if serving == Serving::Up { times.max() } else { times.min() },
            reason: decisive.and_then(|part| part.reason.as_ref()).or(purpose).cloned(),
            wanted: !states.is_empty() && !lacks_ticket,
            protected: None,
            risk: None,
            evidence: Evidence::default(),
            lacks_monitor,
            is_stopped_indirectly: purpose.is_some(),
            parts,
        })
    }

    /// Why a primitive is meant to be down, if it is.
    fn purpose(&self, leaves: &[RscIx]) -> Option<&String> {
        let &leaf = leaves.first()?;
        self.intent.cause(&self.it.cluster[leaf].xml_id, self.needs_promotion(leaf))
    }

    /// The best instance decides.
    fn part(&self, leaves: &[RscIx]) -> State {
        let cluster = &*self.it.cluster;
        let places = leaves
            .iter()
            .flat_map(|&leaf| cluster[leaf].active_on.iter().map(move |&node| (leaf, node)));
        let states = places.filter_map(|(leaf, node)| self.instance(leaf, node));
        let best = states.max_by_key(|it| (it.serving, it.since.map(std::cmp::Reverse)));
        best.unwrap_or_else(|| {
            let (id, all) =
                (&*cluster[leaves[0]].xml_id, || leaves.iter().map(|&leaf| &cluster[leaf]));
            match () {
                () if self.subjects.contains(&(Code::ResourceProbing, id)) => {
                    State::new(Serving::Unknown, format!("{id} is being probed"))
                }
                // It may have been started or promoted by hand.
                () if all().all(|it| !it.managed && !it.failed) => {
                    State::new(Serving::Unknown, format!("{id} is unmanaged"))
                }
                () if all().any(|it| !it.active_on.is_empty()) => {
                    State::new(Serving::Down, format!("{id} is not promoted"))
                }
                () => State::new(Serving::Down, format!("{id} does not run")),
            }
        })
    }

    /// None if it lacks the promoted role.
    fn instance(&self, leaf: RscIx, node: NodeIx) -> Option<State> {
        let cluster = &*self.it.cluster;
        let (resource, host) = (&cluster[leaf], &*cluster[node].name);
        if resource.role != Role::Promoted && self.needs_promotion(leaf) {
            return None;
        }
        let (id, history) = (&*resource.xml_id, self.histories.get(&(leaf, node)));
        let operations = || history.into_iter().flat_map(|it| &it.ops);
        let pending = operations().filter(|op| op.status == -1).find_map(|op| {
            let verb = match op.task.as_ref()? {
                Task::Start => "starting",
                Task::Stop => "stopping",
                Task::Promote => "being promoted",
                Task::Demote => "being demoted",
                _ => return None,
            };
            Some((verb, op.last_change))
        });
        let down = |reason, since| State { since, ..State::new(Serving::Down, reason) };
        Some(if self.away.contains(host) {
            State::new(Serving::Unknown, format!("the daemon of {host} is restarting"))
        } else if !is_monitored(cluster, leaf, node) {
            State::new(Serving::Unknown, format!("{id} is not monitored during maintenance"))
        } else if cluster[node].unclean || !cluster[node].online {
            State::new(
                if resource.managed { Serving::Down } else { Serving::Unknown },
                format!("{host} is lost"),
            )
        } else if let Some((verb, since)) = pending {
            down(format!("{id} is {verb} on {host}"), since)
        } else if resource.failed {
            down(
                format!("{id} has failed on {host}"),
                operations().filter_map(|op| op.last_change).max(),
            )
        } else if let Some(reason) = self.impairments.get(&(id.to_string(), host.to_string())) {
            down(format!("{id} on {host}: {reason}"), None)
        } else if self.without_disk.contains(host) {
            State::new(Serving::Unknown, format!("the disk of {host} cannot be written"))
        } else {
            let since = history.and_then(|record| since::of(record)).map(|change| change.at_s);
            if crm_assess::monitor_interval(resource).is_some() {
                State { serving: Serving::Up, since, reason: None, lacks_monitor: false }
            } else {
                let role =
                    if resource.role == Role::Promoted { " for the promoted role" } else { "" };
                let reason = format!("{id} has no monitor{role}, so its failure is not detected");
                State { since, lacks_monitor: true, ..State::new(Serving::Unknown, reason) }
            }
        })
    }

    fn needs_promotion(&self, leaf: RscIx) -> bool {
        is_promotable(&self.it.cluster, leaf) && self.it.cluster[leaf].goal.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspended_device_impairs_its_users_on_that_node() {
        let data = Replicated { id: "disk".into(), ..Replicated::example(&["", ""]) };
        let entry = |id: &str| ((id.to_string(), "n1".to_string()), "writes wait".to_string());
        assert_eq!(
            with_users([entry("disk")].into(), &[data]),
            [entry("db"), entry("disk")].into()
        );
    }
}
