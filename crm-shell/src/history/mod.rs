//! The history as a session uses it: its secrets, and the logs of agents.

pub mod agents;
pub mod session;
#[cfg(test)]
mod tests;
