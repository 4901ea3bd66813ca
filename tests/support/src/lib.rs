//! Support code for the integration tests. `tests/README.md` describes the suites that use it.

pub mod harness;
pub mod skip;

#[cfg(feature = "suites")]
pub mod agents;
#[cfg(feature = "suites")]
pub mod checker;
#[cfg(feature = "suites")]
pub mod conformance;
#[cfg(feature = "suites")]
pub mod fuzz;
#[cfg(feature = "suites")]
pub mod page;
#[cfg(feature = "suites")]
pub mod recorded;
#[cfg(feature = "suites")]
pub mod shell_suite;
#[cfg(feature = "suites")]
pub mod terminal;
