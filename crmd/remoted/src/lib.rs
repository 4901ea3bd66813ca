//! `crm` as a remote node: a daemon that runs agents for a cluster of which it is no member.
//!
//! It speaks Pacemaker's remote protocol ([`crm_remote`]). `server` makes all decisions and does no I/O; `daemon`
//! connects it to the network, the executor and the watchdog. The public modules are shared with the members and the
//! shell.

mod connections;
mod daemon;
pub mod enrollment;
mod init;
pub mod instance;
mod local_socket;
pub mod pinned;
mod server;
mod settings;
mod start;
pub mod tunnel;

pub use start::run;
