//! Which problems are consequences of others.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use crm_core::explain::{self, Origin};
use crm_core::model::properties::name;
use crm_core::model::status::history::base;
use crm_core::scheduler::model::{Cause as Step, NodeIx, RscIx, Task, View as _};
use schemars::JsonSchema;
use serde::Serialize;

use super::code::MEMBERSHIP;
use super::resources::failed_resource;
use super::{Assessment, Code, Problem, Scope, Severity};
use crate::describe::{failed_operations, printable_id};

/// Names the first problem in the same list that has this code and subject, and no cause itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[schemars(rename = "ProblemCause")]
pub struct Cause {
    /// Its code.
    #[schemars(with = "String")]
    pub code: Code,
    /// Its subject.
    pub subject: Option<String>,
}

impl Cause {
    pub(super) fn of(problem: &Problem) -> Cause {
        Cause { code: problem.code, subject: problem.subject.clone() }
    }

    /// Whether a problem has this code and subject.
    pub fn names(&self, problem: &Problem) -> bool {
        self.code == problem.code && self.subject == problem.subject
    }
}

/// What keeps every service from failing over.
const HINDRANCES: [Code; 6] = [
    Code::DiskFailed,
    Code::NoFenceDevice,
    Code::NodeNotFenceable,
    Code::FenceDeviceStopped,
    Code::Watchdog,
    Code::QuorumDevice,
];

/// Sets the cause of each consequence to the problem at the beginning of its chain.
pub(super) fn link(it: &Assessment, all: &mut [Problem]) {
    if all.iter().all(|problem| problem.severity == Severity::Notice) {
        return;
    }

    let search = Search::new(it, all);
    let direct: Vec<Option<usize>> = all.iter().map(|problem| search.direct(problem)).collect();
    for at in 0..all.len() {
        // A cycle has no beginning.
        let chain = std::iter::successors(direct[at], |&next| direct[next]).take(all.len());
        let root = chain.last().filter(|&root| direct[root].is_none());
        all[at].cause = root.map(|root| Cause::of(&all[root]));
    }
}

/// Finds problems by their position in the list.
struct Search<'a> {
    it: &'a Assessment,
    all: &'a [Problem],
    positions: BTreeMap<(Code, Option<&'a str>), usize>,
    /// The primitives of each resource, with all their instances.
    leaves: BTreeMap<&'a str, Vec<RscIx>>,
    /// See [`Assessment::stacks`].
    stacks: OnceCell<BTreeMap<String, String>>,
}

impl<'a> Search<'a> {
    fn new(it: &'a Assessment, all: &'a [Problem]) -> Search<'a> {
        let mut positions = BTreeMap::new();
        let (roots, consequences): (Vec<_>, Vec<_>) =
            all.iter().enumerate().partition(|(_, problem)| problem.cause.is_none());
        for (at, problem) in roots.into_iter().chain(consequences) {
            positions.entry((problem.code, problem.subject.as_deref())).or_insert(at);
        }

