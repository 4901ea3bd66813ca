//! Injects one planned fault into a settled cluster, and undoes it.

use std::collections::BTreeMap;

use crm_core::cib::Element;
use crm_core::model::properties::Properties;
use crm_core::model::status::{self, NodeState};

use super::fault::{Injected, Kind, Plan, Victim};
use super::outages::Service;
use crate::chaos::faults::{FILL, Fault};
use crate::chaos::upkeep::{await_recovery, repair_all, run_when_writable};
use crate::cluster::{COMMAND_LIMIT, Cluster, Progress};
use crate::node::{self, Role};
use crate::protocol::{Action, HeldRole};
use crate::{Result, failures};

/// Why this cluster cannot have a kind of fault, if that is so.
pub fn obstacle(
    cluster: &Cluster,
    cib: &Element,
    services: &[Service],
    kind: Kind,
) -> Option<&'static str> {
    match kind {
        Kind::Fence if !Properties::in_force(cib).is_fencing_enabled() => {
            Some("fencing is disabled")
        }
        Kind::Move if services.iter().all(|service| service.is_clone) => {
            Some("all resources are clones")
        }
        _ if kind.is_failure() && monitored(cluster, cib).is_empty() => {
            Some("no resource has a monitor")
        }
        _ => None,
    }
}

/// The instances whose failure the cluster would notice.
fn monitored(cluster: &Cluster, cib: &Element) -> Vec<HeldRole> {
    let mut instances = cluster.roles();
    // The promoted role sorts after the started one, and replaces it.
    instances.reverse();
    instances.dedup_by(|a, b| a.resource == b.resource && a.node == b.node);
    instances.retain(|held| {
        let role = Role { resource: held.resource.clone(), promoted: held.promoted };
        failures::obstacle(cib, &held.node, &role).is_none()
    });
    instances
}

pub fn coordinator(cib: &Element) -> Option<&str> {
    let id = status::coordinator(cib)?;
    status::node_states(cib).find(|state| state.id() == Some(id)).and_then(NodeState::name)
}

fn choose<T: Clone>(all: &[T], choice: usize) -> Result<T> {
    let chosen = choice.checked_rem(all.len()).and_then(|at| all.get(at));
    chosen.cloned().ok_or_else(|| "no node or resource qualifies for the next fault".into())
}

/// Decides which nodes and which resource get the planned fault.
pub fn aim(
    cluster: &Cluster,
    cib: &Element,
    services: &[Service],
    plan: &Plan,
) -> Result<Injected> {
    let Plan { kind, victim, choices: [first, second], .. } = *plan;
    let (roles, coordinator) = (cluster.roles(), coordinator(cib));
    let is_unique = |held: &HeldRole| {
        let role = Role { resource: held.resource.clone(), promoted: held.promoted };
        services.iter().any(|service| service.limits.contains_key(&role))
    };
    let mut nodes = Vec::from_iter(cluster.nodes().filter(|name| match victim {
        Victim::Coordinator => coordinator == Some(name),
        Victim::Other => coordinator != Some(name),
        Victim::Active => roles.iter().any(|held| held.node == *name && is_unique(held)),
    }));
    if nodes.is_empty() {
        nodes.extend(cluster.nodes());
    }
    let (mut node, mut resource) = (choose(&nodes, first)?.to_owned(), None);
    if kind.is_failure() {
        let all = monitored(cluster, cib);
        let held = choose(&Vec::from_iter(&all), second)?;
        (node, resource) = (held.node.clone(), Some(held.resource.clone()));
    } else if kind == Kind::Move {
        let movable = Vec::from_iter(services.iter().filter(|service| !service.is_clone));
        resource = Some(choose(&movable, second)?.name.clone());
    }
    let mut rest = Vec::from_iter(cluster.nodes().filter(|name| *name != node).map(str::to_owned));
    let mut side = vec![node.clone()];
    // The side with the fault is never the larger one.
    if kind == Kind::Partition && rest.len() >= 3 {
        side.push(rest.remove(second % rest.len()));
    }
    side.sort();
    rest.sort();
    Ok(Injected { kind, node, side, rest, resource })
}

