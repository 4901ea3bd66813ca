//! The conditions of agents that have lasted, such as a stopped replication. The observer records them.

use std::collections::BTreeMap;

use crm_api::event::Code;

use super::log::Log;

/// A time in which an agent has reported a warning about a resource.
pub struct Degradation {
    /// The event that reports its beginning.
    pub first: usize,
    /// The event that reports its end.
    pub last: Option<usize>,
}

/// All of them, in the order of their first events.
pub fn find(log: &Log<'_>) -> Vec<Degradation> {
    let mut all: Vec<Degradation> = Vec::new();
    let mut open: BTreeMap<&str, usize> = BTreeMap::new();

    for (at, fact) in log.facts.iter().enumerate() {
        let name = fact.event.action.as_str();

        if fact.is(Code::ServiceDegraded) && !open.contains_key(name) {
            open.insert(name, all.len());
            all.push(Degradation { first: at, last: None });
        } else if fact.is(Code::StateEnded)
            && let Some(number) = open.remove(name)
        {
            all[number].last = Some(at);
        }
    }
    all
}
