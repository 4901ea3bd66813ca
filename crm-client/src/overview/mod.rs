//! The cluster at a glance: problems, nodes, resources, constraints left by moves, and recent events. It is a pure
//! function of a CIB, the daemon's answers and the time.

mod copies;
mod daemon;
mod nodes;
pub mod standby;

use std::collections::BTreeSet;
use std::fmt;

use crm_api::proto::{Event, Revision, StateReply};
use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scalar::Implementation;
use crm_core::scheduler;
use crm_core::scheduler::model::{Cluster, History, NodeIx, Role, RscIx, Task, Variant, View as _};
use schemars::JsonSchema;
use serde::Serialize;

use crate::describe::node_list;
use crate::describe::{
    agent_name, configured_role, is_active, offset_time, printable_id, result_text,
};
use crate::plan::{Plan, plan};
use crate::problems::agents::Implementations;
use crate::problems::{
    Assessment, Attachment, Code, Daemon, Problem, Scope, Severity, failover_advice,
};
use crate::replicas::{DrbdCopy, Replicated};
use crate::service::Service;
use crm_serving::since::{self, Cause, Since};

pub use copies::{InstanceRow, InstanceState, MemberRow};
pub use daemon::take;

/// How many happenings are shown.
pub const RECENT: u32 = 6;

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct NodeRow {
    /// Its name.
    pub name: String,
    /// Its state in Pacemaker's words.
    pub state: String,
    /// Why it is in that state, where that is not plain.
    pub why: Option<String>,
    /// It is the coordinator.
    pub coordinator: bool,
    /// It can run resources.
    pub available: bool,
    /// It has to be fenced. In JSON, `state` says so.
    #[serde(skip)]
    pub unclean: bool,
    /// The release of its daemon; unknown while it is offline.
    pub version: Option<String>,
    /// When it last joined, left, or entered or left standby, in seconds of the epoch.
    pub since: Option<i64>,
    /// It was there when the daemon that was asked came back: it is there for longer.
    pub found: bool,
    /// What runs there.
    pub runs: Vec<String>,
    /// How a remote, guest or bundle node is attached; absent for a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote: Option<Attachment>,
}

/// Where a resource runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Place {
    /// The node.
    pub node: String,
    /// The role there.
    pub role: &'static str,
    /// The node must be fenced, so whether the resource still runs there is unknown.
    pub unclean: bool,
    /// Since when, in seconds of the epoch.
    pub since: Option<i64>,
    /// It was found running then (by a probe, after a restart of the daemon): it is older.
    pub found: bool,
}

/// A resource, or something that resources are in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ResourceRow {
    /// Its id.
    pub name: String,
    /// How deep it is in groups and clones.
    pub depth: usize,
    /// Its agent, or `group`, `clone`, `bundle`.
    pub kind: String,
    /// What it does, in one word or two.
    pub state: String,
    /// Where it runs.
    pub places: Vec<Place>,
    /// It should run and does not, or it failed.
    pub trouble: bool,
    /// `disabled`, `unmanaged`, `blocked`, ...
    pub notes: Vec<String>,
    /// The nodes on which a built-in substitute runs it, or an instance of it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub built_in_on: Vec<String>,
    /// The instances of a clone or bundle that are not stopped.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub instances: Vec<InstanceRow>,
    /// It is a clone or bundle that can have promoted instances.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub promotable: bool,
    /// It is a fence device, or consists of such. In JSON, `kind` says so.
    #[serde(skip)]
    pub is_fence_device: bool,
}

/// A constraint that a move or a ban left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Leftover {
    /// The constraint.
    pub id: String,
    /// The resource.
    pub resource: String,
    /// The node; empty if the constraint has a rule.
    pub node: String,
    /// It forbids the node; otherwise it prefers it.
    pub forbids: bool,
    /// When it was asked for, in seconds of the epoch; unknown if that is long ago.
    pub since: Option<i64>,
    /// Who asked for it.
    pub author: Option<String>,
    /// When it ends by itself, in seconds of the epoch.
    pub until: Option<i64>,
}

