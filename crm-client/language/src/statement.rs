//! What one statement of the language says.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use crm_core::cib::Element;

use super::input::{Class, Expect, Input, Res, word};
use super::token::Word;
use super::vocabulary::Kind;

/// A name that a statement refers to, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// The name.
    pub id: String,
    /// Where it stands, in bytes of the source.
    pub span: Range<usize>,
}

impl Reference {
    /// A name that stands in no text.
    pub fn unplaced(id: &str) -> Reference {
        Reference { id: id.to_string(), span: 0..0 }
    }
}

/// Ids that `$id-ref=` names; shared by the parsers of one statement.
#[derive(Clone, Debug, Default)]
pub struct References(Rc<RefCell<Vec<String>>>);

impl References {
    /// Notes an `$id-ref`.
    pub fn id_ref(&self, id: &str) {
        self.0.borrow_mut().push(id.to_string());
    }

    /// The ids that were noted.
    pub fn take(&self) -> Vec<String> {
        self.0.borrow_mut().split_off(0)
    }
}

/// What a statement defines. Automatic ids are not in the element yet: see
/// [`assign`](super::ids::assign).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// The kind of object.
    pub kind: Kind,
    /// Its name, if the statement gives one.
    pub id: Option<Reference>,
    /// The element, without members.
    pub element: Element,
    /// The resources that a container holds, in order; the resource of a `monitor`.
    pub members: Vec<Reference>,
    /// Members that came with their definition, in an `xml` statement.
    pub embedded: Vec<Element>,
    /// Resources (nodes, roles) that the element refers to.
    pub references: Vec<Reference>,
    /// Ids named by `$id-ref=`.
    pub id_refs: Vec<String>,
    /// Where the statement stands.
    pub span: Range<usize>,
    /// The comment lines directly before it.
    pub comments: Vec<String>,
    /// An old notation that still works, and what to write instead.
    pub deprecated: Option<String>,
}

impl Statement {
    /// A statement with nothing but its element.
    pub fn new(kind: Kind, element: Element) -> Statement {
        Statement {
            kind,
            id: None,
            element,
            members: Vec::new(),
            embedded: Vec::new(),
            references: Vec::new(),
            id_refs: Vec::new(),
            span: 0..0,
            comments: Vec::new(),
            deprecated: None,
        }
    }

    /// A statement that says what an element says. Its members are named where the element is.
    pub fn of_element(kind: Kind, element: &Element, name: Reference) -> Statement {
        let mut frame = element.clone();
        frame.retain(|c| !is_member(c));
        let mut statement = Statement::new(kind, frame);
        statement.embedded = element.children().filter(|c| is_member(c)).cloned().collect();
        let ids = statement.embedded.iter().filter_map(Element::id);
        let named = |id: &str| Reference { id: id.to_string(), span: name.span.clone() };
        statement.members = ids.map(named).collect();
        statement.id = Some(name);
        statement
    }

    /// The same statement with a name.
    #[must_use]
    pub fn named(mut self, id: &Word) -> Statement {
        self.id = Some(reference(id));
        self
    }
}

/// A word as a reference.
pub fn reference(word: &Word) -> Reference {
    Reference { id: word.text.clone(), span: word.span.clone() }
}

/// The name of an object that is defined here; `id=name` is accepted for it.
pub fn new_id(input: Input<'_>) -> Res<'_, Word> {
    word(Expect::NewId, Class::Id, |w| {
        let name = w.text.strip_prefix("id=").unwrap_or(&w.text);
        is_identifier(name).then(|| Word { text: name.to_string(), ..w.clone() })
    })(input)
}

/// A name in general: no `=`, begins with a letter, a digit or one of `_#$-`.
pub fn is_identifier(name: &str) -> bool {
    let first = name.chars().next();
    first.is_some_and(|c| c.is_alphanumeric() || "_#$-".contains(c)) && !name.contains('=')
}

/// A name that an object can have: references are written with it.
pub fn is_object_id(name: &str) -> bool {
    let first = name.chars().next();
    first.is_some_and(|c| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_alphanumeric() || "_.-".contains(c))
}

/// True if a word can refer to a resource or another object.
pub fn is_reference_name(name: &str) -> bool {
    let first = name.chars().next();
    first.is_some_and(|c| c.is_alphabetic() || "_#$".contains(c)) && !name.contains('=')
}

/// The name of a resource that exists.
pub fn resource_name(input: Input<'_>) -> Res<'_, &Word> {
    word(Expect::Resource, Class::Reference, |w| is_reference_name(&w.text).then_some(w))(input)
}

/// True for a resource inside a container.
pub fn is_member(e: &Element) -> bool {
    matches!(e.name(), "primitive" | "group" | "clone" | "master" | "bundle")
}

/// Why a text cannot stand in a document: XML has no way to say control characters.
pub fn unfit(text: &str) -> Option<String> {
    let bad = |c: &char| {
        c.is_ascii_control() && !matches!(c, '\t' | '\n' | '\r' | '\u{7f}')
            || matches!(c, '\u{fffe}' | '\u{ffff}')
    };
    let c = text.chars().find(bad)?;
    Some(format!("the character U+{:04X} is not allowed in a configuration", u32::from(c)))
}
