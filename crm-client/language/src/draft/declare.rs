//! Making a draft match a set of files. Doing so again changes nothing, and holds and records stay as they are.

use std::collections::BTreeSet;

use crm_core::cib::Element;
use crm_core::model::ownership::{self, keep_holds_and_records};
use crm_core::model::properties::names_of;
use crm_core::scalar::secret::STORED;

use super::load::{Loaded, distinct_names, keep_order, with_embedded};
use super::recipients;
use super::references::{self, Marks, Unreadable};
use super::{Editing, Result};
use crate::Kind;
use crate::configuration::Configuration;
use crate::message::Message;

/// What the configuration is to be.
pub struct Declaration {
    /// The name and the text of each file.
    pub files: Vec<(String, String)>,
    /// Objects and properties that the files lack are deleted.
    pub prunes: bool,
    /// The objects that the caller deletes afterwards, if it keeps track of them. Former members and twins may then stay.
    pub deleted_later: Option<Vec<String>>,
    /// A secret that cannot be read is taken to be unchanged. The draft must then not be committed.
    pub is_preview: bool,
}

/// What the draft does not show.
#[derive(Debug, Default)]
pub struct Declared {
    /// The holds that stay in force.
    pub holds: Vec<String>,
    /// Those of them for which the files have another value, each with the command that ends it.
    pub overruled: Vec<(String, String)>,
    /// The names of the parameters that have got their value from a secret.
    pub secrets: BTreeSet<String>,
    /// The IDs of the objects that the files define.
    pub objects: BTreeSet<String>,
}

impl Editing<'_> {
    /// Makes the draft match the files.
    ///
    /// # Errors
    /// A file is empty or invalid, or a secret cannot be read. The draft is unchanged then.
    pub fn declare(&mut self, declaration: &Declaration) -> Result<Declared> {
        let (mut loaded, mut declared) = (Vec::new(), Declared::default());
        let unreadable =
            if declaration.is_preview { Unreadable::NotCompared } else { Unreadable::Refused };
        let mut marks = Marks::new();
        for (name, text) in &declaration.files {
            let mut own = self.parse_file(name, text.clone(), false)?;
            if own.is_empty() {
                let message = Message::error(format!("{name} defines nothing"));
                return Err(message.help("check what has written it, or leave it out").into());
            }
            for item in &mut own {
                marks.append(&mut item.fill_in(self, unreadable)?);
            }
            loaded.append(&mut own);
        }
        self.replace_old_properties(&mut loaded);
        declared.secrets = marks.keys().map(|[_, name, _]| name.clone()).collect();
        let original = self.draft.now.clone();
        self.enter_declared(loaded, marks, declaration, &mut declared)
            .inspect_err(|_| self.draft.now = original)?;
        Ok(declared)
    }

    fn enter_declared(
        &mut self,
        loaded: Vec<Loaded>,
        mut new_marks: Marks,
        declaration: &Declaration,
        declared: &mut Declared,
    ) -> Result<()> {
        if declaration.prunes {
            self.follow_renames(&loaded, |_| true);
        } else if let Some(deleted) = &declaration.deleted_later {
            self.follow_renames(&loaded, |id| deleted.iter().any(|other| other == id));
        }

        let before = self.draft.now.clone();
        let names = with_embedded(distinct_names(&loaded)?, &loaded);
        if !declaration.prunes {
            self.refuse_renamed_containers(&loaded, &names)?;
        }

        let loaded = whole_sets(&before, loaded, declaration.prunes, &mut self.messages);
        let locations = loaded.iter().filter(|it| it.statement.kind == Kind::Location);
        let locations: BTreeSet<String> = locations.map(Loaded::id).collect();
        // The difference shows what these deletions entail.
        let spared = recipients::spared(&before, loaded.iter().map(|item| &item.statement.element));
        let is_pruned =
            |id: &str| declaration.prunes && !names.contains(id) && !spared.contains(id);
        for object in
            before.objects().into_iter().filter(|it| it.kind != Kind::Node && is_pruned(it.id))
        {
            if self.draft.now.find(object.id).is_some_and(|it| it.kind != Kind::Node) {
                self.draft.now.delete(&[object.id.to_string()])?;
            }
        }
        self.put(loaded, false)?;
        self.delete_stale_parts(&locations)?;
        self.messages.extend(recipients::lost(&before, &self.draft.now));
        self.messages.extend(dropped_secrets(&before, &self.draft.now));
        if declaration.deleted_later.is_none() {
            self.refuse_leftovers(&before, &names)?;
        }
        let mut marks = references::marks(before.root());
        marks.append(&mut new_marks);
        self.mark(marks, true);
        declared.overruled = ownership::contradicted_holds(before.root(), self.draft.now.root());
        self.draft.now.edit(|now| keep_holds_and_records(before.root(), now));
        self.refuse_losses(&before, |id| names.contains(id))?;

        // Also those of objects that the files do not mention.
        let mut without = self.draft.now.root().clone();
        ownership::remove(&mut without, &[ownership::Kind::Hold]);
        declared.holds = keep_holds_and_records(before.root(), &mut without);
        declared.objects = names;
        Ok(())
    }
}

