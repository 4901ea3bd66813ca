//! The rules that the controller shares with the predictor and `crm why`. They need only a CIB and a list of nodes.
//!
//! Clients depend on this crate instead of the controller, so a prediction and a decision come from the same code, and a
//! change of the controller rebuilds no front end. Nothing here does I/O or reads a clock.

pub mod actions;
pub mod fencing;
pub mod leases;
pub mod limits;
pub mod nodes;
pub mod parts;
pub mod plan;
pub mod related;
pub mod stacks;
