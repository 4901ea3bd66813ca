//! Deleting and renaming, with everything that follows from it.

use std::collections::BTreeMap;

use crm_core::cib::{Child, Element};

use crate::notation::whole_of;
use crate::{Kind, assign, is_member};

use super::{Configuration, EditError, Result, contains_resource};

/// What a deletion or a regrouping did beside what was asked, for messages. Objects are written `kind:name`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Consequence {
    /// Deleted because nothing was left for it to refer to.
    Hanging(String),
    /// A reference was taken out of it.
    Updated(String),
    /// A deleted container was taken out of its sets, so it no longer applies to the container's members.
    Released {
        /// The constraint.
        constraint: String,
        /// The former members.
        members: String,
    },
    /// It refers to something else now.
    Redirected {
        /// The constraint.
        constraint: String,
        /// What it named.
        from: String,
        /// What it names instead.
        to: String,
    },
}

const SIMPLE_REFERENCES: &[&str] = &["rsc", "with-rsc", "first", "then"];

impl Configuration {
    /// Deletes objects: members of deleted containers stay, the container of a last member goes,
    /// users of a template go with it, constraints and tags lose the reference or go too.
    ///
    /// # Errors
    /// One of them does not exist; then none is deleted.
    pub fn delete(&mut self, ids: &[String]) -> Result<Vec<Consequence>> {
        let mut targets: Vec<(u8, String)> = Vec::new();
        let mut report = Vec::new();
        for id in ids {
            let object = self.require(id)?;
            let (kind, id) = (object.kind, object.id.to_string());
            if kind == Kind::Template {
                let users = self.objects().into_iter().filter(|o| {
                    o.kind == Kind::Primitive && o.element.attr("template") == Some(&id)
                });
                let users: Vec<(u8, String)> =
                    users.map(|o| (o.kind.rank(), o.id.to_string())).collect();
                report.extend(
                    users.iter().map(|(_, u)| Consequence::Hanging(format!("primitive:{u}"))),
                );
                targets.extend(users);
            }
            if kind == Kind::Location {
                let all = self.objects().into_iter().filter(|o| o.kind == Kind::Location);
                for part in
                    all.filter(|o| whole_of(o.id) == Some(&id) && !ids.iter().any(|i| i == o.id))
                {
                    report.push(Consequence::Hanging(format!("location:{}", part.id)));
                    targets.push((kind.rank(), part.id.to_string()));
                }
            }
            targets.push((kind.rank(), id));
        }
        targets.sort();
        targets.dedup();
        for (rank, id) in targets.into_iter().rev() {
            if rank == Kind::Node.rank() {
                self.remove_node(&id);
            } else {
                if rank == Kind::Primitive.rank() {
                    self.trail.delete(&id);
                }
                self.delete_one(&id, &mut report);
            }
        }
        Ok(report)
    }

    fn remove_node(&mut self, id: &str) {
        if let Some(node) = self.find_node(id).map(|o| o.element.clone()) {
            self.ids.remove(&node);
            self.section_mut("nodes").retain(|n| n.id() != node.id());
        }
    }

    fn delete_one(&mut self, id: &str, report: &mut Vec<Consequence>) {
        let parent = self.find(id).and_then(|o| {
            let parent = o.parent?;
            let alone = parent.children().filter(|c| is_member(c)).count() == 1;
            alone.then(|| parent.id().unwrap_or_default().to_string())
        });
        if let Some(parent) = parent {
            self.delete_one(&parent, report);
        }
        self.remove_object(id, report);
    }

    fn remove_object(&mut self, id: &str, report: &mut Vec<Consequence>) {
        let Some(object) = self.find(id).filter(|o| o.kind != Kind::Node) else { return };
        let kind = object.kind;
        let mut frame = object.element.clone();
        let members: Vec<Element> = frame.children().filter(|c| is_member(c)).cloned().collect();
        frame.retain(|c| !is_member(c));
        self.ids.remove(&frame);
        if kind == Kind::Fencing {
            self.root.retain(|c| c.name() != "fencing-topology");
        } else {
            self.extract(id);
        }
        let names: Vec<String> =
            members.iter().filter_map(Element::id).map(str::to_string).collect();
        for member in members {
            self.append("resources", member);
        }
        self.drop_from_tags(id, report);
        if kind.is_resource() {
            self.drop_from_constraints(id, &names, report);
        }
    }

    /// A tag that becomes empty is removed too, and so from the tags that name it. Such a chain has any length.
    fn drop_from_tags(&mut self, id: &str, report: &mut Vec<Consequence>) {
        let mut removed = vec![id.to_string()];
        while let Some(id) = removed.pop() {
            for tag in self.index.users(&self.root, &id) {
                if self.find(&tag).is_none_or(|o| o.kind != Kind::Tag) {
                    continue;
                }
                let Some(element) = self.element_mut(Kind::Tag, &tag) else { continue };
                element.retain(|c| c.id() != Some(&id));
                if element.children().next().is_none() {
                    let empty = element.clone();
                    report.push(Consequence::Hanging(format!("tag:{tag}")));
                    self.ids.remove(&empty);
                    self.extract(&tag);
                    removed.push(tag);
                }
            }
        }
    }

