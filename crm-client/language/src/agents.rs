//! What agents exist and what they say about themselves.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;

use crm_core::cib::remote::is_connection_agent;
use crm_lrm::agents::{Agent, Interface};
use crm_lrm::calls::Surroundings;
use crm_lrm::metadata::{self, MetadataError};
use crm_lrm::operation::AgentName;
use crm_lrm::standalone::Standalone;
use crm_lrm::systemd::{self, UnitSettings};
use crm_lrm::{AgentPaths, BuiltIn, Catalog};
use serde::Serialize;

use crate::units::{self, Advice};

/// A parameter of an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Parameter {
    /// Its name.
    pub name: String,
    /// The resource cannot run without it.
    pub required: bool,
    /// No two resources may have the same values of all parameters that have the same name here.
    pub unique: Option<String>,
    /// `string`, `integer`, `boolean`, `time`, ...
    pub kind: String,
    /// What the agent takes if nothing is said.
    pub default: Option<String>,
    /// One line about it.
    pub short: String,
    /// More about it.
    pub long: String,
    /// Its former name, which the agent still accepts.
    #[serde(skip)]
    pub obsoletes: Option<String>,
}

impl Parameter {
    /// Whether it is required, and given under neither of its names.
    pub fn is_missing(&self, is_given: impl Fn(&str) -> bool) -> bool {
        self.required && !is_given(&self.name) && !self.obsoletes.as_deref().is_some_and(&is_given)
    }

    /// Whether a required parameter of a fence agent gets a value anyway, from the cluster or from the agent's default.
    pub fn is_supplied(&self, class: &str) -> bool {
        let has_default = self.default.as_deref().is_some_and(|value| !value.is_empty());
        class == "stonith"
            && (has_default || matches!(self.name.as_str(), "action" | "port" | "plug"))
    }
}

/// An operation that an agent supports, with the advice it gives.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Operation {
    /// Its name.
    pub name: String,
    /// The time-out the agent advises.
    pub timeout: Option<String>,
    /// The interval the agent advises.
    pub interval: Option<String>,
    /// The role it is for.
    pub role: Option<String>,
    /// How deep it looks.
    pub depth: Option<String>,
}

/// What an agent says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// One line about it.
    pub short: String,
    /// More about it.
    pub long: String,
    /// Its parameters.
    pub parameters: Vec<Parameter>,
    /// Its operations.
    pub operations: Vec<Operation>,
    /// What could not be understood.
    pub problems: Vec<String>,
}

impl Metadata {
    /// Reads the XML that agents print, as far as it can be understood (the executor's reader).
    ///
    /// # Errors
    /// It is no description of an agent at all.
    pub fn parse(text: &str) -> Result<Metadata, String> {
        let read = metadata::parse(text);
        if !text.contains("<resource-agent") {
            return Err(read.problems.join("; "));
        }
        let parameters = read.parameters.into_iter().map(|p| Parameter {
            name: p.name,
            required: p.required,
            unique: p.unique,
            kind: p.kind,
            default: p.default,
            short: p.short,
            long: p.long,
            obsoletes: p.obsoletes,
        });
        let operations = read.actions.into_iter().map(|a| {
            let get = |name: &str| a.attributes.get(name).cloned();
            Operation {
                timeout: get("timeout"),
                interval: get("interval"),
                role: get("role"),
                depth: get("depth"),
                name: a.name,
            }
        });
        let (parameters, operations) = (parameters.collect(), operations.collect());
        let problems = read.problems;
        Ok(Metadata { short: read.short, long: read.long, parameters, operations, problems })
    }

    /// A parameter by name.
    pub fn parameter(&self, name: &str) -> Option<&Parameter> {
        self.parameters.iter().find(|p| p.name == name)
    }

