//! The ledger: the state that one run of the watch leaves for the next.
//!
//! Every member has a copy, because the next run may be on another member.
//!
//! The *watch* is the part of the observer that follows the services and sends notifications; see [`super`]. Each write
//! of the ledger has a *serial number*, and the members keep the version with the highest one.
//!
//! In a partition, both sides write. Suppose that B notifies of an *alarm* (a problem with a beginning and an end), and
//! that the ledger of A wins when they meet again. A would never report the end of that alarm, so [`Ledger::merge`]
//! takes it over. The version vector `writes` tells such a diverged ledger from one that is merely older.

use std::collections::BTreeMap;

use crm_client::service::Bulletin;
use serde::{Deserialize, Serialize};

use super::degradations::Degradations;
use crate::alarms::Alarms;
use crate::notify::Outbox;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ledger {
    /// The part that clients read.
    pub bulletin: Bulletin,
    /// The warnings of agents that are being followed.
    #[serde(rename = "states")]
    pub degradations: Degradations,
    /// None while there is no recipient.
    pub alarms: Option<Alarms>,
    /// The notifications that have yet to be delivered.
    pub queues: Outbox,
    /// A version vector: the serial number of each node's last write that this ledger includes.
    writes: BTreeMap<String, u64>,
}

impl Ledger {
    /// Adds a write to the version vector.
    pub fn record_write(&mut self, node: &str, serial: u64) {
        let known = self.writes.entry(node.into()).or_default();
        *known = serial.max(*known);
    }

    /// Takes over the alarms that the other side of a partition has reported, so that their end is reported too. An
    /// earlier version of this ledger adds nothing.
    pub fn merge(&mut self, other: Ledger) {
        if self.includes(&other) {
            return;
        }

        for (node, serial) in &other.writes {
            self.record_write(node, *serial);
        }
        if let Some(own) = &mut self.alarms
            && let Some(theirs) = other.alarms
        {
            // An alarm of which no recipient has been notified needs no end.
            own.adopt(theirs, |id| other.queues.has_delivered(id));
        }
    }

    /// Whether this ledger includes all writes of `other`.
    fn includes(&self, other: &Ledger) -> bool {
        other
            .writes
            .iter()
            .all(|(node, serial)| self.writes.get(node).is_some_and(|own| own >= serial))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::notify::samples::message;

    /// `writer` has opened an alarm for each of the `absent` nodes.
    fn ledger(writer: &str, absent: &[&str], is_delivered: bool) -> Ledger {
        let alarm = |node| json!({"subject": {"Node": node}, "episode": {"kind": "incident"}});
        let alarms: Vec<_> = absent.iter().map(alarm).collect();

        let waiting = absent.iter().filter(|_| !is_delivered);
        let pending: Vec<_> =
            waiting.map(|node| message(&format!("node/{node}"), "", "")).collect();

        let document = json!({
            "alarms": {"all": alarms},
            "queues": {"mail": {"pending": pending}},
            "writes": {writer: 1},
        });
        serde_json::from_value(document).unwrap()
    }

    #[test]
    fn the_alarms_of_the_other_side_are_adopted_once() {
        let theirs = ledger("n2", &["n1", "n3"], true);
        let mut own = ledger("n1", &["n2", "n3"], true);

        own.merge(theirs.clone());
        assert_eq!(own.alarms, ledger("n1", &["n2", "n3", "n1"], true).alarms);

        own.alarms = Some(Alarms::default());
        own.merge(theirs);
        assert_eq!(own.alarms, Some(Alarms::default()));
    }

    #[test]
    fn an_alarm_that_has_reached_nobody_needs_no_end() {
        let mut own = ledger("n1", &[], true);

        own.merge(ledger("n2", &["n1"], false));

        assert_eq!(own.alarms, Some(Alarms::default()));
    }
}
