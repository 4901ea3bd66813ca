//! Reads a production configuration, and what its status section has recorded.

use std::collections::BTreeMap;

use crm_core::cib::{Element, needs_upgrade, parse, upgrade};
use crm_core::edit::empty_configuration;
use crm_core::model::status::history::base;
use crm_core::model::status::{self, NodeState};
use crm_shell::assess::input;
use crm_shell::session::Session;

use crate::Result;

/// A production CIB.
pub struct Production {
    pub cib: Element,
    /// Has the configuration open, and knows where the file defines each object.
    pub session: Session,
}

impl Production {
    /// Reads CIB XML or crm syntax. `name` is the file's name, for messages.
    pub fn parse(name: &str, text: &str) -> Result<Production> {
        if !text.trim_start().starts_with('<') {
            let (cib, session) = input::from_statements(name, text)?;
            return Ok(Production { cib, session });
        }
        let cib = from_xml(name, text)?;
        let mut document = input::document(
            cib.child("configuration").cloned().unwrap_or_else(empty_configuration),
        );
        if let Some(schema) = cib.attr("validate-with") {
            document.set_attr("validate-with", schema);
        }
        Ok(Production { session: input::open(name, &document, "")?, cib })
    }

    pub fn has_fence_device(&self) -> bool {
        self.section("resources").any(|element| element.attr("class") == Some("stonith"))
    }

    /// Everything in a section of the configuration.
    pub fn section<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Element> + use<'a> {
        self.cib.at(&["configuration", name]).into_iter().flat_map(Element::descendants)
    }

    /// The nodes of the nodes section, by ascending ID.
    pub fn declared_nodes(&self) -> Vec<String> {
        let mut nodes: Vec<&Element> =
            self.section("nodes").filter(|e| e.name() == "node").collect();
        nodes.sort_by_key(|node| node.id().and_then(|id| id.parse::<u32>().ok()));
        nodes.iter().filter_map(|node| node.attr("uname")).map(str::to_owned).collect()
    }

    /// The longest successful run of each action of each resource, in milliseconds.
    pub fn durations(&self) -> BTreeMap<(String, String), u64> {
        let mut longest = BTreeMap::new();
        for history in status::node_states(&self.cib).flat_map(NodeState::resources) {
            for run in history.operations() {
                let succeeded =
                    matches!(run.exit_code(), Some(0 | 8)) && run.status().unwrap_or(0) == 0;
                if let Some(time @ 1..) = run.run_ms().filter(|_| succeeded) {
                    let key = (base(history.id()).to_owned(), run.name().to_owned());
                    let known = longest.entry(key).or_insert(0);
                    *known = time.max(*known);
                }
            }
        }
        longest
    }

    /// The transient attributes: node, name and value.
    pub fn transient_attributes(&self) -> Vec<(&str, &str, &str)> {
        let mut all = Vec::new();
        for state in status::node_states(&self.cib) {
            let pairs = state.attributes().chain(state.utilization());
            all.extend(pairs.filter_map(|(name, value)| Some((state.name()?, name, value))));
        }
        all
    }
}

/// The value of a pair in the sets of this kind that `owner` has.
pub fn value<'a>(owner: &'a Element, kind: &str, name: &str) -> Option<&'a str> {
    let mut pairs = owner.children().filter(|set| set.name() == kind).flat_map(Element::children);
    pairs.find(|pair| pair.attr("name") == Some(name))?.attr("value")
}

fn from_xml(name: &str, text: &str) -> Result<Element> {
    let root = parse(text).map_err(|e| {
        format!("{name}:{}:{}: the XML cannot be parsed: {}", e.line, e.column, e.message)
    })?;
    let cib = match root.name() {
        "cib" if root.child("configuration").is_some() => root,
        "configuration" => Element::new("cib").with_child(root),
        other => {
            let found = format!("{name}: <{other}> is not a CIB with a configuration");
            return Err(format!("{found}; save one with 'cibadmin --query'").into());
        }
    };
    if needs_upgrade(&cib) {
        return upgrade(&cib).map_err(|error| format!("{name}: {error}").into());
    }
    Ok(cib)
}
