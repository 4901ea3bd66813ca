//! What the host tasks of all stacks do with the machine's disks and programs.

pub mod disk;
pub mod program;

/// The error is a sentence for the administrator.
pub type Result<T = ()> = std::result::Result<T, String>;
