//! Loads Pacemaker's configuration into the cluster, once enough nodes have migrated.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crm_api::proto::{SecretUpdate, StateReply};
use crm_api::trouble::Trouble;
use crm_client::access::AccessError;
use crm_client::paths::postponed_import;
use crm_core::cib::{Element, needs_upgrade, upgrade};
use crm_core::model::properties::written;

use super::pacemaker::{failed, primitives, read_cib, write};
use crate::daemon;
use crate::levels::cluster::differences;
use crate::progress::Progress;
use crate::session::{Failure, Outcome, Session};

/// Parameters that are kept out of the CIB, a directory for each resource.
const SECRETS: &str = "/var/lib/pacemaker/lrm/secrets/cib";
/// How long nodes that run may take to meet.
const MEET_WITHIN: Duration = Duration::from_secs(10);
/// How often the configuration is read again if somebody else commits meanwhile.
const ATTEMPTS: usize = 5;

/// Completes a postponed import, if the cluster has no resources yet and a confirmation has let it commit.
pub fn resume(session: &mut Session) -> Outcome {
    let note = postponed_import();
    let Ok(path) = std::fs::read(&note) else { return Ok(()) };
    if primitives(&session.access.cib()?) == 0 {
        let from = PathBuf::from(OsString::from_vec(path));
        if !may_commit(&meet(session)?) {
            let from = from.display();
            session.note(format!("{from} is loaded by 'crm cluster continue'"));
            return Ok(());
        }
        daemon::wait_idle(session)?;
        bring(session, read_cib(&from)?, &from, false)?;
    }
    std::fs::remove_file(&note).map_err(failed(&note))
}

/// Waits briefly for the other nodes, and loads the document if they are there.
pub(super) fn when_possible(
    session: &mut Session,
    document: Result<Element, Failure>,
    from: &Path,
    replaces: bool,
) -> Outcome {
    if !may_commit(&session.access.state(None)?) {
        let seconds = MEET_WITHIN.as_secs();
        session
            .note(format!("waiting up to {seconds} s for nodes where the import has already run"));
    }
    let mut state = meet(session)?;
    if may_commit(&state) {
        daemon::wait_idle(session)?;
        state = session.access.state(None)?;
    }
    if !may_commit(&state) {
        session.note(format!(
            "{} is a node of the cluster {}. Run this on the other nodes, too: the last one of a majority brings \
             the configuration. If they are lost, run 'crm cluster continue' here",
            state.local_node, state.cluster_name
        ));
        if document.is_err() {
            return Ok(());
        }
        let from = std::path::absolute(from).map_err(failed(from))?;
        return write(&postponed_import(), &from.into_os_string().into_vec(), 0o600);
    }
    bring(session, document?, from, replaces)
}

/// Whether enough nodes have met. One node of two may have quorum, and still has to wait for the other.
fn may_commit(state: &StateReply) -> bool {
    let waits = |trouble: &Trouble| {
        matches!(
            trouble,
            Trouble::MayHaveCommits { .. }
                | Trouble::LostCopy { .. }
                | Trouble::StartedAlone { .. }
                | Trouble::AwaitsStopped { .. }
                | Trouble::Listening { .. }
        )
    };
    let is_in_sync =
        state.members.iter().any(|m| m.name == state.local_node && m.online && !m.pending);
    state.quorate && is_in_sync && !state.typed_troubles().iter().any(waits)
}

/// Waits until the nodes that run have met.
fn meet(session: &mut Session) -> Result<StateReply, Failure> {
    let _line = Progress::begin(&session.printer, "waiting for the other nodes");
    let end = Instant::now() + MEET_WITHIN;
    loop {
        let state = session.access.state(None)?;
        if may_commit(&state) || Instant::now() >= end || crm_client::sys::interrupted() {
            return Ok(state);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Gives the cluster this configuration, in maintenance mode. One that it has already is replaced only on request.
fn bring(session: &mut Session, mut document: Element, from: &Path, replaces: bool) -> Outcome {
    if needs_upgrade(&document) {
        let schema = document.attr("validate-with").unwrap_or_default().to_string();
        document = upgrade(&document).map_err(|e| format!("{}: {e}", from.display()))?;
        session.note(format!(
            "{} has the schema {schema}; it is upgraded to the current one",
            from.display()
        ));
    }
    written::set(&mut document, "maintenance-mode", Some("true"));
    for _ in 0..ATTEMPTS {
        let base = session.access.cib()?;
        if primitives(&base) > 0 && !replaces {
            return differences::report(session, &base, &document, from);
        }
        match session.access.replace(&base, &document, "crm cluster import") {
            Err(AccessError::Stale(_)) => {}
            Err(error) => return Err(error.into()),
            Ok(()) => {
                secrets(session)?;
                session.note(format!(
                    "{} resources are taken over from {}, in maintenance mode: nothing is started or \
                     stopped. When all nodes are here and 'crm status' shows what runs, 'crm maintenance \
                     off' ends that",
                    primitives(&document),
                    from.display()
                ));
                return Ok(());
            }
        }
    }
    Err("the configuration keeps changing concurrently; try again".into())
}

/// Parameters that `cibsecret` has kept out of the CIB.
fn secrets(session: &mut Session) -> Outcome {
    let inside = |directory: &Path| {
        let all = std::fs::read_dir(directory).into_iter().flatten().flatten();
        all.map(|entry| entry.path()).collect::<Vec<PathBuf>>()
    };
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    for resource in inside(Path::new(SECRETS)) {
        // Beside each value is its checksum.
        for file in inside(&resource).iter().filter(|f| f.extension().is_none_or(|e| e != "sign")) {
            let value = std::fs::read_to_string(file).map_err(failed(file))?;
            session.access.update_secret(&SecretUpdate {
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
