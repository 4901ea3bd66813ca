//! Name-value pairs in the attribute sets of any element.

use super::Element;

/// Which name-value pair of an owner is meant, and what it is called where it has to be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PairName<'a> {
    /// The element of its sets: `instance_attributes`, `meta_attributes`, ...
    pub tag: &'a str,
    /// Only in this set.
    pub set: Option<&'a str>,
    /// The set that is made if none is asked for and none has the pair.
    pub default_set: &'a str,
    /// Only the pair with this id.
    pub id: Option<&'a str>,
    /// Its name.
    pub name: &'a str,
}

impl PairName<'_> {
    /// Whether a set is one where the pair is looked for.
    pub fn is_in(&self, set: &Element) -> bool {
        set.name() == self.tag && self.set.is_none_or(|id| set.id() == Some(id))
    }

    /// Whether this is the pair.
    pub fn is(&self, pair: &Element) -> bool {
        pair.attr("name") == Some(self.name) && self.id.is_none_or(|id| pair.id() == Some(id))
    }

    /// The set and the id that a new pair gets.
    pub fn new_ids(&self) -> (&str, String) {
        let set = self.set.unwrap_or(self.default_set);
        let id = self.id.map_or_else(|| xml_id(&format!("{set}-{}", self.name)), str::to_string);
        (set, id)
    }
}

/// Sets, or without a value deletes, a pair in the sets of `owner`; a pair that exists keeps its id.
pub fn set_pair(owner: &mut Element, which: &PairName<'_>, value: Option<&str>) {
    let holds = |set: &Element| which.is_in(set) && set.children().any(|p| which.is(p));
    match (owner.find_child_mut(holds), value) {
        (Some(set), None) => set.retain(|p| !which.is(p)),
        (Some(set), Some(value)) => {
            if let Some(pair) = set.find_child_mut(|p| which.is(p)) {
                pair.set_attr("value", value);
            }
        }
        (None, None) => {}
        (None, Some(value)) => {
            let (set, id) = which.new_ids();
            let pair = Element::new("nvpair").with("id", id).with("name", which.name);
            let pair = pair.with("value", value);
            match owner.find_child_mut(|s| s.name() == which.tag && s.id() == Some(set)) {
                Some(known) => known.push(pair),
                None => owner.push(Element::new(which.tag).with("id", set).with_child(pair)),
            }
        }
    }
}

/// The value of the attribute `name` in the sets below `owner`.
pub fn value_of<'a>(owner: &'a Element, name: &str) -> Option<&'a str> {
    value_in(owner, "instance_attributes", name)
}

/// The same in the sets with this tag.
pub(crate) fn value_in<'a>(owner: &'a Element, tag: &'static str, name: &str) -> Option<&'a str> {
    owner
        .children_named(tag)
        .flat_map(Element::children)
        .find(|p| p.attr("name") == Some(name))
        .and_then(|p| p.attr("value"))
}

/// `text` with every character that an XML id may not have turned into a dot.
pub fn xml_id(text: &str) -> String {
    let allowed = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.');
    text.chars().map(|c| if allowed(c) { c } else { '.' }).collect()
}
