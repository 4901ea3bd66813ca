//! The output of `crm --json incident`, read as any user's script would. No code is shared with the analysis.

use std::fmt;

use crm_lab::Lab;
use serde::Deserialize;

use crate::cluster::COMMAND_LIMIT;
use crate::{Result, node};

#[derive(Clone, Debug, Default, Deserialize)]
pub struct Incident {
    pub id: String,
    pub aliases: Vec<String>,
    pub began_ms: u64,
    pub cause: Cause,
    pub outages: Vec<Outage>,
}

/// The fields of all kinds of causes. Those that a kind lacks are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Cause {
    pub kind: String,
    pub node: String,
    pub nodes: Vec<String>,
    pub how: String,
    pub had_power: Option<bool>,
    pub resource: String,
    pub action: String,
    pub command: String,
}

impl Cause {
    /// The nodes that it names, sorted.
    pub fn named(&self) -> Vec<String> {
        let mut names = self.nodes.clone();
        names.extend((!self.node.is_empty()).then(|| self.node.clone()));
        names.sort();
        names.dedup();
        names
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = self.named().join(",");
        let words = [&self.kind, &self.action, &self.resource, &nodes, &self.how];
        let words = words.into_iter().filter(|word| !word.is_empty()).map(String::as_str);
        f.write_str(&Vec::from_iter(words).join(" "))
    }
}

#[derive(Clone, Debug, Deserialize)]
pub struct Outage {
    pub service: String,
    pub kind: String,
    pub began: Bounds,
    pub ended: Option<Bounds>,
    pub at_least_ms: u64,
    pub at_most_ms: u64,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub struct Bounds {
    pub earliest_ms: u64,
    pub latest_ms: u64,
}

/// All incidents that `host` lists.
pub fn ask(lab: &Lab, host: &str) -> Result<Vec<Incident>> {
    let text = node::run(lab, host, COMMAND_LIMIT, &["crm", "--json", "incident"])?;
    serde_json::from_str(&text)
        .map_err(|error| format!("cannot read the incidents of {host}: {error}").into())
}
