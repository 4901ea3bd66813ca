//! Cluster properties: the table of all of them, and the resolver that every reader uses.
//!
//! The sets in `crm_config` count in this order: `cib-bootstrap-options`, then by descending `score`, then the later one
//! first. A set with rules counts while one of them passes. The newer name of a property wins over the older one,
//! whichever sets they are in (I-24, I-64 to I-68, N-1).
//!
//! A running cluster evaluates those rules by [its own clock](clock), which is the same on all members.

pub mod clock;
pub mod name;
mod table;
#[cfg(test)]
mod tests;
mod values;
pub mod written;

use std::cmp::Reverse;

use crate::Score;
use crate::cib::attributes::xml_id;
use crate::cib::{Element, References};
use crate::rules::{Context, Moment, Rule, any_passes};
use crate::scalar::parse_bool;
use crate::scheduler::model::{Options, Release};
use clock::Reading;
pub use table::{Kind, PROPERTIES, Property, find, names, names_of, newer_name, older_name};
pub use values::{ActionLimits, InputLimits};

const BOOTSTRAP: &str = "cib-bootstrap-options";
pub(crate) const SECTION: &str = "crm_config";
const SET: &str = "cluster_property_set";
const FENCING: &str = "fencing-enabled";

/// The properties of a document at one time. Decisions use the typed methods; reading by name is for display.
#[derive(Debug)]
pub struct Properties<'a> {
    references: References<'a>,
    /// The sets that count, in their order.
    sets: Vec<&'a Element>,
    has_rules: bool,
    /// See [`Reading::keeps_fencing`].
    keeps_fencing: bool,
    next_change: Option<i64>,
}

impl<'a> Properties<'a> {
    /// The properties that are in force in the cluster whose CIB this is.
    pub fn in_force(cib: &'a Element) -> Properties<'a> {
        Properties::resolve(cib, section(cib), || (clock::read(cib), Release::of(cib)))
    }

    /// The properties at a given time, unless the document has been [pinned](clock::pin). `root` is a `cib` or a
    /// `configuration` element.
    pub fn at(root: &'a Element, now: Moment, release: Release) -> Properties<'a> {
        Properties::of_section(root, section(root), now, release)
    }

    /// As [`Properties::at`], for a `crm_config` that may be anywhere in the document.
    pub(crate) fn of_section(
        root: &'a Element,
        config: Option<&'a Element>,
        now: Moment,
        release: Release,
    ) -> Properties<'a> {
        let reading = || clock::pinned(root).unwrap_or(Reading::Free(now));
        Properties::resolve(root, config, || (reading(), release))
    }

    /// `time` is called only if some set has a rule.
    fn resolve(
        root: &'a Element,
        config: Option<&'a Element>,
        time: impl FnOnce() -> (Reading, Release),
    ) -> Properties<'a> {
        let references = References::new(root);
        let written = config.into_iter().flat_map(Element::children).rev();
        let mut sets: Vec<&Element> =
            written.filter(|set| set.name() == SET).filter_map(|s| references.resolve(s)).collect();
        sets.sort_by_key(|set| (set.id() != Some(BOOTSTRAP), Reverse(score(set))));
        let has_rules = sets.iter().any(|set| set.child("rule").is_some());
        let (mut keeps_fencing, mut next_change) = (false, None);
        if has_rules {
            let (reading, release) = time();
            let mut now = reading.moment();
            now.offset = config.and_then(clock::offset_in).unwrap_or(now.offset);
            let context = Context { now, strict: release.rules_are_strict(), ..Context::default() };
            sets.retain(|set| {
                let parse = |rule| Rule::parse(rule, &|part| references.resolve(part));
                let rules: Vec<Rule> = set.children_named("rule").map(parse).collect();
                let outcome = any_passes(&rules, &context);
                next_change = next_change.into_iter().chain(outcome.next_change).min();
                outcome.holds
            });
            keeps_fencing = reading.keeps_fencing();
            next_change = next_change.filter(|_| matches!(reading, Reading::Free(_)));
        }
        Properties { references, sets, has_rules, keeps_fencing, next_change }
    }

    /// The value of a property as it is written, under any of its names.
    pub fn text(&self, name: &str) -> Option<&'a str> {
        if self.keeps_fencing && names_of(name).any(|name| name == FENCING) {
            return Some("true");
        }
        let mut names = names_of(name).chain(table::obsolete_name(name));
        names.find_map(|name| self.named(name))
    }

    fn named(&self, name: &str) -> Option<&'a str> {
        let pairs = self.sets.iter().flat_map(|set| self.references.pairs(set));
        pairs.filter(|(other, _)| *other == name).fold(None, |found, (_, value)| {
            if value.eq_ignore_ascii_case("#default") { None } else { found.or(Some(value)) }
        })
    }

    /// The value in its standard spelling, such as `true` for `Yes` and `ignore` for `Ignore`. An invalid value is returned
    /// as it is written.
    pub fn get(&self, name: &str) -> Option<&'a str> {
        let text = self.text(name)?;
        let standard = match find(name).map(|property| property.kind) {
            Some(Kind::Boolean) => parse_bool(text).map(|on| if on { "true" } else { "false" }),
            // Pacemaker compares the words of the other properties exactly.
            Some(Kind::OneOf(words))
                if matches!(name, "no-quorum-policy" | "placement-strategy") =>
            {
                words.iter().copied().find(|word| word.eq_ignore_ascii_case(text))
            }
            _ => None,
        };
        Some(standard.unwrap_or(text))
    }

    /// The value of a boolean property; its default if it is unset or invalid (I-25).
    pub fn is_on(&self, name: &str) -> bool {
        let default = || parse_bool(find(name)?.default);
        self.text(name).and_then(parse_bool).or_else(default).unwrap_or(false)
    }

    /// Whether some set has a rule, so that values may depend on the time.
    pub fn has_rules(&self) -> bool {
        self.has_rules
    }

    /// The next date in a rule, in seconds of the epoch (I-207).
    pub fn next_change(&self) -> Option<i64> {
        self.next_change
    }
}

fn section(root: &Element) -> Option<&Element> {
    root.child("configuration").unwrap_or(root).child(SECTION)
}

fn score(set: &Element) -> Score {
    set.attr("score").map_or(Score::ZERO, |text| Options::default().score(text))
}

/// Gives a property this value in a document that is only used for planning, whatever its sets say.
pub fn override_value(input: &mut Element, name: &str, value: &str) {
    let config = input.child_or_insert("configuration").child_or_insert(SECTION);
    let is_meant = |pair: &Element| names_of(name).any(|name| pair.attr("name") == Some(name));
    config.children_mut().for_each(|set| set.retain(|pair| !is_meant(pair)));
    let id = xml_id(&format!("crm-override-{name}"));
    config.retain(|set| set.id() != Some(&id));
    let pair = Element::new("nvpair").with("id", format!("{id}-value"));
    let set = Element::new(SET).with("id", id).with("score", "INFINITY");
    config.push(set.with_child(pair.with("name", name).with("value", value)));
}
