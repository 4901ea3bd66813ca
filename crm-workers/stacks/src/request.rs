//! The values that a stack is built from: those that the administrator has given to its wizard, and the defaults.
//!
//! A wizard's statements are templates. `%{name}` is a placeholder for a parameter, and `%[ ... %]` encloses an
//! optional part.

use std::collections::BTreeMap;
use std::str::FromStr;

use crm_client::failure::Failure;
use crm_client::problems::Assessment;
use crm_language::wizard::{self, Expanded, Wizard};

/// A wizard, and the values for its parameters.
pub struct Request {
    wizard: Wizard,
    values: BTreeMap<String, String>,
    /// All nodes of the cluster.
    pub members: Vec<String>,
}

/// An attribute that the wizard would set on a primitive.
pub struct Attribute {
    pub resource: String,
    pub name: String,
    pub value: String,
}

impl Request {
    /// Fails if the wizard cannot be expanded with these values.
    pub fn new(wizard: Wizard, values: BTreeMap<String, String>) -> Result<Request, Failure> {
        let request = Request { wizard, values, members: Vec::new() };
        request.expand()?;
        Ok(request)
    }

    /// From the text of a wizard, and values as on the command line.
    #[cfg(test)]
    pub fn parse(wizard: &str, values: &str) -> Request {
        let pairs = values.split(' ').filter_map(|word| word.split_once('='));
        let values = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        Request::new(wizard::read("test", wizard).unwrap(), values).ok().unwrap()
    }

    /// The value of a parameter, ignoring its default. An empty value counts as none.
    pub fn given(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// The attributes of the wizard's primitives that depend on a given value.
    pub fn given_attributes(&self) -> Vec<Attribute> {
        let mut attributes = Vec::new();
        for line in &self.wizard.configure {
            let line = line.replace("%[", "").replace("%]", "");
            let mut words = line.split(' ').skip_while(|word| *word != "primitive");
            let Some(resource) = words.nth(1) else { continue };

            for (name, template) in words.filter_map(|word| word.split_once('=')) {
                if self.uses_given_value(template) {
                    attributes.push(Attribute {
                        resource: self.substitute(resource),
                        name: name.to_owned(),
                        value: self.substitute(template),
                    });
                }
            }
        }
        attributes
    }

    /// Whether a template has the placeholder of a parameter whose value was given.
    fn uses_given_value(&self, template: &str) -> bool {
        let mut names = self.wizard.parameters.iter().map(|parameter| parameter.name.as_str());
        names.any(|name| self.given(name).is_some() && template.contains(&placeholder(name)))
    }

    /// Replaces each placeholder in a template with its parameter's value.
    fn substitute(&self, template: &str) -> String {
        let mut text = template.to_owned();
        for parameter in &self.wizard.parameters {
            text = text.replace(&placeholder(&parameter.name), self.text(&parameter.name));
        }
        text
    }

    /// The value of a parameter, or its default if it is not set. An empty value counts as none.
    pub fn get(&self, name: &str) -> Option<&str> {
        let value = self.values.get(name).or_else(|| self.default_of(name));
        value.map(String::as_str).filter(|value| !value.is_empty())
    }

    fn default_of(&self, name: &str) -> Option<&String> {
        let parameter = self.wizard.parameters.iter().find(|parameter| parameter.name == name)?;
        parameter.default.as_ref()
    }

    /// Like [`get`](Self::get), but empty for a parameter without a value.
    pub fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }

    /// The value of a parameter, parsed as a `T`.
    pub fn parsed<T: FromStr>(&self, name: &str) -> Result<T, String> {
        self.text(name).parse().map_err(|_| format!("{name}={} is out of range", self.text(name)))
    }

    /// The items of a value that is a list, separated by blanks or commas.
    pub fn words(&self, name: &str) -> Vec<&str> {
        self.text(name).split([' ', ',']).filter(|word| !word.is_empty()).collect()
    }

    /// Sets a parameter, unless it has a value or a default.
    pub fn set_if_absent(&mut self, name: &str, value: impl Into<String>) {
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

    /// The members that a parameter names, in the cluster's order. The word `all` names every member.
    pub fn nodes(&self, name: &str) -> Result<Vec<String>, String> {
        let words = self.words(name);
        for &word in &words {
            let is_known = word == "all" || self.members.iter().any(|member| member == word);
            if !is_known {
                let members = self.members.join(", ");
                return Err(format!("{name}: there is no node {word}; the cluster has {members}"));
            }
        }

        let mut nodes = self.members.clone();
        if !words.contains(&"all") {
            nodes.retain(|node| words.contains(&node.as_str()));
        }
        Ok(nodes)
    }

    /// Fills the wizard's statements with the values.
    pub fn expand(&self) -> Result<Expanded, Failure> {
        wizard::expand(&self.wizard, &self.values).map_err(|faults| faults.join("\n").into())
    }

    /// The location constraints that ban a resource from all members except `nodes`.
    pub fn confinement(&self, resource: &str, nodes: &[String]) -> String {
        let mut statements = String::new();
        for node in self.members.iter().filter(|member| !nodes.contains(member)) {
            statements += &format!(
                "location {resource}-not-on-{node} {resource} resource-discovery=never -inf: {node}\n"
            );
        }
        statements
    }
}

fn placeholder(parameter: &str) -> String {
    format!("%{{{parameter}}}")
}

/// Checks that there are at least two nodes, and that the cluster can start resources on them.
pub fn require_available(assessment: &Assessment, nodes: &[String]) -> Result<(), String> {
    let cluster = &assessment.cluster;
    if nodes.len() < 2 {
        return Err(
            "the stack needs at least two nodes; 'crm cluster token' shows how to add one".into()
        );
    }
    if cluster.options.maintenance {
        return Err("the cluster is in maintenance; 'crm maintenance off' ends it".into());
    }

    for name in nodes {
        let node = cluster.node_named(name).map(|index| &cluster[index]);
        let is_available = node.is_some_and(|node| node.available() && !node.maintenance);
        if !is_available {
            return Err(format!(
                "{name} is offline, in standby or in maintenance; 'crm status' shows what to do"
            ));
        }
    }
    Ok(())
}
