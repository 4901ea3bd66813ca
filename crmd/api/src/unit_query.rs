//! The node query for the settings of systemd units.
//!
//! It is a `ReadFile` request for a path that no file can have, so a daemon of an earlier release answers with an
//! error instead of ignoring it. The content of a reply is [`Units`] in JSON.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

const PREFIX: &str = "systemd units:";

/// The most units that one query may name.
pub const MAX_UNITS: usize = 1000;

/// The settings of a unit on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Unit {
    /// Its primary name, which its aliases share.
    pub id: String,
    /// systemd starts it at boot.
    pub enabled: bool,
    /// Active units that start it as a dependency or on an event.
    pub started_by: Vec<String>,
    /// It is masked, or refuses a manual start or stop.
    pub refuses_jobs: bool,
    /// It is ordered after the daemon's unit.
    pub follows_daemon: bool,
    /// How long systemd lets it start; none if there is no limit.
    pub start_timeout_ms: Option<u64>,
    /// How long systemd lets it stop; none if there is no limit.
    pub stop_timeout_ms: Option<u64>,
}

/// The units that are installed on a node, by name.
pub type Units = BTreeMap<String, Unit>;

/// The path that asks for these units.
pub fn path<'a>(units: impl IntoIterator<Item = &'a str>) -> String {
    std::iter::once(PREFIX).chain(units).collect::<Vec<_>>().join(" ")
}

/// The units that a path asks for; none if it is not a valid query.
pub fn units(path: &str) -> Option<Vec<&str>> {
    let names: Vec<&str> =
        path.strip_prefix(PREFIX)?.split_whitespace().take(MAX_UNITS + 1).collect();
    (names.len() <= MAX_UNITS).then_some(names)
}
