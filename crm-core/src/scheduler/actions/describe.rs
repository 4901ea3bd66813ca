//! What the graph says about an action.

use std::collections::BTreeMap;

use crate::scheduler::input::{cancel_config, op_config_on, op_params};
use crate::scheduler::model::{
    ActionIx, Key, Marks, NodeIx, NotifyKind, RscIx, Table, Task, Variant, View,
};
use crate::transition::{Action, ActionId, ActionKind, AgentRef, Mark, NodeRef, ResourceRef};

use super::Plan;
use super::remote;
use super::request::key_text;

/// The complete description of an action.
pub(super) fn describe(plan: &Plan, ix: ActionIx, mark: Mark) -> Action {
    let action = &plan[ix];
    let kind = kind(plan, ix);
    let own_key = key_text(plan, ix);
    let recorded = recorded_key(plan, ix);
    let (key, internal_key) = match recorded {
        Some(recorded) => (recorded, Some(own_key)),
        None => (own_key, None),
    };
    let real = kind != ActionKind::Pseudo || action.task == Task::Fence;
    let place = action.node.filter(|_| real);
    let router = place.and_then(|_| remote::router(plan, ix));
    let owner = action.rsc;
    let resource = owner.filter(|_| kind != ActionKind::Pseudo);
    let rsc_priority = owner.map_or(0, |r| plan[r].priority.clamped().value());
    Action {
        id: id(ix),
        kind,
        mark,
        operation: action.task.to_string(),
        key,
        internal_key,
        node: action.node.map(|n| node_ref(plan, n)),
        router: router.map(|n| plan[n].name.to_string()),
        shutdown_lock: shutdown_lock(plan, ix).filter(|_| kind != ActionKind::Pseudo),
        resource: resource.map(|r| resource_ref(plan, r)),
        owner: owner.map(|r| plan[r].id.to_string()),
        attributes: attributes(plan, ix, place),
        downed: place.map_or_else(Vec::new, |n| downed(plan, ix, n)),
        maintenance: maintenance(plan, ix),
        priority: rsc_priority.max(action.priority),
        reason: action.reason.as_ref().map(|text| match &action.key {
            Key::Fence(node, how) if &**how != "on" => super::fencing::reason(plan, *node),
            _ => text.to_string(),
        }),
    }
}

/// The id that an action has in the graph.
pub(super) fn id(ix: ActionIx) -> ActionId {
    ActionId(ix.0 + 1)
}

/// Nodes as the graph names them.
fn node_ref(plan: &Plan, node: NodeIx) -> NodeRef {
    let node = &plan[node];
    NodeRef { name: node.name.to_string(), id: node.id.to_string() }
}

/// Who carries the action out: an agent, the cluster itself, or nobody.
fn kind(plan: &Plan, ix: ActionIx) -> ActionKind {
    let action = &plan[ix];
    match action.task {
        _ if action.marks.pseudo() => ActionKind::Pseudo,
        Task::Fence | Task::Shutdown | Task::ClearFailcount => ActionKind::CrmEvent,
        Task::LrmDelete => ActionKind::CibEvent,
        _ => ActionKind::RscOp,
    }
}

/// The key with the name that the history knows, for instances of anonymous clones.
fn recorded_key(plan: &Plan, ix: ActionIx) -> Option<String> {
    let action = &plan[ix];
    let name = plan[action.rsc?].history_name.as_ref()?;
    Some(match (&action.task, &action.key) {
        (Task::Notify, Key::Notify(kind, _)) => {
            let when = match kind {
                NotifyKind::Pre | NotifyKind::ConfirmedPre => "pre",
                NotifyKind::Post | NotifyKind::ConfirmedPost => "post",
            };
            let about = action.meta("notify_operation").unwrap_or_default();
            format!("{name}_{when}_notify_{about}_0")
        }
        (Task::Cancel, Key::Op(cancelled, interval)) => format!("{name}_{cancelled}_{interval}"),
        (task, _) => format!("{name}_{task}_{}", action.interval()),
    })
}

/// Since when the resource is locked to the node on which the action runs.
fn shutdown_lock(plan: &Plan, ix: ActionIx) -> Option<i64> {
    let action = &plan[ix];
    let (node, time) = plan[action.rsc?].lock?;
    let applies = action.node == Some(node) && (!plan[node].shutdown || action.task == Task::Stop);
    applies.then_some(time)
}

