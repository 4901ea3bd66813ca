//! Decides whether each service serves its clients, regardless of what the cluster is doing about it.
//!
//! The state is derived on three levels:
//!
//! - An *instance* is one primitive on one node.
//! - A *part* is a primitive with all of its instances, and has the state of the best one.
//! - A *service* has the state of its worst part.
//!
//! [`all`] builds a [`Judge`], which works from the instances up. From worst to best, the states are down, unknown and
//! up. In the scheduler's model, `top` is a top-level resource, and its *leaves* are the instances of its primitives.
//!
//! - An *impairment* keeps a running instance from serving, although its monitor succeeds; see [`Daemon::impairments`].
//! - A part is *wanted* unless it is disabled or *stopped on purpose*, as when it depends on a disabled one; see
//!   [`intent`]. Only the wanted parts count for the state of a service.
//! - A [`Trouble`] is a problem that the daemon reports. The [`Bulletin`] is what the coordinator's observer publishes.

mod intent;
mod questions;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crm_api::trouble::Trouble;
use crm_core::agents::Facts;
use crm_core::model::status::{self, NodeState, history::base};
use crm_core::scalar::condition::Severity;
use crm_core::scheduler::model::{History, HistoryOp, NodeIx, Role, RscIx, Task, View as _};

use self::intent::{Intent, NeededRole};
use self::questions::Questions;
use super::resources::is_enabled;
use super::{Assessment, Code, Daemon, Problem};
use crate::replicas::Replicated;
use crate::service::runs::is_promotable;
use crate::service::{Bulletin, Evidence, Service, Serving, is_monitored, since};

/// The `op-status` of an operation that has no result yet.
const STATUS_PENDING: i32 = -1;

/// Why a primitive cannot serve clients on a node even if it runs there, by primitive ID and node name.
type Impairments = BTreeMap<(String, String), String>;

/// The state of an instance, a part or a service.
struct State {
    serving: Serving,
    /// In seconds of the epoch, if it is known.
    since: Option<i64>,
    /// Why it is not up.
    reason: Option<String>,
    /// It has been started, and nothing checks whether it still works.
    lacks_monitor: bool,
}

impl State {
    fn up(since: Option<i64>) -> State {
        State { serving: Serving::Up, since, reason: None, lacks_monitor: false }
    }

    fn down(reason: String) -> State {
        State { serving: Serving::Down, since: None, reason: Some(reason), lacks_monitor: false }
    }

    fn unknown(reason: String) -> State {
        State { serving: Serving::Unknown, since: None, reason: Some(reason), lacks_monitor: false }
    }

    /// Combines the states of a service's wanted parts. The worst decides; without any, the service is down.
    fn of_service(parts: &[State]) -> State {
        let serving = parts.iter().map(|part| part.serving).min().unwrap_or(Serving::Down);
        let worst_parts: Vec<&State> =
            parts.iter().filter(|part| part.serving == serving).collect();
        let lacks_monitor =
            serving == Serving::Unknown && worst_parts.iter().all(|part| part.lacks_monitor);

        // A service is up since its last part came up, and down or unknown since the first part was.
        let times = worst_parts.iter().filter_map(|part| part.since);
        let since = if serving == Serving::Up { times.max() } else { times.min() };

        let most_informative = worst_parts.iter().min_by_key(|part| part.vagueness());
        let reason = most_informative.and_then(|part| part.reason.clone());

        State { serving, since, reason, lacks_monitor }
    }

    /// A sort key that puts the most informative reason first. A missing monitor comes last. A part with a time, such
    /// as one that is starting, explains more than the parts without a time, which only wait for it.
    fn vagueness(&self) -> impl Ord + use<> {
        (self.lacks_monitor, self.since.is_none())
    }
}

impl Daemon {
    /// Why primitives cannot serve clients even if they run, by primitive ID and node name: their agent or their
    /// node's daemon reports a critical condition.
    pub fn impairments(&self) -> Impairments {
        let mut impairments = BTreeMap::new();

        for trouble in self.troubles() {
            if let Trouble::Condition { resource, node, severity, text, .. } = trouble
                && severity == Severity::Critical
            {
                impairments.insert((base(&resource).to_string(), node), text);
            }
        }

        impairments
    }
}

