//! Loads Pacemaker's configuration, or postpones that until enough nodes have migrated.

use std::os::unix::ffi::OsStringExt as _;
use std::path::Path;

use crm_client::import::{MEET_WITHIN, may_commit, meet};
use crm_client::paths::postponed_import;
use crm_core::cib::Element;

use super::pacemaker::{failed, write};
use crate::daemon;
use crate::progress::Progress;
use crate::request::with_client;
use crate::session::{Failure, Outcome, Session};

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
    let line = Progress::begin(&session.printer, "waiting for the other nodes");
    let mut state = meet(session.access.as_mut())?;
    drop(line);
    if may_commit(&state) {
        daemon::wait_idle(session)?;
        state = session.access.state(None)?;
    }
    if !may_commit(&state) {
        let cluster = format!("the cluster {}", state.cluster_name);
        session.note(format!(
            "{} is a node of {}. Run this on the other nodes, too: the configuration is loaded \
             once there is quorum. If they are lost, run 'crm cluster continue' here",
            state.local_node,
            cluster.trim_end()
        ));
        if document.is_err() {
            return Ok(());
        }
        let from = std::path::absolute(from).map_err(failed(from))?;
        return write(&postponed_import(), &from.into_os_string().into_vec(), 0o600);
    }
    let document = document?;
    Ok(with_client(session, |client| client.import(document, from, replaces))?)
}
