//! The setup and the repairs of each stack, in one directory per stack.
//!
//! A setup or a repair examines the nodes, makes a [`plan`], and asks the administrator through a
//! [`Dialog`](crm_client::dialog::Dialog). It then sends each step to the daemons of its nodes, which run it in the child
//! process [`host_task`]. Last, it [waits](wait) until the service is up.

mod account;
mod address;
pub mod dispatch;
pub mod drain;
mod existing;
pub mod fencing;
pub mod host_task;
mod machine;
pub mod mysql_drbd;
pub mod mysql_replication;
pub mod plan;
mod request;
pub mod setup;
pub mod switchover;
mod vip_ipvs;
pub mod wait;
