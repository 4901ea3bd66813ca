//! Creating a cluster, and adding or removing its nodes.

mod cluster_fs;
pub mod founding;
pub mod init;
pub mod join;
mod leftovers;
pub mod remote;
