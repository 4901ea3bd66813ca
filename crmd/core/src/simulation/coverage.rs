//! How often each configuration and each fault occurred.

use std::collections::BTreeMap;
use std::fmt;

#[derive(Debug, Default)]
pub struct Coverage(BTreeMap<String, u64>);

impl Coverage {
    pub fn note(&mut self, what: impl Into<String>) {
        *self.0.entry(what.into()).or_default() += 1;
    }

    /// Adds up what several runs have seen.
    pub fn sum(runs: &[Coverage]) -> Coverage {
        let mut total = Coverage::default();
        for (what, count) in runs.iter().flat_map(|run| &run.0) {
            *total.0.entry(what.clone()).or_default() += count;
        }
        total
    }

    pub fn count(&self, what: &str) -> u64 {
        self.0.get(what).copied().unwrap_or_default()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(what, count)| writeln!(f, "{count:>8} {what}"))
    }
}
