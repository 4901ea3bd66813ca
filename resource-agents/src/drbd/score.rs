//! How much a node wants to be promoted.

use crm_drbd::{Disk, Status};

/// What to do with the promotion score.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Score {
    /// This much.
    Set(u32),
    /// It must not be promoted.
    Remove,
    /// It is between two states: what was said before holds.
    Keep,
}

/// The four numbers are those of `adjust_master_score`.
pub fn of(status: &Status, [consistent, remote, alone, best]: [u32; 4]) -> Score {
    let set = |score| if score == 0 { Score::Remove } else { Score::Set(score) };
    if !status.is_up() || !status.has_quorum() {
        return Score::Remove;
    }
    if status.is_client() {
        return match status.has_good_peer() {
            true if status.primary || status.has_only_good_peers() => set(best.saturating_sub(1)),
            true => set(alone.saturating_sub(1)),
            false => Score::Remove,
        };
    }
    match status.disk() {
        Disk::UpToDate if !status.primary && status.has_unknown_peer() => set(alone),
        Disk::UpToDate => set(best),
        _ if status.has_good_peer() => set(remote),
        _ if status.disks().any(|disk| matches!(disk, Disk::Attaching | Disk::Negotiating)) => {
            Score::Keep
        }
        Disk::Consistent => set(consistent),
        _ => Score::Remove,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn score(text: &str) -> Score {
        of(&crm_drbd::read_one(text, "r0"), [0, 10, 1000, 10_000])
    }

    /// The states through which a pair of nodes goes.
    #[test]
    fn only_good_data_wants_to_be_promoted() {
        for (state, wanted) in [
            ("Secondary Connected Secondary UpToDate UpToDate", Score::Set(10_000)),
            ("Secondary Connected Primary UpToDate UpToDate", Score::Set(10_000)),
            ("Secondary Connecting Unknown UpToDate DUnknown", Score::Set(1000)),
            ("Primary Connecting Unknown UpToDate DUnknown", Score::Set(10_000)),
            ("Secondary SyncTarget Primary Inconsistent UpToDate", Score::Set(10)),
            ("Secondary Connecting Unknown Inconsistent DUnknown", Score::Remove),
            ("Secondary Connecting Unknown Outdated DUnknown", Score::Remove),
            ("Secondary Connecting Unknown Consistent DUnknown", Score::Remove),
            ("Secondary Connecting Unknown Diskless DUnknown", Score::Remove),
            ("Secondary Connected Unknown Negotiating DUnknown", Score::Keep),
        ] {
            assert_eq!(score(&crm_drbd::example(state)), wanted, "{state}");
        }
        assert_eq!(score(""), Score::Remove);
    }

    const NINE: &str = "\
exists resource name:r0 role:Secondary suspended:no
exists connection name:r0 peer-node-id:1 conn-name:b connection:Connected role:Primary
exists connection name:r0 peer-node-id:2 conn-name:c connection:StandAlone role:Unknown
exists device name:r0 volume:0 minor:0 backing_dev:/dev/x disk:UpToDate client:no quorum:yes
exists peer-device name:r0 peer-node-id:1 conn-name:b volume:0 replication:Established peer-disk:UpToDate peer-client:no
exists peer-device name:r0 peer-node-id:2 conn-name:c volume:0 replication:Off peer-disk:DUnknown peer-client:no
exists resource name:r1 role:Primary suspended:no
exists -
";

    #[test]
    fn three_nodes_of_drbd_9() {
        assert_eq!(score(NINE), Score::Set(1000));
        assert_eq!(score(&NINE.replace("quorum:yes", "quorum:no")), Score::Remove);
    }

    #[test]
    fn a_diskless_tie_breaker_scores_below_a_disk() {
        let tie_breaker = NINE
            .replace("StandAlone role:Unknown", "Connected role:Secondary")
            .replace("DUnknown peer-client:no", "Diskless peer-client:yes");
        assert_eq!(score(&tie_breaker), Score::Set(10_000));
        let itself = NINE.replace("disk:UpToDate client:no", "disk:Diskless client:yes");
        assert_eq!(score(&itself), Score::Set(999));
        assert_eq!(score(&itself.replace("DUnknown", "UpToDate")), Score::Set(9999));
    }
}
