//! The state of a DRBD resource on one node. Members share it as JSON.

use std::fmt;

use serde::{Deserialize, Serialize};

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

/// See the module's description.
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
    /// When it lost its last connection to an up-to-date copy, in seconds of the epoch, if that was observed.
    pub isolated_since: Option<i64>,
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
        self.volumes.iter().map(|it| it.disk).min().unwrap_or(Disk::DUnknown)
    }

    /// Whether the connection is established.
    pub fn is_connected(&self) -> bool {
        self.connection == Connection::Connected
    }

    /// It has no disks on purpose.
    pub fn is_client(&self) -> bool {
        !self.volumes.is_empty() && self.volumes.iter().all(|it| it.is_client)
    }

    /// The progress of the slowest resynchronization with it, in percent.
    pub fn progress(&self) -> Option<u8> {
        u8::try_from(self.volumes.iter().filter_map(|it| it.in_sync).min()? / 100).ok()
    }

    /// Whether no resynchronization with it advances, although one has begun.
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
        self.volumes.iter().filter(|it| !it.is_client).map(|it| it.disk)
    }

    /// The worst of them.
    pub fn disk(&self) -> Disk {
        self.disks().min().unwrap_or(Disk::Diskless)
    }

    /// This node has no disks on purpose.
    pub fn is_client(&self) -> bool {
        self.is_up() && self.disks().next().is_none()
    }

    /// See [`Volume::has_quorum`].
    pub fn has_quorum(&self) -> bool {
        self.volumes.iter().all(|it| it.has_quorum)
    }

    /// All data can be read somewhere, and is the newest that is known.
    pub fn has_good_data(&self) -> bool {
        self.disk() == Disk::UpToDate || self.has_good_peer()
    }

    /// The peers that store data; a diskless tie-breaker is none.
    pub fn storage_peers(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|peer| !peer.is_client())
    }

    /// Whether the state of some peer's disk is unknown.
    pub fn has_unknown_peer(&self) -> bool {
        self.storage_peers().any(|it| it.disk() == Disk::DUnknown)
    }

    /// Whether some peer is up to date.
    pub fn has_good_peer(&self) -> bool {
        self.peers.iter().any(|it| it.disk() == Disk::UpToDate)
    }

    /// Whether there are peers with disks, and all of them are up to date.
    pub fn has_only_good_peers(&self) -> bool {
        self.has_good_peer() && self.storage_peers().all(|it| it.disk() == Disk::UpToDate)
    }

    /// Whether every disk of every node is up to date.
    pub fn is_fully_replicated(&self) -> bool {
        self.has_quorum() && self.disk() == Disk::UpToDate && self.has_only_good_peers()
    }

    /// Another node may write.
    pub fn has_primary_peer(&self) -> bool {
        self.peers.iter().any(|peer| peer.primary)
    }

    /// The volumes that have no data on this node or on any connected one, while another volume is up to date. That is the state
    /// of a volume that is being added.
    pub fn empty_volumes(&self) -> Vec<&Volume> {
        if !self.disks().any(|disk| disk == Disk::UpToDate) {
            return Vec::new();
        }

        let is_empty = |volume: &&Volume| {
            let remote = self.peers.iter().flat_map(|peer| &peer.volumes);
            let remote = remote.filter(|other| other.number == volume.number);
            remote
                .map(|other| other.disk)
                .chain([volume.disk])
                .all(|disk| disk <= Disk::Inconsistent)
        };
        self.volumes.iter().filter(|volume| !volume.is_client).filter(is_empty).collect()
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
        self.peers.iter().filter_map(Peer::progress).min().filter(|_| self.disk() != Disk::UpToDate)
    }

    /// The peer from which this node's copy is being resynchronized.
    pub fn resync_source(&self) -> Option<&Peer> {
        self.progress()?;
        self.peers
            .iter()
            .filter(|peer| peer.progress().is_some())
            .min_by_key(|peer| peer.is_paused())
    }

    /// Without the figures that change with every write. The progress is rounded down to multiples of `step`, and amounts by
    /// less than 2 %.
    #[must_use]
    pub fn rounded(mut self, step: u16) -> Status {
        let has_good_disk = self.disk() == Disk::UpToDate;
        for volume in self.peers.iter_mut().flat_map(|peer| &mut peer.volumes) {
            let is_replicated =
                volume.in_sync.is_some() || has_good_disk && volume.disk == Disk::UpToDate;
            volume.out_of_sync_kib = volume.out_of_sync_kib.filter(|_| is_replicated).map(coarse);
            volume.in_sync = volume.in_sync.map(|done| done - done % step.max(1));
        }
        self
    }
}

/// Keeps the seven most significant bits.
fn coarse(number: u64) -> u64 {
    let dropped = number.checked_ilog2().unwrap_or(0).saturating_sub(6);
    number >> dropped << dropped
}
