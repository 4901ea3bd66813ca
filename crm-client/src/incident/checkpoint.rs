//! What one analysis of the history passes on to the next.

use std::collections::BTreeMap;

use crm_api::proto::Event;
use crm_serving::record::Status;
use serde::{Deserialize, Serialize};

use super::services::Running;
use crate::history::{Entry, Merged};

/// Where an analysis has ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Checkpoint {
    /// The number of the last of this node's own events.
    pub seq: u64,
    pub time_ms: u64,
    /// The services without an outage.
    pub services: BTreeMap<String, Known>,
    /// The coordinators had begun to record the states of the services.
    pub is_recorded: bool,
    /// Release 0.5 has stored the active instances instead.
    #[serde(skip_serializing)]
    pub running: Vec<Running>,
    /// The first events of the degradations that had not ended.
    pub states: Vec<Event>,
}

impl Checkpoint {
    /// Reduces a history to what has followed. Events of other nodes that are older than this node's oldest one go too: what
    /// has answered them is no longer known, so they would look like an outage that has never ended.
    pub fn trim(&self, merged: &mut Merged) {
        let is_own = |entry: &Entry| entry.event.recorder.is_empty();
        let entries = &mut merged.entries;
        let archived = entries
            .iter()
            .rposition(|entry| is_own(entry) && entry.event.seq == self.seq)
            .filter(|_| self.seq > 0);
        let oldest = entries.iter().position(is_own).filter(|at| entries[*at].event.seq > 1);
        entries.drain(..archived.map(|at| at + 1).or(oldest).unwrap_or(0));
        // The checkpoint has already seen what the other nodes had recorded after this node's last event.
        entries.retain(|entry| is_own(entry) || entry.event.time_ms > self.time_ms);
        let carried = |event: &Event| Entry {
            event: event.clone(),
            uncertainty_ms: Some(0),
            recorded_by: Vec::new(),
        };
        entries.splice(..0, self.states.iter().map(carried));
    }
}

/// The state in which an analysis has left a service without an outage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known {
    pub(super) status: Status,
    pub(super) nodes: Vec<String>,
}
