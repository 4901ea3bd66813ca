//! Serves Corosync's client API, so that `dlm_controld` and other users of the distribution's unmodified libcpg,
//! libquorum, libvotequorum, libcfg and libcmap run on our ring. `docs/design/corosync-api.md` explains the design.
//!
//! | module | responsibility | kind |
//! | --- | --- | --- |
//! | [`wire`] | the layout of requests, replies and events | pure |
//! | [`service`] | the five services, and the process groups that the nodes replicate | state machine |
//! | [`ipc`] | libqb's transport: sockets and ring buffers in shared memory | I/O, never blocking |

mod cluster;
pub mod ipc;
pub mod service;
pub mod wire;

pub use cluster::{Cluster, Node};
