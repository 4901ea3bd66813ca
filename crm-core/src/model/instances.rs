//! The state of each resource instance, as [`scheduler::status`](crate::scheduler::status) derives it from the history.
//!
//! An instance is a primitive, one copy of a cloned primitive or group, or one replica of a bundle. What runs inside a
//! bundle counts as being on the bundle's node and on the host of its container.

use crate::scheduler::model::{Cluster, NodeIx, Replica, Role, RscIx, Task, Variant, View as _};

/// The state of an instance on a node, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// It does not run there.
    Stopped,
    /// It has failed and is not stopped yet, or its node has to be fenced.
    Failed,
    /// Its stop is in progress.
    Stopping,
    /// Its start is in progress, or only some of its members run.
    Starting,
    /// It runs, and is not promotable.
    Started,
    /// It runs, and is promotable. A promotion or demotion may be in progress.
    Unpromoted,
    /// It runs, and is promoted.
    Promoted,
}

impl State {
    /// Whether it runs completely and has not failed.
    pub fn is_healthy(self) -> bool {
        self >= State::Started
    }

    /// The state in lowercase, such as `unpromoted`.
    pub fn word(self) -> &'static str {
        match self {
            State::Stopped => "stopped",
            State::Failed => "failed",
            State::Stopping => "stopping",
            State::Starting => "starting",
            State::Started => "started",
            State::Unpromoted => "unpromoted",
            State::Promoted => "promoted",
        }
    }
}

/// One instance that is not stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Instance {
    /// The primitive or the group, or the container of a replica.
    pub resource: RscIx,
    /// Where it runs. For a bundle and what is inside one, this is the host of the container.
    pub node: NodeIx,
    /// Its state there.
    pub state: State,
}

/// The instances of a resource that are not stopped. One that is active on several nodes is listed for each.
pub fn of(cluster: &Cluster, rsc: RscIx) -> Vec<Instance> {
    match &cluster[rsc].variant {
        Variant::Primitive => combine(cluster, rsc, &[rsc]),
        Variant::Group(_) => combine(cluster, rsc, &cluster[rsc].children),
        Variant::Clone(_) => cluster[rsc].children.iter().flat_map(|&it| of(cluster, it)).collect(),
        Variant::Bundle(bundle) => {
            let replica = |it: &Replica| {
                let parts = [it.ip, Some(it.container), it.child].into_iter().flatten();
                combine(cluster, it.container, &Vec::from_iter(parts))
            };
            bundle.replicas.iter().flat_map(replica).collect()
        }
    }
}

/// The instances of everything with this ID in the configuration, or of one instance such as `db:1`. None if there is no
/// such resource.
pub fn named(cluster: &Cluster, name: &str) -> Option<Vec<Instance>> {
    let is_named = |rsc: &RscIx| *cluster[*rsc].xml_id == *name || *cluster[*rsc].id == *name;
    let mut all: Vec<RscIx> = cluster.all_resources().filter(is_named).collect();
    // The inner clone of a bundle may have the ID of its primitive.
    let parents = all.clone();
    all.retain(|rsc| cluster[*rsc].parent.is_none_or(|parent| !parents.contains(&parent)));
    (!all.is_empty()).then(|| all.into_iter().flat_map(|rsc| of(cluster, rsc)).collect())
}

/// The state of the best instance of the resource [`named`] so on a node. None if there is no such resource.
pub fn state_on(cluster: &Cluster, name: &str, node: NodeIx) -> Option<State> {
    let is_here = |instance: &Instance| {
        let resource = &cluster[instance.resource];
        instance.node == node
            || resource.active_on.contains(&node)
            || cluster.guest_container(node) == Some(instance.resource)
                && cluster.bundle_of(instance.resource).is_some()
    };
    let here = named(cluster, name)?.into_iter().filter(is_here);
    Some(here.map(|instance| instance.state).max().unwrap_or(State::Stopped))
}

