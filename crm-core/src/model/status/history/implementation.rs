//! Whether a resource runs under its installed agent or under the built-in substitute.
//!
//! This is recorded only for agents that have a substitute.

use super::{Agent, ResourceHistory, base};
use crate::cib::Element;
use crate::model::status::StatusMut;
use crate::model::status::nodes::{NodeState, StateId, node_states};
use crate::scalar::Implementation;

const ATTRIBUTE: &str = "implementation";

impl ResourceHistory<'_> {
    /// What has last probed or run the resource on this node, or has been ordered to start it.
    pub fn implementation(self) -> Option<Implementation> {
        self.0.attr(ATTRIBUTE).and_then(Implementation::parse)
    }
}

/// What has to start a further instance of a clone whose instances cooperate: the implementation of the promoted instance,
/// or else of an active one. If none is active, it is the installed agent if any node has found one.
pub fn implementation_of_clone(
    cib: &Element,
    resource: &str,
    agent: Agent<'_>,
) -> Option<Implementation> {
    let rank = |history: ResourceHistory<'_>| {
        let is_promoted = history.activity().is_some_and(|it| it.is_promoted);
        Some((is_promoted, history.is_active(), history.implementation()?))
    };
    node_states(cib)
        .flat_map(NodeState::resources)
        .filter(|history| base(history.id()) == base(resource) && history.agent() == agent)
        .filter_map(rank)
        .max()
        .map(|(_, _, implementation)| implementation)
}

impl StatusMut<'_> {
    /// Records the implementation in an existing history.
    pub fn record_implementation(
        &mut self,
        node: impl StateId,
        resource: &str,
        implementation: Option<Implementation>,
    ) {
        let Some(history) = self.existing_history(node, resource) else { return };
        match implementation {
            Some(it) => history.set_attr(ATTRIBUTE, it.as_str()),
            None => _ = history.remove_attr(ATTRIBUTE),
        }
    }
}
