//! MySQL's `SET PERSIST` file. Its values override the command line, and so could make a replica start writable.
//!
//! Before each start of a replicated server, [`reset_conflicts`] removes the values that contradict the agent's
//! options. That includes an event scheduler that is turned on, which must run only on the primary; the caller is told
//! of it, so that a promotion can start the scheduler.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

use serde_json::{Map, Value};

use super::{scheduler, settings};
use crate::declare::{Code, Failure};

/// The file, and the copy that the server prefers if a crash has left it.
const FILES: [&str; 2] = ["mysqld-auto.cnf", "mysqld-auto.cnf.backup"];
/// The variables that the agent sets to 1 for a replicated server, besides those of [`settings::flushing`].
const REQUIRED: [&str; 4] =
    ["read_only", "super_read_only", "skip_replica_start", "skip_slave_start"];
/// The limit for the file, in bytes.
const LIMIT: u64 = 16 << 20;

/// The persisted variables that contradicted the agent's options.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Conflicts {
    /// The variables that were removed, as `NAME=VALUE`.
    pub removed: Vec<String>,
    /// Whether the event scheduler was to run, if that was persisted.
    pub scheduler: Option<bool>,
}

/// Does what `RESET PERSIST` does for each variable that contradicts the agent's options. The server must be stopped.
pub fn reset_conflicts(data: &Path) -> Result<Conflicts, Failure> {
    let mut conflicts = Conflicts::default();
    for path in FILES.map(|name| data.join(name)) {
        reset_in(&path, &mut conflicts).map_err(|error| {
            let path = path.display();
            Failure::new(Code::Error, format!("cannot check the variables in {path}: {error}"))
        })?;
    }
    Ok(conflicts)
}

/// Removes the conflicting variables from one file, and rewrites it if there were any.
fn reset_in(path: &Path, conflicts: &mut Conflicts) -> io::Result<()> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => file?,
    };
    let metadata = file.metadata()?;
    let mut bytes = Vec::new();
    file.take(LIMIT).read_to_end(&mut bytes)?;

    // The server itself reports a damaged file.
    let Ok(mut sections) = serde_json::from_slice(&bytes) else { return Ok(()) };
    let removed_before = conflicts.removed.len();
    remove_conflicts(&mut sections, conflicts);
    if conflicts.removed.len() == removed_before {
        return Ok(());
    }

    // The directory belongs to the server's user, so no link in it may be followed for writing.
    crm_text::atomic::write(
        path,
        &serde_json::to_vec(&sections)?,
        0o600,
        crm_text::atomic::Survives::PowerLoss,
        |new| {
            fchown(new, Some(metadata.uid()), Some(metadata.gid()))?;
            new.set_permissions(metadata.permissions())
        },
    )
}

/// Searches a section recursively. The sections and their nesting depend on the server's version.
/// The JSON parser limits the depth.
fn remove_conflicts(section: &mut Map<String, Value>, conflicts: &mut Conflicts) {
    section.retain(|name, entry| {
        let Some(entry) = entry.as_object_mut() else { return true };
        let Some(value) = entry.get("Value").and_then(Value::as_str) else {
            remove_conflicts(entry, conflicts);
            return true;
        };

        let is_conflict = if name == scheduler::VARIABLE {
            let is_on = scheduler::is_on(value);
            conflicts.scheduler = Some(is_on);
            is_on
        } else {
            let mut required = settings::flushing().map(|setting| setting.name).chain(REQUIRED);
            required.any(|required| required == name) && !matches!(value, "ON" | "1")
        };
        if is_conflict {
            conflicts.removed.push(format!("{name}={value}"));
        }
        !is_conflict
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_conflicting_variables_are_removed() {
        let data = tempfile::tempdir().unwrap();
        assert_eq!(reset_conflicts(data.path()), Ok(Conflicts::default()));
        let text = |dynamic: &str, fixed: &str| {
            format!(
                r#"{{"Version":1,"mysql_server":{{"max_connections":{{"Value":"77"}},"mysql_server_static_options":{{{fixed}}},{dynamic}"sync_binlog":{{"Value":"1"}}}}}}"#
            )
        };
        let before = text(r#""read_only":{"Value":"OFF"},"#, r#""skip_slave_start":{"Value":"0"}"#);
        for path in FILES.map(|name| data.path().join(name)) {
            std::fs::write(&path, &before).unwrap();
            let removed = reset_conflicts(data.path()).unwrap().removed;
            assert_eq!(removed, ["skip_slave_start=0", "read_only=OFF"]);
            assert_eq!(std::fs::read_to_string(&path).unwrap(), text("", ""));
        }
    }
}
