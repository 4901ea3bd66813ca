//! Unit names and unit files, for callers that do not talk to systemd.

use std::collections::BTreeSet;
use std::path::Path;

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

/// The unit's type, such as `service`.
pub(super) fn unit_type(unit: &str) -> &str {
    unit.rsplit('.').next().unwrap_or_default()
}

fn is_in(directory: &Path, unit: &str) -> bool {
    let template = unit.split_once('@').map(|(name, _)| format!("{name}@.{}", unit_type(unit)));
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
    fn an_instance_is_found_by_its_template() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("db@.service"), "").unwrap();
        let found = |unit| is_in(directory.path(), unit);
        assert!(found("db@15.2-main.service"));
        assert!(!found("db@.service") && !found("db.service") && !found("db@a.timer"));
    }
}
