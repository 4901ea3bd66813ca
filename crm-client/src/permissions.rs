//! Which requests a user's access control lists allow, so that a front end need not offer the others.
//!
//! A permission selects elements, most of which exist only once a request has created them. So the elements of all
//! requests are added to one copy of the CIB, to which the lists are then applied. The daemon decides each real request.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::acl::{Access, Policy};
use crm_core::cib::{Element, restart};
use crm_core::model::attributes::{AttributeChange, set_attribute};
use crm_core::model::properties::{name, written};
use crm_language::configuration::Configuration;
use crm_language::is_member;
use schemars::JsonSchema;
use serde::Serialize;

use crate::resources::moves::constraint;
use crate::resources::names::owner;

/// About this many constraints are tried at most; a large cluster has them tried only on its first nodes.
const CONSTRAINTS: usize = 2000;

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// Of the cluster: what needs write access to the whole CIB, such as fencing and remote commands.
    Administer,
    /// Of the cluster: read events and revisions.
    History,
    /// Of the cluster: add some kind of object.
    Add,
    /// Of the cluster: clean up and probe again.
    Cleanup,
    /// Of the cluster, a resource or a node: begin and end maintenance.
    Maintenance,
    /// Of a resource: start, stop, promote and demote.
    Role,
    /// Of a resource.
    Restart,
    /// Of a resource: manage and unmanage.
    Manage,
    /// Of a resource: move, and clear a move.
    Move,
    /// Of a resource: ban, and clear a ban.
    Ban,
    /// Of a node: begin and end standby.
    Standby,
    /// Of an object or a node: change some part of it. Of the cluster: that holds for some object.
    Edit,
    /// Of an object.
    Delete,
}

type Rights = BTreeSet<Right>;

/// What a user may do. Whatever is not listed is refused.
#[derive(Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Permissions {
    /// To the cluster as a whole.
    pub cluster: Rights,
    /// To resources and other objects of the configuration, by ID.
    pub objects: BTreeMap<String, Rights>,
    /// To nodes, by name.
    pub nodes: BTreeMap<String, Rights>,
    /// The tickets that the user may change.
    pub tickets: Vec<String>,
}

impl Permissions {
    /// What a policy allows in a CIB with these tickets; none if it allows everything.
    pub fn of(policy: &Policy, cib: &Element, tickets: &[&str]) -> Option<Permissions> {
        if policy.changes_all(cib) {
            return None;
        }
        let mut all = Permissions::default();
        all.cluster.extend(policy.sees_all(cib).then_some(Right::History));
        all.cluster.extend(policy.allows_cleanup(cib).is_ok().then_some(Right::Cleanup));
        let allowed = tickets.iter().filter(|ticket| policy.allows_ticket(cib, ticket).is_ok());
        all.tickets = allowed.map(ToString::to_string).collect();
        // Operation histories make up most of a large CIB.
        let mut cib = cib.clone();
        cib.retain(|section| section.name() == "configuration");
        let configuration = Configuration::new(&cib);
        // A permission may depend on the value.
        for (role, flag) in [("Started", "false"), ("Stopped", "true")] {
            let tried = with_requests(&cib, &configuration, role, flag);
            let accesses = policy.accesses(&tried);
            all.visit(&tried, &mut accesses.into_iter(), &mut Vec::new());
        }
        all.follow_owners(&configuration);
        Some(all)
    }

    /// Drops the objects and nodes that are not in the part of the CIB that the user has read.
    #[must_use]
    pub fn within(mut self, seen: &Element) -> Permissions {
        let configuration = Configuration::new(seen);
        self.objects.retain(|id, _| configuration.find(id).is_some());
        self.nodes.retain(|name, _| configuration.has_node(name));
        self
    }

