//! Fencing for a `dlm_controld` that Pacemaker has started, and that keeps running after an import.
//!
//! It looks `dlm_stonith` up in its `PATH` for each fencing, and the distribution's program asks Pacemaker. A link in an
//! earlier directory of that `PATH` makes it find ours. While the link dangles, the search goes on to the original.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crm_lrm::neighbors;

use crate::session::Session;

const PROGRAM: &str = "dlm_stonith";
const OURS: &str = "/run/crm/bin/dlm_stonith";
/// The directories that no package owns.
const LOCAL: [&str; 2] = ["/usr/local/sbin", "/usr/local/bin"];

/// Where a link would be found first by a process with this environment, in the format of `/proc/PID/environ`.
fn place_for_link(environment: &[u8], is_taken: impl Fn(&Path) -> bool) -> Option<PathBuf> {
    let path =
        environment.split(|byte| *byte == 0).find_map(|entry| entry.strip_prefix(b"PATH="))?;
    let places = std::env::split_paths(OsStr::from_bytes(path)).map(|at| at.join(PROGRAM));
    let is_local = |place: &PathBuf| LOCAL.iter().any(|at| place.parent() == Some(Path::new(at)));
    places.take_while(|place| !is_taken(place)).find(is_local)
}

fn is_our_link(place: &Path) -> bool {
    std::fs::read_link(place).is_ok_and(|target| target == Path::new(OURS))
}

fn link(pid: i32) -> Result<PathBuf, String> {
    let environment = std::fs::read(format!("/proc/{pid}/environ"))
        .map_err(|error| format!("its environment cannot be read: {error}"))?;
    let place = place_for_link(&environment, |place| place.exists() && !is_our_link(place))
        .ok_or_else(|| format!("its PATH finds that program before {}", LOCAL[0]))?;
    if !is_our_link(&place) {
        std::os::unix::fs::symlink(OURS, &place)
            .map_err(|error| format!("{} cannot be created: {error}", place.display()))?;
    }
    Ok(place)
}

/// Makes a running `dlm_controld` ask this cluster for fencing, or warns that it cannot.
pub(super) fn redirect(session: &mut Session) {
    match neighbors::find("dlm_controld").map(link) {
        Some(Ok(place)) => session.note(format!(
            "dlm_controld now asks this cluster for fencing, through the link {}",
            place.display()
        )),
        Some(Err(why)) => session.warn(format!(
            "dlm_controld runs here, and its dlm_stonith asks Pacemaker for fencing; {why}. Until the DLM resource is \
             restarted on this node, lockspaces recover from a node failure only after 'dlm_tool fence_ack NODEID'"
        )),
        None => {}
    }
}

/// Removes the link, for a return to Pacemaker.
pub(super) fn restore(session: &mut Session) {
    let places = LOCAL.iter().map(|directory| Path::new(directory).join(PROGRAM));
    for place in places.filter(|place| is_our_link(place)) {
        if let Err(error) = std::fs::remove_file(&place) {
            session.warn(format!("remove {} before Pacemaker starts: {error}", place.display()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_helps_only_before_the_original_program() {
        let place = |environment: &str| {
            place_for_link(environment.as_bytes(), |at| at == Path::new("/usr/sbin/dlm_stonith"))
        };
        let systemd = "LANG=C\0PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin\0";
        assert_eq!(place(systemd), Some("/usr/local/sbin/dlm_stonith".into()));
        assert_eq!(
            place("PATH=/bin:/usr/local/bin/:/usr/sbin"),
            Some("/usr/local/bin/dlm_stonith".into())
        );
        for useless in
            ["PATH=/usr/sbin:/usr/local/sbin", "PATH=/bin", "MANPATH=/usr/local/sbin", ""]
        {
            assert_eq!(place(useless), None, "{useless}");
        }
    }
}
