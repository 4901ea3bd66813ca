//! Loading text or XML into a draft. A load that fails leaves the draft unchanged.

use std::collections::BTreeSet;
use std::rc::Rc;

use crm_core::cib::{self, Child, Element, needs_upgrade, upgrade};
use crm_core::model::change::Renames;
use crm_core::model::ownership::{keep_holds_and_records, keep_records};

use super::recipients;
use super::references::{Marks, Origin, Unreadable};
use super::renames::is_dropped;
use super::{Editing, Rejected, Result, consequences, kept_records, refused};
use crate::configuration::{
    self, Added, Configuration, Object, kinds_with_competing_sets, references,
};
use crate::message::{Message, Place, Source};
use crate::notation::whole_of;
use crate::written::LITERAL_DOCUMENT;
use crate::{
    Content, Kind, Reference, SchemaVersion, Statement, Word, World as _, is_member, legacy, lines,
};

/// What happens to the existing objects when others are loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Objects of the same name are replaced, and sets are merged.
    Update,
    /// All are erased first.
    Replace,
    /// Like `Update`, but objects that are not loaded are deleted.
    Push,
}

/// A statement and the words that it was parsed from.
pub(super) struct Loaded {
    pub(super) statement: Statement,
    /// Its references to secrets have been replaced.
    is_filled_in: bool,
    words: Vec<Word>,
    source: Rc<Source>,
}

impl Loaded {
    /// A statement that stands in no text.
    pub(super) fn unplaced(statement: Statement) -> Loaded {
        Loaded { statement, is_filled_in: false, words: Vec::new(), source: Rc::default() }
    }

    /// Gives the statement of a node the ID that the node of this name has here. Another cluster, or an earlier one on
    /// the same machines, may have numbered them differently.
    fn take_node_id(&mut self, configuration: &Configuration) {
        let statement = &mut self.statement;
        let name = statement.element.attr("uname").filter(|_| statement.kind == Kind::Node);
        let nodes = configuration.root().child("nodes").into_iter().flat_map(Element::children);
        let mut namesakes = nodes.filter(|node| name.is_some() && node.attr("uname") == name);
        let Some(id) = namesakes.next().and_then(Element::id) else { return };

        if statement.element.id().is_some_and(|stated| stated != id) {
            statement.element.set_attr("id", id);
            statement.id.iter_mut().for_each(|reference| reference.id = id.into());
        }
    }

    pub(super) fn place(&self) -> Option<Place> {
        let word = self.words.first()?;
        Some(Place { source: self.source.clone(), span: word.span.clone() })
    }

    pub(super) fn fill_in(
        &mut self,
        editing: &mut Editing<'_>,
        unreadable: Unreadable,
    ) -> Result<Marks> {
        if self.is_filled_in {
            return Ok(Marks::new());
        }

        let origin = Origin { file: self.source.name.as_deref(), place: self.place() };
        self.is_filled_in = true;
        editing.fill_in(&mut self.statement, &origin, unreadable)
    }

    /// Gives its references the new IDs of renamed resources.
    pub(super) fn follow(&mut self, renames: &Renames) {
        renames.apply(&mut self.statement.element);
        for reference in self.statement.members.iter_mut().chain(&mut self.statement.references) {
            reference.id = renames.new_id(&reference.id).into();
        }
    }

    pub(super) fn id(&self) -> String {
        match self.statement.kind {
            Kind::Fencing => "fencing_topology".into(),
            _ => self.statement.id.as_ref().map(|i| i.id.clone()).unwrap_or_default(),
        }
    }
}

