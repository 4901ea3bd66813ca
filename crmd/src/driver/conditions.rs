//! The conditions of this node's resources, as problems that it shares. They never enter the CIB, so they cause no plan.

use std::cmp::Reverse;

use crm_api::trouble::Trouble;
use crm_core::scalar::condition::Condition;

/// This leaves room for the node's other problems among those that its peers keep.
const MAX_SHARED: usize = 100;

/// The worst first.
pub(super) fn troubles(node: &str, mut all: Vec<(String, Condition)>) -> Vec<Trouble> {
    all.sort_by_key(|(_, condition)| Reverse(condition.severity));
    let omitted = all.split_off(all.len().min(MAX_SHARED));
    all.extend(omitted.first().map(|(resource, worst)| {
        let text = format!("this and other resources have {} further conditions", omitted.len());
        (resource.clone(), Condition::omitted(worst.severity, text))
    }));
    let trouble = |(resource, Condition { severity, code, progress, text, advice })| {
        Trouble::Condition { resource, node: node.into(), severity, code, progress, text, advice }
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
        let texts: Vec<String> = troubles("n1", all).iter().map(Trouble::to_string).collect();
        assert_eq!((texts.len(), &*texts[0]), (101, "the monitor of b on n1 reports: text"));
        assert!(texts[100].ends_with("51 further conditions"), "{}", texts[100]);
    }
}
