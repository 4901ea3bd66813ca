//! Assertions that stop a test, but not a daemon in production.
//!
//! State what the code itself guarantees with [`invariant!`](crate::invariant!). Never assert on what a peer, a file, an
//! agent or the network controls: that is input, and needs ordinary error handling.

use std::collections::BTreeMap;
use std::fmt;
use std::panic::Location;
use std::sync::{Mutex, PoisonError};

/// Evaluates to the condition, which must be true. The message is formatted only if it is not.
///
/// With debug assertions, as in tests and simulations, a violation panics. A release build logs it, records it for
/// [`violations`](crate::invariant::violations) and continues, so the caller must take the safe side:
///
/// ```
/// # let (votes, expected) = (2, 3);
/// if !crm_messaging::invariant!(votes <= expected, "{votes} of {expected} votes") {
///     return; // Claim no quorum.
/// }
/// ```
///
/// Where there is no condition left to test, as in the `else` of a `let`, write `_ = invariant!(false, ...)`.
#[macro_export]
macro_rules! invariant {
    ($condition:expr, $($message:tt)+) => {
        $crate::invariant::outcome(match $condition {
            true => true,
            false => {
                $crate::invariant::violated(cfg!(debug_assertions), format_args!($($message)+));
                false
            }
        })
    };
}

/// How often each invariant has been violated in this process. No decision reads it.
static VIOLATIONS: Mutex<BTreeMap<&Location<'_>, u64>> = Mutex::new(BTreeMap::new());

/// The source location, as `file:line`, of each invariant that has been violated since this process started.
pub fn violations() -> Vec<String> {
    let violations = VIOLATIONS.lock().unwrap_or_else(PoisonError::into_inner);
    violations.keys().map(|at| format!("{}:{}", at.file(), at.line())).collect()
}

#[doc(hidden)]
#[inline]
#[must_use = "a release build continues after a violation, so take the safe side"]
pub fn outcome(holds: bool) -> bool {
    holds
}

/// Panics, or records the violation. Only the 1st, 2nd, 4th, 8th, ... at each location is logged.
#[doc(hidden)]
#[cold]
#[track_caller]
pub fn violated(is_fatal: bool, message: fmt::Arguments<'_>) {
    assert!(!is_fatal, "invariant violated: {message}");
    let at = Location::caller();
    let count = {
        let mut violations = VIOLATIONS.lock().unwrap_or_else(PoisonError::into_inner);
        *violations.entry(at).and_modify(|count| *count += 1).or_insert(1)
    };
    if count.is_power_of_two() {
        let (file, line) = (at.file(), at.line());
        tracing::error!("internal check failed at {file}:{line} (occurrence {count}): {message}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_condition_is_evaluated_once_and_the_message_not_at_all() {
        let mut calls = 0;
        let mut call = || {
            calls += 1;
            true
        };
        assert!(invariant!(call(), "{}", call()));
        assert_eq!(calls, 1);
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "invariant violated: 4 votes")]
    fn a_violation_panics_with_debug_assertions() {
        let votes = 4;
        _ = invariant!(votes <= 3, "{votes} votes");
    }

    #[test]
    fn a_release_build_continues_and_lists_each_location_once() {
        let line = line!() + 1;
        (0..3).for_each(|_| violated(false, format_args!("4 votes")));
        assert_eq!(violations(), [format!("{}:{line}", file!())]);
    }
}
