//! Configuration files that nodes show each other, so that people can see whether they are the same
//! everywhere (`crm cluster diff`). The node that has the file decides by a fixed list
//! whether it is shown.

use std::io::Read as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Component, Path};

use sha1::{Digest as _, Sha1};

/// The largest file that is shown.
pub const LARGEST: u64 = 1 << 20;

/// Directories whose files are shown: of the cluster itself, and of what clusters usually manage.
const DIRECTORIES: &[&str] = &[
    "/etc/booth",
    "/etc/corosync",
    "/etc/crm",
    "/etc/drbd.d",
    "/etc/ha.d",
    "/etc/lvm",
    "/etc/pacemaker",
];

/// Single files that are shown.
const FILES: &[&str] = &[
    "/etc/chrony.conf",
    "/etc/chrony/chrony.conf",
    "/etc/default/corosync",
    "/etc/default/crm",
    "/etc/default/pacemaker",
    "/etc/default/sbd",
    "/etc/drbd.conf",
    "/etc/exports",
    "/etc/hosts",
    "/etc/multipath.conf",
    "/etc/nsswitch.conf",
    "/etc/sysconfig/corosync",
    "/etc/sysconfig/crm",
    "/etc/sysconfig/pacemaker",
    "/etc/sysconfig/sbd",
];

/// The configuration of managed services, which may contain passwords in any syntax. Only digests are shown.
const COMPARED: &[&str] = &[
    "/etc/apache2",
    "/etc/haproxy",
    "/etc/httpd",
    "/etc/keepalived",
    "/etc/my.cnf",
    "/etc/my.cnf.d",
    "/etc/mysql",
    "/etc/nginx",
    "/etc/postgresql",
    "/etc/redis",
    "/etc/systemd/system",
];

/// A file as it is on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    /// What it says.
    pub content: Vec<u8>,
    /// Its digest, in hexadecimal.
    pub sha1: String,
}

/// Keys by the usual names, and all of an NSS database, in which corosync's quorum device keeps its keys and their
/// password.
fn may_hold_a_key(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    name.contains("authkey")
        || matches!(extension, "key" | "pem" | "p12" | "pfx" | "db")
        || path.components().any(|part| part.as_os_str() == "nssdb")
}

/// Whether the rules allow to show a file of this name.
///
/// # Errors
/// In words, why not.
pub fn may_be_shown(path: &str) -> Result<(), String> {
    let path = Path::new(path);
    let plain = |c: Component<'_>| matches!(c, Component::RootDir | Component::Normal(_));
    if !path.is_absolute() || !path.components().all(plain) {
        return Err(format!("{}: an absolute path is needed, without '..'", path.display()));
    }
    if may_hold_a_key(path) {
        return Err(format!("{}: keys are not shown to other nodes", path.display()));
    }
    let listed = FILES.iter().any(|f| path == Path::new(f))
        || DIRECTORIES.iter().any(|d| path.starts_with(d) && path != Path::new(d));
    if listed {
        return Ok(());
    }
    if is_compared(path) {
        return Err(format!(
            "{0}: its content stays on each node; compare it with 'crm cluster diff {0} --checksum'",
            path.display()
        ));
    }
    Err(format!(
        "{}: nodes show each other only configuration files of the cluster: {}, and files below {}",
        path.display(),
        FILES.join(", "),
        DIRECTORIES.join(", ")
    ))
}

fn is_compared(path: &Path) -> bool {
    let is_plain = path.components().all(|it| it != Component::ParentDir);
    is_plain && COMPARED.iter().any(|it| path.starts_with(it)) && !may_hold_a_key(path)
}

/// Whether the digest of a file with this name may be shown.
///
/// # Errors
/// Why not.
pub fn may_be_compared(path: &str) -> Result<(), String> {
    if is_compared(Path::new(path)) { Ok(()) } else { may_be_shown(path) }
}

/// As [`read`] without the content, and also for the configuration of common services.
///
/// # Errors
/// Why there is no digest.
pub fn checksum(path: &str) -> Result<Shown, String> {
    let file = match std::fs::canonicalize(path) {
        Ok(real) if is_compared(&real) => read_any(&real),
        Err(error) if is_compared(Path::new(path)) => Err(format!("{path}: {error}")),
        _ => read(path),
    };
    Ok(Shown { content: Vec::new(), ..file? })
}

/// The key of booth: every node of a site needs it, and none has to show it.
const GIVEN_ONLY: &str = "/etc/booth/authkey";

