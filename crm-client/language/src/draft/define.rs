//! Parsing one statement and adding it to a draft.

use std::collections::BTreeMap;
use std::rc::Rc;

use crm_core::cib::Element;

use super::references::{Origin, Unreadable};
use super::{Editing, Result, consequences, refused};
use crate::agents::default_provider;
use crate::check::About;
use crate::configuration::Configuration;
use crate::message::{Message, Place, Severity, Source};
use crate::notation::convert;
use crate::slips::{self, Slip};
use crate::{Kind, MASK, Notes, SchemaVersion, Statement, Word, World, parse, secrets};

/// What the grammar needs to know about a draft.
struct DraftWorld<'a> {
    configuration: &'a Configuration,
    providers: BTreeMap<String, String>,
}

impl World for DraftWorld<'_> {
    fn provider(&self, agent_type: &str) -> String {
        self.providers.get(agent_type).cloned().unwrap_or_else(|| "heartbeat".into())
    }

    fn nodes(&self) -> Vec<String> {
        self.configuration.node_names()
    }

    fn schema(&self) -> SchemaVersion {
        self.configuration.schema()
    }
}

impl Editing<'_> {
    /// Parses one statement.
    ///
    /// # Errors
    /// A syntax error.
    pub fn parse(&mut self, words: &[Word], source: &Rc<Source>) -> Result<Statement> {
        let mut providers = BTreeMap::new();
        let defines = words.first().is_some_and(|w| {
            matches!(&*w.text.to_lowercase(), "primitive" | "rsc_template" | "resource")
        });
        if let Some(agent) = words.get(2).filter(|_| defines) {
            let kind = agent.text.strip_prefix("ocf:").unwrap_or(&agent.text);
            if !kind.contains(':') && !kind.starts_with('@') {
                // Listings leave this provider out, whichever agents this machine has.
                let id = words[1].text.as_str();
                let is_listed = self.draft.now.find_resource(id).is_some_and(|it| {
                    it.element.attr("type") == Some(kind)
                        && it.element.attr("provider") == Some("heartbeat")
                });
                if !is_listed {
                    providers.insert(kind.to_string(), default_provider(self.agents, kind));
                }
            }
        }
        let world = DraftWorld { configuration: &self.draft.now, providers };
        let at = |span| Some(Place { source: source.clone(), span });
        let warning = |slip: Slip| Message::warning(slip.text).at(at(slip.span)).help(slip.help);
        self.messages.extend(slips::typographic_quotes(words).map(warning));

        let mut statement = parse(words, &world, &Notes::default()).map_err(|fault| {
            // The grammar's own message would quote the secret.
            match slips::detached(words).find(|value| value.word.span == fault.span) {
                Some(value) => Message { severity: Severity::Error, ..warning(value.slip()) },
                None => Message::error(fault.message).at(at(fault.span)),
            }
        })?;

        let id = statement.id.as_ref().map_or("", |reference| &reference.id);
        let existing = self.draft.now.find(id).map(|object| object.element);
        let mut found = Vec::new();
        for value in slips::detached(words) {
            if value.conceal(&mut statement.element) {
                found.push(value.slip());
            }
        }
        found.extend(slips::misplaced(words, &statement, existing));

        // A file with an older schema keeps such words, as it does with crmsh.
        let is_strict = self.is_live || self.draft.now.schema() >= SchemaVersion(4, 0);
        if is_strict && !self.force {
            let first =
                found.into_iter().next().or_else(|| slips::stray(words, &statement, existing));
            if let Some(slip) = first {
                return Err(Message { severity: Severity::Error, ..warning(slip) }.into());
            }
        } else {
            self.messages.extend(found.into_iter().map(warning));
        }

        self.warn_of_foreign_node(&statement, source);
        Ok(statement)
    }

    /// The listing of another cluster begins with its nodes.
    fn warn_of_foreign_node(&mut self, statement: &Statement, source: &Rc<Source>) {
        let is_member =
            statement.kind == Kind::Node && statement.element.attr("type") != Some("remote");
        let Some(name) = statement.element.attr("uname").filter(|_| is_member && self.is_live)
        else {
            return;
        };
        if self.draft.now.all_node_names().iter().any(|known| known.eq_ignore_ascii_case(name)) {
            return;
        }

        let place = Place { source: source.clone(), span: statement.span.clone() };
        let text = format!("{name} is not a node of this cluster, so its entry will stay offline");
        let help = format!(
            "'crm cluster join' on that machine adds it; 'crm node delete {name}' removes the entry"
        );
        self.messages.push(Message::warning(text).at(Some(place)).help(help));
    }

    /// Converts a statement in older notation for the schema in use, and reports each conversion.
    pub fn convert(&mut self, statement: Statement) -> Vec<Statement> {
        let converted = convert(statement, self.draft.now.schema());
        self.messages.extend(converted.messages);
        converted.statements
    }

    /// Renames a parameter `a-b` to `a_b` if the agent has only the latter, unless the resource has the former already.
    pub fn normalize(&mut self, statement: &mut Statement) {
        let e = &statement.element;
        let mut pairs = e.children_named("instance_attributes").flat_map(Element::children);
        if !pairs.any(|pair| pair.attr("name").is_some_and(|name| name.contains('-'))) {
            return;
        }
        drop(pairs);
        let (Some(class), Some(kind)) = (e.attr("class"), e.attr("type")) else { return };
        let Some(metadata) = self.agents.metadata(class, e.attr("provider"), kind) else { return };
        let id = e.id().unwrap_or_default().to_string();
        for set in statement.element.children_mut().filter(|c| c.name() == "instance_attributes") {
            for pair in set.children_mut() {
                let Some(name) = pair.attr("name").map(str::to_string) else { continue };
                let other = name.replace('-', "_");
                if metadata.parameter(&name).is_none()
                    && metadata.parameter(&other).is_some()
                    && self.draft.now.value(&id, "instance_attributes", &name).is_none()
                {
                    pair.set_attr("name", other);
                }
            }
        }
    }

    /// Adds a new object, and returns its ID.
    ///
    /// # Errors
    /// The ID is taken, a member is missing, or a masked value has no counterpart in force.
    pub fn add(
        &mut self,
        mut statement: Statement,
        words: &[Word],
        source: &Rc<Source>,
    ) -> Result<String> {
        // At the prompt and on the command line, an unknown member is a typing error. A running cluster would start the
        // other members without it.
        let is_strict = source.name.is_none() || (self.is_live && !self.force);
        self.refuse_missing(&statement, source, is_strict)?;
        let origin = Origin { file: source.name.as_deref(), place: None };
        let marks = self.fill_in(&mut statement, &origin, Unreadable::Tolerated)?;
        // As with other errors of a definition, the object stays in the draft, and a forced commit keeps it.
        let unmasked = self.unmask(&mut statement, words, source);
        let place =
            statement.id.as_ref().map(|id| Place { source: source.clone(), span: id.span.clone() });
        let added = self.draft.now.add(statement).map_err(|e| refused(&e, place))?;
        self.draft.remember(&added.id, words, source);
        // A listing has no marks, neither on masked values nor in references to pairs.
        let may_lack_mark = |word: &Word| word.text.contains(MASK) || word.text.starts_with('@');
        if !marks.is_empty() || words.iter().any(may_lack_mark) {
            self.mark(marks, false);
        }
        for missing in &added.missing {
            let text = format!("{} refers to missing object {missing}; it is left out", added.id);
            let about = About::Word(missing.clone());
            let place = self.draft.definitions.place_of(&added.id, Some(&about));
            self.messages.push(Message::error(text).at(place));
        }
        self.messages.extend(consequences(&added.consequences));
        unmasked.map(|()| added.id)
    }

    /// Refuses a container with members that do not exist. Unless `strict`, it is accepted as in crmsh, provided
    /// that no missing name resembles that of a resource.
    pub(super) fn refuse_missing(
        &mut self,
        statement: &Statement,
        source: &Rc<Source>,
        strict: bool,
    ) -> Result<()> {
        if !statement.kind.is_container() {
            return Ok(());
        }
        let missing = self.draft.now.missing_members(statement);
        if !strict && missing.iter().all(|(_, near)| near.is_none()) {
            return Ok(());
        }
        let owner = statement.id.as_ref().map(|i| i.id.as_str()).unwrap_or_default();
        let mut faults = missing.into_iter().map(|(member, near)| {
            let near = near.map(|n| format!("; did you mean '{n}'?")).unwrap_or_default();
            let text = format!("{owner} refers to missing object {}{near}", member.id);
            Message::error(text).at(Some(Place { source: source.clone(), span: member.span }))
        });
        let Some(first) = faults.next() else { return Ok(()) };
        self.messages.extend(faults);
        Err(first.into())
    }

    /// Replaces the masked values of a statement, which may have been copied from a listing, with those in force.
    pub(super) fn unmask(
        &self,
        statement: &mut Statement,
        words: &[Word],
        source: &Rc<Source>,
    ) -> Result<()> {
        let members = statement.embedded.iter_mut();
        let members = members.filter_map(|it| Some((Kind::from_element(it.name(), "")?, it)));
        let outcome = members
            .chain([(statement.kind, &mut statement.element)])
            .try_for_each(|(kind, it)| secrets::unmask(kind, it, &self.draft.start, self.hidden));
        let Err(name) = outcome else { return Ok(()) };
        let id = statement.id.as_ref().map_or("", |it| &it.id);
        let text = format!(
            "{id}: the value of {name} is masked, and there is none in force that it clearly stands for"
        );
        let word = words.iter().find(|word| word.text.contains(&name) && word.text.contains(MASK));
        let place = word.map(|word| Place { source: source.clone(), span: word.span.clone() });
        Err(Message::error(text).at(place).help("give the value itself").into())
    }
}
