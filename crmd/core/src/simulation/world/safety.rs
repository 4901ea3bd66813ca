//! The invariants R1 to R3, R5 to R8, C1 and D4, judged by what agents and devices really do.
//!
//! Where the manual promises nothing, the exception is here, with its reason.

use bytes::Bytes;
use crm_core::cib::attributes::value_of;
use crm_core::model::properties::Properties;
use crm_core::model::status::{self, history};

use crm_messaging::proto::peer::envelope::Body;
use crm_rules::nodes::node_entries;

use super::*;
use crate::controller::replica::Chain;
use crate::controller::wire;

/// Orders that were given before a member learned of maintenance mode may still arrive for so long.
const IN_FLIGHT: Ms = 1_000;
/// A request for fencing may be answered by a fencing that happened so long before, whose record was still on its way,
/// unless the target has started a resource since.
const RECORD_DELAY: Ms = 30_000;

/// What the checks remember.
#[derive(Default)]
pub struct Safety {
    /// The resources are those of the random scenarios: `d` needs `c`, which needs `disk` promoted if there is one.
    pub checks_stack: bool,
    pub has_disk: bool,
    pub promoted: BTreeSet<NodeId>,
    /// The requests that were answered as provisional, each with the nodes whose disks had it then.
    pub provisional: BTreeMap<u64, Vec<NodeId>>,
    /// The requests by which agents have recorded promotions, and the names of their properties.
    pub promotion_records: Vec<(u64, String)>,
    /// Since when each daemon's configuration has maintenance mode, for the cluster or for its node.
    maintenance_since: BTreeMap<NodeId, Ms>,
    /// The configuration for which that was last determined.
    examined: BTreeMap<NodeId, Chain>,
    /// The operations that a coordinator has ordered after the end of a maintenance which their node still had on record.
    ordered_after_maintenance: BTreeSet<(NodeId, String, String)>,
    /// Resources whose last stop has failed, hangs or has timed out.
    unstoppable: BTreeSet<(NodeId, String)>,
    /// Members that had a failed stop on record when they lost a node: the member, that node, and the resource.
    witnesses: BTreeSet<(NodeId, NodeId, String)>,
    /// The nodes that have been a member when an era opened.
    pub has_opened_era: BTreeSet<NodeId>,
    /// The newest acknowledged commit, and the ring in which it was acknowledged.
    acknowledged: Option<(RingId, Version)>,
    /// When each machine was last powered off or isolated.
    off_at: BTreeMap<NodeId, Ms>,
    /// The machines that have started a resource since.
    reactivated: BTreeSet<NodeId>,
    /// Requests for fencing, with target and time.
    pub fence_requests: BTreeMap<u64, (NodeId, Ms)>,
}

impl Safety {
    pub fn is_off(&mut self, node: NodeId, now: Ms) {
        self.promoted.remove(&node);
        self.unstoppable.retain(|(on, _)| *on != node);
        self.witnesses.retain(|(witness, ..)| *witness != node);
        self.was_idle(node, now);
    }

    /// A machine has neither taken part in the cluster nor had resources until now, so a fencing request has had its effect.
    pub fn was_idle(&mut self, node: NodeId, now: Ms) {
        self.off_at.insert(node, now);
        self.reactivated.remove(&node);
    }

    /// Whether a recent fencing request is unanswered. Older ones were lost with their daemon.
    pub fn awaits_fencing(&self, now: Ms) -> bool {
        self.fence_requests.values().any(|(_, asked)| now < asked + 30_000)
    }

    pub fn note_stop(&mut self, place: (NodeId, String), succeeded: bool) {
        match succeeded {
            true => self.unstoppable.remove(&place),
            false => self.unstoppable.insert(place),
        };
    }

    pub fn is_unstoppable(&self, node: NodeId, resource: &str) -> bool {
        self.unstoppable.iter().any(|(on, id)| *on == node && id == resource)
    }

    /// An administrator has chosen to continue without the node that has the newest commits.
    pub fn give_up_commits(&mut self) {
        self.acknowledged = None;
    }

    /// An administrator has erased the failed stops on these nodes, of these resources.
    pub fn forget_failed_stops(&mut self, is_erased: impl Fn(NodeId, &str) -> bool) {
        self.witnesses.retain(|(_, node, resource)| !is_erased(*node, resource));
    }
}

impl World {
    fn cib_of(&self, node: NodeId) -> &Element {
        self.nodes[&node].controller.replica().cib()
    }

