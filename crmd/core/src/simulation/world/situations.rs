//! What a script needs to aim a fault at one moment, and to prove that it got there.

use super::*;

impl World {
    /// The observer of a node has made this report.
    pub fn observe(&mut self, node: NodeId, report: &str) {
        let report = report.to_string().into();
        let observation = crm_messaging::proto::peer::Observation { report, ..Default::default() };
        self.feed(node, Input::Observed(Box::new(observation)));
    }

    /// The documents that reunions have set aside, and that the configuration reports.
    pub fn set_aside(&self) -> Vec<Element> {
        let replica = self.coordinator().replica();
        let before = |(revision, _): (&str, &str)| {
            let version = Version { epoch: revision.parse().unwrap(), ..Version::default() };
            replica.revisions().around(replica.cib(), replica.chain(), version).unwrap().0
        };
        crm_core::model::ownership::conflict::listed(replica.cib())
            .into_iter()
            .map(before)
            .collect()
    }

    /// Runs in steps of a millisecond until the situation arises. False if it has not within `limit`.
    pub fn gets_to(&mut self, limit: Ms, situation: impl Fn(&World) -> bool) -> bool {
        let end = self.now + limit;
        while !situation(self) && self.now < end {
            self.run_for(1);
        }
        situation(self)
    }

    /// The same for a situation that must arise.
    #[track_caller]
    pub fn run_to(&mut self, what: &str, situation: impl Fn(&World) -> bool) {
        assert!(self.gets_to(90_000, situation), "never reached: {what}; {:?}", self.states());
    }

    /// Whether an agent on this node is running this action, or has it queued.
    pub fn is_pending(&self, node: NodeId, action: &str, resource: &str) -> bool {
        let is_it = |later: &Later| match later {
            Later::Ended(op, _) | Later::TimedOut(op, _) => {
                op.action == action && op.resource == resource
            }
            _ => false,
        };
        self.nodes.get(&node).is_some_and(|n| n.later.values().any(is_it))
    }

    /// The node on which a device is fencing `target`, or waits out its delay.
    pub fn fencer_of(&self, target: NodeId) -> Option<NodeId> {
        self.fencer_of_name(&World::name(target))
    }

    /// Whether a device is switching a remote node.
    pub fn runs_fence_agent_for(&self, host: &str) -> bool {
        self.fencer_of_name(host).is_some()
    }

    fn fencer_of_name(&self, name: &str) -> Option<NodeId> {
        let is_it = |later: &Later| match later {
            Later::Fenced(task, _) => task.target == name,
            Later::FenceStep(agent) => agent.task.target == name,
            _ => false,
        };
        self.nodes.iter().find(|(_, n)| n.later.values().any(is_it)).map(|(node, _)| *node)
    }

    /// How often a machine has lost its power.
    pub fn power_losses(&self, node: NodeId) -> u64 {
        self.boots.get(&node).copied().unwrap_or_default()
    }

    /// Whether a daemon has adopted a node list that is not in its cluster.conf yet.
    pub fn is_changing_list(&self, node: NodeId) -> bool {
        let adopted = self.nodes.get(&node).map(|n| n.inspect().node_list());
        adopted.is_some_and(|list| list > self.files[&node].conf.list)
    }
}

/// Plays the variants of a script until some have reached their situation, which each reports. The variants differ in
/// timing, so the test does not depend on the exact delays of today's code. It fails if none gets there.
#[track_caller]
pub fn some_variant<T>(variants: impl IntoIterator<Item = T>, script: impl FnMut(T) -> bool) {
    let wanted = crm_sim::seeds::size(2, 5);
    let reached = variants.into_iter().map(script).filter(|reached| *reached).take(wanted).count();
    assert!(reached > 0, "no variant reaches the situation");
}
