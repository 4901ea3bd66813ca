//! The commands that scripts know by Pacemaker's names, and their output formats.

pub mod compat;
pub mod dlm_stonith;
pub mod exit;
pub mod render;
