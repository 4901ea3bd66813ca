//! Where agents are, and which file answers to a name.
//!
//! The rules, class by class:
//! - `ocf:PROVIDER:TYPE`: the file in the first of the OCF directories that has it. Where none
//!   has, an agent of ours that stands in for this name. Provider `crm` is always ours first.
//! - `lsb:NAME`: the script in the init directory.
//! - `heartbeat:NAME`: the script in `resource.d`, then in the init directory.
//! - `systemd:UNIT`: nothing here; systemd answers.
//! - `service:NAME`: as `lsb` if there is such a script, else as `systemd`.
//! - `stonith:external/NAME`: the plug-in, if nobody but its owner may write to it.
//! - `stonith:fence_NAME`: the program in the fence directories. No other program there is an agent.
//! - `stonith:NAME`: the library of cluster-glue, asked through its program `stonith`. Where there is
//!   none, a device of ours that has this name.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::operation::{AgentName, Implementation};

const OWN_PROVIDER: &str = "crm";

/// An agent that this executable carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuiltIn {
    /// `ocf` or `stonith`.
    pub class: String,
    /// Its own provider, `crm`, for `ocf`.
    pub provider: Option<String>,
    /// Its type.
    pub kind: String,
    /// Providers for which it answers where the machine has no agent of that name.
    pub stands_in_for: Vec<String>,
    /// How the executable is called to be this agent; the action follows.
    pub args: Vec<String>,
    /// Whether one process of it can make all runs of a recurring monitor.
    pub stays: bool,
}

/// Where to look.
#[derive(Clone, Debug)]
pub struct AgentPaths {
    /// Directories of providers, best first.
    pub ocf: Vec<PathBuf>,
    /// Init scripts.
    pub lsb: PathBuf,
    /// Heartbeat v1 resource scripts.
    pub heartbeat: PathBuf,
    /// Directories of STONITH plug-ins, best first. Each has programs in `external` and libraries in `stonith2`.
    pub stonith_plugins: Vec<PathBuf>,
    /// The program of cluster-glue that calls the libraries.
    pub stonith: PathBuf,
    /// Where `fence_*` programs are, best first.
    pub fence: Vec<PathBuf>,
    /// A fence agent there may have any name. That is only for devices of the configuration, never for a name in a request.
    pub any_fence_name: bool,
    /// The executable that carries the built-in agents.
    pub own_executable: PathBuf,
}

impl AgentPaths {
    fn stonith_external(&self) -> impl Iterator<Item = PathBuf> + Clone {
        self.stonith_plugins.iter().map(|directory| directory.join("external"))
    }

    fn stonith_libraries(&self) -> impl Iterator<Item = PathBuf> {
        self.stonith_plugins.iter().map(|directory| directory.join("stonith2"))
    }
}

impl Default for AgentPaths {
    /// The places of the field. `OCF_ROOT` is where the caller's environment may differ.
    fn default() -> Self {
        Self {
            ocf: vec![PathBuf::from("/usr/lib/ocf/resource.d")],
            lsb: PathBuf::from("/etc/init.d"),
            heartbeat: PathBuf::from("/etc/ha.d/resource.d"),
            // SUSE and Red Hat keep cluster-glue's plug-ins in lib64.
            stonith_plugins: vec![
                "/usr/lib64/stonith/plugins".into(),
                "/usr/lib/stonith/plugins".into(),
            ],
            stonith: PathBuf::from("/usr/sbin/stonith"),
            any_fence_name: false,
            fence: vec![PathBuf::from("/usr/sbin"), PathBuf::from("/sbin")],
            own_executable: PathBuf::from("/proc/self/exe"),
        }
    }
}

/// How an agent wants to be called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interface {
    /// Open Cluster Framework: action as argument, parameters in `OCF_RESKEY_*`.
    Ocf,
    /// Init script: action as argument, `status` instead of `monitor`.
    Lsb,
    /// Heartbeat v1: arguments first, action last, status by output.
    Heartbeat,
    /// A unit of systemd.
    Systemd,
    /// External STONITH plug-in of cluster-glue.
    StonithExternal,
    /// STONITH plug-in of cluster-glue that is a library.
    StonithLibrary,
    /// Fence agent: parameters on standard input.
    Fence,
}

impl Interface {
    /// Whether agents of this kind fence nodes.
    pub fn is_of_device(self) -> bool {
        matches!(self, Self::StonithExternal | Self::StonithLibrary | Self::Fence)
    }
}

