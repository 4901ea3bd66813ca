//! Properties of file system types, and the support that this node has for them.

use std::fs;
use std::path::{Path, PathBuf};

/// The types that several nodes can mount at the same time without damage.
const CLONABLE: &[&str] = &[
    "nfs",
    "nfs4",
    "smbfs",
    "cifs",
    "none",
    "gfs2",
    "ocfs2",
    "ceph",
    "glusterfs",
    "lustre",
    "tmpfs",
    "overlay",
    "cvfs",
    "bind",
];

/// The other types that need no `fsck` before a mount.
const SELF_REPAIRING: &[&str] = &[
    "ext3",
    "ext4",
    "ext4dev",
    "reiserfs",
    "reiser4",
    "nss",
    "xfs",
    "jfs",
    "vfat",
    "fat",
    "efs",
    "overlayfs",
    "rozofs",
    "zfs",
];

/// Whether several nodes can mount this type at the same time.
pub fn is_clonable(fstype: &str) -> bool {
    CLONABLE.contains(&fstype)
}

/// Whether this type is repaired when it is mounted, or elsewhere, so that it needs no `fsck` first.
pub fn repairs_itself(fstype: &str) -> bool {
    is_clonable(fstype) || SELF_REPAIRING.contains(&fstype)
}

/// Whether this node has a mount helper for this type, or a kernel that may support it.
pub fn is_supported(fstype: &str) -> bool {
    // A subtype, as in fuse.sshfs, concerns only the helper.
    let main_type = fstype.split_once('.').map_or(fstype, |(main_type, _subtype)| main_type);
    if find_program(&format!("mount.{main_type}")).is_some() {
        return true;
    }

    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let aliases = fs::read_to_string(format!("/lib/modules/{}/modules.alias", release.trim()));
    let filesystems = fs::read_to_string("/proc/filesystems").unwrap_or_default();
    kernel_may_mount(main_type, &filesystems, aliases.ok().as_deref())
}

/// Whether the kernel has a type, or a module for it. `filesystems` is the content of `/proc/filesystems`, and
/// `aliases` that of `modules.alias`. Without the latter, as in a container, any type may be supported.
pub fn kernel_may_mount(fstype: &str, filesystems: &str, aliases: Option<&str>) -> bool {
    let alias = format!("alias fs-{fstype} ");
    matches!(fstype, "none" | "auto")
        || filesystems.split_whitespace().any(|word| word == fstype)
        || aliases.is_none_or(|aliases| aliases.lines().any(|line| line.starts_with(&alias)))
}

/// Looks for a program, such as `mount.nfs` or `fsck.ext2`, in the system's directories.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let directories = ["/usr/sbin", "/sbin", "/usr/bin", "/bin"];
    directories.iter().map(|directory| Path::new(directory).join(name)).find(|path| path.exists())
}
