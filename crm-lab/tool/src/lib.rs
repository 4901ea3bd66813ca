//! `crm lab`: a cluster on one machine for rehearsing failures, changes and upgrades.
//!
//! A background server owns the lab's namespaces, and each command is a request to it. `docs/design/lab.md`
//! describes the structure.

mod arguments;
mod changes;
pub mod chaos;
mod cluster;
mod commands;
mod connection;
mod controls;
pub mod demo;
mod failures;
mod node;
mod production;
mod protocol;
mod scores;
mod server;
mod stand_ins;
mod verify;

pub use commands::main;

/// A message for the user.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// The result of anything that `crm lab` does.
pub type Result<T = ()> = std::result::Result<T, Error>;

/// Locks a mutex. A request that panicked must not take the lab with it.
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
