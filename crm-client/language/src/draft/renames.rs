//! Statements that rename resources, and resources that statements would leave behind.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::model::change::{self, Renames, Thing, Twins};

use crm_core::model::ownership;

use super::load::Loaded;
use super::{Editing, Result};
use crate::configuration::{Configuration, Object, references};
use crate::message::Message;
use crate::{Kind, is_member};

/// What becomes of the resources that the statements do not mention.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Others<'a> {
    Deleted,
    /// These are deleted, and the rest stay.
    SomeDeleted(&'a [String]),
    /// They stay, unless a new one manages the same thing, and the statements replace everything that refers to them.
    MayBeRenamed,
    /// They stay, unless a new one for the same thing takes their place in a stated container.
    OnlyAsMembers,
}

/// The stated resources as a configuration for [`change::resembling`].
fn outline(current: &Configuration, loaded: &[Loaded]) -> Element {
    let mut section = Element::new("resources");
    let templates = current.objects().into_iter().filter(|it| it.kind == Kind::Template);
    templates.for_each(|it| section.push(it.element.clone()));
    for item in loaded.iter().filter(|it| it.statement.kind.section() == "resources") {
        let mut element = item.statement.element.clone().with("id", item.id());
        item.statement
            .members
            .iter()
            .for_each(|it| element.push(Element::new("resource_ref").with("id", &it.id)));
        item.statement.embedded.iter().for_each(|it| section.push(it.clone()));
        section.push(element);
    }
    Element::new("configuration").with_child(section)
}

impl Editing<'_> {
    /// Renames in the draft what the statements have under another ID, so that its holds and references follow.
    pub(super) fn follow_renames(&mut self, loaded: &[Loaded], others: Others<'_>) -> Renames {
        let now = &self.draft.now;
        if loaded.iter().all(|it| it.statement.embedded.is_empty() && now.find(&it.id()).is_some())
        {
            return Renames::default();
        }

        let mut stated = outline(now, loaded);
        let staying = match others {
            Others::Deleted => Vec::new(),
            Others::SomeDeleted(gone) => all_except(now, &stated, gone),
            Others::MayBeRenamed | Others::OnlyAsMembers => {
                bystanders(now, &stated, loaded, others)
            }
        };
        staying.into_iter().for_each(|resource| stated.child_or_insert("resources").push(resource));

        let renames = change::resembling(now.root(), &stated);
        let notes = renames.iter().map(|(old, new)| format!("{old} is renamed to {new}"));
        self.messages.extend(notes.map(Message::info));
        self.draft.now.rename_resources(renames.clone());
        renames
    }

    /// Refuses an edit that deletes a resource which others still need, and adds another one. That is usually meant as a
    /// rename, but would leave the new resource without the old one's group and constraints.
    pub(super) fn refuse_lost_references(
        &mut self,
        loaded: &[Loaded],
        gone: &[String],
    ) -> Result<()> {
        let now = &self.draft.now;
        for old in gone.iter().filter_map(|id| now.find_resource(id)) {
            let Some(referrer) = remaining_referrer(now, &old, loaded, gone) else { continue };
            let id = old.id;
            let is_new =
                |item: &&Loaded| item.statement.kind == old.kind && now.find(&item.id()).is_none();
            let Some(new) = loaded.iter().find(is_new).map(Loaded::id) else {
                let text = format!("{id} is deleted, although {referrer} refers to it");
                self.messages.push(Message::warning(text));
                continue;
            };

            let text = format!(
                "{referrer} refers to {id}, which the edit deletes; {new} does not take its place"
            );
            let help = format!(
                "to rename it, run 'crm configure rename {id} {new}'; to replace it, edit {referrer} too"
            );
            if !self.force && !is_disabled(&old) {
                return Err(Message::error(text).help(help).into());
            }
            self.messages.push(Message::warning(text).help(help));
        }
        Ok(())
    }

    /// Takes out of their containers the members that the statements move to others, so that the order of those does not
    /// matter. The containers among `gone` are about to be deleted.
    pub(super) fn release_moved_members(&mut self, loaded: &[Loaded], gone: &[String]) {
        let stated = loaded.iter().filter(|it| it.statement.kind.is_container());
        let mut containers =
            BTreeMap::from_iter(stated.map(|it| (it.id(), &it.statement.members[..])));
        containers.extend(gone.iter().map(|id| (id.clone(), &[][..])));
        for member in containers.values().copied().flatten().map(|it| it.id.as_str()) {
            let Some(found) = self.draft.now.find_resource(member) else { continue };
            let parent = found.parent.and_then(|it| containers.get_key_value(it.id()?));
            if let Some((parent, _)) =
                parent.filter(|(_, kept)| kept.iter().all(|it| it.id != member))
            {
                let element = found.element.clone();
                self.draft.now.edit(|root| {
                    let section = root.child_or_insert("resources");
                    section
                        .find_id_mut(parent)
                        .into_iter()
                        .for_each(|it| it.retain(|it| it.id() != Some(member)));
                    section.push(element);
                });
            }
        }
    }

    /// Warns of a resource that is not `stated`, and has lost its container.
    pub(super) fn warn_of_dropped_member(
        &mut self,
        before: &Configuration,
        stated: &BTreeSet<String>,
    ) {
        if let Some((id, text)) = dropped_member(before, &self.draft.now, stated) {
            let help =
                format!("if it is no longer needed, run 'crm configure delete --force {id}'");
            self.messages.push(Message::warning(text).help(help));
        }
    }

    /// Refuses to keep a resource that is not `stated`, if it has lost its container or got a twin.
    pub(super) fn refuse_leftovers(
        &mut self,
        before: &Configuration,
        stated: &BTreeSet<String>,
    ) -> Result<()> {
        let now = &self.draft.now;
        let dropped = dropped_member(before, now, stated);
        let twin = || {
            change::new_twins(before.root(), now.root()).into_iter().find_map(|twins| {
                let Twins { first, second, thing } = twins;
                let (old, new) = if stated.contains(first) { (second, first) } else { (first, second) };
                let text = format!("{new} would manage the same thing as {old}, which the files do not define: {thing}");
                (!stated.contains(old)).then_some((old, text))
            })
        };
        let Some((id, text)) = dropped.or_else(twin) else { return Ok(()) };
        let help = format!(
            "remove {id} with --prune or 'crm configure delete --force {id}', or define it in the files"
        );
        if !self.force {
            return Err(Message::error(text).help(help).into());
        }
        self.messages.push(Message::warning(text).help(help));
        Ok(())
    }
}

