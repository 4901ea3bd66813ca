//! The invariants R1 to R8 and C1, judged by what agents and devices really do.
//!
//! Where the manual promises nothing, the exception is here, with its reason.

use crm_core::model::status;
use crm_core::model::status::history::{self, ResourceHistory};

use super::*;
use crate::controller::cib::configuration::{property, property_is_on};

/// Orders that were given before a member learned of maintenance mode may still arrive for so long.
const IN_FLIGHT: Ms = 1_000;
/// A request for fencing may be answered by a fencing that happened so long before, whose record was still on its way.
const RECORD_DELAY: Ms = 30_000;

/// What the checks remember.
#[derive(Default)]
pub struct Safety {
    /// The resources are those of the random scenarios: `d` needs `c`, which needs `disk` promoted if there is one.
    pub checks_stack: bool,
    pub has_disk: bool,
    pub promoted: BTreeSet<NodeId>,
    /// Since when each daemon's configuration has maintenance mode.
    maintenance_since: BTreeMap<NodeId, Ms>,
    /// Resources whose last stop has failed or timed out.
    unstoppable: BTreeSet<(NodeId, String)>,
    /// Who had a failed stop on record when it lost that node.
    witnesses: BTreeSet<(NodeId, NodeId)>,
    /// The newest acknowledged commit, and the ring in which it was acknowledged.
    acknowledged: Option<(RingId, Version)>,
    /// When each machine was last powered off or isolated.
    off_at: BTreeMap<NodeId, Ms>,
    /// Requests for fencing, with target and time.
    pub fence_requests: BTreeMap<u64, (NodeId, Ms)>,
}

impl Safety {
    pub fn is_off(&mut self, node: NodeId, now: Ms) {
        self.promoted.remove(&node);
        self.unstoppable.retain(|(on, _)| *on != node);
        self.off_at.insert(node, now);
    }

    /// A machine has had neither a daemon nor resources until now, so a fencing request has had its effect.
    pub fn was_idle(&mut self, node: NodeId, now: Ms) {
        self.off_at.insert(node, now);
    }

    /// Whether a recent fencing request is unanswered. Older ones were lost with their daemon.
    pub fn awaits_fencing(&self, now: Ms) -> bool {
        self.fence_requests.values().any(|(_, asked)| now < asked + 30_000)
    }

    pub fn stop_ended(&mut self, place: (NodeId, String), succeeded: bool) {
        match succeeded {
            true => self.unstoppable.remove(&place),
            false => self.unstoppable.insert(place),
        };
    }

    /// An administrator has chosen to continue without the node that has the newest commits.
    pub fn give_up_commits(&mut self) {
        self.acknowledged = None;
    }

    /// An administrator has erased failures: the cluster knows of no failed stop any more.
    pub fn cleaned_up(&mut self) {
        self.witnesses.clear();
    }
}

impl World {
    fn cib_of(&self, node: NodeId) -> &Element {
        self.nodes[&node].controller.replica().cib()
    }

    fn has_fencing(&self, node: NodeId) -> bool {
        property_is_on(self.cib_of(node), "stonith-enabled", true)
    }

