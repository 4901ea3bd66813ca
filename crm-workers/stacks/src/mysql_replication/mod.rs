//! Replicated MariaDB and MySQL: the setup, its host tasks, and the repair of a replica.

pub mod reseed;
pub(crate) mod setup;
pub(crate) mod tasks;
