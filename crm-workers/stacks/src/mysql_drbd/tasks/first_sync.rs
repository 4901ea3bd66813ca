//! Gives a new DRBD resource its first up-to-date copy.

use crm_drbd::{Disk, Status};

use super::drbd::{demote, drbdadm, status, wait_until};
use crate::machine::Result;

/// Declares the copies of a new resource equal, so that no full synchronization is needed.
pub(super) fn skip(name: &str) -> Result {
    // Copies that have data must never be declared equal.
    if is_new(&status(name)?) {
        drbdadm(&["new-current-uuid", "--clear-bitmap"], &format!("{name}/0"))?;
    }
    await_good_data(name)
}

/// Makes this node's copy the source of a full synchronization, which continues in the background.
pub(super) fn start(name: &str) -> Result {
    if !is_new(&status(name)?) {
        return Err(format!(
            "a copy of {name} has data or is disconnected, so none was overwritten; see 'drbdadm status {name}'"
        ));
    }

    drbdadm(&["primary", "--force"], name)?;
    demote(name)?;
    await_good_data(name)
}

/// Whether no copy has data yet: this node's disk and those of all its storage peers are inconsistent.
fn is_new(status: &Status) -> bool {
    status.disk() == Disk::Inconsistent
        && status.storage_peers().all(|peer| peer.disk() == Disk::Inconsistent)
}

fn await_good_data(name: &str) -> Result {
    if !wait_until(name, Status::has_good_data)? {
        return Err(format!("no copy of {name} is up to date; see 'drbdadm status {name}'"));
    }
    Ok(())
}
