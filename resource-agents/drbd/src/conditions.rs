//! The conditions that report a DRBD resource with fewer up-to-date copies than it should have.
//!
//! A *condition* is a problem for the administrator's attention, with a code, a description and advice.
//!
//! A *copy* is the data of a resource on one node. A *client* is a node that is diskless on purpose, which is no
//! problem.
//!
//! [`of`] derives the conditions that the kernel's state shows. [`unknown`], [`undefined`] and [`readdressed`] are for
//! callers that find a problem by other means.

use std::net::SocketAddr;

use crm_scalar::condition::{Condition, PEER_UNREACHABLE, RESYNC, Severity, VOLUME_STALLED};
use crm_scalar::step::{Advice, Step};

use crate::status::{Connection, Disk, Peer, Stall, Status, Volume};
use crate::{amount, stall};

/// The code of [`unknown`].
pub const STATE_UNKNOWN: &str = "state-unknown";

/// Returns all conditions of a resource on one node.
///
/// Every node reports its own disks and its connections. The primary also reports the disks of its peers, because a
/// peer may have no monitor.
pub fn of(status: &Status) -> Vec<Condition> {
    // A new volume is Inconsistent everywhere. It gets a condition of its own, and must not look like lost data.
    let initialized = status.without(&new_volumes(status));
    let mut conditions = of_volumes_with_data(&initialized);

    if let Some(condition) = uninitialized(status) {
        conditions.push(condition);
    }
    if let Some(kib) = status.differing_kib() {
        conditions.push(differences(&status.name, kib));
    }
    if let Some(stall) = status.stalls.first() {
        conditions.push(stalled(status, stall));
    }
    conditions.extend(status.risks.iter().map(|risk| risk.condition(&status.name)));
    conditions
}

/// Returns the volumes that have been added and have no data on any node yet.
fn new_volumes(status: &Status) -> Vec<&Volume> {
    // A disconnected peer may have the data of a volume that looks empty from here.
    let is_connected = !status.peers.is_empty() && status.peers.iter().all(Peer::is_connected);
    // If a peer has lost a disk, an empty volume is a failure and not a new one.
    let has_lost_disk =
        status.storage_peers().flat_map(|peer| &peer.volumes).any(|volume| volume.disk.is_lost());
    if !is_connected || has_lost_disk {
        return Vec::new();
    }

    let mut volumes = status.empty_volumes();
    volumes.retain(|volume| volume.disk == Disk::Inconsistent);
    volumes
}

/// Reports a volume that has been added and is not synchronized yet, if there is one.
pub fn uninitialized(status: &Status) -> Option<Condition> {
    let resource = &status.name;
    let number = new_volumes(status).first()?.number;

    let text = format!(
        "volume {number} of {resource} has no data on any node, so DRBD refuses every promotion"
    );
    let initialize = Step::destructive(
        format!("drbdadm new-current-uuid --clear-bitmap {resource}/{number}"),
        "if this one is new and blank, attach it on all nodes",
    );
    let advice = [show_status(resource, "shows the volumes"), initialize.here()];
    Some(warning("volume-uninitialized", text, advice))
}

/// Reports a disk that completes no requests. Whether the service has to move is for its own agent to report.
fn stalled(status: &Status, stall: &Stall) -> Condition {
    let resource = &status.name;
    let subject = match status.volumes.len() {
        1 => resource.clone(),
        _ => format!("volume {} of {resource}", stall.volume),
    };

    let seconds = stall::TOLERANCE.as_secs();
    let text =
        format!("the disk of {subject} on this node has completed no request for {seconds} s");
    warning(
        VOLUME_STALLED,
        text,
        [Step::manual("check that disk and its storage"), kernel_log().here()],
    )
}

/// Reports blocks that `drbdadm verify` has found to differ from the primary.
fn differences(resource: &str, kib: u64) -> Condition {
    let text = format!(
        "a verification has found that {} of {resource} on this node differ from the primary",
        amount(kib)
    );
    let advice = Step::destructive(
        format!("crm repair rebuild {resource}"),
        "make sure that the primary does not have the faulty disk",
    )
    .which("overwrites this copy with that of the primary")
    .with_warning("if it has, move the service first");
    warning("copies-differ", text, advice)
}