/// Extends the impairment of a DRBD device to its *users* on that node, whatever their monitors report. Those are the
/// resources that must be colocated with it.
fn extend_to_drbd_users(mut impairments: Impairments, replicated: &[Replicated]) -> Impairments {
    for data in replicated.iter().filter(|data| data.drbd.is_some()) {
        for copy in &data.copies {
            let device = (data.id.clone(), copy.node.clone());
            let Some(reason) = impairments.get(&device).cloned() else { continue };

            for user in &data.users {
                impairments
                    .entry((user.clone(), copy.node.clone()))
                    .or_insert_with(|| reason.clone());
            }
        }
    }
    impairments
}

/// The node that a trouble is about, if its disk cannot be written.
fn node_with_failed_disk(trouble: Trouble) -> Option<String> {
    match trouble {
        Trouble::OwnDisk { node, .. }
        | Trouble::Disk { node, .. }
        | Trouble::SilentDisk { node } => Some(node),
        _ => None,
    }
}

/// The state of every service, without its protection.
///
/// `problems` must include those of the resources. For a resource that is stopped on purpose, the critical problem is
/// replaced with a notice.
pub(super) fn all(
    assessment: &Assessment,
    daemon: Option<&Daemon>,
    now: i64,
    problems: &mut [Problem],
) -> Vec<Service> {
    let intent = Intent::read(assessment, problems);
    intent.downgrade_problems(&assessment.schedule.plan, problems);

    let judge = Judge::new(assessment, daemon, now, intent, problems);
    let tops = assessment.cluster.top.iter();
    let mut services: Vec<Service> = tops.filter_map(|&top| judge.service(top)).collect();

    if let Some(daemon) = daemon {
        date_from_bulletin(&mut services, &daemon.observed.bulletin);
    }
    services
}

/// Prefers the coordinator's record of when a service became down or unknown. The CIB loses that during a recovery.
fn date_from_bulletin(services: &mut [Service], bulletin: &Bulletin) {
    for service in services.iter_mut().filter(|service| service.wanted) {
        let times = match service.serving {
            Serving::Down => &bulletin.down_since,
            // It runs as far as the cluster knows, so the coordinator records no time for it.
            Serving::Unknown if service.lacks_monitor => continue,
            Serving::Unknown => &bulletin.unknown_since,
            Serving::Up => continue,
        };
        if let Some(&since) = times.get(&service.name) {
            service.since = Some(since);
        }
    }
}

/// Derives the states, from lookup tables that are built once for all services.
struct Judge<'a> {
    assessment: &'a Assessment,
    impairments: Impairments,
    intent: Intent,
    questions: Questions<'a>,
    /// The operation history of each active instance.
    histories: BTreeMap<(RscIx, NodeIx), &'a History>,
    /// The nodes whose daemon is restarting.
    restarting_nodes: BTreeSet<&'a str>,
    /// The nodes whose disk has failed or hangs. A monitor that writes nothing does not notice that.
    nodes_without_disk: BTreeSet<String>,
    /// The code and the subject of each problem, without instance numbers.
    problem_subjects: BTreeSet<(Code, &'a str)>,
}

/// The parts of a service that are meant to run.
struct WantedParts<'a> {
    states: Vec<State>,
    /// Why the first part that is not wanted is stopped on purpose. None if that part is disabled itself, or if all
    /// parts are wanted.
    stop_cause: Option<&'a String>,
}

impl<'a> Judge<'a> {
    fn new(
        assessment: &'a Assessment,
        daemon: Option<&'a Daemon>,
        now: i64,
        intent: Intent,
        problems: &'a [Problem],
    ) -> Judge<'a> {
        let cluster = &*assessment.cluster;
        let mut histories = BTreeMap::new();
        for history in cluster.histories.iter() {
            if let Some(rsc) = history.rsc
                && cluster[rsc].active_on.contains(&history.node)
            {
                histories.insert((rsc, history.node), history);
            }
        }

        let mut problem_subjects = BTreeSet::new();
        for problem in problems {
            if let Some(subject) = &problem.subject {
                problem_subjects.insert((problem.code, base(subject)));
            }
        }

