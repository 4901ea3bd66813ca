//! Reads the open alarms from a ledger that release 0.4 has written.
//!
//! The types here are the relevant parts of that release's format.
//!
//! The *ledger* is the JSON state that the observer keeps between its runs. An alarm is *open* if the recipients have
//! been notified of its beginning, but not of its end. After an upgrade, the first run takes these alarms over, so that
//! they still get their end.
//!
//! Release 0.4 had an alarm for each incident, one for all outages, and one for all services that have lost their
//! protection, which it called *exposed*. The last two have fixed IDs.

use serde::Deserialize;

use crate::notify::Kind;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Ledger {
    states: States,
    incidents: Option<Incidents>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct States {
    reported_down: Vec<String>,
    reported_exposed: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Incidents {
    /// The ID of each, and its end once that has been reported.
    known: Vec<(String, Option<u64>)>,
}

/// The kind and the ID of each alarm whose beginning has been reported, but not its end.
pub fn open_alarms(ledger: &[u8]) -> Vec<(Kind, String)> {
    // A ledger that is missing, or is not in this format, has no such alarms.
    let Ledger { states, incidents } = serde_json::from_slice(ledger).unwrap_or_default();

    let mut alarms = Vec::new();
    if let Some(incidents) = incidents {
        for (id, end) in incidents.known {
            if end.is_none() {
                alarms.push((Kind::Incident, id));
            }
        }
    }
    if !states.reported_down.is_empty() {
        alarms.push((Kind::Outage, "outage".into()));
    }
    if !states.reported_exposed.is_empty() {
        alarms.push((Kind::Protection, "protection".into()));
    }
    alarms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_open_alarms_of_the_last_release_are_found() {
        let ledger = br#"{"bulletin":{},"states":{"down":{},"reported_down":[],"exposed":{"web":7},"reported_exposed":["web"]},
            "incidents":{"since_ms":1000,"known":[["0a1b2c3d",5000],["4e5f6a7b",null]]},"queues":{}}"#;

        let expected =
            [(Kind::Incident, "4e5f6a7b".into()), (Kind::Protection, "protection".into())];
        assert_eq!(open_alarms(ledger), expected);
    }
}
