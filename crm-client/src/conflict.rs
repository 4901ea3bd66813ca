//! Describing concurrent commits: who made them, and what each side changed.

use crm_api::proto::Revision;
use crm_core::cib::{Element, Version};
use crm_language::configuration::Configuration;
use crm_language::diff::{Change, changes};

use crate::access::Access;

/// Names the users who have committed since `base` was read, as far as the revision history has them.
pub fn others(access: &mut dyn Access, base: &Element) -> String {
    let base_version = Version::of(base);
    // A file has no history, so nobody is named.
    let revisions = access.revisions(None).map(|reply| reply.revisions).unwrap_or_default();

    let mut authors: Vec<String> = Vec::new();
    for revision in revisions.iter().filter(|revision| is_newer(revision, &base_version)) {
        let author = format!("{} on {}", revision.author, revision.node);
        if !authors.contains(&author) {
            authors.push(author);
        }
    }

    if authors.is_empty() { "somebody else".into() } else { authors.join(" and ") }
}

fn is_newer(revision: &Revision, base: &Version) -> bool {
    let Some(version) = revision.version else { return false };
    (version.admin_epoch, version.epoch) > (base.admin_epoch, base.epoch)
}

/// Lists the objects that both sides have changed since `start`, with each side's change. The values of parameters that
/// match `hidden` are masked.
pub fn sides(
    start: &Configuration,
    theirs: &Configuration,
    ours: &Configuration,
    hidden: &[String],
) -> String {
    labelled(start, [("theirs", theirs), ("yours", ours)], hidden)
}

/// [`sides`] with other labels.
pub fn labelled(
    start: &Configuration,
    [(their_label, theirs), (our_label, ours)]: [(&str, &Configuration); 2],
    hidden: &[String],
) -> String {
    let their_changes = changes(start, theirs, hidden);
    let our_changes = changes(start, ours, hidden);

    let mut text = String::new();
    for our_change in &our_changes {
        let Change { kind, id, .. } = our_change;
        let same_object =
            their_changes.iter().find(|change| change.kind == *kind && change.id == *id);
        let Some(their_change) = same_object else { continue };

        text.push_str(&format!("{kind} {id}\n"));
        push_side(&mut text, their_label, their_change);
        push_side(&mut text, our_label, our_change);
    }
    text
}

/// Appends one side's change of an object, indented under its label.
fn push_side(text: &mut String, label: &str, change: &Change) {
    text.push_str(&format!("  {label}:\n"));
    for line in change.lines().lines() {
        text.push_str(&format!("    {line}\n"));
    }
}