/// An agent that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Agent {
    /// How to call it.
    pub interface: Interface,
    /// The program; for systemd the unit's name.
    pub program: PathBuf,
    /// Arguments before the action.
    pub args: Vec<OsString>,
    /// Whether this executable carries it.
    pub built_in: bool,
}

/// Why no agent answers to a name.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// No file and no built-in agent.
    #[error("there is no agent `{name}` on this node; looked in {looked}")]
    NotInstalled {
        /// Who was asked for.
        name: AgentName,
        /// Where.
        looked: String,
    },
    /// The file is missing, and the built-in agent must not replace it.
    #[error(
        "`{0}` is not installed on this node, and the built-in agent cannot join instances that use the installed one; \
         install its package here, then clean up the resource"
    )]
    NoSubstitution(AgentName),
    /// The name cannot be one.
    #[error("`{0}` is not a valid agent name: no part may start with a dot or contain a path")]
    BadName(AgentName),
    /// The class is none that is known.
    #[error(
        "`{0}` is not an agent class; expected ocf, lsb, systemd, service, heartbeat or stonith"
    )]
    UnknownClass(String),
    /// Somebody else could have put anything into the file.
    #[error("{} is writable by users other than its owner; run `chmod go-w {}`", .0.display(), .0.display())]
    Writable(PathBuf),
}

/// All agents of this node.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// Where files are looked for.
    pub paths: AgentPaths,
    /// What this executable carries.
    pub built_in: Vec<BuiltIn>,
}

impl Catalog {
    /// The agent that answers to this name. Nothing is run.
    pub fn resolve(&self, name: &AgentName) -> Result<Agent, AgentError> {
        if !is_plain(name) {
            return Err(AgentError::BadName(name.clone()));
        }
        let paths = &self.paths;
        match name.class.as_str() {
            "ocf" => self.resolve_ocf(name),
            "lsb" => find(name, Interface::Lsb, [&paths.lsb]),
            "heartbeat" => find(name, Interface::Heartbeat, [&paths.heartbeat, &paths.lsb]),
            "systemd" => Ok(unit(&name.kind)),
            "service" => find(name, Interface::Lsb, [&paths.lsb]).or_else(|_| Ok(unit(&name.kind))),
            "stonith" => self.resolve_stonith(name),
            class => Err(AgentError::UnknownClass(class.to_owned())),
        }
    }

    /// The agent for an operation that may demand an implementation, and which one it is if there is a choice.
    pub fn resolve_as(
        &self,
        name: &AgentName,
        demanded: Option<Implementation>,
    ) -> Result<(Agent, Option<Implementation>), AgentError> {
        let found = self.resolve(name)?;
        let Some(substitute) = self.substitute(name) else { return Ok((found, None)) };
        match (demanded, found.built_in) {
            (Some(Implementation::Installed), true) => {
                Err(AgentError::NoSubstitution(name.clone()))
            }
            (Some(Implementation::BuiltIn), _) | (None, true) => {
                Ok((substitute, Some(Implementation::BuiltIn)))
            }
            (_, false) => Ok((found, Some(Implementation::Installed))),
        }
    }

    /// The classes that can be named.
    pub fn classes() -> [&'static str; 6] {
        ["heartbeat", "lsb", "ocf", "service", "stonith", "systemd"]
    }

    /// The providers of OCF agents; with a type, only those that have it. Our own agents count
    /// where no file of that type is on the machine.
    pub fn providers(&self, kind: Option<&str>) -> BTreeSet<String> {
        let mut providers = BTreeSet::new();
        for root in &self.paths.ocf {
            for provider in entries(root).into_iter().filter(|name| root.join(name).is_dir()) {
                let has = |kind| is_executable(&root.join(&provider).join(kind));
                if kind.is_none_or(has) {
                    providers.insert(provider);
                }
            }
        }
        // Who asks for a type wants to know who has brought it; ours stand back where somebody has.
        let ours_answer = kind.is_none() || providers.is_empty();
        for agent in self.built_in.iter().filter(|agent| agent.class == "ocf") {
            if ours_answer && kind.is_none_or(|kind| agent.kind == kind) {
                providers.extend(agent.provider.clone());
                providers.extend(agent.stands_in_for.iter().cloned());
            }
        }
        providers
    }

