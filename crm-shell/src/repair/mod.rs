//! Guided repairs of replicated data.

mod reseed;

use crate::command::Command;

/// The commands of the level `repair`.
pub const COMMANDS: &[Command] = &[reseed::COMMAND];
