//! What a cluster would run if failures were repaired. That tells an outage after a failure from one that was configured.

use crm_core::cib::Element;
use crm_core::model::ownership::DRBD_CONSTRAINT;
use crm_core::model::status::{self, NodeState, Standing, StatusMut};
use crm_core::scheduler::{self, Input};

use super::{Error, Predictor, Question};
use crate::load::Load;

/// The failures that are assumed to be repaired.
#[derive(Clone, Copy)]
pub(crate) enum Repair {
    /// All failed operations.
    Operations,
    /// Those, and whatever makes an agent refuse a promotion.
    OperationsAndReplicas,
    /// Those, and the nodes that were lost or fenced.
    Everything,
}

impl Predictor<'_> {
    /// What would run after a repair. `cib` is a CIB that the user has read.
    pub(crate) fn load_after(&self, cib: &Element, repair: Repair) -> Result<Load, Error> {
        self.load_of_repaired(&self.completed(cib), repair)
    }

    /// The same for a whole CIB.
    pub(super) fn load_of_repaired(&self, whole: &Element, repair: Repair) -> Result<Load, Error> {
        let mut repaired = whole.clone();

        for state in status::node_states(whole) {
            forget_failures(&mut repaired, state);
            if let Repair::OperationsAndReplicas | Repair::Everything = repair {
                forget_scores(&mut repaired, state);
            }
        }
        if let Repair::OperationsAndReplicas | Repair::Everything = repair
            && let Some(constraints) = repaired.at_mut(&["configuration", "constraints"])
        {
            constraints.retain(|ban| !ban.id().is_some_and(|id| id.starts_with(DRBD_CONSTRAINT)));
        }

        let nodes_up = match repair {
            Repair::Everything => failed_members(whole),
            _ => Vec::new(),
        };

        let settled = self.ask(&repaired, &Question { nodes_up, ..Question::default() })?.cib;
        Ok(Load::of(&scheduler::status(&Input::new(&settled, self.settings.now))))
    }
}

/// The members that are absent although nobody has stopped them.
fn failed_members(cib: &Element) -> Vec<String> {
    let has_failed = |state: &NodeState<'_>| match state.standing() {
        Some(Standing::Lost | Standing::Leased) => true,
        Some(Standing::Left | Standing::Fenced) => state.was_fenced(),
        Some(Standing::Member | Standing::Pending | Standing::Away) | None => false,
    };

    let members = status::node_states(cib).filter(|state| state.number().is_some());
    members.filter(has_failed).filter_map(NodeState::name).map(String::from).collect()
}

fn failed_resources(state: NodeState<'_>) -> Vec<&str> {
    /// A probe that finds a resource running or promoted is recorded like a failure.
    const ACTIVE: [Option<i32>; 2] = [Some(0), Some(8)];

    let recorded = state.resources().filter(|history| {
        history.last_failure().is_some_and(|failure| !ACTIVE.contains(&failure.exit_code()))
    });
    let counted = state.fail_counts().map(|(name, _)| name.resource);
    recorded.map(|history| history.id()).chain(counted).collect()
}

fn forget_failures(cib: &mut Element, state: NodeState<'_>) {
    let Some(node) = state.id() else { return };
    let mut status = StatusMut::new(cib);

    status.forget_counts(node, "", None);
    for resource in failed_resources(state) {
        status.forget_resource(node, resource);
    }
}

/// The predictor gives a promotion score to each instance that it starts.
fn forget_scores(cib: &mut Element, state: NodeState<'_>) {
    let Some((id, node)) = state.id().zip(state.name()) else { return };
    let mut status = StatusMut::new(cib);

    for (name, _) in state.attributes().filter(|(name, _)| name.starts_with("master-")) {
        status.set_transient(node, name, None);
    }
    if let Some(mut state) = status.existing_node(id) {
        state.erase_history_except_locks();
    }
}
