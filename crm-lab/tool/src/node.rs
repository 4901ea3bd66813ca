//! Commands on a node, and what can be observed of it from outside.

use std::collections::BTreeSet;
use std::os::unix::fs::DirEntryExt;
use std::path::Path;

use crm_core::cib::{Element, parse};
use crm_lab::Lab;

use crate::Result;

/// Where the stand-in agents keep a file `INSTANCE.started` and a file `INSTANCE.promoted`.
pub const STATE: &str = "run/lab";
/// The suffix of a state file that is no role: the instance still has the promotion score from production.
pub const AS_RECORDED: &str = "recorded";
/// The script that a node runs at boot.
pub const BOOT: &str = "/opt/lab/boot";
/// A lab with more nodes than this is polled less thoroughly, and gets more time to settle.
pub const LARGE: usize = 8;

/// How many times longer things may take in a lab of this size. All nodes share the machine's processors.
pub fn slowness(nodes: usize) -> u32 {
    u32::try_from(nodes.div_ceil(LARGE)).unwrap_or(u32::MAX).max(1)
}

/// Runs a program on a node for at most `seconds`, and returns its output.
pub fn run(lab: &Lab, node: &str, seconds: u32, program: &[&str]) -> Result<String> {
    if lab.is_paused(node) {
        return Err(format!("{node} is paused").into());
    }
    let limit = seconds.to_string();
    let words = [&["timeout", &limit], program].concat();
    let output = lab.detached_command(node, &words)?.output()?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    let command = program.join(" ");
    match output.status.code() {
        Some(0) => Ok(text(&output.stdout)),
        Some(124) => Err(format!("'{command}' on {node} did not finish within {seconds} s").into()),
        _ => {
            let message = text(&[output.stdout, output.stderr].concat());
            Err(format!("'{command}' failed on {node}: {message}").into())
        }
    }
}

/// The CIB as a node's daemon has it.
pub fn cib(lab: &Lab, node: &str, seconds: u32) -> Result<Element> {
    query(lab, node, seconds, &[])
}

/// The root element of a node's CIB, without its contents.
pub fn cib_root(lab: &Lab, node: &str, seconds: u32) -> Result<Element> {
    query(lab, node, seconds, &["--no-children"])
}

/// A node's CIB without the status section, which is most of it in a large cluster.
pub fn cib_without_status(lab: &Lab, node: &str, seconds: u32) -> Result<Element> {
    let root = cib_root(lab, node, seconds)?;
    Ok(root.with_child(query(lab, node, seconds, &["--scope=configuration"])?))
}

fn query(lab: &Lab, node: &str, seconds: u32, options: &[&str]) -> Result<Element> {
    let text = run(lab, node, seconds, &[&["crm", "cibadmin", "-Q"], options].concat())?;
    parse(&text).map_err(|error| format!("the CIB of {node} is not XML: {}", error.message).into())
}

/// Whether a command line is that of the daemon, its supervisor, or the script that starts them.
fn is_daemon(line: &str) -> bool {
    line.split([' ', '\0']).take(2).any(|word| word.ends_with("crmd") || word == BOOT)
}

/// Whether a node's daemon is running or starting.
pub fn has_daemon(lab: &Lab, node: &str) -> bool {
    let Some(root) = lab.root(node) else { return false };
    let mut processes = std::fs::read_dir(root.join("proc")).into_iter().flatten().flatten();
    processes.any(|process| {
        let read = |name| std::fs::read_to_string(process.path().join(name));
        match read("cmdline") {
            // A process has no command line while it executes another program, as the boot script does.
            Ok(line) if line.is_empty() => read("status").is_ok_and(|it| !it.contains("(zombie)")),
            Ok(line) => is_daemon(&line),
            Err(_) => false,
        }
    })
}

/// The supervisor and the daemon, in this order, by their process IDs on the node.
pub fn daemons(lab: &Lab, node: &str) -> Vec<i32> {
    let processes = lab.processes(node).into_iter();
    let mut found: Vec<i32> =
        processes.filter(|(_, line)| is_daemon(line)).map(|(pid, _)| pid).collect();
    found.sort_unstable();
    found
}

/// The end of a node's logs: what the daemon logged, then what it printed.
pub fn log(lab: &Lab, node: &str) -> String {
    const LIMIT: usize = 16 << 20;
    let read = |path| {
        let bytes = lab.disk(node, path).unwrap_or_default();
        String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(LIMIT)..]).into_owned()
    };
    read("/var/log/crm.log") + &read("/var/log/boot.log")
}

/// A role of a stand-in.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Role {
    pub resource: String,
    pub promoted: bool,
}

impl Role {
    /// The role that a state file of this name stands for.
    pub fn of_file(name: &str) -> Option<Role> {
        let (instance, role) = name.rsplit_once('.').filter(|(_, role)| *role != AS_RECORDED)?;
        let resource = instance.rsplit_once(':').map_or(instance, |(resource, _)| resource);
        Some(Role { resource: resource.to_owned(), promoted: role == "promoted" })
    }
}

/// The roles that stand-ins have on the node with this root. The number differs each time a role is taken.
pub fn roles(root: &Path) -> Vec<(Role, u64)> {
    let files = std::fs::read_dir(root.join(STATE)).into_iter().flatten().flatten();
    files
        .filter_map(|file| Some((Role::of_file(file.file_name().to_str()?)?, file.ino())))
        .collect()
}

/// Whether a node's daemon has exactly these members, has fenced the others if it can, and has nothing left to do.
pub fn is_settled(lab: &Lab, node: &str, members: &[&str]) -> bool {
    let is_idle = |dc: &str| {
        run(lab, node, 20, &["crm", "crmadmin", "-S", dc]).is_ok_and(|it| it.contains("S_IDLE"))
    };
    // In a large cluster, the last member speaks for all: the status takes seconds to read.
    if members.len() > LARGE && members.last() != Some(&node) {
        let partition = run(lab, node, 20, &["crm", "crm_node", "--partition"]).unwrap_or_default();
        return BTreeSet::from_iter(partition.split_whitespace())
            == BTreeSet::from_iter(members.iter().copied());
    }
    let status = run(lab, node, 60, &["crm", "crm_mon", "-1", "--output-as=xml"]);
    let Some(status) = status.ok().and_then(|text| parse(&text).ok()) else { return false };
    let nodes = || status.child("nodes").into_iter().flat_map(Element::children);
    let is = |element: &Element, name| element.attr(name) == Some("true");
    let online = || nodes().filter(|n| is(n, "online") && !is(n, "pending"));
    let coordinator = status.at(&["summary", "current_dc"]);
    let has_strangers = online().any(|n| !members.contains(&n.attr("name").unwrap_or_default()));
    let is_complete = members.len() == nodes().count();
    if !is_complete && !coordinator.is_some_and(|dc| is(dc, "with_quorum")) {
        return !has_strangers;
    }
    !has_strangers
        && online().count() == members.len()
        && !nodes().any(|n| is(n, "unclean"))
        && coordinator.and_then(|dc| dc.attr("name")).is_some_and(is_idle)
}
