//! What the ledger of release 0.4 says about notifications.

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

/// The kind and the ID of what it has reported without an end.
pub fn open_alarms(ledger: &[u8]) -> Vec<(Kind, String)> {
    let Ledger { states, incidents } = serde_json::from_slice(ledger).unwrap_or_default();

    let known = incidents.into_iter().flat_map(|incidents| incidents.known);
    let open = known.filter(|(_, end)| end.is_none()).map(|(id, _)| (Kind::Incident, id));
    let outage = (!states.reported_down.is_empty()).then(|| (Kind::Outage, "outage".into()));
    let protection =
        (!states.reported_exposed.is_empty()).then(|| (Kind::Protection, "protection".into()));
    open.chain(outage).chain(protection).collect()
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
