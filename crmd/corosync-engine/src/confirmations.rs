//! What an operator's confirmation that all absent nodes are off means for Corosync.
//!
//! It ends Corosync's `wait_for_all`. And if Corosync then has quorum without those nodes, as after
//! `corosync-quorumtool -e`, their daemons are no longer required.

use std::collections::BTreeSet;

use crm_messaging::group::NodeId;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Idle,
    /// The controller has stopped waiting.
    Announced,
    /// Corosync has been told to stop waiting.
    AwaitingVerdict,
}

/// What follows from the confirmations.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    CancelWaitForAll,
    ContinueWithout(BTreeSet<NodeId>),
}

#[derive(Default)]
pub struct Confirmations {
    /// Nodes that were confirmed as off or fenced, and that have not been in a new ring of Corosync since.
    off: BTreeSet<NodeId>,
    stage: Stage,
}

impl Confirmations {
    pub fn declare_off(&mut self, node: NodeId) {
        self.off.insert(node);
    }

    pub fn stop_waiting(&mut self) {
        self.stage = Stage::Announced;
    }

    /// Corosync has formed a ring. A node in it is on, and its vote may be what gives Corosync quorum.
    pub fn on_ring(&mut self, nodes: &BTreeSet<NodeId>) {
        self.off.retain(|node| !nodes.contains(node));
        self.stage = Stage::Idle;
    }

    pub fn is_pending(&self) -> bool {
        self.stage != Stage::Idle
    }

    /// `absent` are the listed nodes without a daemon in the view, and `has_verdict` is Corosync's quorum for `ring`.
    pub fn next_step(
        &mut self,
        absent: BTreeSet<NodeId>,
        ring: &BTreeSet<NodeId>,
        has_verdict: bool,
    ) -> Option<Step> {
        if absent.is_empty() || !absent.is_subset(&self.off) || !absent.is_disjoint(ring) {
            return None;
        }
        match self.stage {
            Stage::Announced => {
                self.stage = Stage::AwaitingVerdict;
                Some(Step::CancelWaitForAll)
            }
            Stage::AwaitingVerdict if has_verdict => {
                self.stage = Stage::Idle;
                Some(Step::ContinueWithout(absent))
            }
            Stage::Idle | Stage::AwaitingVerdict => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u32]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn confirmed(ids: &[u32]) -> Confirmations {
        let mut confirmations = Confirmations::default();
        nodes(ids).into_iter().for_each(|node| confirmations.declare_off(node));
        confirmations.stop_waiting();
        confirmations
    }

    #[test]
    fn the_daemons_continue_once_corosync_has_quorum_without_the_confirmed_nodes() {
        let mut confirmations = confirmed(&[2, 3]);
        let mut step = |verdict| confirmations.next_step(nodes(&[2, 3]), &nodes(&[1]), verdict);
        assert_eq!(step(false), Some(Step::CancelWaitForAll));
        assert_eq!(step(false), None);
        assert_eq!(step(true), Some(Step::ContinueWithout(nodes(&[2, 3]))));
        assert_eq!(step(true), None);
    }

    #[test]
    fn nothing_follows_unless_an_operator_has_accounted_for_every_absent_node() {
        let mut only_fenced = Confirmations::default();
        nodes(&[2, 3]).into_iter().for_each(|node| only_fenced.declare_off(node));
        for mut confirmations in [confirmed(&[]), confirmed(&[2]), only_fenced] {
            assert_eq!(confirmations.next_step(nodes(&[2, 3]), &nodes(&[1]), true), None);
        }
    }

    #[test]
    fn the_vote_of_a_confirmed_node_that_runs_corosync_is_no_permission_to_continue() {
        let (absent, ring) = (nodes(&[2, 3]), nodes(&[1, 2]));
        assert_eq!(confirmed(&[2, 3]).next_step(absent.clone(), &ring, true), None);

        let mut confirmations = confirmed(&[2, 3]);
        confirmations.on_ring(&ring);
        confirmations.on_ring(&nodes(&[1]));
        confirmations.stop_waiting();
        assert_eq!(confirmations.next_step(absent, &nodes(&[1]), true), None);
    }
}
