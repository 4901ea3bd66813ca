//! The commands that scripts know by Pacemaker's names.

pub mod compat;
pub mod dlm_stonith;
