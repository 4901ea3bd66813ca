//! The integration tests of this crate.

mod commit;
mod json;
