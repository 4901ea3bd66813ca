//! Checks that a file system can be mounted on this node, and that a clone would not destroy it.

use super::fstype;
use super::target::Target;
use crate::declare::{Code, Context, Failure, Outcome};

/// The action `validate-all`. A start runs it too.
pub fn validate(context: &Context, target: &Target<'_>) -> Outcome {
    let is_clone = context.meta("clone").is_some();
    let is_for_one_node =
        target.is_local() && !target.is_bind() && !fstype::is_clonable(target.fstype);
    if is_clone && is_for_one_node && !context.is_true("force_clones") {
        let reason = format!(
            "{} would be destroyed when two nodes mount it; use a cluster file system, or set \
             force_clones=true if the device is not shared",
            target.fstype
        );
        return Err(Failure::new(Code::NotConfigured, reason));
    }

    if target.is_local() && !target.device_path().exists() {
        let reason = format!("there is no {} on this node", target.device);
        return Err(Failure::new(Code::NotInstalled, reason));
    }

    if target.directory.exists() && !target.directory.is_dir() {
        let reason = format!("{} is not a directory", target.directory.display());
        return Err(Failure::new(Code::Args, reason));
    }

    if !target.is_bind() && !fstype::is_supported(target.fstype) {
        let reason = format!("this node has no file system of the type \"{}\"", target.fstype);
        return Err(Failure::new(Code::NotInstalled, reason));
    }
    Ok(Code::Ok)
}
