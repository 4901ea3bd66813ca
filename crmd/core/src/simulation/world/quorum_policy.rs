//! R4 and C1: what a partition may start, and what it has to stop without quorum.

use crm_core::scheduler;

use super::*;

/// How long a synchronized node may take to stop its resources: a start that times out or the `dc-deadtime` of a new
/// daemon, and then a slow stop.
const STOP_TIME: Ms = 25_000;
/// How long it may take to synchronize: `join-integration-timeout` and `join-finalization-timeout`. That also covers the
/// time in which Corosync is paused or forms a ring, and in which its adapter withholds a view.
const SYNC_TIME: Ms = 40_000;

/// What the checks remember.
#[derive(Default)]
pub struct QuorumPolicy {
    /// The starts and promotions that a frozen partition may repeat to recover a resource: node, action and resource.
    recoverable: BTreeSet<(String, String, String)>,
    /// Since when each node has had resources to stop, since when it has also been in sync, and in which ring.
    obliged: BTreeMap<NodeId, (Ms, Ms, RingId)>,
}

impl QuorumPolicy {
    /// A member or a remote host begins a start or a promotion.
    pub fn note_activation(&mut self, node: &str, action: &str, resource: &str) {
        self.recoverable.insert((node.into(), action.into(), resource.into()));
    }

    /// A machine has lost its power.
    pub fn forget(&mut self, node: &str) {
        self.recoverable.retain(|(on, ..)| on != node);
    }
}

impl World {
    /// A stop or a demotion on the node `on` begins, by order of `member`. If that may act freely, the operation is not
    /// part of a recovery that a frozen partition could complete.
    pub(super) fn note_deactivation(
        &mut self,
        member: NodeId,
        on: &str,
        action: &str,
        resource: &str,
    ) {
        let acts_freely = self
            .nodes
            .get(&member)
            .is_none_or(|n| n.inspect().has_quorum() && self.missed_commit(member).is_none());
        if acts_freely {
            let undone = if action == "stop" { "start" } else { "promote" };
            self.quorum_policy.recoverable.remove(&(on.into(), undone.into(), resource.into()));
        }
    }

    /// A start or a promotion begins on a member. Without quorum or with an outdated configuration, a partition may at
    /// most recover what it has been running.
    pub(super) fn check_may_activate(&mut self, node: NodeId, action: &str, resource: &str) {
        let inspector = self.nodes[&node].inspect();
        let members = inspector.view().into_iter().flat_map(|view| &view.members);
        let mut partition =
            members.map(|n| World::name(*n)).chain(self.remotes.hosts.keys().cloned());
        let is_recovery = partition.any(|on| {
            self.quorum_policy.recoverable.contains(&(on, action.into(), resource.into()))
        });
        let is_allowed = inspector.has_quorum()
            || match self.policy_in_force(node) {
                "ignore" => true,
                "freeze" => is_recovery,
                "demote" => is_recovery && (action, resource) == ("start", "disk"),
                _ => false,
            };
        assert!(is_allowed, "R4: {action} of {resource} on {node} without quorum");
        if !is_recovery {
            self.check_is_current(
                node,
                &format!("runs {action} of {resource}"),
                action == "promote",
            );
        }
        self.quorum_policy.note_activation(&World::name(node), action, resource);
    }

    /// Without fencing, every policy but `ignore` acts as `stop`.
    fn policy_in_force(&self, node: NodeId) -> &str {
        Some(self.policy(node))
            .filter(|it| *it == "ignore" || self.has_fencing(node))
            .unwrap_or("stop")
    }

    /// Nodes without quorum do in time what `no-quorum-policy` requires.
    pub(super) fn check_quorum_policy(&mut self) {
        if !self.safety.checks_stack || self.maintenance {
            return;
        }
        let mut obliged = BTreeMap::new();
        for (&node, n) in &self.nodes {
            if n.inquorate_since.is_none() {
                continue;
            }
            let mut owed = self.resources_to_stop(node);
            if owed.is_empty() || self.cannot_stop_resources(node) {
                continue;
            }
            let (now, ring) = (self.now, n.inspect().ring());
            let known = self.quorum_policy.obliged.get(&node).copied();
            let (since, in_sync, before) = known.unwrap_or((now, now, ring));
            let is_ordering = n.controller.is_in_sync() && !self.awaits_corosync(node);
            let in_sync = if is_ordering && before == ring { in_sync } else { now };
            if now < (since + SYNC_TIME).min(in_sync) + STOP_TIME {
                obliged.insert(node, (since, in_sync, ring));
                continue;
            }
            owed.retain(|id| !self.is_unmanaged(node, id));
            let policy = self.policy(node);
            assert!(
                owed.is_empty(),
                "R4: {node} still runs {owed:?} without quorum ({policy}) at {now} ms"
            );
        }
        self.quorum_policy.obliged = obliged;
    }

    /// What a node runs, and has to stop or demote without quorum.
    fn resources_to_stop(&self, node: NodeId) -> Vec<String> {
        let mut running = self.runs_on(node);
        // No process runs for a fence device.
        running.retain(|id| id != "fence" && !self.safety.is_unstoppable(node, id));
        if !running.is_empty() {
            match self.policy_in_force(node) {
                "ignore" | "freeze" => running.clear(),
                "demote" => {
                    running.retain(|id| id != "disk" || self.safety.promoted.contains(&node))
                }
                _ => {}
            }
        }
        running
    }

    /// R6: by the status of a node, a resource is active on another one that is in maintenance. That is so for a machine
    /// that has arrived from there.
    fn is_unmanaged(&self, node: NodeId, resource: &str) -> bool {
        let cib = self.controller_of(node).replica().cib();
        let cluster = scheduler::status(&SchedulerInput::new(cib, Moment::default()));
        let found = cluster.resource(resource).map(|it| &cluster[it]);
        found.is_some_and(|it| it.active_on.iter().any(|on| cluster[*on].maintenance))
    }

    fn cannot_stop_resources(&self, node: NodeId) -> bool {
        // After a failed stop, only its fencing recovers a node.
        let awaits_fencing = self.has_fencing(node)
            && self.runs_on(node).iter().any(|id| self.safety.is_unstoppable(node, id));
        let restarts = self.controller_of(node).back_within().is_some();
        self.hangs(node) || restarts || awaits_fencing || self.is_in_maintenance(node)
    }
}
