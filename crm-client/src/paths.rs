//! Where this node keeps its files.

use std::path::PathBuf;

/// Where cluster.conf is.
pub fn cluster_conf() -> PathBuf {
    std::env::var_os("CRM_CONFIG").map_or_else(|| "/etc/crm/cluster.conf".into(), PathBuf::from)
}

/// Whether this machine has joined a cluster as a remote node.
pub fn is_remote_node() -> bool {
    cluster_conf().with_file_name("remote.conf").exists()
}

/// Where the key is that the nodes share.
pub fn authkey() -> PathBuf {
    std::env::var_os("CRM_AUTHKEY").map_or_else(|| "/etc/crm/authkey".into(), PathBuf::from)
}

/// Where this node keeps its state.
pub fn state() -> PathBuf {
    let state = std::env::var_os("CRM_STATE_DIR").filter(|d| !d.is_empty());
    state.map_or_else(|| PathBuf::from("/var/lib/crm"), PathBuf::from)
}

/// Where this node keeps its secrets: `secrets` in `CRM_STATE_DIR`.
pub fn secrets() -> PathBuf {
    state().join("secrets")
}

/// The directory in [`secrets`] that holds the API tokens of the web console. No resource can refer to its content,
/// because a colon ends the name of a resource.
pub const CONSOLE_SECRETS: &str = "crm:web";

/// The daemon's runtime directory: `CRM_RUN_DIR` or `/run/crm`.
pub fn run() -> PathBuf {
    std::env::var_os("CRM_RUN_DIR").map_or_else(|| PathBuf::from("/run/crm"), PathBuf::from)
}

/// The file that names the CIB of an import, or the backup of a restore, that waits for other nodes. It ends with a reboot.
pub fn postponed_import() -> PathBuf {
    run().join("postponed-import")
}

/// Whether this machine has neither a cluster.conf nor a file of Corosync, which the daemon would adopt.
pub fn is_in_no_cluster() -> bool {
    matches!(cluster_conf().try_exists(), Ok(false))
        && !std::path::Path::new("/etc/corosync/corosync.conf").exists()
}
