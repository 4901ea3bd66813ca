//! Loads Pacemaker's configuration into the cluster, once enough nodes have migrated.

pub mod differences;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crm_api::proto::{SecretUpdate, StateReply};
use crm_api::trouble::Trouble;
use crm_core::cib::{self, Element, needs_upgrade, upgrade};
use crm_core::model::properties::{name, written};
use crm_core::model::status;

use crate::access::{Access, AccessError};
use crate::backup::Backup;
use crate::client::{Client, WAIT};
use crate::error::{Error, Result};
use crate::{files, paths, sys};

/// Parameters that are kept out of the CIB, a directory for each resource.
const SECRETS: &str = "/var/lib/pacemaker/lrm/secrets/cib";
/// How long nodes that run may take to meet.
pub const MEET_WITHIN: Duration = Duration::from_secs(10);
/// How often the configuration is read again if somebody else commits meanwhile.
const ATTEMPTS: usize = 5;

fn about(path: &Path, what: impl std::fmt::Display) -> Error {
    Error::invalid(format!("{}: {what}", path.display()))
}

/// The number of primitives in a CIB.
pub fn primitives(cib: &Element) -> usize {
    let all = cib.at(&["configuration", "resources"]);
    all.map_or(0, |all| all.descendants().filter(|e| e.name() == "primitive").count())
}

/// Reads a CIB, without its status.
///
/// # Errors
/// The file cannot be read, or is not a CIB.
pub fn read_cib(path: &Path) -> Result<Element> {
    let file = path.display().to_string();
    let text = files::read_text(&file).map_err(Error::invalid)?;
    let mut document = cib::parse(&text)
        .map_err(|e| Error::invalid(format!("{file}:{}:{}: {}", e.line, e.column, e.message)))?;
    if document.name() != "cib" || document.child("configuration").is_none() {
        return Err(about(path, "it is not a CIB"));
    }
    status::remove_section(&mut document);
    Ok(document)
}

/// Whether enough nodes have met. One node of two may have quorum, and still has to wait for the other.
pub fn may_commit(state: &StateReply) -> bool {
    let waits = |trouble: &Trouble| {
        matches!(
            trouble,
            Trouble::MayHaveCommits { .. }
                | Trouble::LimitedChanges { .. }
                | Trouble::LostCopy { .. }
                | Trouble::StartedAlone { .. }
                | Trouble::AwaitsStopped { .. }
        )
    };
    let is_in_sync =
        state.members.iter().any(|m| m.name == state.local_node && m.online && !m.pending);
    state.quorate && is_in_sync && !state.typed_troubles().iter().any(waits)
}

/// Waits until the nodes that run have met, for at most [`MEET_WITHIN`].
///
/// # Errors
/// The daemon does not answer.
pub fn meet(access: &mut dyn Access) -> Result<StateReply> {
    let end = Instant::now() + MEET_WITHIN;
    loop {
        let state = access.state(None)?;
        if may_commit(&state) || Instant::now() >= end || sys::interrupted() {
            return Ok(state);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

impl Client<'_> {
    /// Completes an import or a restore that is postponed on this node, if the cluster has no resources yet and may commit. A front
    /// end calls it after a confirmation that nodes are off.
    ///
    /// # Errors
    /// Those of [`import`](Self::import); the import then stays postponed.
    pub fn resume_import(&mut self) -> Result<()> {
        let note = paths::postponed_import();
        let Ok(path) = std::fs::read(&note) else { return Ok(()) };
        if primitives(&self.access.cib()?) == 0 {
            let from = PathBuf::from(OsString::from_vec(path));
            if !may_commit(&meet(self.access)?) {
                self.note(format!("{} is loaded by 'crm cluster continue'", from.display()));
                return Ok(());
            }
            self.wait(WAIT)?;
            match Backup::is_at(&from) {
                true => self.restore_if_empty(&Backup::read(&from)?).map(drop)?,
                false => self.import(read_cib(&from)?, &from, false)?,
            }
        }
        std::fs::remove_file(&note).map_err(|error| about(&note, error))
    }

    /// Gives the cluster the configuration that was read `from` a file, in maintenance mode.
    ///
    /// # Errors
    /// The cluster has another configuration and `replaces` is false, or it refuses the commit.
    pub fn import(&mut self, mut document: Element, from: &Path, replaces: bool) -> Result<()> {
        let file = from.display();
        if needs_upgrade(&document) {
            let schema = document.attr("validate-with").unwrap_or_default().to_string();
            document = upgrade(&document).map_err(|error| about(from, error))?;
            self.note(format!("{file} has the schema {schema}; it is upgraded to the current one"));
        }
        written::set(&mut document, name::MAINTENANCE, Some("true"));
        for _ in 0..ATTEMPTS {
            let base = self.access.cib()?;
            if primitives(&base) > 0 && !replaces {
                return differences::report(self, &base, &document, from);
            }
            match self.access.replace(&base, &document, "crm cluster import") {
                Err(AccessError::Stale(_)) => continue,
                outcome => outcome?,
            }
            import_secrets(self.access)?;
            let resources = match primitives(&document) {
                1 => "1 resource is".to_owned(),
                count => format!("{count} resources are"),
            };
            self.note(format!(
                "{resources} taken over from {file}, in maintenance mode: nothing is started or stopped. When all \
                 nodes are here and 'crm status' shows what runs, 'crm maintenance off' ends that"
            ));
            return Ok(());
        }
        Err(Error::invalid("the configuration keeps changing concurrently; try again"))
    }
}

/// Parameters that `cibsecret` has kept out of the CIB.
fn import_secrets(access: &mut dyn Access) -> Result<()> {
    let inside = |directory: &Path| {
        let all = std::fs::read_dir(directory).into_iter().flatten().flatten();
        all.map(|entry| entry.path()).collect::<Vec<PathBuf>>()
    };
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    for resource in inside(Path::new(SECRETS)) {
        // Beside each value is its checksum.
        for file in inside(&resource).iter().filter(|f| f.extension().is_none_or(|e| e != "sign")) {
            let value = std::fs::read_to_string(file).map_err(|error| about(file, error))?;
            access.update_secret(&SecretUpdate {
                resource: name(&resource),
                parameter: name(file),
                value: Some(value.trim_end_matches('\n').to_string()),
            })?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_of_two_nodes_waits_although_it_has_quorum() {
        let local =
            crm_api::proto::Member { name: "n1".into(), online: true, ..Default::default() };
        let mut state = StateReply {
            local_node: "n1".into(),
            quorate: true,
            members: vec![local],
            ..StateReply::default()
        };
        assert!(may_commit(&state));
        state.add_trouble(&Trouble::MayHaveCommits { nodes: vec!["n2".into()] });
        assert!(!may_commit(&state));
    }
}
