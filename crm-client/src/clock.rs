//! The present.

use crm_core::rules::Moment;

/// The time, in seconds since 1970.
pub fn now() -> i64 {
    Moment::now().epoch
}
