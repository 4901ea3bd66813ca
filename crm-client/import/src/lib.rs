//! Translates the configuration of an older cluster system into a cluster.conf and a crm configuration.
//!
//! [`translate`] changes nothing. What it needs to know about the machine comes through [`Machine`], except that
//! keepalived's `include` lines and the names in virtual servers are resolved as the director resolves them.

use std::fmt;
use std::net::IpAddr;

use crm_text::Text;
use serde::Serialize;

pub mod account;
#[cfg(test)]
mod behaviour_tests;
pub mod cluster;
pub mod config;
mod heartbeat;
#[cfg(test)]
mod host;
mod ipvsadm;
mod keepalived;
mod ldirectord;
mod rhcs;
mod script;
mod xml;

use account::{Account, At};
use cluster::Cluster;
use config::Config;
pub use keepalived::Router;

/// A file to import.
#[derive(Clone, Debug)]
pub struct Input {
    /// Its path, as it is shown in messages.
    pub name: String,
    /// The host that it is from, if the user has said so.
    pub host: Option<String>,
    /// Its content.
    pub text: Text,
}

/// What is known about a program that a file names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// It can be run.
    Usable,
    /// It does not exist, or is not executable.
    Missing,
    /// A user other than root can change it.
    Writable,
}

/// The machine on which the import runs.
pub trait Machine {
    /// The content of a text file, if it can be read.
    fn read(&self, path: &str) -> Option<String>;
    /// The paths of the entries of a directory, if it can be read.
    fn list(&self, _directory: &str) -> Option<Vec<String>> {
        None
    }
    /// The absolute form of a path.
    fn absolute(&self, path: &str) -> String;
    /// Looks for a program by its path, or in `PATH`.
    fn program(&self, name: &str) -> Program;
    /// Whether a local user exists.
    fn has_user(&self, name: &str) -> bool;
    /// Whether systemd has a service of this name.
    fn has_unit(&self, name: &str) -> bool;
}

/// A machine that has no files, and on which every program is assumed to exist.
#[derive(Clone, Copy, Debug)]
pub struct Elsewhere;

impl Machine for Elsewhere {
    fn read(&self, _: &str) -> Option<String> {
        None
    }
    fn absolute(&self, path: &str) -> String {
        path.to_owned()
    }
    fn program(&self, _: &str) -> Program {
        Program::Usable
    }
    fn has_user(&self, name: &str) -> bool {
        name != keepalived::DEFAULT_USER
    }
    fn has_unit(&self, _: &str) -> bool {
        false
    }
}

/// What the user has said beside the files.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The name of this host.
    pub local: String,
    /// Hosts with their addresses.
    pub nodes: Vec<(String, IpAddr)>,
    /// The result will run on this machine, so what is missing here is missing.
    pub applies: bool,
    /// For heartbeat without STONITH: wait for an operator instead of serving on both sides of a partition.
    pub waits_in_partition: bool,
    /// The CIB of the cluster that this host joins. The result then has only what must be added or changed.
    pub existing: Option<String>,
}

/// The systems that can be imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum System {
    /// keepalived.
    Keepalived,
    /// ldirectord by itself.
    Ldirectord,
    /// A table that `ipvsadm --save` has written.
    Ipvsadm,
    /// heartbeat with `haresources`.
    Heartbeat1,
    /// heartbeat with a CIB.
    Heartbeat2,
    /// cman and rgmanager.
    Rhcs,
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Keepalived => "keepalived",
            Self::Ldirectord => "ldirectord",
            Self::Ipvsadm => "ipvsadm",
            Self::Heartbeat1 => "heartbeat 1",
            Self::Heartbeat2 => "heartbeat 2",
            Self::Rhcs => "RHCS",
        })
    }
}

/// Why files cannot be imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Refusal {
    /// Where.
    #[serde(flatten)]
    pub at: At,
    /// What is wrong.
    pub reason: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.at, self.reason)
    }
}

impl std::error::Error for Refusal {}

/// The result of a translation.
#[derive(Clone, Debug)]
pub struct Import {
    /// What the files are from.
    pub system: System,
    /// Nodes and quorum.
    pub cluster: Cluster,
    /// Resources, constraints and properties.
    pub config: Config,
    /// What became of each line, and the mistakes in the original.
    pub account: Account,
    /// What the administrator should know or do next.
    pub advice: Vec<String>,
    /// Data on shared or replicated storage is protected by nothing in a partition.
    pub risks_data: bool,
    /// The `vrrp` resources of this host.
    pub routers: Vec<Router>,
    /// The VMAC interfaces that keepalived creates on this host.
    pub virtual_interfaces: Vec<String>,
    /// The nftables table that keepalived creates on this host, if it uses nftables.
    pub firewall_table: Option<String>,
    /// keepalived's firewall rules on this host drop packets for the addresses.
    pub drops_packets: bool,
}

