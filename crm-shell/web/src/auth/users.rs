//! The system's users and groups.

use std::ffi::CString;
use std::sync::LazyLock;

use nix::unistd::{Group, Uid, User, getgrouplist};

use super::{Refusal, Result};

/// The group whose members may use the cluster.
pub const GROUP: &str = "haclient";

/// A user's name, or the number if there is none.
pub fn name_of(uid: Uid) -> String {
    User::from_uid(uid).ok().flatten().map_or_else(|| uid.to_string(), |user| user.name)
}

/// The number of a user; none if there is no such user.
pub fn uid_of(user: &str) -> Option<u32> {
    match user == own() {
        true => Some(Uid::effective().as_raw()),
        false => Some(User::from_name(user).ok()??.uid.as_raw()),
    }
}

/// The user who runs this process.
pub fn own() -> &'static str {
    static NAME: LazyLock<String> = LazyLock::new(|| name_of(Uid::effective()));
    &NAME
}

/// Whether ACLs do not apply to the user.
pub fn is_administrator(user: &str) -> bool {
    user == own() || crm_core::acl::is_exempt(user)
}

pub fn is_in_group(user: &str, group: &str) -> bool {
    let member = || {
        let (user, group) = (User::from_name(user).ok()??, Group::from_name(group).ok()??);
        Some(getgrouplist(&CString::new(user.name).ok()?, user.gid).ok()?.contains(&group.gid))
    };
    member().unwrap_or(false)
}

/// Refuses a user who may not use the cluster, or no longer may.
pub fn admit(user: &str) -> Result<()> {
    match is_administrator(user) || is_in_group(user, GROUP) {
        true => Ok(()),
        false => Err(Refusal::Forbidden(format!("{user} is not a member of the group {GROUP}"))),
    }
}
