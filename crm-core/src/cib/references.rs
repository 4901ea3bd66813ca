//! Following `id-ref` attributes.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use super::Element;

/// The targets of references in one document. The index is built when the first reference is followed.
#[derive(Debug)]
pub(crate) struct References<'a> {
    root: &'a Element,
    ids: OnceCell<BTreeMap<(&'a str, &'a str), &'a Element>>,
}

impl<'a> References<'a> {
    pub(crate) fn new(root: &'a Element) -> References<'a> {
        References { root, ids: OnceCell::new() }
    }

    /// The element itself, or the first one of the same tag with the id its `id-ref` names;
    /// `None` if there is none (I-17).
    pub(crate) fn resolve(&self, element: &'a Element) -> Option<&'a Element> {
        let Some(id) = element.attr("id-ref") else { return Some(element) };
        let ids = self.ids.get_or_init(|| {
            let mut ids = BTreeMap::new();
            for e in self.root.descendants().filter(|e| e.name() != "lrm_rsc_op") {
                if let Some(id) = e.id() {
                    ids.entry((e.name(), id)).or_insert(e);
                }
            }
            ids
        });
        ids.get(&(element.name(), id)).copied()
    }

    /// The names and values in a set, in document order.
    pub(crate) fn pairs(&self, set: &'a Element) -> impl Iterator<Item = (&'a str, &'a str)> {
        let holder = set.child("attributes").unwrap_or(set);
        holder.children_named("nvpair").filter_map(|pair| {
            let target = self.resolve(pair)?;
            Some((pair.attr("name").or_else(|| target.attr("name"))?, target.attr("value")?))
        })
    }
}
