//! Quorum devices for the nodes of a [ring simulation](crate::ring).

mod arbiters;
mod judge;
mod qnetd;

pub use arbiters::Arbiters;
pub use judge::{Judge, LATE, SETTLED, acting, nodes, representative, set};
pub use qnetd::Qnetd;
