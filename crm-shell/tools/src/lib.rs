//! The commands that scripts know by Pacemaker's names, how the status is shown, and the ways to a CIB:
//! the daemon's socket, a file, a shadow copy.

pub mod access;
pub mod cluster_conf;
pub mod compat;
pub mod dlm_stonith;
pub mod exit;
pub mod files;
pub mod neighbours;
pub mod paths;
pub mod problems;
pub mod quorum;
pub mod render;
pub mod resources;
pub mod sys;
