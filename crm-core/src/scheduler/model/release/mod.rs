//! Which release of Pacemaker decides, and how a CIB selects it (`docs/reference/scheduler/release-3.md`).

mod rules;
#[cfg(test)]
mod tests;

use std::fmt;

use super::Cluster;
use crate::cib::Element;
use crate::cib::schema::Schema;
use crate::model::status;
use crate::scalar::compare_versions;

/// The feature set of Pacemaker 3.0.2, which its new documents have.
pub const FEATURE_SET: &str = "3.20.5";

/// The feature set that our daemon announces. The last field tells it from release 0.2, which announces
/// [`FEATURE_SET`] and has no rules between those of 2.1.5 and 3.0.
pub const DAEMON_FEATURE_SET: &str = "3.20.5.1";

/// The attribute of a CIB that holds its feature set.
const ATTRIBUTE: &str = "crm_feature_set";

/// The node attribute that holds the feature set of a member's daemon.
const ANNOUNCED: &str = "#feature-set";

/// The rules in force, oldest first. Each rule that differs has a method, and a row in `rules.rs`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Release {
    /// Pacemaker 2.1.5.
    #[default]
    V2,
    /// Pacemaker 2.1.6.
    V2_1_6,
    /// Pacemaker 2.1.7.
    V2_1_7,
    /// Pacemaker 2.1.8.
    V2_1_8,
    /// Pacemaker 2.1.9. Later releases of 2.1 have the same feature set.
    V2_1_9,
    /// Pacemaker 3.0.2.
    V3,
}

impl Release {
    /// All releases, oldest first.
    pub const ALL: [Release; 6] = [
        Release::V2,
        Release::V2_1_6,
        Release::V2_1_7,
        Release::V2_1_8,
        Release::V2_1_9,
        Release::V3,
    ];

    /// The release in force: the one that a document asks for, or 2.1.5 while a member runs a crm without its rules.
    /// All members have the same document, so they decide alike.
    pub fn of(cib: &Element) -> Release {
        let asked = Release::asked_by(cib);
        if asked == Release::V2 {
            return asked;
        }
        let lacks_rules = |daemon: &str| match asked {
            Release::V3 => Release::with_features(daemon) < Release::V3,
            _ => daemon == FEATURE_SET || Release::with_features(daemon) == Release::V2,
        };
        if daemon_features(cib).any(lacks_rules) { Release::V2 } else { asked }
    }

    /// The release that the schema or the feature set of a document asks for.
    pub fn asked_by(cib: &Element) -> Release {
        if schema(cib) >= Some(Schema::Release(4, 0)) {
            return Release::V3;
        }
        cib.attr(ATTRIBUTE).map(Release::with_features).unwrap_or_default()
    }

    /// The newest release whose features are all in a feature set.
    fn with_features(set: &str) -> Release {
        let is_included = |release: &Release| {
            let first = if *release == Release::V3 { "3.20.0" } else { release.feature_set() };
            compare_versions(Some(set), Some(first)).is_ge()
        };
        Release::ALL.into_iter().rfind(is_included).unwrap_or_default()
    }

    /// The feature set that a running cluster has after a commit which changes `before` into `after`.
    ///
    /// It is one that we implement: an older one would change the names of fail counts (N-16). A return to a schema of
    /// Pacemaker 2 also gives up the feature set of Pacemaker 3, which would otherwise keep its rules in force.
    pub fn feature_set_after<'a>(before: &Element, after: &'a Element) -> &'a str {
        let oldest = Release::V2.feature_set();
        let set = after.attr(ATTRIBUTE).unwrap_or(oldest);
        let returns = schema(after)
            .is_some_and(|new| new < Schema::Release(4, 0) && Some(new) < schema(before));
        let is_number = |field: &str| field.parse::<u16>().is_ok();
        let against = |other: &str| compare_versions(Some(set), Some(other));
        if before.attr(ATTRIBUTE) == Some(set) {
            if returns && Release::with_features(set) == Release::V3 { oldest } else { set }
        } else if !set.split('.').all(is_number) || against(oldest).is_lt() {
            oldest
        } else if against(FEATURE_SET).is_gt() {
            FEATURE_SET
        } else {
            set
        }
    }

    /// The release with this number. `2` is 2.1.5, and `3` is 3.0.2.
    pub fn parse(text: &str) -> Option<Release> {
        match text {
            "2" => Some(Release::V2),
            "3" | "3.0" => Some(Release::V3),
            _ => Release::ALL.into_iter().find(|release| release.identity().0 == text),
        }
    }

    /// The number of the release, and its feature set.
    fn identity(self) -> (&'static str, &'static str) {
        match self {
            Release::V2 => ("2.1.5", "3.16.1"),
            Release::V2_1_6 => ("2.1.6", "3.17.4"),
            Release::V2_1_7 => ("2.1.7", "3.19.0"),
            Release::V2_1_8 => ("2.1.8", "3.19.5"),
            Release::V2_1_9 => ("2.1.9", "3.19.6"),
            Release::V3 => ("3.0.2", FEATURE_SET),
        }
    }

    /// The feature set whose graphs these are, as agents hear it.
    pub fn feature_set(self) -> &'static str {
        self.identity().1
    }

    /// The step that prints the scores of clones (N-2).
    pub fn clone_step(self) -> &'static str {
        if self.names_clone_assignment() { "pcmk__clone_assign" } else { "pcmk__clone_allocate" }
    }

    /// The step that prints the scores of bundles (N-2).
    pub fn bundle_step(self) -> &'static str {
        if self.names_assignment() { "pcmk__bundle_assign" } else { "pcmk__bundle_allocate" }
    }

    /// The step that prints what a resource takes from its node (N-2).
    pub fn utilization_step(self) -> &'static str {
        if self.names_assignment() { "pcmk__assign_resource" } else { "pcmk__finalize_assignment" }
    }

    /// The attribute of a graph that says how long a fencing may take (N-3).
    pub fn fencing_timeout(self) -> &'static str {
        if self == Release::V3 { "fencing-timeout" } else { "stonith-timeout" }
    }

    /// The number of the first graph of a process (N-3).
    pub fn first_transition(self) -> u32 {
        u32::from(self.counts_transitions_from_one())
    }

    /// Why a node is fenced whose attribute `terminate` asks for it (N-22).
    pub fn termination(self) -> &'static str {
        if self.joining_may_time_out() {
            "fencing was requested"
        } else {
            "termination was requested"
        }
    }

    /// What the reason of an action says of a migration that is not possible (N-70).
    pub fn not_migratable(self) -> &'static str {
        if self.first_reason_stays() { "unmigrateable" } else { "unrunnable" }
    }
}

impl Cluster {
    /// Whether the document is that of a crm cluster without members of release 0.2 or older. Such a cluster may
    /// correct a fault of its rules, because no member would plan otherwise.
    pub(crate) fn is_current(&self) -> bool {
        let mut sets = self.nodes.iter().filter_map(|node| node.attr(ANNOUNCED)).peekable();
        sets.peek().is_some() && sets.all(|set| set == DAEMON_FEATURE_SET)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.identity().0)
    }
}

/// The schema that a document is checked with.
fn schema(cib: &Element) -> Option<Schema> {
    cib.attr("validate-with").and_then(Schema::named).filter(|s| *s != Schema::Unchecked)
}

/// The feature sets that the daemons of members have announced.
fn daemon_features(cib: &Element) -> impl Iterator<Item = &str> {
    status::node_states(cib).filter_map(|state| state.attribute(ANNOUNCED))
}