    /// The types of a class, and of a provider if one is named. Units of systemd are not listed.
    pub fn types(&self, class: &str, provider: Option<&str>) -> BTreeSet<String> {
        let paths = &self.paths;
        match class {
            "ocf" => {
                let mut types = BTreeSet::new();
                for wanted in self.providers(None) {
                    if provider.is_none_or(|provider| provider == wanted) {
                        types.extend(self.ocf_types(&wanted));
                    }
                }
                types
            }
            "lsb" | "service" => programs(&paths.lsb),
            "heartbeat" => {
                let mut types = programs(&paths.heartbeat);
                types.extend(programs(&paths.lsb));
                types
            }
            "stonith" => {
                let plugins = paths.stonith_external().flat_map(|at| programs(&at));
                let mut types: BTreeSet<String> =
                    plugins.map(|name| format!("external/{name}")).collect();
                types.extend(paths.stonith_libraries().flat_map(|at| libraries(&at)));
                for directory in &paths.fence {
                    let fence = programs(directory).into_iter();
                    types.extend(fence.filter(|name| is_fence_agent(name)));
                }
                types.extend(self.carried("stonith").map(|agent| agent.kind.clone()));
                types
            }
            _ => BTreeSet::new(),
        }
    }

    fn ocf_types(&self, provider: &str) -> BTreeSet<String> {
        let mut types = BTreeSet::new();
        for root in &self.paths.ocf {
            types.extend(programs(&root.join(provider)));
        }
        let ours = self.carried("ocf").filter(|agent| answers(agent, provider));
        types.extend(ours.map(|agent| agent.kind.clone()));
        types
    }

    /// Whether one process of this agent can make all runs of a recurring monitor.
    pub(crate) fn stays(&self, agent: &Agent) -> bool {
        let is_it = |ours: &BuiltIn| agent.args.iter().eq(ours.args.iter().map(String::as_str));
        agent.built_in && self.built_in.iter().any(|ours| ours.stays && is_it(ours))
    }

    fn carried<'a>(&'a self, class: &'a str) -> impl Iterator<Item = &'a BuiltIn> {
        self.built_in.iter().filter(move |agent| agent.class == class)
    }

    /// The built-in OCF agent that answers to a name, under its own provider or another.
    fn carried_as(&self, name: &AgentName) -> Option<Agent> {
        let mut carried = self.carried("ocf").filter(|agent| agent.kind == name.kind);
        carried.find(|agent| answers(agent, provider_of(name))).map(|agent| Agent {
            interface: Interface::Ocf,
            program: self.paths.own_executable.clone(),
            args: agent.args.iter().map(OsString::from).collect(),
            built_in: true,
        })
    }

    /// The built-in agent that can replace another provider's.
    fn substitute(&self, name: &AgentName) -> Option<Agent> {
        let is_foreign = name.class == "ocf" && provider_of(name) != OWN_PROVIDER;
        is_foreign.then(|| self.carried_as(name)).flatten()
    }

    fn resolve_ocf(&self, name: &AgentName) -> Result<Agent, AgentError> {
        let provider = provider_of(name);
        let directories: Vec<PathBuf> =
            self.paths.ocf.iter().map(|root| root.join(provider)).collect();
        match self.carried_as(name) {
            Some(agent) if provider == OWN_PROVIDER => Ok(agent),
            Some(agent) => find(name, Interface::Ocf, &directories).or(Ok(agent)),
            None => find(name, Interface::Ocf, &directories),
        }
    }

    fn resolve_stonith(&self, name: &AgentName) -> Result<Agent, AgentError> {
        if let Some(kind) = name.kind.strip_prefix("external/") {
            let plugin = AgentName { kind: kind.to_owned(), ..name.clone() };
            let found = find(&plugin, Interface::StonithExternal, self.paths.stonith_external());
            return match found {
                Ok(agent) => not_writable(agent),
                Err(_) => Err(not_installed(name, self.paths.stonith_external())),
            };
        }
        if self.paths.stonith_libraries().any(|at| libraries(&at).contains(&name.kind)) {
            return not_writable(Agent {
                interface: Interface::StonithLibrary,
                program: self.paths.stonith.clone(),
                args: ["-t", &name.kind].map(OsString::from).to_vec(),
                built_in: false,
            });
        }
        let mut carried = self.carried("stonith").filter(|agent| agent.kind == name.kind);
        // `ssh` is a device of ours, and a program that is none.
        match carried.next() {
            Some(agent) => Ok(Agent {
                interface: Interface::Fence,
                program: self.paths.own_executable.clone(),
                args: agent.args.iter().map(OsString::from).collect(),
                built_in: true,
            }),
            None if self.paths.any_fence_name && !name.kind.starts_with("fence_")
                || is_fence_agent(&name.kind) =>
            {
                find(name, Interface::Fence, &self.paths.fence).and_then(not_writable)
            }
            None => Err(AgentError::NotInstalled {
                name: name.clone(),
                looked: format!(
                    "{} (other fence agents must be named fence_*)",
                    listed(self.paths.stonith_libraries())
                ),
            }),
        }
    }
}

