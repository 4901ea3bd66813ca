//! Decides whether a copy has the newest data. Promotion scores, the prediction, planned work and the repairs all
//! apply this rule.
//!
//! The state of a disk is not enough. A disconnected secondary stays `UpToDate` both when its primary has died and when
//! that primary continues without it. Only evidence from the other node distinguishes the two cases, and a node that
//! has died provides none.
//!
//! A *copy* is the data of a resource on one node, and its [`Currency`] is how up to date it is. A *good* peer is a
//! connected one whose disks are `UpToDate`.

use crate::status::{Disk, Peer, Status};

/// How a copy relates to the newest data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Currency {
    /// It receives every write: it is the primary, or is connected to it.
    Current,
    /// It has no primary, and no node is known to have continued without it. A failover promotes such a copy.
    Latest,
    /// It receives every write, but `drbdadm verify` has found blocks that differ from the primary's.
    Differs,
    /// It has restarted without its peer, so it is unknown whether newer data exists.
    Unconfirmed,
    /// Another node has continued without it.
    Behind,
    /// A disk is missing, new, or partly resynchronized.
    Incomplete,
}

impl Currency {
    /// Whether the copy can take over without a loss.
    pub fn has_all_data(self) -> bool {
        matches!(self, Currency::Current | Currency::Latest)
    }
}

impl Status {
    /// Classifies the copy on this node.
    ///
    /// `is_superseded` is the evidence from outside this node: another node [accepts writes](Status::accepts_writes),
    /// or has recorded in a constraint that it continues alone.
    pub fn currency(&self, is_superseded: bool) -> Currency {
        // The first matching arm wins. What DRBD sees over a connection outranks the outside evidence: an UpToDate
        // copy is not behind if it is connected to the primary, or if all peers with disks are connected and UpToDate.
        match self.disk() {
            Disk::UpToDate if self.differing_kib().is_some() => Currency::Differs,
            Disk::UpToDate if self.has_primary_peer() => Currency::Current,
            Disk::UpToDate if is_superseded && !self.has_only_good_peers() => Currency::Behind,
            Disk::UpToDate if self.primary => Currency::Current,
            Disk::UpToDate => Currency::Latest,
            Disk::Consistent if !is_superseded => Currency::Unconfirmed,
            Disk::Consistent | Disk::Outdated => Currency::Behind,
            _ => Currency::Incomplete,
        }
    }

    /// Whether this copy is known to equal that of a running primary. On the primary itself: whether its disks are
    /// `UpToDate`.
    pub fn is_current(&self) -> bool {
        self.currency(false) == Currency::Current
    }

    /// Whether this copy holds the data of some point in time, so that a repair can keep it.
    pub fn is_complete(&self) -> bool {
        self.currency(false) != Currency::Incomplete
    }

    /// Whether writes on this node complete.
    pub fn accepts_writes(&self) -> bool {
        self.primary && !self.awaits_fencing && self.has_quorum() && self.has_good_data()
    }

    /// Whether writes complete without the other node of a pair.
    ///
    /// With more than two nodes this is always false. A primary that is being cut off loses its connections one by
    /// one, so a missing connection proves nothing; DRBD's quorum decides there.
    pub fn writes_alone(&self) -> bool {
        self.accepts_writes()
            && self.peers.len() <= 1
            && self.peers.iter().all(|peer| !peer.is_connected())
    }

    /// Whether every peer with a disk is connected, and has all that this node has written.
    pub fn has_replicated_all(&self) -> bool {
        self.has_only_good_peers() && self.storage_peers().all(Peer::is_connected)
    }

    /// On a secondary: how much `drbdadm verify` has found to differ from the primary, if anything.
    pub fn differing_kib(&self) -> Option<u64> {
        if self.primary || self.disk() != Disk::UpToDate {
            return None;
        }

        let primary = self.peers.iter().find(|peer| peer.primary)?;
        let is_synchronized = primary.disk() == Disk::UpToDate && primary.progress().is_none();
        if !is_synchronized {
            return None;
        }

        primary.out_of_sync_kib().filter(|&kib| kib > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::Currency::{Behind, Current, Differs, Incomplete, Latest, Unconfirmed};
    use crate::{example, read_one};

    #[test]
    fn a_disconnected_copy_is_behind_only_if_another_node_has_continued() {
        for (state, expected) in [
            ("Secondary Connected Primary UpToDate UpToDate", [Current, Current]),
            ("Secondary Connected Primary UpToDate Diskless", [Current, Current]),
            ("Secondary Connected Secondary UpToDate UpToDate", [Latest, Latest]),
            ("Secondary Connecting Unknown UpToDate DUnknown", [Latest, Behind]),
            ("Secondary StandAlone Unknown UpToDate Outdated", [Latest, Behind]),
            ("Secondary Connecting Unknown Consistent DUnknown", [Unconfirmed, Behind]),
            ("Secondary Connecting Unknown Outdated DUnknown", [Behind, Behind]),
            ("Secondary SyncTarget Primary Inconsistent UpToDate", [Incomplete, Incomplete]),
            ("Primary Connected Secondary Novel UpToDate", [Incomplete, Incomplete]),
        ] {
            let status = read_one(&example(state), "r0");
            assert_eq!([status.currency(false), status.currency(true)], expected, "{state}");
        }
    }

    #[test]
    fn differences_count_against_a_connected_secondary_and_survive_the_rounding() {
        for (state, expected) in [
            ("Secondary Connected Primary UpToDate UpToDate", Differs),
            ("Secondary VerifyT Primary UpToDate UpToDate", Differs),
            ("Primary Connected Secondary UpToDate UpToDate", Current),
            ("Secondary Connected Primary UpToDate Diskless", Current),
            ("Secondary Connecting Unknown UpToDate DUnknown", Latest),
        ] {
            let text = example(state).replace("out-of-sync:0", "out-of-sync:4");
            assert_eq!(read_one(&text, "r0").rounded(100).currency(false), expected, "{state}");
        }
    }

    #[test]
    fn a_primary_that_cannot_write_has_not_left_its_peer_behind() {
        let alone = example("Primary Connecting Unknown UpToDate DUnknown");
        assert!(read_one(&alone, "r0").writes_alone());

        for (from, to) in [
            ("suspended:no", "suspended:fencing"),
            ("minor:0", "quorum:no"),
            ("disk:UpToDate", "disk:Diskless"),
            ("role:Primary", "role:Secondary"),
            ("exists -", "exists connection name:r0 peer-node-id:2 connection:Connecting"),
        ] {
            assert!(!read_one(&alone.replace(from, to), "r0").writes_alone(), "{to}");
        }
    }
}
