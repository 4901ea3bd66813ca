//! Editing objects of a draft. An edit changes only what was edited, and one that fails leaves the draft unchanged.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::change::Renames;

use super::load::{Loaded, with_embedded};
use super::{Editing, Fault, Result};
use crate::configuration::{Configuration, Object};
use crate::message::Message;
use crate::{Kind, Reference, Seen, Statement, normalized, same, secrets, unfit};

const NAME: &str = "edited text";

/// The object that a statement is about, if it exists.
fn subject<'a>(now: &'a Configuration, statement: &Statement) -> Option<Object<'a>> {
    let id = statement.id.as_ref().map(|it| it.id.as_str());
    match statement.kind {
        Kind::Node => now.find_node(id?),
        Kind::Fencing => now.find("fencing_topology"),
        _ => now.find(id?).filter(|it| it.kind != Kind::Node),
    }
}

impl Editing<'_> {
    /// Adds new objects, and merges sets of properties and nodes into those that exist.
    ///
    /// # Errors
    /// The text is invalid, or defines another object that exists.
    pub fn add_text(&mut self, name: &str, text: String) -> Result<()> {
        let mut loaded = self.parse_text(name, text)?;
        self.replace_old_properties(&mut loaded);
        if let Some(id) = self.first_existing(&loaded, &[]) {
            let message = Message::error(format!("{id} is there already"));
            return Err(
                Fault::Exists.because(message.help("choose another id, or delete it first"))
            );
        }
        self.revise(&[], loaded, Seen::Whole)
    }

    /// Replaces the objects `ids` with those that an edited text defines. Other sets of properties and nodes in the text
    /// are merged into those that exist.
    ///
    /// # Errors
    /// The text is invalid, or defines another object that exists.
    pub fn replace(&mut self, ids: &[String], text: String, xml: bool) -> Result<()> {
        let loaded = if xml { self.parse_xml(NAME, &text)? } else { self.parse_text(NAME, text)? };
        self.revise(ids, loaded, Seen::Whole)
    }

    /// As [`replace`](Self::replace), for the output of an editor or a filter. People empty a file to abort an edit, and a
    /// mistaken filter prints nothing, so that does not delete the resources of a running cluster.
    ///
    /// # Errors
    /// The same, or the text defines nothing.
    pub fn replace_unless_emptied(
        &mut self,
        ids: &[String],
        text: String,
        xml: bool,
    ) -> Result<()> {
        let loaded = if xml { self.parse_xml(NAME, &text)? } else { self.parse_text(NAME, text)? };

        let has_resources = ids.iter().any(|id| self.draft.now.find_resource(id).is_some());
        if loaded.is_empty() && has_resources && self.is_live && !self.force {
            let message = Message::error("the edited text is empty, so nothing was changed");
            return Err(message
                .help("to delete these objects, use 'delete', 'erase' or -F")
                .into());
        }
        self.revise(ids, loaded, Seen::Whole)
    }

    /// As [`replace`](Self::replace), for a statement from a form. The object keeps its comments and empty sets.
    ///
    /// # Errors
    /// The same.
    pub fn replace_fields(&mut self, ids: &[String], text: String) -> Result<()> {
        let loaded = self.parse_text(NAME, text)?;
        self.revise(ids, loaded, Seen::Fields)
    }

    /// Adds an object, or changes the one of its name to this. Of its members only the IDs count.
    ///
    /// # Errors
    /// An object of another kind has the name, or a member is missing or in another container.
    pub fn put_element(&mut self, kind: Kind, element: &Element) -> Result<()> {
        if let Some(why) = element.descendants().flat_map(Element::attrs).find_map(|it| unfit(it.1))
        {
            return Err(why.into());
        }
        let name = Reference::unplaced(element.id().unwrap_or_default());
        let statement =
            Statement { embedded: Vec::new(), ..Statement::of_element(kind, element, name) };
        let loaded = self.convert(statement).into_iter().map(Loaded::unplaced).collect();
        self.atomically(|this| this.put_with(loaded, &mut |now, it| now.revise(it, Seen::Whole)))
    }

    /// Deletes an object, which may be a node with the name of a resource.
    ///
    /// # Errors
    /// It does not exist.
    pub fn delete_object(&mut self, kind: Kind, id: &str) -> Result<()> {
        if kind != Kind::Node {
            return self.delete(&[id.into()]);
        }
        self.draft.now.edit(|root| root.child_or_insert("nodes").retain(|it| it.id() != Some(id)));
        Ok(())
    }

    fn revise(&mut self, ids: &[String], mut loaded: Vec<Loaded>, seen: Seen) -> Result<()> {
        if let Some(id) = self.first_existing(&loaded, ids) {
            let text = format!("{id} already exists, and is not part of what you edit");
            return Err(Fault::Exists.because(Message::error(text)));
        }
        let stated: BTreeSet<String> = loaded.iter().map(Loaded::id).collect();
        let kept = with_embedded(stated.clone(), &loaded);
        // One that also has a statement of its own may have been edited in either.
        for item in &mut loaded {
            let is_repeated = |it: &Element| it.id().is_some_and(|id| stated.contains(id));
            item.statement.embedded.retain(|it| !(is_repeated(it) && self.is_as_shown(it)));
        }
        let now = &self.draft.now;
        let is_node = |id: &str| now.find(id).is_some_and(|o| o.kind == Kind::Node);
        let mut gone: Vec<String> =
            ids.iter().filter(|id| !kept.contains(*id) && !is_node(id)).cloned().collect();
        self.atomically(|this| {
            let renames = match this.is_live && !gone.is_empty() {
                true => this.follow_renames(&loaded, |id| gone.iter().any(|other| other == id)),
                false => Renames::default(),
            };
            gone.retain(|id| !renames.contains(id));
            loaded.iter_mut().for_each(|item| item.follow(&renames));
            if this.is_live {
                this.refuse_lost_references(&loaded, &gone)?;
            }

            let before = this.draft.now.clone();
            let now = &this.draft.now;
            let named = ids.iter().map(|id| renames.new_id(id));
            let named = named.flat_map(|id| [now.find(id), now.find_node(id)]).flatten();
            let mut named =
                BTreeSet::from_iter(named.map(|object| (object.kind, object.id.to_string())));
            this.release_moved_members(&loaded, &gone);
            this.put_with(loaded, &mut |now, statement| {
                let is_first = subject(now, &statement)
                    .is_some_and(|it| named.remove(&(it.kind, it.id.into())));
                match !is_first && (statement.kind.is_set() || statement.kind == Kind::Node) {
                    true => now.add(statement),
                    false => now.revise(statement, seen),
                }
            })?;
            gone.retain(|id| this.draft.now.find(id).is_some());
            this.delete(&gone)?;

            if this.is_live && !gone.is_empty() {
                // A copy that is added in the editor is deliberate.
                this.refuse_losses(&before, |_| true)?;
            }
            Ok(())
        })
    }

    /// Whether a member is as a listing of the draft shows it.
    fn is_as_shown(&self, member: &Element) -> bool {
        let Some(old) = member.id().and_then(|id| self.draft.now.find_resource(id)) else {
            return false;
        };
        let plain = normalized(old.element);
        let mut masked = plain.clone();
        secrets::mask(&mut masked, self.hidden);
        same(&plain, member) || same(&masked, member)
    }

    /// The first loaded object that exists and is not `expected` to. Sets and nodes do not count.
    fn first_existing(&self, loaded: &[Loaded], expected: &[String]) -> Option<String> {
        let expected: BTreeSet<&String> = expected.iter().collect();
        let own =
            loaded.iter().filter(|l| !l.statement.kind.is_set() && l.statement.kind != Kind::Node);
        own.map(Loaded::id).find(|id| !expected.contains(id) && self.draft.now.find(id).is_some())
    }
}
