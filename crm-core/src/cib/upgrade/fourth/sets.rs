//! Sets of names and values: order, names that are gone, names that are there twice.

use crate::Score;
use crate::cib::{Child, Element};

use super::{NEW_ID, Upgrade};

const SETS: [&str; 4] =
    ["cluster_property_set", "instance_attributes", "meta_attributes", "utilization"];

/// A pair, or a reference to one, with what it says.
struct Pair {
    element: Element,
    name: String,
    value: String,
}

/// What schema 4.0 makes of a name/value pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is unchanged.
    Keep,
    /// It has this name.
    Rename(&'static str),
    /// It is no longer supported; the text explains the consequence or the replacement.
    Drop(&'static str),
}

/// The fate of the pair `name` in a set with the tag `set`, inside an element with the tag `parent`.
pub fn fate(set: &str, parent: &str, name: &str) -> Fate {
    match (set, parent, name) {
        ("cluster_property_set", _, "crmd-finalization-timeout") => {
            Fate::Rename("join-finalization-timeout")
        }
        ("cluster_property_set", _, "crmd-integration-timeout") => {
            Fate::Rename("join-integration-timeout")
        }
        ("cluster_property_set", _, "crmd-transition-delay") => Fate::Rename("transition-delay"),
        ("cluster_property_set", _, "remove-after-stop") => {
            Fate::Drop("the history of a resource is no longer deleted when it stops")
        }
        (
            "meta_attributes",
            "template" | "primitive" | "group" | "clone" | "master" | "bundle" | "rsc_defaults",
            "restart-type",
        ) => Fate::Drop("an order that is to restart what follows needs kind=Mandatory"),
        ("meta_attributes", "op" | "op_defaults", "can_fail" | "role_after_failure") => {
            Fate::Drop("use on-fail instead")
        }
        _ => Fate::Keep,
    }
}

impl Upgrade<'_> {
    /// Goes through an element of the configuration and everything in it.
    pub(super) fn sets(&mut self, element: &mut Element, parent: &str) {
        let name = element.name().to_string();
        if SETS.contains(&&*name) {
            self.pairs(element, parent);
        }
        for child in element.children_mut() {
            self.sets(child, &name);
        }
        sort(element);
    }

    fn pairs(&mut self, set: &mut Element, parent: &str) {
        let mut pairs = Vec::new();
        let mut others = Vec::new();
        for node in std::mem::take(set.nodes_mut()) {
            match node {
                Child::Element(child) if child.name() == "nvpair" => {
                    pairs.extend(self.pair(set.name(), parent, (*child).clone()));
                }
                other => others.push(other),
            }
        }
        *set.nodes_mut() = others;
        let counts = counting(&pairs);
        for (pair, counts) in pairs.into_iter().zip(counts) {
            if counts {
                set.push(pair.element);
            } else {
                self.removed.push(pair.element);
            }
        }
    }

    /// A pair in today's words; none if it says nothing or nobody listens any more.
    fn pair(&mut self, set: &str, parent: &str, mut element: Element) -> Option<Pair> {
        let source = match element.attr("id-ref") {
            Some(id) => {
                let mut all = self.old.descendants();
                all.find(|e| e.name() == "nvpair" && e.id() == Some(id))?.clone()
            }
            None => element.clone(),
        };
        let mut value = source.attr("value")?.to_string();
        let mut name = element.attr("name").or(source.attr("name"))?.to_string();
        if element.attr("id-ref").is_some() && element.attr("name").is_some() {
            let id = format!("{NEW_ID}{}-{name}", source.id().unwrap_or_default());
            element =
                Element::new("nvpair").with("id", id).with("name", &name).with("value", &value);
        }
        match fate(set, parent, &name) {
            Fate::Keep => {}
            Fate::Rename(new) => name = new.to_string(),
            Fate::Drop(why) => {
                let id = element.id().or(element.attr("id-ref")).unwrap_or_default();
                self.lost.push(format!("'{name}' ({id}) is gone: {why}"));
                return None;
            }
        }
        if set == "cluster_property_set" && name == "stonith-action" && value == "poweroff" {
            value = "off".to_string();
        }
        if element.attr("id-ref").is_none() {
            element.set_attr("name", &name);
            element.set_attr("value", &value);
        }
        Some(Pair { element, name, value })
    }
}

/// Which pairs of a set count: of each name the first one behind the last `#default`, which clears what
/// comes before it.
fn counting(pairs: &[Pair]) -> Vec<bool> {
    let is_default = |pair: &Pair| pair.value == "#default";
    let counts = |at: usize| {
        let same = |other: &usize| pairs[*other].name == pairs[at].name;
        let last = (0..pairs.len()).rev().filter(same).find(|&other| is_default(&pairs[other]));
        let behind = last.map_or(0, |last| last + 1);
        let first = (behind..pairs.len()).find(same).or(last);
        first == Some(at)
    };
    (0..pairs.len()).map(counts).collect()
}

/// Sets come behind everything else, those that win first.
fn sort(element: &mut Element) {
    let is_set = |node: &Child| match node {
        Child::Element(child) => SETS.contains(&child.name()),
        _ => false,
    };
    if !element.nodes().iter().any(is_set) {
        return;
    }
    let (mut sets, mut nodes): (Vec<Child>, Vec<Child>) =
        std::mem::take(element.nodes_mut()).into_iter().partition(is_set);
    let rank = |node: &Child| {
        let Child::Element(set) = node else { return (false, Score::ZERO) };
        let boot =
            set.name() == "cluster_property_set" && set.id() == Some("cib-bootstrap-options");
        let score = match set.attr("score") {
            Some("INFINITY" | "+INFINITY") => Score::INFINITY,
            Some("-INFINITY") => Score::MINUS_INFINITY,
            other => Score::new(other.and_then(crate::scalar::parse_int).unwrap_or(0)),
        };
        (boot, score)
    };
    sets.sort_by_key(|node| std::cmp::Reverse(rank(node)));
    nodes.append(&mut sets);
    *element.nodes_mut() = nodes;
}
