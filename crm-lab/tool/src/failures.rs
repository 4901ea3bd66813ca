//! `crm lab fail`: failures of stand-ins, and whether the cluster has noticed them.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::model::status::history::base;
use crm_core::model::status::{self, NodeState};

use crate::chaos::faults;
use crate::cluster::{COMMAND_LIMIT, Cluster, Progress};
use crate::node::Role;
use crate::production::value;
use crate::protocol::Action;
use crate::stand_ins::stand_ins;
use crate::{Result, lock, node};

/// A file `RESOURCE.ACTION` here makes that action fail once. The stand-in removes `RESOURCE.monitor` when it next
/// reports or changes its state.
const FAULTS: &str = "run/lab-faults";
/// How long a monitor's result may take to reach the CIB. Without quorum, it may never.
const RECORD_LIMIT: Duration = Duration::from_secs(30);

/// A failure that the cluster has yet to record.
pub struct Unnoticed {
    node: String,
    role: Role,
    /// The node's root directory, which identifies its boot.
    root: PathBuf,
    /// The resource's operation history before the failure.
    history: String,
    monitored: Option<Instant>,
}

/// Makes a stand-in fail now, or in its next `action`.
pub fn fail(
    cluster: &Cluster,
    resource: &str,
    only: Option<&String>,
    action: Action,
    say: Progress<'_>,
) -> Result {
    cluster.check(only)?;
    only.map(|name| cluster.check_running(name)).transpose()?;
    let cib = cluster.cib()?;
    check_primitive(&cib, resource)?;
    let mut is_injected = false;
    for name in cluster.nodes().filter(|name| only.is_none_or(|only| only == name)) {
        let Some(root) = cluster.lab.root(name) else { continue };
        let mut roles = node::roles(&root);
        roles.retain(|(role, _)| role.resource == resource);
        let needs_instance = match action {
            Action::Monitor => true,
            Action::Stop | Action::Demote => only.is_none(),
            Action::Start | Action::Promote => false,
        };
        if needs_instance && roles.is_empty() {
            continue;
        }
        is_injected = true;
        fs::create_dir_all(root.join(FAULTS))?;
        fs::write(root.join(FAULTS).join(format!("{resource}.{}", action.name())), "")?;
        if action != Action::Monitor {
            say(format!("the next {} of {resource} on {name} will fail", action.name()))?;
            continue;
        }
        let own = node::cib(&cluster.lab, name, COMMAND_LIMIT);
        let cib = own.as_ref().unwrap_or(&cib);
        let failure = Unnoticed {
            node: name.to_owned(),
            role: Role {
                resource: resource.to_owned(),
                promoted: roles.iter().any(|(role, _)| role.promoted),
            },
            root,
            history: history(cib, name, resource),
            monitored: None,
        };
        faults::fail(&cluster.lab, name, resource);
        let outlook = match obstacle(cib, name, &failure.role) {
            Some(obstacle) => format!("{obstacle}, so the cluster will not notice"),
            None => "its next monitor will notice".to_owned(),
        };
        let mut all = lock(&cluster.unnoticed);
        all.retain(|other| (&*other.node, &*other.role.resource) != (name, resource));
        all.push(failure);
        drop(all);
        say(format!("{resource} has failed on {name}; {outlook}"))?;
    }
    if !is_injected {
        let place = only.map_or("any node", String::as_str);
        return Err(format!("{resource} is not running on {place}; see 'crm lab status'").into());
    }
    Ok(())
}

fn check_primitive(cib: &Element, resource: &str) -> Result {
    let all = Vec::from_iter(stand_ins(cib).into_iter().filter_map(Element::id));
    if all.contains(&resource) {
        return Ok(());
    }
    let parent = cib.find_id(resource);
    let is_member = |id: &&str| parent.is_some_and(|parent| parent.find_id(id).is_some());
    let members = Vec::from_iter(all.iter().copied().filter(is_member));
    Err(match members.is_empty() {
        true => format!("there is no stand-in named {resource}; 'crm lab status' lists them"),
        false => format!("{resource} is not a primitive; name one of: {}", members.join(", ")),
    }
    .into())
}

