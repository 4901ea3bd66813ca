//! What all scenes do with their cluster.

use std::fmt::Debug;
use std::time::Instant;

use super::{Cluster, NODES};
use crate::hosts::NET;
use crm_tests::page::{Command, commands, missing};

/// The guest that is not a node.
pub const SERVER: &str = "node3";

/// Fencing by the lab's power switch. A guest is switched on again by the scene.
pub const FENCING: &str = "configure\n\
    primitive fence stonith:fence_guest params pcmk_host_list='node1 node2' \
    op monitor interval=300s timeout=60s\n\
    clone fences fence\n\
    property stonith-enabled=true stonith-action=off\n\
    rsc_defaults resource-stickiness=100\n\
    commit\n";

/// What can be seen when something went wrong.
pub fn state(cluster: &Cluster) -> String {
    let look = |node, script| cluster.must(node, script).unwrap_or_else(|e| e);
    NODES
        .map(|node| {
            look(node, "crm_mon -1rf; cat /proc/drbd; ipvsadm -ln; tail -n 30 /var/log/crm.log")
        })
        .join("\n")
}

pub fn settle(cluster: &Cluster) -> Result<(), String> {
    // Asking again and again would take the processor from the guest.
    cluster.until("the cluster comes to rest", |c| {
        c.must(NODES[0], "crm cluster wait 60").is_ok() && c.settled()
    })
}

pub fn say(start: Instant, what: &str) {
    use std::io::Write as _;
    let _ = writeln!(std::io::stderr(), "{:6.1} s  {what}", start.elapsed().as_secs_f32());
}

/// The other of the two.
pub fn other(node: &str) -> &'static str {
    if node == NODES[0] { NODES[1] } else { NODES[0] }
}

/// The only node of a resource.
pub fn place(cluster: &Cluster, resource: &str) -> Result<&'static str, String> {
    let places = cluster.places()?;
    let places = places.get(resource).map(Vec::as_slice).unwrap_or_default();
    match places {
        [(node, _)] => NODES.into_iter().find(|n| n == node).ok_or_else(|| format!("{node}?")),
        _ => Err(format!("{resource} is not on one node: {places:?}")),
    }
}

/// No operation may have failed.
pub fn no_failures(cluster: &Cluster) -> Result<(), String> {
    let failures = cluster.failures()?;
    let lines: Vec<_> = failures.iter().map(|f| f.text.as_str()).collect();
    if lines.is_empty() { Ok(()) } else { Err(format!("failed operations: {}", lines.join("; "))) }
}

pub fn noticed(cluster: &Cluster, resource: &str) -> Result<(), String> {
    let seen = |c: &Cluster| {
        c.failures().is_ok_and(|all| all.iter().any(|failed| failed.resource == resource))
    };
    cluster.until(&format!("the failure of {resource}"), seen)?;
    settle(cluster)
}

/// The active node's power goes. Whoever is left must have had it confirmed by the switch.
pub fn lose_power(cluster: &Cluster, node: &str) -> Result<(), String> {
    let before = cluster.hosts.fenced().len();
    cluster.hosts.power(node, false)?;
    let asked = |c: &Cluster| {
        c.hosts.fenced()[before..].iter().any(|(verb, of)| verb == "off" && of == node)
    };
    cluster.until(&format!("{node} is fenced"), asked)
}

pub fn same<T: PartialEq<U> + Debug, U: Debug>(
    what: &str,
    found: T,
    wanted: U,
) -> Result<(), String> {
    if found == wanted { Ok(()) } else { Err(format!("{what}: {found:?} instead of {wanted:?}")) }
}

/// A text of the documents with the addresses and the disk of the guests.
pub fn for_guests(text: &str) -> String {
    text.replace("192.0.2.", &format!("{NET}.1."))
        .replace("198.51.100.", &format!("{NET}.2."))
        .replace("/dev/sdb", "/dev/lab/data")
        // These guests run without systemd, so no unit has been started.
        .replace("systemctl disable --now", "systemctl disable")
}

/// Runs a script, written like the documents, on one host: a guest, `client`, or a web server of `webservers.sh`.
/// `both` are the two nodes, and `web` is every web server.
pub fn on(cluster: &Cluster, host: &str, script: &str) -> Result<String, String> {
    let each = |hosts: &[&str]| hosts.iter().map(|host| on(cluster, host, script)).collect();
    let script = format!("set -e\n{}", for_guests(script));
    match host {
        "both" => each(&NODES),
        "web" => each(&["web1", "web2", "web3"]),
        "client" => cluster.hosts.client(&script),
        _ if host.starts_with("web") => {
            let words =
                [SERVER, "nsenter", &format!("--net=/run/netns/{host}"), "sh", "-c", &script];
            cluster.hosts.lab.run("exec", &words)
        }
        _ => cluster.must(host, &script),
    }
}

/// Waits until a script prints this.
pub fn prints(cluster: &Cluster, host: &str, script: &str, wanted: &str) -> Result<(), String> {
    let said = || on(cluster, host, script);
    let what = format!("'{script}' prints '{wanted}' on {host}");
    let outcome = cluster.until(&what, |_| said().is_ok_and(|said| said.trim() == wanted));
    outcome.map_err(|e| format!("{e}\nit prints {:?}", said()))
}

/// A page of the guide, carried out section by section.
pub struct Page {
    /// The sections with commands that have not been carried out.
    sections: Vec<(String, Vec<Command>)>,
}

impl Page {
    pub fn new(text: &str) -> Result<Page, String> {
        let mut sections = Vec::new();
        for section in for_guests(text).rsplit("\n## ") {
            let title = section.lines().next().unwrap_or_default();
            sections.push((title.to_owned(), commands(section)?));
        }
        sections.retain(|(_, commands)| !commands.is_empty());
        Ok(Page { sections })
    }

    /// Removes a section from those that are left.
    pub fn take(&mut self, title: &str) -> Result<Vec<Command>, String> {
        let found = self.sections.iter().position(|(name, _)| name == title);
        Ok(self.sections.remove(found.ok_or(format!("there is no section '{title}'"))?).1)
    }

    /// Carries out a section.
    pub fn follow(&mut self, cluster: &Cluster, title: &str) -> Result<(), String> {
        for Command { host, text, output } in self.take(title)? {
            let said = on(cluster, &host, &text)?;
            if missing(&said, &output).is_some() {
                // A reader is slower than health checks and replication are.
                cluster.until(&format!("'{text}' prints {output:?}, not\n{said}"), |c| {
                    on(c, &host, &text).is_ok_and(|said| missing(&said, &output).is_none())
                })?;
            }
            if text.starts_with("crm ") {
                on(cluster, NODES[0], "crm cluster wait 240")?;
            }
        }
        Ok(())
    }

    /// Fails if the page has commands that were not carried out.
    pub fn finish(self) -> Result<(), String> {
        same("sections that are left", self.sections.len(), 0)
    }
}
