//! Random faults on real daemons, and the invariants that must hold through them.
//!
//! The public modules are shared with the `histories` test, which runs them on other cluster layouts.

pub mod clients;
pub mod faults;
mod footprint;
pub mod history;
mod observer;
mod run;
mod upkeep;

pub(crate) use run::run;