impl Leftover {
    /// Adds when it was asked for, and by whom: the newest commit that made or changed it.
    fn date(&mut self, revisions: &[Revision]) {
        let names = ["+", "~"].map(|sign| format!("{sign}{}", self.id));
        let made = revisions.iter().find(|r| r.objects.iter().any(|o| names.contains(o)));
        self.since = made.and_then(|r| i64::try_from(r.time_ms / 1000).ok());
        self.author = made.map(|r| r.author.clone());
    }
}

impl fmt::Display for Leftover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Leftover { id, resource, .. } = self;
        let verb = if self.forbids { "may not run on" } else { "prefers" };
        let node = if self.node.is_empty() { "nodes by rule" } else { &self.node };
        write!(f, "{resource} {verb} {node} ({id})")?;
        if let Some(until) = self.until {
            write!(f, " until {}", offset_time(until))?;
        }
        write!(f, "; 'crm resource clear {resource}' removes it")
    }
}

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Happening {
    /// When, in seconds of the epoch.
    pub time: i64,
    /// Where; may be empty.
    pub node: String,
    /// What, one line.
    pub text: String,
    /// It went wrong.
    pub failed: bool,
}

/// A ticket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct TicketRow {
    /// Its name.
    pub name: String,
    /// `granted`, `revoked`, or `standby`.
    pub state: &'static str,
}

/// The cluster at a glance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Overview {
    /// When it was taken, in seconds of the epoch.
    pub time: i64,
    /// The name of the cluster, if it has one.
    pub cluster: String,
    /// The coordinator.
    pub coordinator: Option<String>,
    /// Whether this partition may act; unknown where the document does not say.
    pub quorate: Option<bool>,
    /// What the quorum device says, and since when in seconds of the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<serde_json::Value>")]
    pub device: Option<(String, i64)>,
    /// A transition runs or is due; unknown without a daemon.
    pub busy: Option<bool>,
    /// What is wrong, worst first.
    pub troubles: Vec<Problem>,
    /// Why this healthy cluster will not fail over, and the choices.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_failover: Option<String>,
    /// The state of each service.
    pub services: Vec<Service>,
    /// The nodes.
    pub nodes: Vec<NodeRow>,
    /// The resources.
    pub resources: Vec<ResourceRow>,
    /// The copies of the DRBD resources.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drbd: Vec<DrbdCopy>,
    /// The tickets.
    pub tickets: Vec<TicketRow>,
    /// What moves and bans left.
    pub leftovers: Vec<Leftover>,
    /// What the cluster is doing or about to do.
    pub plan: Plan,
    /// What happened last, newest first.
    pub recent: Vec<Happening>,
}

impl Overview {
    /// Puts the fence devices after the services, which people look for first.
    #[must_use]
    pub fn with_devices_last(mut self) -> Overview {
        let mut is_device = false;
        let (devices, mut services): (Vec<_>, Vec<_>) = self.resources.drain(..).partition(|row| {
            // The members of a group stay with it.
            if row.depth == 0 {
                is_device = row.is_fence_device;
            }
            is_device
        });

        services.extend(devices);
        Overview { resources: services, ..self }
    }
}

/// What the daemon has to add to the CIB; nothing for a file.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    /// Its state and node list.
    pub daemon: Option<Daemon>,
    /// Changes of the transient attribute `standby`, oldest first.
    pub standby: Vec<Happening>,
    /// What happened, oldest first; without any, the operations of the status section stand in.
    pub events: Vec<Happening>,
    /// Nodes that joined or left, oldest first.
    pub joined: Vec<Event>,
    /// Commits that are remembered, newest first.
    pub revisions: Vec<Revision>,
    /// How much of the CIB the user may read.
    pub sight: crate::access::Sight,
}

impl Seen {
    fn state(&self) -> Option<&StateReply> {
        self.daemon.as_ref().and_then(Daemon::state)
    }
}

