//! The present.

use std::time::{SystemTime, UNIX_EPOCH};

use crm_core::rules::Moment;

/// The time, in seconds since 1970.
pub fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

/// The present, in the time zone of this machine.
pub(crate) fn moment() -> Moment {
    Moment { epoch: now(), offset: jiff::Zoned::now().offset().seconds() }
}
