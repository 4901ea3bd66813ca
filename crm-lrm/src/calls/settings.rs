//! The administrator's environment files: variables for agents, and the settings of Pacemaker that still apply.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};

pub use crm_text::environment::Variables;

use crate::stonith::Params;

/// The cluster's own file, in Debian's and in Red Hat's place.
pub const FILES: [&str; 2] = ["/etc/default/crm", "/etc/sysconfig/crm"];
/// Pacemaker's file, likewise.
const PACEMAKER_FILES: [&str; 2] = ["/etc/default/pacemaker", "/etc/sysconfig/pacemaker"];
/// Whether a member joins in standby or online, whatever it was before.
pub const START_STATE: &str = "PCMK_node_start_state";
/// The HTTP proxy of webhooks.
pub const WEBHOOK_PROXY: &str = "CRM_WEBHOOK_PROXY";
/// The hosts that webhooks reach without a proxy.
pub const WEBHOOK_NO_PROXY: &str = "CRM_WEBHOOK_NO_PROXY";
/// A file in the runtime directory that exempts the next start of the daemon from [`START_STATE`].
pub const IMPORT_FLAG: &str = "importing";

/// The variables of [`FILES`].
///
/// # Errors
/// A file exists and cannot be read.
pub fn own() -> io::Result<Variables> {
    crm_text::environment::read(FILES)
}

/// The copy of a missing file that rpm has saved when it removed the file's package.
pub fn saved_by_rpm(file: &Path) -> Option<PathBuf> {
    Some(file.with_added_extension("rpmsave")).filter(|saved| !file.exists() && saved.exists())
}

/// Those of Pacemaker's environment files that exist.
pub fn pacemaker_files() -> Vec<PathBuf> {
    let files = PACEMAKER_FILES.map(|file| saved_by_rpm(file.as_ref()).unwrap_or(file.into()));
    files.into_iter().filter(|file| file.exists()).collect()
}

/// The variables of [`pacemaker_files`], overridden by those of [`FILES`].
///
/// # Errors
/// A file exists and cannot be read.
pub fn with_pacemakers() -> io::Result<Variables> {
    crm_text::environment::read(pacemaker_files().into_iter().chain(FILES.map(PathBuf::from)))
}

/// Whether agents get a variable. The others configure a daemon, its webhooks, or the debugging of Pacemaker's.
pub fn is_for_agents(name: &str) -> bool {
    !name.starts_with("PCMK_")
        && !matches!(name, WEBHOOK_PROXY | WEBHOOK_NO_PROXY | "VALGRIND_OPTS" | "G_SLICE")
}

/// The variables that agents get.
pub fn for_agents(variables: &Variables) -> impl Iterator<Item = (String, String)> {
    variables.clone().into_iter().filter(|(name, _)| is_for_agents(name))
}

/// The disks that sbd's settings name. If those cannot be read, the supervisor has reported it.
pub(super) fn sbd_disks() -> Vec<PathBuf> {
    crm_sbd::Settings::new(&crm_sbd::settings::variables().unwrap_or_default()).devices
}

/// Gives `fence_sbd` this node's disks if it names none. The agent uses `SBD_DEVICE` only while the sbd daemon runs.
pub(super) fn with_sbd_disks<'a>(
    program: &Path,
    params: &'a Params,
    disks: impl FnOnce() -> Vec<PathBuf>,
) -> Cow<'a, Params> {
    let mut params = Cow::Borrowed(params);
    if program.ends_with("fence_sbd") && params.get("devices").is_none_or(String::is_empty) {
        let disks: Vec<String> = disks().iter().map(|disk| disk.display().to_string()).collect();
        if !disks.is_empty() {
            params.to_mut().insert("devices".into(), disks.join(","));
        }
    }
    params
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fence_sbd_without_devices_gets_the_disks() {
        let devices = |program: &str, params: &Params| {
            let disks = || vec!["/dev/a".into(), "/dev/b".into()];
            with_sbd_disks(Path::new(program), params, disks).get("devices").cloned()
        };
        let (none, own) = (Params::new(), Params::from([("devices".into(), "/dev/c".into())]));
        assert_eq!(devices("/usr/sbin/fence_sbd", &none).as_deref(), Some("/dev/a,/dev/b"));
        assert_eq!(devices("/usr/sbin/fence_sbd", &own).as_deref(), Some("/dev/c"));
        assert_eq!(devices("/usr/sbin/fence_scsi", &none), None);
    }
}