/// The names and the agent of a resource, as the executor needs them.
fn resource_ref(plan: &Plan, rsc: RscIx) -> ResourceRef {
    let r = &plan[rsc];
    let recorded = r.history_name.as_ref();
    let (id, long_id) = match recorded {
        Some(name) if r.orphan => (name, Some(&r.id)),
        _ if !r.unique => {
            let other = recorded.filter(|n| **n != r.xml_id);
            (&r.xml_id, Some(other.unwrap_or(&r.id)))
        }
        _ => (&r.id, None),
    };
    ResourceRef {
        id: id.to_string(),
        long_id: long_id.map(|l| l.to_string()),
        agent: AgentRef {
            class: r.agent.class.to_string(),
            provider: r.agent.provider.as_ref().map(|p| p.to_string()),
            kind: r.agent.kind.to_string(),
        },
    }
}

/// The meta attributes of an action: configured, and those the planner added.
fn meta(plan: &Plan, ix: ActionIx, place: Option<NodeIx>) -> Table {
    let action = &plan[ix];
    let mut meta = match (action.rsc, &action.key) {
        (Some(rsc), Key::Op(task, interval)) if action.marks.has(Marks::MADE_TO_CANCEL) => {
            cancel_config(plan, rsc, task, *interval, action.node).meta
        }
        (Some(rsc), Key::Op(task, interval)) => {
            op_config_on(plan, rsc, task, *interval, action.node).meta
        }
        (Some(rsc), _) => op_config_on(plan, rsc, &Task::Notify, 0, action.node).meta,
        (None, _) => Table::default(),
    };
    for extra in &action.extra {
        if extra.overwrites || plan.release.planned_meta_wins() {
            meta.set(extra.name.clone(), extra.value.clone());
        } else {
            meta.set_default(&extra.name, &extra.value);
        }
    }
    if let Some(node) = place {
        meta.set("on_node", plan[node].name.clone());
        meta.set("on_node_uuid", plan[node].id.clone());
    }
    meta
}

/// The parameters and meta-attributes that go with an action.
fn attributes(plan: &Plan, ix: ActionIx, place: Option<NodeIx>) -> BTreeMap<String, String> {
    let action = &plan[ix];
    let mut out = Attributes::default();
    out.first("crm_feature_set", plan.release.feature_set());
    if let Some(rsc) = action.rsc {
        let bare = action.marks.has(Marks::MADE_TO_CANCEL) && plan.release.shows_what_counts();
        if let (Key::Op(task, interval), Some(node), false) = (&action.key, action.node, bare) {
            for (name, value) in op_params(plan, rsc, task, *interval, Some(node)).iter() {
                out.first(name, value);
            }
        }
        if action.node.is_some() || plan[rsc].is_primitive() {
            if let Some(host) = address_host(plan, rsc) {
                out.first("addr", &host);
            }
            for (name, value) in plan.params(rsc, action.node).iter() {
                out.first(name, value);
            }
        }
    }
    for (name, value) in meta(plan, ix, place).iter() {
        out.meta(name, value, false);
    }
    let mut about = action.rsc;
    while let Some(rsc) = about {
        add_resource(plan, rsc, &mut out);
        about = plan[rsc].parent;
    }
    add_guest(plan, ix, &mut out);
    // Newer executors know the attributes themselves (N-64).
    if let (Task::Fence, Some(node)) = (&action.task, action.node)
        && !plan.release.fencing_omits_attributes()
    {
        for (name, value) in &plan[node].attributes {
            out.meta(name, value, false);
        }
    }
    out.0
}

/// Attributes under construction.
#[derive(Default)]
struct Attributes(BTreeMap<String, String>);

impl Attributes {
    /// Adds a parameter unless it is there.
    fn first(&mut self, name: &str, value: &str) {
        self.0.entry(name.into()).or_insert_with(|| value.into());
    }

    /// Adds a meta attribute, over what is there if asked to. Some names are for internal use.
    fn meta(&mut self, name: &str, value: &str, overwrite: bool) {
        if name.contains(['#', ':']) {
            return;
        }
        let name = format!("CRM_meta_{}", name.replace('-', "_"));
        if overwrite {
            self.0.insert(name, value.into());
        } else {
            self.0.entry(name).or_insert_with(|| value.into());
        }
    }
}

/// Where the container is, for a connection that is reached at its container's node.
fn address_host(plan: &Plan, rsc: RscIx) -> Option<String> {
    let r = &plan[rsc];
    let container = r.container.filter(|_| r.is_remote_connection)?;
    if plan.params(rsc, None).get("addr") != Some("#uname") {
        return None;
    }
    let host = plan[container].assigned.or_else(|| plan.current_node(container))?;
    Some(plan[host].name.to_string())
}

