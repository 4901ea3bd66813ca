//! Guided repairs of replicated data.

mod drbd;
mod reseed;

use crate::command::Command;

/// The commands of the level `repair`.
pub const COMMANDS: &[Command] =
    &[drbd::rebuild::COMMAND, drbd::split_brain::COMMAND, drbd::accept::COMMAND, reseed::COMMAND];
