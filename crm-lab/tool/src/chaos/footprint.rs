//! The memory, threads and file descriptors of a daemon.

use std::fmt;
use std::path::PathBuf;

use crm_lab::Lab;

use crate::node;

pub struct Footprint {
    /// The daemon's directory in `/proc`, which differs after a restart or a reboot.
    process: PathBuf,
    /// Resident anonymous memory. The executable's pages are shared among the nodes, and left out.
    memory_kib: u64,
    threads: u64,
    descriptors: usize,
}

impl Footprint {
    /// None if the node has no daemon.
    pub fn of(lab: &Lab, host: &str) -> Option<Footprint> {
        let process = lab.root(host)?.join(format!("proc/{}", node::daemons(lab, host).pop()?));
        let status = std::fs::read_to_string(process.join("status")).ok()?;
        let field = |name| {
            let value = status.lines().find_map(|line| line.strip_prefix(name))?;
            value.split_whitespace().next()?.parse().ok()
        };
        let descriptors = std::fs::read_dir(process.join("fd")).ok()?.count();
        let (memory_kib, threads) = (field("RssAnon:")?, field("Threads:")?);
        Some(Footprint { process, memory_kib, threads, descriptors })
    }

    /// A line that compares this footprint with a later one.
    pub fn compare(&self, end: &Footprint) -> String {
        format!(
            "memory {} -> {} KiB, threads {} -> {}, descriptors {} -> {} ({})",
            self.memory_kib,
            end.memory_kib,
            self.threads,
            end.threads,
            self.descriptors,
            end.descriptors,
            if self.process == end.process { "same process" } else { "restarted" }
        )
    }
}

impl fmt::Display for Footprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Footprint { memory_kib, threads, descriptors, .. } = self;
        write!(f, "{memory_kib} KiB, {threads} threads, {descriptors} descriptors")
    }
}