    /// Notes the rights that an element and its descendants stand for. Denied elements yield none.
    fn visit<'a>(
        &mut self,
        element: &'a Element,
        accesses: &mut impl Iterator<Item = Access>,
        path: &mut Vec<&'a Element>,
    ) {
        path.push(element);
        if accesses.next() == Some(Access::Writable) {
            self.note(path);
        }
        element.children().for_each(|child| self.visit(child, accesses, path));
        path.pop();
    }

    /// `path` leads from the root to a writable element.
    fn note(&mut self, path: &[&Element]) {
        let [_, _, section, inner @ ..] = path else { return };
        let Some((element, _)) = inner.split_last() else {
            self.cluster.extend([Right::Add, Right::Edit]);
            return;
        };
        let is_resource = |e: &&&Element| is_member(e) || inner.first() == Some(e);
        let object = inner.iter().rfind(is_resource).unwrap_or(element);
        let Some(id) = object.attr("uname").or(object.id()) else { return };
        let name = element.attr("name").filter(|_| element.name() == "nvpair");
        let is_whole = std::ptr::eq(*object, *element);
        if section.name() == "constraints"
            && let Some(right) = moving(id)
        {
            let resource = object.attr("rsc").filter(|_| is_whole);
            resource.into_iter().for_each(|id| add(&mut self.objects, id, right));
        }
        self.cluster.insert(Right::Edit);
        if id == NEW {
            self.cluster.extend(is_whole.then_some(Right::Add));
            return;
        }
        let set = inner.iter().rev().nth(1);
        let is_meta = set.is_some_and(|set| set.name() == "meta_attributes");
        let right = match (section.name(), name) {
            ("nodes", Some("standby")) => Some(Right::Standby),
            ("nodes", Some("maintenance")) => Some(Right::Maintenance),
            ("resources", Some("maintenance")) if is_meta => Some(Right::Maintenance),
            ("resources", Some("is-managed")) if is_meta => Some(Right::Manage),
            ("resources", Some("target-role")) if is_meta => {
                let is_restart = set.is_some_and(|set| restart::is_part_of_request(set));
                (!is_restart).then_some(Right::Role)
            }
            // The set of a restart has a score, so it is not created as a mere container.
            ("resources", None) if restart::is_part_of_request(element) => Some(Right::Restart),
            (_, Some(name::MAINTENANCE)) if set.is_some_and(|set| written::is_set(set)) => {
                self.cluster.insert(Right::Maintenance);
                None
            }
            _ => is_whole.then_some(Right::Delete),
        };
        let holder = if section.name() == "nodes" { &mut self.nodes } else { &mut self.objects };
        [Right::Edit].into_iter().chain(right).for_each(|right| add(holder, id, right));
    }

    /// A request about a cloned resource changes its clone. What was only tried is not listed as an object.
    fn follow_owners(&mut self, configuration: &Configuration) {
        self.objects.retain(|id, _| configuration.find(id).is_some());
        let is_own = |right: &Right| matches!(right, Right::Edit | Right::Delete);
        for object in configuration.objects().iter().filter(|object| object.kind.is_resource()) {
            let owner = owner(configuration, object.id);
            if owner != object.id {
                let inherited = self.objects.get(&owner).cloned().unwrap_or_default();
                let own = self.objects.entry(object.id.into()).or_default();
                own.retain(is_own);
                own.extend(inherited.into_iter().filter(|right| !is_own(right)));
            }
        }
        self.objects.retain(|_, rights| !rights.is_empty());
    }
}

/// The ID of the objects that stand for those that a user might add.
const NEW: &str = "#new";

fn add(holder: &mut BTreeMap<String, Rights>, id: &str, right: Right) {
    holder.entry(id.into()).or_default().insert(right);
}

fn moving(constraint: &str) -> Option<Right> {
    let kinds = [("cli-prefer-", Right::Move), ("cli-ban-", Right::Ban)];
    kinds.into_iter().find(|(prefix, _)| constraint.starts_with(prefix)).map(|(_, right)| right)
}

