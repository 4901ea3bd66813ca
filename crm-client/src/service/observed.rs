//! What the observers on the members share with the cluster: each member's report, and the coordinator's bulletin.
//!
//! The *observer* is a child process that each daemon runs periodically (docs/design/observer.md).
//!
//! - A *report* is what a member has found on its own machine, such as its readiness checks and the state of DRBD.
//! - The *ledger* is the state that the coordinator's observer keeps between its runs. Every member has a copy.
//! - The *bulletin* is the part of the ledger that clients read.
//!
//! The daemon returns reports and ledger as JSON, which [`Observed`] parses.

use std::collections::BTreeMap;

use crm_api::observation::NodeReport;
use crm_api::proto::ObservationReply;
use crm_assess::Protection;
use crm_serving::record::Times;
use serde::{Deserialize, Serialize};

use super::runs::Runs;

/// A prediction of what the loss of each node would do to the services.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forecast {
    /// A digest of the inputs. The prediction can be reused while that stays the same.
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
    /// Since when each [maintenance](crate::problems::maintenance::notices) has been seen, in seconds of the epoch.
    pub maintenance_since: BTreeMap<String, i64>,
    /// When each primitive has last run on each node.
    pub runs: Runs,
    /// Why notifications are waiting, by the ID of their recipient.
    pub undelivered: BTreeMap<String, String>,
}

/// The members' reports and the coordinator's bulletin.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// The report of each member. A member that has just joined is missing.
    pub reports: BTreeMap<String, NodeReport>,
    /// Empty for a user who may not read the whole CIB.
    pub bulletin: Bulletin,
    /// When the recorded states of the services began. Empty for such a user too.
    pub recorded: Times,
}

impl From<&ObservationReply> for Observed {
    fn from(reply: &ObservationReply) -> Observed {
        let reports = reply.reports.iter().map(|(node, json)| (node.clone(), parse_report(json)));
        Observed {
            reports: reports.collect(),
            bulletin: parse_bulletin(&reply.ledger),
            recorded: Times {
                down: reply.down_since.clone(),
                unknown: reply.unknown_since.clone(),
            },
        }
    }
}

/// An unreadable report is replaced by one that has only the error.
fn parse_report(json: &[u8]) -> NodeReport {
    serde_json::from_slice(json).unwrap_or_else(|error| NodeReport {
        errors: vec![format!("its report cannot be read: {error}")],
        outdated: Some("its report cannot be read".into()),
        ..NodeReport::default()
    })
}

/// The bulletin is empty if the ledger is missing or unreadable.
fn parse_bulletin(ledger_json: &[u8]) -> Bulletin {
    /// The observer's ledger, without the fields that clients do not read.
    #[derive(Default, Deserialize)]
    struct Ledger {
        bulletin: Bulletin,
    }

    let ledger: Ledger = serde_json::from_slice(ledger_json).unwrap_or_default();
    ledger.bulletin
}