impl Editing<'_> {
    /// Loads the contents of a file, which may be the dump of an old cluster. With `compat`, other settings of old
    /// releases are translated as well.
    ///
    /// # Errors
    /// The text is invalid, or does not fit the configuration.
    pub fn load_file(
        &mut self,
        name: &str,
        text: String,
        xml: bool,
        compat: bool,
        method: Method,
    ) -> Result<()> {
        let mut loaded = self.parse_file(name, text, xml)?;
        self.replace_old_properties(&mut loaded);
        if compat {
            let changes = legacy::translate(loaded.iter_mut().map(|l| &mut l.statement));
            loaded.retain(|l| {
                !l.statement.kind.is_set() || l.statement.element.children().count() > 0
            });
            self.messages.extend(changes.into_iter().map(Message::info));
        }
        self.atomically(|this| this.enter(method, loaded))
    }

    /// Loads statements; `name` is what messages call the text.
    ///
    /// # Errors
    /// The text is invalid, or does not fit the configuration.
    pub fn load_text(&mut self, name: &str, text: String, method: Method) -> Result<()> {
        let loaded = self.parse_text(name, text)?;
        self.atomically(|this| this.enter(method, loaded))
    }

    /// Adds or replaces the objects of an XML document.
    ///
    /// # Errors
    /// The document is invalid, or does not fit the configuration.
    pub fn load_xml(&mut self, name: &str, text: &str) -> Result<()> {
        let loaded = self.parse_xml(name, text)?;
        self.atomically(|this| this.put(loaded, false))
    }

    pub(super) fn atomically(&mut self, edit: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let before = self.draft.now.clone();
        edit(self).inspect_err(|_| self.draft.now = before)
    }

    pub(super) fn delete(&mut self, ids: &[String]) -> Result<()> {
        let report = self.draft.now.delete(ids)?;
        self.messages.extend(consequences(&report));
        Ok(())
    }

    /// Converts the properties of old clusters that the current schema refuses, and reports each.
    pub(super) fn replace_old_properties(&mut self, loaded: &mut Vec<Loaded>) {
        if self.draft.now.schema() < SchemaVersion(3, 0) {
            return;
        }
        let (defaults, changes) =
            legacy::todays_properties(loaded.iter_mut().map(|l| &mut l.statement));
        self.messages.extend(changes.into_iter().map(Message::info));
        loaded.retain(|l| {
            l.statement.kind != Kind::Property || l.statement.element.children().count() > 0
        });
        for (kind, name, value) in defaults {
            let at = loaded.iter().position(|l| l.statement.kind == kind).unwrap_or_else(|| {
                let mut statement = Statement::new(kind, Element::new(kind.tag()));
                statement.id = kind.default_id().map(Reference::unplaced);
                loaded.push(Loaded::unplaced(statement));
                loaded.len() - 1
            });
            let pairs = &mut loaded[at].statement.element;
            if !pairs.children().any(|p| p.attr("name") == Some(&name)) {
                pairs.push(Element::new("nvpair").with("name", name).with("value", value));
            }
        }
    }

    fn enter(&mut self, method: Method, mut loaded: Vec<Loaded>) -> Result<()> {
        let names = distinct_names(&loaded)?;
        let defined = with_embedded(names.clone(), &loaded);
        let marks = self.fill_in_all(&mut loaded)?;
        if self.is_live && method != Method::Update {
            self.follow_renames(&loaded, |_| true);
        }
        let before = self.draft.now.clone();
        if self.is_live && method != Method::Update && loaded.is_empty() && !self.force {
            let message = Message::error(
                "the file defines nothing, so loading it would delete the whole configuration",
            );
            return Err(message.help("if that is intended, use 'erase', or -F").into());
        }
        if method == Method::Replace {
            self.draft.now.erase_for_reload();
            loaded.iter_mut().for_each(|item| keep_order(&before, item));
        }
        if method == Method::Replace && self.is_live {
            self.messages.extend(keep_order_of_sets(&before, &mut loaded));
        }
        let locations = loaded.iter().filter(|l| l.statement.kind == Kind::Location);
        let locations: BTreeSet<String> = locations.map(Loaded::id).collect();
        if method == Method::Push {
            let gone = before.objects().into_iter().filter(|it| !names.contains(it.id));
            self.release_moved_members(&loaded, &Vec::from_iter(gone.map(|it| it.id.to_string())));
        }
        self.put(loaded, method != Method::Replace)?;
        match method {
            Method::Push => self.prune(&before, &names)?,
            Method::Update | Method::Replace => self.delete_stale_parts(&locations)?,
        }
        self.mark(marks, false);
        if self.is_live {
            self.refuse_added_twins(&before, |id| {
                is_dropped(id, &before, &self.draft.now, &defined)
            })?;
            self.refuse_losses(&before, |id| defined.contains(id))?;

            self.messages.extend(super::pass_holds(&before, &mut self.draft.now));
            let ended = keep_holds_and_records(before.root(), &mut self.draft.now.root().clone())
                .join(", ");
            self.messages.extend((!ended.is_empty()).then(|| {
                Message::info(format!("this ends {ended}; 'crm apply' would keep such holds"))
            }));
            let kept = self.draft.now.edit(|now| keep_records(before.root(), now));
            self.messages.extend(kept_records(&kept));
            self.messages.extend(recipients::lost(&before, &self.draft.now));
            self.warn_of_dropped_member(&before, &names);
        }
        Ok(())
    }

    /// Deletes the objects of `before` that were not loaded, except nodes.
    fn prune(&mut self, before: &Configuration, loaded: &BTreeSet<String>) -> Result<()> {
        let mut gone = before.objects();
        gone.retain(|object| object.kind != Kind::Node && !loaded.contains(object.id));
        let ids: BTreeSet<&str> = gone.iter().map(|object| object.id).collect();
        for constraint in self.draft.now.objects().iter().filter(|o| o.kind.is_constraint()) {
            let lost = references(constraint.element).into_iter().find(|r| ids.contains(r));
            if let Some(lost) = lost.filter(|_| loaded.contains(constraint.id)) {
                let id = constraint.id;
                return Err(format!("{id} references {lost}, which the file does not have").into());
            }
        }
        self.delete(&gone.iter().map(|object| object.id.to_string()).collect::<Vec<_>>())
    }

    /// Deletes the locations that were split off an earlier definition of a loaded location, and are no longer part
    /// of it.
    pub(super) fn delete_stale_parts(&mut self, loaded: &BTreeSet<String>) -> Result<()> {
        let is_stale = |id: &&str| {
            !loaded.contains(*id) && whole_of(id).is_some_and(|whole| loaded.contains(whole))
        };
        let locations = self.draft.now.objects().into_iter().filter(|o| o.kind == Kind::Location);
        let stale: Vec<String> =
            locations.map(|o| o.id).filter(is_stale).map(str::to_string).collect();
        if stale.is_empty() {
            return Ok(());
        }
        let report = self.draft.now.delete(&stale)?;
        let text =
            format!("{} deleted: the loaded location no longer has that rule", stale.join(", "));
        self.messages.push(Message::warning(text));
        self.messages.extend(consequences(&report));
        Ok(())
    }

    pub(super) fn parse_file(
        &mut self,
        name: &str,
        text: String,
        xml: bool,
    ) -> Result<Vec<Loaded>> {
        let is_xml = xml || ["<?xml", "<cib"].iter().any(|tag| text.trim_start().starts_with(tag));
        if is_xml { self.parse_xml(name, &text) } else { self.parse_text(name, text) }
    }

    /// Parses every statement of a text, and reports all syntax errors.
    pub(super) fn parse_text(&mut self, name: &str, text: String) -> Result<Vec<Loaded>> {
        let source = Rc::new(Source { name: Some(name.into()), text });
        let (mut loaded, mut comments, mut failed) = (Vec::new(), Vec::new(), false);
        for line in lines(&source.text) {
            match line.content {
                Content::Blank => {}
                Content::Comment(comment) => comments.push(comment),
                Content::OpenQuote(at) => {
                    failed = true;
                    let place = Place { source: source.clone(), span: at..at + 1 };
                    let text = "syntax: the quote that is opened here is never closed";
                    self.messages.push(Message::error(text).at(Some(place)));
                }
                Content::Words(words) => match self.parse(&words, &source) {
                    Ok(mut statement) => {
                        statement.comments = std::mem::take(&mut comments);
                        self.normalize(&mut statement);
                        for statement in self.convert(statement) {
                            let (words, source) = (words.clone(), source.clone());
                            loaded.push(Loaded { statement, is_filled_in: false, words, source });
                        }
                    }
                    Err(rejected) => {
                        failed = true;
                        if let Rejected::Because(_, message) = rejected {
                            self.messages.push(*message);
                        }
                    }
                },
            }
        }
        if failed { Err(Rejected::Reported) } else { Ok(loaded) }
    }

    /// The objects of a document, which is upgraded first if its schema is older than that of the draft.
    pub(super) fn parse_xml(&mut self, file: &str, text: &str) -> Result<Vec<Loaded>> {
        let root = cib::parse(text).map_err(|e| {
            format!("{file}:{}:{}: the XML cannot be parsed: {}", e.line, e.column, e.message)
        })?;
        let mut document = match root.name() {
            "configuration" => Element::new("cib").with_child(root),
            "cib" => root,
            other => {
                let text = format!("{file}: expected a <cib> or <configuration>, found <{other}>");
                return Err(text.into());
            }
        };
        if self.draft.now.schema() >= SchemaVersion(3, 0) && needs_upgrade(&document) {
            let schema = document.attr("validate-with").unwrap_or_default().to_string();
            document = upgrade(&document).map_err(|e| format!("{file}: {e}"))?;
            let text = format!("{file} has the schema {schema}; it is upgraded to the current one");
            self.messages.push(Message::info(text));
        }
        let configuration = Configuration::new(&document);
        self.draft.imported.extend(configuration.objects().iter().map(|object| object.id.into()));

        let source = Rc::new(Source { name: Some(file.to_string()), text: String::new() });
        let is_filled_in = text.lines().take(2).any(|line| line == LITERAL_DOCUMENT);
        let mut loaded = Vec::new();
        for o in configuration.objects().iter().filter(|o| o.parent.is_none()) {
            let statement = Statement::of_element(o.kind, o.element, Reference::unplaced(o.id));
            for statement in self.convert(statement) {
                loaded.push(Loaded {
                    source: source.clone(),
                    is_filled_in,
                    ..Loaded::unplaced(statement)
                });
            }
        }
        Ok(loaded)
    }

    /// Adds or replaces objects, each after those that it can refer to.
    pub(super) fn put(&mut self, loaded: Vec<Loaded>, merge: bool) -> Result<()> {
        self.put_with(loaded, &mut |now, statement| now.replace(statement, merge))
    }

    /// The same; `change` takes the statements for the objects that exist.
    pub(super) fn put_with(
        &mut self,
        mut loaded: Vec<Loaded>,
        change: &mut dyn FnMut(&mut Configuration, Statement) -> configuration::Result<Added>,
    ) -> Result<()> {
        loaded.sort_by_key(|l| l.statement.kind.rank());
        let marks = self.fill_in_all(&mut loaded)?;
        self.release_moved_members(&loaded, &[]);
        for mut item in loaded {
            item.take_node_id(&self.draft.now);
            let (place, id) = (item.place(), item.id());
            let Loaded { mut statement, words, source, .. } = item;
            self.refuse_missing(&statement, &source, true)?;
            self.unmask(&mut statement, &words, &source)?;
            let now = &mut self.draft.now;
            let exists = match statement.kind {
                Kind::Node => now.find_node(&id).is_some(),
                Kind::Monitor => false,
                _ => now.find(&id).is_some_and(|o| o.kind != Kind::Node),
            };
            let added = if exists { change(now, statement) } else { now.add(statement) };
            let added = added.map_err(|e| refused(&e, place))?;
            self.draft.remember(&added.id, &words, &source);
            self.messages.extend(consequences(&added.consequences));
        }
        self.mark(marks, false);
        Ok(())
    }

    fn fill_in_all(&mut self, loaded: &mut [Loaded]) -> Result<Marks> {
        let mut marks = Marks::new();
        for item in loaded {
            marks.append(&mut item.fill_in(self, Unreadable::Tolerated)?);
        }
        Ok(marks)
    }
}

