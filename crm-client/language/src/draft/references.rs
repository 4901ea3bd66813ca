//! References to secrets in statements: filling them in, and keeping them [declared](crm_core::redact::declared).

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::redact::declared;

use super::{Editing, Result};
use crate::message::{Message, Place};
use crate::secrets::name;
pub use crate::written::Secret;
use crate::written::{Saved, has_reference, has_syntax, substitute};
use crate::{MASK, Statement, is_member};

/// Reads a secret to which the named file refers, or tells why it cannot.
pub type SecretReader = fn(&str, Secret<'_>) -> std::result::Result<String, String>;

/// What becomes of a reference that cannot be read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unreadable {
    Refused,
    /// The value in force stays, or else the text of the reference.
    Tolerated,
    /// The value in force stays, or else a placeholder.
    NotCompared,
}

/// Where a statement stands.
pub(super) struct Origin<'a> {
    pub file: Option<&'a str>,
    pub place: Option<Place>,
}

/// Declarations, by the object, name and value that they are for.
pub(super) type Marks = BTreeMap<[String; 3], String>;

/// Visits the pairs and recipients of an object and its members, each with the name of its own object.
pub fn visit_values(
    element: &mut Element,
    object: &str,
    visit: &mut dyn FnMut(&mut Element, &str),
) {
    if declared::has_value(element) {
        visit(element, object);
    }
    let is_section = crate::Kind::Property.section() == element.name()
        || matches!(
            element.name(),
            "nodes" | "resources" | "rsc_defaults" | "op_defaults" | "alerts"
        );
    for child in element.children_mut() {
        let own = child
            .attr("uname")
            .or(child.id())
            .filter(|_| is_section || is_member(child))
            .unwrap_or(object)
            .to_string();
        visit_values(child, &own, visit);
    }
}

fn key(pair: &Element, object: &str) -> [String; 3] {
    [object, name(pair), pair.attr("value").unwrap_or_default()].map(String::from)
}

/// The declarations of a configuration.
pub(super) fn marks(configuration: &Element) -> Marks {
    let mut all = Marks::new();
    if configuration.descendants().any(declared::is_marked) {
        visit_values(&mut configuration.clone(), "", &mut |pair, object| {
            all.extend(declared::declaration(pair).map(|it| (key(pair, object), it)))
        });
    }
    all
}

impl Editing<'_> {
    /// Replaces the references of a statement with their values. Returns what [`mark`](Self::mark) needs once it is added.
    pub(super) fn fill_in(
        &mut self,
        statement: &mut Statement,
        origin: &Origin<'_>,
        unreadable: Unreadable,
    ) -> Result<Marks> {
        let (mut marks, mut failure) = (Marks::new(), None);
        // As in `visit_values`, a node goes by its name.
        let id = statement
            .element
            .attr("uname")
            .or(statement.id.as_ref().map(|name| name.id.as_str()))
            .or(statement.kind.default_id())
            .unwrap_or_default()
            .to_string();
        let members =
            statement.embedded.iter_mut().map(|it| (it.id().unwrap_or_default().to_string(), it));
        for (id, element) in members
            .chain([(id, &mut statement.element)])
            .filter(|(_, it)| it.descendants().any(has_syntax))
        {
            visit_values(element, &id, &mut |pair, object| match self
                .value_of(pair, object, origin, unreadable)
            {
                Ok(None) => {}
                Ok(Some(value)) => {
                    let written = pair.attr("value").unwrap_or_default().to_string();
                    let is_secret = has_reference(&written) && !declared::is_address(&value);
                    pair.set_attr("value", value);
                    if is_secret {
                        let saved = Saved::parse(&written).map(|saved| saved.declaration);
                        marks.insert(key(pair, object), saved.unwrap_or(&written).into());
                    }
                }
                Err(why) => failure = Some(format!("{object}: {}: {why}", name(pair))),
            });
        }
        failure.map_or(Ok(marks), |text| Err(Message::error(text).at(origin.place.clone()).into()))
    }

    /// None if the value stays as it is written.
    fn value_of(
        &mut self,
        pair: &Element,
        object: &str,
        origin: &Origin<'_>,
        unreadable: Unreadable,
    ) -> std::result::Result<Option<String>, String> {
        let Some(written) = pair.attr("value").filter(|_| has_syntax(pair)) else {
            return Ok(None);
        };
        if let Some(saved) = Saved::parse(written) {
            return Ok(Some(saved.value.into()));
        }

        let (start, name) = (&self.draft.start, name(pair));
        let old = start.find(object).or(start.find_node(object));
        let old = Vec::from_iter(
            old.iter()
                .flat_map(|it| it.element.descendants())
                .filter(|it| declared::has_value(it) && self::name(it) == name),
        );
        let is_same = |it: &&&Element| declared::declaration(it).as_deref() == Some(written);
        let in_force = old
            .iter()
            .find(is_same)
            .or(old.first().filter(|_| old.len() == 1))
            .and_then(|it| it.attr("value"));
        let mut warn = |text: String| {
            self.messages
                .push(Message::warning(format!("{object}: {name} {text}")).at(origin.place.clone()))
        };
        // Such a text comes from the cluster, where a user with fewer rights may have put it.
        if unreadable == Unreadable::Tolerated
            && old.iter().any(|it| it.attr("value") == Some(written))
        {
            if has_reference(written) {
                warn(format!("has the text {written} as its value; 'crm apply' fills it in"));
            }
            return Ok(None);
        }
        let file = origin.file.unwrap_or_default();
        match substitute(written, |secret| (self.draft.read_secret)(file, secret)) {
            Ok(value) => {
                let is_new = |value: &str| old.iter().all(|it| it.attr("value") != Some(value));
                if has_reference(written) && value.trim() != value && is_new(&value) {
                    warn(format!(
                        "begins or ends with white space, which is kept; check {written}"
                    ));
                }
                Ok(Some(value).filter(|value| value != written))
            }
            Err(why) if unreadable == Unreadable::Refused => Err(why),
            Err(why) if unreadable == Unreadable::NotCompared => {
                warn(format!("is not compared: {why}"));
                Ok(Some(in_force.map_or_else(|| MASK.replace('*', "?"), String::from)))
            }
            Err(why) => {
                warn(
                    in_force.map_or(format!("gets the text {written} as its value: {why}"), |_| {
                        format!("keeps its value: {why}")
                    }),
                );
                Ok(in_force.map(String::from))
            }
        }
    }

    /// Marks the values that were just declared, and those that were before and have lost their IDs. With `is_complete`,
    /// no other value stays marked.
    pub(super) fn mark(&mut self, mut new: Marks, is_complete: bool) {
        let mut all = marks(self.draft.start.root());
        all.append(&mut new);
        if all.is_empty() {
            return;
        }
        self.draft.now.edit(|root| {
            let mut ids = BTreeMap::new();
            visit_values(root, "", &mut |pair, object| {
                let declaration = all.get(&key(pair, object));
                if declaration.is_some() || is_complete && declared::is_marked(pair) {
                    declared::mark(pair, declaration.map(String::as_str));
                    ids.extend(
                        pair.id().map(|id| (declared::plain_id(id).to_string(), id.to_string())),
                    );
                }
            });
            visit_values(root, "", &mut |pair, _| {
                if let Some(id) = pair.attr("id-ref").and_then(|it| ids.get(declared::plain_id(it)))
                {
                    pair.set_attr("id-ref", id);
                }
            });
        });
    }
}
