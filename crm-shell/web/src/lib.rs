//! The web console and HTTP API: a front end of the client library for logged-in users.
//!
//! `docs/design/web.md` describes the structure.

mod api;
mod app;
mod auth;
mod broker;
mod cache;
mod changes;
mod cli;
mod cluster;
mod connection;
mod demo;
mod drbd;
mod error;
mod health;
mod http;
pub mod machines;
mod schema;
mod sys;
#[cfg(test)]
mod tests;
pub mod typed;
mod watch;

pub use cli::main;
pub use demo::Console;

/// Locks a mutex. A request that panicked must not take the other requests with it.
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// Writes a line to standard error, which is the journal under systemd.
fn log(line: &str) {
    use std::io::Write as _;
    let _ = writeln!(std::io::stderr(), "crm web: {}", crm_core::redact::one_line(line, 500));
}