/// Returns the conditions of a resource from which the new volumes have been removed.
fn of_volumes_with_data(status: &Status) -> Vec<Condition> {
    let resource = &status.name;
    let mut conditions = Vec::new();

    if let Some(condition) = of_local_copy(status) {
        conditions.push(condition);
    }

    for peer in &status.peers {
        if !peer.is_connected() {
            conditions.push(disconnected(resource, peer));
        } else if status.primary
            && !peer.is_client()
            && let Some(condition) = of_peer_copy(resource, peer)
        {
            conditions.push(condition);
        }
    }

    if status.primary && !(status.has_quorum() && status.has_good_data()) {
        conditions.push(no_data(status));
    }
    if status.primary && status.awaits_fencing {
        conditions.push(io_suspended(resource));
    }
    conditions
}

/// Reports a primary that lacks DRBD's quorum or up-to-date data.
fn no_data(status: &Status) -> Condition {
    let resource = &status.name;
    let lack = if status.has_quorum() { "access to up-to-date data" } else { "quorum in DRBD" };

    let text = format!("{resource} is primary, but has no {lack}");
    let advice =
        [Step::manual("bring its peers or its disk back"), show_status(resource, "shows them")];
    Condition::new(Severity::Critical, "no-data", text, advice)
}

/// Reports a primary whose writes wait for the fence handler.
fn io_suspended(resource: &str) -> Condition {
    let text =
        format!("all writes to {resource} wait until DRBD's fence handler has banned the peer");
    // These commands are no steps, because there is nothing to do while the peer is being fenced.
    let advice = format!(
        "writes continue once the peer is online or fenced. Only if the kernel logs that the handler has failed, run: drbdadm fence-peer {resource}; and once its constraint exists: drbdadm resume-io {resource}"
    );
    Condition::new(Severity::Critical, "io-suspended", text, advice)
}

/// Reports that `drbdsetup` fails on a node.
pub fn unknown(resource: &str, reason: &str) -> Condition {
    let text = format!("the state of {resource} cannot be read: {reason}");
    let repeat = Step::inspect("drbdsetup events2 --now all", "repeats the query");
    warning(STATE_UNKNOWN, text, [repeat.here(), kernel_log().here()])
}

/// Reports a primary whose definition `drbdadm` cannot find.
pub fn undefined(resource: &str) -> Condition {
    let text = format!(
        "the definition of {resource} is missing or invalid, so DRBD cannot run its handlers"
    );
    let advice = [
        Step::manual("restore the file from the peer"),
        Step::inspect(format!("drbdadm dump {resource}"), "shows what is wrong").here(),
    ];
    warning("no-definition", text, advice)
}

/// Reports a resource that uses an address which its definition no longer has.
pub fn readdressed(resource: &str, file: &str, address: SocketAddr) -> Condition {
    let text = format!(
        "{resource} replicates over {address}, but {file} has another address or port, so it may not connect after its next start"
    );
    let advice = [
        Step::manual("correct the file"),
        Step::inspect(format!("drbdsetup show {resource}"), "prints the addresses in use").here(),
        Step::repair(format!("drbdadm adjust {resource}"))
            .after("if the change is intended, make it on all nodes")
            .which("on each of them applies it"),
    ];
    warning("definition-differs", text, advice)
}

/// Describes what remains of a resynchronization with a peer, as the end of a sentence. The result is empty if
/// nothing is known.
pub fn remainder(peer: &Peer) -> String {
    let mut text = String::new();
    if let Some(kib) = peer.out_of_sync_kib() {
        text += &format!(", {} left", amount(kib));
    }
    if peer.is_paused() {
        text += ", paused";
    }
    text
}

fn peer_name(peer: &Peer) -> &str {
    peer.name.as_deref().unwrap_or("the peer")
}

fn warning(code: &str, text: String, advice: impl Into<Advice>) -> Condition {
    Condition::new(Severity::Warning, code, text, advice)
}

fn show_status(resource: &str, purpose: &str) -> Step {
    Step::inspect(format!("drbdadm status {resource}"), purpose).here()
}

