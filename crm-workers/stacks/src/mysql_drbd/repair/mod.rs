//! The repairs of DRBD resources. Each decides on the state that the nodes report when asked, and can be repeated.

pub mod accept;
pub mod rebuild;
pub mod split_brain;
mod subject;

pub use subject::ResourceName;
