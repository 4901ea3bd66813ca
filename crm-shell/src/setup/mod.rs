//! Creating a cluster, and adding or removing its nodes.

pub mod founding;
pub mod init;
pub mod join;