/// The kinds of files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Keepalived,
    Ldirectord,
    Ipvsadm,
    HaCf,
    Authkeys,
    Haresources,
    Cib,
    Rhcs,
}

fn recognize(input: &Input) -> Result<Format, Refusal> {
    let text = input.text.as_str();
    let start = At::new(&input.name, 1);
    if text.lines().any(|line| {
        ["primitive ", "property ", "rsc_defaults "].iter().any(|it| line.starts_with(it))
    }) {
        return Err(start.refuse("these are statements of crm, which need no import; use 'crm apply' or 'crm configure load'"));
    }
    if text.trim().is_empty() {
        return Err(start.refuse("the file is empty"));
    }
    if text.trim_start().starts_with('<') {
        let document = xml::parse(input)?;
        return match document.root_element().tag_name().name() {
            "cib" => Ok(Format::Cib),
            "cluster" => Ok(Format::Rhcs),
            other => {
                Err(start.refuse(format!("<{other}> is neither a CIB nor a cluster.conf of RHCS")))
            }
        };
    }
    if crm_lvs::config::is_ldirectord(text) {
        Ok(Format::Ldirectord)
    } else if crm_lvs::keepalived::is_keepalived(text) {
        Ok(Format::Keepalived)
    } else if ipvsadm::is_table(text) {
        Ok(Format::Ipvsadm)
    } else if text.trim_start().starts_with("IP Virtual Server version") {
        Err(start.refuse("this is a listing of ipvsadm; import the output of 'ipvsadm --save -n'"))
    } else if text.lines().any(|line| line.trim_start().starts_with("totem")) {
        Err(start.refuse("this is a corosync.conf; 'crm cluster import' takes over from Pacemaker"))
    } else {
        heartbeat::recognize(text).ok_or_else(|| {
            let is_comment = |line: &str| line.is_empty() || line.starts_with(['#', '!']);
            start.refuse(match text.lines().map(str::trim).all(is_comment) {
                true => "the file has only comments",
                false => "not a keepalived.conf, ldirectord.cf, saved ipvsadm table, ha.cf, authkeys, haresources, heartbeat CIB or RHCS cluster.conf",
            })
        })
    }
}

/// Translates the files of one system.
///
/// # Errors
/// The old program would not have started with them, or they cannot be expressed.
pub fn translate(
    inputs: &[Input],
    options: &Options,
    machine: &dyn Machine,
) -> Result<Import, Refusal> {
    let files = inputs.iter().map(|input| Ok((recognize(input)?, input)));
    let files = files.collect::<Result<Vec<_>, Refusal>>()?;
    let has = |wanted| files.iter().any(|(format, _)| *format == wanted);
    let (system, formats): (System, &[Format]) = if has(Format::Keepalived) {
        (System::Keepalived, &[Format::Keepalived])
    } else if has(Format::Rhcs) {
        (System::Rhcs, &[Format::Rhcs])
    } else if has(Format::Ipvsadm) {
        (System::Ipvsadm, &[Format::Ipvsadm])
    } else if !files.is_empty() && files.iter().all(|(format, _)| *format == Format::Ldirectord) {
        (System::Ldirectord, &[Format::Ldirectord])
    } else {
        let system = if has(Format::Cib) { System::Heartbeat2 } else { System::Heartbeat1 };
        (
            system,
            &[Format::HaCf, Format::Authkeys, Format::Haresources, Format::Cib, Format::Ldirectord],
        )
    };
    if let Some((_, stray)) = files.iter().find(|(format, _)| !formats.contains(format)) {
        let reason = format!("this file does not belong to {system}; import one system at a time");
        return Err(At::new(&stray.name, 1).refuse(reason));
    }
    let mut import = Import {
        system,
        cluster: Cluster::default(),
        config: Config::default(),
        account: Account::default(),
        advice: Vec::new(),
        risks_data: false,
        routers: Vec::new(),
        virtual_interfaces: Vec::new(),
        firewall_table: None,
        drops_packets: false,
    };
    for input in inputs {
        import.account.add_file(&input.name, input.text.as_str());
    }
    match system {
        System::Keepalived => keepalived::translate(inputs, options, machine, &mut import)?,
        System::Ldirectord => ldirectord::translate(inputs, options, machine, &mut import)?,
        System::Ipvsadm => ipvsadm::translate(inputs, &mut import)?,
        System::Rhcs => rhcs::translate(inputs, options, machine, &mut import)?,
        System::Heartbeat1 | System::Heartbeat2 => {
            heartbeat::translate(&files, options, machine, &mut import)?
        }
    }
    import.cluster.complete(options);
    import.account.finish();
    Ok(import)
}

#[cfg(test)]
mod tests;
