//! Colocations and bans that follow from the kinds of resources (P-66 to P-71).

use std::ops::Range;

use crate::Score;
use crate::scheduler::model::{Cause, NodeIx, RscIx, Variant};

use super::Configured;
use super::lists::{attach, colocation};

/// Adds the implicit constraints of every resource, in list order (P-71).
pub(super) fn add_all(configured: &mut Configured) {
    let remote = &remote_ranges(configured);
    for rsc in configured.top.clone() {
        add(configured, rsc, remote);
    }
}

fn add(configured: &mut Configured, rsc: RscIx, remote: &[Range<u32>]) {
    match &configured[rsc].variant {
        Variant::Primitive => add_for_leaf(configured, rsc, remote),
        Variant::Group(_) => add_for_group(configured, rsc, remote),
        Variant::Clone(_) => {
            for instance in configured[rsc].children.clone() {
                add(configured, instance, remote);
            }
        }
        Variant::Bundle(_) => add_for_bundle(configured, rsc, remote),
    }
}

/// Each member follows the one before it (P-67).
fn add_for_group(configured: &mut Configured, group: RscIx, remote: &[Range<u32>]) {
    let colocated = configured[group].group_data().is_some_and(|g| g.colocated);
    let mut previous = None;
    for member in configured[group].children.clone() {
        add(configured, member, remote);
        if let Some(previous) = previous.filter(|_| colocated) {
            let critical = configured[member].critical;
            let pair = (member, previous);
            let rule = ("group:internal_colocation", "P-67");
            attach(configured, colocation(rule, Score::INFINITY, pair, critical));
        }
        previous = Some(member);
    }
}

/// Addresses and connections follow their container (P-70).
fn add_for_bundle(configured: &mut Configured, bundle: RscIx, remote: &[Range<u32>]) {
    let Some(data) = configured[bundle].bundle_data() else { return };
    let (replicas, inner) = (data.replicas.clone(), data.clone);
    for replica in replicas {
        add(configured, replica.container, remote);
        if let Some(ip) = replica.ip {
            add(configured, ip, remote);
            let pair = (ip, replica.container);
            let rule = ("ip-with-container", "P-70");
            attach(configured, colocation(rule, Score::INFINITY, pair, true));
        }
        if let Some(connection) = replica.connection {
            add(configured, connection, remote);
        }
    }
    if let Some(inner) = inner {
        add(configured, inner, remote);
    }
}

/// Bans from remote nodes, and what follows from a container (P-66, P-68, P-69).
fn add_for_leaf(configured: &mut Configured, rsc: RscIx, remote: &[Range<u32>]) {
    if !configured[rsc].managed {
        return;
    }
    let connection = configured[rsc].is_remote_connection;
    if let Some(container) = configured[rsc].container {
        let in_bundle = configured.bundle_of(rsc).is_some();
        if connection && !in_bundle {
            ban_remote_nodes(configured, container, remote);
        }
        let guest = if connection { None } else { guest_connection_of(configured, container) };
        if let Some(guest) = guest {
            restrict_to_guest(configured, rsc, guest);
        } else {
            let score = if in_bundle { Score::new(10_000) } else { Score::INFINITY };
            let rule = ("resource-with-container", "P-69");
            attach(configured, colocation(rule, score, (rsc, container), true));
        }
    }
    if connection || configured[rsc].is_fence_device {
        ban_remote_nodes(configured, rsc, remote);
    }
}

/// The guest connection that the container is, or contains.
fn guest_connection_of(configured: &Configured, container: RscIx) -> Option<RscIx> {
    if configured[container].is_remote_connection {
        return Some(container);
    }
    let mut fillers = configured[container].fillers.iter().copied();
    fillers.find(|&f| configured.has_remote_nodes() && configured[f].is_remote_connection)
}

fn restrict_to_guest(configured: &mut Configured, rsc: RscIx, guest: RscIx) {
    let nodes = configured[rsc].allowed.changeable();
    let others: Vec<NodeIx> = nodes.filter(|&n| configured[n].connection != Some(guest)).collect();
    for node in others {
        configured[rsc].allowed.set(node, Score::MINUS_INFINITY, Cause::Container);
    }
}

fn ban_remote_nodes(configured: &mut Configured, rsc: RscIx, remote: &[Range<u32>]) {
    for nodes in remote {
        configured[rsc].allowed.ban_range(nodes.clone(), Cause::NotOnRemote);
    }
}

/// The nodes that are reached through a connection, as ranges of indices.
fn remote_ranges(configured: &Configured) -> Vec<Range<u32>> {
    let mut ranges: Vec<Range<u32>> = Vec::new();
    for (at, _) in (0..).zip(&configured.nodes).filter(|(_, node)| node.connection.is_some()) {
        match ranges.last_mut() {
            Some(last) if last.end == at => last.end += 1,
            _ => ranges.push(at..at + 1),
        }
    }
    ranges
}
