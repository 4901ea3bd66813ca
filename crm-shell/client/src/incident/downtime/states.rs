//! The states of services that the coordinator has recorded. No failed operation shows a load balancer without real
//! servers, a stopped replication, or a service that a forgotten ban has left without a node.

use std::collections::BTreeMap;

use crm_api::event::Code;

use crate::incident::log::Log;
use crate::incident::services::Catalog;
use crate::incident::spans::{OPEN, Span};

/// How long after its beginning or end the coordinator may notice a state.
pub const LAG_MS: u64 = 10_000;

/// A service was down, degraded or not monitored.
pub struct State {
    pub code: Code,
    /// The events that report its beginning and its end.
    pub first: usize,
    pub last: Option<usize>,
    /// As the coordinator has noticed it.
    pub span: Span,
    /// Empty for a lack of monitoring that release 0.4 has recorded.
    pub services: Vec<usize>,
}

/// All states, in the order of their first events.
pub fn find(log: &Log<'_>, catalog: &Catalog) -> Vec<State> {
    let mut states: Vec<State> = Vec::new();
    let mut open: BTreeMap<&str, usize> = BTreeMap::new();

    for (at, fact) in log.facts.iter().enumerate() {
        let name = fact.event.action.as_str();
        match fact.what {
            Some(code @ (Code::ServiceDown | Code::ServiceDegraded | Code::Unmonitored))
                if !open.contains_key(name) =>
            {
                let services = match code {
                    Code::Unmonitored => fact
                        .active
                        .iter()
                        .filter_map(|name| catalog.named_at(name, fact.time))
                        .collect(),
                    _ => Vec::from_iter(catalog.service_of_state(fact)),
                };
                let span = (fact.time.saturating_sub(fact.duration), OPEN);

                open.insert(name, states.len());
                states.push(State { code, first: at, last: None, span, services });
            }
            Some(Code::StateEnded) => {
                if let Some(number) = open.remove(name) {
                    states[number].last = Some(at);
                    states[number].span.1 = fact.time;
                }
            }
            _ => {}
        }
    }
    states
}
