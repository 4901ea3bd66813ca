//! The history as a session uses it: collecting reports, and the logs of agents.

pub mod agents;
pub mod collect;
pub mod session;
#[cfg(test)]
mod tests;
mod units;