    /// The advice for an operation; for monitors by role and depth where the agent has them.
    pub fn operation(
        &self,
        name: &str,
        role: Option<&str>,
        depth: Option<&str>,
    ) -> Option<&Operation> {
        let modern = |r: &str| match r {
            "Master" => "Promoted".to_string(),
            "Slave" => "Unpromoted".to_string(),
            other => other.to_string(),
        };
        let all = || self.operations.iter().filter(|o| o.name == name);
        let by_role =
            role.and_then(|r| all().find(|o| o.role.as_deref().map(modern) == Some(modern(r))));
        let by_depth = depth.and_then(|d| all().find(|o| o.depth.as_deref() == Some(d)));
        by_role.or(by_depth).or_else(|| all().next())
    }
}

fn without_doctype(text: &str) -> String {
    let Some(start) = text.find("<!DOCTYPE") else { return text.to_string() };
    let end = text[start..].find('>').map_or(text.len(), |e| start + e + 1);
    format!("{}{}", &text[..start], &text[end..])
}

/// The agents of a machine.
pub trait Agents {
    /// Whether root may configure a program of another name than `fence_*` as a fence agent. It is not run for that.
    fn has_unlisted_fence_agent(&mut self, kind: &str) -> bool {
        let mut catalog = self.standalone().catalog.clone();
        catalog.paths.any_fence_name = nix::unistd::geteuid().is_root();
        !kind.starts_with("fence_")
            && catalog
                .resolve(&AgentName { class: "stonith".into(), provider: None, kind: kind.into() })
                .is_ok_and(|it| !it.built_in)
    }

    /// What an agent says about itself; `None` if there is no such agent.
    fn metadata(&mut self, class: &str, provider: Option<&str>, kind: &str)
    -> Option<Rc<Metadata>>;
    /// Why an agent that was asked for its meta-data has none.
    fn why_silent(&self, _name: &AgentName) -> Option<String> {
        None
    }
    /// The settings of a systemd unit, if it is installed.
    fn unit(&mut self, _name: &str) -> Option<UnitSettings> {
        None
    }
    /// The providers of an OCF agent of this type, sorted.
    fn providers(&mut self, kind: &str) -> Vec<String>;
    /// The agents of a class, and of one provider.
    fn list(&mut self, class: &str, provider: Option<&str>) -> Vec<String>;
    /// All providers of OCF agents.
    fn all_providers(&mut self) -> Vec<String>;
    /// What runs agents as the executor would.
    fn standalone(&self) -> Standalone;
    /// The same agents for another user, such as completion.
    fn duplicate(&self) -> Box<dyn Agents>;
}

/// The provider that an OCF agent without one means.
pub fn default_provider(agents: &mut dyn Agents, kind: &str) -> String {
    let all = agents.providers(kind);
    let usual = ["heartbeat", "pacemaker"].into_iter().find(|name| all.iter().any(|p| p == name));
    usual.or(all.first().map(String::as_str)).unwrap_or("heartbeat").into()
}

/// The agents of this node: those in files, and those that this executable carries.
///
/// Which file answers to a name is the executor's rule ([`crm_lrm::Catalog`]), so that what is
/// checked here is what will run.
pub struct Installed {
    catalog: Catalog,
    ocf_root: PathBuf,
    known: BTreeMap<AgentName, Result<Rc<Metadata>, String>>,
    /// The providers of agents that were asked for.
    providers: BTreeMap<String, Vec<String>>,
}

impl Installed {
    /// Agents where the field keeps them (`OCF_ROOT` moves those of OCF), and `carried` ones.
    pub fn new(carried: &[BuiltIn]) -> Installed {
        let root = std::env::var_os("OCF_ROOT").filter(|r| !r.is_empty());
        let ocf_root = root.map_or_else(|| PathBuf::from("/usr/lib/ocf"), PathBuf::from);
        let paths = AgentPaths { ocf: vec![ocf_root.join("resource.d")], ..AgentPaths::default() };
        let catalog = Catalog { paths, built_in: carried.to_vec() };
        Installed { catalog, ocf_root, known: BTreeMap::new(), providers: BTreeMap::new() }
    }

    /// The agents in other directories than the usual ones.
    #[must_use]
    pub fn with_paths(mut self, paths: AgentPaths) -> Installed {
        self.catalog.paths = paths;
        self
    }

