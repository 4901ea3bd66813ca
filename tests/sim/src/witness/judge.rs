//! What is asked of every kind of quorum device.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crm_messaging::group::NodeId;

use crate::ring::World;

/// So much later than the others have quorum a side may learn that it has lost the vote: the word of another
/// member counts for 250 ms, and is looked at with every probe. Without fencing the others wait 1 s before they
/// start its services, and it stops these within 500 ms: both together must not be longer.
pub const LATE: Duration = Duration::from_millis(400);
/// Long enough for any decision of ring and device when nobody crashes.
pub const SETTLED: Duration = Duration::from_secs(4);

/// The nodes with these numbers.
pub fn nodes(ids: &[u32]) -> Vec<NodeId> {
    ids.iter().map(|id| NodeId(*id)).collect()
}

/// The same as a set.
pub fn set(ids: &[u32]) -> BTreeSet<NodeId> {
    nodes(ids).into_iter().collect()
}

/// Every way to split nodes 1 to `n` into groups.
fn partitions(n: u32) -> Vec<Vec<Vec<NodeId>>> {
    if n == 0 {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for smaller in partitions(n - 1) {
        for place in 0..=smaller.len() {
            let mut groups = smaller.clone();
            match groups.get_mut(place) {
                Some(group) => group.push(NodeId(n)),
                None => groups.push(vec![NodeId(n)]),
            }
            all.push(groups);
        }
    }
    all
}

/// Those of them that are to be tried. In larger clusters it only matters how large the groups are and
/// which one has the lowest node, so groups of neighbours stand for all.
pub fn representative(n: u32) -> Vec<Vec<Vec<NodeId>>> {
    let neighbours = |group: &Vec<NodeId>| group.windows(2).all(|w| w[0].0 + 1 == w[1].0);
    let mut all = partitions(n);
    all.retain(|groups| n <= 4 || groups.iter().all(neighbours));
    all
}

/// Nodes with quorum.
pub fn acting(world: &World) -> BTreeSet<NodeId> {
    let acts = |id: &NodeId| world.record.view(*id).is_some_and(|view| view.quorate);
    world.ids().into_iter().filter(acts).collect()
}

/// Watches that two sides never act.
#[derive(Default)]
pub struct Judge {
    /// The longest time in which a node still acted in a view with others who had quorum without it.
    pub overlap: Duration,
    since: BTreeMap<NodeId, Duration>,
}

impl Judge {
    /// No two views without a common node have quorum, and who is still in an older view leaves it.
    pub fn look(&mut self, world: &World) {
        let views = |id: &NodeId| world.record.view(*id).filter(|view| view.quorate);
        let acting: Vec<NodeId> = acting(world).into_iter().collect();
        for a in &acting {
            let (mine, mut left_behind) = (views(a).unwrap(), false);
            for b in &acting {
                let theirs = views(b).unwrap();
                assert!(
                    !mine.members.is_disjoint(&theirs.members),
                    "{a:?} and {b:?} act: {}",
                    world.picture()
                );
                left_behind |= theirs.ring > mine.ring && !theirs.members.contains(a);
            }
            if left_behind {
                let since = *self.since.entry(*a).or_insert(world.now);
                self.overlap = self.overlap.max(world.now - since);
            } else {
                self.since.remove(a);
            }
        }
        self.since.retain(|id, _| acting.contains(id));
    }
}
