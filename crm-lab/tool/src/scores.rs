//! The promotion scores of a stand-in.
//!
//! An instance keeps the score that production has recorded for its node until it changes its role. From then on it has
//! a score by role, and that of the promoted role is the highest of all, so that the lab settles.

use std::collections::BTreeMap;

use crm_core::model::status::history::base;

const INFINITY: i64 = 1_000_000;
/// The scores of the promoted and of an unpromoted instance if nothing is known.
const USUAL: (i64, i64) = (10, 5);

/// The scores of one resource.
pub struct Scores<'a> {
    by_node: BTreeMap<&'a str, i64>,
    /// What its agent is known to set in either role.
    usual: Option<i64>,
}

impl<'a> Scores<'a> {
    /// Reads them from the transient attributes: node, name and value.
    pub fn read(id: &str, attributes: &[(&'a str, &str, &str)], usual: Option<i64>) -> Self {
        let score = |&(node, name, value): &(&'a str, &str, &str)| {
            let value = match value.trim_start_matches('+') {
                "INFINITY" => INFINITY,
                "-INFINITY" => -INFINITY,
                number => number.parse().ok()?,
            };
            (base(name.strip_prefix("master-")?) == id).then_some((node, value))
        };
        Scores { by_node: attributes.iter().filter_map(score).collect(), usual }
    }

    pub fn has_node(&self, node: &str) -> bool {
        self.by_node.contains_key(node)
    }

    /// The lines for the resource's profile.
    pub fn profile(&self, is_promoted: impl Fn(&str) -> bool) -> String {
        // An instance that starts anew is healthy.
        let best = |promoted| {
            let own = self.by_node.iter().filter(|(node, _)| is_promoted(node) == promoted);
            own.map(|(_, score)| *score).filter(|score| *score > 0).max()
        };
        let (promoted, other) = (best(true), best(false));
        let highest = promoted.max(other).or(self.usual).unwrap_or(USUAL.0);
        let lower = other.or(self.usual).unwrap_or(USUAL.1).min(promoted.unwrap_or(highest));
        let recorded =
            self.by_node.iter().map(|(node, score)| format!("score-on-{node} {score}\n"));
        format!(
            "promoted-score {highest}\nunpromoted-score {lower}\n{}",
            recorded.collect::<String>()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_promoted_role_never_has_the_lower_score() {
        for (a, b, promoted, unpromoted) in [
            ("100", "150", 150, 100),
            ("1001", "1000", 1001, 1000),
            ("3", "none", 3, 3),
            ("INFINITY", "-INFINITY", INFINITY, 5),
            ("none", "none", 10, 5),
        ] {
            let attributes =
                [("a", "master-db", a), ("b", "master-db:1", b), ("b", "master-other", "999")];
            let profile = Scores::read("db", &attributes, None).profile(|node| node == "a");
            let wanted = format!("promoted-score {promoted}\nunpromoted-score {unpromoted}\n");
            assert!(profile.starts_with(&wanted), "{a} {b}: {profile}");
        }
    }
}
