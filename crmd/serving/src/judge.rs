//! Decides whether each service serves its clients, regardless of what the cluster is doing about it.
//!
//! The state is derived on three levels:
//!
//! - An *instance* is one primitive on one node.
//! - A *part* is a primitive with all of its instances, and has the state of the best one.
//! - A *service* has the state of its worst part.
//!
//! From worst to best, the states are down, unknown and up. In the scheduler's model, `top` is a top-level resource, and
//! its *leaves* are the instances of its primitives.
//!
//! - An *impairment* keeps a running instance from serving, although its monitor succeeds.
//! - A part is *wanted* unless it is disabled or *stopped on purpose*, as when it depends on a disabled one; see
//!   [`Intent`]. Only the wanted parts count for the state of a service.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crm_api::trouble::Trouble;
use crm_core::Score;
use crm_core::agents;
use crm_core::cib::Element;
use crm_core::model::status::{self, NodeState, history::base};
use crm_core::scalar::condition::Severity;
use crm_core::scheduler::model::{
    Cluster, History, HistoryOp, NodeIx, Role, RscIx, Task, View as _,
};
use crm_core::scheduler::{Plan, Schedule};
use crm_rules::parts::{monitor_interval, primitives};

use crate::intent::{Intent, NeededRole, is_enabled, is_promotable};
use crate::questions::Questions;
use crate::record::Times;
use crate::{Reason, Serving, State, routers, since};

/// The `op-status` of an operation that has no result yet.
const STATUS_PENDING: i32 = -1;

/// Why a primitive cannot serve clients on a node even if it runs there, by primitive ID and node name.
type Impairments = BTreeMap<(String, String), String>;

/// Everything on which the state of a service depends.
pub struct Facts<'a> {
    /// The document.
    pub cib: &'a Element,
    /// What the scheduler has read from it, [as the daemon plans](crate::as_planned).
    pub cluster: &'a Cluster,
    /// The scheduler's decision, with the record of its scores.
    pub schedule: &'a Schedule,
    /// What is not meant to run.
    pub intent: &'a Intent,
    /// What the daemons report. A CIB file comes without any.
    pub troubles: &'a [Trouble],
    /// When the recorded states began. The CIB loses that during a recovery.
    pub recorded: &'a Times,
    /// In seconds of the epoch.
    pub now: i64,
}

impl Facts<'_> {
    /// The state of every service.
    pub fn states(&self) -> Vec<State> {
        let judge = Judge::new(self);
        self.cluster.top.iter().filter_map(|&top| judge.service(top)).collect()
    }
}

/// The state of an instance, a part or a service.
#[derive(Clone)]
struct Verdict {
    serving: Serving,
    since: Option<i64>,
    reason: Option<Reason>,
}

impl Verdict {
    fn down(reason: Reason) -> Verdict {
        Verdict { serving: Serving::Down, since: None, reason: Some(reason) }
    }

    fn unknown(reason: Reason) -> Verdict {
        Verdict { serving: Serving::Unknown, since: None, reason: Some(reason) }
    }

    /// Combines the verdicts on a service's wanted parts. The worst decides; without any, the service is down.
    fn of_service(parts: &[Verdict]) -> Verdict {
        let serving = parts.iter().map(|part| part.serving).min().unwrap_or(Serving::Down);
        let worst_parts = parts.iter().filter(|part| part.serving == serving);

        // A service is up since its last part came up, and down or unknown since the first part was.
        let times = worst_parts.clone().filter_map(|part| part.since);
        let since = if serving == Serving::Up { times.max() } else { times.min() };

        let most_informative = worst_parts.min_by_key(|part| part.vagueness());
        let reason = most_informative.and_then(|part| part.reason.clone());

        Verdict { serving, since, reason }
    }

    /// A sort key that puts the most informative reason first. A missing monitor comes last. A part with a time, such
    /// as one that is starting, explains more than the parts without a time, which only wait for it.
    fn vagueness(&self) -> impl Ord + use<> {
        (self.lacks_monitor(), self.since.is_none())
    }

    fn lacks_monitor(&self) -> bool {
        matches!(self.reason, Some(Reason::NoMonitor { .. }))
    }
}

/// The critical conditions that agents and daemons report.
pub fn impairments(troubles: &[Trouble]) -> Impairments {
    let mut impairments = BTreeMap::new();

    for trouble in troubles {
        if let Trouble::Condition { resource, node, severity: Severity::Critical, text, .. } =
            trouble
        {
            impairments.insert((base(resource).to_string(), node.clone()), text.clone());
        }
    }
    impairments
}

