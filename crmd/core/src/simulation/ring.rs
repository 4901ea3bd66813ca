//! The ring's own simulation, with its network, clocks and disks: it lies below whole nodes here.

#[path = "../../../../crm-messaging/tests/ring_sim/invariants.rs"]
pub mod invariants;
#[path = "../../../../crm-messaging/tests/ring_sim/network.rs"]
mod network;
#[path = "../../../../crm-messaging/tests/ring_sim/node.rs"]
mod node;
#[path = "../../../../crm-messaging/tests/ring_sim/world.rs"]
pub mod world;

#[path = "../../../../crm-messaging/witness/tests/disk/arbiters.rs"]
pub mod arbiters;
#[path = "../../../../crm-messaging/witness/tests/parted/qnetd.rs"]
pub mod qnetd;
