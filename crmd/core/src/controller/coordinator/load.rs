//! `load-threshold`: a busy node gets fewer operations at a time.
//!
//! Each member publishes its own limit, and the coordinator keeps to it. Without the property there is no limit.

use std::collections::BTreeMap;

use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Load;
use crm_messaging::proto::peer::envelope::Body;

use crate::controller::context::Context;
use crate::controller::outbox::Outbox;

/// The limit of a member that accepts any number of operations.
pub(super) const UNLIMITED: u32 = 0;

/// How many operations each busy member accepts at a time.
#[derive(Clone, Debug, Default)]
pub(super) struct Loads {
    by_node: BTreeMap<NodeId, u32>,
}

impl Loads {
    /// Broadcasts this node's limit at a load of `percent` of its cores, if that limit has changed.
    pub(super) fn publish(&self, cx: &Context, percent: u32, cores: u32, out: &mut Outbox) {
        let operations = match cx.properties().load_threshold() {
            Some(threshold) => limit(percent, threshold, cores),
            None => UNLIMITED,
        };
        let published = self.by_node.get(&cx.local()).copied().unwrap_or(UNLIMITED);
        if operations == published {
            return;
        }

        // `published` changes only when the message is delivered, so a later call sends one that cannot be sent now.
        if cx.is_in_sync() {
            out.send(Body::Load(Load { operations }));
        }
    }

    /// Records the limit of a member, which may be [`UNLIMITED`].
    pub(super) fn set(&mut self, node: NodeId, operations: u32) {
        if operations == UNLIMITED {
            self.by_node.remove(&node);
        } else {
            self.by_node.insert(node, operations);
        }
    }

    /// The limits by node name.
    pub(super) fn limits(&self, cx: &Context) -> BTreeMap<String, usize> {
        let mut limits = BTreeMap::new();
        for (&node, &operations) in &self.by_node {
            limits.insert(cx.name_of(node), usize::try_from(operations).unwrap_or(usize::MAX));
        }
        limits
    }
}

/// How many operations a node accepts at a time: one per core from the threshold on, half as many from 1.5 times the
/// threshold, and a single one from twice the threshold.
fn limit(percent: u32, threshold: u32, cores: u32) -> u32 {
    // As in Pacemaker, a threshold of 0 turns throttling off.
    if threshold == 0 {
        return UNLIMITED;
    }

    let percent_of_threshold = u64::from(percent) * 100 / u64::from(threshold);
    match percent_of_threshold {
        0..100 => UNLIMITED,
        100..150 => cores.max(1),
        150..200 => (cores / 2).max(1),
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_machine_gets_less() {
        let at = |percent| limit(percent, 80, 8);
        assert_eq!([0, 79, 80, 119, 120, 159, 160, 900].map(at), [0, 0, 8, 8, 4, 4, 1, 1]);
        assert_eq!((limit(50, 0, 2), limit(90, 80, 0), limit(130, 80, 1)), (0, 1, 1));
    }
}
