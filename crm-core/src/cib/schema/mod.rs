//! The schemas of the CIB, 1.0 to 4.0: which elements and attributes there are, in which of them,
//! and what they may hold (I-18 to I-20).
//!
//! One table ([`table`]) says for each element its attributes, what they hold, its content, and
//! from which schema to which each of that exists. Everybody who asks "is this valid?" asks
//! [`Schema::check`]. That the verdicts are those of Pacemaker's own schema files is tested where
//! those are installed.

mod check;
mod grammar;
mod kind;
mod table;

use std::cmp::Ordering;
use std::fmt;

pub use check::Violation;
pub(super) use table::{GONE_PROPERTIES, GONE_STACKS};

use super::Element;

/// The schemas that there are, oldest first, but for `none`.
const RELEASES: [(u8, u8); 26] = [
    (1, 0),
    (1, 2),
    (1, 3),
    (2, 0),
    (2, 1),
    (2, 2),
    (2, 3),
    (2, 4),
    (2, 5),
    (2, 6),
    (2, 7),
    (2, 8),
    (2, 9),
    (2, 10),
    (3, 0),
    (3, 1),
    (3, 2),
    (3, 3),
    (3, 4),
    (3, 5),
    (3, 6),
    (3, 7),
    (3, 8),
    (3, 9),
    (3, 10),
    (4, 0),
];

/// Values of `validate-with` that name no schema of today but are spelled right.
const FORMER: [&str; 4] = ["pacemaker-0.6", "transitional-0.6", "pacemaker-0.7", "pacemaker-1.1"];

/// One schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schema {
    /// `pacemaker-MAJOR.MINOR`.
    Release(u8, u8),
    /// `pacemaker-next`, where Pacemaker 2 tried things that no release has. It comes after 3.9.
    Next,
    /// `none`: nothing is checked.
    Unchecked,
}

impl Ord for Schema {
    fn cmp(&self, other: &Schema) -> Ordering {
        let rank = |schema: &Schema| match schema {
            Schema::Release(major, minor) => (*major, *minor, 0),
            Schema::Next => (3, 9, 1),
            Schema::Unchecked => (u8::MAX, 0, 0),
        };
        rank(self).cmp(&rank(other))
    }
}

impl PartialOrd for Schema {
    fn partial_cmp(&self, other: &Schema) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Schema {
    /// The newest one.
    pub const CURRENT: Schema = Schema::Release(4, 0);
    /// The newest one of Pacemaker 2, which every release of crm knows.
    pub const SECOND: Schema = Schema::Release(3, 9);
    /// The oldest one that the scheduler reads as it is.
    pub const OLDEST_USABLE: Schema = Schema::Release(3, 0);
    /// The oldest one of all.
    pub const OLDEST: Schema = Schema::Release(1, 0);

    /// The schema of this name (upper and lower case are one, as in Pacemaker).
    pub fn named(name: &str) -> Option<Schema> {
        let name = name.to_ascii_lowercase();
        match &*name {
            "none" => return Some(Schema::Unchecked),
            "pacemaker-next" => return Some(Schema::Next),
            _ => {}
        }
        let (major, minor) = name.strip_prefix("pacemaker-")?.split_once('.')?;
        let named = Schema::Release(major.parse().ok()?, minor.parse().ok()?);
        // Numbers can be written in other ways, too, which name no schema.
        Schema::releases().find(|schema| *schema == named && schema.to_string() == name)
    }

    /// All numbered ones, oldest first.
    pub fn releases() -> impl Iterator<Item = Schema> {
        RELEASES.iter().map(|&(major, minor)| Schema::Release(major, minor))
    }

    /// The numbered one after this one.
    pub fn following(self) -> Option<Schema> {
        Schema::releases().find(|other| *other > self)
    }

    /// What does not fit this schema, in document order; empty if the document is valid.
    ///
    /// No more than [`Violation::MOST`] are listed.
    pub fn check(self, cib: &Element) -> Vec<Violation> {
        if self == Schema::Unchecked { Vec::new() } else { check::document(self, cib) }
    }

    /// True if the document is valid in this schema.
    pub fn accepts(self, cib: &Element) -> bool {
        self.check(cib).is_empty()
    }
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Schema::Release(major, minor) => write!(f, "pacemaker-{major}.{minor}"),
            Schema::Next => f.write_str("pacemaker-next"),
            Schema::Unchecked => f.write_str("none"),
        }
    }
}

