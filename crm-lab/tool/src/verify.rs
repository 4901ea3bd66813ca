//! The checks of `crm configure verify`, for a configuration whose agents are on other machines.

use std::rc::Rc;

use crm_language::agents::{Agents, Installed, Metadata, Parameter};
use crm_language::quote_word;
use crm_lrm::BuiltIn;
use crm_lrm::standalone::Standalone;
use crm_shell::assess::input::no_agents;
use crm_shell::editor;
use crm_shell::levels::configure::load::load_text;

use crate::production::Production;

/// The provider of the built-in agents.
const PROVIDER: &str = "crm";

/// Prints what the checks find, and returns whether the configuration is free of errors.
pub fn verify(production: Production, nodes: &[String]) -> bool {
    // The lab supplies these, so their absence is no finding.
    let declared = production.declared_nodes();
    let added = nodes.iter().filter(|name| !declared.contains(name));
    let mut supplied: String = added.map(|name| format!("node {}\n", quote_word(name))).collect();
    if !production.has_fence_device() {
        supplied += "primitive lab-power stonith:power\n";
    }
    let pairs = production.section("resources").filter(|element| element.name() == "nvpair");
    let parameters = pairs.filter_map(|pair| pair.attr("name"));
    let parameters = parameters.map(|name| Parameter { name: name.into(), ..Parameter::default() });
    let other = Rc::new(Metadata { parameters: parameters.collect(), ..Metadata::default() });
    let types = production.section("resources").filter_map(|element| element.attr("type"));
    let built_in = Box::new(built_in(types));
    let mut session = production.session;
    let outcome = load_text(&mut session, "the lab's additions", supplied, false).and_then(|()| {
        session.agents = Box::new(ProductionAgents { built_in, other });
        editor::verify(&mut session, true)
    });
    match outcome {
        Ok(verdict) => verdict.shape + verdict.other == 0,
        Err(failure) => {
            session.report(failure, None);
            false
        }
    }
}

/// Asks this executable for the metadata of these types, which fails for those that it does not have.
fn built_in<'a>(types: impl Iterator<Item = &'a str>) -> Installed {
    let describe = |name: &str| BuiltIn {
        class: "ocf".into(),
        provider: Some(PROVIDER.into()),
        kind: name.into(),
        stands_in_for: Vec::new(),
        args: ["agent", PROVIDER, name].map(str::to_owned).to_vec(),
        stays: false,
    };
    let agents = Vec::from_iter(types.map(describe));
    Installed::new(&agents).with_paths(no_agents())
}

/// The built-in agents are known. Every other agent is assumed to exist, and to accept its parameters.
struct ProductionAgents {
    built_in: Box<dyn Agents>,
    other: Rc<Metadata>,
}

impl Agents for ProductionAgents {
    fn metadata(
        &mut self,
        class: &str,
        provider: Option<&str>,
        kind: &str,
    ) -> Option<Rc<Metadata>> {
        match (class, provider) {
            ("ocf", Some(PROVIDER)) => self.built_in.metadata(class, provider, kind),
            _ => Some(self.other.clone()),
        }
    }

    fn providers(&mut self, kind: &str) -> Vec<String> {
        self.built_in.providers(kind)
    }

    fn list(&mut self, _class: &str, _provider: Option<&str>) -> Vec<String> {
        Vec::new()
    }

    fn all_providers(&mut self) -> Vec<String> {
        self.built_in.all_providers()
    }

    fn standalone(&self) -> Standalone {
        self.built_in.standalone()
    }

    fn duplicate(&self) -> Box<dyn Agents> {
        Box::new(ProductionAgents {
            built_in: self.built_in.duplicate(),
            other: self.other.clone(),
        })
    }
}