    fn policy(&self, node: NodeId) -> &str {
        property(self.cib_of(node), "no-quorum-policy").unwrap_or("stop")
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
        // The status is not stored, and that of another partition may replace it.
        if !view.joined.is_empty() || !view.quorate {
            return self.safety.witnesses.retain(|(witness, _)| *witness != node);
        }
        for (lost, _) in &view.departed {
            let is_failed_stop = |op: history::Operation<'_>| {
                op.is_last() && op.name() == "stop" && op.exit_code() == Some(1)
            };
            if history::resources(self.cib_of(node), *lost)
                .flat_map(ResourceHistory::operations)
                .any(is_failed_stop)
            {
                self.safety.witnesses.insert((node, *lost));
            }
        }
    }

    /// Called after a daemon has had an input.
    pub(super) fn note_configuration(&mut self, node: NodeId) {
        let Some(n) = self.nodes.get(&node).filter(|_| self.safety.checks_stack) else { return };
        let (replica, safety) = (n.controller.replica(), &mut self.safety);
        match property_is_on(replica.cib(), "maintenance-mode", false) {
            true => _ = safety.maintenance_since.entry(node).or_insert(self.now),
            false => _ = safety.maintenance_since.remove(&node),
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
        let starts_alone = |node: &NodeId| self.files[node].conf.starts_alone;
        if self.safety.checks_stack && is_unaware && [node, other].iter().all(starts_alone) {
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
            let is_override = self.policy(node) == "ignore" || self.conf().starts_alone;
            // A lease cannot stop what its agent cannot stop, and the others know that only if they were told in time.
            let is_unknown_failure = !self.safety.witnesses.contains(&(node, other))
                && (self.safety.unstoppable.contains(&(other, resource.to_string()))
                    || self.is_stop_stuck(other, resource));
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

    fn is_stop_stuck(&self, node: NodeId, resource: &str) -> bool {
        let hangs =
            |later: &Later| matches!(later, Later::TimedOut(op, _) if op.resource == resource);
        self.hanging_stop == Some(resource)
            || self.broken_stop == Some(resource)
            || self.nodes.get(&node).is_some_and(|n| n.later.values().any(hangs))
    }

    /// R4 to R7: an agent is about to change a resource.
    pub(super) fn check_operation(&mut self, node: NodeId, action: &str, resource: &str) {
        if !self.safety.checks_stack || self.isolated.contains(&node) {
            return;
        }
        let since = self.safety.maintenance_since.get(&node);
        // Without fencing a node leaves a resource running only once the others have confirmed that they will hold it.
        let is_promised = (self.is_up(node) && self.has_fencing(node))
            || self.stop_rules(node).exempt.contains(resource);
        let in_maintenance = self.maintenance
            || (is_promised && since.is_some_and(|since| self.now > since + IN_FLIGHT));
        assert!(!in_maintenance, "R6: {action} of {resource} on {node} in maintenance mode");
        let promoted = self.safety.promoted.contains(&node);
        let in_order = match (action, resource) {
            ("start", "d") => self.runs(node, "c"),
            ("start", "c") => promoted || !self.safety.has_disk,
            ("promote", "disk") => self.runs(node, "disk"),
            ("stop", "c") => !self.runs(node, "c") || !self.runs(node, "d"),
            ("demote", "disk") => !self.runs(node, "c"),
            ("stop", "disk") => !promoted,
            _ => true,
        };
        // After a split brain, a resource that is also active on a node that restarts, or whose lease is still running,
        // is unmanaged on every node.
        let is_blocked = || {
            let controller = self.nodes.get(&node).map(|n| &n.controller);
            let restarts =
                controller.is_some_and(|c| status::away(c.replica().cib()).next().is_some());
            let is_absent = |other: &NodeId| {
                controller.is_some_and(|c| {
                    status::standing(c.replica().cib(), *other) != Some(status::Standing::Member)
                })
            };
            let runs_on_absent = |(on, name): &(NodeId, String)| {
                matches!(name.as_str(), "c" | "d") && is_absent(on) && !self.has_fencing(node)
            };
            (restarts || self.active.iter().any(runs_on_absent)) && self.policy(node) == "ignore"
        };
        assert!(
            in_order || is_blocked(),
            "R5: {action} of {resource} on {node}, which runs {:?}",
            self.runs_on(node)
        );
        if matches!(action, "start" | "promote") {
            let may = self.nodes[&node].inspect().has_quorum()
                || matches!(self.policy(node), "freeze" | "demote" | "ignore");
            assert!(may, "R4: {action} of {resource} on {node} without quorum");
        }
        // An outdated node may restart in place what was running there.
        if action == "promote" || (action == "start" && resource == "b") {
            self.check_is_current(node, "activates a resource");
        }
    }

    /// C1: a partition that formed after a commit was acknowledged does not act without it.
    pub(super) fn check_is_current(&self, node: NodeId, what: &str) {
        let Some((ring, version)) = self.safety.acknowledged else { return };
        let controller = &self.nodes[&node].controller;
        // Both are the administrator's decision to act without knowing.
        let accepts = self.conf().starts_alone || self.policy(node) == "ignore";
        // Fabric fencing leaves its target running, and nothing tells it that it was fenced.
        let is_later = inspect(controller).has_quorum()
            && inspect(controller).ring().seq > ring.seq
            && !self.isolated.contains(&node);
        let has = controller.replica().version().configuration();
        assert!(
            accepts || !is_later || has >= version,
            "C1: {node} {what} at {has}; {version} was acknowledged"
        );
    }

    /// R3: a client is told that a node is fenced only if it was.
    pub(super) fn check_fence_reply(&mut self, id: RequestId, reply: &Reply) {
        let Some((target, asked)) = self.safety.fence_requests.remove(&id.0) else { return };
        let is_off = !self.is_up(target) && self.runs_on(target).is_empty();
        let was_off = self.safety.off_at.get(&target).is_some_and(|at| at + RECORD_DELAY >= asked);
        let claimed = matches!(reply, Reply::Fence(reply) if reply.success);
        let is_true = is_off || was_off || self.isolated.contains(&target);
        assert!(!claimed || is_true, "R3: {target} is reported as fenced, and was not");
    }

    /// R4: nodes that have long been without quorum have done what `no-quorum-policy` says.
    pub fn check_quorum_policy(&self, for_at_least: Ms) {
        for (&node, n) in &self.nodes {
            let is_long = n.inquorate_since.is_some_and(|since| self.now >= since + for_at_least);
            let hangs = self.frozen.contains(&node) || self.stopped.contains_key(&node);
            let is_exempt = hangs
                || !n.controller.is_in_sync()
                || n.controller.back_within().is_some()
                // After a failed stop, only its fencing recovers a node.
                || (self.has_fencing(node) && self.safety.unstoppable.iter().any(|(on, _)| *on == node))
                || self.is_in_maintenance(node);
            // Without fencing a node stops everything, whatever the policy.
            let policy = match self.policy(node) {
                "freeze" | "demote" if !self.has_fencing(node) => "stop",
                policy => policy,
            };
            if is_long && !is_exempt && matches!(policy, "stop" | "demote") {
                let runs = self.runs(node, "a");
                assert!(!runs, "R4: {node} still runs a without quorum ({policy})");
            }
        }
    }
}