/// Whether the resource with this ID has a healthy instance in the highest role that it may have. One that is meant to be
/// stopped, or does not exist, needs none.
pub fn is_up(cluster: &Cluster, id: &str) -> bool {
    let named = || cluster.all_resources().filter(|rsc| *cluster[*rsc].xml_id == *id);
    let leaves = named().flat_map(|rsc| cluster.leaves(rsc)).map(|leaf| &cluster[leaf]);
    let wanted = leaves.filter_map(|leaf| match leaf.goal {
        Some(Role::Stopped) => None,
        None if leaf.promotable => Some(State::Promoted),
        _ => Some(State::Started),
    });
    let best = named().flat_map(|rsc| of(cluster, rsc)).map(|instance| instance.state).max();
    wanted.min() <= best
}

/// One instance for each node on which any of these primitives is active.
fn combine(cluster: &Cluster, resource: RscIx, parts: &[RscIx]) -> Vec<Instance> {
    let places = |&part: &RscIx| {
        let active = cluster[part].active_on.iter();
        active.map(move |&node| (part, host(cluster, part, node), primitive(cluster, part, node)))
    };
    let active: Vec<(RscIx, NodeIx, State)> = parts.iter().flat_map(places).collect();
    // The members of a group that is not colocated may run anywhere.
    let is_spread = cluster[resource].group_data().is_some_and(|group| !group.colocated);
    let mut instances: Vec<Instance> = Vec::new();
    for &(_, node, _) in &active {
        if instances.iter().any(|instance| instance.node == node) {
            continue;
        }
        let here = || active.iter().filter(|(_, on, _)| *on == node || is_spread);
        let states = || here().map(|(.., state)| *state);
        let is_complete = parts.iter().all(|part| here().any(|(it, ..)| it == part));
        let state = match states().min().unwrap_or(State::Stopped) {
            worst if !worst.is_healthy() => worst,
            _ if !is_complete => State::Starting,
            _ if states().any(|state| state == State::Unpromoted) => State::Unpromoted,
            worst => states().max().unwrap_or(worst),
        };
        instances.push(Instance { resource, node, state });
    }
    instances
}

fn host(cluster: &Cluster, rsc: RscIx, node: NodeIx) -> NodeIx {
    let container = cluster.bundle_of(rsc).and_then(|_| cluster.guest_container(node));
    container.and_then(|it| cluster[it].active_on.first().copied()).unwrap_or(node)
}

