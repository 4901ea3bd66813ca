//! The state of a DRBD resource on one node. Members share it as JSON.
//!
//! A *good* disk or peer is one that is `UpToDate`. A *client* is a node that is diskless on purpose.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::risks::Risk;

/// One percent, in the unit of [`PeerVolume::in_sync`].
const PERCENT: u16 = 100;
/// The highest value of [`PeerVolume::in_sync`].
pub(crate) const FULLY_IN_SYNC: u16 = 100 * PERCENT;

/// The state of a disk, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Disk {
    /// The peer is not connected, or the state has a name that this release does not know.
    DUnknown,
    /// No disk is attached.
    Diskless,
    /// It has had an I/O error.
    Failed,
    /// It is being detached.
    Detaching,
    /// Its metadata is being read.
    Attaching,
    /// It is being compared with those of the peers.
    Negotiating,
    /// It is new, or in the middle of a resynchronization.
    Inconsistent,
    /// It is usable, but newer data exists.
    Outdated,
    /// It is usable, and whether newer data exists is unknown.
    Consistent,
    /// It has the newest data that this node knows of.
    UpToDate,
}

impl Disk {
    /// Whether it has failed or was detached.
    pub fn is_lost(self) -> bool {
        matches!(self, Disk::Diskless | Disk::Failed | Disk::Detaching)
    }
}

impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The state of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Connection {
    /// It is established.
    Connected,
    /// DRBD does not try to establish it, as after a split brain.
    StandAlone,
    /// It is being established or torn down, in the phase with this name.
    Pending(String),
}

impl fmt::Display for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Connection::Pending(phase) => f.write_str(phase),
            other => fmt::Debug::fmt(other, f),
        }
    }
}

/// The state of a resource and of its peers, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The name of the resource.
    pub name: String,
    /// This node may write.
    pub primary: bool,
    /// All I/O waits for the fence handler to succeed.
    #[serde(default)]
    pub awaits_fencing: bool,
    /// Empty while the resource is down.
    pub volumes: Vec<Volume>,
    /// The other nodes.
    pub peers: Vec<Peer>,
    /// When this node lost its last connection to an up-to-date copy, in seconds of the epoch, if that was observed.
    pub isolated_since: Option<i64>,
    /// Its settings that can lose data, if they were read. Other members learn them as conditions.
    #[serde(skip)]
    pub risks: Vec<Risk>,
    /// Its volumes that have stalled, if their counters are watched. Other members learn them as conditions too.
    #[serde(skip)]
    pub stalls: Vec<Stall>,
}

/// A volume on this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// Its number in the resource.
    pub number: u32,
    /// The state of its disk.
    pub disk: Disk,
    /// It is diskless on purpose.
    pub is_client: bool,
    /// Enough nodes are connected to write, or DRBD's quorum is not used.
    pub has_quorum: bool,
    /// Its size.
    pub size_kib: Option<u64>,
}

/// A volume that has [stalled](crate::stall) on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stall {
    /// Its number in the resource.
    pub volume: u32,
    /// The minor number of its block device.
    pub minor: u64,
    /// This node is primary, and the peers' disks are seen to work.
    pub are_peers_working: bool,
}

/// Another node with the resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// DRBD 8.4 does not name its only peer.
    pub name: Option<String>,
    /// The state of the connection.
    pub connection: Connection,
    /// It may write.
    pub primary: bool,
    /// Its volumes.
    pub volumes: Vec<PeerVolume>,
}

/// A volume on another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerVolume {
    /// Its number in the resource.
    pub number: u32,
    /// The state of its disk.
    pub disk: Disk,
    /// It is diskless on purpose.
    pub is_client: bool,
    /// DRBD's name for the phase of the replication.
    pub replication: String,
    /// During a resynchronization in either direction: how much is in sync, in hundredths of a percent.
    pub in_sync: Option<u16>,
    /// How much differs from this node's copy.
    pub out_of_sync_kib: Option<u64>,
}

impl Peer {
    /// The worst state of its disks.
    pub fn disk(&self) -> Disk {
        self.volumes.iter().map(|volume| volume.disk).min().unwrap_or(Disk::DUnknown)
    }

    /// Whether the connection is established.
    pub fn is_connected(&self) -> bool {
        self.connection == Connection::Connected
    }

    /// Whether the peer is diskless on purpose.
    pub fn is_client(&self) -> bool {
        !self.volumes.is_empty() && self.volumes.iter().all(|volume| volume.is_client)
    }

    /// The progress of the slowest resynchronization with this peer, in percent.
    pub fn progress(&self) -> Option<u8> {
        let slowest = self.volumes.iter().filter_map(|volume| volume.in_sync).min()?;
        u8::try_from(slowest / PERCENT).ok()
    }

    /// Whether no resynchronization with this peer advances, although one has begun.
    pub fn is_paused(&self) -> bool {
        let mut resyncs = self.volumes.iter().filter(|volume| volume.in_sync.is_some());
        self.progress().is_some()
            && resyncs.all(|volume| volume.replication.starts_with("PausedSync"))
    }

    /// How much of its volumes differs from this node's copy, if that is known.
    pub fn out_of_sync_kib(&self) -> Option<u64> {
        self.volumes.iter().filter_map(|volume| volume.out_of_sync_kib).reduce(u64::saturating_add)
    }
}