/// Cancels the failures of actions that have not run yet.
pub fn cancel(cluster: &Cluster) {
    for root in cluster.nodes().filter_map(|name| cluster.lab.root(name)) {
        let files = fs::read_dir(root.join(FAULTS)).into_iter().flatten().flatten();
        let actions =
            files.filter(|file| !file.file_name().to_string_lossy().ends_with(".monitor"));
        actions.for_each(|file| drop(fs::remove_file(file.path())));
    }
}

/// Whether the cluster has recorded every failure that it can notice.
pub fn are_noticed(cluster: &Cluster) -> bool {
    let mut is_waiting = false;
    lock(&cluster.unnoticed).retain_mut(|failure| {
        if cluster.lab.root(&failure.node).as_ref() != Some(&failure.root) {
            return false;
        }
        if !cluster.has_daemon(&failure.node) {
            return true;
        }
        let Ok(cib) = node::cib(&cluster.lab, &failure.node, 20) else {
            is_waiting = true;
            return true;
        };
        if failure.root.join(FAULTS).join(format!("{}.monitor", failure.role.resource)).exists() {
            is_waiting |= obstacle(&cib, &failure.node, &failure.role).is_none();
            return true;
        }
        let is_pending = history(&cib, &failure.node, &failure.role.resource) == failure.history
            && failure.monitored.get_or_insert_with(Instant::now).elapsed() < RECORD_LIMIT;
        is_waiting |= is_pending;
        is_pending
    });
    !is_waiting
}

fn history(cib: &Element, node: &str, resource: &str) -> String {
    let all = status::node_named(cib, node).into_iter().flat_map(NodeState::resources);
    let own = all.filter(|recorded| base(recorded.id()) == resource);
    own.map(|recorded| recorded.to_string()).collect()
}

/// Why no monitor will notice that the stand-in with this role has failed on `host`, if that is so.
pub fn obstacle(cib: &Element, host: &str, role: &Role) -> Option<&'static str> {
    let section = |name| cib.at(&["configuration", name]);
    let flag = |text: Option<&str>| text.and_then(crm_scalar::parse_bool);
    let is_set = |owner: &Element, set, name| flag(value(owner, set, name)) == Some(true);
    let resources = section("resources")?;
    let Some(primitive) = resources.find_id(&role.resource) else {
        return Some("it is not configured");
    };
    let owners = resources.descendants().filter(|it| it.find_id(&role.resource).is_some());
    let nodes = section("nodes").into_iter().flat_map(Element::children);
    let mut node = nodes.filter(|node| node.attr("uname") == Some(host));
    if Properties::in_force(cib).is_in_maintenance()
        || node.any(|node| is_set(node, "instance_attributes", "maintenance"))
        || owners
            .chain(section("rsc_defaults"))
            .any(|it| is_set(it, "meta_attributes", "maintenance"))
    {
        return Some("it is in maintenance mode");
    }
    let referenced = |element: &Element, name| resources.find_id(element.attr(name)?);
    let definitions = [Some(primitive), referenced(primitive, "template")];
    let lists = definitions.into_iter().flatten().filter_map(|it| it.child("operations"));
    let lists = lists.map(|list| referenced(list, "id-ref").unwrap_or(list));
    let is_monitored = lists.flat_map(Element::children).any(|op| {
        op.attr("name") == Some("monitor")
            && op.attr("interval").and_then(crm_scalar::milliseconds).is_some_and(|ms| ms > 0)
            && flag(op.attr("enabled").or(value(op, "meta_attributes", "enabled"))) != Some(false)
            && op.attr("role") != Some("Stopped")
            && matches!(op.attr("role"), Some("Promoted" | "Master")) == role.promoted
    });
    match (is_monitored, role.promoted) {
        (true, _) => None,
        (false, true) => Some("it has no monitor for the Promoted role"),
        (false, false) => Some("it has no monitor"),
    }
}
