//! The conditions of this node's resources, as problems that it shares. They never enter the CIB.

use std::cmp::Reverse;

use crm_api::trouble::Trouble;
use crm_core::scalar::condition::{Condition, NO_GREETING, STALL_S, VOLUME_STALLED};

/// This leaves room for the node's other problems among those that its peers keep.
const MAX_SHARED: usize = 100;

/// A condition of a resource.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Found {
    pub resource: String,
    pub condition: Condition,
    /// How long it had lasted when it was first reported, if that is known.
    pub delay_s: Option<u32>,
}

impl From<(String, Condition)> for Found {
    fn from((resource, condition): (String, Condition)) -> Found {
        let is_stall = [NO_GREETING, VOLUME_STALLED].contains(&condition.code.as_str());
        Found { resource, condition, delay_s: is_stall.then_some(STALL_S) }
    }
}

/// The worst first.
pub(super) fn troubles(node: &str, mut all: Vec<Found>) -> Vec<Trouble> {
    all.sort_by_key(|found| Reverse(found.condition.severity));
    let omitted = all.split_off(all.len().min(MAX_SHARED));
    all.extend(omitted.first().map(|worst| {
        let text = format!("this and other resources have {} further conditions", omitted.len());
        Found::from((worst.resource.clone(), Condition::omitted(worst.condition.severity, text)))
    }));

    let trouble = |Found { resource, condition, delay_s }| {
        let Condition { severity, code, progress, text, advice } = condition;
        let advice = advice.from_node(node);
        let node = node.into();
        Trouble::Condition { resource, node, severity, code, progress, text, advice, delay_s }
    };
    all.into_iter().map(trouble).collect()
}

#[cfg(test)]
mod tests {
    use crm_core::scalar::condition::Severity;

    use super::*;

    #[test]
    fn notices_do_not_displace_an_outage() {
        let one = |id: &str, severity| (id.to_string(), Condition::new(severity, "c", "text", ""));
        let mut all = vec![one("a", Severity::Notice); 150];
        all.push(one("b", Severity::Critical));
        let all = all.into_iter().map(Found::from).collect();
        let texts: Vec<String> = troubles("n1", all).iter().map(Trouble::to_string).collect();
        assert_eq!((texts.len(), &*texts[0]), (101, "the monitor of b on n1 reports: text"));
        assert!(texts[100].ends_with("51 further conditions"), "{}", texts[100]);
    }
}