/// Fence agents share their directories with all other system programs, and are run merely to read their metadata. So
/// no other name may resolve, nor the daemons and tools that have the same prefix.
fn is_fence_agent(name: &str) -> bool {
    let others = ["node", "tool", "virtd", "sanlockd", "kdump_send"];
    name.strip_prefix("fence_").is_some_and(|rest| !others.contains(&rest))
}

fn provider_of(name: &AgentName) -> &str {
    name.provider.as_deref().unwrap_or("heartbeat")
}

fn answers(agent: &BuiltIn, provider: &str) -> bool {
    agent.provider.as_deref() == Some(provider)
        || agent.stands_in_for.iter().any(|name| name == provider)
}

fn is_plain(name: &AgentName) -> bool {
    let plain =
        |part: &str| !part.is_empty() && !part.starts_with('.') && !part.contains(['/', '\0']);
    let kind = match (name.class.as_str(), name.kind.strip_prefix("external/")) {
        ("stonith", Some(kind)) => kind,
        _ => &name.kind,
    };
    plain(kind) && name.provider.as_deref().is_none_or(plain)
}

/// The first directory that has the name. What is there but cannot be executed is found as well:
/// the attempt to run it says best what is wrong.
fn find<P: AsRef<Path>>(
    name: &AgentName,
    interface: Interface,
    directories: impl IntoIterator<Item = P> + Clone,
) -> Result<Agent, AgentError> {
    let mut candidates =
        directories.clone().into_iter().map(|directory| directory.as_ref().join(&name.kind));
    match candidates.find(|path| path.is_file() || path.is_symlink()) {
        Some(program) => Ok(Agent { interface, program, args: Vec::new(), built_in: false }),
        None => Err(not_installed(name, directories)),
    }
}

fn not_installed<P: AsRef<Path>>(
    name: &AgentName,
    directories: impl IntoIterator<Item = P>,
) -> AgentError {
    AgentError::NotInstalled { name: name.clone(), looked: listed(directories) }
}

fn listed<P: AsRef<Path>>(directories: impl IntoIterator<Item = P>) -> String {
    let names: Vec<String> =
        directories.into_iter().map(|path| path.as_ref().display().to_string()).collect();
    names.join(", ")
}

/// STONITH plug-ins run as root with the power over other machines (as cluster-glue).
fn not_writable(agent: Agent) -> Result<Agent, AgentError> {
    match std::fs::metadata(&agent.program) {
        Ok(metadata) if metadata.permissions().mode() & 0o022 != 0 => {
            Err(AgentError::Writable(agent.program))
        }
        _ => Ok(agent),
    }
}

/// The plug-ins that are libraries. Two of them are bridges: to the external ones, and to the fence
/// agents of a Red Hat cluster, which are asked without them.
fn libraries(directory: &Path) -> BTreeSet<String> {
    let names = entries(directory).into_iter();
    names
        .filter_map(|name| name.strip_suffix(".so").map(str::to_owned))
        .filter(|name| !matches!(&**name, "external" | "rhcs"))
        .collect()
}

fn unit(kind: &str) -> Agent {
    Agent {
        interface: Interface::Systemd,
        program: PathBuf::from(crate::systemd::unit_name(kind)),
        args: Vec::new(),
        built_in: false,
    }
}

fn entries(directory: &Path) -> Vec<String> {
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    let names = entries.filter_map(Result::ok).filter_map(|e| e.file_name().into_string().ok());
    names.filter(|name| !name.starts_with('.')).collect()
}

fn programs(directory: &Path) -> BTreeSet<String> {
    let names = entries(directory).into_iter();
    names.filter(|name| is_executable(&directory.join(name))).collect()
}

fn is_executable(path: &Path) -> bool {
    let metadata: io::Result<std::fs::Metadata> = std::fs::metadata(path);
    metadata.is_ok_and(|metadata| metadata.is_file() && metadata.permissions().mode() & 0o111 != 0)
}

#[cfg(test)]
#[path = "agents_test.rs"]
mod tests;