fn primitive(cluster: &Cluster, rsc: RscIx, node: NodeIx) -> State {
    let resource = &cluster[rsc];
    let pending = resource.pending.as_ref().filter(|(_, on)| *on == node).map(|(task, _)| task);
    let is_promotable = cluster[cluster.top_of(rsc)].promotable;
    match pending {
        _ if resource.failed || cluster[node].unclean => State::Failed,
        Some(Task::Stop) => State::Stopping,
        Some(Task::Start) => State::Starting,
        Some(Task::Promote | Task::Demote) => State::Unpromoted,
        _ if resource.role == Role::Promoted => State::Promoted,
        _ if is_promotable => State::Unpromoted,
        _ => State::Started,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;
    use crate::model::status::history::{Agent, Call, Order, Outcome};
    use crate::model::status::{Standing, StatusMut};
    use crate::rules::Moment;
    use crate::scheduler::{Input, status};

    /// Three members, after these operations: node, resource, operation and exit code, or none while it is pending.
    fn cluster(resources: &str, operations: &[(&str, &str, &str, Option<i32>)]) -> Cluster {
        let nodes = ["n1", "n2", "n3"];
        let entries = nodes.map(|name| format!("<node id='{name}' uname='{name}'/>")).concat();
        let resources = resources.replace('@', "class='ocf' provider='x' type='y'");
        let mut cib = parse(&format!(
            "<cib crm_feature_set='3.16.1' have-quorum='1'><configuration><crm_config/>\
             <nodes>{entries}</nodes><resources>{resources}</resources></configuration></cib>"
        ))
        .unwrap();
        let mut writer = StatusMut::new(&mut cib);
        nodes.into_iter().for_each(|name| writer.set_standing(name, name, Standing::Member));
        for (call_id, &(node, resource, operation, rc)) in (1..).zip(operations) {
            let agent = match resource {
                "b-0" => Agent { class: "ocf", provider: "pacemaker", kind: "remote" },
                "b-podman-0" => Agent { class: "ocf", provider: "heartbeat", kind: "podman" },
                _ => Agent { class: "ocf", provider: "x", kind: "y" },
            };
            let call = Call { resource, agent, operation, ..Call::default() };
            let call = Call { transition_key: "1:1:0:dc", ..call };
            if !nodes.contains(&node) {
                writer.remote(node);
            }
            let outcome = |rc| Outcome { call_id, rc, ..Outcome::default() };
            match rc {
                Some(rc) => _ = writer.record_result(node, node, &call, &outcome(rc)),
                None => writer.record_order(node, node, &call, &Order::default()),
            }
        }
        status(&Input::new(&cib, Moment::default()))
    }

    fn states(cluster: &Cluster, name: &str) -> [&'static str; 3] {
        let on = |node| state_on(cluster, name, cluster.node_named(node).unwrap()).unwrap().word();
        ["n1", "n2", "n3"].map(on)
    }

    #[test]
    fn a_resource_is_up_in_the_highest_role_that_it_may_have() {
        let is_up_with = |role: &str, operations: &[(&str, i32)]| {
            let clone = format!(
                "<clone id='c'><meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/>\
                 <nvpair id='r' name='target-role' value='{role}'/></meta_attributes><primitive id='db' @/></clone>"
            );
            let operations = operations.iter().map(|&(name, rc)| ("n1", "db", name, Some(rc)));
            let cluster = cluster(&clone, &Vec::from_iter(operations));
            assert_eq!(is_up(&cluster, "c"), is_up(&cluster, "db"));
            is_up(&cluster, "c")
        };
        assert!(
            is_up_with("Started", &[("promote", 0)]) && !is_up_with("Started", &[("start", 0)])
        );
        assert!(
            is_up_with("Unpromoted", &[("start", 0)]) && !is_up_with("Unpromoted", &[("start", 1)])
        );
        assert!(is_up_with("Stopped", &[]) && !is_up_with("Started", &[]));
    }

    #[test]
    fn each_instance_of_a_clone_has_its_own_state() {
        let clone = "<clone id='c'><meta_attributes id='m'><nvpair id='p' name='promotable' value='true'/>\
            </meta_attributes><primitive id='db' @/></clone>";
        let cluster = cluster(
            clone,
            &[
                ("n1", "db", "promote", Some(0)),
                ("n2", "db", "start", Some(0)),
                ("n3", "db", "start", Some(1)),
            ],
        );
        for name in ["c", "db"] {
            assert_eq!(states(&cluster, name), ["promoted", "unpromoted", "failed"]);
        }
        assert_eq!(named(&cluster, "other"), None);
    }

    #[test]
    fn a_cloned_group_needs_all_its_members() {
        let clone = "<clone id='c'><group id='g'><primitive id='a' @/><primitive id='b' @/></group></clone>";
        let mut operations = ["n1", "n2", "n3"].map(|node| (node, "a", "start", Some(0))).to_vec();
        operations.extend([("n1", "b", "start", Some(0)), ("n2", "b", "start", None)]);
        let cluster = cluster(clone, &operations);
        assert_eq!(states(&cluster, "a"), ["started"; 3]);
        assert_eq!(states(&cluster, "b"), ["started", "starting", "stopped"]);
        assert_eq!(states(&cluster, "g"), ["started", "starting", "starting"]);
    }

    #[test]
    fn a_replica_has_the_role_of_its_resource_on_its_host() {
        let bundle = "<bundle id='b'><podman image='i' replicas='1' promoted-max='1'/>\
            <network control-port='3121'/><primitive id='db' @/></bundle>";
        let cluster = cluster(
            bundle,
            &[
                ("n2", "b-podman-0", "start", Some(0)),
                ("n2", "b-0", "start", Some(0)),
                ("b-0", "db", "promote", Some(0)),
            ],
        );
        for name in ["b", "db"] {
            assert_eq!(states(&cluster, name), ["stopped", "promoted", "stopped"]);
            let inside = cluster.node_named("b-0").unwrap();
            assert_eq!(state_on(&cluster, name, inside), Some(State::Promoted));
            assert_eq!(named(&cluster, name).unwrap().len(), 1);
        }
    }
}