impl Status {
    /// Whether the kernel has the resource.
    pub fn is_up(&self) -> bool {
        !self.volumes.is_empty()
    }

    /// The states of this node's disks, without those that are diskless on purpose.
    pub fn disks(&self) -> impl Iterator<Item = Disk> {
        self.volumes.iter().filter(|volume| !volume.is_client).map(|volume| volume.disk)
    }

    /// The worst state among [`Status::disks`].
    pub fn disk(&self) -> Disk {
        self.disks().min().unwrap_or(Disk::Diskless)
    }

    /// Whether this node is diskless on purpose.
    pub fn is_client(&self) -> bool {
        self.is_up() && self.disks().next().is_none()
    }

    /// Whether every volume [has quorum](Volume::has_quorum).
    pub fn has_quorum(&self) -> bool {
        self.volumes.iter().all(|volume| volume.has_quorum)
    }

    /// Whether this node can read up-to-date data, from its own disks or from a peer.
    pub fn has_good_data(&self) -> bool {
        self.disk() == Disk::UpToDate || self.has_good_peer()
    }

    /// The peers that store data, which excludes a diskless tie-breaker.
    pub fn storage_peers(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|peer| !peer.is_client())
    }

    /// Whether the state of some peer's disk is unknown.
    pub fn has_unknown_peer(&self) -> bool {
        self.storage_peers().any(|peer| peer.disk() == Disk::DUnknown)
    }

    /// Whether some peer is up to date.
    pub fn has_good_peer(&self) -> bool {
        self.peers.iter().any(|peer| peer.disk() == Disk::UpToDate)
    }

    /// Whether there are peers with disks, and all of them are up to date.
    pub fn has_only_good_peers(&self) -> bool {
        self.has_good_peer() && self.storage_peers().all(|peer| peer.disk() == Disk::UpToDate)
    }

    /// Whether every disk of every node is up to date.
    pub fn is_fully_replicated(&self) -> bool {
        self.has_quorum() && self.disk() == Disk::UpToDate && self.has_only_good_peers()
    }

    /// Whether a peer is primary.
    pub fn has_primary_peer(&self) -> bool {
        self.peers.iter().any(|peer| peer.primary)
    }

    /// The volumes that have no data on this node or on any connected peer, while another volume is up to date. That is
    /// the state of a volume that is being added.
    pub fn empty_volumes(&self) -> Vec<&Volume> {
        if !self.disks().any(|disk| disk == Disk::UpToDate) {
            return Vec::new();
        }

        self.volumes.iter().filter(|volume| !volume.is_client && !self.has_data(volume)).collect()
    }

    /// Whether this node or a connected peer has usable data of a volume, even if it is outdated.
    fn has_data(&self, volume: &Volume) -> bool {
        let peer_has_data = self
            .peers
            .iter()
            .flat_map(|peer| &peer.volumes)
            .any(|remote| remote.number == volume.number && remote.disk > Disk::Inconsistent);
        peer_has_data || volume.disk > Disk::Inconsistent
    }

    /// The state as it would be without these volumes.
    pub(crate) fn without(&self, volumes: &[&Volume]) -> Status {
        let stays = |number| volumes.iter().all(|volume| volume.number != number);

        let mut rest = self.clone();
        rest.volumes.retain(|volume| stays(volume.number));
        for peer in &mut rest.peers {
            peer.volumes.retain(|volume| stays(volume.number));
        }
        rest
    }

    /// A peer to which DRBD no longer tries to connect.
    pub fn abandoned_peer(&self) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.connection == Connection::StandAlone)
    }

    /// While this node's copy is being resynchronized: the progress in percent.
    pub fn progress(&self) -> Option<u8> {
        if self.disk() == Disk::UpToDate {
            return None;
        }
        self.peers.iter().filter_map(Peer::progress).min()
    }

    /// The peer from which this node's copy is being resynchronized. One that is not paused is preferred.
    pub fn resync_source(&self) -> Option<&Peer> {
        // Without a progress, this node is not the target of a resynchronization.
        self.progress()?;

        self.peers
            .iter()
            .filter(|peer| peer.progress().is_some())
            .min_by_key(|peer| peer.is_paused())
    }

    /// Returns the state without the figures that change with every write.
    ///
    /// [`PeerVolume::in_sync`] is rounded down to a multiple of `step`. An amount that is out of sync is rounded down
    /// by less than 2 %, and is kept only during a resynchronization or between two up-to-date disks.
    #[must_use]
    pub fn rounded(mut self, step: u16) -> Status {
        let has_good_disk = self.disk() == Disk::UpToDate;

        for volume in self.peers.iter_mut().flat_map(|peer| &mut peer.volumes) {
            let is_resyncing = volume.in_sync.is_some();
            let are_both_good = has_good_disk && volume.disk == Disk::UpToDate;
            volume.out_of_sync_kib = if is_resyncing || are_both_good {
                volume.out_of_sync_kib.map(keep_significant_bits)
            } else {
                None
            };

            volume.in_sync = volume.in_sync.map(|done| done - done % step.max(1));
        }
        self
    }
}

/// Clears all but the seven most significant bits.
fn keep_significant_bits(number: u64) -> u64 {
    const KEPT_BITS: u32 = 7;

    let used_bits = u64::BITS - number.leading_zeros();
    let dropped_bits = used_bits.saturating_sub(KEPT_BITS);
    (number >> dropped_bits) << dropped_bits
}
