//! Finds the common ancestor of two replicas, which is the base of the three-way merge in a [reunion](super).
//!
//! - A *chain* is the digest that identifies a history of commits.
//! - A *revision* is the history's entry for one commit, and can reconstruct the document before it. Only the newest
//!   revisions are kept, so after a long separation the ancestor may be unknown.
//! - A replica's [mark](crate::replication::Mark) has its *parting*, if any: the commit at which its partition began to
//!   run resources although absent nodes could have newer commits.

use std::collections::BTreeSet;

use crm_core::cib::Element;

use crate::controller::cib::replica::{Chain, Replica};
use crate::revisions::version_of;

/// Whether a replica has all commits of another, or has merged them.
pub fn includes(replica: &Replica, other: &Replica) -> bool {
    ancestors(replica).any(|chain| chain == other.chain())
}

/// The base of the three-way merge, if it is known. If `theirs` has nothing new, that is its own document.
pub(super) fn merge_base(ours: &Replica, theirs: &Replica) -> Option<Element> {
    if includes(ours, theirs) {
        return Some(theirs.cib().clone());
    }
    if let Some(ancestor) = common_ancestor(ours, theirs) {
        return Some(ancestor);
    }
    is_far_behind(theirs, ours).then(|| theirs.cib().clone())
}

/// The chains whose changes a replica is known to contain, newest first.
fn ancestors(replica: &Replica) -> impl Iterator<Item = Chain> {
    // Each revision has the chain `before` its commit, and the chain of the replica that it has `merged`, if any.
    let from_history = replica
        .revisions()
        .iter()
        .flat_map(|revision| [&revision.merged, &revision.before])
        .filter_map(|digest| Chain::from_bytes(digest));

    // The mark remembers two more commits, even after their revisions have been discarded: the last one before the
    // provisional commits that were made outside an era, and the parting.
    let mark = replica.mark();
    let marked_heads = [mark.branch, mark.parting.map(|parting| parting.head)];
    let from_mark = marked_heads.into_iter().flatten().map(|head| Chain(head.digest));

    std::iter::once(replica.chain()).chain(from_history).chain(from_mark)
}

/// The document that a replica had at `chain`, if its history can still reconstruct it.
fn document_at(replica: &Replica, chain: Chain) -> Option<Element> {
    if replica.chain() == chain {
        return Some(replica.cib().clone());
    }

    let revisions = replica.revisions();
    let next_revision = revisions.iter().find(|revision| revision.before[..] == chain.0)?;
    let next_version = version_of(next_revision.made.as_ref());
    let (before, _after) = revisions.around(replica.cib(), replica.chain(), next_version).ok()?;
    Some(before)
}

/// The newest document from which both descend, unless neither can reconstruct it any more.
fn common_ancestor(ours: &Replica, theirs: &Replica) -> Option<Element> {
    let known: BTreeSet<Chain> = ancestors(ours).collect();
    let common = ancestors(theirs).find(|chain| known.contains(chain))?;
    document_at(theirs, common).or_else(|| document_at(ours, common))
}

/// Whether `theirs` is only a state of `ours` that is too old to be remembered. Without this test, a node that has
/// merely been off for long would return with a conflict.
fn is_far_behind(theirs: &Replica, ours: &Replica) -> bool {
    // A provisional commit was never acknowledged, so it may exist on their side only.
    if theirs.mark().provisional.is_some() {
        return false;
    }

    // Our side has continued from its parting without knowing what the absent nodes had. A replica that reaches that
    // far may have other commits under the same versions.
    if let Some(parting) = ours.mark().parting
        && theirs.head().index >= parting.head.index
    {
        return false;
    }

    // Otherwise the commit rule has passed their acknowledged commits on to us. `has` checks their newest commit if we
    // still remember that version, and accepts an older one.
    ours.has((theirs.version().configuration(), theirs.chain()))
}
