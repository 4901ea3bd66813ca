//! The command line, without daemons or namespaces.

#![allow(clippy::unwrap_used)]

mod import;
mod operations;
mod output;
mod reference;
mod reimport;
mod shell_prompt;
mod snapshot;
mod surface;
