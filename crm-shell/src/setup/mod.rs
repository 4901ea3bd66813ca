//! Creating, saving and restoring a cluster, and adding or removing its nodes.

mod admin_ip;
pub mod backup;
mod cluster_fs;
pub mod founding;
pub mod init;
pub mod join;
mod leftovers;
mod membership;
mod options;
pub mod remote;

/// What `init` and `join` print last.
const NEXT_STEP: &str = "when all nodes have joined, set up fencing with 'crm script run fencing'";
