//! Statements that rename resources, and resources that statements would leave behind.

use std::collections::{BTreeMap, BTreeSet};

use crm_core::cib::Element;
use crm_core::model::change::{self, Identity, Rename, rename};

use super::load::Loaded;
use super::{Editing, Result};
use crate::configuration::Configuration;
use crate::message::Message;
use crate::{Kind, is_member};

/// What becomes of the resources that the statements do not mention.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Others {
    Deleted,
    /// They stay, unless a new one manages the same thing or takes their place in a container.
    MayBeRenamed,
    /// They stay, unless a new one takes their place in a stated container.
    OnlyAsMembers,
}

/// The stated resources as a configuration for [`rename::recognize`].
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
    pub(super) fn follow_renames(&mut self, loaded: &[Loaded], others: Others) {
        let now = &self.draft.now;
        if loaded.iter().all(|it| it.statement.embedded.is_empty() && now.find(&it.id()).is_some())
        {
            return;
        }
        let mut stated = outline(now, loaded);
        if others != Others::Deleted {
            for bystander in bystanders(now, &stated, loaded, others) {
                stated.child_or_insert("resources").push(bystander);
            }
        }
        let renames = rename::recognize(now.root(), &stated);
        if !renames.is_empty() {
            self.draft.now.edit(|root| rename::apply(root, &renames));
        }
        self.messages.extend(
            renames
                .iter()
                .map(|Rename { old, new, .. }| Message::info(format!("{old} is renamed to {new}"))),
        );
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

    /// Refuses to keep a resource that is not `stated`, if it has lost its container or got a twin.
    pub(super) fn refuse_leftovers(
        &mut self,
        before: &Configuration,
        stated: &BTreeSet<String>,
    ) -> Result<()> {
        let now = &self.draft.now;
        let is_loose = |id: &str| {
            !stated.contains(id) && now.find_resource(id).is_some_and(|it| it.parent.is_none())
        };
        let dropped = before.objects().into_iter().find_map(|it| {
            let container = it.parent.filter(|_| is_loose(it.id))?.id()?;
            Some((it.id, format!("{} would keep running outside {container}, although the files do not define it", it.id)))
        });
        let twin = || {
            let (old, new) = change::twins(before.root(), now.root())
                .into_iter()
                .find(|(old, _)| !stated.contains(*old))?;
            Some((
                old,
                format!(
                    "{new} would manage the same thing as {old}, which the files do not define"
                ),
            ))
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

/// The resources that belong to other files, as far as one can tell, without their content.
fn bystanders(
    current: &Configuration,
    stated: &Element,
    loaded: &[Loaded],
    fate: Others,
) -> Vec<Element> {
    let (all, defined) = (change::resources(current.root()), change::resources(stated));
    let parts = loaded.iter().flat_map(|it| it.statement.element.descendants());
    let references = parts
        .flat_map(|it| ["rsc", "with-rsc", "first", "then", "id"].map(|name| it.attr(name)))
        .flatten();
    let members = loaded.iter().flat_map(|it| &it.statement.members).map(|it| it.id.as_str());
    let mentioned: BTreeSet<&str> =
        references.chain(members).chain(defined.keys().copied()).collect();
    let renames = rename::recognize(current.root(), stated);
    let is_renamed = |id: &str| renames.iter().any(|it| it.old == id);
    let is_exclusive = |id: &str| {
        all.get(id).and_then(|it| Identity::of(it, &all)).is_some_and(|it| it.is_exclusive())
    };
    let mut others = Vec::new();
    for top in current.root().child("resources").into_iter().flat_map(Element::children) {
        let parts = || {
            top.descendants()
                .filter(|it| is_member(it) || it.id() == top.id())
                .filter_map(|it| Some((it.id()?, it.name())))
        };
        let is_stated = parts().any(|(id, tag)| tag != "primitive" && defined.contains_key(id));
        // Equal parameters alone prove nothing for an agent such as MailTo.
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
