//! What the daemons share as systemd services: notifications to the service manager, and logging to the journal.

pub mod agent_output;
pub mod fields;
pub mod journal;
pub mod manager;
mod sys;
