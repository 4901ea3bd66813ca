//! Inputs of the regression suite, changed here and there: shapes that people had on their
//! clusters, with what could have happened to them as well.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crm_core::cib::{Child, Element, parse};

use super::{Question, Sample, Suite};
use crate::fuzz::mutate::{Dice, nth};

/// Larger inputs are left out: Pacemaker takes long for them.
const LARGEST: usize = 150_000;

/// Attributes that say who an element is.
const IDENTITY: &[&str] = &["id", "uname", "on_node", "call-id", "operation_key", "operation"];

/// The suite's inputs and everything that they say.
pub struct Stock {
    inputs: Vec<(String, Element)>,
    /// The values of an attribute, by element and name; for pairs, by element and pair.
    values: BTreeMap<(String, String), Vec<String>>,
    /// The pairs of a set, by the element that has the set and the kind of set.
    pairs: BTreeMap<(String, String), Vec<(String, String)>>,
}

impl Stock {
    /// Reads the inputs of the suite; what cannot be read is left out.
    pub fn new(suite: &Suite) -> Stock {
        let mut values: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
        let mut pairs: BTreeMap<_, BTreeSet<(String, String)>> = BTreeMap::new();
        let mut inputs = Vec::new();
        for case in &suite.cases {
            let text = std::fs::read_to_string(suite.input(case)).unwrap_or_default();
            let Some(cib) = parse(&text).ok().filter(|_| text.len() <= LARGEST) else { continue };
            for element in cib.descendants() {
                for (name, value) in own_values(element) {
                    let key = (element.name().to_string(), name.to_string());
                    values.entry(key).or_default().insert(value.to_string());
                }
                for set in element.children() {
                    let key = (element.name().to_string(), set.name().to_string());
                    let found = set.children().filter_map(pair_of);
                    pairs.entry(key).or_default().extend(found);
                }
            }
            inputs.push((case.name.clone(), cib));
        }
        let values = values.into_iter().map(|(key, set)| (key, set.into_iter().collect()));
        let pairs = pairs.into_iter().map(|(key, set)| (key, set.into_iter().collect()));
        Stock { inputs, values: values.collect(), pairs: pairs.collect() }
    }

    /// The changed input of a seed; the same one every time.
    pub fn sample(&self, seed: u64) -> Sample {
        let mut dice = Dice::new(seed);
        let (_, input) = &self.inputs[dice.below(self.inputs.len())];
        let mut mutant =
            Mutant { stock: self, dice, cib: input.clone(), features: BTreeSet::new() };
        for _ in 0..=mutant.dice.below(6) {
            mutant.change();
        }
        let question = mutant.question();
        Sample { cib: mutant.cib, question, features: mutant.features }
    }
}

/// What an element says, without what it is called; the value of a pair goes by the pair's name.
fn own_values(element: &Element) -> impl Iterator<Item = (&str, &str)> {
    let pair = pair_name(element);
    let values = element.attrs().filter(|(name, _)| !IDENTITY.contains(name));
    values.filter_map(move |(name, value)| match (pair, name) {
        (Some(_), "name") => None,
        (Some(pair), "value") => Some((pair, value)),
        _ => Some((name, value)),
    })
}

fn pair_name(element: &Element) -> Option<&str> {
    element.attr("name").filter(|_| element.name() == "nvpair")
}

fn pair_of(element: &Element) -> Option<(String, String)> {
    Some((pair_name(element)?.to_string(), element.attr("value")?.to_string()))
}

struct Mutant<'a> {
    stock: &'a Stock,
    dice: Dice,
    cib: Element,
    features: BTreeSet<&'static str>,
}

