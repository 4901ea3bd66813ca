//! Whether a new daemon could write to the state directory of this node.

use std::io::{ErrorKind, Write as _};
use std::path::Path;

use crate::session::{Outcome, Session};
use crm_language::message::Message;

/// Refuses a restart, unless it is forced or confirmed, while the state directory cannot be written. A daemon must
/// store its ring number before it joins; if it cannot, the services of its node are stopped.
pub(crate) fn allows_restart(session: &mut Session) -> Outcome {
    let Some(problem) = problem() else { return Ok(()) };
    let directory = crm_client::paths::state();
    if session.ask(&format!("{problem}. Restart")) {
        return Ok(());
    }
    let help =
        format!("free space or repair the disk first ('df {}'), or use -F", directory.display());
    Err(Message::error(format!("not restarted: {problem}")).help(help).into())
}

/// Why a new daemon may be unable to join, if so.
pub(crate) fn problem() -> Option<String> {
    let directory = crm_client::paths::state();
    let error = write_error(&directory)?;

    Some(format!(
        "{} cannot be written ({error}), so the new daemon may be unable to join the cluster",
        directory.display()
    ))
}

/// Why a file cannot be written there. A directory that this user cannot see says nothing about the disk.
fn write_error(directory: &Path) -> Option<std::io::Error> {
    let written = tempfile::tempfile_in(directory).and_then(|mut file| file.write_all(b"\n"));
    written.err().filter(|e| !matches!(e.kind(), ErrorKind::PermissionDenied | ErrorKind::NotFound))
}
