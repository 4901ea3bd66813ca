//! The host tasks of this stack. They run on the node itself, in a child process of its daemon.

mod data_directory;
pub mod database;
pub mod drbd;
mod first_sync;
mod volume;