        // A CIB file comes without a daemon, and so without impairments and troubles.
        let impairments = daemon.map(Daemon::impairments).unwrap_or_default();
        let troubles = daemon.map(Daemon::troubles).unwrap_or_default();

        Judge {
            assessment,
            impairments: extend_to_drbd_users(impairments, &assessment.replicated),
            intent,
            questions: Questions::new(
                &assessment.cib,
                cluster,
                daemon.map(|daemon| &daemon.observed),
                now,
            ),
            histories,
            restarting_nodes: status::away(&assessment.cib).filter_map(NodeState::name).collect(),
            nodes_without_disk: troubles.into_iter().filter_map(node_with_failed_disk).collect(),
            problem_subjects,
        }
    }

    /// The state of a top-level resource. None if it is not a service.
    fn service(&self, top: RscIx) -> Option<Service> {
        let cluster = &*self.assessment.cluster;
        let primitives = crm_assess::primitives(cluster, top);
        if primitives.is_empty() || cluster[top].orphan || cluster[top].internal {
            return None;
        }

        let resources = cluster.descendants(top).into_iter().chain([top]);
        let ids: BTreeSet<String> = resources.map(|rsc| cluster[rsc].xml_id.to_string()).collect();
        let lacks_ticket = ids.iter().any(|id| self.has_problem(Code::ResourceAwaitsTicket, id));

        let WantedParts { states, stop_cause } = self.wanted_parts(&primitives);
        let (wanted, stop_cause) = if lacks_ticket {
            // The missing ticket is reported as a problem of its own.
            (false, None)
        } else if states.is_empty() {
            (false, stop_cause)
        } else {
            // Some parts are meant to run, so it does not matter to the service why later ones are stopped.
            (true, None)
        };
        let State { serving, since, reason, lacks_monitor } = State::of_service(&states);
        let answers = serving == Serving::Up && self.questions.is_answered(top);

        Some(Service {
            name: cluster[top].xml_id.to_string(),
            serving,
            answers,
            check_command: self.questions.missing_check(top).filter(|_| serving == Serving::Up),
            since,
            reason: reason.or_else(|| stop_cause.cloned()),
            wanted,
            protected: None,
            risk: None,
            evidence: Evidence::default(),
            lacks_monitor,
            is_stopped_indirectly: stop_cause.is_some(),
            is_partial: states.len() < primitives.len(),
            parts: ids.into_iter().collect(),
        })
    }

    /// The parts before the first one that is disabled or stopped on purpose. The later members of a group are stopped
    /// with that one. Each of `primitives` has the instances of one part, and they are in the order of the group.
    fn wanted_parts(&self, primitives: &[Vec<RscIx>]) -> WantedParts<'_> {
        let mut states = Vec::new();

        for leaves in primitives {
            let is_disabled = leaves.iter().all(|&leaf| !is_enabled(self.assessment, leaf));
            if is_disabled {
                break;
            }

            let state = self.part(leaves);
            if state.serving == Serving::Down
                && let Some(cause) = self.stop_cause(leaves)
            {
                return WantedParts { states, stop_cause: Some(cause) };
            }
            states.push(state);
        }

        WantedParts { states, stop_cause: None }
    }

    /// Why a primitive is meant to be down, if it is.
    fn stop_cause(&self, leaves: &[RscIx]) -> Option<&String> {
        let &leaf = leaves.first()?;
        let role = NeededRole::promoted_if(self.needs_promotion(leaf));
        self.intent.cause(&self.assessment.cluster[leaf].xml_id, role)
    }

    /// The state of a primitive, which is that of its best instance. Among equals, the earliest time counts.
    fn part(&self, leaves: &[RscIx]) -> State {
        let cluster = &*self.assessment.cluster;

        let mut states = Vec::new();
        for &leaf in leaves {
            let has_needed_role =
                cluster[leaf].role == Role::Promoted || !self.needs_promotion(leaf);
            if has_needed_role {
                states
                    .extend(cluster[leaf].active_on.iter().map(|&node| self.instance(leaf, node)));
            }
        }

        // `Reverse` makes the earliest time the greatest. Any time is greater than none.
        let best = states.into_iter().max_by_key(|state| (state.serving, state.since.map(Reverse)));
        best.unwrap_or_else(|| self.inactive_part(leaves))
    }

    /// The state of a primitive that has no active instance in the role that it needs.
    fn inactive_part(&self, leaves: &[RscIx]) -> State {
        let cluster = &*self.assessment.cluster;
        let id = &*cluster[leaves[0]].xml_id;
        let is_unmanaged_without_failure =
            |&leaf: &RscIx| !cluster[leaf].managed && !cluster[leaf].failed;
        let is_active = |&leaf: &RscIx| !cluster[leaf].active_on.is_empty();

        if self.has_problem(Code::ResourceProbing, id) {
            State::unknown(format!("{id} is being probed"))
        } else if leaves.iter().all(is_unmanaged_without_failure) {
            // It may have been started or promoted by hand.
            State::unknown(format!("{id} is unmanaged"))
        } else if leaves.iter().any(is_active) {
            State::down(format!("{id} is not promoted"))
        } else {
            State::down(format!("{id} does not run"))
        }
    }

    /// The state of an instance that is active on a node. The first condition that applies decides.
    fn instance(&self, leaf: RscIx, node: NodeIx) -> State {
        let cluster = &*self.assessment.cluster;
        let resource = &cluster[leaf];
        let id = &*resource.xml_id;
        let host = &*cluster[node].name;

        if self.restarting_nodes.contains(host) {
            return State::unknown(format!("the daemon of {host} is restarting"));
        }
        if !is_monitored(cluster, leaf, node) {
            return State::unknown(format!("{id} is not monitored during maintenance"));
        }
        if cluster[node].unclean || !cluster[node].online {
            let reason = format!("{host} is lost");
            // The cluster does not stop or recover an unmanaged resource, so it may still be serving there.
            return if resource.managed { State::down(reason) } else { State::unknown(reason) };
        }

        let history = self.histories.get(&(leaf, node));
        let operations = history.into_iter().flat_map(|history| &history.ops);
        for op in operations.clone() {
            if let Some(activity) = pending_activity(op) {
                let reason = format!("{id} is {activity} on {host}");
                return State { since: op.last_change, ..State::down(reason) };
            }
        }
        if resource.failed {
            let since = operations.filter_map(|op| op.last_change).max();
            return State { since, ..State::down(format!("{id} has failed on {host}")) };
        }

        if let Some(reason) = self.impairments.get(&(id.to_string(), host.to_string())) {
            return State::down(format!("{id} on {host}: {reason}"));
        }
        if self.questions.is_awaited(id, node) {
            return State::down(format!("it has not passed its check on {host} yet"));
        }
        if self.nodes_without_disk.contains(host) {
            return State::unknown(format!("the disk of {host} cannot be written"));
        }

        let since = history.and_then(|history| since::of(history)).map(|change| change.at_s);
        let needs_monitor = !Facts::of(&resource.agent).is_momentary;
        if needs_monitor && crm_assess::monitor_interval(resource).is_none() {
            let role = if resource.role == Role::Promoted { " for the promoted role" } else { "" };
            let reason = format!("{id} has no monitor{role}, so its failure is not detected");
            return State { since, lacks_monitor: true, ..State::unknown(reason) };
        }
        State::up(since)
    }

    fn has_problem(&self, code: Code, id: &str) -> bool {
        self.problem_subjects.contains(&(code, id))
    }

    /// Whether an instance only serves while it is promoted.
    fn needs_promotion(&self, leaf: RscIx) -> bool {
        is_promotable(&self.assessment.cluster, leaf)
    }
}

/// What is happening to a resource, in words, if `op` is a change of its role that is still in progress.
fn pending_activity(op: &HistoryOp) -> Option<&'static str> {
    if op.status != STATUS_PENDING {
        return None;
    }

    match op.task.as_ref()? {
        Task::Start => Some("starting"),
        Task::Stop => Some("stopping"),
        Task::Promote => Some("being promoted"),
        Task::Demote => Some("being demoted"),
        _ => None,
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
            extend_to_drbd_users([entry("disk")].into(), &[data]),
            [entry("db"), entry("disk")].into()
        );
    }
}