/// What does not fit the schema that the document names with `validate-with`.
///
/// A document that names none is not checked, as one that names `none`.
///
/// # Errors
/// The name that no schema has.
pub fn validate(cib: &Element) -> Result<Vec<Violation>, String> {
    let Some(name) = cib.attr("validate-with") else { return Ok(Vec::new()) };
    Schema::named(name).map(|schema| schema.check(cib)).ok_or_else(|| name.to_string())
}

/// True only if `after` is valid for sure, given that `before` is, and none of its ids is there twice. That is found
/// out from what is different.
pub fn stays_valid(before: &Element, after: &Element) -> bool {
    let name = |cib: &Element| cib.attr("validate-with").map(str::to_string);
    let schema =
        name(after).filter(|_| name(before) == name(after)).and_then(|n| Schema::named(&n));
    let checked = schema.filter(|schema| *schema != Schema::Unchecked);
    checked.is_some_and(|schema| check::stays_valid(schema, before, after))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::parse;

    const CIB: &str = "<cib validate-with='pacemaker-3.9' epoch='1' num_updates='0' admin_epoch='0'><configuration>\
        <crm_config><cluster_property_set id='o'><nvpair id='o1' name='a' value='1'/>\
        <nvpair id='o2' name='b' value='2'/></cluster_property_set></crm_config>\
        <nodes><node id='1' uname='n1'/></nodes>\
        <resources><primitive id='x' class='lsb' type='x'/><primitive id='y' class='lsb' type='y'/></resources>\
        <constraints><rsc_location id='l' rsc='x' node='n1' score='1'/></constraints></configuration>\
        <status/></cib>";

    /// Whether the short way says yes, and whether the document is valid.
    fn verdicts(old: &str, new: &str) -> (bool, bool) {
        let (before, after) = (parse(CIB).unwrap(), parse(&CIB.replacen(old, new, 1)).unwrap());
        assert!(before != after, "{old}");
        (stays_valid(&before, &after), validate(&after).unwrap().is_empty())
    }

    #[test]
    fn a_small_change_is_judged_by_what_is_different() {
        for (old, new) in [
            ("value='1'", "value='7'"),
            ("<nvpair id='o2'", "<nvpair id='o3' name='c' value='1'/><nvpair id='o2'"),
            ("<nvpair id='o2' name='b' value='2'/>", ""),
            ("type='y'/>", "type='y'><meta_attributes id='m'/></primitive>"),
            ("rsc='x'", "rsc='y'"),
            ("epoch='1'", "epoch='2'"),
        ] {
            assert_eq!(verdicts(old, new), (true, true), "{new}");
        }
    }

    #[test]
    fn what_is_wrong_never_passes() {
        for (old, new) in [
            ("<nvpair id='o2'", "<nvpair id='o1' name='c' value='1'/><nvpair id='o2'"),
            ("<primitive id='x' class='lsb' type='x'/>", ""),
            ("rsc='x'", "rsc='z'"),
            ("class='lsb' type='y'", "class='lsb'"),
            ("<resources>", "<resources><nonsense/>"),
            ("<nvpair id='o2'", "<nvpair id='l' name='c' value='1'/><nvpair id='o2'"),
            ("score='1'", "score='x'"),
        ] {
            assert_eq!(verdicts(old, new), (false, false), "{new}");
        }
    }
}