        let mut leaves: BTreeMap<&str, Vec<RscIx>> = BTreeMap::new();
        for rsc in it.cluster.all_resources() {
            let name = printable_id(&it.cluster[rsc]);
            leaves.entry(name).or_default().extend(it.cluster.leaves(rsc));
        }
        Search { it, all, positions, leaves, stacks: OnceCell::new() }
    }

    fn find(&self, codes: &[Code], subject: Option<&str>) -> Option<usize> {
        codes.iter().find_map(|&code| self.positions.get(&(code, subject)).copied())
    }

    fn of_node(&self, node: NodeIx) -> Option<usize> {
        self.find(&MEMBERSHIP, Some(&self.it.cluster[node].name))
    }

    fn failure(&self, leaf: RscIx) -> Option<usize> {
        let resource = &self.it.cluster[leaf];
        let mut names = [&*resource.id, &*resource.xml_id].into_iter();
        names.find_map(|name| self.find(&[Code::OperationFailed], Some(name)))
    }

    fn direct(&self, problem: &Problem) -> Option<usize> {
        if let Some(Cause { code, subject }) = &problem.cause {
            return self.find(&[*code], subject.as_deref());
        }
        if matches!(problem.code, Code::ConfigurationReadOnly | Code::ConfigurationProvisional) {
            return self.behind_restriction();
        }

        let subject = problem.subject.as_deref()?;
        match problem.code {
            Code::OperationFailed => self.behind_failed_start(problem),
            Code::CertificateExpired => self.find(&[Code::CertificateExpiring], Some(subject)),
            Code::ProtectionLost => self.behind_exposure(subject),
            Code::ConditionWarning if problem.misses_peer() => self.behind_missed_peer(subject),
            Code::ResourceMultipleActive => self.unclean_host(self.leaves.get(subject)?),
            Code::NodeOffline | Code::NodeUnclean => {
                self.behind_node(self.it.cluster.node_named(subject)?)
            }
            Code::ResourceUnclean | Code::ResourceStarting | Code::ResourceBlocked => {
                self.behind_outage(self.leaves.get(subject)?)
            }
            Code::CloneDegraded => {
                self.leaves.get(subject)?.iter().find_map(|&leaf| self.banning_failure(leaf))
            }
            Code::ResourceStopped | Code::FenceDeviceStopped => {
                let leaves = self.leaves.get(subject)?;
                self.behind_outage(leaves).or_else(|| self.behind_stop(*leaves.first()?))
            }
            _ => None,
        }
    }

    /// Commits need the disks of the members, so a failed disk or else an absent node restricts them.
    fn behind_restriction(&self) -> Option<usize> {
        let cluster = &*self.it.cluster;
        let mut members =
            cluster.node_order.iter().filter(|&&node| cluster[node].connection.is_none());

        let disk = self.all.iter().position(|problem| problem.code == Code::DiskFailed);
        disk.or_else(|| members.find_map(|&node| self.of_node(node)))
    }

    /// An absent node, a fault in the service's stack, something that hinders every failover, or a failure that has
    /// banned the service from a node.
    fn behind_exposure(&self, service: &str) -> Option<usize> {
        let stacks = self.stacks.get_or_init(|| self.it.stacks());
        let stack_of = |id: &str| {
            let cluster = &*self.it.cluster;
            let name = &*cluster[cluster.top_of(*self.leaves.get(id)?.first()?)].xml_id;
            Some(stacks.get(name).map_or(name, String::as_str))
        };
        let is_own = |problem: &Problem| {
            problem.scope == Scope::Resource
                && problem.severity > Severity::Notice
                && problem.code != Code::ProtectionLost
                && problem.subject.as_deref().and_then(stack_of) == stack_of(service)
        };

        let first = |is_cause: &dyn Fn(&Problem) -> bool| self.all.iter().position(is_cause);
        first(&|problem| problem.code.is_about_membership())
            .or_else(|| first(&|problem| is_own(problem) && problem.code != Code::OperationFailed))
            .or_else(|| first(&|problem| HINDRANCES.contains(&problem.code)))
            .or_else(|| first(&is_own))
    }

    /// An instance that misses its peer does not know why. That peer's own report has the reason.
    fn behind_missed_peer(&self, resource: &str) -> Option<usize> {
        self.all.iter().position(|other| {
            let is_same_resource = other.subject.as_deref().map(base) == Some(base(resource));
            let is_reason = other.condition.is_some() && other.severity > Severity::Notice;
            is_same_resource && is_reason && !other.misses_peer()
        })
    }

    /// The readiness check that has failed for the same resource on the same node.
    fn behind_failed_start(&self, failure: &Problem) -> Option<usize> {
        let cluster = &*self.it.cluster;
        let node = &failure.occurrence.as_ref()?.node;
        let resource = failure.subject.as_deref()?;

        let defect = self.all.iter().position(|other| {
            other.code == Code::NodeNotReady
                && other.subject == failure.subject
                && other.nodes.contains(node)
        })?;
        let is_start = failed_operations(cluster).any(|(history, op)| {
            op.task == Some(Task::Start)
                && failed_resource(op) == resource
                && *cluster[history.node].name == **node
        });
        is_start.then_some(defect)
    }

    /// A guest goes down with its container, and any remote node with the member that holds its connection.
    fn behind_node(&self, node: NodeIx) -> Option<usize> {
        let cluster = &*self.it.cluster;
        let parts = [cluster.guest_container(node), cluster[node].connection];
        self.behind_outage(&Vec::from_iter(parts.into_iter().flatten()))
    }

    /// The unclean node on which one of these was active, or its own failure.
    fn behind_outage(&self, leaves: &[RscIx]) -> Option<usize> {
        let cluster = &*self.it.cluster;
        let mut failed = leaves.iter().filter(|&&l| cluster[l].failed || cluster[l].blocked);
        self.unclean_host(leaves).or_else(|| failed.find_map(|&leaf| self.failure(leaf)))
    }

    fn unclean_host(&self, leaves: &[RscIx]) -> Option<usize> {
        let cluster = &*self.it.cluster;
        let nodes = leaves.iter().flat_map(|&leaf| &cluster[leaf].active_on);
        let mut unclean = nodes.filter(|&&node| cluster[node].unclean);
        unclean.find_map(|&node| self.of_node(node))
    }

    /// What forbids a node to a leaf, or to what it is in.
    fn bans(&self, leaf: RscIx) -> Vec<(NodeIx, Step)> {
        let (cluster, plan) = (&*self.it.cluster, &self.it.schedule.plan);
        let owners = std::iter::successors(Some(leaf), |&rsc| cluster[rsc].parent);
        let steps = owners.flat_map(|rsc| plan[rsc].allowed.contributions());
        // The bans of its dependents are merged into its scores, but do not keep it from running.
        let is_own = |step: &Step| match *step {
            Step::Colocation(ix, other) => {
                plan[ix].primary == other || cluster.is_ancestor(plan[ix].primary, other)
            }
            _ => true,
        };
        let bans = steps.filter(|step| step.score.is_forbidden() && is_own(&step.cause));
        bans.map(|step| (step.node, step.cause)).collect()
    }

    fn banning_failure(&self, leaf: RscIx) -> Option<usize> {
        let mut steps = self.bans(leaf).into_iter().map(|(_, step)| step);
        let is_banned = steps.any(|step| matches!(step, Step::Failure | Step::FailureThreshold));
        let probe = || self.find(&[Code::ProbeFailed], Some(&self.it.cluster[leaf].xml_id));
        self.failure(leaf).or_else(probe).filter(|_| is_banned)
    }

    /// Why a leaf gets no node, or cannot start on the one it has got.
    fn behind_stop(&self, leaf: RscIx) -> Option<usize> {
        let (cluster, plan) = (&*self.it.cluster, &self.it.schedule.plan);
        let bans = self.bans(leaf);
        let primary = || {
            let others = bans.iter().filter_map(|(_, step)| match step {
                Step::Colocation(_, other) => Some(*other),
                _ => None,
            });
            others.flat_map(|other| cluster.leaves(other)).find_map(|other| {
                let name = printable_id(&cluster[other]);
                self.find(&[Code::ResourceStopped, Code::ResourceBlocked], Some(name))
            })
        };
        let explained = || {
            let report = explain::resource(plan, leaf);
            let ends = [report.held.last(), report.because.last()].into_iter().flatten();
            ends.filter_map(|end| end.origin.as_ref()).find_map(|origin| self.at_origin(origin))
        };
        // A node that it could use if that were online.
        let missed = || {
            let is_usable = |node: &NodeIx| {
                let mut steps = bans.iter().filter(|(on, _)| on == node).map(|(_, step)| step);
                plan[leaf].assigned.is_none()
                    && plan[leaf].allowed.get(*node).is_some()
                    && steps.all(|step| matches!(step, Step::NodeUnavailable | Step::NodeScore))
            };
            cluster.node_order.iter().copied().filter(is_usable).find_map(|node| self.of_node(node))
        };
        let standby = || self.find(&[Code::AllNodesStandby], None);
        self.banning_failure(leaf)
            .or_else(explained)
            .or_else(primary)
            .or_else(missed)
            .or_else(standby)
    }

    fn at_origin(&self, origin: &Origin) -> Option<usize> {
        let cluster = &*self.it.cluster;
        match origin {
            Origin::Node { node } => self.find(&MEMBERSHIP, Some(node)),
            Origin::Option { name: name::QUORUM_POLICY } => self.find(&[Code::NoQuorum], None),
            Origin::Option { name: name::FENCING } => self.find(&[Code::NoFenceDevice], None),
            Origin::Operation { id, node } => {
                let (_, op) = failed_operations(cluster)
                    .find(|(history, op)| op.id == *id && cluster[history.node].name == *node)?;
                self.find(&[Code::OperationFailed], Some(failed_resource(op)))
            }
            Origin::Option { .. } | Origin::Cib { .. } | Origin::Rule { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::super::Assessment;

    /// `PROBLEM < CAUSE` for each consequence. n1 is a member that has run these operations, n2 is in the given state.
    fn links(quorum: u8, n2: &str, configuration: &str, on_n1: &str) -> Vec<String> {
        let cib = format!(
            "<cib validate-with='pacemaker-3.9' have-quorum='{quorum}' dc-uuid='1'><configuration><crm_config/><nodes>\
             <node id='1' uname='n1'/><node id='2' uname='n2'/></nodes>{configuration}</configuration><status>\
             <node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'>{}</node_state>\
             <node_state id='2' uname='n2' in_ccm='false' crmd='offline' join='down' {n2}</node_state></status></cib>",
            history(on_n1)
        );
        let cib = cib
            .replace(
                "<resources>",
                "<resources><primitive id='power' class='stonith' type='fence_x'/>",
            )
            .replace('@', "class='ocf' provider='x' type='y'");
        let all = Assessment::new(&parse(&cib).unwrap(), None, 10).problems;
        let links = all.iter().filter(|p| p.subject.as_deref() != Some("power")).filter_map(|p| {
            let cause = p.cause.as_ref()?;
            let subject = cause.subject.as_deref().unwrap_or("-");
            Some(format!("{} < {} {subject}", p.subject.as_deref()?, cause.code))
        });
        links.collect()
    }

    /// Of words such as `db=1`: a start with this exit code. `db=?5` is a probe.
    fn history(starts: &str) -> String {
        let one = |(id, rc): (&str, &str)| {
            let (task, rc, expected) =
                rc.strip_prefix('?').map_or(("start", rc, 0), |rc| ("monitor", rc, 7));
            format!(
                "<lrm_resource id='{id}' @><lrm_rsc_op id='{id}_last_0' operation='{task}' operation_key='{id}_{task}_0' \
                 call-id='9' rc-code='{rc}' op-status='0' interval='0' transition-key='1:1:{expected}:x'/></lrm_resource>"
            )
        };
        let all: String = starts.split(' ').filter_map(|w| w.split_once('=')).map(one).collect();
        format!("<lrm id='l'><lrm_resources>{all}</lrm_resources></lrm>")
    }

    const DOWN: &str = "expected='down'>";
    const GROUP: &str =
        "<resources><group id='g'><primitive id='a' @/><primitive id='b' @/></group></resources>";

    #[test]
    fn what_ran_on_a_lost_node_is_its_consequence() {
        let lost = format!("expected='member'>{}", history("a=0 b=0"));
        assert_eq!(links(1, &lost, GROUP, ""), ["a < node-unclean n2", "b < node-unclean n2"]);
    }

    #[test]
    fn a_failed_start_is_the_cause_for_the_whole_group() {
        let all = links(1, DOWN, GROUP, "a=6");
        assert_eq!(all, ["a < operation-failed a", "b < operation-failed a"]);
    }

    #[test]
    fn a_failed_probe_is_the_cause_for_the_whole_group() {
        assert_eq!(links(1, DOWN, GROUP, "a=?5"), ["a < probe-failed a", "b < probe-failed a"]);
    }

    #[test]
    fn the_loss_of_quorum_is_a_cause() {
        assert_eq!(links(0, DOWN, GROUP, ""), ["a < no-quorum -", "b < no-quorum -"]);
    }

    #[test]
    fn an_offline_node_is_the_cause_only_if_the_resource_could_run_there() {
        let ban = |rsc: &str, node: &str| {
            format!("<rsc_location id='{rsc}{node}' rsc='{rsc}' node='{node}' score='-INFINITY'/>")
        };
        let configuration = format!(
            "<resources><primitive id='a' @/><primitive id='b' @/></resources><constraints>{}</constraints>",
            [ban("a", "n1"), ban("b", "n1"), ban("b", "n2")].concat()
        );
        assert_eq!(links(1, DOWN, &configuration, ""), ["a < node-offline n2"]);
    }
}
