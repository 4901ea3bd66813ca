//! Collects the findings of all resources for the member's report.

use std::collections::{BTreeMap, BTreeSet};

use crm_api::observation::{Check, Need, Outcome, Output, Unchecked};

use super::host::Finding;

/// The most entries in each list of a report. Every member keeps the reports of all others.
const MAX_CHECKS: usize = 1000;

/// Resources that need the same thing share its entry.
#[derive(Default)]
pub struct Results {
    checks: BTreeMap<(Need, String), Check>,
    unchecked: BTreeMap<(Need, String), Unchecked>,
}

impl Results {
    pub fn add(&mut self, id: &str, finding: Finding) {
        let key = finding.key();
        let resources = match finding {
            Finding::Result(check) => &mut self.checks.entry(key).or_insert(check).resources,
            Finding::CouldNotTell(check) => {
                &mut self.unchecked.entry(key).or_insert(check).resources
            }
        };
        if !resources.iter().any(|known| known == id) {
            resources.push(id.into());
        }
    }

    /// Adds a fault of the node that concerns no resource.
    pub fn add_fault(&mut self, need: Need, subject: &str, reason: String) {
        if let Finding::Result(check) = Finding::new(need, subject, Outcome::Failed(reason)) {
            self.checks.insert((need, subject.into()), check);
        }
    }

    /// If there are too many entries, the faults are kept, and one entry stands for the rest.
    pub fn into_output(self) -> Output {
        let mut checks = Vec::from_iter(self.checks.into_values());
        let mut unchecked = Vec::from_iter(self.unchecked.into_values());
        checks.sort_by_key(|check| matches!(check.outcome, Outcome::Present(_)));
        unchecked.sort_by_key(|check| check.is_expected);

        let mut resources = BTreeSet::new();
        let mut is_expected = true;
        for check in checks.split_off(checks.len().min(MAX_CHECKS)) {
            is_expected &= matches!(check.outcome, Outcome::Present(_));
            resources.extend(check.resources);
        }
        for check in unchecked.split_off(unchecked.len().min(MAX_CHECKS)) {
            is_expected &= check.is_expected;
            resources.extend(check.resources);
        }

        if !resources.is_empty() {
            unchecked.push(Unchecked {
                need: Need::Resource,
                subject: "further checks".into(),
                resources: resources.into_iter().collect(),
                reason: format!("a member reports at most {MAX_CHECKS} results"),
                is_expected,
            });
        }
        Output { checks: Some(checks), unchecked, ..Output::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_beyond_the_limit_leave_a_trace() {
        let mut results = Results::default();
        for number in 0..MAX_CHECKS {
            let present = Outcome::Present(String::new());
            results.add("web", Finding::new(Need::File, &number.to_string(), present));
        }
        results.add("db", Finding::new(Need::Test, "test", Outcome::Failed("broken".into())));

        let output = results.into_output();
        assert_eq!(output.checks.unwrap()[0].resources, ["db"]);
        assert_eq!(output.unchecked[0].resources, ["web"]);
    }
}