/// A former member that is not `stated`, and is left without a container; and the sentence about it.
fn dropped_member<'a>(
    before: &'a Configuration,
    now: &Configuration,
    stated: &BTreeSet<String>,
) -> Option<(&'a str, String)> {
    let is_loose = |id: &str| {
        !stated.contains(id) && now.find_resource(id).is_some_and(|found| found.parent.is_none())
    };
    before.objects().into_iter().find_map(|Object { id, parent, .. }| {
        let container = parent.filter(|_| is_loose(id))?.id()?;
        Some((
            id,
            format!(
                "{id} would keep running outside {container}, although the files do not define it"
            ),
        ))
    })
}

/// A container or constraint that will still refer to a resource after an edit.
fn remaining_referrer(
    current: &Configuration,
    resource: &Object<'_>,
    loaded: &[Loaded],
    gone: &[String],
) -> Option<String> {
    let refers = |item: &&Loaded| {
        let statement = &item.statement;
        statement.members.iter().any(|member| member.id == resource.id)
            || statement.kind.is_constraint()
                && references(&statement.element).contains(&resource.id)
    };
    let is_untouched =
        |id: &String| !gone.contains(id) && loaded.iter().all(|item| item.id() != *id);
    let container = resource.parent.and_then(Element::id).map(String::from);
    let mut existing = container.into_iter().chain(lasting_constraints(current, resource.id));
    loaded.iter().find(refers).map(Loaded::id).or_else(|| existing.find(is_untouched))
}

/// The constraints that refer to a resource, without holds and records.
fn lasting_constraints(current: &Configuration, id: &str) -> Vec<String> {
    let all = current.root().child("constraints").into_iter().flat_map(Element::children);
    let own = all.filter(|constraint| references(constraint).contains(&id));
    let lasting = own.filter(|constraint| !ownership::is_hold_or_record(constraint));
    lasting.filter_map(Element::id).map(String::from).collect()
}

fn is_disabled(resource: &Object<'_>) -> bool {
    let owners = [resource.element].into_iter().chain(resource.parent);
    let sets = owners.flat_map(|owner| owner.children_named("meta_attributes"));
    let mut roles =
        sets.flat_map(Element::children).filter(|pair| pair.attr("name") == Some("target-role"));
    roles.any(|role| role.attr("value").is_some_and(|value| value.eq_ignore_ascii_case("Stopped")))
}

/// The resources that are neither stated nor `gone`, without their content.
fn all_except(current: &Configuration, stated: &Element, gone: &[String]) -> Vec<Element> {
    let defined = change::resources(stated);
    let stays = |id: &str| !defined.contains_key(id) && gone.iter().all(|other| other != id);
    let staying = change::resources(current.root()).into_iter().filter(|(id, _)| stays(id));
    staying.map(|(id, resource)| Element::new(resource.name()).with("id", id)).collect()
}

/// The resources that belong to other files, as far as one can tell, without their content.
fn bystanders(
    current: &Configuration,
    stated: &Element,
    loaded: &[Loaded],
    fate: Others<'_>,
) -> Vec<Element> {
    let (all, defined) = (change::resources(current.root()), change::resources(stated));
    let parts = loaded.iter().flat_map(|it| it.statement.element.descendants());
    let references = parts
        .flat_map(|it| ["rsc", "with-rsc", "first", "then", "id"].map(|name| it.attr(name)))
        .flatten();
    let members = loaded.iter().flat_map(|it| &it.statement.members).map(|it| it.id.as_str());
    let mentioned: BTreeSet<&str> =
        references.chain(members).chain(defined.keys().copied()).collect();
    let renames = change::resembling(current.root(), stated);
    let restated = BTreeSet::from_iter(loaded.iter().map(Loaded::id));
    // A constraint from another file shows that the resource belongs to that file.
    let is_renamed = |id: &str| {
        renames.contains(id)
            && lasting_constraints(current, id).iter().all(|own| restated.contains(own))
    };
    let is_exclusive = |id: &str| all.get(id).is_some_and(|own| Thing::of(own, &all).is_some());
    let mut others = Vec::new();
    for top in current.root().child("resources").into_iter().flat_map(Element::children) {
        let parts = || {
            top.descendants()
                .filter(|it| is_member(it) || it.id() == top.id())
                .filter_map(|it| Some((it.id()?, it.name())))
        };
        let is_stated = parts().any(|(id, tag)| tag != "primitive" && defined.contains_key(id));
        // Two fence devices may be equal.
        let is_replaced = fate == Others::MayBeRenamed
            && parts().all(|(id, _)| mentioned.contains(id) || is_renamed(id))
            && change::primitives(top).any(|id| mentioned.contains(id) || is_exclusive(id));
        let stays = |(id, _): &(&str, &str)| {
            !defined.contains_key(id) && (mentioned.contains(id) || !(is_stated || is_replaced))
        };
        others.extend(parts().filter(stays).map(|(id, tag)| Element::new(tag).with("id", id)));
    }
    others
}
