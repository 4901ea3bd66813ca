//! MariaDB or MySQL on DRBD.
//!
//! `setup` and [`repair`] make plans in the administrator's process, and `tasks` carries out their steps on the nodes.

pub mod fence_peer;
pub mod layout;
pub mod repair;
pub(crate) mod setup;
pub(crate) mod tasks;