/// Looks at a cluster.
pub fn overview(cib: &Element, seen: &Seen, now: i64) -> Overview {
    let state = seen.state();
    let events = &seen.events;
    let assessment = Assessment::for_user(cib, seen.sight.clone(), seen.daemon.as_ref(), now);
    let Assessment { cib, schedule, problems, quorate, .. } = &assessment;
    let cluster = &*assessment.cluster;
    let named = state.map(|s| s.cluster_name.clone()).filter(|n| !n.is_empty());
    let coordinator = match state {
        Some(state) => Some(state.dc.clone()).filter(|dc| !dc.is_empty()),
        None => cluster.nodes.iter().find(|n| n.is_dc).map(|n| n.name.to_string()),
    };
    let mut leftovers = leftovers(cib, now);
    leftovers.iter_mut().for_each(|left| left.date(&seen.revisions));
    let mut resources = resources(cluster, problems, &Implementations::of(cib));
    resources.retain(|row| assessment.filter.shows(&row.name));
    let is_probing = problems.iter().any(|problem| problem.code == Code::ResourceProbing);
    let mut plan = plan(cluster, &schedule.graph, is_probing);
    plan.steps.retain(|step| {
        let mut objects = step.work.resource.iter().chain(&step.work.node);
        objects.all(|name| assessment.filter.shows(name))
    });
    for step in plan.steps.iter_mut().filter(|_| !assessment.filter.shows_reasons()) {
        step.reason = None;
    }
    for left in &leftovers {
        let verb = if left.forbids { "banned from" } else { "moved to" };
        if let Some(row) = resources.iter_mut().find(|r| r.name == left.resource) {
            let node = if left.node.is_empty() { "nodes by rule" } else { &left.node };
            row.notes.push(format!("{verb} {node}"));
        }
    }
    Overview {
        time: now,
        cluster: named
            .or_else(|| cluster.options.cluster_name.as_deref().map(str::to_string))
            .unwrap_or_default(),
        troubles: problems.clone(),
        services: assessment.services.clone(),
        no_failover: seen.daemon.as_ref().and_then(|daemon| failover_advice(cib, daemon)),
        nodes: nodes::rows(&assessment, coordinator.as_deref(), seen),
        resources,
        drbd: assessment.replicated.iter().flat_map(Replicated::drbd_copies).collect(),
        tickets: tickets(cluster),
        leftovers,
        plan,
        recent: if events.is_empty() {
            recent_operations(cluster)
        } else {
            events.iter().rev().take(RECENT as usize).cloned().collect()
        },
        busy: state.map(|s| !s.idle && !s.dc_controller.is_empty() && s.dc_controller != "S_IDLE"),
        coordinator,
        quorate: *quorate,
        // A device that has failed is listed among the problems.
        device: state.and_then(|s| s.device.as_ref()).filter(|d| !d.in_trouble).map(|device| {
            (device.says.clone(), i64::try_from(device.since_ms / 1000).unwrap_or_default())
        }),
    }
}

fn resources(
    cluster: &Cluster,
    problems: &[Problem],
    implementations: &Implementations<'_>,
) -> Vec<ResourceRow> {
    let mut rows = Vec::new();
    for &rsc in &cluster.top {
        let shown = !cluster[rsc].orphan || is_active(cluster, rsc, false);
        if shown && !cluster[rsc].internal {
            add_row(cluster, problems, implementations, rsc, 0, &mut rows);
        }
    }
    rows
}

