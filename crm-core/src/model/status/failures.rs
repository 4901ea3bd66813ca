//! Fail counts: the transient attributes `fail-count-RESOURCE#OPERATION_INTERVAL` and `last-failure-…`.
//!
//! Documents from before feature set 3.0.13 do not name the operation (I-170).

use std::collections::BTreeSet;

use super::StatusMut;
use super::history::base;
use super::nodes::{NodeState, StateId};
use crate::model::attributes::AttributeChange;

/// The two attributes that record failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// How often an operation has failed; a score.
    Count,
    /// When it last failed, in seconds of the epoch.
    Time,
}

impl Kind {
    /// What the names of this kind begin with, for a range query in sorted attributes.
    pub(crate) const fn prefix(self) -> &'static str {
        match self {
            Kind::Count => "fail-count-",
            Kind::Time => "last-failure-",
        }
    }

    /// The name of the attribute for a resource and, except in old documents, an operation with its interval in
    /// milliseconds.
    pub fn name(self, resource: &str, operation: Option<(&str, u64)>) -> String {
        let prefix = self.prefix();
        match operation {
            Some((operation, interval)) => format!("{prefix}{resource}#{operation}_{interval}"),
            None => format!("{prefix}{resource}"),
        }
    }
}

/// The parts of such a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Name<'a> {
    /// Which attribute it is.
    pub kind: Kind,
    /// The resource, which may have the number of an instance.
    pub resource: &'a str,
    /// The operation and its interval, such as `monitor_10000`.
    pub operation: Option<&'a str>,
}

impl<'a> Name<'a> {
    /// None if the attribute does not record failures.
    pub fn parse(attribute: &'a str) -> Option<Name<'a>> {
        let strip = |kind: Kind| Some((kind, attribute.strip_prefix(kind.prefix())?));
        let (kind, rest) = strip(Kind::Count).or_else(|| strip(Kind::Time))?;
        Some(match rest.rsplit_once('#') {
            Some((resource, operation)) => Name { kind, resource, operation: Some(operation) },
            None => Name { kind, resource: rest, operation: None },
        })
    }

    /// The same for fail counts only.
    pub fn parse_count(attribute: &'a str) -> Option<Name<'a>> {
        Name::parse(attribute).filter(|name| name.kind == Kind::Count)
    }

    /// Whether it is about this resource. A name without an instance number stands for all instances, on either side.
    pub fn concerns(self, resource: &str) -> bool {
        [resource, base(resource)].contains(&self.resource) || base(self.resource) == resource
    }

    /// Whether it is about this operation, with this interval in milliseconds.
    pub fn is_of(self, operation: &str, interval_ms: u64) -> bool {
        self.operation_parts() == Some((operation, interval_ms))
    }

    /// The operation and its interval in milliseconds.
    pub fn operation_parts(self) -> Option<(&'a str, u64)> {
        let (name, ms) = self.operation?.rsplit_once('_')?;
        Some((name, ms.parse().ok()?))
    }

    /// Whether the scheduler counts it for a resource (I-170, I-171). `any_instance`: the name may have any instance
    /// number. `by_operation`: the document's names have an operation. A dot in `resource` matches any character, as in
    /// Pacemaker's regular expression.
    pub(crate) fn counts_for(self, resource: &str, any_instance: bool, by_operation: bool) -> bool {
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
        let Some((head, tail)) = self.resource.split_at_checked(resource.len()) else {
            return false;
        };
        let is_complete = |text: &str| {
            text.rsplit_once('_').is_some_and(|(name, ms)| !name.is_empty() && is_number(ms))
        };
        head.bytes().zip(resource.bytes()).all(|(a, b)| a == b || b == b'.')
            && (tail.is_empty() || (any_instance && tail.strip_prefix(':').is_some_and(is_number)))
            && self.operation.map_or(!by_operation, |text| by_operation && is_complete(text))
    }
}

impl<'a> NodeState<'a> {
    /// The fail counts of the node, each with its value as it is written.
    pub fn fail_counts(self) -> impl Iterator<Item = (Name<'a>, &'a str)> {
        self.attributes().filter_map(|(name, value)| Some((Name::parse_count(name)?, value)))
    }
}

/// The resources that have failed on a node since a time in seconds of the epoch, except those that have failed to stop.
pub fn since(state: NodeState<'_>, time_s: u64) -> BTreeSet<&str> {
    let times =
        state.attributes().filter(|(_, value)| value.parse().is_ok_and(|at: u64| at >= time_s));
    let counted = times
        .filter_map(|(name, _)| Name::parse(name))
        .filter(|it| it.kind == Kind::Time)
        .map(|it| it.resource);
    counted
        .filter(|id| {
            !state.resource(id).and_then(|it| it.activity()).is_some_and(|it| it.has_failed_stop)
        })
        .collect()
}

/// What a failure does to its count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Count<'a> {
    /// It is one more.
    Increment,
    /// It is this score, such as `INFINITY` for a failed start.
    Set(&'a str),
    /// It stays as it is, and only the time is recorded.
    Keep,
}

impl StatusMut<'_> {
    /// Counts the failure of an operation under the name of its history, and records its time in seconds of the epoch.
    pub fn count_failure(
        &mut self,
        node: impl StateId,
        resource: &str,
        operation: (&str, u64),
        count: Count<'_>,
        time_s: u64,
    ) {
        let node = &node.to_string();
        let name = |kind: Kind| kind.name(resource, Some(operation));
        let (value, delta) = match count {
            Count::Increment => (None, Some(1)),
            Count::Set(score) => (Some(score), None),
            Count::Keep => (None, None),
        };
        if count != Count::Keep {
            let change = AttributeChange { node, value, delta, ..AttributeChange::default() };
            self.change_transient(&AttributeChange { name: &name(Kind::Count), ..change });
        }
        self.set_transient(node, &name(Kind::Time), Some(&time_s.to_string()));
    }

    /// Erases the fail counts of a resource on a node, for one operation or all. An empty `resource` selects all.
    pub fn forget_counts(
        &mut self,
        node: impl StateId,
        resource: &str,
        operation: Option<(&str, u64)>,
    ) {
        let is_selected = |name: Name<'_>| {
            (resource.is_empty() || name.concerns(resource))
                && operation.is_none_or(|(operation, ms)| name.is_of(operation, ms))
        };
        if let Some(mut state) = self.existing_node(node) {
            state.erase_selected_attributes(|name| Name::parse(name).is_some_and(is_selected));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_back() {
        let text = Kind::Time.name("db:1", Some(("migrate_to", 0)));
        assert_eq!(text, "last-failure-db:1#migrate_to_0");
        let name = Name::parse(&text).unwrap();
        assert_eq!((name.kind, name.resource), (Kind::Time, "db:1"));
        assert!(name.is_of("migrate_to", 0) && !name.is_of("migrate_to", 10));
        assert_eq!([&text, "master-db"].map(Name::parse_count), [None, None]);
    }

    #[test]
    fn the_scheduler_counts_names_of_its_feature_set() {
        let counts = |rest: &str, any_instance, by_operation| {
            let text = format!("fail-count-{rest}");
            Name::parse(&text).unwrap().counts_for("A", any_instance, by_operation)
        };
        assert!(counts("A#monitor_10000", false, true));
        assert!(counts("A:3#start_0", true, true));
        assert!(!counts("A:3#start_0", false, true));
        assert!(!counts("AB#start_0", false, true));
        assert!(!counts("A", false, true));
        assert!(counts("A", false, false));
        assert!(!counts("A#start_0", false, false));
        assert!(!counts("A#start_x", false, true));
    }
}
