//! The values that a stack is built from.

use std::collections::BTreeMap;
use std::str::FromStr;

use crm_client::failure::Failure;
use crm_client::problems::Assessment;
use crm_language::wizard::{self, Expanded, Wizard};

pub struct Request {
    wizard: Wizard,
    values: BTreeMap<String, String>,
    /// All nodes of the cluster.
    pub members: Vec<String>,
}

impl Request {
    pub fn new(wizard: Wizard, values: BTreeMap<String, String>) -> Result<Request, Failure> {
        let request = Request { wizard, values, members: Vec::new() };
        request.expand().map(|_| request)
    }

    /// From the text of a wizard, and values as on the command line.
    #[cfg(test)]
    pub fn parse(wizard: &str, values: &str) -> Request {
        let pairs = values.split(' ').filter_map(|word| word.split_once('='));
        let values = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        Request::new(wizard::read("test", wizard).unwrap(), values).ok().unwrap()
    }

    /// A value, without regard to its default.
    pub fn given(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// The attributes of primitives that depend on a given value: the resource, the name and the value of each.
    pub fn given_attributes(&self) -> Vec<(String, String, String)> {
        let names = || self.wizard.parameters.iter().map(|parameter| parameter.name.as_str());
        let blank = |name: &str| format!("%{{{name}}}");
        let is_given = |template: &str| {
            names().any(|name| self.given(name).is_some() && template.contains(&blank(name)))
        };
        let fill = |template: &str| {
            names()
                .fold(template.to_owned(), |text, name| text.replace(&blank(name), self.text(name)))
        };

        let mut attributes = Vec::new();
        for line in &self.wizard.configure {
            let line = line.replace("%[", "").replace("%]", "");
            let mut words = line.split(' ').skip_while(|word| *word != "primitive");
            let Some(resource) = words.nth(1) else { continue };

            for (name, template) in words.filter_map(|word| word.split_once('=')) {
                if is_given(template) {
                    attributes.push((fill(resource), name.to_owned(), fill(template)));
                }
            }
        }
        attributes
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        let default = || self.wizard.parameters.iter().find(|it| it.name == name)?.default.as_ref();
        self.values.get(name).or_else(default).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }

    pub fn parsed<T: FromStr>(&self, name: &str) -> Result<T, String> {
        self.text(name).parse().map_err(|_| format!("{name}={} is out of range", self.text(name)))
    }

    pub fn words(&self, name: &str) -> Vec<&str> {
        self.text(name).split([' ', ',']).filter(|word| !word.is_empty()).collect()
    }

    /// Sets a value that the administrator has left open.
    pub fn fill(&mut self, name: &str, value: impl Into<String>) {
        if self.get(name).is_none() {
            self.values.insert(name.into(), value.into());
        }
    }

    /// Sets a value in place of its default.
    pub fn set(&mut self, name: &str, value: impl Into<String>) {
        self.values.insert(name.into(), value.into());
    }

    /// Adds a word to a value.
    pub fn append(&mut self, name: &str, word: &str) {
        self.set(name, format!("{} {word}", self.text(name)));
    }

    /// The members that a parameter names, in the cluster's order.
    pub fn nodes(&self, name: &str) -> Result<Vec<String>, String> {
        let words = self.words(name);
        if let Some(word) =
            words.iter().find(|word| **word != "all" && !self.members.iter().any(|it| it == *word))
        {
            return Err(format!(
                "{name}: there is no node {word}; the cluster has {}",
                self.members.join(", ")
            ));
        }
        Ok(self
            .members
            .iter()
            .filter(|it| words.contains(&"all") || words.contains(&it.as_str()))
            .cloned()
            .collect())
    }

    pub fn expand(&self) -> Result<Expanded, Failure> {
        wizard::expand(&self.wizard, &self.values).map_err(|faults| faults.join("\n").into())
    }

    /// The statements that keep a resource off all members but these.
    pub fn confinement(&self, resource: &str, nodes: &[String]) -> String {
        let others = self.members.iter().filter(|it| !nodes.contains(it));
        others.map(|node| format!("location {resource}-not-on-{node} {resource} resource-discovery=never -inf: {node}\n")).collect()
    }
}

/// Checks that there are at least two nodes, and that the cluster can start resources on them.
pub fn require_available(it: &Assessment, nodes: &[String]) -> Result<(), String> {
    let cluster = &it.cluster;
    let is_available = |name: &str| {
        cluster
            .node_named(name)
            .is_some_and(|node| cluster[node].available() && !cluster[node].maintenance)
    };
    match nodes.iter().find(|node| !is_available(node)) {
        _ if nodes.len() < 2 => {
            Err("the stack needs at least two nodes; 'crm cluster token' shows how to add one"
                .into())
        }
        _ if cluster.options.maintenance => {
            Err("the cluster is in maintenance; 'crm maintenance off' ends it".into())
        }
        Some(node) => Err(format!(
            "{node} is offline, in standby or in maintenance; 'crm status' shows what to do"
        )),
        None => Ok(()),
    }
}
