//! Causes, effects and times in words.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Display;

use super::types::{Cause, Loss, Outage, OutageKind};
use crate::history;

/// How many names a list shows.
const NAMED: usize = 4;
/// Outages whose lengths differ by less are described together.
const ALIKE_MS: u64 = 2000;
/// The author of the commits that the cluster makes by itself.
const CLUSTER_USER: &str = "hacluster";

/// A list of names, of which a long one shows only the first.
pub fn some(names: impl IntoIterator<Item = impl Display>) -> String {
    let mut names = names.into_iter();
    let mut first: Vec<String> = names.by_ref().take(NAMED).map(|it| it.to_string()).collect();
    match names.count() {
        0 => first.join(", "),
        more => {
            first.pop();
            format!("{} and {} more", first.join(", "), more + 1)
        }
    }
}

/// The time of day.
pub fn clock(time_ms: u64) -> String {
    let text = history::time(time_ms);
    text.get(11..19).map_or_else(|| text.clone(), str::to_string)
}

/// The date and the time of day.
pub fn date(time_ms: u64) -> String {
    let text = history::time(time_ms);
    text.get(..19).map_or_else(|| text.clone(), str::to_string)
}

/// A duration, with tenths of a second if it is short.
pub fn duration(ms: u64) -> String {
    let (tenths, seconds) = (ms.saturating_add(50) / 100, ms / 1000);
    match seconds {
        0..100 => format!("{}.{}s", tenths / 10, tenths % 10),
        _ => crate::describe::ago(0, i64::try_from(seconds).unwrap_or(i64::MAX)),
    }
}

/// The bounds of an outage's duration, rounded outwards.
pub fn length(outage: &Outage) -> String {
    let (least, most) =
        (outage.at_least_ms / 100 * 100, outage.at_most_ms.div_ceil(100).saturating_mul(100));
    match (duration(least), duration(most)) {
        (_, most) if least == 0 => format!("up to {most}"),
        (least, most) if least == most => least,
        (least, most) => format!("{least} to {most}"),
    }
}

/// What has happened to the services in `names`, which have outages like this one.
pub fn effect(names: &str, is_plural: bool, outage: &Outage) -> String {
    let (is, was) = if is_plural { ("are", "were") } else { ("is", "was") };
    let length = length(outage);
    match (outage.kind, outage.ended.is_some()) {
        (OutageKind::RanTwice, true) => format!("{names} ran twice for {length}"),
        (OutageKind::RanTwice, false) => {
            format!("{names} {is} STILL ACTIVE TWICE, for {length} so far")
        }
        (OutageKind::Unknown, true) => format!("the state of {names} was unknown for {length}"),
        (OutageKind::Unknown, false) => {
            format!("the state of {names} is UNKNOWN, for {length} so far")
        }
        (OutageKind::WritesBlocked, true) => {
            format!("writes to {names} may have been blocked for {length}")
        }
        (OutageKind::WritesBlocked, false) => {
            format!("writes to {names} may be blocked, for {length} so far")
        }
        (OutageKind::Disabled, _) => format!("{names} {was} stopped"),
        (OutageKind::Down, true)
            if outage.at_least_ms == 0
                && outage.from == outage.to
                && outage.phases.start_ms == 0 =>
        {
            format!("{names} may have been unreachable for {length}")
        }
        (OutageKind::Down, true) => format!("{names} {was} down for {length}"),
        (OutageKind::Down, false) if outage.at_least_ms == 0 => {
            format!("{names} may still be down, for {length} so far")
        }
        (OutageKind::Down, false) => format!("{names} {is} STILL DOWN, for {length} so far"),
    }
}

/// The effect of the outages of several incidents, whose lengths are added up for each service. None without any.
pub fn total_impact<'a>(outages: impl IntoIterator<Item = &'a Outage>) -> Option<String> {
    let mut by_service: BTreeMap<(OutageKind, &str), Vec<&Outage>> = BTreeMap::new();
    for outage in outages {
        by_service.entry((outage.kind, &outage.service)).or_default().push(outage);
    }

    let mut sums = Vec::new();
    for own in by_service.values() {
        let last = own.iter().max_by_key(|outage| outage.began.earliest_ms)?;
        let at_least_ms = own.iter().fold(0, |sum, outage| outage.at_least_ms.saturating_add(sum));
        let at_most_ms = own.iter().fold(0, |sum, outage| outage.at_most_ms.saturating_add(sum));
        sums.push(Outage { at_least_ms, at_most_ms, ..(*last).clone() });
    }
    sums.sort_by_key(|sum| (sum.kind, sum.ended.is_some(), Reverse(sum.at_most_ms)));

    Some(match by_service.values().map(Vec::len).max()? {
        1 => effects(&sums),
        count => {
            let worst = sums.first()?;
            let own = &by_service[&(worst.kind, worst.service.as_str())];
            let last = own.iter().max_by_key(|outage| outage.began.earliest_ms)?;
            format!("{}, in {count} outages (the last: {})", effects(&sums), length(last))
        }
    })
}

/// The effect of some outages, which are ordered by their importance.
fn effects(outages: &[Outage]) -> String {
    let is_alike =
        |a: &Outage, b: &Outage| (a.kind, a.ended.is_some()) == (b.kind, b.ended.is_some());
    let groups = outages.chunk_by(is_alike).filter_map(|group| {
        let mut seen = std::collections::BTreeSet::new();
        let names: Vec<&str> =
            group.iter().map(|it| it.service.as_str()).filter(|it| seen.insert(*it)).collect();
        let longest = group.first()?;
        let text = effect(&some(&names), names.len() > 1, longest);

        let is_shorter = |other: &Outage| {
            other.service != longest.service && other.at_most_ms + ALIKE_MS < longest.at_least_ms
        };
        Some(match longest.kind != OutageKind::Disabled && group.iter().any(is_shorter) {
            true => format!("{text} (the longest, of {})", longest.service),
            false => text,
        })
    });
    groups.collect::<Vec<_>>().join("; ")
}

