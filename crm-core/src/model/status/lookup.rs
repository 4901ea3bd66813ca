//! Finding an element by its ID in a long list: the states of a thousand nodes, or the histories of a thousand resources.
//!
//! An order and its result need the same elements many times, so a search first tries the position at which the last
//! one for that ID has ended. That is only a hint: it is checked, and IDs are unique, so it does not affect the result.

use std::cell::RefCell;
use std::sync::Arc;

use crate::cib::{Child, Element};
use crate::interner::place;

/// Lists up to this length are simply searched.
const SHORT: usize = 16;
/// How many positions are remembered.
const HINTS: usize = 1 << 14;

/// An element of a list.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a> {
    pub(super) tag: &'static str,
    pub(super) id: &'a str,
    /// The ID of the list's owner, which keeps the hints for different lists apart.
    pub(super) owner: &'a str,
}

impl Wanted<'_> {
    fn position(self, list: &Element) -> Option<usize> {
        thread_local!(static POSITIONS: RefCell<Vec<usize>> = const { RefCell::new(Vec::new()) });
        let all = list.nodes();
        let is_it = |child: &Child| matches!(child, Child::Element(it) if it.id() == Some(self.id) && it.name() == self.tag);
        if all.len() <= SHORT {
            return all.iter().position(is_it);
        }
        POSITIONS.with_borrow_mut(|positions| {
            positions.resize(HINTS, 0);
            let hint = &mut positions[(place(self.owner) ^ (place(self.id) >> 8)) % HINTS];
            if all.get(*hint).is_some_and(is_it) {
                return Some(*hint);
            }
            let found = all.iter().position(is_it);
            // What is missing is usually appended next.
            *hint = found.unwrap_or(all.len());
            found
        })
    }

    pub(super) fn find(self, list: &Element) -> Option<&Element> {
        match &list.nodes()[self.position(list)?] {
            Child::Element(found) => Some(found),
            _ => None,
        }
    }

    pub(super) fn find_mut(self, list: &mut Element) -> Option<&mut Element> {
        let at = self.position(list)?;
        Some(element_at(list, at))
    }

    /// If the element is missing, it is appended with its ID, and then passed to `complete`.
    pub(super) fn find_or_push(
        self,
        list: &mut Element,
        complete: impl FnOnce(Element) -> Element,
    ) -> &mut Element {
        let at = self.position(list).unwrap_or_else(|| {
            list.push(complete(Element::new(self.tag).with("id", self.id)));
            list.nodes().len() - 1
        });
        element_at(list, at)
    }
}

fn element_at(list: &mut Element, at: usize) -> &mut Element {
    match &mut list.nodes_mut()[at] {
        Child::Element(found) => Arc::make_mut(found),
        _ => unreachable!("position() finds elements only"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outdated_hint_does_not_mislead() {
        let ids: Vec<String> = (0..3 * SHORT).map(|n| format!("r{n}")).collect();
        let wanted = |at: usize| Wanted { tag: "item", id: &ids[at], owner: "1" };
        let mut list = Element::new("list").with_child(Element::new("other").with("id", "r20"));
        for at in (0..ids.len()).chain(0..ids.len()) {
            wanted(at).find_or_push(&mut list, |new| new.with("at", at.to_string()));
        }
        assert_eq!(list.nodes().len(), 1 + ids.len());
        list.nodes_mut().reverse();
        list.retain(|item| item.attr("at") != Some("20"));
        for at in 0..ids.len() {
            let found = wanted(at).find(&list).and_then(|item| item.attr("at")?.parse().ok());
            assert_eq!(found, Some(at).filter(|at| *at != 20));
        }
    }
}
