//! Statements that give resources new IDs, and resources that statements would leave behind.
//!
//! A resource counts as renamed only if the user has asked for its deletion, as with `--prune`, and an added one manages
//! the same thing. Any other new ID is a new resource, which is refused where that would do harm.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::model::change::{self, Renames, Twins};
use crm_core::model::ownership::{self, Loss};

use super::load::Loaded;
use super::{Editing, Result};
use crate::Kind;
use crate::configuration::{Configuration, Object, references};
use crate::message::{Message, Severity};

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
    /// `is_deleted` says whether a resource is deleted if the statements lack it.
    pub(super) fn follow_renames(
        &mut self,
        loaded: &[Loaded],
        is_deleted: impl Fn(&str) -> bool,
    ) -> Renames {
        let now = &self.draft.now;
        if loaded.iter().all(|it| it.statement.embedded.is_empty() && now.find(&it.id()).is_some())
        {
            return Renames::default();
        }

        let mut stated = outline(now, loaded);
        for resource in staying(now, &stated, is_deleted) {
            stated.child_or_insert("resources").push(resource);
        }

        let renames = change::resembling(now.root(), &stated);
        let notes = renames.iter().map(|(old, new)| format!("{old} is renamed to {new}"));
        self.messages.extend(notes.map(Message::info));
        self.draft.now.rename_resources(renames.clone());
        renames
    }

    /// Refuses an added primitive that looks like a deleted one, or like a copy of one that is not `is_stated`, and lacks a
    /// hold or a secret of that one.
    pub(super) fn refuse_losses(
        &mut self,
        before: &Configuration,
        is_stated: impl Fn(&str) -> bool,
    ) -> Result<()> {
        let (old, new) = (before.root(), self.draft.now.root());
        let mut pairs = change::possible_renames(old, new);
        pairs.extend(change::copies(old, new).into_iter().filter(|(id, _)| !is_stated(id)));

        match Loss::find(old, new, &pairs).as_ref().map(loss_message) {
            Some(message) => self.refuse_unless_forced(message),
            None => Ok(()),
        }
    }

    /// Refuses an added primitive for the same thing as one that `is_left_over`. That cannot be forced: it is usually meant
    /// as a rename, and would run the thing twice.
    pub(super) fn refuse_added_twins(
        &self,
        before: &Configuration,
        is_left_over: impl Fn(&str) -> bool,
    ) -> Result<()> {
        let is_added = |id: &str| before.find_resource(id).is_none();

        for Twins { first, second, thing } in
            change::new_twins(before.root(), self.draft.now.root())
        {
            let (old, new) = if is_added(first) { (second, first) } else { (first, second) };
            if is_added(new) && is_left_over(old) {
                let text = format!(
                    "{new} would manage the same thing as {old}, which the files do not define: {thing}"
                );
                let help = format!(
                    "{}; to have both, define both in the files",
                    rename_or_delete(old, new)
                );
                return Err(Message::error(text).help(help).into());
            }
        }
        Ok(())
    }

    /// Refuses a new group or clone for the members of one that is not `stated`.
    pub(super) fn refuse_renamed_containers(
        &self,
        loaded: &[Loaded],
        stated: &BTreeSet<String>,
    ) -> Result<()> {
        let now = &self.draft.now;
        for item in loaded.iter().filter(|item| now.find(&item.id()).is_none()) {
            let mut members = item.statement.members.iter();
            let Some(container) = members.find_map(|member| now.find_resource(&member.id)?.parent)
            else {
                continue;
            };

            let (old, new) = (container.id().unwrap_or_default(), item.id());
            if container.name() == item.statement.kind.tag() && !stated.contains(old) {
                let text = format!("{new} has members of {old}, which the files do not define");
                let help = format!(
                    "to rename it, run 'crm configure rename {old} {new}' first; to replace it, add --prune"
                );
                return Err(Message::error(text).at(item.place()).help(help).into());
            }
        }
        Ok(())
    }

    fn refuse_unless_forced(&mut self, error: Message) -> Result<()> {
        if !self.force {
            return Err(error.into());
        }
        self.messages.push(Message { severity: Severity::Warning, ..error });
        Ok(())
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
        self.refuse_added_twins(before, |id| !stated.contains(id))?;

        let now = &self.draft.now;
        let dropped = dropped_member(before, now, stated);
        // Existing resources become twins if their parameters or constraints change.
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
            "remove {id} with --prune or 'crm configure delete --force {id}', or define it in the files; \
             to give it a new ID, run 'crm configure rename' first"
        );
        self.refuse_unless_forced(Message::error(text).help(help))
    }
}

/// The refusal of a change that looks like a rename, but would lose something.
pub fn loss_message(Loss { id, heir, what }: &Loss<'_>) -> Message {
    let text = format!("{heir} looks like {id} under a new ID, but would not get {what}");
    Message::error(text).help(rename_or_delete(id, heir))
}

fn rename_or_delete(old: &str, new: &str) -> String {
    format!(
        "to rename it, run 'crm configure rename {old} {new}' first; to replace it, run 'crm configure delete --force {old}' first"
    )
}

/// Whether a member is not `stated`, and is left without a container.
pub(super) fn is_dropped(
    id: &str,
    before: &Configuration,
    now: &Configuration,
    stated: &BTreeSet<String>,
) -> bool {
    !stated.contains(id)
        && before.find_resource(id).is_some_and(|old| old.parent.is_some())
        && now.find_resource(id).is_some_and(|new| new.parent.is_none())
}

/// A former member that is not `stated`, and is left without a container; and the sentence about it.
fn dropped_member<'a>(
    before: &'a Configuration,
    now: &Configuration,
    stated: &BTreeSet<String>,
) -> Option<(&'a str, String)> {
    before.objects().into_iter().find_map(|Object { id, parent, .. }| {
        let container = parent.filter(|_| is_dropped(id, before, now, stated))?.id()?;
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

/// The resources that are neither stated nor deleted, without their content.
fn staying(
    current: &Configuration,
    stated: &Element,
    is_deleted: impl Fn(&str) -> bool,
) -> Vec<Element> {
    let defined = change::resources(stated);
    let all = change::resources(current.root()).into_iter();
    let staying = all.filter(|(id, _)| !defined.contains_key(id) && !is_deleted(id));
    staying.map(|(id, resource)| Element::new(resource.name()).with("id", id)).collect()
}