    fn load(&self, name: &AgentName) -> Result<Metadata, String> {
        if let Some(document) = built_in_document(name) {
            return Metadata::parse(document);
        }
        let agent = self.catalog.resolve(name).map_err(|error| error.to_string())?;
        let ask = |word: &str| self.ask(&agent, name, &[word], "");
        if agent.interface != Interface::StonithExternal {
            return Metadata::parse(&self.document(&agent, name)?);
        }
        let described = ask("getinfo-xml").unwrap_or_default();
        let names = match ask("getconfignames") {
            // A plug-in without required parameters prints no names.
            Err(_) if !described.is_empty() => String::new(),
            names => names?,
        };
        Ok(plug_in_metadata(&names, &described))
    }

    /// The document in which an agent describes itself, if it has one.
    pub fn description(&self, name: &AgentName) -> Option<String> {
        if let Some(document) = built_in_document(name) {
            return Some(document.into());
        }
        let agent = self.catalog.resolve(name).ok()?;
        if agent.interface == Interface::StonithExternal {
            let info = |what| self.ask(&agent, name, &[what], "");
            let [short, long] =
                ["getinfo-devid", "getinfo-devdescr"].map(|w| info(w).unwrap_or_default());
            return Some(metadata::plugin_document(
                &name.kind,
                &short,
                &long,
                &info("getinfo-xml").ok()?,
            ));
        }
        self.document(&agent, name).ok()
    }

    fn document(&self, agent: &Agent, name: &AgentName) -> Result<String, String> {
        match agent.interface {
            Interface::Ocf => self.ask(agent, name, &["meta-data"], ""),
            // The action is in the input, where an agent that reads nothing else finds it. One that
            // does not find it takes its default, and that is a reboot.
            Interface::Fence => self.ask(agent, name, &[], "action=metadata\n"),
            Interface::StonithLibrary => self.ask(agent, name, &["-m"], ""),
            Interface::Lsb | Interface::Heartbeat => Ok(Advice::SCRIPT.document(&name.kind)),
            Interface::Systemd => {
                let unit = systemd::unit_name(&name.kind);
                match systemd::is_installed(&unit) {
                    true => Ok(Advice::for_unit(&unit).document(&name.kind)),
                    false => Err("there is no such unit".into()),
                }
            }
            Interface::StonithExternal => Err("it has no such document".into()),
        }
    }

    /// What an agent prints of itself, run as the executor would.
    fn ask(
        &self,
        agent: &Agent,
        name: &AgentName,
        words: &[&str],
        input: &str,
    ) -> Result<String, String> {
        let around = self.standalone().around;
        let said = metadata::ask(agent, &around, name, words, input.as_bytes());
        match block_on(said) {
            Ok(Ok(text)) if !text.trim().is_empty() => Ok(text),
            Ok(Ok(_)) => Err("it prints nothing".into()),
            Ok(Err(MetadataError::Failed { reason, .. })) => Err(reason),
            Ok(Err(error @ MetadataError::Agent(_))) => Err(error.to_string()),
            Err(error) => Err(error.to_string()),
        }
    }
}

/// The daemon implements the connection to a remote node itself, so an installed agent of that name does not describe it.
fn built_in_document(name: &AgentName) -> Option<&'static str> {
    is_connection_agent(&name.class, name.provider.as_deref()?, &name.kind)
        .then_some(include_str!("remote-connection.xml"))
}

/// Lets agents run in a runtime of their own; the shell has none.
///
/// # Errors
/// There is no runtime to be had.
pub fn block_on<T>(work: impl Future<Output = T>) -> std::io::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    Ok(runtime.block_on(work))
}

impl Agents for Installed {
    fn metadata(
        &mut self,
        class: &str,
        provider: Option<&str>,
        kind: &str,
    ) -> Option<Rc<Metadata>> {
        if class == "ocf" && provider.is_none() {
            return None;
        }
        let name = agent_name(class, provider, kind);
        if let Some(known) = self.known.get(&name) {
            return known.clone().ok();
        }
        let found = self.load(&name).map(Rc::new);
        self.known.insert(name, found.clone());
        found.ok()
    }

