//! What the observers of the members have shared.

use std::collections::BTreeMap;

use crm_api::observation::NodeReport;
use crm_api::proto::ObservationReply;
use crm_assess::Protection;
use serde::{Deserialize, Serialize};

use super::runs::Runs;

/// A prediction with the digest of its inputs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forecast {
    pub(crate) inputs: u64,
    /// The prediction, or why there is none.
    pub(crate) result: Result<Protection, String>,
}

/// The part of the coordinator's ledger that clients read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Bulletin {
    /// The last prediction.
    pub forecast: Option<Forecast>,
    /// Since when each service has had its outage, in seconds of the epoch. The CIB forgets that during a recovery.
    pub down_since: BTreeMap<String, i64>,
    /// The same for the services that are not monitored.
    pub unknown_since: BTreeMap<String, i64>,
    /// When each primitive has last run on each node.
    pub runs: Runs,
    /// Why notifications are waiting, by the ID of their recipient.
    pub undelivered: BTreeMap<String, String>,
}

/// See the module's description.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// By member. One that has just joined, or runs release 0.3 or older, is missing.
    pub reports: BTreeMap<String, NodeReport>,
    /// Empty for a user who may not read the whole CIB.
    pub bulletin: Bulletin,
}

impl From<&ObservationReply> for Observed {
    fn from(reply: &ObservationReply) -> Observed {
        #[derive(Default, Deserialize)]
        struct Ledger {
            bulletin: Bulletin,
        }
        let reports = reply.reports.iter().map(|(node, data)| {
            let unreadable = |error| NodeReport {
                errors: vec![format!("its report cannot be read: {error}")],
                outdated: Some("its report cannot be read".into()),
                ..NodeReport::default()
            };
            (node.clone(), serde_json::from_slice(data).unwrap_or_else(unreadable))
        });
        let Ledger { bulletin } = serde_json::from_slice(&reply.ledger).unwrap_or_default();
        Observed { reports: reports.collect(), bulletin }
    }
}