/// Whatever must run beside an impaired primitive does not serve on that node either, whatever its monitor reports.
/// Examples are the database on a stalled volume, and the address that leads to a silent server.
fn with_dependents(mut impairments: Impairments, plan: &Plan) -> Impairments {
    let mut pending: Vec<(String, String)> = impairments.keys().cloned().collect();

    while let Some(impaired) = pending.pop() {
        let (id, node) = &impaired;
        let has_impaired =
            |rsc| plan.leaves(rsc).into_iter().any(|leaf| *plan[leaf].xml_id == **id);

        for colocation in plan.colocations.iter() {
            let is_foreign = plan.top_of(colocation.dependent) != plan.top_of(colocation.primary);
            if colocation.score < Score::INFINITY
                || !is_foreign
                || !has_impaired(colocation.primary)
            {
                continue;
            }

            for leaf in plan.leaves(colocation.dependent) {
                let dependent = (plan[leaf].xml_id.to_string(), node.clone());
                if !impairments.contains_key(&dependent) {
                    impairments.insert(dependent.clone(), impairments[&impaired].clone());
                    pending.push(dependent);
                }
            }
        }
    }
    impairments
}

/// The node that a trouble is about, if its disk cannot be written.
fn node_with_failed_disk(trouble: &Trouble) -> Option<&str> {
    match trouble {
        Trouble::OwnDisk { node, .. }
        | Trouble::Disk { node, .. }
        | Trouble::SilentDisk { node } => Some(node),
        _ => None,
    }
}

/// The nodes on which each primitive is being probed, or is about to be.
pub fn probes<'a>(
    cluster: &'a Cluster,
    schedule: &'a Schedule,
) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let mut all: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();

    for (_, action) in schedule.graph.included() {
        if let (Some(resource), Some(node)) = (&action.resource, &action.node)
            && action.operation == "monitor"
            && !action.is_recurring()
        {
            all.entry(&resource.id).or_default().insert(&node.name);
        }
    }

    for history in cluster.histories.iter().filter(|history| cluster[history.node].online) {
        if history.ops.iter().any(|op| op.is_probe() && op.status == STATUS_PENDING) {
            all.entry(&history.id).or_default().insert(&cluster[history.node].name);
        }
    }
    all
}

/// Whether monitors are allowed to run for an instance on a node: neither of them, nor the cluster, is in maintenance.
/// This does not check that the resource has a monitor.
pub fn is_monitored(cluster: &Cluster, leaf: RscIx, node: NodeIx) -> bool {
    !(cluster[leaf].maintenance || cluster[node].maintenance || cluster.options.maintenance)
}

/// Derives the states, from lookup tables that are built once for all services.
struct Judge<'a> {
    facts: &'a Facts<'a>,
    impairments: Impairments,
    questions: Questions<'a>,
    /// The operation history of each active instance.
    histories: BTreeMap<(RscIx, NodeIx), &'a History>,
    /// The nodes whose daemon is restarting.
    restarting_nodes: BTreeSet<&'a str>,
    nodes_without_disk: BTreeSet<&'a str>,
    /// The primitives that are being probed, without instance numbers.
    probed: BTreeSet<&'a str>,
    /// The resources whose router fails a check on every node, each with that router.
    doubted: BTreeMap<&'a str, &'a str>,
    /// The cluster could start resources, and has nothing to do.
    is_settled: bool,
}

/// The parts of a service that are meant to run.
struct WantedParts<'a> {
    verdicts: Vec<Verdict>,
    nodes: BTreeSet<String>,
    /// Why the first part that is not wanted is stopped on purpose. None if that part is disabled itself, or if all
    /// parts are wanted.
    stop_cause: Option<&'a String>,
}

impl<'a> Judge<'a> {
    fn new(facts: &'a Facts<'a>) -> Judge<'a> {
        let Facts { cib, cluster, schedule, troubles, .. } = *facts;

        let mut histories = BTreeMap::new();
        for history in cluster.histories.iter() {
            if let Some(rsc) = history.rsc
                && cluster[rsc].active_on.contains(&history.node)
            {
                histories.insert((rsc, history.node), history);
            }
        }

        let is_leaving = cluster.nodes.iter().any(|node| node.online && node.shutdown);
        let has_work = schedule.graph.included().next().is_some();

