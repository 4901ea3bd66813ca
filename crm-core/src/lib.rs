//! Pure decisions: what the cluster should do, given what it knows.
//!
//! Nothing here performs I/O, reads a clock or uses randomness. Every function is a function of
//! its arguments, with ordered collections only, so that every node computes the same bytes.

pub mod acl;
pub mod agents;
pub mod alerts;
pub mod checks;
pub mod cib;
pub mod devices;
pub mod edit;
pub mod explain;
mod interner;
pub mod lease;
pub mod model;
pub mod redact;
pub mod rules;
pub mod scheduler;
pub mod score;
pub mod transition;
pub mod xpath;

pub use crm_scalar as scalar;
pub use score::{Score, ScoreSum};