impl Mutant<'_> {
    fn change(&mut self) {
        let (name, done) = match self.dice.below(20) {
            0..=2 => ("without an element", self.without()),
            3..=6 => ("another value", self.other_value()),
            7..=9 => ("one more pair", self.more_pairs()),
            10..=12 => ("another state of a node", self.node_state()),
            13..=15 => ("another result", self.result()),
            16 => ("another order", self.other_order()),
            17 => ("active elsewhere too", self.history_elsewhere()),
            _ => ("one more constraint", self.constraint()),
        };
        if done.is_some() {
            self.features.insert(name);
        }
    }

    /// Where an element that `wanted` likes is in the order of the document.
    fn find(&mut self, wanted: impl Fn(&Element) -> bool) -> Option<usize> {
        let all = self.cib.descendants().enumerate();
        let found: Vec<usize> = all.filter(|(_, e)| wanted(e)).map(|(at, _)| at).collect();
        found.get(self.dice.below(found.len())).copied()
    }

    fn find_mut(&mut self, wanted: impl Fn(&Element) -> bool) -> Option<&mut Element> {
        let at = self.find(wanted)?;
        nth(&mut self.cib, at)
    }

    fn pick<T: Clone>(&mut self, from: &[T]) -> Option<T> {
        from.get(self.dice.below(from.len())).cloned()
    }

    /// Most of a document is history, which has changes of its own.
    fn is_configured(element: &Element) -> bool {
        !matches!(element.name(), "cib" | "configuration" | "status" | "lrm" | "lrm_rsc_op")
    }

    fn without(&mut self) -> Option<()> {
        let parent = |e: &Element| Self::is_configured(e) && e.children().next().is_some();
        let at = self.find(parent)?;
        let count = nth(&mut self.cib, at)?.nodes().len();
        let which = self.dice.below(count);
        nth(&mut self.cib, at)?.nodes_mut().remove(which);
        Some(())
    }

    fn other_value(&mut self) -> Option<()> {
        let at = self.find(|e| Self::is_configured(e) && own_values(e).next().is_some())?;
        let element = nth(&mut self.cib, at)?.clone();
        let names: Vec<&str> = own_values(&element).map(|(name, _)| name).collect();
        let name = self.pick(&names)?;
        let ids = self.ids_like(element.attr(name));
        let stock = self.stock.values.get(&(element.name().to_string(), name.to_string()))?;
        let value = if ids.is_empty() { self.pick(stock)? } else { self.pick(&ids)? };
        let attribute = if pair_name(&element) == Some(name) { "value" } else { name };
        nth(&mut self.cib, at)?.set_attr(attribute, value);
        Some(())
    }

    /// The ids that may stand where this one does; none if it is no reference.
    fn ids_like(&self, value: Option<&str>) -> Vec<String> {
        let Some(value) = value else { return Vec::new() };
        let (resources, nodes) = (self.resources(), self.nodes());
        let list = [resources, nodes].into_iter().find(|ids| ids.iter().any(|id| id == value));
        list.unwrap_or_default()
    }

    fn resources(&self) -> Vec<String> {
        let section = self.cib.at(&["configuration", "resources"]);
        let is_it = |e: &&Element| {
            matches!(e.name(), "primitive" | "group" | "clone" | "master" | "bundle")
        };
        let all = section.into_iter().flat_map(Element::descendants).filter(is_it);
        all.filter_map(|e| e.id().map(String::from)).collect()
    }

    fn nodes(&self) -> Vec<String> {
        let states = self.cib.child("status").into_iter().flat_map(Element::children);
        states.filter_map(|state| state.attr("uname").map(String::from)).collect()
    }

    /// Sets a pair that some element of this kind has in the suite.
    fn more_pairs(&mut self) -> Option<()> {
        const SETS: &[(&str, &str)] = &[
            ("crm_config", "cluster_property_set"),
            ("node", "instance_attributes"),
            ("transient_attributes", "instance_attributes"),
            ("op", "meta_attributes"),
            ("primitive", "meta_attributes"),
            ("primitive", "meta_attributes"),
            ("group", "meta_attributes"),
            ("clone", "meta_attributes"),
            ("master", "meta_attributes"),
            ("bundle", "meta_attributes"),
        ];
        let (owner, set) = self.pick(SETS)?;
        let at = self.find(|e| e.name() == owner)?;
        let stock = self.stock.pairs.get(&(owner.to_string(), set.to_string()))?;
        let names: BTreeSet<&String> = stock.iter().map(|(name, _)| name).collect();
        let name = self.pick(&names.into_iter().collect::<Vec<_>>())?;
        let values: Vec<&String> =
            stock.iter().filter(|(n, _)| n == name).map(|(_, value)| value).collect();
        let value = self.pick(&values)?;
        let owner = nth(&mut self.cib, at)?;
        if owner.child(set).is_none() {
            // Sets come before whatever else is in a resource.
            let new = Element::new(set).with("id", "mutant-set");
            owner.nodes_mut().insert(0, Child::Element(Arc::new(new)));
        }
        let set = owner.child_or_insert(set);
        match set.find_child_mut(|pair| pair.attr("name") == Some(name)) {
            Some(pair) => pair.set_attr("value", value),
            None => {
                let id = format!("mutant-{name}-{at}").replace(['#', ' ', ':'], "-");
                let pair = Element::new("nvpair").with("id", id);
                set.push(pair.with("name", name).with("value", value));
            }
        }
        Some(())
    }

    fn node_state(&mut self) -> Option<()> {
        const STATES: &[[&str; 4]] = &[
            ["true", "online", "member", "member"],
            ["false", "offline", "down", "down"],
            ["false", "offline", "down", "member"],
            ["true", "online", "pending", "member"],
            ["true", "offline", "member", "member"],
            ["true", "online", "down", "down"],
        ];
        let new = self.pick(STATES)?;
        let state = self.find_mut(|e| e.name() == "node_state")?;
        for (name, value) in ["in_ccm", "crmd", "join", "expected"].into_iter().zip(new) {
            state.set_attr(name, value);
        }
        Some(())
    }

    /// Gives a recorded operation another result, in all the places that say it.
    fn result(&mut self) -> Option<()> {
        let rc = self.pick(&[0, 0, 1, 5, 7, 7, 8, 9, 193])?;
        let status = match rc {
            193 => -1,
            _ => self.pick(&[0, 0, 0, 0, 2, 4])?,
        };
        let op = self.find_mut(|e| e.name() == "lrm_rsc_op")?;
        let key = op.attr("transition-key").unwrap_or("1:1:0:mutant").to_string();
        op.set_attr("transition-magic", format!("{status}:{rc};{key}"));
        op.set_attr("op-status", status.to_string());
        op.set_attr("rc-code", rc.to_string());
        Some(())
    }

    /// Moves one of several siblings to another place.
    fn other_order(&mut self) -> Option<()> {
        let lists = ["resources", "constraints", "nodes", "group", "status", "lrm_resources"];
        let list = |e: &Element| lists.contains(&e.name()) && e.nodes().len() > 1;
        let at = self.find(list)?;
        let count = nth(&mut self.cib, at)?.nodes().len();
        let (from, to) = (self.dice.below(count), self.dice.below(count));
        nth(&mut self.cib, at)?.nodes_mut().swap(from, to);
        Some(())
    }

    /// Copies the history of a resource to another node.
    fn history_elsewhere(&mut self) -> Option<()> {
        let from = self.find(|e| e.name() == "lrm_resource" && e.children().next().is_some())?;
        let record = nth(&mut self.cib, from)?.clone();
        let target = self.find_mut(|e| e.name() == "lrm_resources")?;
        target.retain(|other| other.id() != record.id());
        target.push(record);
        Some(())
    }

    fn constraint(&mut self) -> Option<()> {
        let (resources, nodes) = (self.resources(), self.nodes());
        let (one, two) = (self.pick(&resources)?, self.pick(&resources)?);
        let score = self.pick(&["INFINITY", "-INFINITY", "100", "-100", "5000", "-1"])?;
        let new = match self.dice.below(3) {
            0 => {
                let element = Element::new("rsc_location").with("rsc", one);
                element.with("node", self.pick(&nodes)?).with("score", score)
            }
            1 => {
                let element = Element::new("rsc_colocation").with("score", score);
                let mut element = element.with("rsc", one).with("with-rsc", two);
                if self.dice.below(3) == 0 {
                    element.set_attr("with-rsc-role", self.pick(&["Master", "Started", "Slave"])?);
                }
                element
            }
            _ => {
                let kind = self.pick(&["0", "INFINITY"])?;
                let element = Element::new("rsc_order").with("score", kind);
                let mut element = element.with("first", one).with("then", two);
                if self.dice.below(3) == 0 {
                    element.set_attr("first-action", self.pick(&["promote", "stop", "demote"])?);
                    element.set_attr("then-action", self.pick(&["start", "stop", "promote"])?);
                }
                element
            }
        };
        let id = format!("mutant-{}", self.dice.below(1_000_000));
        let constraints = self.cib.at_mut(&["configuration", "constraints"])?;
        constraints.push(new.with("id", id));
        Some(())
    }

    /// The two calls of the suite, at times in one, and at times with an event.
    fn question(&mut self) -> Question {
        let form: &[&str] = match self.dice.below(4) {
            0 => &["-S"],
            1 => &["-sSQ", "-G", "@graph.xml"],
            _ => &["-S", "-s", "-G", "@graph.xml", "-D", "@graph.dot"],
        };
        let mut words: Vec<String> = form.iter().map(ToString::to_string).collect();
        let nodes = self.nodes();
        if let (0, Some(node)) = (self.dice.below(4), self.pick(&nodes)) {
            self.features.insert("event of a node");
            words.extend([self.dice.one(&["-d", "-u", "-f"]).to_string(), node]);
        }
        Question { words }
    }
}

#[cfg(test)]
mod tests {
    use super::Stock;
    use crate::conformance::Suite;

    #[test]
    fn a_seed_gives_the_same_mutant_every_time() {
        // Where the suite is not installed there is nothing to change.
        let Ok(suite) = Suite::find() else { return };
        let stock = Stock::new(&suite);
        for seed in 0..20 {
            assert_eq!(stock.sample(seed).cib, stock.sample(seed).cib);
        }
    }
}
