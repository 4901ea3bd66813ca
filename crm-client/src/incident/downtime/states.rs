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

impl State {
    /// The nodes with a complete history that were not in the ring in which it was recorded. The lack of their copy does not
    /// tell that, because a node's events are fetched only for the times in which it was apart.
    pub fn other_side<'a>(&self, log: &Log<'a>) -> Vec<&'a str> {
        let record = &log.facts[self.first];
        let earlier = log.facts[..self.first].iter().rev();
        let own_view =
            earlier.filter(|fact| fact.recorders.iter().any(|node| record.is_recorded_by(node)));

        let all = log.merged.recorders.iter().map(String::as_str);
        let mut undecided: Vec<&str> =
            all.filter(|node| log.knows(node) && !record.is_recorded_by(node)).collect();
        let mut apart = Vec::new();

        for fact in own_view {
            let is_about_undecided = undecided.contains(&fact.subject());
            match fact.what {
                _ if undecided.is_empty() => break,
                // That daemon has not met them since.
                Some(Code::Started) if record.is_recorded_by(fact.subject()) => {
                    apart.append(&mut undecided);
                }
                Some(Code::Lost) if is_about_undecided => apart.push(fact.subject()),
                Some(Code::Joined) => {}
                _ => continue,
            }
            undecided.retain(|node| *node != fact.subject());
        }
        apart
    }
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
