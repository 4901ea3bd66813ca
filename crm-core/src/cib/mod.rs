//! The CIB: an ordered XML document, its typed access and its changes.
//!
//! [`Element`] is a persistent tree: a clone shares every subtree, a change copies only the path
//! to what changed. A snapshot for the scheduler or for the disk therefore costs one pointer.

pub mod attributes;
mod element;
mod index;
mod lines;
mod merge;
mod objects;
mod parse;
mod patch;
mod references;
pub mod remote;
pub mod requests;
pub mod restart;
pub mod schema;
mod tag;
mod upgrade;
mod version;
mod write;

pub use element::{Child, Element};
pub use merge::{impose, merge};
pub use objects::{changed_objects, is_container};
pub use parse::{Aside, ParseError, ParseLimits, ReadError, parse, parse_with_limits, read};
pub use patch::{Change, Patch, PatchError, Path};
pub(crate) use references::References;
pub use tag::Tag;
pub(crate) use upgrade::permissions::renew as renew_permissions;
pub use upgrade::{
    CURRENT as CURRENT_SCHEMA, Fate, PairFate, UpgradeError, Upgraded, needs_upgrade, pair_fate,
    property_fate, upgrade, upgrade_fully, upgrade_to, without_former,
};
pub use version::Version;