fn kernel_log() -> Step {
    Step::inspect("dmesg", "shows the kernel's messages")
}

/// Reports a peer that is not connected.
fn disconnected(resource: &str, peer: &Peer) -> Condition {
    let effect = format!("{resource} is not replicated to or from {}", peer_name(peer));

    if peer.connection == Connection::StandAlone {
        let text =
            format!("{effect}: DRBD has given up the connection, as it does after a split brain");
        let advice = Step::destructive(
            format!("crm repair split-brain {resource}"),
            "make sure that the nodes can reach each other",
        )
        .which("reconnects it, and asks before it discards anything");
        return warning("standalone", text, advice);
    }

    let text = format!("{effect}: the connection is down");
    let advice = "check the replication link and its firewall; DRBD reconnects by itself";
    warning(PEER_UNREACHABLE, text, advice)
}

/// The disk of one volume. The order is by state, worst first, and then by number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct VolumeDisk {
    disk: Disk,
    number: u32,
}

fn of_local_copy(status: &Status) -> Option<Condition> {
    let volumes: Vec<VolumeDisk> = status
        .volumes
        .iter()
        .filter(|volume| !volume.is_client)
        .map(|volume| VolumeDisk { disk: volume.disk, number: volume.number })
        .collect();
    of_copy(&status.name, "this node", &volumes, status.resync_source())
}

fn of_peer_copy(resource: &str, peer: &Peer) -> Option<Condition> {
    let volumes: Vec<VolumeDisk> = peer
        .volumes
        .iter()
        .map(|volume| VolumeDisk { disk: volume.disk, number: volume.number })
        .collect();
    let resync_peer = if peer.progress().is_some() { Some(peer) } else { None };
    of_copy(resource, peer_name(peer), &volumes, resync_peer)
}

/// Reports the worst volume of the copy on `node`, unless all are up to date. `resync_peer` is the connection over
/// which the copy is being resynchronized.
fn of_copy(
    resource: &str,
    node: &str,
    volumes: &[VolumeDisk],
    resync_peer: Option<&Peer>,
) -> Option<Condition> {
    let &VolumeDisk { disk, number } = volumes.iter().min()?;
    if disk == Disk::UpToDate {
        return None;
    }

    let is_uniform = volumes.iter().all(|volume| volume.disk == disk);
    let subject =
        if is_uniform { resource.into() } else { format!("volume {number} of {resource}") };

    if disk.is_lost() {
        let text = format!("{subject} has no disk on {node}: it is {disk}");
        let advice = [
            kernel_log().which("on the node of that disk shows the error"),
            Step::repair(format!("drbdadm attach {resource}"))
                .provided("the disk works again")
                .which("on that node uses it again"),
            Step::destructive(
                format!("crm repair rebuild {resource}"),
                "otherwise replace the disk",
            ),
        ];
        return Some(warning("disk-failed", text, advice));
    }

    let text = format!("the copy of {subject} on {node} is {disk}");
    if let Some(peer) = resync_peer {
        return Some(resynchronizing(resource, &text, peer));
    }

    let advice = [
        Step::remark("it needs a connection to an up-to-date copy"),
        show_status(resource, "shows the connections"),
    ];
    Some(warning("copy-outdated", text, advice))
}

