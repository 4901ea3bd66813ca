//! The problems that this member reports about its view.
//!
//! An *excluded* member is in the view, but the others continue without it. Either it was
//! [silent](super::silence) and did not synchronize in time, or the [transfer](super::transfer) of the CIB to it failed.

use crm_api::trouble::Trouble;
use crm_messaging::group::NodeId;

use super::Env;
use crate::controller::context::Context;

/// The warnings about members that are awaited or excluded, and about missing quorum.
pub fn warnings(cx: &Context) -> Vec<Trouble> {
    let membership = &cx.membership;
    let env = Env { now: cx.now.mono, roster: &cx.roster, cib: &cx.cib };
    let mut warnings = Vec::new();

    if let Some(warning) = membership.waiting_warning(env) {
        warnings.push(warning);
    }
    if let Some(warning) = local_exclusion_warning(cx) {
        warnings.push(warning);
    }

    for &node in membership.excluded.intersection(membership.members()) {
        if node != cx.local() {
            warnings.push(peer_exclusion_warning(cx, node));
        }
    }

    if let Some(view) = cx.view()
        && !view.quorate
    {
        warnings.push(Trouble::NoQuorum { votes: view.votes, expected: view.expected_votes });
    }
    warnings
}

/// Why this member is excluded, if it is.
///
/// Two predicates describe its exclusion, and they differ when a new synchronization begins:
///
/// - `is_self_excluded()` tests this member's current phase, and becomes false at once.
/// - `is_excluded(local)` tests the recorded set of excluded members. It stays true until all `Hello`s, the messages
///   that open a synchronization, have been collected and compared.
fn local_exclusion_warning(cx: &Context) -> Option<Trouble> {
    let local = cx.local();
    if !cx.membership.is_self_excluded() {
        // `is_excluded(local)` may still be true. Only a failed transfer is reported then.
        return failed_transfer_warning(cx, local);
    }
    // The refusal is reported as a problem of its own.
    if cx.membership.has_refused_member() {
        return None;
    }
    if cx.membership.is_silent(local) {
        return Some(Trouble::TooSlow);
    }

    let unreadable =
        "this node is excluded, because it cannot read the cluster's CIB: restart its daemon";
    failed_transfer_warning(cx, local).or_else(|| Some(Trouble::Other(unreadable.into())))
}

/// Why another member is excluded.
fn peer_exclusion_warning(cx: &Context, node: NodeId) -> Trouble {
    failed_transfer_warning(cx, node).unwrap_or_else(|| Trouble::Hangs { node: cx.name_of(node) })
}

/// The warning for a member that is excluded because the CIB is too large to transfer to it.
fn failed_transfer_warning(cx: &Context, node: NodeId) -> Option<Trouble> {
    let membership = &cx.membership;
    if !membership.has_failed_transfer(node) || !membership.is_excluded(node) {
        return None;
    }

    Some(Trouble::Other(format!(
        "{} cannot join, because the CIB is too large to transfer to it: make the CIB smaller, then restart the \
         daemon on that node",
        cx.name_of(node)
    )))
}
