//! The client library: a cluster's state and problems, and predictions of what it would do.

pub mod access;
pub mod cluster_conf;
pub mod exit;
pub mod files;
pub mod neighbours;
pub mod paths;
pub mod plan;
pub mod predict;
pub mod problems;
pub mod quorum;
pub mod render;
pub mod resources;
pub mod sys;
