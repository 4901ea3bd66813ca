//! Questions that several forms of status output ask of a resource.

use crm_client::describe::{configured_role, is_active, is_masked};
use crm_core::scheduler::model::View as _;
use crm_core::scheduler::model::{
    Cluster, HistoryOp, NodeIx, Release, Resource, Role, RscIx, Task, Variant,
};

use super::View;

/// Whether the resource is the cluster's own and shown only with details (O-80).
pub fn is_implicit(cluster: &Cluster, rsc: RscIx) -> bool {
    cluster[rsc].internal && cluster[rsc].parent.is_none()
}

/// Where the resource, or anything in it, is active; in the order found, each node once.
pub fn active_nodes(cluster: &Cluster, rsc: RscIx) -> Vec<NodeIx> {
    let mut nodes = Vec::new();
    for leaf in cluster.leaves(rsc) {
        for &node in &cluster[leaf].active_on {
            if !nodes.contains(&node) {
                nodes.push(node);
            }
        }
    }
    nodes
}

/// The highest current role of anything in the resource.
pub fn role(cluster: &Cluster, rsc: RscIx) -> Role {
    let leaves = cluster.leaves(rsc);
    leaves.into_iter().map(|leaf| cluster[leaf].role).max().unwrap_or(Role::Unknown)
}

/// Whether the resource is, or is in, something promotable.
pub fn in_promotable(cluster: &Cluster, rsc: RscIx) -> bool {
    cluster[cluster.top_of(rsc)].promotable
}

/// The role as shown: instances of promotable clones do not merely run.
pub fn shown_role(cluster: &Cluster, rsc: RscIx) -> Role {
    match cluster[rsc].role {
        Role::Started if in_promotable(cluster, rsc) => Role::Unpromoted,
        role => role,
    }
}

/// The target role of a clone: its own, or that of what it makes instances of.
pub fn clone_role(cluster: &Cluster, clone: RscIx) -> Option<Role> {
    let own = cluster[clone].meta.get("target-role");
    let child = || cluster[*cluster[clone].children.first()?].meta.get("target-role");
    own.or_else(child).and_then(Role::parse)
}

/// Whether a top-level resource belongs in the list (O-77). What runs only where nothing counts
/// as taken has no place in it, nor what runs on none of the nodes that are asked for.
pub fn is_listed(cluster: &Cluster, view: &View, rsc: RscIx) -> bool {
    if cluster[rsc].orphan && !is_active(cluster, rsc, true) {
        return false;
    }
    if !is_active(cluster, rsc, false) {
        return view.inactive;
    }
    // It stands below its nodes already.
    if view.grouped && is_active(cluster, rsc, true) {
        return false;
    }
    let wanted = |node: &NodeIx| view.wants_node(*node);
    cluster[rsc].active_on.iter().any(wanted)
}

/// Whether the configuration keeps the resource stopped, or unpromoted where it could be promoted
/// (O-43).
pub fn is_disabled(cluster: &Cluster, rsc: RscIx) -> bool {
    match configured_role(&cluster[rsc]) {
        Some(Role::Stopped) => true,
        Some(Role::Unpromoted) => in_promotable(cluster, rsc),
        Some(_) | None => false,
    }
}

/// Whether `test` holds for the resource or anything in it.
pub fn any_in(cluster: &Cluster, rsc: RscIx, test: impl Fn(&Resource) -> bool) -> bool {
    cluster.descendants(rsc).into_iter().any(|r| test(&cluster[r]))
}

/// The word for a pending operation (O-79); probes and monitors have none.
pub fn pending_state(resource: &Resource) -> Option<&'static str> {
    match resource.pending.as_ref()?.0 {
        Task::Start => Some("Starting"),
        Task::Stop => Some("Stopping"),
        Task::MigrateTo | Task::MigrateFrom => Some("Migrating"),
        Task::Promote => Some("Promoting"),
        Task::Demote => Some("Demoting"),
        _ => None,
    }
}

/// The flag for a pending operation that leaves the state word alone.
pub fn pending_flag(resource: &Resource) -> Option<&'static str> {
    matches!(resource.pending, Some((Task::Monitor, _))).then_some("Monitoring")
}

/// The failed probe of the resource (of the child of a clone) on `node`, or on any node. Only an
/// entry that says where it was made counts, which one that a simulation pretends does not.
pub fn failed_probe(cluster: &Cluster, rsc: RscIx, node: Option<NodeIx>) -> Option<&HistoryOp> {
    // What is in a clone is looked for under the name of what the clone makes instances of.
    let top = cluster.top_of(rsc);
    let wanted = match (&cluster[top].variant, cluster[top].children.first()) {
        (Variant::Clone(_), Some(first)) => &cluster[*first].xml_id,
        _ => &cluster[rsc].id,
    };
    cluster.failed_ops.iter().find_map(|failed| {
        let history = &cluster[failed.history];
        let op = history.ops.get(failed.op)?;
        let about = history.id == *wanted;
        let made_on = op.on_node.as_deref()?;
        let there = node.is_none_or(|n| made_on.eq_ignore_ascii_case(&cluster[n].name));
        // Entries of old releases have no key. Newer ones take it from the id.
        let by_id = || op.id.rsplitn(3, '_').nth(2) == Some(&**wanted);
        let named = op.has_key || cluster.release == Release::V3 && by_id();
        (named && is_masked(op) && about && there).then_some(op)
    })
}

/// Resource instances in all (O-43).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// How many there are; orphans only if they run.
    pub instances: usize,
    /// How many of them the configuration keeps down.
    pub disabled: usize,
    /// How many of them a failure has blocked.
    pub blocked: usize,
}

/// Counts resource instances.
pub fn counts(cluster: &Cluster) -> Counts {
    let mut counts = Counts::default();
    for rsc in cluster.all_resources() {
        let resource = &cluster[rsc];
        if !resource.is_primitive() || (resource.orphan && resource.role == Role::Stopped) {
            continue;
        }
        counts.instances += 1;
        counts.disabled += usize::from(is_disabled(cluster, rsc));
        counts.blocked += usize::from(resource.blocked);
    }
    counts
}
