//! The conflicts that the returning side has recorded in reunions of its own.
//!
//! Each conflict names a revision in the history of that side, and the winner's history replaces that history. The list
//! of conflicts is therefore not merged like other configuration: the changes behind each entry are set aside again,
//! under a new revision.

use crm_core::cib::Element;
use crm_core::model::ownership::conflict;

use super::Versions;
use crate::controller::cib::replica::Replica;
use crate::revisions::{name, version_of};

/// A conflict that only the returning side has recorded.
pub(super) struct Inherited {
    pub(super) description: String,
    /// None if the history of the returning side no longer has the revision.
    documents: Option<Documents>,
}

/// The documents before and after the commit that has set the changes aside.
#[derive(Clone)]
struct Documents {
    with_changes: Element,
    without_changes: Element,
}

impl Inherited {
    /// The present document of `replica` with these changes, if they are still known.
    pub(super) fn applied_to(&self, replica: &Replica) -> Option<Element> {
        let Documents { with_changes, without_changes } = self.documents.clone()?;
        let versions = Versions::new(Some(without_changes), replica.cib().clone(), with_changes);
        Some(versions.kept(replica))
    }
}

/// The conflicts that `theirs` has recorded since `base`, oldest first.
pub(super) fn added(base: Option<&Element>, ours: &Replica, theirs: &Replica) -> Vec<Inherited> {
    let known = known_conflicts(base);
    let mut entries = conflict::listed(theirs.cib());
    entries.retain(|entry| !known.contains(entry));

    let mut added = Vec::new();
    for (number, description) in entries {
        let mut links = theirs.revisions().iter().filter_map(|revision| revision.made.as_ref());
        let Some(link) = links.find(|link| name(version_of(Some(*link))) == number) else {
            added.push(Inherited { description: description.into(), documents: None });
            continue;
        };

        let is_in_our_history =
            ours.revisions().iter().any(|revision| revision.made.as_ref() == Some(link));
        if is_in_our_history {
            continue;
        }

        let documents = theirs
            .revisions()
            .around(theirs.cib(), theirs.chain(), version_of(Some(link)))
            .ok()
            .map(|(with_changes, without_changes)| Documents { with_changes, without_changes });
        added.push(Inherited { description: description.into(), documents });
    }
    added
}

/// The revision and description of each conflict in the common ancestor. Without an ancestor, none counts as known.
fn known_conflicts(base: Option<&Element>) -> Vec<(&str, &str)> {
    base.map(conflict::listed).unwrap_or_default()
}

/// The document of `ours`, without the conflicts that `theirs` has dismissed since `base`.
pub(super) fn without_dismissed(
    base: Option<&Element>,
    ours: &Replica,
    theirs: &Replica,
) -> Element {
    let known = known_conflicts(base);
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