    pub(super) fn has_fencing(&self, node: NodeId) -> bool {
        Properties::in_force(self.cib_of(node)).is_fencing_enabled()
    }

    pub(super) fn policy(&self, node: NodeId) -> &str {
        Properties::in_force(self.cib_of(node)).get("no-quorum-policy").unwrap_or("stop")
    }

    pub(super) fn is_in_maintenance(&self, node: NodeId) -> bool {
        self.safety.maintenance_since.contains_key(&node)
    }

    pub(super) fn runs(&self, node: NodeId, resource: &str) -> bool {
        self.active.contains(&(node, resource.to_string()))
    }

    /// Called before a daemon gets a view.
    pub(super) fn note_view(&mut self, node: NodeId, view: &View) {
        if !self.safety.checks_stack || !self.is_up(node) {
            return;
        }
        // The status is not stored. That of another partition may replace it, unless a majority has stayed together.
        let stayed = view.members.difference(&view.joined).filter_map(|it| self.conf().node(*it));
        let is_kept = view.joined.is_empty()
            || 2 * stayed.map(|it| it.votes).sum::<u32>() > view.expected_votes;
        let is_kept = is_kept && view.quorate && !view.joined.contains(&node);
        self.safety.witnesses.retain(|(witness, lost, _)| {
            *witness != node || (is_kept && !view.members.contains(lost))
        });
        let is_failed_stop = |op: history::Operation<'_>| {
            op.is_last() && op.name() == "stop" && op.exit_code() == Some(1)
        };
        for (lost, _) in view.departed.iter().filter(|_| is_kept) {
            let histories = history::resources(self.nodes[&node].controller.replica().cib(), *lost);
            let failed = histories.filter(|it| it.operations().any(is_failed_stop));
            let ids = failed.map(|it| it.id());
            self.safety.witnesses.extend(ids.map(|id| (node, *lost, id.to_string())));
        }
    }

    /// Called after a daemon has had an input.
    pub(super) fn note_configuration(&mut self, node: NodeId) {
        let Some(n) = self.nodes.get(&node).filter(|_| self.safety.checks_stack) else { return };
        let (replica, safety) = (n.controller.replica(), &mut self.safety);
        if safety.examined.insert(node, replica.chain()) != Some(replica.chain()) {
            match configures_maintenance(replica.cib(), node) {
                true => _ = safety.maintenance_since.entry(node).or_insert(self.now),
                false => _ = safety.maintenance_since.remove(&node),
            }
        }
        if n.controller.is_in_sync() && replica.mark().era == n.inspect().ring() {
            safety.has_opened_era.insert(node);
        }
        let version = crate::controller::replica::version_at(replica.mark().acknowledged.index);
        if safety.acknowledged.is_none_or(|(_, known)| version > known) {
            safety.acknowledged = Some((n.inspect().ring(), version));
        }
    }

    /// R1, R2 and R8: `resource` has become active or promoted on `node`, and is so on `other`.
    pub(super) fn check_overlap(&mut self, node: NodeId, other: NodeId, resource: &str) {
        // Fabric fencing leaves a node running, but it reaches neither data nor clients.
        if self.isolated.contains(&node) || self.isolated.contains(&other) {
            return;
        }
        let is_removed = self.safety.checks_stack && !self.listed().contains(&other);
        // A node that was removed while it was off keeps its cluster.conf, and `wait_for_all: 0` gives it quorum.
        let is_unaware = is_removed || !self.listed().contains(&node);
        let starts_alone = || self.may_start_alone(node) || self.may_start_alone(other);
        if self.safety.checks_stack && is_unaware && starts_alone() {
            return self.seen.note("documented overlap with a removed node that starts alone");
        }
        // While a minority still fences the other side, a node that was down can join that side.
        let is_taken_for_down =
            status::standing(self.cib_of(node), other) == Some(status::Standing::Left);
        let is_minority = self.policy(node) == "ignore" && !self.is_quorate(node);
        // Nor can a minority fence a node that was added without it.
        let is_unfenced = is_taken_for_down || !self.nodes[&node].inspect().knows_node(other);
        if self.safety.checks_stack && is_minority && is_unfenced && self.listed().len() > 2 {
            return self.seen.note("documented overlap with a minority that ignores quorum");
        }
        if self.safety.checks_stack && !self.has_fencing(node) {
            // The administrator's override: both sides run everything.
            let is_override = self.policy(node) == "ignore"
                || self.may_start_alone(node)
                || self.may_start_alone(other);
            // A lease cannot stop what its agent cannot stop, and the others know that only if they were told in time.
            let mut members =
                self.nodes[&node].inspect().view().into_iter().flat_map(|v| &v.members);
            let is_known = members
                .any(|member| self.safety.witnesses.contains(&(*member, other, resource.into())));
            let is_unknown_failure = !is_known && self.safety.is_unstoppable(other, resource);
            if is_override || is_unknown_failure {
                return self.seen.note("documented overlap without fencing");
            }
        }
        let text = format!("{resource} starts on {node} and runs on {other}");
        match &mut self.twice {
            Some(noted) => noted.push(format!("{} ms: {text}", self.now)),
            None => panic!("R1/R2: {text}"),
        }
    }

    /// With `wait_for_all: 0`, one of two nodes acts without having met the other. Larger clusters need a majority.
    fn may_start_alone(&self, node: NodeId) -> bool {
        self.files[&node].lists().any(|conf| conf.starts_alone && conf.quorum.two_node)
    }

    /// R1 and D4: a start or a promotion begins. It can have its effect at any time until it ends, even if it times out.
    pub(super) fn check_is_only_activation(&mut self, node: NodeId, op: &Operation) {
        let (action, resource) = (op.action.as_str(), op.resource.as_str());
        self.safety.reactivated.insert(node);
        assert!(!self.is_pending(node, action, resource), "D4: {action} of {resource} is repeated");
        if action == "start" && op.params.contains_key("CRM_meta_clone") {
            return;
        }
        // A guest's host may have lost its power in this very step.
        self.follow_guests();
        self.check_exclusive(&World::name(node), resource, action == "promote");
        let ring = |node: NodeId| self.nodes[&node].inspect().ring();
        let mut rivals = Vec::new();
        for other in (1..=self.count).map(NodeId).filter(|other| *other != node) {
            let is_pending = self.is_pending(other, action, resource);
            assert!(
                !is_pending || ring(other) != ring(node),
                "D4: {action} of {resource} is ordered on {node} while it is pending on {other}"
            );
            let has_it = self.runs(other, resource)
                && (action == "start" || self.safety.promoted.contains(&other));
            rivals.extend((is_pending || has_it).then_some(other));
        }
        rivals.into_iter().for_each(|other| self.check_overlap(node, other, resource));
    }

    /// Called when a daemon sends a message.
    pub(super) fn note_sent(&mut self, from: NodeId, message: &Bytes) {
        if self.safety.maintenance_since.is_empty() || !self.is_up(from) {
            return;
        }
        let Some(Body::Order(order)) = wire::decode(message.clone()) else { return };

        let node = NodeId(order.node);
        if self.is_in_maintenance(node) && !configures_maintenance(self.cib_of(from), node) {
            let resource = history::base(&order.resource).to_string();
            self.safety.ordered_after_maintenance.insert((node, order.operation, resource));
        }
    }

    /// Whether the commit that has ended the maintenance of a node lies in a gap before the order for this operation.
    fn has_missed_end_of_maintenance(
        &mut self,
        node: NodeId,
        action: &str,
        resource: &str,
    ) -> bool {
        let operation = (node, action.to_string(), resource.to_string());
        let follows_commit = self.safety.ordered_after_maintenance.remove(&operation);
        follows_commit && self.nodes.get(&node).is_some_and(|daemon| daemon.inspect().has_gap())
    }

    /// R4 to R7: an agent is about to change a resource.
    pub(super) fn check_operation(&mut self, node: NodeId, action: &str, resource: &str) {
        if !self.safety.checks_stack || self.isolated.contains(&node) {
            return;
        }
        let has_ended = self.has_missed_end_of_maintenance(node, action, resource);
        let since = self.safety.maintenance_since.get(&node).filter(|_| !has_ended);
        // Without fencing a node leaves a resource running only once the others have confirmed that they will hold it.
        let is_promised = (self.is_up(node) && self.has_fencing(node))
            || self.stop_rules(node).exempt.contains(resource);
        let in_maintenance = self.maintenance
            || (is_promised && since.is_some_and(|since| self.now > since + IN_FLIGHT));
        assert!(!in_maintenance, "R6: {action} of {resource} on {node} in maintenance mode");
        let promoted = self.safety.promoted.contains(&node);
        let in_order = match (action, resource) {
            ("start", "d") => self.runs(node, "c"),
            ("start", "q") => self.runs(node, "p"),
            ("stop", "p") => !self.runs(node, "p") || !self.runs(node, "q"),
            ("start", "c") => promoted || !self.safety.has_disk,
            ("promote", "disk") => self.runs(node, "disk"),
            ("stop", "c") => !self.runs(node, "c") || !self.runs(node, "d"),
            ("demote", "disk") => !self.runs(node, "c"),
            ("stop", "disk") => !promoted,
            _ => true,
        };
        assert!(
            in_order,
            "R5: {action} of {resource} on {node}, which runs {:?}",
            self.runs_on(node)
        );
        match action {
            "start" | "promote" => self.check_may_activate(node, action, resource),
            _ => self.note_deactivation(node, &World::name(node), action, resource),
        }
    }

    /// The newest acknowledged commit, if a node lacks it although its partition has formed since.
    pub(super) fn missed_commit(&self, node: NodeId) -> Option<Version> {
        let ((ring, version), n) = (self.safety.acknowledged?, &self.nodes[&node]);
        let replica = n.controller.replica();
        // Provisional commits raise the version, but are no substitute.
        let has = crate::controller::replica::version_at(
            replica.mark().branch.unwrap_or(replica.head()).index,
        );
        (n.inspect().ring().seq > ring.seq && has < version).then_some(version)
    }

    /// C1: a partition that formed after a commit was acknowledged does not act without it. A node that has started alone may
    /// fence and start, but not promote, if a witness or a fencing excludes the other side.
    pub(super) fn check_is_current(&self, node: NodeId, what: &str, promotes: bool) {
        let Some(version) = self.missed_commit(node) else { return };
        let excludes_others = self.files[&node].lists().any(|conf| {
            let options = &conf.quorum_options;
            options.device.is_some()
                || options.last_man_standing.is_some()
                || (conf.quorum.two_node && self.has_fencing(node))
        });
        if !promotes && excludes_others && self.nodes[&node].inspect().is_stale() {
            return;
        }

        // Both are the administrator's decision to act without knowing.
        let accepts = self.may_start_alone(node) || self.policy(node) == "ignore";
        // Fabric fencing leaves its target running, and nothing tells it that it was fenced.
        let acts = self.nodes[&node].inspect().has_quorum() && !self.isolated.contains(&node);
        let has = self.controller_of(node).replica().version().configuration();
        assert!(accepts || !acts, "C1: {node} {what} at {has}; {version} was acknowledged");
    }

    /// C7: a provisional commit is on a disk when its client is answered, unless that of its node has failed.
    pub(super) fn note_provisional(&mut self, node: NodeId, id: RequestId, version: Version) {
        let Some(n) = self.nodes.get(&node) else { return };
        let link = n.controller.replica().links().iter().find(|link| link.0 == version);
        let has_it = |other: &NodeId| {
            self.synced(*other).zip(link).is_some_and(|(copy, link)| copy.links().contains(link))
        };
        let disks: Vec<NodeId> = self.disks.keys().copied().filter(has_it).collect();
        let is_stored = disks.contains(&node) || n.inspect().knows_failed_disk();
        assert!(is_stored || self.bug.is_some(), "C7: {version} is not on the disk of {node}");
        self.safety.provisional.insert(id.0, disks);
        self.seen.note("provisional commit");
    }

    /// R3: a client is told that a node is fenced only if it was.
    pub(super) fn check_fence_reply(&mut self, id: RequestId, reply: &Reply) {
        let Some((target, asked)) = self.safety.fence_requests.remove(&id.0) else { return };
        let is_off = !self.is_up(target) && self.runs_on(target).is_empty();
        let was_off = self.safety.off_at.get(&target).is_some_and(|&at| {
            at >= asked
                || (at + RECORD_DELAY >= asked && !self.safety.reactivated.contains(&target))
        });
        let claimed = matches!(reply, Reply::Fence(reply) if reply.success);
        let is_true = is_off || was_off || self.isolated.contains(&target);
        assert!(!claimed || is_true, "R3: {target} is reported as fenced, and was not");
    }
}

/// Whether the cluster or this node is in maintenance.
fn configures_maintenance(cib: &Element, node: NodeId) -> bool {
    let name = World::name(node);
    let own = node_entries(cib).find(|it| it.attr("uname") == Some(&name));
    own.and_then(|entry| value_of(entry, "maintenance")) == Some("true")
        || Properties::in_force(cib).is_in_maintenance()
}
