//! Lets a monitor have the executor watch its service between two runs.

use std::fmt::Display;
use std::io::Write as _;

use crm_scalar::condition::{SUPPORTED, WATCH_PREFIX};

/// The recurring monitor that calls this runs again as soon as the process exits.
pub fn process(pid: impl Display) {
    if std::env::var_os(SUPPORTED).is_some() {
        let _ = std::io::stderr().write_all(format!("{WATCH_PREFIX}{pid}\n").as_bytes());
    }
}
