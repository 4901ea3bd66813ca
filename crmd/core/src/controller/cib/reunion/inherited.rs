//! The conflicts that the returning side has recorded in reunions of its own.
//!
//! Each names a revision in the history of that side, which the winner's history replaces. The list of conflicts is therefore not
//! merged like other configuration: the changes behind each entry are set aside again, under a new revision.

use crm_core::cib::Element;
use crm_core::model::ownership::conflict;

use super::Versions;
use crate::controller::cib::replica::Replica;
use crate::revisions::{name, version_of};

/// A conflict that only the returning side has recorded.
pub(super) struct Inherited {
    pub(super) description: String,
    /// The documents with and without the changes, unless that side's history has lost them.
    documents: Option<(Element, Element)>,
}

impl Inherited {
    /// The present document of `replica` with these changes, if they are still known.
    pub(super) fn applied_to(&self, replica: &Replica) -> Option<Element> {
        let (with_changes, without_changes) = self.documents.clone()?;
        let versions = Versions::new(Some(without_changes), replica.cib().clone(), with_changes);
        Some(versions.kept(replica))
    }
}

/// The conflicts that `theirs` has recorded since `base`, oldest first.
pub(super) fn added(base: Option<&Element>, ours: &Replica, theirs: &Replica) -> Vec<Inherited> {
    let known = base.map(conflict::listed).unwrap_or_default();
    let mut entries = conflict::listed(theirs.cib());
    entries.retain(|entry| !known.contains(entry));

    let mut added = Vec::new();
    for (number, description) in entries {
        let mut links = theirs.revisions().iter().filter_map(|revision| revision.made.as_ref());
        let link = links.find(|link| name(version_of(Some(*link))) == number);
        let is_shared = link.is_some()
            && ours.revisions().iter().any(|revision| revision.made.as_ref() == link);
        if is_shared {
            continue;
        }

        let documents = link.and_then(|link| {
            theirs.revisions().around(theirs.cib(), theirs.chain(), version_of(Some(link))).ok()
        });
        added.push(Inherited { description: description.into(), documents });
    }
    added
}

/// The document of `ours`, without the conflicts that `theirs` has dismissed since `base`.
pub(super) fn without_dismissed(
    base: Option<&Element>,
    ours: &Replica,
    theirs: &Replica,
) -> Element {
    let known = base.map(conflict::listed).unwrap_or_default();
    let still_listed = conflict::listed(theirs.cib());
    let is_dismissed =
        |entry: &(&str, &str)| known.contains(entry) && !still_listed.contains(entry);
    let (dismissed, remaining): (Vec<_>, Vec<_>) =
        conflict::listed(ours.cib()).into_iter().partition(is_dismissed);

    let mut document = ours.cib().clone();
    if !dismissed.is_empty() {
        conflict::replace(document.child_or_insert("configuration"), &remaining);
    }
    document
}
