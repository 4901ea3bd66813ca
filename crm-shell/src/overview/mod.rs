//! The overview of the cluster as text: printed by `crm status`, and kept on the screen by `crm status --watch`.

mod remote;
mod rows;
mod screen;
#[cfg(test)]
mod tests;
mod text;
pub mod watch;

pub use screen::screen;
pub use text::{Look, text};
