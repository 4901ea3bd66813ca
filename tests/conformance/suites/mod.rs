//! One module for each suite.

pub mod arguments;
pub mod bad_input;
pub mod edits;
pub mod explanations;
pub mod graph_checker;
pub mod import;
pub mod monitor;
pub mod rehearsal;
pub mod scheduler_conformance;
pub mod scheduler_differential;
pub mod schema_upgrades;
pub mod schema_verdicts;
pub mod shell_conformance;
pub mod simulator_conformance;
pub mod tools;
pub mod why;