/// The IDs of the loaded objects, except nodes: a remote node has the name of its connection resource.
pub(super) fn distinct_names(loaded: &[Loaded]) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for item in loaded.iter().filter(|l| l.statement.kind != Kind::Node) {
        let kind = item.statement.kind;
        if !names.insert(item.id()) && !kind.is_set() && kind != Kind::Monitor {
            let first =
                loaded.iter().find(|it| it.id() == item.id() && it.statement.kind != Kind::Node);
            let other = first
                .and_then(|it| it.source.name.as_ref())
                .filter(|it| Some(*it) != item.source.name.as_ref());
            let message = Message::error(match other {
                Some(file) => format!("{} is already defined in {file}", item.id()),
                None => format!("the file defines {} twice", item.id()),
            });
            return Err(message.at(item.place()).into());
        }
    }
    Ok(names)
}

/// Adds the IDs of the members that are defined within their containers, as in XML.
pub(super) fn with_embedded(mut names: BTreeSet<String>, loaded: &[Loaded]) -> BTreeSet<String> {
    let embedded = loaded.iter().flat_map(|item| &item.statement.embedded);
    let members = embedded.flat_map(Element::descendants).filter(|part| is_member(part));
    names.extend(members.filter_map(Element::id).map(String::from));
    names
}

/// Sorts the loaded sets that compete for a value as they are in `before`, because their order decides it, and `show`
/// lists them by ID. Returns a note if the file has another order.
fn keep_order_of_sets(before: &Configuration, loaded: &mut [Loaded]) -> Option<Message> {
    let objects = before.objects();
    let competing = kinds_with_competing_sets(&objects);
    let rank = |item: &Loaded| {
        let (kind, id) = (item.statement.kind, item.id());
        let is_same = |object: &Object<'_>| object.kind == kind && object.id == id;
        competing.contains(&kind).then(|| objects.iter().position(is_same))?
    };

    let places: Vec<usize> = (0..loaded.len()).filter(|&at| rank(&loaded[at]).is_some()).collect();
    let mut moved = BTreeSet::new();
    for (done, &place) in places.iter().enumerate() {
        let kind = loaded[place].statement.kind;
        let rest = places[done..].iter().copied().filter(|&at| loaded[at].statement.kind == kind);
        let earliest = rest.min_by_key(|&at| rank(&loaded[at])).unwrap_or(place);
        if earliest != place {
            loaded.swap(place, earliest);
            moved.extend([loaded[place].id(), loaded[earliest].id()]);
        }
    }

    let ids = Vec::from_iter(moved).join(", ");
    let note = Message::info(format!("{ids} keep their present order, which decides their values"));
    (!ids.is_empty()).then(|| note.help("to put a set last, delete it and define it again"))
}

/// Sorts the pairs of a loaded set as they were in the set that it replaces. New pairs come last.
pub(super) fn keep_order(before: &Configuration, item: &mut Loaded) {
    let kind = item.statement.kind;
    let Some(old) = before.find(&item.id()).filter(|o| o.kind == kind && kind.is_set()) else {
        return;
    };
    let names: Vec<Option<&str>> = old.element.children().map(|p| p.attr("name")).collect();
    let rank = |c: &Child| match c {
        Child::Element(e) if e.name() == "nvpair" => {
            names.iter().position(|n| *n == e.attr("name")).unwrap_or(usize::MAX)
        }
        _ => 0,
    };
    item.statement.element.nodes_mut().sort_by_key(rank);
}
