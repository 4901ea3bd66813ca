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
