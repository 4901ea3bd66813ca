//! Computes the promotion score of a node from the state of its copy. The cluster prefers to promote the node with the
//! highest score.
//!
//! - A *copy* is the data of a resource on one node. It *has all data* if its [`Currency`] allows a takeover without
//!   loss.
//! - A *good* peer is a connected one whose disks are `UpToDate`. A node without all data can still serve, because DRBD
//!   then reads from that peer.
//! - A *client* is a node that is diskless on purpose.
//!
//! A node cannot see whether a disconnected peer has continued without it. A constraint rules out its promotion then.

use crate::{Currency, Disk, Peer, Status};

/// What to do with the promotion score.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Score {
    /// Set it to this value.
    Set(u32),
    /// Remove it: the node must not be promoted.
    Remove,
    /// Leave it unchanged: a disk is between two states.
    Keep,
}

/// The agents' parameter with the [`Scores`].
pub const PARAMETER: &str = "adjust_master_score";

/// The score for each state of a copy.
#[derive(Clone, Copy, Debug)]
pub struct Scores {
    /// The local data is only `Consistent`.
    consistent: u32,
    /// Only a peer is `UpToDate`.
    remote: u32,
    /// The local data is `UpToDate`, but the state of a peer's disk is unknown.
    alone: u32,
    /// The local data is `UpToDate`.
    best: u32,
}

impl Score {
    /// A configured score of 0 forbids the promotion.
    fn from_points(points: u32) -> Score {
        if points == 0 { Score::Remove } else { Score::Set(points) }
    }
}

impl Scores {
    const DEFAULT: Scores = Scores { consistent: 0, remote: 10, alone: 1000, best: 10_000 };

    /// Parses the value of [`PARAMETER`]. Anything but four non-decreasing numbers gives the defaults.
    pub fn read(parameter: Option<&str>) -> Scores {
        let Some(parameter) = parameter else { return Scores::DEFAULT };
        let numbers: Vec<u32> =
            parameter.split_whitespace().filter_map(|word| word.parse().ok()).collect();

        match numbers[..] {
            [consistent, remote, alone, best] if numbers.is_sorted() => {
                Scores { consistent, remote, alone, best }
            }
            _ => Scores::DEFAULT,
        }
    }

    /// The threshold for recognizing a copy without all data by its score. It is the score `remote`, but stays below
    /// `alone`, which a copy with all data can have and which may be configured to the same value.
    pub fn highest_without_data(self) -> i64 {
        i64::from(self.remote).min(i64::from(self.alone) - 1)
    }

    /// Returns the score of a node.
    pub fn of(self, status: &Status) -> Score {
        if !status.is_up() || !status.has_quorum() {
            return Score::Remove;
        }
        if status.is_client() {
            return self.of_client(status);
        }

        // Volumes that are empty on all nodes do not count against the primary. No other node could serve them, so a
        // demotion would only stop the other volumes.
        let empty = status.empty_volumes();
        if status.primary && !empty.is_empty() && status.peers.iter().all(Peer::is_connected) {
            return self.of(&status.without(&empty));
        }

        let currency = status.currency(false);
        if !currency.has_all_data() {
            return self.of_copy_without_all_data(status, currency);
        }

        if !status.primary && status.has_unknown_peer() {
            Score::from_points(self.alone)
        } else {
            Score::from_points(self.best)
        }
    }

    /// A node that is diskless on purpose needs an up-to-date peer, and scores one point less than a node with a disk.
    fn of_client(self, status: &Status) -> Score {
        if !status.has_good_peer() {
            return Score::Remove;
        }

        let with_disk =
            if status.primary || status.has_only_good_peers() { self.best } else { self.alone };
        Score::from_points(with_disk.saturating_sub(1))
    }

    fn of_copy_without_all_data(self, status: &Status, currency: Currency) -> Score {
        if status.has_good_peer() {
            return Score::from_points(self.remote);
        }
        if status.disks().any(|disk| matches!(disk, Disk::Attaching | Disk::Negotiating)) {
            return Score::Keep;
        }
        // A primary keeps serving its up-to-date volumes, unless a disconnected peer has all volumes.
        if status.primary && status.disks().any(|disk| disk == Disk::UpToDate) {
            return Score::from_points(self.remote);
        }
        if currency == Currency::Unconfirmed {
            return Score::from_points(self.consistent);
        }
        Score::Remove
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn score(text: &str) -> Score {
        Scores::read(None).of(&crate::read_one(text, "r0"))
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
            assert_eq!(score(&crate::example(state)), wanted, "{state}");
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

    #[test]
    fn a_copy_that_differs_is_the_last_choice() {
        let text = crate::example("Secondary Connected Primary UpToDate UpToDate");
        assert_eq!(score(&text.replace("out-of-sync:0", "out-of-sync:64")), Score::Set(10));
    }

    #[test]
    fn a_new_volume_does_not_demote_the_primary() {
        let connected = "Primary Connected Secondary UpToDate UpToDate";
        for (state, disk, peer_disk, expected) in [
            (connected, "Diskless", "DUnknown", 10_000),
            (connected, "Inconsistent", "DUnknown", 10_000),
            (connected, "Inconsistent", "Inconsistent", 10_000),
            (connected, "Diskless", "UpToDate", 10),
            ("Primary Connecting Unknown UpToDate Outdated", "Inconsistent", "DUnknown", 10),
        ] {
            let text = format!(
                "{}exists device name:r0 volume:1 disk:{disk}
                exists peer-device name:r0 peer-node-id:0 volume:1 peer-disk:{peer_disk}",
                crate::example(state)
            );
            assert_eq!(score(&text), Score::Set(expected), "{text}");
        }
    }
}