    /// Makes the constraints of a deleted container refer to its former members.
    ///
    /// A mandatory location applies to each member. One with a finite score goes to the first member only, because
    /// the scores of colocated members add up, and the larger sum could move the service.
    fn drop_from_constraints(
        &mut self,
        id: &str,
        members: &[String],
        report: &mut Vec<Consequence>,
    ) {
        for name in self.constraints_of(id) {
            let Some(object) = self.find(&name) else { continue };
            let kind = object.kind;
            let what = format!("{}:{name}", kind.keyword());
            let mut new = object.element.clone();
            let members = if kind == Kind::Location && has_finite_score(&new) {
                &members[..members.len().min(1)]
            } else {
                members
            };
            if kind == Kind::Location && members.len() > 1 && new.attr("role").is_none() {
                into_set(&mut new, id);
            }
            let in_sets = new.child("resource_set").is_some();
            let heirs = match kind {
                Kind::Location | Kind::Ticket if in_sets => members,
                _ if in_sets => &[],
                _ => &members[..members.len().min(1)],
            };
            match heirs {
                [] => {}
                heirs if in_sets => members_instead(&mut new, id, heirs),
                [heir, ..] => rename_references(&mut new, id, heir),
            }
            let dropped = drop_references(&mut new, id);
            let is_releasing = dropped && !members.is_empty();
            if is_releasing {
                let (constraint, members) = (what.clone(), members.join(", "));
                report.push(Consequence::Released { constraint, members });
            }
            if is_pointless(kind, &new, id) {
                report.push(Consequence::Hanging(what));
                self.remove_object(&name, report);
                continue;
            }
            if dropped {
                report.push(Consequence::Updated(what));
            } else {
                let (from, to) = (id.to_string(), heirs.join(", "));
                report.push(Consequence::Redirected { constraint: what, from, to });
            }
            self.index.changed(&new);
            assign(&mut new, None, &mut self.ids);
            if let Some(target) = self.element_mut(kind, &name) {
                *target = new;
            }
        }
    }

    /// The names of the constraints that refer to a resource.
    pub fn constraints_of(&self, id: &str) -> Vec<String> {
        let mut users = self.index.users(&self.root, id);
        users.retain(|name| {
            self.find(name).is_some_and(|o| o.kind.is_constraint() && refers(o.element, id))
        });
        users
    }

    /// Constraints of a new member become constraints of its container.
    pub(super) fn redirect(
        &mut self,
        member: &str,
        container: &str,
        report: &mut Vec<Consequence>,
    ) {
        for name in self.constraints_of(member) {
            let Some(object) = self.find(&name) else { continue };
            let kind = object.kind;
            let constraint = format!("{}:{name}", kind.keyword());
            let mut new = object.element.clone();
            rename_references(&mut new, member, container);
            if is_pointless(kind, &new, container) {
                report.push(Consequence::Hanging(constraint));
                self.remove_object(&name, report);
                continue;
            }
            let (from, to) = (member.to_string(), container.to_string());
            report.push(Consequence::Redirected { constraint, from, to });
            self.index.changed(&new);
            if let Some(target) = self.element_mut(kind, &name) {
                *target = new;
            }
        }
    }

    /// Renames an object and the references that constraints make to it.
    ///
    /// # Errors
    /// There is no such object, it is a node, or the new name is in use.
    pub fn rename(&mut self, old: &str, new: &str) -> Result<()> {
        if self.ids.contains(new) || self.find(new).is_some() {
            return Err(EditError::Other(format!("{new}: id is already in use")));
        }
        let object = self.require(old)?;
        let kind = object.kind;
        match kind {
            Kind::Node => {
                let text = format!("cannot rename nodes here; use 'crm node rename {old} {new}'");
                return Err(EditError::Other(text));
            }
            Kind::Fencing => {
                return Err(EditError::Other("cannot rename the fencing topology".into()));
            }
            _ => {}
        }
        if !crate::is_identifier(new) {
            return Err(EditError::Other(format!("Invalid id '{new}': expected a name")));
        }
        for name in self.constraints_of(old) {
            let Some(object) = self.find(&name) else { continue };
            let kind = object.kind;
            let mut changed = object.element.clone();
            rename_references(&mut changed, old, new);
            if let Some(target) = self.element_mut(kind, &name) {
                *target = changed;
            }
        }
        if let Some(element) = self.element_mut(kind, old) {
            element.set_attr("id", new);
        }
        self.index.forget();
        // crmsh writes the whole of what a resource is in anew then, with members last.
        let resources = self.section_mut("resources");
        if let Some(top) = resources.find_child_mut(|r| contains_resource(r, new)) {
            members_last(top);
        }
        self.ids = crate::IdStore::of(&self.root);
        Ok(())
    }