/// A warning for each parameter that `crm resource secret` has set, and that the files lack.
fn dropped_secrets(before: &Configuration, after: &Configuration) -> Vec<Message> {
    fn pairs(primitive: &Element) -> impl Iterator<Item = &Element> {
        primitive.children_named("instance_attributes").flat_map(Element::children)
    }

    let mut warnings = Vec::new();
    for old in before.objects().into_iter().filter(|object| object.kind == Kind::Primitive) {
        let Some(new) = after.find_resource(old.id) else { continue };
        let secrets = pairs(old.element).filter(|pair| pair.attr("value") == Some(STORED));
        for name in secrets.filter_map(|pair| pair.attr("name")) {
            if pairs(new.element).all(|pair| pair.attr("name") != Some(name)) {
                let text = format!(
                    "{} loses its secret {name}, because the files lack that parameter",
                    old.id
                );
                warnings
                    .push(Message::warning(text).help(format!("to keep it, add {name}={STORED}")));
            }
        }
    }
    warnings
}

/// Joins the statements of each set of properties or defaults into one that can replace it. Unless the set is pruned, that
/// includes the current values that no statement has.
fn whole_sets(
    current: &Configuration,
    loaded: Vec<Loaded>,
    prunes: bool,
    messages: &mut Vec<Message>,
) -> Vec<Loaded> {
    let (parts, mut all): (Vec<Loaded>, Vec<Loaded>) =
        loaded.into_iter().partition(|it| it.statement.kind.is_set());
    let mut sets: Vec<Loaded> = Vec::new();
    for part in parts {
        let Some(set) = sets.iter_mut().find(|set| set.id() == part.id()) else {
            sets.push(part);
            continue;
        };
        for child in part.statement.element.children() {
            let differs = |own: &Element| {
                is_same_option(own, child) && own.attr("value") != child.attr("value")
            };
            if let Some(name) =
                child.attr("name").filter(|_| set.statement.element.children().any(differs))
            {
                let text =
                    format!("{name} is set twice to different values; this later one counts");
                messages.push(Message::warning(text).at(part.place()));
            }
            set.statement.element.retain(|own| !is_same_option(own, child));
            set.statement.element.push(child.clone());
        }
    }
    for set in &mut sets {
        let old = current.find(&set.id()).filter(|it| it.kind == set.statement.kind && !prunes);
        for pair in old.iter().flat_map(|it| it.element.children_named("nvpair")) {
            if !set.statement.element.children().any(|own| is_same_option(own, pair)) {
                set.statement.element.push(pair.clone());
            }
        }
        keep_order(current, set);
    }
    all.append(&mut sets);
    all
}

fn is_same_option(one: &Element, other: &Element) -> bool {
    let is_alias = |(a, b): (&str, &str)| a == b || names_of(a).any(|name| name == b);
    one.attr("name").zip(other.attr("name")).is_some_and(is_alias)
}
