//! What a report has of the machine on which it is made, read without the daemon.

use std::path::PathBuf;

use crm_language::agents::Agents;
use crm_language::configuration::Configuration;
use crm_language::{Kind, agent};

use super::Wanted;
use super::writer::Writer;
use crate::error::Result;
use crate::history::report::{log_of, output, without_key};
use crate::history::units;

/// What a process adds that may read this machine's files. The report is useful even if the daemon does not run.
pub struct Machine<'a> {
    /// The path of cluster.conf.
    pub config: PathBuf,
    /// The status, as text.
    pub status: String,
    /// The installed agents.
    pub agents: &'a mut dyn Agents,
}

impl Machine<'_> {
    pub(super) fn collect(
        self,
        writer: &Writer,
        configuration: Option<&Configuration>,
        wanted: &Wanted,
        remarks: &mut Vec<String>,
    ) -> Result<()> {
        if let Some(configuration) = configuration {
            writer.write("status.txt", &self.status)?;
            for (_, unit) in units::managed(configuration) {
                if let Some(journal) = units::journal(&unit, wanted.from_ms, wanted.to_ms) {
                    writer.write_journal(&unit, &journal)?;
                }
            }
            writer.write("agents.txt", &agents(self.agents, configuration))?;
        }
        match crate::files::read_cluster_conf(&self.config) {
            Ok(text) => {
                writer.write("cluster.conf", &without_key(&text))?;
                match log_of(&text) {
                    Ok(log) => writer.write("log.txt", &log)?,
                    Err(why) => remarks.push(why),
                }
            }
            Err(e) => remarks.push(format!("no {}: {e}", self.config.display())),
        }
        writer.write("versions.txt", &versions())
    }
}

fn agents(agents: &mut dyn Agents, configuration: &Configuration) -> String {
    let mut names: Vec<(String, String)> = Vec::new();
    for object in configuration.objects() {
        if object.kind != Kind::Primitive {
            continue;
        }
        let Some(e) = configuration.resolved(object.element) else { continue };
        let name = agent(&e);
        if names.iter().any(|(n, _)| *n == name) {
            continue;
        }
        let get = |a: &str| e.attr(a).unwrap_or_default();
        let known = agents.metadata(get("class"), e.attr("provider"), get("type"));
        let about = known.map_or("not on this node".to_string(), |m| m.short.clone());
        names.push((name, about));
    }
    names.iter().map(|(name, about)| format!("{name}: {}\n", about.trim())).collect()
}

fn versions() -> String {
    let mut out = format!("crm {}\n", env!("CARGO_PKG_VERSION"));
    if let Ok(system) = nix::sys::utsname::uname() {
        let words = [system.sysname(), system.release(), system.machine()];
        let words: Vec<_> = words.iter().map(|w| w.to_string_lossy()).collect();
        out.push_str(&format!("{}\n", words.join(" ")));
    }
    let release = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    if let Some(name) = release.lines().find_map(|l| l.strip_prefix("PRETTY_NAME=")) {
        out.push_str(&format!("{}\n", name.trim_matches('"')));
    }
    let packages = ["resource-agents", "fence-agents", "drbd-utils", "ipvsadm", "ldirectord"];
    for package in packages {
        let version = output("dpkg-query", &["-W", "-f", "${Version}", package])
            .or_else(|| output("rpm", &["-q", "--qf", "%{VERSION}-%{RELEASE}", package]));
        if let Some(version) = version {
            out.push_str(&format!("{package} {version}\n"));
        }
    }
    out
}