/// Reports a resynchronization with `peer`. `copy_state` begins the sentence.
fn resynchronizing(resource: &str, copy_state: &str, peer: &Peer) -> Condition {
    let text = format!("{copy_state}, and is being resynchronized{}", remainder(peer));
    let advice = if peer.is_paused() {
        Step::repair(format!("drbdadm resume-sync {resource}"))
            .provided("it does not wait for another resource")
            .which("on both nodes continues it")
    } else {
        Step::remark("keep the node with the up-to-date copy running until that has finished")
    };
    Condition { progress: peer.progress(), ..warning(RESYNC, text, advice) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::{example, read_one};

    fn codes(text: &str) -> String {
        Vec::from_iter(of(&read_one(text, "r0")).into_iter().map(|it| it.code)).join(" ")
    }

    #[test]
    fn every_state_with_a_missing_copy_is_reported() {
        for (state, expected) in [
            ("Primary Connected Secondary UpToDate UpToDate", ""),
            ("Primary VerifyS Secondary UpToDate UpToDate", ""),
            ("Primary Connecting Unknown UpToDate Outdated", "peer-unreachable"),
            ("Primary StandAlone Unknown UpToDate Outdated", "standalone"),
            ("Secondary Connecting Unknown UpToDate DUnknown", "peer-unreachable"),
            ("Secondary Connecting Unknown Outdated DUnknown", "copy-outdated peer-unreachable"),
            ("Primary Connected Secondary UpToDate Diskless", "disk-failed"),
            ("Secondary Connected Primary Diskless UpToDate", "disk-failed"),
            ("Primary SyncSource Secondary UpToDate Inconsistent", "resync"),
            (
                "Primary Connecting Unknown Diskless DUnknown",
                "disk-failed peer-unreachable no-data",
            ),
        ] {
            assert_eq!(codes(&example(state)), expected, "{state}");
        }
    }

    #[test]
    fn a_diskless_tie_breaker_is_no_failed_disk() {
        let text = "exists resource name:r0 role:Primary
            exists connection name:r0 peer-node-id:1 conn-name:b connection:Connected role:Secondary
            exists device name:r0 volume:0 disk:UpToDate client:no quorum:yes
            exists peer-device name:r0 peer-node-id:1 volume:0 peer-disk:Diskless peer-client:yes";
        let codes = |from, to| codes(&text.replace(from, to));
        assert_eq!(codes("", ""), "");
        assert_eq!(codes("peer-client:yes", "peer-client:no"), "disk-failed");
        assert_eq!(codes("role:Primary", "role:Primary suspended:user,fencing"), "io-suspended");
        assert_eq!(codes("quorum:yes", "quorum:no"), "no-data");
    }

    #[test]
    fn the_first_command_of_the_advice_is_the_next_step_and_loses_nothing() {
        let command = |text: &str| {
            let advice = of(&read_one(text, "r0")).pop().unwrap().advice.to_string();
            advice.split('\'').nth(1).map(String::from)
        };
        let healthy = example("Primary Connected Secondary UpToDate UpToDate");
        let new_volume = "exists device name:r0 volume:1 disk:Inconsistent
            exists peer-device name:r0 peer-node-id:0 volume:1 peer-disk:Inconsistent";

        assert_eq!(command(&format!("{healthy}{new_volume}")).unwrap(), "drbdadm status r0");
        for waiting in [
            "exists resource name:r0 role:Primary suspended:fencing
            exists device name:r0 volume:0 disk:UpToDate"
                .into(),
            example("Primary Connecting Unknown UpToDate Outdated"),
            example("Primary SyncSource Secondary UpToDate Inconsistent"),
        ] {
            assert_eq!(command(&waiting), None, "{waiting}");
        }
    }

    #[test]
    fn differences_are_reported() {
        let text = example("Secondary Connected Primary UpToDate UpToDate");
        assert_eq!(codes(&text.replace("out-of-sync:0", "out-of-sync:64")), "copies-differ");
    }

    #[test]
    fn a_resynchronization_shows_what_is_left() {
        let text = example("Secondary PausedSyncT Primary Inconsistent UpToDate");
        let status = read_one(&text.replace(":600", ":16400"), "r0").rounded(100);
        assert_eq!(
            of(&status)[0].text,
            "the copy of r0 on this node is Inconsistent, and is being resynchronized, 16 MiB left, paused"
        );
    }

    #[test]
    fn a_new_volume_is_named_and_is_no_outage() {
        let text = example("Primary Connected Secondary UpToDate UpToDate")
            + "exists device name:r0 volume:1 disk:Inconsistent
            exists peer-device name:r0 peer-node-id:0 volume:1 peer-disk:Inconsistent";
        assert_eq!(codes(&text), "volume-uninitialized");
        assert!(of(&read_one(&text, "r0"))[0].advice.to_string().contains("--clear-bitmap r0/1"));

        let lost_source = text.replace("peer-disk:Inconsistent", "peer-disk:Diskless");
        assert_eq!(codes(&lost_source), "copy-outdated disk-failed no-data");
    }
}
