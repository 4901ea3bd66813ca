//! What all members of the view support.
//!
//! Every member must write the same status for the same messages, so a change in how messages are applied takes
//! effect only once no member of the view runs an older release.

use std::collections::{BTreeMap, BTreeSet};

use crm_messaging::group::NodeId;
use crm_messaging::proto::peer::Hello;

use super::Controller;

/// Replicated behaviour that older releases lack. The number is the level that a member announces in its `Hello`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Feature {
    /// Everything that release 0.2 added.
    Release02 = 1,
}

/// The level of this release.
pub(super) const LEVEL: u32 = Feature::Release02 as u32;

/// The level and the release of each member that has synchronized in this view.
#[derive(Debug, Default)]
pub(super) struct Features(BTreeMap<NodeId, (u32, String)>);

impl Features {
    pub(super) fn of(hellos: &BTreeMap<NodeId, Hello>) -> Features {
        let announced = |hello: &Hello| (hello.feature_level, hello.daemon_version.clone());
        Features(hellos.iter().map(|(&node, hello)| (node, announced(hello))).collect())
    }

    /// The release that a member runs; empty if it has not synchronized.
    pub(super) fn version_of(&self, node: NodeId) -> &str {
        self.0.get(&node).map_or("", |(_, version)| version)
    }

    /// Forgets the nodes that have left the view.
    pub(super) fn retain(&mut self, members: &BTreeSet<NodeId>) {
        self.0.retain(|node, _| members.contains(node));
    }
}

impl Controller {
    /// Whether every member supports a feature. All members get the same answer at the same place in the message order.
    pub(super) fn all_support(&self, feature: Feature) -> bool {
        let levels = self.features.0.values().map(|(level, _)| *level);
        levels.min().is_some_and(|lowest| lowest >= feature as u32)
    }
}
