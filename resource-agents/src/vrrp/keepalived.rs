//! Notices a keepalived on this node that runs the same virtual router. It manages the addresses behind the cluster's
//! back, and its advertisements do not come back to the node that sends them.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crm_lvs::config::names::Names;
use crm_lvs::keepalived::{self, Node};

/// Written by keepalived's VRRP process.
const PID_FILE: &str = "/run/vrrp.pid";
const USUAL_FILE: &str = "/etc/keepalived/keepalived.conf";
/// An import runs the routers beside keepalived for a moment.
const GRACE: Duration = Duration::from_secs(10);

/// The process that was last seen, and since when if it has this router.
#[derive(Default)]
pub struct LocalKeepalived(Option<(u32, Option<Instant>)>);

impl LocalKeepalived {
    /// Looks again. The file of a process is read only once.
    pub fn look(&mut self, router_id: &str, interface: &str, now: Instant) {
        self.0 = running().map(|pid| match self.0 {
            Some(known) if known.0 == pid => known,
            _ => (
                pid,
                nodes(pid).iter().any(|it| is_router(it, router_id, interface)).then_some(now),
            ),
        });
    }

    /// Whether it has been running for longer than a takeover takes.
    pub fn is_lasting(&self, now: Instant) -> bool {
        matches!(self.0, Some((_, Some(since))) if now >= since + GRACE)
    }
}

fn running() -> Option<u32> {
    let pid: u32 = fs::read_to_string(PID_FILE).ok()?.trim().parse().ok()?;
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
    let network = |process: &str| fs::read_link(format!("/proc/{process}/ns/net")).ok();
    (name.starts_with("keepalived") && network(&pid.to_string()) == network("self")).then_some(pid)
}

fn file_of(pid: u32) -> PathBuf {
    let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let words: Vec<&str> = line.split('\0').collect();
    let separate =
        words.windows(2).find(|pair| matches!(pair[0], "-f" | "--use-file")).map(|pair| pair[1]);
    let attached =
        words.iter().find_map(|it| it.strip_prefix("--use-file=").or(it.strip_prefix("-f")));
    Path::new(&format!("/proc/{pid}/cwd")).join(separate.or(attached).unwrap_or(USUAL_FILE))
}

fn nodes(pid: u32) -> Vec<Node> {
    let (file, names) = (file_of(pid), Names::of_this_host());
    let text = crm_text::read(&file).ok();
    let tree = text.and_then(|text| keepalived::parse(&text, Some(&file), names.own()).ok());
    tree.unwrap_or_default().nodes
}

fn is_router(block: &Node, router_id: &str, interface: &str) -> bool {
    let value =
        |keyword| block.children().iter().rfind(|it| it.keyword() == keyword).map(|it| it.word(1));
    block.keyword() == "vrrp_instance"
        && value("virtual_router_id") == Some(router_id)
        && value("interface").is_none_or(|name| name == interface)
}