/// The effect of an incident.
pub fn impact(cause: &Cause, outages: &[Outage]) -> String {
    match cause {
        _ if !outages.is_empty() => effects(outages),
        Cause::NodeLost { how, .. } | Cause::Silence { how, .. }
            if matches!(how, Loss::CutOff | Loss::Partitioned) =>
        {
            "no service was stopped, but clients may not have reached them".into()
        }
        // The history may have gaps, and monitors do not see everything that clients do.
        _ => "no interruption of a service was recorded".into(),
    }
}

/// Why an operation counts as failed.
pub fn outcome(exit_code: Option<i32>, timed_out: bool, reason: &str) -> String {
    match exit_code {
        _ if timed_out => "it timed out".into(),
        _ if !reason.is_empty() => reason.into(),
        Some(7) => "it was not running".into(),
        Some(0) => "it was running, but not in the expected role".into(),
        Some(190 | 191) => "it is degraded".into(),
        Some(code) => format!("exit code {code}"),
        None => "no result".into(),
    }
}

/// A first cause in one line.
pub fn title(cause: &Cause) -> String {
    match cause {
        Cause::OperationFailed { node, resource, action, exit_code, timed_out, reason, .. }
            if action == "asyncmon" =>
        {
            format!(
                "a client reported {resource} on {node} as failed: {}",
                outcome(*exit_code, *timed_out, reason)
            )
        }
        // It had ended before, and the demotion was only the first to report that.
        Cause::OperationFailed {
            node,
            resource,
            action,
            exit_code: Some(7),
            timed_out: false,
            reason,
            ..
        } if action == "demote" => {
            format!("{resource} failed on {node}: {}", outcome(Some(7), false, reason))
        }
        Cause::OperationFailed { node, resource, action, exit_code, timed_out, reason, .. } => {
            format!(
                "{action} of {resource} failed on {node}: {}",
                outcome(*exit_code, *timed_out, reason)
            )
        }
        Cause::Commit { author, command, .. } if command.is_empty() => {
            format!("{author} changed the configuration")
        }
        Cause::Commit { author, command, .. } => match command.strip_prefix("crmd: ") {
            Some(purpose) if author == CLUSTER_USER => {
                format!("the cluster made an automatic change ({purpose})")
            }
            _ => format!("{author} ran '{command}'"),
        },
        Cause::CleanStop { node } => format!("{node} was shut down or left the cluster"),
        Cause::Restart { node } => format!("the daemon of {node} was restarted"),
        Cause::RequestedFencing { node, author } => format!("{author} asked to fence {node}"),
        Cause::DiskFailed { node, reason } => {
            format!("{node} could not write to its disk: {reason}")
        }
        Cause::DaemonCrash { node } => format!("the daemon of {node} crashed"),
        Cause::DaemonExit { node, reason } => format!("the daemon of {node} exited: {reason}"),
        Cause::DaemonHang { node } => format!("the daemon of {node} hung"),
        Cause::NodeLost { nodes, others, how, had_power, .. } => {
            let (names, was) = (some(nodes), if nodes.len() == 1 { "was" } else { "were" });
            match how {
                Loss::PoweredOff => format!("{names} lost power or {was} powered off"),
                Loss::Crashed => format!("{names} crashed or lost power"),
                Loss::Paused => format!("{names} {was} paused"),
                Loss::Frozen => format!("{names} froze or {was} paused"),
                Loss::CutOff => format!("{names} {was} cut off from the other nodes"),
                Loss::Partitioned => {
                    format!("the network was partitioned between {} and {names}", some(others))
                }
                Loss::Unknown if others.is_empty() => format!("{names} {was} absent"),
                Loss::Unknown if others.len() < nodes.len() => {
                    format!("{} lost contact with {names}", some(others))
                }
                Loss::Unknown if *had_power == Some(true) => {
                    format!("{names} stopped responding, but had power")
                }
                Loss::Unknown => format!("{names} stopped responding"),
            }
        }
        Cause::Silence { node, duration_ms, how } => {
            let state = match how {
                Loss::Paused => "paused",
                Loss::CutOff | Loss::Partitioned => "unreachable",
                _ => "silent",
            };
            format!("{node} was {state} for {}", duration(*duration_ms))
        }
        Cause::QuorumLost => {
            "quorum was lost, as when the vote of a quorum device is missing".into()
        }
        Cause::MultiplyActive { resource } => {
            format!("{resource} was found active on several nodes")
        }
        Cause::NodeJoined { node } => format!("{node} joined"),
        Cause::Attribute { node, name } if name == "standby" => {
            format!("the temporary standby of {node} changed ('crm cluster stop --all' sets one)")
        }
        Cause::Attribute { node, name } => format!("the attribute {name} of {node} changed"),
        Cause::Cleanup { resource } if resource.is_empty() => {
            "all resources were cleaned up".into()
        }
        Cause::Cleanup { resource } => format!("{resource} was cleaned up"),
        Cause::Condition { node, reason, .. } if node.is_empty() => reason.clone(),
        Cause::Condition { node, resource, reason } => format!("{resource} on {node}: {reason}"),
        Cause::Ticket => "a ticket changed".into(),
        Cause::Unknown => "unknown cause".into(),
    }
}
