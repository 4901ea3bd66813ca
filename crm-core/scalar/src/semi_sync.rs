//! The parameter with which the built-in `mysql` agent replicates semi-synchronously.

/// Its name.
pub const PARAMETER: &str = "semi_sync";
/// Its value if it is not set.
pub const DEFAULT: &str = "true";
