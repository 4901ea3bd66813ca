//! Carries over the conflicts that the returning side has recorded in reunions of its own.
//!
//! In a [reunion](super), the replica of a returning side ("theirs") is merged into the winning one ("ours"). Changes
//! that cannot be applied are *set aside*: one commit applies them and the next reverts them, so that only the history
//! has them. A *conflict* is an entry in the configuration that names the *revision* (the version) of that second
//! commit. An operator *dismisses* a conflict by removing the entry.
//!
//! For example, B has set aside the changes of C in its revision 12, and then meets A, whose replica wins. A's history
//! replaces B's, so "revision 12" would name another commit. The list of conflicts is therefore not merged like other
//! configuration. The changes of C are read from B's history, and set aside again under a new revision.

use crm_core::cib::Element;
use crm_core::model::ownership::conflict;
use crm_messaging::proto::peer;

use super::ThreeWayMerge;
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
    /// The present document of `replica` with the changes that were set aside, by a three-way merge in which those
    /// changes prevail. `None` if they are no longer known.
    pub(super) fn applied_to(&self, replica: &Replica) -> Option<Element> {
        let Documents { with_changes, without_changes } = self.documents.clone()?;

        // With the document without the changes as the base, "their changes" are exactly those that were set aside.
        let merge = ThreeWayMerge::new(Some(without_changes), replica.cib().clone(), with_changes);
        Some(merge.document_for_history(replica))
    }
}

/// The conflicts that `theirs` has recorded since `base`, the common ancestor of both replicas, oldest first.
pub(super) fn added(base: Option<&Element>, ours: &Replica, theirs: &Replica) -> Vec<Inherited> {
    let known = known_conflicts(base);
    let mut entries = conflict::listed(theirs.cib());
    entries.retain(|entry| !known.contains(entry));

    let mut added = Vec::new();
    for (revision_name, description) in entries {
        let Some(link) = commit_named(theirs, revision_name) else {
            added.push(Inherited { description: description.into(), documents: None });
            continue;
        };

        // If our history has the same commit, the conflict is not theirs alone: our own list has it, unless it was
        // dismissed here.
        let is_in_our_history =
            ours.revisions().iter().any(|revision| revision.made.as_ref() == Some(link));
        if is_in_our_history {
            continue;
        }

        // The commit has reverted the changes, so the document before it has them.
        let documents = theirs
            .revisions()
            .around(theirs.cib(), theirs.chain(), version_of(Some(link)))
            .ok()
            .map(|(with_changes, without_changes)| Documents { with_changes, without_changes });
        added.push(Inherited { description: description.into(), documents });
    }
    added
}

/// The version and digest of the commit that has this revision name, if the history of `replica` still has it.
fn commit_named<'a>(replica: &'a Replica, revision_name: &str) -> Option<&'a peer::Link> {
    let mut links = replica.revisions().iter().filter_map(|revision| revision.made.as_ref());
    links.find(|link| name(version_of(Some(*link))) == revision_name)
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