        Judge {
            facts,
            impairments: with_dependents(impairments(troubles), &schedule.plan),
            questions: Questions::new(facts),
            histories,
            restarting_nodes: status::away(cib).filter_map(NodeState::name).collect(),
            nodes_without_disk: troubles.iter().filter_map(node_with_failed_disk).collect(),
            probed: probes(cluster, schedule).into_keys().map(base).collect(),
            doubted: routers::doubted(cib, cluster, troubles),
            is_settled: status::has_quorum(cib) != Some(false) && !is_leaving && !has_work,
        }
    }

    /// The state of a top-level resource. None if it is not a service.
    fn service(&self, top: RscIx) -> Option<State> {
        let Facts { cluster, intent, recorded, .. } = *self.facts;
        let primitives = primitives(cluster, top);
        if primitives.is_empty() || cluster[top].orphan || cluster[top].internal {
            return None;
        }

        let name = cluster[top].xml_id.to_string();
        let WantedParts { mut verdicts, nodes, stop_cause } = self.wanted_parts(&primitives);
        let is_partial = verdicts.len() < primitives.len();
        let lacks_ticket = intent.awaits_ticket(top);
        let is_wanted = !verdicts.is_empty() && !lacks_ticket;

        verdicts.extend(self.doubt_of_router(top).filter(|_| is_wanted));
        let Verdict { serving, since, reason } = Verdict::of_service(&verdicts);
        let stop_cause = stop_cause.filter(|_| verdicts.is_empty() && !lacks_ticket);

        let recorded_since = match serving {
            Serving::Down => recorded.down.get(&name),
            Serving::Unknown => recorded.unknown.get(&name),
            Serving::Up => None,
        };
        let is_stuck = match reason {
            Some(Reason::Inactive { .. } | Reason::Unpromoted { .. }) => self.is_settled,
            Some(Reason::Impaired { .. }) => true,
            _ => false,
        };

        Some(State {
            top,
            serving,
            reason: reason.or_else(|| Some(Reason::Unwanted { cause: stop_cause?.clone() })),
            since: recorded_since.copied().filter(|_| is_wanted).or(since),
            is_wanted,
            is_partial,
            has_check: self.questions.has_check(top),
            answers: serving == Serving::Up && self.questions.is_answered(top),
            is_stuck: is_wanted && is_stuck,
            nodes,
            name,
        })
    }

    /// If a weighted check fails on every node, the addresses stay where they are. The cluster cannot tell whether
    /// their clients depend on what the check tests.
    fn doubt_of_router(&self, top: RscIx) -> Option<Verdict> {
        let cluster = self.facts.cluster;
        let mut resources = cluster.descendants(top).into_iter().chain([top]);
        let router = resources.find_map(|rsc| self.doubted.get(&*cluster[rsc].xml_id))?;
        Some(Verdict::unknown(Reason::Router { id: router.to_string() }))
    }

    /// The parts before the first one that is disabled or stopped on purpose. The later members of a group are stopped
    /// with that one. Each of `primitives` has the instances of one part, and they are in the order of the group.
    fn wanted_parts(&self, primitives: &[Vec<RscIx>]) -> WantedParts<'a> {
        let cluster = self.facts.cluster;
        let mut wanted =
            WantedParts { verdicts: Vec::new(), nodes: BTreeSet::new(), stop_cause: None };

        for leaves in primitives {
            if leaves.iter().all(|&leaf| !is_enabled(cluster, leaf)) {
                break;
            }

            let instances = self.instances(leaves);
            let verdict = self.part(leaves, &instances);
            wanted.stop_cause =
                self.stop_cause(leaves).filter(|_| verdict.serving == Serving::Down);
            if wanted.stop_cause.is_some() {
                break;
            }

            let working = instances.iter().filter(|(_, own)| own.serving != Serving::Down);
            wanted.nodes.extend(working.map(|(node, _)| cluster[*node].name.to_string()));
            wanted.verdicts.push(verdict);
        }
        wanted
    }

    /// Why a primitive is meant to be down, if it is.
    fn stop_cause(&self, leaves: &[RscIx]) -> Option<&'a String> {
        let Facts { cluster, intent, .. } = *self.facts;
        let &leaf = leaves.first()?;
        intent.cause(&cluster[leaf].xml_id, NeededRole::promoted_if(is_promotable(cluster, leaf)))
    }

    /// The active instances of a primitive that have the role which it needs.
    fn instances(&self, leaves: &[RscIx]) -> Vec<(NodeIx, Verdict)> {
        let cluster = self.facts.cluster;

        let mut instances = Vec::new();
        for &leaf in leaves {
            if cluster[leaf].role == Role::Promoted || !is_promotable(cluster, leaf) {
                let nodes = cluster[leaf].active_on.iter();
                instances.extend(nodes.map(|&node| (node, self.instance(leaf, node))));
            }
        }
        instances
    }

    /// The state of a primitive, which is that of its best instance. Among equals, the earliest time counts.
    fn part(&self, leaves: &[RscIx], instances: &[(NodeIx, Verdict)]) -> Verdict {
        // `Reverse` makes the earliest time the greatest. Any time is greater than none.
        let verdicts = instances.iter().map(|(_, verdict)| verdict);
        let best = verdicts.max_by_key(|verdict| (verdict.serving, verdict.since.map(Reverse)));
        best.cloned().unwrap_or_else(|| self.inactive_part(leaves))
    }

    /// The state of a primitive that has no active instance in the role that it needs.
    fn inactive_part(&self, leaves: &[RscIx]) -> Verdict {
        let Facts { cluster, schedule, .. } = *self.facts;
        let id = cluster[leaves[0]].xml_id.to_string();

        let is_unmanaged_without_failure =
            |&leaf: &RscIx| !cluster[leaf].managed && !cluster[leaf].failed;
        let is_active = |&leaf: &RscIx| !cluster[leaf].active_on.is_empty();
        let has_node = |&leaf: &RscIx| schedule.plan[leaf].assigned.is_some();
        let may_start = !cluster.nodes.iter().any(|node| node.unclean && !node.online);

        if leaves.iter().all(is_unmanaged_without_failure) {
            Verdict::unknown(Reason::Unmanaged { id })
        } else if leaves.iter().any(is_active) {
            Verdict::down(Reason::Unpromoted { id })
        } else if self.probed.contains(id.as_str()) && leaves.iter().any(has_node) && may_start {
            Verdict::unknown(Reason::Probing { id })
        } else {
            Verdict::down(Reason::Inactive { id })
        }
    }

    /// The state of an instance that is active on a node. The first condition that applies decides.
    fn instance(&self, leaf: RscIx, host: NodeIx) -> Verdict {
        let cluster = self.facts.cluster;
        let resource = &cluster[leaf];
        let id = resource.xml_id.to_string();
        let node = cluster[host].name.to_string();

        if self.restarting_nodes.contains(node.as_str()) {
            return Verdict::unknown(Reason::Restarting { node });
        }
        if !is_monitored(cluster, leaf, host) {
            return Verdict::unknown(Reason::Maintenance { id });
        }
        if cluster[host].unclean || !cluster[host].online {
            let reason = Reason::Lost { node };
            // The cluster does not stop or recover an unmanaged resource, so it may still be serving there.
            return if resource.managed { Verdict::down(reason) } else { Verdict::unknown(reason) };
        }

        let history = self.histories.get(&(leaf, host));
        let operations = history.into_iter().flat_map(|history| &history.ops);
        for op in operations.clone() {
            if let Some(activity) = pending_activity(op) {
                let reason = Reason::Changing { id, node, activity };
                return Verdict { since: op.last_change, ..Verdict::down(reason) };
            }
        }
        if resource.failed {
            let since = operations.filter_map(|op| op.last_change).max();
            return Verdict { since, ..Verdict::down(Reason::Failed { id, node }) };
        }

        if let Some(text) = self.impairments.get(&(id.clone(), node.clone())) {
            return Verdict::down(Reason::Impaired { id, node, text: text.clone() });
        }
        if self.questions.is_awaited(&id, host) {
            return Verdict::down(Reason::Unanswered { node });
        }
        if self.nodes_without_disk.contains(node.as_str()) {
            return Verdict::unknown(Reason::Disk { node });
        }

        let since = history.and_then(|history| since::of(history)).map(|change| change.at_s);
        let needs_monitor = !agents::Facts::of(&resource.agent).is_momentary;
        if needs_monitor && monitor_interval(resource).is_none() {
            let is_promoted = resource.role == Role::Promoted;
            return Verdict { since, ..Verdict::unknown(Reason::NoMonitor { id, is_promoted }) };
        }
        Verdict { serving: Serving::Up, since, reason: None }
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
