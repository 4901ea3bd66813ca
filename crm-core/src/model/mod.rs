//! Typed facts of a cluster, read from its CIB. The scheduler, the daemon and the shell share these readers.

pub mod properties;
