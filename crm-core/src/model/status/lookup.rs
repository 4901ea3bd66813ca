//! Finding an element by its ID in a long list: the states of a thousand nodes, or the histories of a thousand resources.

use crate::cib::Element;

/// An element of a list.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a> {
    pub(super) tag: &'static str,
    pub(super) id: &'a str,
}

impl Wanted<'_> {
    pub(super) fn find(self, list: &Element) -> Option<&Element> {
        list.locate(self.tag, Some(self.id)).map(|at| list.element_at(at))
    }

    pub(super) fn find_mut(self, list: &mut Element) -> Option<&mut Element> {
        list.locate(self.tag, Some(self.id)).map(|at| list.element_at_mut(at))
    }

    /// If the element is missing, it is appended with its ID, and then passed to `complete`.
    pub(super) fn find_or_push(
        self,
        list: &mut Element,
        complete: impl FnOnce(Element) -> Element,
    ) -> &mut Element {
        let at = list.locate(self.tag, Some(self.id)).unwrap_or_else(|| {
            list.push(complete(Element::new(self.tag).with("id", self.id)));
            list.nodes().len() - 1
        });
        list.element_at_mut(at)
    }
}
