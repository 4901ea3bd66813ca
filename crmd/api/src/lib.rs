//! The gRPC API on the daemon's Unix socket. It depends on neither the ring nor the daemon.

pub mod client;
mod state;

/// Messages and the service, generated from `proto/crm.proto` by `crm-proto`.
#[allow(missing_docs, clippy::all, unused_qualifications)]
pub mod proto {
    include!("../proto/crm.v1.rs");
}
