//! `load-threshold`: a node with much to do gets fewer operations at a time.
//!
//! Each member says how many it wants; the coordinator keeps to it. Nobody is slowed down where the property is not
//! set, and a side that has lost its quorum stops everything as fast as it can.

use std::collections::BTreeMap;

use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Load;
use crm_messaging::proto::peer::envelope::Body;

use super::Controller;
use super::status::property;

impl Controller {
    /// The load of this machine, in percent of its cores.
    pub(super) fn on_load(&mut self, percent: u32, cores: u32) {
        let threshold = property(self.replica.cib(), "load-threshold");
        let threshold = threshold.and_then(|t| t.trim().trim_end_matches('%').trim().parse().ok());
        let room = threshold.map_or(0, |threshold| room(percent, threshold, cores));
        // A member from before eras does not know this message.
        if self.eras
            && self.is_in_step()
            && self.rooms.get(&self.settings.local).copied().unwrap_or(0) != room
        {
            self.send(Body::Load(Load { operations: room }));
        }
    }

    pub(super) fn deliver_load(&mut self, from: NodeId, load: &Load) {
        match load.operations {
            0 => self.rooms.remove(&from),
            operations => self.rooms.insert(from, operations),
        };
    }

    /// How many operations each busy node takes at a time.
    pub(super) fn busy_nodes(&self) -> BTreeMap<String, usize> {
        if self.lease.is_lost {
            return BTreeMap::new();
        }
        let room = |(&node, &operations)| {
            (self.name_of(node), usize::try_from(operations).unwrap_or(usize::MAX))
        };
        self.rooms.iter().map(room).collect()
    }
}

/// One operation a core from the threshold on, half as many from one and a half times of it, and one at a time from
/// twice of it; 0: no limit.
fn room(percent: u32, threshold: u32, cores: u32) -> u32 {
    match u64::from(percent) * 100 / u64::from(threshold.max(1)) {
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
        let at = |percent| room(percent, 80, 8);
        assert_eq!([0, 79, 80, 119, 120, 159, 160, 900].map(at), [0, 0, 8, 8, 4, 4, 1, 1]);
        assert_eq!((room(50, 0, 0), room(130, 80, 1)), (1, 1));
    }
}