fn add_row(
    cluster: &Cluster,
    problems: &[Problem],
    implementations: &Implementations<'_>,
    rsc: RscIx,
    depth: usize,
    rows: &mut Vec<ResourceRow>,
) {
    let resource = &cluster[rsc];
    let kind = match &resource.variant {
        Variant::Primitive => agent_name(&resource.agent),
        Variant::Group(_) => "group".to_string(),
        Variant::Clone(_) if resource.promotable => "promotable clone".to_string(),
        Variant::Clone(_) => "clone".to_string(),
        Variant::Bundle(_) => "bundle".to_string(),
    };
    let leaves = cluster.leaves(rsc);
    let active = leaves.iter().filter(|l| is_active(cluster, **l, true)).count();
    let state = if resource.is_primitive() {
        primitive_state(cluster, rsc)
    } else {
        let expected = leaves.iter().filter(|l| !cluster[**l].orphan).count();
        let (complete, expected) = copies::replicas(cluster, rsc).unwrap_or((active, expected));
        let is_stopping = |leaf: &RscIx| matches!(cluster[*leaf].pending, Some((Task::Stop, _)));
        match complete {
            _ if is_unclean(cluster, &leaves) => UNCLEAN.to_string(),
            _ if active == 0 => "Stopped".to_string(),
            _ if resource.group_data().is_some() && leaves.iter().any(is_stopping) => {
                "stopping".to_string()
            }
            n if n >= expected => "Started".to_string(),
            n => format!("{n} of {expected}"),
        }
    };
    let is_down = |name: &str| {
        let mut own = problems.iter().filter(|problem| problem.is_about(Scope::Resource, name));
        own.any(|p| p.severity == Severity::Critical || p.code == Code::FenceDeviceStopped)
    };
    // The members of a group have rows of their own.
    let is_group = matches!(resource.variant, Variant::Group(_));
    let built_in = implementations.nodes(cluster, &leaves, Implementation::BuiltIn);
    let instances = copies::rows(cluster, rsc);
    rows.push(ResourceRow {
        name: printable_id(resource).to_string(),
        depth,
        kind,
        state,
        places: places(cluster, rsc),
        trouble: leaves.iter().any(|l| cluster[*l].failed)
            || std::iter::once(&rsc).chain(&leaves).any(|r| is_down(printable_id(&cluster[*r]))),
        notes: notes(cluster, rsc, &instances),
        instances,
        promotable: copies::is_promotable(cluster, rsc),
        is_fence_device: !leaves.is_empty()
            && leaves.iter().all(|&leaf| cluster[leaf].is_fence_device),
        built_in_on: built_in.into_iter().filter(|_| !is_group).map(String::from).collect(),
    });
    if is_group {
        for &member in &resource.children {
            add_row(cluster, problems, implementations, member, depth + 1, rows);
        }
    }
}

/// The state of a resource that was last active only on nodes that must be fenced.
pub const UNCLEAN: &str = "UNCLEAN";

fn is_unclean(cluster: &Cluster, leaves: &[RscIx]) -> bool {
    let mut nodes = leaves.iter().flat_map(|leaf| &cluster[*leaf].active_on).peekable();
    nodes.peek().is_some() && nodes.all(|node| cluster[*node].unclean)
}

fn primitive_state(cluster: &Cluster, rsc: RscIx) -> String {
    let resource = &cluster[rsc];
    if !resource.failed && is_unclean(cluster, &[rsc]) {
        return UNCLEAN.to_string();
    }
    if let Some((task, _)) = &resource.pending {
        let doing = match task {
            Task::Start => "starting",
            Task::Stop => "stopping",
            Task::Promote => "promoting",
            Task::Demote => "demoting",
            Task::MigrateTo | Task::MigrateFrom => "migrating",
            _ => "",
        };
        if !doing.is_empty() {
            return doing.to_string();
        }
    }
    if resource.failed { "FAILED".to_string() } else { resource.role.as_str().to_string() }
}

fn places(cluster: &Cluster, rsc: RscIx) -> Vec<Place> {
    let mut places: Vec<Place> = Vec::new();
    for leaf in cluster.leaves(rsc) {
        for &node in &cluster[leaf].active_on {
            let name = cluster[node].name.to_string();
            let change = since_of(cluster, leaf, node);
            let role = cluster[leaf].role.as_str();
            let (since, found) =
                (change.map(|c| c.at_s), change.is_some_and(|c| c.cause == Cause::Found));
            match places.iter_mut().find(|p| p.node == name) {
                // A whole runs since its last part does.
                Some(place) if place.since >= since => {}
                Some(place) => (place.since, place.found) = (since, found),
                None => {
                    let unclean = cluster[node].unclean;
                    places.push(Place { node: name, role, unclean, since, found });
                }
            }
        }
    }
    places.sort_by_key(|p| (p.role != Role::Promoted.as_str(), p.node.clone()));
    places
}

fn history_of(cluster: &Cluster, rsc: RscIx, node: NodeIx) -> Option<&History> {
    cluster.histories.iter().find(|h| h.node == node && h.rsc == Some(rsc))
}

/// Since when a resource is in its role on a node.
fn since_of(cluster: &Cluster, rsc: RscIx, node: NodeIx) -> Option<Since> {
    let history = history_of(cluster, rsc, node)?;
    let since = since::of(history)?;
    // What runs although its last stop went well was not stopped by us.
    (since.cause != Cause::Stopped).then_some(since)
}