/// What a resource and each ancestor add (A-246, step 5).
fn add_resource(plan: &Plan, rsc: RscIx, out: &mut Attributes) {
    let r = &plan[rsc];
    match &r.variant {
        Variant::Primitive => {
            if let Some(number) = r.meta.get("clone") {
                out.meta("clone", number, true);
            }
            if let Some(node) = r.meta.get("remote-node") {
                out.meta("remote-node", node, true);
            }
            let mut about = Some(rsc);
            while let Some(next) = about {
                if let Some(container) = plan[next].container {
                    out.meta("container", &plan[container].id, true);
                }
                about = plan[next].parent;
            }
            if let Some(address) = r.meta.get("external-ip") {
                out.0.insert("pcmk_external_ip".into(), address.into());
            }
        }
        Variant::Clone(data) => {
            let word = |b: bool| if b { "true" } else { "false" };
            out.meta("globally-unique", word(r.unique), true);
            out.meta("notify", word(r.notify), true);
            out.meta("clone-max", &data.max.to_string(), true);
            out.meta("clone-node-max", &data.node_max.to_string(), true);
            if data.promotable {
                for name in ["promoted-max", "master-max"] {
                    out.meta(name, &data.promoted_max.to_string(), true);
                }
                for name in ["promoted-node-max", "master-node-max"] {
                    out.meta(name, &data.promoted_node_max.to_string(), true);
                }
            }
        }
        Variant::Group(_) | Variant::Bundle(_) => {}
    }
}

/// On guest nodes, the host (A-246, step 6).
fn add_guest(plan: &Plan, ix: ActionIx, out: &mut Attributes) {
    let action = &plan[ix];
    let Some((node, rsc)) = action.node.zip(action.rsc) else { return };
    let Some(container) = plan.guest_container(node) else { return };
    let task = match action.task {
        Task::Notify | Task::Notified => {
            action.meta("notify_operation").map_or(Task::Notify, Task::parse)
        }
        _ => action.task.clone(),
    };
    let host = match task {
        Task::Stop | Task::Stopped | Task::Demote | Task::Demoted => plan.guest_host(node),
        Task::Start | Task::Running | Task::Monitor | Task::Promote | Task::Promoted => {
            plan[container].assigned
        }
        _ => None,
    };
    let Some(host) = host else { return };
    if let Some(target) = plan[rsc].meta.get("container-attribute-target") {
        out.meta("container-attribute-target", target, false);
    }
    out.meta("physical-host", &plan[host].name, false);
}

/// Guests go down with the node that runs their connection.
fn downed(plan: &Plan, ix: ActionIx, node: NodeIx) -> Vec<String> {
    let action = &plan[ix];
    match &action.task {
        Task::Shutdown => vec![plan[node].id.to_string()],
        Task::Fence => {
            let operation = action.meta("stonith_action").unwrap_or_default();
            if !matches!(operation, "off" | "reboot" | "poweroff") {
                return Vec::new();
            }
            let mut ids = vec![plan[node].id.to_string()];
            let guests = plan[node].running.iter().filter_map(|&r| {
                let connection = &plan[r];
                connection.container.filter(|_| plan.has_remote_nodes()).and(connection.remote_node)
            });
            ids.extend(guests.map(|guest| plan[guest].id.to_string()));
            ids
        }
        Task::Stop => {
            let Some(rsc) = action.rsc.filter(|&r| plan[r].is_remote_connection) else {
                return Vec::new();
            };
            let migrates = action.before.iter().any(|&l| {
                let first = &plan[plan[l].first];
                first.rsc == Some(rsc) && first.task == Task::MigrateFrom
            });
            if migrates { Vec::new() } else { vec![plan[rsc].id.to_string()] }
        }
        _ => Vec::new(),
    }
}

/// The remote nodes that have to be told that they enter or leave maintenance.
fn maintenance(plan: &Plan, ix: ActionIx) -> Vec<(String, bool)> {
    if !matches!(&plan[ix].key, Key::Named(name) if &**name == "maintenance_nodes") {
        return Vec::new();
    }
    let nodes = plan.node_order.iter().map(|&n| &plan[n]);
    nodes
        .filter(|n| n.is_remote() && n.maintenance != n.remote_maintenance)
        .map(|n| (n.id.to_string(), n.maintenance))
        .collect()
}
