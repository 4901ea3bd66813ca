//! Unit names and unit files, for callers that do not talk to systemd.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// systemd's search path for system units.
const DIRECTORIES: &[&str] = &[
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/run/systemd/transient",
    "/run/systemd/generator.early",
    "/etc/systemd/system",
    "/etc/systemd/system.attached",
    "/run/systemd/system",
    "/run/systemd/system.attached",
    "/run/systemd/generator",
    "/usr/local/lib/systemd/system",
    "/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/run/systemd/generator.late",
];

const TYPES: &[&str] = &[
    "service",
    "socket",
    "target",
    "timer",
    "path",
    "mount",
    "automount",
    "swap",
    "device",
    "slice",
    "scope",
];

/// The unit that `systemd:KIND` names. A name without a unit type, such as `php8.2-fpm`, is a service.
pub fn unit_name(kind: &str) -> String {
    match kind.rsplit_once('.') {
        Some((_, suffix)) if TYPES.contains(&suffix) => kind.to_owned(),
        _ => format!("{kind}.service"),
    }
}

/// Whether this machine has a file for a unit, or for the template of which it is an instance.
pub fn is_installed(kind: &str) -> bool {
    DIRECTORIES.iter().any(|directory| is_in(Path::new(directory), &unit_name(kind)))
}

/// Like [`is_installed`], but without the units that systemd generates, as from init scripts.
pub fn is_native(kind: &str) -> bool {
    let mut native = DIRECTORIES.iter().filter(|directory| !directory.contains("/generator"));
    native.any(|directory| is_in(Path::new(directory), &unit_name(kind)))
}

/// The services that this machine has files for, without the suffix.
pub fn installed() -> Vec<String> {
    let entries = DIRECTORIES.iter().flat_map(|d| std::fs::read_dir(d).into_iter().flatten());
    let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let services: BTreeSet<String> =
        names.filter_map(|name| name.strip_suffix(".service").map(str::to_owned)).collect();
    services.into_iter().collect()
}

/// The directory of a mount or automount unit, which its name encodes.
pub fn mount_point(unit: &str) -> Option<PathBuf> {
    let name = unit.strip_suffix(".mount").or(unit.strip_suffix(".automount"))?;
    let escaped = name.replace('-', "/");
    let mut parts = escaped.trim_start_matches('/').split("\\x");

    let mut bytes = format!("/{}", parts.next()?).into_bytes();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(code, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok().map(PathBuf::from)
}

/// A number that changes with the files that define a unit, and when systemd reloads. `known` are the files that
/// systemd has last reported for it.
pub fn fingerprint(kind: &str, known: &[PathBuf]) -> u64 {
    let unit = unit_name(kind);
    let names = [Some(unit.clone()), template(&unit)].into_iter().flatten();
    let mut entries = Vec::from_iter(names.flat_map(|name| [format!("{name}.d"), name]));
    entries.push(format!("{}.d", unit_type(&unit)));

    let mut paths = known.to_vec();
    // A reload creates this directory again.
    paths.push("/run/systemd/generator".into());
    for directory in DIRECTORIES {
        paths.extend(entries.iter().map(|entry| Path::new(directory).join(entry)));
    }

    let mut hasher = DefaultHasher::new();
    for path in paths {
        // A link is not followed, because it may lead to a volume that hangs.
        let file = path.symlink_metadata().ok();
        file.map(|file| (file.ino(), file.ctime(), file.ctime_nsec())).hash(&mut hasher);
    }
    hasher.finish()
}

/// The unit's type, such as `service`.
pub(super) fn unit_type(unit: &str) -> &str {
    unit.rsplit('.').next().unwrap_or_default()
}

fn template(unit: &str) -> Option<String> {
    unit.split_once('@').map(|(name, _)| format!("{name}@.{}", unit_type(unit)))
}

fn is_in(directory: &Path, unit: &str) -> bool {
    let template = template(unit);
    // A template cannot run without an instance name.
    template.as_deref() != Some(unit)
        && [Some(unit), template.as_deref()]
            .into_iter()
            .flatten()
            .any(|name| directory.join(name).is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_unit_type_counts_as_a_suffix() {
        for (kind, unit) in [
            ("php8.2-fpm", "php8.2-fpm.service"),
            ("postgresql@15-main", "postgresql@15-main.service"),
            ("srv.automount", "srv.automount"),
            ("swapfile.swap", "swapfile.swap"),
        ] {
            assert_eq!(unit_name(kind), unit);
        }
    }

    #[test]
    fn the_name_of_a_mount_unit_encodes_its_directory() {
        assert_eq!(mount_point(r"srv-my\x2ddata.mount"), Some("/srv/my-data".into()));
        assert_eq!(mount_point("-.mount"), Some("/".into()));
        assert_eq!(mount_point(r"srv\x2.mount"), None);
        assert_eq!(mount_point("srv.service"), None);
    }

    #[test]
    fn the_fingerprint_changes_with_a_file_of_the_unit() {
        let directory = tempfile::tempdir().unwrap();
        let files = [directory.path().join("override.conf")];
        let before = fingerprint("no-such-unit", &files);

        std::fs::write(&files[0], "").unwrap();
        assert_ne!(fingerprint("no-such-unit", &files), before);
    }

    #[test]
    fn an_instance_is_found_by_its_template() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("db@.service"), "").unwrap();
        let found = |unit| is_in(directory.path(), unit);
        assert!(found("db@15.2-main.service"));
        assert!(!found("db@.service") && !found("db.service") && !found("db@a.timer"));
    }
}
