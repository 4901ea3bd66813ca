//! What every kind of chaos run needs: the expected roles, the repair of the lab, and the command that replays a run.

use std::collections::BTreeMap;

use crm_core::cib::Element;

use super::faults::repair;
use crate::cluster::{Cluster, Progress};
use crate::node::{self, Role};
use crate::production::value;
use crate::protocol::Fencing;
use crate::stand_ins::stand_ins;
use crate::{Result, failures, lock};

/// Repairs the lab before the first fault. Returns how many instances have each role.
pub fn prepare(cluster: &Cluster, say: Progress<'_>) -> Result<BTreeMap<Role, usize>> {
    cluster.set_fencing(Fencing::Works);
    failures::cancel(cluster);
    repair_all(cluster, say)?;
    let baseline = active(cluster);
    if baseline.is_empty() {
        return Err("no stand-in resource is running, so there is nothing to check; \
                    see 'crm lab status', or use --load"
            .into());
    }
    Ok(baseline)
}

/// The command that injects the same faults in a new lab, with these further `options`.
pub fn replay(
    cluster: &Cluster,
    seed: u64,
    rounds: u64,
    options: impl Iterator<Item = String>,
) -> String {
    let setup = &cluster.setup;
    let mut words = vec![
        format!("--seed={seed}"),
        format!("--rounds={rounds}"),
        format!("--nodes={}", setup.nodes.join(",")),
    ];
    words.extend(setup.token.map(|ms| format!("--token={ms}")));
    words.extend(setup.executable.iter().map(|path| format!("--executable={}", path.display())));
    words.extend(options);
    words.extend(lock(&cluster.source).iter().flatten().cloned());
    let words: Vec<String> = words.iter().map(|word| quoted(word)).collect();
    format!("crm lab chaos --name=replay {}", words.join(" "))
}

pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// A word as sh reads it.
fn quoted(word: &str) -> String {
    let is_plain = word.chars().all(|c| c.is_ascii_alphanumeric() || "-_=,.:/".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// Undoes all faults, and waits until all nodes are members and idle.
pub fn repair_all(cluster: &Cluster, say: Progress<'_>) -> Result {
    for name in cluster.nodes() {
        cluster.wait_for("a node to stay on", cluster.settle_limit(), say, || {
            repair(&cluster.lab, name)
        })?;
    }
    cluster.wait_for("all nodes to rejoin", cluster.settle_limit(), say, || is_whole(cluster, say))
}

/// Waits until the cluster is whole and everything in `baseline` runs again, or until `check` fails.
pub fn await_recovery(
    cluster: &Cluster,
    baseline: &BTreeMap<Role, usize>,
    say: Progress<'_>,
    check: impl Fn() -> Result,
) -> Result {
    let mut missing = Vec::new();
    let recovered =
        cluster.wait_for("all resources to run again", cluster.settle_limit(), say, || {
            check()?;
            let is_settled = is_whole(cluster, say)?;
            let now = active(cluster);
            let short = baseline.iter().filter(|(role, count)| now.get(role) < Some(count));
            missing = short.map(|(role, _)| describe(role)).collect();
            Ok(is_settled && missing.is_empty())
        });
    recovered.map_err(|error| format!("not recovered: {}; {error}", missing.join(", ")).into())
}

/// Whether all nodes are members and idle. Boots those that have been fenced or whose daemon has exited.
fn is_whole(cluster: &Cluster, say: Progress<'_>) -> Result<bool> {
    let (lab, nodes) = (&*cluster.lab, Vec::from_iter(cluster.nodes()));
    for name in &nodes {
        let boot = lab.root(name);
        if boot.is_some() && !node::has_daemon(lab, name) && lab.root(name) == boot {
            let log = node::log(lab, name);
            let line = log.lines().next_back().unwrap_or("nothing");
            say(format!(
                "starting the daemon of {name}, which has exited; it last logged: {line}"
            ))?;
            // If this fails, the next call tries again.
            drop(node::run(lab, name, 20, &["crm", "cluster", "start"]));
        }
        lab.power_on(name)?;
    }
    Ok(nodes.iter().all(|name| node::is_settled(lab, name, &nodes)))
}

/// Runs a command that commits, on any node.
pub fn run_when_writable(cluster: &Cluster, command: &[&str], say: Progress<'_>) -> Result {
    retry_commit(cluster, say, || cluster.run(command).map(drop))
}

/// Repeats a commit until it succeeds. A daemon takes a moment to notice that its disk has room again.
fn retry_commit(cluster: &Cluster, say: Progress<'_>, commit: impl Fn() -> Result) -> Result {
    let mut last = Ok(());
    let waited = cluster.wait_for("a commit to succeed", cluster.settle_limit(), say, || {
        last = commit();
        Ok(last.is_ok())
    });
    last.and(waited)
}

/// How many instances have each role now.
fn active(cluster: &Cluster) -> BTreeMap<Role, usize> {
    let mut counts = BTreeMap::new();
    let roots = cluster.nodes().filter_map(|name| cluster.lab.root(name));
    for (role, _) in roots.flat_map(|root| node::roles(&root)) {
        *counts.entry(role).or_default() += 1;
    }
    counts
}

/// A primitive may run once; in a clone it may be promoted `promoted-max` times.
pub fn limits(cib: &Element) -> BTreeMap<Role, usize> {
    let clones =
        Vec::from_iter(cib.descendants().filter(|e| matches!(e.name(), "clone" | "master")));
    let defaults = cib.at(&["configuration", "rsc_defaults"]);
    let limit = |id: &str| {
        let clone = clones.iter().copied().find(|clone| clone.find_id(id).is_some());
        let owners = clone.into_iter().flat_map(|clone| [Some(clone), defaults]).flatten();
        let mut values = owners.flat_map(|owner| {
            ["promoted-max", "master-max"].map(|name| value(owner, "meta_attributes", name))
        });
        let limit = values.find_map(|text| text?.parse().ok()).unwrap_or(1);
        (Role { resource: id.to_owned(), promoted: clone.is_some() }, limit)
    };
    stand_ins(cib).into_iter().filter_map(Element::id).map(limit).collect()
}

pub fn describe(role: &Role) -> String {
    format!("{}{}", role.resource, if role.promoted { " (promoted)" } else { "" })
}