    /// Renames the references that [`rename`](Configuration::rename) leaves as they are, as crmsh does.
    pub fn follow_rename(&mut self, old: &str, new: &str) {
        rename_other_references(&mut self.root, old, new);
        self.index.forget();
        self.ids = crate::IdStore::of(&self.root);
    }

    /// Deletes everything but the nodes.
    ///
    /// As crmsh does, it deletes the objects that have no members one by one, what others are
    /// made from first; the rest follows from that. An object that went along with an earlier one
    /// is no longer there when its turn comes: these come back, each with the one it went with.
    pub fn erase(&mut self) -> Vec<(String, String)> {
        let mut leaves: Vec<(u8, String)> = self
            .objects()
            .into_iter()
            .filter(|o| o.kind != Kind::Node && !o.kind.is_constraint())
            .filter(|o| !(o.kind.is_container() && o.element.children().any(is_member)))
            .map(|o| (o.kind.rank(), o.id.to_string()))
            .collect();
        leaves.sort_by_key(|(rank, _)| *rank);
        let mut went_with: BTreeMap<String, String> = BTreeMap::new();
        let mut absent = Vec::new();
        for (_, id) in leaves {
            if self.find(&id).is_none() {
                let with = went_with.remove(&id).unwrap_or_default();
                absent.push((id, with));
                continue;
            }
            let report = self.delete(std::slice::from_ref(&id)).unwrap_or_default();
            for item in report {
                if let Consequence::Hanging(what) = item
                    && let Some((_, other)) = what.split_once(':')
                {
                    went_with.insert(other.to_string(), id.clone());
                }
            }
        }
        self.clear();
        absent
    }

    /// Drops whatever is left beside the nodes: constraints on patterns, empty containers.
    fn clear(&mut self) {
        for section in self.root.children_mut() {
            if section.name() != "nodes" {
                section.nodes_mut().clear();
            }
        }
        self.root.retain(|c| c.name() != "fencing-topology");
        self.ids = crate::IdStore::of(&self.root);
        self.index.forget();
    }

    /// Deletes the nodes only.
    pub fn erase_nodes(&mut self) {
        self.section_mut("nodes").nodes_mut().clear();
        self.ids = crate::IdStore::of(&self.root);
    }
}

/// True if a constraint refers to a resource.
pub fn refers(constraint: &Element, id: &str) -> bool {
    let simple = SIMPLE_REFERENCES.iter().any(|a| constraint.attr(a) == Some(id));
    simple
        || constraint
            .children_named("resource_set")
            .flat_map(Element::children)
            .any(|r| r.id() == Some(id))
}

/// Every resource that a constraint refers to.
pub fn references(constraint: &Element) -> Vec<&str> {
    let mut out: Vec<&str> = SIMPLE_REFERENCES.iter().filter_map(|a| constraint.attr(a)).collect();
    let members = constraint.children_named("resource_set").flat_map(Element::children);
    out.extend(members.filter_map(Element::id));
    out
}

/// Puts the members of a container behind its attributes, and those of its members.
fn members_last(container: &mut Element) {
    let mut members: Vec<Element> =
        container.children().filter(|c| is_member(c)).cloned().collect();
    container.retain(|c| !is_member(c));
    members.iter_mut().for_each(members_last);
    members.into_iter().for_each(|member| container.push(member));
}

fn rename_references(constraint: &mut Element, old: &str, new: &str) {
    let mut simple = false;
    for name in SIMPLE_REFERENCES {
        if constraint.attr(name) == Some(old) {
            constraint.set_attr(name, new);
            simple = true;
        }
    }
    if simple {
        return;
    }
    for set in constraint.children_mut().filter(|c| c.name() == "resource_set") {
        for member in set.children_mut().filter(|m| m.id() == Some(old)) {
            member.set_attr("id", new);
        }
    }
    keep_last(constraint, new);
    simplify(constraint);
}

/// Renames the references outside constraints: in tags, ACLs, the fencing topology, and to templates.
fn rename_other_references(element: &mut Element, old: &str, new: &str) {
    let attribute = match element.name() {
        "obj_ref" | "role" => "id",
        "acl_permission" => "reference",
        "primitive" => "template",
        "fencing-level" => "devices",
        _ => "",
    };
    let names: Vec<&str> = element.attr(attribute).into_iter().flat_map(|v| v.split(',')).collect();
    if names.contains(&old) {
        let renamed: Vec<&str> = names.iter().map(|&n| if n == old { new } else { n }).collect();
        let renamed = renamed.join(",");
        element.set_attr(attribute, renamed.as_str());
    }
    element.children_mut().for_each(|child| rename_other_references(child, old, new));
}

