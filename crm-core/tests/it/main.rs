//! The integration tests of this crate, and checks of the whole source tree.

mod chains;
mod floors;
mod layers;
mod limits;
mod names;
mod releases;
mod rules;
