//! The gRPC API on the daemon's Unix socket. It depends on neither the ring nor the daemon.

pub mod agent_query;
mod attribute;
pub mod client;
pub mod event;
mod fence;
pub mod history_query;
pub mod observation;
mod state;
pub mod task;
pub mod topic;
pub mod trouble;
pub mod unit_query;

/// A file beside the socket, with the kernel's boot ID. It exists from when the node becomes an active member until it
/// leaves cleanly.
pub const MEMBER_FILE: &str = "quorate";

/// Messages and the service, generated from `proto/crm.proto` by `crm-proto`.
#[allow(missing_docs, clippy::all, unused_qualifications)]
pub mod proto {
    include!("../proto/crm.v1.rs");
}