/// Whether the rules allow to write a file of this name for another node.
///
/// # Errors
/// In words, why not.
pub fn may_be_given(path: &str) -> Result<(), String> {
    if path == GIVEN_ONLY { Ok(()) } else { may_be_shown(path) }
}

/// Reads a file, if the rules allow to show it, and to show what a symbolic link there leads to.
///
/// # Errors
/// In words, why there is nothing to show.
pub fn read(path: &str) -> Result<Shown, String> {
    may_be_shown(path)?;
    let real = std::fs::canonicalize(path).map_err(|e| format!("{path}: {e}"))?;
    if real != Path::new(path) {
        may_be_shown(&real.to_string_lossy())?;
    }
    read_any(&real)
}

/// Reads the daemon's own configuration file, wherever it is.
///
/// # Errors
/// In words, why there is nothing to show.
pub fn read_own(path: &Path) -> Result<Shown, String> {
    let real = path.canonicalize().map_err(|e| format!("{}: {e}", path.display()))?;
    read_any(&real)
}

/// Reads a regular file that is not too large.
///
/// # Errors
/// In words, why there is nothing to show.
fn read_any(path: &Path) -> Result<Shown, String> {
    let failed = |e: std::io::Error| format!("{}: {e}", path.display());
    // A pipe or a device would hold the reader up.
    let flags = nix::libc::O_NONBLOCK | nix::libc::O_NOFOLLOW;
    let file =
        std::fs::OpenOptions::new().read(true).custom_flags(flags).open(path).map_err(failed)?;
    if !file.metadata().map_err(failed)?.is_file() {
        return Err(format!("{}: it is not a file", path.display()));
    }
    let mut content = Vec::new();
    file.take(LARGEST + 1).read_to_end(&mut content).map_err(failed)?;
    if content.len() as u64 > LARGEST {
        return Err(format!("{}: it is larger than {LARGEST} bytes", path.display()));
    }
    Ok(Shown { sha1: sha1(&content), content })
}

fn sha1(content: &[u8]) -> String {
    Sha1::digest(content).iter().map(|b| format!("{b:02x}")).collect()
}

/// The digest of a file, or of the beginning of a very large one; none if the path names no regular file.
pub fn try_digest(path: &Path) -> std::io::Result<Option<String>> {
    if !path.is_file() {
        return Ok(None);
    }

    let mut content = Vec::new();
    std::fs::File::open(path)?.take(64 * LARGEST).read_to_end(&mut content)?;
    Ok(Some(sha1(&content)))
}

/// The same as [`try_digest`], but also none if the file cannot be read.
pub fn digest(path: &Path) -> Option<String> {
    try_digest(path).ok().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_configuration_files_are_shown_and_never_keys() {
        for good in ["/etc/hosts", "/etc/crm/cluster.conf", "/etc/drbd.d/r0.res"] {
            assert_eq!(may_be_shown(good), Ok(()), "{good}");
        }
        for bad in [
            "",
            "hosts",
            "/etc/shadow",
            "/etc/crm",
            "/etc/crm/authkey",
            "/etc/booth/booth.key",
            "/etc/corosync/key4.db",
            "/etc/corosync/node.P12",
            "/etc/corosync/qdevice/net/nssdb/pwdfile.txt",
            "/etc/crm/../shadow",
            "/etc/crmx/file",
            "/etc/hosts/x",
        ] {
            assert!(may_be_shown(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_key_of_booth_is_given_and_never_shown() {
        assert_eq!(may_be_given("/etc/booth/authkey"), Ok(()));
        assert!(may_be_shown("/etc/booth/authkey").is_err());
        assert!(may_be_given("/etc/crm/authkey").is_err());
    }

    #[test]
    fn only_regular_files_of_a_bounded_size_are_read() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("f");
        std::fs::write(&file, "abc").unwrap();
        let shown = read_any(&file).unwrap();
        // The digest of "abc" in FIPS 180-4's examples.
        assert_eq!(shown.sha1, "a9993e364706816aba3e25717850c26c9cd0d89d");
        assert!(read_any(directory.path()).unwrap_err().contains("not a file"));
        std::fs::write(&file, vec![b'x'; LARGEST as usize + 1]).unwrap();
        assert!(read_any(&file).unwrap_err().contains("larger than"));
        let link = directory.path().join("l");
        std::os::unix::fs::symlink(&file, &link).unwrap();
        assert!(read_any(&link).is_err());
    }
}
