//! Guided repairs of replicated data.

use crate::command::Command;

/// The commands of the level `repair`.
pub const COMMANDS: &[Command] = &[];
