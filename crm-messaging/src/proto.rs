//! The messages between daemons, generated from `proto/peer.proto` by `crm-proto`.

#![allow(missing_docs, clippy::all, unused_qualifications)]

/// The package `crm.peer.v1`.
pub mod peer {
    include!("../proto/crm.peer.v1.rs");
}