/// Injects the fault. `variant` selects among the commands that do the same.
pub fn inject(cluster: &Cluster, fault: &Injected, variant: usize) -> Result {
    let (lab, host) = (&*cluster.lab, &*fault.node);
    let resource = fault.resource.as_deref().unwrap_or_default();
    let run = |host: &str, program: &[&str]| node::run(lab, host, COMMAND_LIMIT, program).map(drop);
    let basic = |basic: Fault<'_>| match basic.inject(lab, host)? {
        true => Ok(()),
        false => Err(crate::Error::from(format!("cannot inject the fault: {fault}"))),
    };
    match fault.kind {
        Kind::Crash => basic(Fault::Crash),
        Kind::Cable => basic(Fault::PullCable),
        Kind::Partition => {
            basic(Fault::Partition(fault.side.iter().find(|it| *it != host).unwrap_or(&fault.node)))
        }
        Kind::Pause => basic(Fault::Pause),
        Kind::KillDaemon => basic(Fault::KillDaemon),
        Kind::HangDaemon => basic(Fault::HangDaemon),
        Kind::RestartDaemon => run(host, &["crm", "-F", "cluster", "restart"]),
        Kind::CleanStop => run(host, &["crm", "-F", "cluster", "stop"]),
        Kind::Fence => {
            let commands: [&[&str]; 2] = [
                &["crm", "stonith_admin", "--reboot", host],
                &["crm", "-F", "node", "fence", host],
            ];
            run(&choose(&fault.rest, variant / 2)?, choose(&commands, variant)?)
        }
        Kind::FullDisk => {
            basic(Fault::FillDisk).and_then(|()| await_disk_probe(cluster, &fault.node, true))
        }
        Kind::Move => run(host, &["crm", "crm_resource", "--move", "-r", resource]),
        Kind::FailedResource | Kind::FailedStart | Kind::FailedStop => {
            let mut actions = fault.kind.failed_recovery().into_iter().chain([Action::Monitor]);
            actions.try_for_each(|action| {
                failures::fail(cluster, resource, Some(&fault.node), action, &|_| Ok(()))
            })
        }
    }
}

/// Waits until the node's probe has found its disk full, or no longer full.
fn await_disk_probe(cluster: &Cluster, node: &str, is_full: bool) -> Result {
    let is_reported = "crm --json cluster health | grep -q '\"disk-failed\"'";
    let script = match is_full {
        // A file that the daemon deletes after the filling leaves room for the probe.
        true => format!("until {is_reported}; do cat /dev/zero >> {FILL}; sleep 1; done"),
        false => format!("while {is_reported}; do sleep 1; done"),
    };
    node::run(&cluster.lab, node, COMMAND_LIMIT, &["sh", "-c", &script]).map(drop)
}

/// Undoes the fault as an administrator would, and waits until everything in `baseline` runs again.
pub fn repair(
    cluster: &Cluster,
    fault: &Injected,
    baseline: &BTreeMap<Role, usize>,
    say: Progress<'_>,
) -> Result {
    failures::cancel(cluster);
    repair_all(cluster, say)?;
    let resource = fault.resource.as_deref().unwrap_or_default();
    let command: &[&str] = match fault.kind {
        Kind::Move => &["crm", "crm_resource", "--clear", "-r", resource],
        kind if kind.is_failure() => &["crm", "crm_resource", "--cleanup", "-r", resource],
        _ => &[],
    };
    if fault.kind == Kind::FullDisk {
        await_disk_probe(cluster, &fault.node, false)?;
    } else if !command.is_empty() {
        run_when_writable(cluster, command, say)?;
    }
    await_recovery(cluster, baseline, say, || Ok(()))
}
