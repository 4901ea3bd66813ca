//! The history of each service's state. It comes from the coordinator's [record](crm_serving::record), and the other
//! events only date and explain its changes.
//!
//! | stage | module |
//! | --- | --- |
//! | whose record counts during a partition | `terms` |
//! | the recorded states of each service | `timelines`, and `legacy` for events of release 0.5 |
//! | when a service was not up, and since when at most | `interruptions`, `signs`, `absence` |
//! | what no coordinator could see | `unseen`, `stalls` |
//! | what was observed, and where services ran | `coverage` |
//! | one sequence of periods for each service, and its sums | `history` |

mod absence;
mod coverage;
mod gaps;
mod history;
mod interruptions;
mod legacy;
mod signs;
mod stalls;
mod terms;
mod timelines;
mod unseen;

use std::collections::HashMap;

pub use absence::Nodes;
pub use coverage::Coverage;
pub use gaps::Gap;
pub use history::ServiceHistory;
pub use timelines::Timelines;

use self::signs::Signs;
use super::log::Log;
use super::services::Catalog;
use super::spans::OPEN;
use super::threads::Threads;
use super::types::{Outage, OutageKind};

/// What has happened to the services during one log.
pub struct Downtime<'a> {
    pub gaps: Vec<Gap<'a>>,
    /// By service, the end of the outage with which the log begins.
    inherited_ends: HashMap<usize, u64>,
}

impl<'a> Downtime<'a> {
    pub fn new(
        log: &Log<'a>,
        catalog: &Catalog,
        nodes: &Nodes<'_, 'a>,
        threads: &Threads<'a>,
        timelines: &Timelines<'a>,
    ) -> Downtime<'a> {
        let signs = Signs::new(log, catalog, nodes, threads);
        let (mut gaps, inherited_ends) = interruptions::find(&signs, timelines);

        gaps.extend(unseen::on_impaired_nodes(log, nodes, timelines, &gaps));
        gaps.extend(unseen::lapses(log, catalog, timelines));
        gaps.extend(unseen::double_runs(log, catalog, timelines));
        gaps.extend(stalls::find(log, catalog, nodes, timelines));
        Downtime { gaps, inherited_ends }
    }

    /// When an outage has ended that was still open when the log began.
    pub fn end_of(&self, outage: &Outage, log: &Log<'_>, catalog: &Catalog) -> Option<u64> {
        let is_recorded = !matches!(outage.kind, OutageKind::RanTwice | OutageKind::WritesBlocked);
        let service = catalog.named(&outage.service).filter(|_| is_recorded);
        let end = service.and_then(|service| self.inherited_ends.get(&service).copied());

        Some(end.unwrap_or(log.since)).filter(|end| *end != OPEN)
    }
}
