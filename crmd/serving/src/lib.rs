//! Whether each service serves its clients, and the coordinator's record of that.
//!
//! A *service* is a top-level resource, other than a fence device, the connection to a remote node, a VRRP router or
//! its check. [`Facts::states`] is the only function that gives its state, for a real or a predicted CIB. The
//! coordinator calls it after each change, and [records](record) the differences in the event history. Nothing here
//! does I/O or reads a clock.

pub mod dependencies;
mod intent;
mod judge;
mod planned;
mod questions;
pub mod record;
pub mod routers;
pub mod since;
mod state;

pub use intent::{Intent, NeededRole, is_enabled, is_promotable};
pub use judge::{Facts, impairments, is_monitored, probes};
pub use planned::as_planned;
pub use questions::PUBLICATION_S;
pub use state::{Reason, Serving, State};
