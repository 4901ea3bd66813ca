//! The instances of a clone, and the replicas of a bundle.

use crm_core::model::instances::{self, Instance, State};
use crm_core::scheduler::model::{Cluster, RscIx, Variant};
use schemars::JsonSchema;
use serde::Serialize;

use crate::describe::printable_id;

/// The state of an instance, or of a member of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum InstanceState {
    /// A member does not run on the node of its instance.
    Stopped,
    /// Its node has to be fenced, so whether it runs is unknown.
    Unclean,
    /// It has failed, and is not stopped yet.
    Failed,
    /// Its stop is in progress.
    Stopping,
    /// Its start is in progress.
    Starting,
    /// Some of its members run, and none is being started.
    Partial,
    /// It runs, and is not promotable.
    Started,
    /// It runs, and is promotable.
    Unpromoted,
    /// It runs, and is promoted.
    Promoted,
}

/// An instance of a clone or a replica of a bundle that is not stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct InstanceRow {
    /// Where it runs. For a replica, this is the host of its container.
    pub node: String,
    /// Its state.
    pub state: InstanceState,
    /// The members of a cloned group, or the address, container and resource of a replica.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<MemberRow>,
}

/// A primitive within an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct MemberRow {
    /// Its ID.
    pub name: String,
    /// Its state on the node of the instance.
    pub state: InstanceState,
}

/// The instances of a clone or bundle, by node. Other resources have none.
pub(super) fn rows(cluster: &Cluster, rsc: RscIx) -> Vec<InstanceRow> {
    if !matches!(cluster[rsc].variant, Variant::Clone(_) | Variant::Bundle(_)) {
        return Vec::new();
    }
    let row = |instance: Instance| {
        let member = |part: RscIx| {
            let here = instances::of(cluster, part).into_iter().find(|it| it.node == instance.node);
            let state = here.map_or(InstanceState::Stopped, |it| state(cluster, it));
            MemberRow { name: printable_id(&cluster[part]).into(), state }
        };
        let members: Vec<MemberRow> =
            parts(cluster, rsc, instance.resource).into_iter().map(member).collect();
        let is_waiting =
            !members.is_empty() && members.iter().all(|it| it.state != InstanceState::Starting);
        let state = match state(cluster, instance) {
            InstanceState::Starting if is_waiting => InstanceState::Partial,
            state => state,
        };
        InstanceRow { node: cluster[instance.node].name.to_string(), state, members }
    };
    let mut all: Vec<InstanceRow> = instances::of(cluster, rsc).into_iter().map(row).collect();
    all.sort_by(|a, b| a.node.cmp(&b.node));
    all
}

/// The primitives of an instance that has several.
fn parts(cluster: &Cluster, owner: RscIx, instance: RscIx) -> Vec<RscIx> {
    let Variant::Bundle(bundle) = &cluster[owner].variant else {
        return cluster[instance].children.to_vec();
    };
    let replica = bundle.replicas.iter().filter(|replica| replica.container == instance);
    replica.flat_map(|it| [it.ip, Some(it.container), it.child]).flatten().collect()
}

fn state(cluster: &Cluster, instance: Instance) -> InstanceState {
    match instance.state {
        _ if cluster[instance.node].unclean => InstanceState::Unclean,
        State::Stopped => InstanceState::Stopped,
        State::Failed => InstanceState::Failed,
        State::Stopping => InstanceState::Stopping,
        State::Starting => InstanceState::Starting,
        State::Started => InstanceState::Started,
        State::Unpromoted => InstanceState::Unpromoted,
        State::Promoted => InstanceState::Promoted,
    }
}

/// How many replicas of a bundle run completely, and how many it has. None for other resources.
pub(super) fn replicas(cluster: &Cluster, rsc: RscIx) -> Option<(usize, usize)> {
    let Variant::Bundle(bundle) = &cluster[rsc].variant else { return None };
    let healthy = instances::of(cluster, rsc).into_iter().filter(|it| it.state.is_healthy());
    Some((healthy.count(), bundle.replicas.len()))
}

/// Whether a clone or bundle can have promoted instances.
pub(super) fn is_promotable(cluster: &Cluster, rsc: RscIx) -> bool {
    match &cluster[rsc].variant {
        Variant::Bundle(bundle) => bundle.promoted_max > 0 && bundle.clone.is_some(),
        Variant::Clone(_) => cluster[rsc].promotable,
        Variant::Primitive | Variant::Group(_) => false,
    }
}
