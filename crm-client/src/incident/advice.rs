//! What would have prevented an incident, and what would have shortened its longest phase.

use crm_api::event::Code;

use super::log::Fact;
use super::types::{Cause, Incident, Loss, Outage, OutageKind};
use super::words::duration;

/// A shorter phase is not worth any advice.
const NOTABLE_MS: u64 = 1000;

/// `facts` are the events of the incident.
pub fn advice(incident: &Incident, facts: &[&Fact<'_>]) -> Vec<String> {
    let has = |code| facts.iter().any(|it| it.is(code));
    let mut all = Vec::new();
    let ran_twice = incident.outages.iter().any(|it| it.kind == OutageKind::RanTwice);
    match &incident.cause {
        Cause::NodeLost { .. } | Cause::DaemonHang { .. } if ran_twice && has(Code::LeaseOverrun) => {
            all.push("Configure fencing, or raise the property quorum-lease above the time that stopping takes.".into());
        }
        Cause::NodeLost { .. } | Cause::DaemonHang { .. } if ran_twice => {
            all.push("Fencing prevents a second instance: configure a device, and do not set no-quorum-policy=ignore.".into());
        }
        _ if ran_twice => all.push("Let only the cluster start the service: disable it in systemd, keep its address out of the network configuration, and do not start it by hand.".into()),
        _ => {}
    }
    if has(Code::FencingFailed) {
        all.push("Fencing failed. 'crm cluster fence-test' checks the devices, and a second level in fencing_topology covers a broken one.".into());
    }
    if let Some(stop) =
        facts.iter().find(|it| it.is_failed_operation() && it.action == "stop" && has(Code::Fenced))
    {
        all.push(format!("A failed stop gets the node fenced. With 'op stop on-fail=block', {} would wait for you instead.", stop.resource));
    }
    all.extend(prevention(incident));
    let down = incident.outages.iter().filter(|it| it.kind == OutageKind::Down);
    all.extend(down.max_by_key(|it| it.at_most_ms).and_then(|it| shortening(incident, it, facts)));
    let rejoined = facts
        .iter()
        .find(|it| it.is(Code::Joined) && it.is_witnessed() && incident.nodes.contains(&it.node));
    let is_failback = |it: &&Outage| {
        rejoined.is_some_and(|join| {
            it.began.earliest_ms + 100 >= join.time
                && it.to == [join.node.as_str()]
                && it.from != it.to
        })
    };
    if let Some(outage) = incident.outages.iter().find(is_failback).filter(|_| !ran_twice) {
        all.push(format!("{} was interrupted again to move back. A higher resource-stickiness would have left it in place.", outage.service));
    }
    all
}

fn prevention(incident: &Incident) -> Option<String> {
    Some(match &incident.cause {
        Cause::OperationFailed { resource, action, timed_out: true, .. } => {
            format!("If {action} of {resource} was only slow, raise its timeout: 'crm configure edit {resource}'.")
        }
        Cause::OperationFailed { resource, action, .. } if action == "start" => {
            format!("'crm configure rsctest {resource}' tries a stopped resource on the node where you run it.")
        }
        Cause::Commit { .. } if incident.outages.iter().any(|it| it.kind == OutageKind::Down && it.from == it.to) => {
            "'crm configure commit --dry-run' and 'crm apply --no-disruption' show a restart before it happens.".into()
        }
        Cause::DiskFailed { node, .. } => format!("Check the storage of {node}. If it was full, keep space free in /var/lib/crm, or give that a file system of its own."),
        Cause::DaemonExit { node, .. } => format!("The journal of {node} at that time may show what led to this error."),
        Cause::DaemonCrash { node } | Cause::DaemonHang { node } => {
            format!("'journalctl -u crm' on {node} may show why. If the machine was not short of memory or processor time, report it with 'crm report'.")
        }
        Cause::NodeLost { how: Loss::CutOff | Loss::Partitioned, .. } | Cause::Silence { how: Loss::CutOff | Loss::Partitioned, .. } => {
            "A second link on a separate network survives the failure of one: see 'crm corosync link'.".into()
        }
        Cause::NodeLost { how: Loss::Paused | Loss::Frozen, node, .. } | Cause::Silence { how: Loss::Paused, node, .. } => {
            format!("Look for snapshots, migrations or overload on the host of {node}. A totem.token above the longest pause in cluster.conf tolerates them.")
        }
        Cause::QuorumLost => "Check the quorum device and the network to it: 'crm corosync status'.".into(),
        _ => return None,
    })
}

/// How long a fencing has waited for a ring without its target. If that was still a member, no confirmation is delivered
/// between its reset and its loss. `order` is the last one.
fn ring_wait_ms(facts: &[&Fact<'_>], order: &Fact<'_>) -> u64 {
    let of_target =
        |code| facts.iter().filter(move |fact| fact.is(code) && fact.node == order.node);
    let ordered_at = of_target(Code::FencingOrdered).next().map_or(order.time, |first| first.time);
    let Some(fenced) = of_target(Code::Fenced).next_back() else { return 0 };
    let loss = of_target(Code::Lost).find(|loss| (ordered_at..=fenced.time).contains(&loss.time));

    // A device that is still busy long after the loss would have taken that time anyway.
    let decisive =
        loss.filter(|loss| loss.time <= order.time || fenced.time <= loss.time + NOTABLE_MS);
    let Some(loss) = decisive else { return 0 };

    let silent_since = match of_target(Code::Suspected).rfind(|fact| fact.time <= loss.time) {
        Some(suspicion) => suspicion.time.saturating_sub(suspicion.duration),
        None => loss.time.saturating_sub(loss.interval),
    };
    loss.time - silent_since.max(ordered_at)
}

fn shortening(incident: &Incident, outage: &Outage, facts: &[&Fact<'_>]) -> Option<String> {
    let mut phases = outage.phases;

    // A monitor's interval is only the most that detection can have taken, so it has to outweigh all other phases.
    let recovery_ms = outage.at_most_ms.saturating_sub(phases.detection_ms);
    if matches!(incident.cause, Cause::OperationFailed { .. }) && phases.detection_ms < recovery_ms
    {
        phases.detection_ms = 0;
    }

    let longest =
        phases.named().into_iter().map(|(_, ms)| ms).max().filter(|ms| *ms >= NOTABLE_MS)?;
    let (time, service) = (duration(longest), &outage.service);
    let has = |code| facts.iter().any(|it| it.is(code));
    let slowest = |actions: [&str; 2]| {
        let results =
            facts.iter().filter(|it| it.is(Code::Result) && actions.contains(&it.action.as_str()));
        let it = results.max_by_key(|it| it.duration).filter(|it| it.duration >= NOTABLE_MS / 2)?;
        Some(format!(
            "The slowest step was the {} of {} on {}, with {}.",
            it.action,
            it.resource,
            it.node,
            duration(it.duration)
        ))
    };
    if longest == phases.detection_ms {
        return match &incident.cause {
            Cause::OperationFailed { resource, interval_ms, .. }
                if (1..=2 * longest).contains(interval_ms) =>
            {
                Some(format!(
                    "Detection took up to {time}, because {resource} is monitored every {}. A shorter interval notices a failure sooner.",
                    duration(*interval_ms)
                ))
            }
            // Only the own ring reports suspicions, and only of members.
            Cause::NodeLost { others, .. } if !others.is_empty() && !has(Code::Suspected) => {
                let setting = match facts.iter().find(|it| it.is(Code::Lost))?.interval {
                    0 => "For a remote node, the property remote-failure-timeout",
                    _ => "On the Corosync engine, totem.token in corosync.conf",
                };
                Some(format!("Detection took up to {time}. {setting} sets that time."))
            }
            Cause::NodeLost {
                how: Loss::Unknown | Loss::Crashed, had_power: None, others, ..
            } if !others.is_empty() && has(Code::Fenced) => Some(format!(
                "Detection took {time}. A BMC or a PDU that answers status queries finds a powered-off node in under 1s; otherwise totem.token in cluster.conf sets the wait."
            )),
            Cause::NodeLost {
                how: Loss::Unknown | Loss::Crashed | Loss::CutOff | Loss::Partitioned,
                others,
                ..
            } if !others.is_empty() => Some(format!(
                "Detection took {time}. A lower totem.token in cluster.conf shortens it, but tolerates only shorter pauses."
            )),
            _ => None,
        };
    }
    if longest == phases.fencing_ms {
        let order = facts.iter().rfind(|it| it.is(Code::FencingOrdered));
        return match order {
            _ if has(Code::FencingFailed) => None,
            Some(order) if order.duration >= longest / 2 => Some(format!(
                "Fencing took {time}, of which {} was the delay of {} (pcmk_delay_base, pcmk_delay_max or priority-fencing-delay). With a quorum device, two nodes need none.",
                duration(order.duration),
                order.resource
            )),
            Some(order) if ring_wait_ms(facts, order) >= longest / 2 => Some(format!(
                "Fencing took {time}, of which {} passed until the other nodes had excluded the silent {}. A lower totem.token shortens that, but tolerates only shorter pauses.",
                duration(ring_wait_ms(facts, order).min(longest)),
                order.node
            )),
            Some(order) => Some(format!(
                "Fencing through {} took {time}. A faster device shortens that.",
                order.resource
            )),
            None => Some(format!(
                "Recovery waited {time} for an administrator's confirmation. A fence device makes that unnecessary."
            )),
        };
    }
    if longest == phases.lease_ms && has(Code::RestartAnnounced) {
        return Some(format!(
            "Recovery waited {time} for the daemon to return from its restart. 'crm node fence' ends that wait."
        ));
    }
    if longest == phases.lease_ms {
        return Some(format!(
            "Recovery waited {time} for the lease (the property quorum-lease). With fencing, it waits only for the device."
        ));
    }
    if longest == phases.stop_ms {
        return slowest(["stop", "demote"]);
    }
    if longest == phases.start_ms {
        return slowest(["start", "promote"]);
    }
    match incident.cause {
        _ if facts.iter().any(|it| it.is(Code::QuorumLost) && it.failed) && !has(Code::Fenced) && !has(Code::LeaseExpired) => {
            Some("Without quorum nothing is recovered. More nodes or a quorum device keep it; 'crm assess' shows which failures are survived.".into())
        }
        Cause::OperationFailed { .. } if !facts.iter().any(|it| matches!(it.action.as_str(), "start" | "stop")) => {
            Some(format!("For {time}, no stop or start of {service} has ended. 'crm status' shows one that is still running, and 'crm why {service}' whether it is unmanaged or blocked."))
        }
        Cause::OperationFailed { .. } => Some(format!("For {time}, no node could run {service}. With a failure-timeout, the cluster tries again by itself.")),
        Cause::NodeLost { .. } if !has(Code::Fenced) && !has(Code::LeaseExpired) && !has(Code::Started) => Some(format!(
            "For {time}, {service} waited for the lost node to be fenced or confirmed as off. 'crm cluster fence-test' shows whether a device can fence it."
        )),
        Cause::NodeLost { .. } => Some(format!("For {time}, {service} was not recovered. 'crm assess {service}' shows which failures it survives.")),
        _ => None,
    }
}
