//! Security restrictions that prevent a lab, and the commands that lift them.

use std::io;

use nix::errno::Errno;

use crate::LabError;

const APPARMOR: &str =
    "  on Ubuntu 23.10 and later: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0";
const SYSCTLS: &str = "  where user namespaces are disabled: \
    sudo sysctl -e kernel.unprivileged_userns_clone=1 user.max_user_namespaces=10000";
const SUDO: &str = "  or run this command as root, with sudo";
const CONTAINER: &str =
    "  in a container: start it with 'docker run --privileged' or 'podman run --privileged'";

/// A step of the isolation that a security policy can deny.
#[derive(Clone, Copy)]
pub(crate) enum Step {
    /// Creating the namespaces.
    Unshare { as_root: bool },
    /// The first use of a capability in a new user namespace.
    MapIds { as_root: bool },
    /// Changing the mounts in the new mount namespace.
    Mount,
}

impl Step {
    /// The error for a failure of `what`: [`LabError::Forbidden`] with the remedies, if a restriction explains it.
    pub(crate) fn failed(self, what: &str, error: impl Into<io::Error>) -> LabError {
        let source = error.into();
        let errno = source.raw_os_error().map(Errno::from_raw);
        // A limit of zero, or a kernel without one kind of namespace, gives other errors.
        let is_denied = matches!(self, Step::Unshare { .. })
            || matches!(errno, Some(Errno::EPERM | Errno::EACCES));
        if !is_denied {
            return LabError::System { what: what.to_owned(), source };
        }
        LabError::Forbidden(format!(
            "this system restricts the namespaces that the lab needs ({what}: {source}). To allow them:\n{}",
            self.remedies().join("\n")
        ))
    }

    fn remedies(self) -> &'static [&'static str] {
        match self {
            Step::Unshare { as_root: false } => &[CONTAINER, APPARMOR, SYSCTLS, SUDO],
            Step::MapIds { as_root: false } => &[APPARMOR, SUDO],
            Step::Unshare { as_root: true } | Step::MapIds { as_root: true } | Step::Mount => {
                &[CONTAINER]
            }
        }
    }
}
