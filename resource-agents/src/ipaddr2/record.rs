//! Records the interface to which a start has added the address, so that a stop finds the address there.
//!
//! The record holds the index of the interface, which stays the same if the interface is renamed.

use std::net::IpAddr;

use super::wanted::Wanted;
use crate::declare::{Context, Failure};
use crate::state::{self, StateFile};

fn state_file(context: &Context, wanted: &Wanted) -> StateFile {
    let ip = wanted.ip;
    let nic = wanted.nic.as_deref().unwrap_or("");
    let namespace = context.text("network_namespace").unwrap_or("");

    let name = format!("IPaddr2-{nic}@{namespace}-{ip}.interface");
    let legacy_name = format!("IPaddr2-{}-{ip}.interface", context.resource());
    StateFile::succeeding(context, &name, &legacy_name)
}

/// Writes the record. A failure is ignored, because a stop still finds the address by the parameters.
pub fn save_interface(context: &Context, wanted: &Wanted, index: u32) {
    let _ = state_file(context, wanted).write(&index.to_string());
}

/// Returns the index of the recorded interface, if there is a readable record.
pub fn saved_interface(context: &Context, wanted: &Wanted) -> Option<u32> {
    let Ok(Some(text)) = state_file(context, wanted).read() else { return None };
    text.parse().ok()
}

/// Deletes the record.
pub fn forget_interface(context: &Context, wanted: &Wanted) -> Result<(), Failure> {
    state_file(context, wanted).remove()
}

/// Whether a resource of this agent has added the address to this node, as opposed to having found it there.
pub(crate) fn has_added(context: &Context, ip: IpAddr) -> bool {
    let Ok(files) = std::fs::read_dir(state::directory(context)) else { return false };
    let suffix = format!("-{ip}.interface");

    let mut names = files.flatten().filter_map(|file| file.file_name().into_string().ok());
    names.any(|name| name.starts_with("IPaddr2-") && name.ends_with(&suffix))
}