/// A resource that stands for several others is named once; the last mention counts.
fn keep_last(constraint: &mut Element, id: &str) {
    let mut mentions = references(constraint).into_iter().filter(|r| *r == id).count();
    for set in constraint.children_mut().filter(|c| c.name() == "resource_set") {
        set.retain(|member| {
            let earlier = member.id() == Some(id) && mentions > 1;
            mentions -= usize::from(earlier);
            !earlier
        });
    }
    constraint.retain(|c| c.name() != "resource_set" || c.children().next().is_some());
}

/// Whether a location constraint, or one of its rules, has a score that may be finite.
fn has_finite_score(location: &Element) -> bool {
    let is_finite = |score: &str| score.trim_start_matches(['+', '-']) != "INFINITY";
    let mut scored = std::iter::once(location).chain(location.children_named("rule"));

    scored.any(|element| {
        element.attr("score").is_some_and(is_finite) || element.attr("score-attribute").is_some()
    })
}

/// Says of a set with one resource what a constraint says of the resource.
fn into_set(constraint: &mut Element, id: &str) {
    if constraint.attr("rsc") == Some(id) {
        constraint.remove_attr("rsc");
        let member = Element::new("resource_ref").with("id", id);
        let set = Element::new("resource_set").with_child(member);
        constraint.nodes_mut().insert(0, Child::Element(set.into()));
    }
}

/// Names the members of a container where its sets name the container.
fn members_instead(constraint: &mut Element, container: &str, members: &[String]) {
    for set in constraint.children_mut().filter(|c| c.name() == "resource_set") {
        let Some(at) = set
            .nodes()
            .iter()
            .position(|c| matches!(c, Child::Element(e) if e.id() == Some(container)))
        else {
            continue;
        };
        let named: Vec<Child> = members
            .iter()
            .filter(|member| !set.children().any(|c| c.id() == Some(member)))
            .map(|member| Child::Element(Element::new("resource_ref").with("id", member).into()))
            .collect();
        set.nodes_mut().splice(at..=at, named);
    }
}

fn drop_references(constraint: &mut Element, id: &str) -> bool {
    let mut dropped = false;
    for name in SIMPLE_REFERENCES {
        if constraint.attr(name) == Some(id) {
            constraint.remove_attr(name);
            dropped = true;
        }
    }
    if dropped {
        return true;
    }
    for set in constraint.children_mut().filter(|c| c.name() == "resource_set") {
        if set.children().any(|m| m.id() == Some(id)) {
            set.retain(|m| m.id() != Some(id));
            dropped = true;
        }
    }
    constraint.retain(|c| c.name() != "resource_set" || c.children().next().is_some());
    simplify(constraint);
    dropped
}

/// Two members in plain sets are said without sets.
fn simplify(constraint: &mut Element) {
    let (names, suffix): ([&str; 2], &str) = match constraint.name() {
        "rsc_colocation" => (["rsc", "with-rsc"], "role"),
        "rsc_order" => (["first", "then"], "action"),
        _ => return,
    };
    let off = |e: &Element, a| e.attr(a).and_then(crate::vocabulary::boolean) == Some(false);
    let sets: Vec<Element> = constraint.children_named("resource_set").cloned().collect();
    let parallel = |s: &Element| off(s, "sequential") && s.children().count() > 1;
    if sets.iter().any(|s| parallel(s) || off(s, "require-all")) {
        return;
    }
    let mut members: Vec<(String, Option<String>)> = Vec::new();
    for set in &sets {
        let qualifier = set.attr(suffix).map(str::to_string);
        members
            .extend(set.children().filter_map(|m| Some((m.id()?.to_string(), qualifier.clone()))));
    }
    let [a, b] = members.as_slice() else { return };
    // One sequential set says the opposite order of what a plain colocation says.
    let swap = sets.len() == 1 && constraint.name() == "rsc_colocation";
    let pair = if swap { [b, a] } else { [a, b] };
    constraint.retain(|c| c.name() != "resource_set");
    for (name, (id, qualifier)) in names.iter().zip(pair) {
        constraint.set_attr(name, id);
        if let Some(q) = qualifier {
            constraint.set_attr(&format!("{name}-{suffix}"), q);
        }
    }
}

/// True for a constraint that says nothing any more.
fn is_pointless(kind: Kind, constraint: &Element, id: &str) -> bool {
    let all = references(constraint);
    if matches!(kind, Kind::Location | Kind::Ticket) {
        return all.is_empty() && constraint.attr("rsc-pattern").is_none();
    }
    if constraint.child("resource_set").is_some() {
        return all.len() <= 1;
    }
    all.len() < 2 || all.iter().all(|r| *r == id)
}
