//! Where each object of a configuration is, so that finding one takes no longer the more there are.
//!
//! The index is made when something is looked for. It follows what happens often: new objects, and
//! resources that move into a container or go. After anything else it is [forgotten](Index::forget) and
//! made anew. Nodes are not in it: there are few, and a resource may have the name of one.

use std::cell::{Cell, OnceCell};
use std::collections::HashMap;
use std::rc::Rc;

use crm_core::cib::{Child, Element};

use crate::{Kind, is_member};

use super::{Object, references};

/// The index of one `configuration` element; empty until it is asked.
#[derive(Debug, Default)]
pub(super) struct Index {
    known: OnceCell<Known>,
}

/// A copy makes its own when it is asked: most are never asked.
impl Clone for Index {
    fn clone(&self) -> Index {
        Index::default()
    }
}

#[derive(Debug, Default)]
struct Known {
    places: HashMap<Rc<str>, Place>,
    sections: Vec<Rc<Section>>,
    /// Constraints and tags by what they refer to. They may have ceased to.
    users: HashMap<Rc<str>, Vec<Rc<str>>>,
}

#[derive(Debug)]
struct Place {
    section: Rc<Section>,
    /// Its position in the section when that was noted; what went since has moved it.
    at: Cell<usize>,
    /// The container it is a member of; the position is of no use then.
    holder: Option<Rc<str>>,
}

#[derive(Debug)]
struct Section {
    name: Box<str>,
    /// How far the object that was found last had moved. Its neighbours have moved about as far.
    shift: Cell<isize>,
}

impl Index {
    fn known(&self, root: &Element) -> &Known {
        self.known.get_or_init(|| {
            let mut known = Known::default();
            for section in root.children().filter(|s| s.name() != "nodes") {
                let of = known.section(section.name());
                for (at, child) in section.nodes().iter().enumerate() {
                    if let Child::Element(e) = child {
                        known.note(e, &of, at, &[], false);
                    }
                }
            }
            known
        })
    }

    /// The object of this name; the first one if a document has several.
    pub(super) fn find<'a>(&self, root: &'a Element, id: &str) -> Option<Object<'a>> {
        self.known(root).find(root, id)
    }

    /// The section and the position of the element that is the object or contains it.
    pub(super) fn outermost(&self, root: &Element, id: &str) -> Option<(String, usize)> {
        let known = self.known(root);
        let mut id = id;
        while let Some(holder) = &known.places.get(id)?.holder {
            id = holder;
        }
        let place = known.places.get(id)?;
        let section = root.child(&place.section.name)?;
        Some((section.name().to_string(), known.position(place, section, id)?))
    }

    /// The names of constraints and tags that refer to an object, or did once.
    pub(super) fn users(&self, root: &Element, id: &str) -> Vec<String> {
        let users = self.known(root).users.get(id).into_iter().flatten();
        let mut names: Vec<String> = Vec::new();
        for name in users {
            if !names.iter().any(|n| **n == **name) {
                names.push(name.to_string());
            }
        }
        names
    }

    /// An element was put at a position of a section.
    pub(super) fn added(&mut self, element: &Element, section: &str, at: usize) {
        if let Some(known) = self.known.get_mut() {
            let section = known.section(section);
            known.note(element, &section, at, &[], true);
        }
    }

    /// A constraint or tag has changed.
    pub(super) fn changed(&mut self, element: &Element) {
        if let Some(known) = self.known.get_mut() {
            known.refer(element);
        }
    }

    /// An object is gone.
    pub(super) fn removed(&mut self, id: &str) {
        if let Some(known) = self.known.get_mut() {
            known.places.remove(id);
        }
    }

    /// Much has changed.
    pub(super) fn forget(&mut self) {
        self.known.take();
    }
}

impl Known {
    fn section(&mut self, name: &str) -> Rc<Section> {
        if let Some(known) = self.sections.iter().find(|s| *s.name == *name) {
            return known.clone();
        }
        let new = Rc::new(Section { name: name.into(), shift: Cell::new(0) });
        self.sections.push(new.clone());
        new
    }

    /// Notes an element, which is in the `containers`, and its members. A name that is known stays where
    /// it is, unless it has `moved`. Nothing is in itself, whatever a broken document says.
    fn note(
        &mut self,
        element: &Element,
        section: &Rc<Section>,
        at: usize,
        containers: &[Rc<str>],
        moved: bool,
    ) {
        let Some(kind) = Kind::from_element(element.name(), &section.name) else { return };
        let Some(id) = element.id().map(Rc::<str>::from) else { return };
        let place = Place {
            section: section.clone(),
            at: Cell::new(at),
            holder: containers.last().cloned(),
        };
        if !containers.contains(&id) && (moved || !self.places.contains_key(&id)) {
            self.places.insert(id.clone(), place);
        }
        self.refer(element);
        if kind.is_container() {
            let containers: Vec<Rc<str>> = containers.iter().cloned().chain([id]).collect();
            for member in element.children().filter(|c| is_member(c)) {
                self.note(member, section, at, &containers, moved);
            }
        }
    }

