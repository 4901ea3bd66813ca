//! `load-threshold`: a busy node gets fewer operations at a time.
//!
//! Each member publishes its own limit, and the coordinator keeps to it. Without the property there is no limit.

use std::collections::BTreeMap;

use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Load;
use crm_messaging::proto::peer::envelope::Body;

use crate::controller::context::Context;
use crate::controller::membership::Capability;
use crate::controller::outbox::Outbox;

/// The limit of each member that has one.
#[derive(Clone, Debug, Default)]
pub(super) struct Loads(BTreeMap<NodeId, u32>);

impl Loads {
    pub(super) fn publish(&self, cx: &Context, percent: u32, cores: u32, out: &mut Outbox) {
        let threshold = cx.properties().load_threshold();
        let operations = threshold.map_or(0, |threshold| limit(percent, threshold, cores));
        let published = self.0.get(&cx.local()).copied().unwrap_or(0);
        // A member from before eras does not know this message.
        if cx.all_support(Capability::Eras) && cx.is_in_sync() && operations != published {
            out.send(Body::Load(Load { operations }));
        }
    }

    /// 0 means no limit.
    pub(super) fn set(&mut self, node: NodeId, operations: u32) {
        match operations {
            0 => self.0.remove(&node),
            _ => self.0.insert(node, operations),
        };
    }

    pub(super) fn limits(&self, cx: &Context) -> BTreeMap<String, usize> {
        let by_name = |(&node, &operations)| {
            (cx.name_of(node), usize::try_from(operations).unwrap_or(usize::MAX))
        };
        self.0.iter().map(by_name).collect()
    }
}

/// One operation per core from the threshold on, half as many from 1.5 times the threshold, and one at a time from
/// twice the threshold; 0 means no limit. As in Pacemaker, a threshold of 0 turns that off.
fn limit(percent: u32, threshold: u32, cores: u32) -> u32 {
    match (u64::from(percent) * 100).checked_div(threshold.into()).unwrap_or(0) {
        0..100 => 0,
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
