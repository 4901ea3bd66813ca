//! The overview of the cluster as text: printed by `crm status`, and kept on the screen by `crm status --watch`.

mod remote;
#[cfg(test)]
mod tests;
mod text;
pub mod watch;

pub use text::{Look, text};
