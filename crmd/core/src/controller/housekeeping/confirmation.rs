//! Commits that are reverted unless they are confirmed, by a client or by the resources that they await.

use crm_api::proto::CommitRequest;
use crm_core::cib::{Element, Version, impose};
use crm_core::model::change::Renames;
use crm_core::model::instances::is_up;
use crm_core::model::ownership::keep_records;
use crm_core::scheduler::{self, Input};
use crm_messaging::proto::peer::{Commit, Link};

use crate::controller::commits::by_cluster;
use crate::controller::context::Context;
use crate::revisions::{name, version_of};

/// The shortest and the longest confirmation timeout, in seconds.
const CONFIRMATION_TIMEOUT_S: std::ops::RangeInclusive<u32> = 5..=7 * 86_400;

/// Checks a client's commit that asks for confirmation, or that confirms or reverts an earlier one.
pub fn check_confirmation(cx: &Context, request: &CommitRequest) -> Result<(), String> {
    let mut unconfirmed = cx.replica().revisions().trials().map(|t| version_of(t.made.as_ref()));
    if let Some(settled) = request.settles {
        let settled =
            Version { admin_epoch: settled.admin_epoch, epoch: settled.epoch, num_updates: 0 };
        return match unconfirmed.any(|version| version == settled) {
            true => Ok(()),
            false => Err(format!(
                "revision {} is not awaiting confirmation: it was already confirmed or rolled back. 'crm \
                 configure history' shows which",
                name(settled)
            )),
        };
    }
    if request.trial_s == 0 {
        return Ok(());
    }
    if !CONFIRMATION_TIMEOUT_S.contains(&request.trial_s) {
        return Err("the confirmation timeout must be between 5 seconds and 7 days".into());
    }
    match unconfirmed.next() {
        None => Ok(()),
        Some(open) => Err(format!(
            "revision {} still waits for its confirmation: 'crm configure confirm' keeps it, 'crm configure \
             undo' rolls it back",
            name(open)
        )),
    }
}

/// The configuration and the note with which a commit ends whose time is up.
pub(super) fn settle(cx: &Context, version: Version) -> (Element, Commit) {
    let mut unconfirmed = cx.replica().revisions().trials();
    let commit = unconfirmed
        .find(|it| version_of(it.made.as_ref()) == version)
        .and_then(|it| it.commit.as_ref());
    let (awaited, revision) = (commit.map_or(&[][..], |it| &it.awaited), name(version));
    let renames = Renames::from_iter(commit.iter().flat_map(|tried| &tried.renames)).inverse();
    let revert = |command| revert(cx, version, &renames, command);
    let (new, command) = if awaited.is_empty() {
        revert(format!("crmd: revision {revision} was not confirmed in time"))
    } else {
        let cluster = scheduler::status(&Input::new(cx.document(), cx.moment()));
        match awaited.iter().find(|id| !is_up(&cluster, id)) {
            Some(id) => revert(format!("crmd: {id} did not come up after revision {revision}")),
            None => (
                cx.document().clone(),
                format!("crmd: the resources are up, so revision {revision} stays"),
            ),
        }
    };
    let settles =
        Link { admin_epoch: version.admin_epoch, epoch: version.epoch, ..Link::default() };
    let reverts_since_ms = commit.filter(|_| new != *cx.document()).map_or(0, |it| it.time_ms);
    let renames = if new == *cx.document() { Renames::default() } else { renames };
    let note = Commit {
        settles: Some(settles),
        orderly: true,
        reverts_since_ms,
        renames: renames.to_map(),
        ..by_cluster(command)
    };
    (new, note)
}

/// Reverts a commit, and keeps later ones. Objects that both have changed return to their state before the reverted
/// commit, which is known to work.
fn revert(
    cx: &Context,
    version: Version,
    renames: &Renames,
    mut command: String,
) -> (Element, String) {
    let (replica, cib) = (cx.replica(), cx.document());
    let mut new = cib.clone();
    match replica.revisions().around(cib, replica.chain(), version) {
        Ok((before, after)) => {
            let configuration = |cib: &Element| {
                cib.child("configuration").cloned().unwrap_or_else(|| Element::new("configuration"))
            };
            let [mut old, tried, current] = [&before, &after, cib].map(configuration);
            let (mut merged, conflicts) = impose(&tried, &current, &old);
            for reverted in [&mut merged, &mut old] {
                keep_records(&renames.applied_to(&current), reverted);
            }
            *new.child_or_insert("configuration") = merged;
            if let Some(schema) = before.attr("validate-with")
                && after.attr("validate-with") != Some(schema)
            {
                new.set_attr("validate-with", schema);
            }
            if !conflicts.is_empty() {
                command.push_str(&format!(
                    "; later changes of {} are reverted too",
                    conflicts.join(", ")
                ));
            }
            if !replica.would_accept(&new) {
                // The later commits are invalid without the reverted one.
                *new.child_or_insert("configuration") = old;
                command.push_str("; everything is as it was before it");
            }
        }
        Err(why) => command.push_str(&format!(", and cannot be rolled back: {why}")),
    }
    (new, command)
}