fn notes(cluster: &Cluster, rsc: RscIx, instances: &[InstanceRow]) -> Vec<String> {
    let resource = &cluster[rsc];
    let mut notes = Vec::new();
    if resource.orphan {
        notes.push("orphaned".to_string());
    }
    if configured_role(resource) == Some(Role::Stopped) {
        notes.push("disabled".to_string());
    }
    if resource.blocked {
        notes.push("blocked".to_string());
    }
    if resource.maintenance {
        notes.push("maintenance".to_string());
    } else if !resource.managed && !resource.blocked {
        notes.push("unmanaged".to_string());
    }
    if resource.is_primitive() && resource.active_on.len() > 1 {
        notes.push("active more than once".to_string());
    }
    // The row of a clone or bundle has one state for all its instances.
    let failed = instances.iter().filter(|instance| instance.state == InstanceState::Failed);
    let nodes: BTreeSet<&str> = failed.map(|instance| &*instance.node).collect();
    notes.extend((!nodes.is_empty()).then(|| format!("failed on {}", node_list(nodes, " "))));
    notes
}

fn tickets(cluster: &Cluster) -> Vec<TicketRow> {
    let state = |granted, standby| match (granted, standby) {
        (_, true) => "standby",
        (true, false) => "granted",
        (false, false) => "revoked",
    };
    let row = |t: &scheduler::model::Ticket| TicketRow {
        name: t.id.to_string(),
        state: state(t.granted, t.standby),
    };
    cluster.tickets.iter().map(row).collect()
}

/// Constraints that moves and bans left, without those that have expired; they are easily
/// forgotten.
pub fn leftovers(cib: &Element, now: i64) -> Vec<Leftover> {
    let constraints = cib.at(&["configuration", "constraints"]);
    let all = constraints.into_iter().flat_map(Element::children);
    all.filter_map(|c| {
        let id = c.id().filter(|id| id.starts_with("cli-"))?;
        let parts = || c.descendants();
        let ends = parts()
            .filter(|e| e.name() == "date_expression")
            .find_map(|e| Some(Moment::parse(e.attr("end")?, Moment::local(now))?.epoch));
        let named = || {
            let of_name = |e: &&Element| e.attr("attribute") == Some("#uname");
            parts().find(of_name).and_then(|e| e.attr("value"))
        };
        ends.is_none_or(|end| end > now).then_some(Leftover {
            id: id.to_string(),
            resource: c.attr("rsc")?.to_string(),
            node: c.attr("node").or_else(named).unwrap_or_default().to_string(),
            forbids: id.starts_with("cli-ban-"),
            since: None,
            author: None,
            until: ends,
        })
    })
    .collect()
}

/// What the status section remembers, newest first: results that changed something, and failures.
fn recent_operations(cluster: &Cluster) -> Vec<Happening> {
    let mut all = Vec::new();
    for history in &cluster.histories {
        let node = cluster[history.node].name.to_string();
        for op in &history.ops {
            let Some(time) = op.last_change.filter(|t| *t > 0) else { continue };
            let Some(task) = &op.task else { continue };
            let failed = cluster.failed_ops.iter().any(|f| {
                std::ptr::eq(&cluster[f.history], history)
                    && history.ops.get(f.op).is_some_and(|o| std::ptr::eq(o, op))
            });
            if matches!(task, Task::Monitor) && !failed || op.status == -1 {
                continue;
            }
            let took = op.exec_time.filter(|ms| *ms > 0);
            let took =
                took.map_or(String::new(), |ms| format!(" ({})", crate::describe::duration(ms)));
            let result = if failed { result_text(op.rc) } else { "ok" };
            let id = history.rsc.map_or(&*history.id, |r| printable_id(&cluster[r]));
            all.push(Happening {
                time,
                node: node.clone(),
                text: format!("{} {id}: {result}{took}", task.as_str()),
                failed,
            });
        }
    }
    all.sort_by_key(|h| std::cmp::Reverse(h.time));
    all.truncate(RECENT as usize);
    all
}
