//! What a member reports about systemd units: regularly, and in reply to [`Topic::Units`](crate::topic::Topic::Units).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The settings of a unit on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Unit {
    /// Its primary name, which its aliases share.
    pub id: String,
    /// systemd starts it at boot.
    pub enabled: bool,
    /// It is running, starting or stopping.
    pub active: bool,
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

/// The units that are active on a member although its history has their resources as stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Strays {
    /// The name of each unit, by the ID of its resource.
    pub units: BTreeMap<String, String>,
    /// The highest call ID in that history before systemd was asked. A further operation may have started or stopped
    /// a unit, so the list then no longer counts.
    pub last_call: Option<u64>,
}