    fn why_silent(&self, name: &AgentName) -> Option<String> {
        self.known.get(name)?.clone().err()
    }

    fn unit(&mut self, name: &str) -> Option<UnitSettings> {
        units::settings(name)
    }

    fn providers(&mut self, kind: &str) -> Vec<String> {
        if let Some(known) = self.providers.get(kind) {
            return known.clone();
        }
        let found: Vec<String> = self.catalog.providers(Some(kind)).into_iter().collect();
        self.providers.insert(kind.to_string(), found.clone());
        found
    }

    fn list(&mut self, class: &str, provider: Option<&str>) -> Vec<String> {
        let mut all = self.catalog.types(class, provider);
        if (class, provider) == ("ocf", Some("pacemaker")) {
            all.insert("remote".into());
        }
        if matches!(class, "systemd" | "service") {
            // A template is no agent; only its instances are.
            all.extend(systemd::installed().into_iter().filter(|name| !name.ends_with('@')));
        }
        all.into_iter().collect()
    }

    fn all_providers(&mut self) -> Vec<String> {
        self.catalog.providers(None).into_iter().collect()
    }

    fn standalone(&self) -> Standalone {
        let run = std::env::var_os("CRM_RUN_DIR").unwrap_or_else(|| "/run/crm".into());
        let host = nix::unistd::gethostname().unwrap_or_default();
        // Only a daemon that runs has links to the commands; without, agents call what is installed.
        let links = PathBuf::from(run).join("bin");
        let bin_dir = if links.is_dir() { links } else { PathBuf::from("/usr/sbin") };
        Standalone {
            catalog: self.catalog.clone(),
            around: Surroundings {
                node_name: host.to_string_lossy().into_owned(),
                bin_dir,
                ocf_root: self.ocf_root.clone(),
                extra: BTreeMap::new(),
            },
        }
    }

    fn duplicate(&self) -> Box<dyn Agents> {
        Box::new(Installed {
            catalog: Catalog {
                paths: self.catalog.paths.clone(),
                built_in: self.catalog.built_in.clone(),
            },
            ocf_root: self.ocf_root.clone(),
            known: self.known.clone(),
            providers: self.providers.clone(),
        })
    }
}

fn agent_name(class: &str, provider: Option<&str>, kind: &str) -> AgentName {
    AgentName { class: class.into(), provider: provider.map(str::to_string), kind: kind.into() }
}

/// A plug-in names its parameters in a list, and describes them in XML if it likes.
fn plug_in_metadata(names: &str, described: &str) -> Metadata {
    let wrapped = format!("<resource-agent>{}</resource-agent>", without_doctype(described));
    let mut metadata = Metadata::parse(&wrapped).unwrap_or_default();
    for name in names.split_whitespace() {
        if metadata.parameter(name).is_none() {
            let parameter = Parameter { name: name.into(), ..Parameter::default() };
            metadata.parameters.push(parameter);
        }
    }
    metadata
}

/// Agents for tests.
pub mod fake {
    use super::*;