    fn refer(&mut self, element: &Element) {
        let Some(id) = element.id() else { return };
        let named: Vec<&str> = match element.name() {
            "tag" => element.children().filter_map(Element::id).collect(),
            name if name.starts_with("rsc_") => references(element),
            _ => return,
        };
        let id: Rc<str> = id.into();
        for name in named {
            self.users.entry(name.into()).or_default().push(id.clone());
        }
    }

    fn find<'a>(&self, root: &'a Element, id: &str) -> Option<Object<'a>> {
        let place = self.places.get(id)?;
        let (element, parent) = match &place.holder {
            Some(holder) => {
                let parent = self.find(root, holder)?.element;
                let member = parent.children().find(|c| is_member(c) && c.id() == Some(id))?;
                (member, Some(parent))
            }
            None => {
                let section = root.child(&place.section.name)?;
                match section.nodes().get(self.position(place, section, id)?)? {
                    Child::Element(element) => (&**element, None),
                    Child::Comment(_) | Child::Text(_) => return None,
                }
            }
        };
        let kind = Kind::from_element(element.name(), &place.section.name)?;
        Some(Object { kind, id: element.id()?, element, parent })
    }

    /// Where in its section the element is now. It is looked for around the place where it should be; if
    /// it has moved further, the places of all are noted anew.
    fn position(&self, place: &Place, section: &Element, id: &str) -> Option<usize> {
        const NEAR: usize = 16;
        let nodes = section.nodes();
        let is =
            |at: &usize| matches!(nodes.get(*at), Some(Child::Element(e)) if e.id() == Some(id));
        let (noted, shift) = (place.at.get(), &place.section.shift);
        let guess = noted.saturating_add_signed(shift.get());
        let around = (0..=NEAR).flat_map(|by| [guess.checked_sub(by), guess.checked_add(by)]);
        if let Some(found) = around.flatten().find(is) {
            shift.set(found.cast_signed().saturating_sub(noted.cast_signed()));
            return Some(found);
        }
        for (at, child) in nodes.iter().enumerate().rev() {
            if let Child::Element(e) = child
                && let Some(place) = e.id().and_then(|id| self.places.get(id))
            {
                place.at.set(at);
            }
        }
        shift.set(0);
        Some(place.at.get()).filter(is)
    }
}

#[cfg(test)]
mod tests {
    use crm_core::cib::parse;

    use super::*;

    #[test]
    fn what_has_moved_is_found_and_what_is_gone_is_not() {
        let text = "<configuration><nodes><node id='n'/></nodes><resources><primitive id='a'/>\
            <clone id='k'><group id='g'><primitive id='b'/></group></clone><primitive id='c'/>\
            </resources><constraints><rsc_location id='l' rsc='c'/></constraints>\
            <tags><tag id='t'><obj_ref id='c'/></tag></tags></configuration>";
        let mut root = parse(text).unwrap();
        let mut index = Index::default();
        let parent = |index: &Index, root: &Element, id: &str| {
            let found = index.find(root, id).unwrap();
            found.parent.and_then(Element::id).map(str::to_string)
        };
        assert_eq!(parent(&index, &root, "b").as_deref(), Some("g"));
        assert_eq!(index.outermost(&root, "b"), Some(("resources".into(), 1)));
        assert_eq!(index.users(&root, "c"), ["l", "t"]);
        assert!(index.find(&root, "n").is_none());

        let resources = root.child_mut("resources").unwrap();
        resources.nodes_mut().remove(0);
        index.removed("a");
        assert!(index.find(&root, "a").is_none());
        assert_eq!(index.outermost(&root, "c"), Some(("resources".into(), 1)));
        let new = Element::new("primitive").with("id", "d");
        root.child_mut("resources").unwrap().push(new.clone());
        index.added(&new, "resources", 2);
        assert_eq!(parent(&index, &root, "d"), None);

        for _ in 0..100 {
            root.child_mut("resources").unwrap().nodes_mut().insert(0, Child::Comment("".into()));
        }
        assert_eq!(index.outermost(&root, "c"), Some(("resources".into(), 101)));
    }
}
