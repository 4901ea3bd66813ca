//! The states of DRBD in which a resource runs with fewer good copies than it should have.

use crm_scalar::condition::{Condition, PEER_UNREACHABLE, Severity};

use super::status::{GOOD, Peer, Status};

/// Every node reports its own disk and its links. The primary also reports the disks of its peers, which may have no monitor.
/// `progress` is asked only if a copy is behind, and is none unless a resynchronization runs.
pub fn of(status: &Status, resource: &str, progress: impl Fn() -> Option<u8>) -> Vec<Condition> {
    let mut all = Vec::from_iter(copy(resource, "this node", &status.disks, &progress));
    for peer in &status.peers {
        let name = if peer.name.is_empty() { "the peer" } else { &peer.name };
        if !peer.is_connected() {
            all.extend(link(resource, name, peer));
        } else if status.primary && !peer.is_client() {
            all.extend(copy(resource, name, &peer.disks, &progress));
        }
    }
    if status.primary && !(status.quorum && status.has_good_data()) {
        let lack = if status.quorum { "access to up-to-date data" } else { "quorum in DRBD" };
        let text = format!("{resource} is primary, but has no {lack}");
        let advice =
            format!("bring its peers or its disk back; 'drbdadm status {resource}' shows them");
        all.push(Condition::new(Severity::Critical, "no-data", text, advice));
    }
    all
}

/// None for a connection that DRBD has given up, which makes the monitor's result degraded.
fn link(resource: &str, name: &str, peer: &Peer) -> Option<Condition> {
    let text = format!(
        "{resource} is not replicated to or from {name}: the connection is {}",
        peer.connection
    );
    let advice = "check the replication link and its firewall; DRBD reconnects by itself";
    (peer.connection != "StandAlone")
        .then(|| Condition::new(Severity::Warning, PEER_UNREACHABLE, text, advice))
}

fn copy(
    resource: &str,
    place: &str,
    disks: &[String],
    progress: impl Fn() -> Option<u8>,
) -> Option<Condition> {
    let warning = |code, text, advice| Condition::new(Severity::Warning, code, text, advice);
    if let Some(state) =
        disks.iter().find(|it| matches!(it.as_str(), "Diskless" | "Failed" | "Detaching"))
    {
        let text = format!("{resource} has no disk on {place}: it is {state}");
        let advice =
            format!("see 'dmesg' there, repair the disk, then run 'drbdadm attach {resource}'");
        return Some(warning("disk-failed", text, advice));
    }
    let state = disks.iter().find(|disk| *disk != GOOD)?;
    let (text, progress) = (format!("the copy of {resource} on {place} is {state}"), progress());
    Some(match progress {
        Some(_) => {
            let advice =
                "keep the node with the up-to-date copy running until that has finished".into();
            Condition {
                progress,
                ..warning("resync", format!("{text}, and is being resynchronized"), advice)
            }
        }
        None => {
            let advice = format!(
                "it needs a connection to an up-to-date copy; see 'drbdadm status {resource}'"
            );
            warning("copy-outdated", text, advice)
        }
    })
}

/// The progress of the slowest resynchronization in the output of `drbdsetup status`.
pub fn progress(status: &str) -> Option<u8> {
    let percent = |word: &str| word.strip_prefix("done:")?.split('.').next()?.parse().ok();
    status.split_whitespace().filter_map(percent).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn codes(status: &Status, progress: Option<u8>) -> String {
        Vec::from_iter(of(status, "r0", || progress).into_iter().map(|it| it.code)).join(" ")
    }

    #[test]
    fn every_state_with_a_missing_copy_is_reported() {
        for (state, progress, expected) in [
            ("Primary Connected UpToDate UpToDate", None, ""),
            ("Primary VerifyS UpToDate UpToDate", Some(5), ""),
            ("Primary WFConnection UpToDate Outdated", None, "peer-unreachable"),
            ("Secondary WFConnection UpToDate DUnknown", None, "peer-unreachable"),
            ("Secondary WFConnection Outdated DUnknown", None, "copy-outdated peer-unreachable"),
            ("Primary Connected UpToDate Diskless", None, "disk-failed"),
            ("Secondary Connected Diskless UpToDate", None, "disk-failed"),
            ("Primary SyncSource UpToDate Inconsistent", Some(40), "resync"),
            (
                "Primary WFConnection Diskless DUnknown",
                None,
                "disk-failed peer-unreachable no-data",
            ),
        ] {
            let pairs = ["_role", "_cstate", "_disk", "_pdsk"].into_iter().zip(state.split(' '));
            let text: String = pairs.map(|(name, value)| format!("{name}={value}\n")).collect();
            assert_eq!(codes(&Status::read_84(&text), progress), expected, "{state}");
        }
    }

    #[test]
    fn a_diskless_tie_breaker_is_no_failed_disk() {
        let text = "exists resource name:r0 role:Primary
            exists connection name:r0 peer-node-id:1 conn-name:b connection:Connected role:Secondary
            exists device name:r0 volume:0 disk:UpToDate client:no quorum:yes
            exists peer-device name:r0 peer-node-id:1 volume:0 peer-disk:Diskless peer-client:yes";
        let codes = |from, to| codes(&Status::read_9(&text.replace(from, to), "r0"), None);
        assert_eq!(codes("", ""), "");
        assert_eq!(codes("peer-client:yes", "peer-client:no"), "disk-failed");
        assert_eq!(codes("quorum:yes", "quorum:no"), "no-data");
    }

    #[test]
    fn the_slowest_volume_gives_the_progress() {
        assert_eq!(
            progress("volume:0 replication:SyncSource done:99.95\n volume:1 done:7.50\n"),
            Some(7)
        );
        assert_eq!(progress("r0 role:Primary\n  disk:UpToDate\n"), None);
    }
}