    /// Every agent describes itself so.
    pub struct Described(pub &'static str);

    impl Agents for Described {
        fn metadata(&mut self, _: &str, _: Option<&str>, _: &str) -> Option<Rc<Metadata>> {
            Metadata::parse(self.0).ok().map(Rc::new)
        }

        fn providers(&mut self, _: &str) -> Vec<String> {
            Vec::new()
        }

        fn list(&mut self, _: &str, _: Option<&str>) -> Vec<String> {
            Vec::new()
        }

        fn all_providers(&mut self) -> Vec<String> {
            Vec::new()
        }

        fn standalone(&self) -> Standalone {
            Installed::new(&[]).standalone()
        }

        fn duplicate(&self) -> Box<dyn Agents> {
            Box::new(Described(self.0))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_parameter_is_required_under_only_one_of_its_names() {
        let metadata = Metadata::parse(
            "<resource-agent name='fence_x'><parameters><parameter name='ip' required='1' obsoletes='ipaddr'/>\
             <parameter name='ipaddr' required='1' deprecated='1'/></parameters></resource-agent>",
        )
        .unwrap();
        let missing = |given: &str| -> Vec<&str> {
            let missing = metadata.parameters.iter().filter(|p| p.is_missing(|name| name == given));
            missing.map(|p| p.name.as_str()).collect()
        };
        assert_eq!(
            [missing("ip"), missing("ipaddr"), missing("port")],
            [vec![], vec![], vec!["ip"]]
        );
    }

    #[test]
    fn a_remote_connection_is_described_whatever_is_installed() {
        let paths = AgentPaths { ocf: Vec::new(), ..AgentPaths::default() };
        for mut agents in [Installed::new(&[]), Installed::new(&[]).with_paths(paths)] {
            let found = agents.metadata("ocf", Some("pacemaker"), "remote").unwrap();
            assert!(found.problems.is_empty(), "{:?}", found.problems);
            assert!(found.parameter("fingerprint").is_some() && found.parameter("addr").is_some());
            assert!(agents.list("ocf", Some("pacemaker")).contains(&"remote".to_string()));
        }
    }

    #[test]
    fn descriptions_are_read() {
        let text = "<?xml version='1.0'?>\n<!DOCTYPE resource-agent SYSTEM 'ra-api-1.dtd'>\n\
            <resource-agent name='x'><shortdesc>S</shortdesc><parameters><parameter name='ip' required='1' unique='1'>\
            <shortdesc>An address</shortdesc><content type='string' default='d'/></parameter></parameters>\
            <actions><action name='start' timeout='20s'/><action name='monitor' role='Master' interval='9s'/></actions></resource-agent>";
        let m = Metadata::parse(text).unwrap();
        assert!(m.parameters[0].required);
        assert_eq!(m.parameters[0].unique.as_deref(), Some("ip"));
        assert_eq!(m.parameters[0].default.as_deref(), Some("d"));
        assert_eq!(
            m.operation("monitor", Some("Promoted"), None).unwrap().interval.as_deref(),
            Some("9s")
        );
        assert!(Metadata::parse("<x/>").is_err());
    }

    #[test]
    fn a_fence_agent_that_reads_only_its_input_describes_itself_and_reboots_nobody() {
        use std::os::unix::fs::PermissionsExt as _;
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("fence_input");
        let script = "#!/bin/sh\nread -r line\n\
            [ \"$line\" = action=metadata ] || { echo rebooted >&2; exit 1; }\n\
            echo \"<resource-agent name='fence_input'><shortdesc>S</shortdesc></resource-agent>\"\n";
        std::fs::write(&program, script).unwrap();
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
        let mut installed = Installed::new(&[]);
        installed.catalog.paths.fence = vec![directory.path().to_owned()];
        let described = installed.metadata("stonith", None, "fence_input").unwrap();
        assert_eq!(described.short, "S");
    }

    #[test]
    fn an_agent_without_a_description_says_why() {
        use std::os::unix::fs::PermissionsExt as _;
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("bad")).unwrap();
        let mut installed = Installed::new(&[]);
        installed.catalog.paths.ocf = vec![directory.path().to_owned()];
        for (kind, script, why) in [
            ("fails", "echo 'no python here' >&2; exit 5", "exit code 5: no python here"),
            ("silent", "exit 0", "it prints nothing"),
            ("page", "echo '<html/>'", "no XML document"),
        ] {
            let program = directory.path().join("bad").join(kind);
            std::fs::write(&program, format!("#!/bin/sh\n{script}\n")).unwrap();
            std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
            assert_eq!(installed.metadata("ocf", Some("bad"), kind), None);
            let said = installed.why_silent(&agent_name("ocf", Some("bad"), kind)).unwrap();
            assert!(said.contains(why), "{said}");
        }
    }
}
