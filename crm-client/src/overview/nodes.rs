//! The overview's table of nodes.

use crm_api::proto::Event;
use crm_core::scheduler::model::{Node, NodeIx};

use super::{NodeRow, Seen};
use crate::describe::{node_state_words, printable_id};
use crate::problems::{Assessment, Attachment};

pub(super) fn rows(
    assessment: &Assessment,
    coordinator: Option<&str>,
    seen: &Seen,
) -> Vec<NodeRow> {
    let cluster = &*assessment.cluster;
    let row = |&ix: &NodeIx| {
        let node = &cluster[ix];
        let mut runs: Vec<String> =
            node.running.iter().map(|r| printable_id(&cluster[*r]).to_string()).collect();
        runs.sort();
        let since = since(node, seen);
        // The scheduler takes a remote node for online as soon as the start of its connection is ordered.
        let is_connecting = node.online
            && !node.unclean
            && node.connection.is_some_and(|it| cluster[it].start_pending);
        NodeRow {
            name: node.name.to_string(),
            state: if is_connecting { "pending" } else { node_state_words(cluster, ix) }
                .to_string(),
            why: assessment.why_unclean(ix).map(str::to_string),
            coordinator: coordinator == Some(&*node.name),
            version: version(&node.name, seen),
            since: since.map(|(time, _)| time),
            found: since.is_some_and(|(_, found)| found),
            available: node.online
                && !(node.standby || node.pending || node.unclean || is_connecting),
            unclean: node.unclean,
            runs,
            remote: Attachment::of(cluster, ix),
        }
    };
    cluster.node_order.iter().map(row).collect()
}

fn version(name: &str, seen: &Seen) -> Option<String> {
    let state = seen.state()?;
    let version = match state.local_node == name {
        true => &state.daemon_version,
        false => &state.members.iter().find(|m| m.name == name && m.online)?.daemon_version,
    };
    (!version.is_empty()).then(|| version.clone())
}

/// When the node entered its present state, and whether that is only a lower bound for its age.
fn since(node: &Node, seen: &Seen) -> Option<(i64, bool)> {
    let membership = membership_change(&node.name, seen);
    let standby = standby_change(&node.name, seen).map(|time| (time, false));
    match (node.online && !node.pending, node.standby) {
        (true, true) => standby,
        (true, false) => membership.max(standby),
        (false, _) => membership,
    }
}

fn membership_change(name: &str, seen: &Seen) -> Option<(i64, bool)> {
    let mut all = seen.joined.iter().rev().filter(|event| event.node == name);
    let last = all.next()?;
    // Two joins without a departure: it is the reporting daemon that was restarted.
    let is_local = seen.state().is_some_and(|state| state.local_node == name);
    let is_join = |event: &Event| event.action == Event::JOINED;
    let is_repeated = is_join(last) && all.next().is_some_and(is_join);
    Some((i64::try_from(last.time_ms / 1000).ok()?, is_repeated && !is_local))
}

/// The last time that the attribute `standby` was set or removed, by a commit or until the next reboot.
fn standby_change(name: &str, seen: &Seen) -> Option<i64> {
    let changed = format!("~{name}");
    let commit = seen.revisions.iter().find(|revision| {
        let mut words = revision.command.split(|c: char| !c.is_ascii_alphabetic());
        revision.objects.contains(&changed)
            && words.any(|word| matches!(word, "standby" | "online"))
    });
    let transient = seen.standby.iter().rev().find(|event| event.node == name);
    let commit = commit.and_then(|revision| i64::try_from(revision.time_ms / 1000).ok());
    commit.max(transient.map(|event| event.time))
}