/// The CIB after all requests at once.
fn with_requests(cib: &Element, configuration: &Configuration, role: &str, flag: &str) -> Element {
    let objects = configuration.objects();
    let resources: Vec<&str> =
        objects.iter().filter(|object| object.kind.is_resource()).map(|object| object.id).collect();
    let mut changed = configuration.clone();
    for id in &resources {
        for (name, value) in [("target-role", role), ("is-managed", flag), ("maintenance", flag)] {
            // It fails only for an object that does not exist.
            changed.set_value(id, "meta_attributes", name, value).unwrap_or_default();
        }
    }
    let mut tried = cib.clone();
    *tried.child_or_insert("configuration") = changed.root().clone();
    written::set(&mut tried, name::MAINTENANCE, Some(flag));
    let nodes = configuration.all_node_names();
    let value = Some(if flag == "true" { "on" } else { "off" });
    for (node, name) in nodes.iter().flat_map(|node| [(node, "standby"), (node, "maintenance")]) {
        set_attribute(&mut tried, &AttributeChange { node, name, value, ..Default::default() });
    }
    let root = tried.child_or_insert("configuration");
    let section = root.child_or_insert("resources");
    section.children_mut().filter(|it| it.name() != "template").for_each(restart::request);
    section.push(Element::new("primitive").with("id", NEW));
    let section = root.child_or_insert("constraints");
    for node in nodes.iter().take((CONSTRAINTS / resources.len().max(1)).max(1)) {
        for id in &resources {
            section.push(constraint(id, node, flag == "true", "Started", None));
        }
    }
    for kind in ["rsc_location", "rsc_colocation", "rsc_order"] {
        section.push(Element::new(kind).with("id", NEW));
    }
    tried
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;
    use serde_json::{Value, json};

    use super::*;

    /// The permissions of a user who may read everything, and write these paths.
    fn writing(paths: &[&str]) -> Value {
        let write = |(at, path): (usize, &&str)| {
            format!("<acl_permission id='w{at}' kind='write' xpath=\"{path}\"/>")
        };
        let writes: String = paths.iter().enumerate().map(write).collect();
        let cib = parse(&format!(
            "<cib validate-with='pacemaker-3.9'><configuration><crm_config/><nodes><node id='1' uname='n1'/></nodes>\
             <resources><primitive id='a' class='lsb' type='a'/><clone id='c'><primitive id='b' class='lsb' type='b'/>\
             </clone></resources><constraints/><acls><acl_role id='r'><acl_permission id='p' kind='read' xpath='/cib'/>\
             {writes}</acl_role><acl_target id='u'><role id='r'/></acl_target></acls></configuration><status>\
             <node_state id='1' uname='n1'/></status></cib>"
        ))
        .unwrap();
        json!(Permissions::of(&Policy::written(&cib, "u", |_| false), &cib, &["t"]))
    }

    #[test]
    fn a_reader_may_do_nothing_and_a_writer_everything() {
        let nothing = json!({ "cluster": ["history"], "objects": {}, "nodes": {}, "tickets": [] });
        assert_eq!((writing(&[]), writing(&["/cib"])), (nothing, Value::Null));
    }

    #[test]
    fn an_operator_may_start_and_stop_but_not_restart() {
        let all = writing(&["//nvpair[@name='target-role']"]);
        assert_eq!(all["objects"]["a"], json!(["role", "edit"]));
        assert_eq!((&all["cluster"], &all["nodes"]), (&json!(["history", "edit"]), &json!({})));
    }

    #[test]
    fn rights_to_a_clone_cover_the_requests_about_its_resource() {
        let all = writing(&["//clone[@id='c']", "//rsc_location[@rsc='c']"]);
        let rights =
            json!(["maintenance", "role", "restart", "manage", "move", "ban", "edit", "delete"]);
        assert_eq!(all["objects"], json!({ "b": rights, "c": rights }));
    }

    #[test]
    fn nodes_tickets_and_properties_have_their_own_rights() {
        let property = format!("//nvpair[@name='{}']", name::MAINTENANCE);
        let all = writing(&["//node//nvpair[@name='standby']", "//status", &property]);
        assert_eq!(all["nodes"], json!({ "n1": ["standby", "edit"] }));
        assert_eq!(all["cluster"], json!(["history", "cleanup", "maintenance", "edit"]));
        assert_eq!(all["tickets"], json!(["t"]));
    }
}
