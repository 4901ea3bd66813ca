//! The states of DRBD in which a resource runs with fewer good copies than it should have.

use crm_scalar::condition::{Condition, PEER_UNREACHABLE, RESYNC, Severity};

use crate::status::{Connection, Disk, Peer, Status};

/// The code of [`unknown`].
pub const STATE_UNKNOWN: &str = "state-unknown";

/// Every node reports its own disk and its links. The primary also reports the disks of its peers, which may have no monitor.
pub fn of(status: &Status) -> Vec<Condition> {
    let resource = &status.name;
    let own =
        status.disks().min().and_then(|disk| copy(resource, "this node", disk, status.progress()));
    let mut all = Vec::from_iter(own);
    for peer in &status.peers {
        if !peer.is_connected() {
            all.push(link(resource, peer));
        } else if status.primary && !peer.is_client() {
            all.extend(copy(resource, name(peer), peer.disk(), peer.progress()));
        }
    }
    if status.primary && !(status.has_quorum() && status.has_good_data()) {
        let lack = if status.has_quorum() { "access to up-to-date data" } else { "quorum in DRBD" };
        let text = format!("{resource} is primary, but has no {lack}");
        let advice =
            format!("bring its peers or its disk back; 'drbdadm status {resource}' shows them");
        all.push(Condition::new(Severity::Critical, "no-data", text, advice));
    }
    if status.primary && status.awaits_fencing {
        let text =
            format!("all writes to {resource} wait until DRBD's fence handler has banned the peer");
        let advice = format!(
            "that needs the peer online or fenced. If 'dmesg' shows that the handler has failed, run 'drbdadm fence-peer {resource}', and once its constraint exists, 'drbdadm resume-io {resource}'"
        );
        all.push(Condition::new(Severity::Critical, "io-suspended", text, advice));
    }
    all
}

/// For a node on which `drbdsetup` fails.
pub fn unknown(resource: &str, reason: &str) -> Condition {
    let text = format!("the state of {resource} cannot be read: {reason}");
    warning(
        STATE_UNKNOWN,
        text,
        "try 'drbdsetup events2 --now all' on that node, and see 'dmesg'".into(),
    )
}

/// For a primary that `drbdadm` does not know.
pub fn undefined(resource: &str) -> Condition {
    let text = format!(
        "the definition of {resource} is missing or invalid, so its writes may hang when the peer is lost"
    );
    warning(
        "no-definition",
        text,
        format!("restore the file from the peer; 'drbdadm dump {resource}' shows what is wrong"),
    )
}

fn name(peer: &Peer) -> &str {
    peer.name.as_deref().unwrap_or("the peer")
}

fn warning(code: &str, text: String, advice: String) -> Condition {
    Condition::new(Severity::Warning, code, text, advice)
}

fn link(resource: &str, peer: &Peer) -> Condition {
    let text = format!("{resource} is not replicated to or from {}", name(peer));
    match peer.connection {
        Connection::StandAlone => warning(
            "standalone",
            format!("{text}: DRBD has given up the connection, as it does after a split brain"),
            format!(
                "'crm repair split-brain {resource}' reconnects it, and asks before it discards anything"
            ),
        ),
        _ => warning(
            PEER_UNREACHABLE,
            format!("{text}: the connection is down"),
            "check the replication link and its firewall; DRBD reconnects by itself".into(),
        ),
    }
}

fn copy(resource: &str, place: &str, disk: Disk, progress: Option<u8>) -> Option<Condition> {
    let text = format!("the copy of {resource} on {place} is {disk}");
    Some(match (disk, progress) {
        (Disk::UpToDate, _) => return None,
        _ if disk.is_lost() => warning(
            "disk-failed",
            format!("{resource} has no disk on {place}: it is {disk}"),
            format!(
                "see 'dmesg' there. If the disk works again, run 'drbdadm attach {resource}' there; after replacing it, run 'crm repair rebuild {resource}'"
            ),
        ),
        (_, Some(_)) => {
            let advice =
                "keep the node with the up-to-date copy running until that has finished".into();
            Condition {
                progress,
                ..warning(RESYNC, format!("{text}, and is being resynchronized"), advice)
            }
        }
        (_, None) => {
            let advice = format!(
                "it needs a connection to an up-to-date copy; see 'drbdadm status {resource}'"
            );
            warning("copy-outdated", text, advice)
        }
    })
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
}
