//! Describing concurrent commits: who made them, and what each side changed.

use crm_api::proto::Revision;
use crm_core::cib::{Element, Version};
use crm_language::configuration::Configuration;
use crm_language::diff::changes;

use crate::access::Access;

/// Who has committed since `base` was read, as far as the cluster remembers.
pub fn others(access: &mut dyn Access, base: &Element) -> String {
    let base = Version::of(base);
    let is_newer = |r: &Revision| {
        r.version.is_some_and(|v| (v.admin_epoch, v.epoch) > (base.admin_epoch, base.epoch))
    };
    // A file has no history, and an older daemon does not tell: then nobody is named.
    let all = access.revisions(None).map(|reply| reply.revisions).unwrap_or_default();
    let mut names: Vec<String> = Vec::new();
    for revision in all.iter().filter(|r| is_newer(r)) {
        let name = format!("{} on {}", revision.author, revision.node);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    if names.is_empty() { "somebody else".into() } else { names.join(" and ") }
}

/// The objects that both sides changed, with what each of them did to it since `start`.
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
    let (theirs, ours) = (changes(start, theirs, hidden), changes(start, ours, hidden));
    let mut out = String::new();
    for mine in &ours {
        let Some(other) = theirs.iter().find(|c| c.kind == mine.kind && c.id == mine.id) else {
            continue;
        };
        out.push_str(&format!("{} {}\n", mine.kind, mine.id));
        for (side, change) in [(their_label, other), (our_label, mine)] {
            out.push_str(&format!("  {side}:\n"));
            change.lines().lines().for_each(|line| out.push_str(&format!("    {line}\n")));
        }
    }
    out
}
