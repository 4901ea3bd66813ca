//! Finding a child among a thousand by its tag or ID, or finding that it is missing, without reading all the others.

use std::fmt;
use std::sync::OnceLock;

use super::element::{Child, Element};
use crate::interner::place;

/// Lists up to this length are simply searched.
const SHORT: usize = 16;

/// Belongs to one list of children, and is built by the first search in it. It is no part of an element's value.
#[derive(Clone, Default)]
pub(super) struct Index(OnceLock<Box<Table>>);

/// One byte of the hashes of each child's tag and ID.
#[derive(Clone)]
struct Table {
    tags: Vec<u8>,
    ids: Vec<u8>,
    /// The child that was last borrowed mutably. Its hashes may be outdated.
    borrowed: Option<usize>,
}

fn hash(text: &str) -> u8 {
    place(text).to_le_bytes()[0]
}

fn hashes(child: &Child) -> (u8, u8) {
    match child {
        Child::Element(element) => (hash(element.name()), element.id().map_or(0, hash)),
        Child::Comment(_) | Child::Text(_) => (0, 0),
    }
}

impl Index {
    /// The position of the first element with this tag and, if given, this ID.
    pub(super) fn find(&self, children: &[Child], tag: &str, id: Option<&str>) -> Option<usize> {
        let is_wanted = |it: &Element| it.name() == tag && (id.is_none() || it.id() == id);
        let matches = |at: &usize| matches!(&children[*at], Child::Element(it) if is_wanted(it));
        if children.len() <= SHORT {
            return (0..children.len()).find(matches);
        }
        let table = self.0.get_or_init(|| {
            let (tags, ids) = children.iter().map(hashes).unzip();
            Box::new(Table { tags, ids, borrowed: None })
        });
        let (text, column) = id.map_or((tag, &table.tags), |id| (id, &table.ids));
        let first = memchr::memchr_iter(hash(text), column).find(matches);
        first.into_iter().chain(table.borrowed.filter(matches)).min()
    }

    /// One of the children is about to be borrowed mutably.
    pub(super) fn note_borrowed(&mut self, children: &[Child], at: usize) {
        if let Some(table) = self.0.get_mut()
            && let Some(previous) = table.borrowed.replace(at).filter(|previous| *previous != at)
        {
            (table.tags[previous], table.ids[previous]) = hashes(&children[previous]);
        }
    }

    /// A child is about to be appended.
    pub(super) fn note_appended(&mut self, child: &Child) {
        if let Some(table) = self.0.get_mut() {
            let (tag, id) = hashes(child);
            table.tags.push(tag);
            table.ids.push(id);
        }
    }
}

impl PartialEq for Index {
    fn eq(&self, _: &Index) -> bool {
        true
    }
}

impl Eq for Index {}

impl fmt::Debug for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn an_indexed_search_equals_a_plain_one_after_any_changes(
            changes in prop::collection::vec((0..12, 0..40, 0..40), 0..40),
        ) {
            let (tag, id) = (|n| format!("t{}", n % 7), |n| format!("i{n}"));
            let item = |n| Element::new(tag(n)).with("id", id(n));
            let mut list = (0..30).map(item).fold(Element::new("list"), Element::with_child);
            let mut earlier = 0;
            for (kind, a, b) in changes {
                let is_a = |it: &Element| it.id() == Some(&id(a));
                match kind {
                    0 => list.retain(|it| !is_a(it)),
                    1 => list.nodes_mut().reverse(),
                    2 => list.children_mut().take(2).for_each(|it| *it = item(b)),
                    3 => list = list.clone().with_text("text"),
                    4 | 5 => list.push(item(b)),
                    6..=8 => list.find_child_mut(is_a).into_iter().for_each(|it| *it = item(b)),
                    _ => *list.find_child_or_push(is_a, || item(a)) = item(b),
                }
                for n in [a, b, std::mem::replace(&mut earlier, b)] {
                    let (tag, id) = (tag(n), id(n));
                    prop_assert_eq!(list.locate(&tag, None), list.position(|it| it.name() == tag));
                    prop_assert_eq!(list.locate(&tag, Some(&id)), list.position(|it| it.id() == Some(&id)));
                }
            }
        }
    }
}
