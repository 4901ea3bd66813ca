//! Finds the agents of a configuration that are missing, cannot be run, or leave with Pacemaker's packages.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use crm_core::cib::Element;
use crm_core::cib::remote::names_connection;
use crm_language::agents::Agents;
use crm_language::configuration::Configuration;
use crm_lrm::agents::Interface;
use crm_lrm::operation::AgentName;

use super::findings::{Level, Plan, list};

/// An agent that needs attention, and its resources.
pub(super) struct Used {
    name: AgentName,
    resources: Vec<String>,
    state: State,
}

enum State {
    /// With the reason.
    Missing(String),
    /// It was asked for its metadata, which has failed for this reason.
    Broken(String),
    /// Its package is removed with Pacemaker's.
    Vanishes { package: Package, has_substitute: bool },
}

enum Package {
    Deb(String),
    Rpm(String),
}

/// The agents that run on this node's own system, with their resources. Those in bundles are part of an image.
fn used(document: &Element) -> BTreeMap<AgentName, Vec<String>> {
    let configuration = Configuration::new(document);
    let top = document.at(&["configuration", "resources"]).into_iter().flat_map(Element::children);
    let outside = top.filter(|resource| resource.name() != "bundle");
    let all = outside.flat_map(Element::descendants);
    let primitives =
        all.filter(|it| it.name() == "primitive").filter_map(|it| configuration.resolved(it));
    let mut used: BTreeMap<AgentName, Vec<String>> = BTreeMap::new();
    for primitive in primitives.filter(|primitive| !names_connection(primitive)) {
        let part = |name| primitive.attr(name).map(str::to_owned);
        let name = AgentName {
            class: part("class").unwrap_or_default(),
            provider: part("provider"),
            kind: part("type").unwrap_or_default(),
        };
        let (resources, id) = (used.entry(name).or_default(), part("id").unwrap_or_default());
        if resources.last() != Some(&id) {
            resources.push(id);
        }
    }
    used
}

pub(super) fn gather(agents: &mut dyn Agents, document: &Element) -> Vec<Used> {
    let catalog = agents.standalone().catalog;
    let mut built_in = catalog.clone();
    built_in.paths.ocf.clear();
    built_in.paths.fence.clear();
    let removable = LazyCell::new(removable_debs);
    let mut state = |name: &AgentName| {
        let agent = match catalog.resolve(name) {
            Ok(agent) => agent,
            Err(error) => return Some(State::Missing(error.to_string())),
        };
        if agent.interface == Interface::Systemd {
            let is_missing = agents.metadata(&name.class, None, &name.kind).is_none();
            return is_missing
                .then(|| State::Missing(format!("there is no unit {} on this node", name.kind)));
        }
        if agents.metadata(&name.class, name.provider.as_deref(), &name.kind).is_none() {
            return Some(State::Broken(agents.why_silent(name).unwrap_or_default()));
        }
        if agent.built_in {
            return None;
        }
        let package = owner(&agent.program).filter(|package| match package {
            Package::Deb(name) => removable.contains(name),
            Package::Rpm(name) => name.starts_with("pacemaker"),
        })?;
        let has_substitute = built_in.resolve(name).is_ok_and(|agent| agent.built_in);
        Some(State::Vanishes { package, has_substitute })
    };
    let all = used(document).into_iter();
    all.filter_map(|(name, resources)| Some(Used { state: state(&name)?, name, resources }))
        .collect()
}

/// The output of a query, if the program is installed and succeeds.
fn query(command: &mut Command) -> Option<String> {
    let output = command.env("LC_ALL", "C").output().ok().filter(|it| it.status.success())?;
    String::from_utf8(output.stdout).ok()
}

fn owner(file: &Path) -> Option<Package> {
    let deb = query(Command::new("dpkg-query").arg("--search").arg(file)).and_then(|found| {
        let line = found.lines().find(|line| !line.starts_with("diversion "))?;
        Some(Package::Deb(line.split([':', ',']).next()?.to_owned()))
    });
    deb.or_else(|| {
        query(Command::new("rpm").args(["-qf", "--queryformat", "%{NAME}"]).arg(file))
            .map(Package::Rpm)
    })
}

/// The packages that `apt autoremove` deletes once Pacemaker and Corosync are gone.
fn removable_debs() -> BTreeSet<String> {
    let simulate = |names: &[&str]| {
        query(
            Command::new("apt-get")
                .args(["--simulate", "-qq", "--autoremove", "remove"])
                .args(names),
        )
    };
    // apt refuses names that it does not know.
    let text = simulate(&["pacemaker", "corosync"]).or_else(|| simulate(&[])).unwrap_or_default();
    text.lines()
        .filter_map(|line| line.strip_prefix("Remv ")?.split([' ', ':']).next())
        .map(str::to_owned)
        .collect()
}

impl Used {
    /// The check (`is_check`) comes before the installation of the crm package, which keeps the common agents installed.
    pub(super) fn examine(&self, is_check: bool, plan: &mut Plan) {
        let (name, resources) = (&self.name, list(&self.resources));
        match &self.state {
            State::Missing(why) => plan
                .add(Level::Warning, format!("{resources} cannot run here: {why}"))
                .help("install it, unless those resources run only on other nodes"),
            State::Broken(why) => plan
                .add(Level::Warning, format!("{name}, the agent of {resources}, has failed a trial run for its metadata: {why}"))
                .help("repair it or its interpreter; an agent that only lacks metadata can be imported as it is"),
            State::Vanishes { package: Package::Deb(package) | Package::Rpm(package), has_substitute: true } => {
                let text = format!("{resources} will use the built-in {name} once the package {package} is removed");
                plan.add(Level::Difference, text);
            }
            State::Vanishes { package: Package::Deb(package), .. } => {
                let text = format!("without Pacemaker, 'apt autoremove' may delete {name}, the agent of {resources}");
                let level = if is_check { Level::Note } else { Level::Warning };
                plan.add(level, text).help(format!("run 'apt-mark manual {package}'"));
            }
            State::Vanishes { package: Package::Rpm(package), .. } => plan
                .add(Level::Note, format!("{name}, the agent of {resources}, belongs to the package {package}"))
                .help("the crm package keeps the file when it replaces that package; do not remove it beforehand"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_count_but_connections_and_bundles_do_not() {
        let document = crm_core::cib::parse(
            "<cib><configuration><resources><template id='t' class='lsb' type='db'/><primitive id='a' template='t'/>\
             <clone id='c'><group id='g'><primitive id='b' class='lsb' type='db'/></group></clone>\
             <primitive id='r' class='ocf' provider='pacemaker' type='remote'/>\
             <bundle id='u'><primitive id='i' class='lsb' type='inner'/></bundle></resources></configuration></cib>",
        );
        let used = used(&document.unwrap());
        let used: Vec<_> =
            used.iter().map(|(name, resources)| format!("{name} {}", list(resources))).collect();
        assert_eq!(used, ["lsb:db a, b"]);
    }
}
